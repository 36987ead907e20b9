//! Rows to items: each column is an attribute, with the attribute types that Flink's connector gives (those of the Java SDK's converters). ROW,
//! which that one does not take, is a map.

use std::collections::HashMap;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use aws_sdk_dynamodb::types::AttributeValue;
use aws_smithy_types::Blob;
use weir_connectors_batching::{Encode, Entry, key_of};
use weir_connectors_formats::cells::{Cells, Column, Exact, entries};
use weir_connectors_formats::json::columns_of;
use weir_connectors_formats::print;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Batch, Error, Result, RowKind};

pub(super) type Item = HashMap<String, AttributeValue>;

/// What is done to an item of the table.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Change {
    Put(Item),
    /// By its key.
    Delete(Item),
}

impl Change {
    fn into_entry(self) -> Entry<Self> {
        let (Self::Put(item) | Self::Delete(item)) = &self;
        let bytes = item_size(item);
        Entry::new(self, bytes)
    }
}

/// Encodes rows.
pub(super) struct Items {
    names: Vec<String>,
    /// `None`: the table has no key that is known here, and rows are only inserted.
    key: Option<KeyEncoder>,
    ignore_nulls: bool,
}

impl Items {
    /// `key`: places of the key's columns, or none.
    ///
    /// # Errors
    /// For types that DynamoDB has nothing for.
    pub(super) fn new(schema: &Schema, key: &[usize], ignore_nulls: bool) -> Result<Self> {
        for field in schema.fields() {
            let logical = LogicalType::from_field(field);
            if !logical.as_ref().is_some_and(is_supported) {
                return Err(Error::Config(format!(
                    "connector 'dynamodb': column '{}' has an unsupported type{}; CAST it to a \
                     supported type",
                    field.name(),
                    logical.map_or_else(String::new, |logical| format!(" ({logical})"))
                )));
            }
        }
        let key = (!key.is_empty()).then(|| KeyEncoder::new(schema, key));
        Ok(Self {
            names: schema.fields().iter().map(|f| f.name().clone()).collect(),
            key: key.transpose()?,
            ignore_nulls,
        })
    }

    fn item(&self, columns: &[Column<'_>], row: usize) -> Item {
        let attributes = self.names.iter().zip(columns);
        let attributes =
            attributes.filter(|(_, column)| !(self.ignore_nulls && column.is_null(row)));
        let attributes = attributes.map(|(name, column)| (name.clone(), attribute(column, row)));
        attributes.collect()
    }
}

/// Rows as items with these names.
pub(super) fn items(names: &[String], rows: &RecordBatch) -> Result<Vec<Item>> {
    let columns = Column::all(rows.columns())?;
    let item = |row| {
        let attributes = names.iter().zip(&columns);
        let attributes = attributes.map(|(name, column)| (name.clone(), attribute(column, row)));
        attributes.collect()
    };
    Ok((0..rows.num_rows()).map(item).collect())
}

/// Whether there is an attribute type for it, and text for the keys of a map.
fn is_supported(logical: &LogicalType) -> bool {
    match logical {
        LogicalType::IntervalYearMonth | LogicalType::Null => false,
        LogicalType::Array(element) => is_supported(&element.logical_type),
        LogicalType::Map(key, value) => {
            is_map_key(&key.logical_type) && is_supported(&value.logical_type)
        }
        LogicalType::Multiset(element) => is_map_key(&element.logical_type),
        LogicalType::Row(fields) => fields
            .iter()
            .all(|(_, field)| is_supported(&field.logical_type)),
        _ => true,
    }
}

fn is_map_key(logical: &LogicalType) -> bool {
    is_supported(logical)
        && !matches!(
            logical,
            LogicalType::Array(_)
                | LogicalType::Map(..)
                | LogicalType::Multiset(_)
                | LogicalType::Row(_)
                | LogicalType::Binary(_)
                | LogicalType::VarBinary(_)
        )
}

fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut out = Vec::new();
    write(&mut out);
    String::from_utf8(out).unwrap_or_default()
}

