//! Columns to Avro records.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef, TimeUnit};
use arrow_avro::schema::{
    AVRO_NAME_METADATA_KEY, AVRO_NAMESPACE_METADATA_KEY, SCHEMA_METADATA_KEY,
};
use arrow_avro::writer::format::AvroBinaryFormat;
use arrow_avro::writer::{Encoder as RowEncoder, WriterBuilder};
use weir_dataflow::{Batch, Error, Result};

use super::super::conform::{self, Purpose, Rules};
use super::super::{EncodedRecords, Encoder};
use super::types::{Id, Logical, Scalar, Type, Types};
use super::{TimestampMapping, schema};
use crate::scalar::Tolerance;

/// Writes records with one schema.
pub(crate) struct AvroEncoder {
    /// As the library takes it: whole numbers that Avro has, and the Avro schema in its metadata.
    schema: SchemaRef,
    rows: RowEncoder,
}

impl AvroEncoder {
    /// `avro`: the Avro schema of `table`.
    pub(crate) fn of_schema(table: &SchemaRef, avro: String) -> Result<Self> {
        let schema = encoded_schema(table, avro)?;
        let builder = WriterBuilder::new(schema.as_ref().clone());
        let rows = builder.build_encoder::<AvroBinaryFormat>();
        let rows = rows.map_err(internal)?;
        Ok(Self { schema, rows })
    }
}

/// The schema in which the library takes rows for records whose Avro schema is `avro`.
/// The library encodes a value by its Arrow type, whatever the Avro schema says, so the types must agree.
fn encoded_schema(table: &SchemaRef, avro: String) -> Result<SchemaRef> {
    let types = Types::parse(&avro).map_err(Error::Config)?;
    let fields = declared_fields(table.fields(), &types, types.required(types.root()));
    let metadata = [(SCHEMA_METADATA_KEY, avro)];
    Ok(Arc::new(Schema::new_with_metadata(fields, metadata)))
}

fn declared_fields(fields: &Fields, types: &Types, record: &Type) -> Fields {
    let members = match record {
        Type::Record(members) => members.as_slice(),
        _ => &[],
    };
    let field = |field: &FieldRef| match members.iter().find(|it| it.name == *field.name()) {
        Some(member) => declared_field(field, types, member.of),
        None => Arc::clone(field),
    };
    fields.iter().map(field).collect()
}

/// The field with the type that the Avro schema declares. The library reports structures that do not match.
fn declared_field(field: &FieldRef, types: &Types, id: Id) -> FieldRef {
    let of = match (field.data_type(), types.required(id)) {
        (DataType::Struct(fields), record) => {
            DataType::Struct(declared_fields(fields, types, record))
        }
        (DataType::List(element), Type::Array(items)) => {
            DataType::List(declared_field(element, types, *items))
        }
        (DataType::Map(entries, sorted), Type::Map(values))
            if let DataType::Struct(pair) = entries.data_type() =>
        {
            let pair = pair.iter().map(|field| match field.name().as_str() {
                "value" => declared_field(field, types, *values),
                _ => Arc::clone(field),
            });
            let entries = Field::new_struct(
                entries.name(),
                Fields::from_iter(pair),
                entries.is_nullable(),
            );
            DataType::Map(Arc::new(entries), *sorted)
        }
        // A plain number is taken to be in the schema's unit.
        (column, Type::Scalar(scalar, logical)) => scalar_type(
            *scalar,
            logical.filter(|it| !column.is_integer() || matches!(it, Logical::Decimal(..))),
        ),
        (other, _) => other.clone(),
    };
    // The library would write an arbitrary value for a NULL that the Avro schema does not allow.
    let is_nullable = field.is_nullable() && types.allows_null(id);
    Arc::new(Field::new(field.name(), of, is_nullable))
}

