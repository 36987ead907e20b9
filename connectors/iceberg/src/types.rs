//! Maps SQL types to Iceberg types, and those to the Arrow types of data files.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, Schema, TimeUnit};
use iceberg::spec::{
    ListType, MapType, NestedField, NestedFieldRef, PrimitiveType, StructType, Type,
};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{Error, Result};

use crate::schema::{Storage, TableSchema};

/// The declared type of each field, by its ID.
pub(crate) type SqlTypes = HashMap<i32, LogicalType>;

/// Numbers the columns first and nested fields after them, as catalogs do.
pub(crate) fn iceberg_fields(schema: &Schema) -> Result<(Vec<NestedFieldRef>, SqlTypes)> {
    let mut mapper = Mapper {
        column: "",
        last_id: schema.fields().len() as i32,
        sql_types: SqlTypes::new(),
    };
    let mut fields = Vec::new();
    for (id, field) in (1..).zip(schema.fields()) {
        mapper.column = field.name();
        let logical = LogicalType::from_field(field).unwrap_or(LogicalType::Null);
        let mapped = mapper.map(&logical)?;
        mapper.sql_types.insert(id, logical);
        fields.push(NestedField::new(id, field.name(), mapped, !field.is_nullable()).into());
    }
    Ok((fields, mapper.sql_types))
}

struct Mapper<'a> {
    column: &'a str,
    last_id: i32,
    sql_types: SqlTypes,
}

impl Mapper<'_> {
    fn field(
        &mut self,
        name: &str,
        logical: &LogicalType,
        is_nullable: bool,
    ) -> Result<NestedFieldRef> {
        self.last_id += 1;
        let id = self.last_id;
        self.sql_types.insert(id, logical.clone());
        Ok(NestedField::new(id, name, self.map(logical)?, !is_nullable).into())
    }

    fn map(&mut self, logical: &LogicalType) -> Result<Type> {
        Ok(match logical {
            LogicalType::Array(element) => {
                let element = self.field("element", &element.logical_type, element.nullable)?;
                Type::List(ListType::new(element))
            }
            LogicalType::Map(key, value) => Type::Map(MapType::new(
                self.field("key", &key.logical_type, false)?,
                self.field("value", &value.logical_type, value.nullable)?,
            )),
            LogicalType::Multiset(element) => Type::Map(MapType::new(
                self.field("key", &element.logical_type, false)?,
                self.field("value", &LogicalType::Int, false)?,
            )),
            LogicalType::Row(fields) if !fields.is_empty() => {
                let member = |(name, field): &(String, LogicalField)| {
                    self.field(name, &field.logical_type, field.nullable)
                };
                let members = fields.iter().map(member).collect::<Result<_>>()?;
                Type::Struct(StructType::new(members))
            }
            _ => Type::Primitive(self.primitive(logical)?),
        })
    }

    fn primitive(&self, logical: &LogicalType) -> Result<PrimitiveType> {
        Ok(match logical {
            LogicalType::Boolean => PrimitiveType::Boolean,
            LogicalType::TinyInt | LogicalType::SmallInt | LogicalType::Int => PrimitiveType::Int,
            LogicalType::BigInt => PrimitiveType::Long,
            LogicalType::Float => PrimitiveType::Float,
            LogicalType::Double => PrimitiveType::Double,
            LogicalType::Decimal(precision, scale) => PrimitiveType::Decimal {
                precision: u32::from(*precision),
                scale: u32::from(scale.unsigned_abs()),
            },
            LogicalType::Char(_) | LogicalType::VarChar(_) => PrimitiveType::String,
            LogicalType::Binary(length) => PrimitiveType::Fixed(u64::from(*length)),
            LogicalType::VarBinary(_) => PrimitiveType::Binary,
            LogicalType::Uuid => PrimitiveType::Uuid,
            LogicalType::Date => PrimitiveType::Date,
            LogicalType::Time(_) => PrimitiveType::Time,
            LogicalType::Timestamp(0..=6) => PrimitiveType::Timestamp,
            LogicalType::TimestampLtz(0..=6) => PrimitiveType::Timestamptz,
            LogicalType::Timestamp(_) => PrimitiveType::TimestampNs,
            LogicalType::TimestampLtz(_) => PrimitiveType::TimestamptzNs,
            _ => {
                return Err(Error::Config(format!(
                    "connector 'iceberg' does not support {logical} in column '{}'; convert it to another type",
                    self.column
                )));
            }
        })
    }
}

/// Whether values of `declared` can be stored without loss. The length of bytes is checked for each value.
pub(crate) fn fits(declared: &PrimitiveType, stored: &PrimitiveType) -> bool {
    use PrimitiveType::*;
    match (declared, stored) {
        (
            Decimal { precision, scale },
            Decimal {
                precision: stored_precision,
                scale: stored_scale,
            },
        ) => {
            scale <= stored_scale
                && precision.saturating_sub(*scale)
                    <= stored_precision.saturating_sub(*stored_scale)
        }
        (Int, Long)
        | (Float, Double)
        | (Timestamp, TimestampNs)
        | (Timestamptz, TimestamptzNs)
        | (Fixed(_), Binary)
        | (Binary, Fixed(_))
        | (Binary | Fixed(16), Uuid) => true,
        _ => declared == stored,
    }
}