/// A cell.
fn attribute(column: &Column<'_>, row: usize) -> AttributeValue {
    if column.is_null(row) {
        return AttributeValue::Null(true);
    }
    let number = |write: &dyn Fn(&mut Vec<u8>)| AttributeValue::N(text(|out| write(out)));
    match &column.cells {
        Cells::Null => AttributeValue::Null(true),
        Cells::Exact(Exact::Boolean(values)) => AttributeValue::Bool(values.value(row)),
        Cells::Exact(Exact::DayTime(values)) => {
            number(&|out| print::decimal_plain(out, values.value(row).into(), 3))
        }
        Cells::Exact(values) => number(&|out| values.write(out, row)),
        Cells::Float32(values) => number(&|out| print::float(out, values.value(row))),
        Cells::Float64(values) => number(&|out| print::double(out, values.value(row))),
        Cells::Decimal(values, scale) => {
            number(&|out| print::decimal_plain(out, values.value(row), *scale))
        }
        Cells::Text(values) => AttributeValue::S(values.value(row).to_owned()),
        Cells::Binary(values) => AttributeValue::B(Blob::new(values.value(row))),
        Cells::Date(values) => {
            AttributeValue::S(text(|out| print::date(out, values.value(row).into())))
        }
        Cells::Time(values) => AttributeValue::N(time(values.value(row))),
        Cells::Timestamp(values, unit, zoned) => AttributeValue::S(text(|out| {
            print::java_timestamp(out, values[row], *unit, *zoned)
        })),
        Cells::List(list, element) => {
            let entries = entries(list.value_offsets(), row);
            AttributeValue::L(entries.map(|entry| attribute(element, entry)).collect())
        }
        Cells::Map(map, keys, values) => {
            let entries = entries(map.value_offsets(), row);
            let pair = |entry| (name(attribute(keys, entry)), attribute(values, entry));
            AttributeValue::M(entries.map(pair).collect())
        }
        Cells::Row(columns) => {
            let fields = column.fields().iter().zip(columns);
            let fields = fields.map(|(field, value)| (field.name().clone(), attribute(value, row)));
            AttributeValue::M(fields.collect())
        }
    }
}

/// `HHMMSS` and the fraction, so that it sorts as a number.
fn time(millis: i32) -> String {
    let (seconds, millis) = (millis / 1000, millis % 1000);
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let whole = format!("{hour:02}{minute:02}{second:02}");
    match millis {
        0 => whole,
        _ => format!("{whole}.{millis:03}"),
    }
}

/// A map's key as the name of an attribute.
fn name(key: AttributeValue) -> String {
    match key {
        AttributeValue::S(text) | AttributeValue::N(text) => text,
        AttributeValue::Bool(value) => value.to_string(),
        _ => String::new(),
    }
}

/// Bytes as DynamoDB counts them, about.
fn size(value: &AttributeValue) -> usize {
    match value {
        AttributeValue::S(text) => text.len(),
        AttributeValue::N(digits) => digits.len() / 2 + 2,
        AttributeValue::B(bytes) => bytes.as_ref().len(),
        AttributeValue::L(values) => 3 + values.iter().map(|value| 1 + size(value)).sum::<usize>(),
        AttributeValue::M(values) => 3 + item_size(values),
        _ => 1,
    }
}

fn item_size(item: &Item) -> usize {
    item.iter()
        .map(|(name, value)| name.len() + size(value))
        .sum()
}

impl Encode for Items {
    type Content = Change;

    fn encode(&mut self, batch: &Batch, out: &mut Vec<Entry<Change>>) -> Result<()> {
        let columns = columns_of(batch)?;
        let Some(key) = &self.key else {
            let items = (0..batch.num_rows()).map(|row| self.item(&columns, row));
            out.extend(items.map(|item| Change::Put(item).into_entry()));
            return Ok(());
        };
        let keys = key.encode_batch(batch.data())?;
        for row in 0..batch.num_rows() {
            // The new content of the same item takes the old one's place.
            let is_replaced = batch.kind(row) == RowKind::UpdateBefore
                && row + 1 < batch.num_rows()
                && batch.kind(row + 1) == RowKind::UpdateAfter
                && keys.get(row) == keys.get(row + 1);
            if is_replaced {
                continue;
            }
            let change = if batch.kind(row).is_retraction() {
                let of_key = |column: &usize| {
                    let value = attribute(&columns[*column], row);
                    (self.names[*column].clone(), value)
                };
                Change::Delete(key.columns().iter().map(of_key).collect())
            } else {
                Change::Put(self.item(&columns, row))
            };
            out.push(change.into_entry().with_key(key_of(keys.get(row))));
        }
        Ok(())
    }
}

/// As the API writes it: `{"S": "text"}`.
pub(super) fn json(value: &AttributeValue) -> serde_json::Value {
    use base64::Engine;
    use serde_json::json;
    match value {
        AttributeValue::S(text) => json!({ "S": text }),
        AttributeValue::N(digits) => json!({ "N": digits }),
        AttributeValue::B(bytes) => {
            json!({ "B": base64::engine::general_purpose::STANDARD.encode(bytes) })
        }
        AttributeValue::Bool(value) => json!({ "BOOL": value }),
        AttributeValue::L(values) => {
            json!({ "L": values.iter().map(json).collect::<Vec<_>>() })
        }
        AttributeValue::M(values) => json!({ "M": item_json(values) }),
        _ => json!({ "NULL": true }),
    }
}

/// Its attributes.
pub(super) fn item_json(item: &Item) -> serde_json::Value {
    let attributes = item.iter();
    let attributes = attributes.map(|(name, value)| (name.clone(), json(value)));
    serde_json::Value::Object(attributes.collect())
}
