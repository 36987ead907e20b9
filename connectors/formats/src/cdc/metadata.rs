//! The metadata columns of change events. Connectors expose them with the prefix `value.`.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, StringArray};
use arrow::compute::cast;
use arrow::compute::kernels::numeric::mul;
use arrow::datatypes::{DataType, Field, Schema};
use weir_connectors_api::Options;
use weir_dataflow::types::{LogicalField, LogicalType, METADATA_KEY};
use weir_dataflow::{Error, Result};

use super::{CANAL, DEBEZIUM, Dialect, MAXWELL};
use crate::cells::entries;

/// A metadata column and the field of the event that it comes from.
#[derive(Debug)]
pub(super) struct Metadata {
    pub(super) key: &'static str,
    pub(super) field: &'static str,
    conversion: Conversion,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Conversion {
    Text,
    TextArray,
    TextMap,
    IntMap,
    /// A timestamp in milliseconds since the epoch.
    Millis,
    /// A timestamp in seconds since the epoch.
    Seconds,
    /// One entry of an object, as text.
    TextEntry(&'static str),
    /// One entry of an object, as a timestamp in milliseconds.
    MillisEntry(&'static str),
}

/// Whether the format of the record's value, rather than the connector, provides this metadata.
pub fn is_of_value(key: &str) -> bool {
    key.starts_with("value.")
}

/// See [`weir_connectors_api::ConnectorFactory::change_time_key`].
pub fn change_time_key(options: &Options) -> Option<&'static str> {
    let format = options.get("format").or(options.get("value.format"))?;
    let mut dialects = [&DEBEZIUM, &CANAL, &MAXWELL].into_iter();
    let dialect = dialects.find(|dialect| dialect.name == format)?;
    Some(dialect.change_time_key)
}

/// The key of a column that the format fills with metadata.
pub(super) fn key_of(column: &Field) -> Option<&str> {
    let key = column.metadata().get(METADATA_KEY)?;
    is_of_value(key).then_some(key.as_str())
}

pub(super) fn find(dialect: &Dialect, key: &str) -> Result<&'static Metadata> {
    let found = dialect.metadata.iter().find(|metadata| metadata.key == key);
    found.ok_or_else(|| Error::Config(format!("format '{}' has no metadata '{key}'", dialect.name)))
}

/// The fields of an event that the metadata columns of `read` need.
pub(super) fn event_fields(dialect: &Dialect, read: &Schema) -> Result<Vec<Field>> {
    let keys = read.fields().iter().filter_map(|column| key_of(column));
    keys.map(|key| {
        let metadata = find(dialect, key)?;
        Ok(LogicalField::nullable(metadata.field_type()).to_field(metadata.field))
    })
    .collect()
}

fn text() -> LogicalType {
    LogicalType::VarChar(u32::MAX)
}

/// The type of a JSON object with arbitrary field names.
pub(super) fn object_of(values: LogicalType) -> LogicalType {
    let nullable = |of| Box::new(LogicalField::nullable(of));
    LogicalType::Map(nullable(text()), nullable(values))
}

impl Metadata {
    pub(super) const fn new(
        key: &'static str,
        field: &'static str,
        conversion: Conversion,
    ) -> Self {
        Self {
            key,
            field,
            conversion,
        }
    }

    pub(super) fn logical_type(&self) -> LogicalType {
        match self.conversion {
            Conversion::Text | Conversion::TextEntry(_) => text(),
            Conversion::TextArray => LogicalType::Array(Box::new(LogicalField::nullable(text()))),
            Conversion::TextMap => object_of(text()),
            Conversion::IntMap => object_of(LogicalType::Int),
            Conversion::Millis | Conversion::Seconds | Conversion::MillisEntry(_) => {
                LogicalType::TimestampLtz(3)
            }
        }
    }

    fn field_type(&self) -> LogicalType {
        match self.conversion {
            Conversion::Millis | Conversion::Seconds => LogicalType::BigInt,
            Conversion::TextEntry(_) | Conversion::MillisEntry(_) => object_of(text()),
            _ => self.logical_type(),
        }
    }

    /// Converts the values of the event's field to [`Self::logical_type`].
    pub(super) fn convert(&self, field: &ArrayRef) -> Result<ArrayRef> {
        let values = match self.conversion {
            Conversion::Seconds => mul(field, &Int64Array::new_scalar(1000))?,
            Conversion::TextEntry(name) => entry(field, name),
            Conversion::MillisEntry(name) => cast(&entry(field, name), &DataType::Int64)?,
            _ => Arc::clone(field),
        };
        Ok(cast(&values, &self.logical_type().to_arrow())?)
    }
}

fn entry(objects: &ArrayRef, name: &str) -> ArrayRef {
    let objects = objects.as_map();
    let names = objects.keys().as_string::<i32>();
    let values = objects.values().as_string::<i32>();
    let of_event = |event: usize| {
        let mut entries = entries(objects.value_offsets(), event);
        let entry = entries.find(|entry| names.value(*entry) == name)?;
        values.is_valid(entry).then(|| values.value(entry))
    };
    Arc::new((0..objects.len()).map(of_event).collect::<StringArray>())
}
