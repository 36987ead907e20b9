//! The Avro schema of a table, as Flink's `AvroSchemaConverter` derives it: a record `org.apache.flink.avro.generated.record`, whose nested
//! records are named after the way to them; what may be NULL is a union of null and the type, with null as its default.

use arrow::datatypes::{Field, Fields, Schema, TimeUnit};
use serde_json::{Value, json};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{Error, Result};

use super::TimestampMapping;
use super::types::Logical;
use crate::units::TimestampUnit;

/// Name of the record that a row is.
pub(super) const RECORD: &str = "org.apache.flink.avro.generated.record";

/// The schema as JSON text.
///
/// # Errors
/// The error names a column whose type Avro lacks.
pub(crate) fn of_table(schema: &Schema, mapping: TimestampMapping) -> Result<String> {
    Timestamps::Written(mapping).table(schema)
}

/// The schema with which records that name their writer's schema are read. A timestamp has only the `unit` of the table's option,
/// because a column's precision does not say what a plain `long` counts.
///
/// # Errors
/// As [`of_table`].
pub(crate) fn of_reader(schema: &Schema, unit: Option<TimestampUnit>) -> Result<String> {
    Timestamps::Read(unit).table(schema)
}

/// A schema declares timestamps differently for writing and for reading.
#[derive(Clone, Copy)]
enum Timestamps {
    Written(TimestampMapping),
    Read(Option<TimestampUnit>),
}

/// The part of a record's schema that these columns are, in their order.
///
/// # Errors
/// For a column that the schema has not.
pub(crate) fn projected(record: &str, columns: &Schema) -> Result<String> {
    let broken =
        |reason: String| Error::Config(format!("invalid Avro schema for the table: {reason}"));
    let mut record: Value =
        serde_json::from_str(record).map_err(|error| broken(error.to_string()))?;
    let all = record["fields"].take();
    let all = all.as_array().map_or(&[][..], Vec::as_slice);
    let fields = columns.fields().iter().map(|column| {
        let name = column.name();
        let found = all.iter().find(|field| field["name"] == *name).cloned();
        found.ok_or_else(|| broken(format!("field '{name}' is missing")))
    });
    record["fields"] = Value::Array(fields.collect::<Result<_>>()?);
    Ok(record.to_string())
}

/// Refuses the names that Avro does not allow. In a file's schema, the library would replace their characters, and readers would miss the columns.
pub(crate) fn check_names(schema: &Schema) -> Result<()> {
    let is_valid = |name: &str| {
        name.starts_with(|first: char| !first.is_ascii_digit())
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    let mut fields = schema.flattened_fields().into_iter();
    fields.find(|field| !is_valid(field.name())).map_or(Ok(()), |field| {
        Err(refused(
            field.name(),
            "an Avro name has only ASCII letters, digits and underscores, and does not start with a digit; rename it",
        ))
    })
}

fn logical(fields: &Fields) -> Result<Vec<(String, LogicalField)>> {
    let logical = |field: &Field| {
        let found = LogicalField::from_field(field)
            .ok_or_else(|| Error::Internal(format!("no SQL type lies as {}", field.data_type())))?;
        Ok((field.name().clone(), found))
    };
    fields.iter().map(|field| logical(field)).collect()
}

fn refused(path: &str, reason: impl std::fmt::Display) -> Error {
    let column = path.strip_prefix('.').unwrap_or(path);
    Error::Config(format!(
        "format 'avro' does not support column '{column}': {reason}"
    ))
}

/// `path` leads to the column, with a dot before each name.
impl Timestamps {
    fn table(self, schema: &Schema) -> Result<String> {
        let fields = logical(schema.fields())?;
        Ok(self.record(RECORD, "", &fields)?.to_string())
    }

    fn record(self, name: &str, path: &str, fields: &[(String, LogicalField)]) -> Result<Value> {
        let mut members = Vec::with_capacity(fields.len());
        for (field_name, field) in fields {
            let path = format!("{path}.{field_name}");
            let schema = self.field(&format!("{name}_{field_name}"), &path, field)?;
            members.push(if field.nullable {
                json!({"name": field_name, "type": schema, "default": null})
            } else {
                json!({"name": field_name, "type": schema})
            });
        }
        Ok(json!({"type": "record", "name": name, "fields": members}))
    }

    /// `name`: of the record that the type holds, if it is a ROW.
    fn field(self, name: &str, path: &str, field: &LogicalField) -> Result<Value> {
        let schema = self.bare(name, path, &field.logical_type)?;
        Ok(if field.nullable && schema != json!("null") {
            json!(["null", schema])
        } else {
            schema
        })
    }

    fn bare(self, name: &str, path: &str, of: &LogicalType) -> Result<Value> {
        Ok(match of {
            LogicalType::Null => json!("null"),
            LogicalType::Boolean => json!("boolean"),
            LogicalType::TinyInt | LogicalType::SmallInt | LogicalType::Int => json!("int"),
            LogicalType::BigInt => json!("long"),
            LogicalType::Float => json!("float"),
            LogicalType::Double => json!("double"),
            LogicalType::Char(_) | LogicalType::VarChar(_) => json!("string"),
            LogicalType::Binary(_) | LogicalType::VarBinary(_) => json!("bytes"),
            LogicalType::Uuid => json!({"type": "string", "logicalType": "uuid"}),
            LogicalType::Date => json!({"type": "int", "logicalType": "date"}),
            LogicalType::Time(0..=3) => json!({"type": "int", "logicalType": "time-millis"}),
            LogicalType::Timestamp(precision) => self.timestamp(path, *precision, true)?,
            LogicalType::TimestampLtz(precision) => self.timestamp(path, *precision, false)?,
            LogicalType::Decimal(precision, scale) => {
                json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
            }
            LogicalType::Array(element) => {
                json!({"type": "array", "items": self.field(name, path, element)?})
            }
            LogicalType::Map(key, value) => {
                text_keys(path, key)?;
                json!({"type": "map", "values": self.field(name, path, value)?})
            }
            LogicalType::Multiset(element) => {
                text_keys(path, element)?;
                json!({"type": "map", "values": "int"})
            }
            LogicalType::Row(fields) => self.record(name, path, fields)?,
            LogicalType::Time(_)
            | LogicalType::IntervalYearMonth
            | LogicalType::IntervalDayTime
            | LogicalType::Variant => {
                return Err(refused(path, format!("Avro has no type for {of}")));
            }
        })
    }

    fn timestamp(self, path: &str, precision: u8, is_local: bool) -> Result<Value> {
        let unit = match precision {
            0..=3 => TimeUnit::Millisecond,
            4..=6 => TimeUnit::Microsecond,
            _ => {
                let reason = format!(
                    "precision {precision} exceeds the maximum of 6 for Avro; declare the column with that precision"
                );
                return Err(refused(path, reason));
            }
        };
        let logical = match self {
            Self::Written(TimestampMapping::Correct) if is_local => Logical::LocalTimestamp(unit),
            Self::Written(_) => Logical::Timestamp(unit),
            Self::Read(Some(given)) => Logical::Timestamp(given.of(unit)),
            Self::Read(None) => return Ok(json!("long")),
        };
        Ok(json!({"type": "long", "logicalType": logical.name()}))
    }
}

fn text_keys(path: &str, key: &LogicalField) -> Result<()> {
    match &key.logical_type {
        LogicalType::Char(_) | LogicalType::VarChar(_) => Ok(()),
        other => Err(refused(
            path,
            format!("Avro map keys must be strings, not {other}"),
        )),
    }
}