/// The SQL type that has the same values.
pub(crate) fn sql_type(stored: &PrimitiveType) -> Option<LogicalType> {
    match arrow_type(stored)? {
        _ if *stored == PrimitiveType::Uuid => Some(LogicalType::Uuid),
        DataType::FixedSizeBinary(length) => Some(LogicalType::Binary(length.try_into().ok()?)),
        data_type => LogicalType::from_field(&Field::new("", data_type, true)),
    }
}

pub(crate) fn children(parent: &Type) -> Vec<NestedFieldRef> {
    match parent {
        Type::Struct(row) => row.fields().to_vec(),
        Type::List(list) => vec![Arc::clone(&list.element_field)],
        Type::Map(map) => vec![Arc::clone(&map.key_field), Arc::clone(&map.value_field)],
        Type::Primitive(_) | Type::Variant(_) => Vec::new(),
    }
}

/// The field of `schema` as data files have it, with its ID. Returns `None` for a type that files leave out, or that Weir cannot write.
pub(crate) fn arrow_field(field: &NestedField, schema: &TableSchema) -> Option<Field> {
    let data_type = match field.field_type.as_ref() {
        Type::Primitive(primitive) => arrow_type(primitive)?,
        Type::Struct(row) => {
            let members = row.fields().iter();
            let fields =
                Fields::from_iter(members.filter_map(|member| arrow_field(member, schema)));
            (!fields.is_empty()).then_some(DataType::Struct(fields))?
        }
        Type::List(list) => DataType::List(Arc::new(arrow_field(&list.element_field, schema)?)),
        Type::Map(map) => {
            let key = arrow_field(&map.key_field, schema)?;
            let pair = vec![key, arrow_field(&map.value_field, schema)?];
            DataType::Map(Arc::new(Field::new_struct("key_value", pair, false)), false)
        }
        Type::Variant(_) => match schema.opaque(field.id)?.storage {
            Storage::Variant => DataType::Struct(variant_fields()),
            Storage::Bytes(_) => DataType::Binary,
            Storage::Absent | Storage::Unsupported => return None,
        },
    };
    Some(with_id(field, data_type))
}

/// The Arrow form of a field that is in no schema, such as a row's position.
pub(crate) fn reserved_field(field: &NestedField) -> Option<Field> {
    let data_type = arrow_type(field.field_type.as_primitive_type()?)?;
    Some(with_id(field, data_type))
}

/// A variant that is not shredded consists of these fields, which have no IDs.
pub(crate) fn variant_fields() -> Fields {
    let names = ["metadata", "value"];
    Fields::from_iter(names.map(|name| Field::new(name, DataType::Binary, false)))
}

fn with_id(field: &NestedField, data_type: DataType) -> Field {
    let id = (PARQUET_FIELD_ID_META_KEY.to_owned(), field.id.to_string());
    Field::new(&field.name, data_type, !field.required).with_metadata([id])
}

pub(crate) fn id_of(field: &Field) -> Option<i32> {
    let id = field.metadata().get(PARQUET_FIELD_ID_META_KEY)?;
    id.parse().ok()
}

pub(crate) fn arrow_type(primitive: &PrimitiveType) -> Option<DataType> {
    Some(match primitive {
        PrimitiveType::Boolean => DataType::Boolean,
        PrimitiveType::Int => DataType::Int32,
        PrimitiveType::Long => DataType::Int64,
        PrimitiveType::Float => DataType::Float32,
        PrimitiveType::Double => DataType::Float64,
        PrimitiveType::Decimal { precision, scale } => {
            DataType::Decimal128(u8::try_from(*precision).ok()?, i8::try_from(*scale).ok()?)
        }
        PrimitiveType::Date => DataType::Date32,
        PrimitiveType::Time => DataType::Time64(TimeUnit::Microsecond),
        PrimitiveType::Timestamp => LogicalType::Timestamp(6).to_arrow(),
        PrimitiveType::Timestamptz => LogicalType::TimestampLtz(6).to_arrow(),
        PrimitiveType::TimestampNs => LogicalType::Timestamp(9).to_arrow(),
        PrimitiveType::TimestamptzNs => LogicalType::TimestampLtz(9).to_arrow(),
        PrimitiveType::String => DataType::Utf8,
        PrimitiveType::Uuid => DataType::FixedSizeBinary(16),
        PrimitiveType::Fixed(length) => DataType::FixedSizeBinary(i32::try_from(*length).ok()?),
        PrimitiveType::Binary => DataType::Binary,
    })
}