pub(super) fn scalar_type(scalar: Scalar, logical: Option<Logical>) -> DataType {
    match (logical, scalar) {
        (Some(Logical::Date), _) => DataType::Date32,
        (Some(Logical::Time(unit @ TimeUnit::Millisecond)), _) => DataType::Time32(unit),
        (Some(Logical::Time(unit)), _) => DataType::Time64(unit),
        (Some(Logical::Timestamp(unit) | Logical::LocalTimestamp(unit)), _) => {
            DataType::Timestamp(unit, None)
        }
        (Some(Logical::Decimal(precision @ ..=38, scale)), _) => {
            DataType::Decimal128(precision, scale)
        }
        (Some(Logical::Decimal(precision, scale)), _) => DataType::Decimal256(precision, scale),
        (None, Scalar::Null) => DataType::Null,
        (None, Scalar::Boolean) => DataType::Boolean,
        (Some(Logical::Year), _) | (None, Scalar::Int) => DataType::Int32,
        (None, Scalar::Long) => DataType::Int64,
        (None, Scalar::Float) => DataType::Float32,
        (None, Scalar::Double) => DataType::Float64,
        (None, Scalar::Bytes) => DataType::Binary,
        (None, Scalar::String) => DataType::Utf8,
        (None, Scalar::Fixed(size)) => DataType::FixedSizeBinary(size as i32),
    }
}

/// The schema in which the library takes rows for files. There it derives the Avro schema itself, so the fields must say everything.
pub(crate) fn file_schema(table: &SchemaRef, mapping: TimestampMapping) -> SchemaRef {
    let record = schema::RECORD;
    let (namespace, name) = record.rsplit_once('.').unwrap_or(("", record));
    let metadata = [
        (AVRO_NAME_METADATA_KEY.to_owned(), name.to_owned()),
        (AVRO_NAMESPACE_METADATA_KEY.to_owned(), namespace.to_owned()),
    ];
    let fields = table.fields().iter().map(|field| stored(field, mapping));
    Arc::new(Schema::new_with_metadata(
        Fields::from_iter(fields),
        metadata,
    ))
}

/// Rows in a schema in which the library takes them.
pub(crate) fn encodable(rows: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    let rules = Rules {
        purpose: Purpose::Write,
        tolerance: Tolerance::Nothing,
    };
    conform::batch(rows, schema, rules)
        .map_err(|misfit| Error::Data(format!("cannot write a row in Avro: {misfit}")))
}

/// Avro's smallest whole number is the int, and the legacy mapping has TIMESTAMP as an instant in UTC.
fn stored(field: &FieldRef, mapping: TimestampMapping) -> FieldRef {
    let below = |field: &FieldRef| stored(field, mapping);
    let of = match field.data_type() {
        DataType::List(element) => DataType::List(below(element)),
        DataType::Map(entries, sorted) => DataType::Map(below(entries), *sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(below).collect()),
        DataType::Int8 | DataType::Int16 => DataType::Int32,
        DataType::Timestamp(unit, None) if mapping == TimestampMapping::Legacy => {
            DataType::Timestamp(*unit, Some("+00:00".into()))
        }
        other => other.clone(),
    };
    let stored = Field::new(field.name(), of, field.is_nullable());
    if weir_dataflow::uuids::is_uuid(field.data_type()) {
        return Arc::new(stored.with_metadata([("logicalType".to_owned(), "uuid".to_owned())]));
    }
    Arc::new(stored)
}

fn internal(error: impl std::fmt::Display) -> Error {
    Error::Internal(format!("format 'avro': {error}"))
}

impl Encoder for AvroEncoder {
    fn encode(&mut self, batch: &Batch, out: &mut EncodedRecords) -> Result<()> {
        let rows = encodable(batch.data(), &self.schema)?;
        self.rows.encode(&rows).map_err(internal)?;
        let encoded = self.rows.flush();
        let start = out.bytes.len();
        out.bytes.extend_from_slice(encoded.bytes());
        // The offsets begin with the start of the first record.
        let ends = encoded.offsets().iter().skip(1);
        out.ends.extend(ends.map(|end| start + end));
        Ok(())
    }
}
