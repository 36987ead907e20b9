//! Encodes rows as items, in which each column is an attribute.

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
use weir_dataflow::{Batch, Result, RowKind};

pub(super) type Item = HashMap<String, AttributeValue>;

/// DynamoDB's numbers other than 0 have these magnitudes. Its 38 digits hold every integer and DECIMAL.
pub(super) const MAGNITUDES: std::ops::Range<f64> = 1e-130..1e126;

/// Why DynamoDB cannot hold a value.
#[derive(Debug, Clone, Copy, thiserror::Error)]
enum Misfit {
    #[error(
        "DynamoDB has no NaN or infinity, and no magnitude below 1E-130 or from 1E126; CAST the \
         value to STRING"
    )]
    Number,
    #[error("DynamoDB does not allow a NULL or empty key in a map; remove or replace that key")]
    MapKey,
}

/// What is done to an item of the table.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Change {
    Put(Item),
    /// By its key.
    Delete(Item),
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
    pub(super) fn new(schema: &Schema, key: &[usize], ignore_nulls: bool) -> Result<Self> {
        let key = (!key.is_empty()).then(|| KeyEncoder::new(schema, key));
        Ok(Self {
            names: schema.fields().iter().map(|f| f.name().clone()).collect(),
            key: key.transpose()?,
            ignore_nulls,
        })
    }

    /// An entry with the attributes of these columns. A refused one keeps its values for the dead letter.
    fn entry(
        &self,
        change: fn(Item) -> Change,
        places: impl ExactSizeIterator<Item = usize>,
        columns: &[Column<'_>],
        row: usize,
    ) -> Entry<Change> {
        let mut item = Item::with_capacity(places.len());
        let mut refusal = None;
        for place in places {
            let column = &columns[place];
            if self.ignore_nulls && column.is_null(row) {
                continue;
            }
            let name = &self.names[place];
            let mut misfit = None;
            item.insert(name.clone(), attribute(column, row, &mut misfit));
            if let Some(misfit) = misfit {
                refusal = Some(format!("column '{name}': {misfit}").into());
            }
        }
        let bytes = item_size(&item);
        let mut entry = Entry::new(change(item), bytes);
        entry.refusal = refusal;
        entry
    }
}

/// Rows as items with these names.
pub(super) fn items(names: &[String], rows: &RecordBatch) -> Result<Vec<Item>> {
    let columns = Column::all(rows.columns())?;
    let item = |row| {
        let attributes = names.iter().zip(&columns);
        let attributes =
            attributes.map(|(name, column)| (name.clone(), attribute(column, row, &mut None)));
        attributes.collect()
    };
    Ok((0..rows.num_rows()).map(item).collect())
}

fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut out = Vec::new();
    write(&mut out);
    String::from_utf8(out).unwrap_or_default()
}

/// Returns the number as DynamoDB has it, which is without a negative zero.
fn float(value: f64, misfit: &mut Option<Misfit>, print: impl FnOnce(&mut Vec<u8>)) -> String {
    if value == 0.0 {
        return "0.0".to_owned();
    }
    if !MAGNITUDES.contains(&value.abs()) {
        *misfit = Some(Misfit::Number);
    }
    text(print)
}

/// Converts a cell, and sets `misfit` if DynamoDB cannot hold it.
fn attribute(column: &Column<'_>, row: usize, misfit: &mut Option<Misfit>) -> AttributeValue {
    match padded_attribute(column, row, misfit) {
        AttributeValue::N(digits) => AttributeValue::N(without_padding(digits)),
        other => other,
    }
}

/// Spells a number as DynamoDB returns it, so that an unprocessed item equals the one that was sent.
fn without_padding(mut digits: String) -> String {
    if digits.contains('.') && !digits.contains('E') {
        digits.truncate(digits.trim_end_matches('0').trim_end_matches('.').len());
    }
    while matches!(digits.as_bytes(), [b'0', b'0'..=b'9', ..]) {
        digits.remove(0);
    }
    digits
}

fn padded_attribute(
    column: &Column<'_>,
    row: usize,
    misfit: &mut Option<Misfit>,
) -> AttributeValue {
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
        Cells::Float32(values) => {
            let value = values.value(row);
            AttributeValue::N(float(value.into(), misfit, |out| print::float(out, value)))
        }
        Cells::Float64(values) => {
            let value = values.value(row);
            AttributeValue::N(float(value, misfit, |out| print::double(out, value)))
        }
        Cells::Decimal(values, scale) => {
            number(&|out| print::decimal_plain(out, values.value(row), *scale))
        }
        Cells::Text(values) => AttributeValue::S(values.value(row).to_owned()),
        Cells::Binary(values) => AttributeValue::B(Blob::new(values.value(row))),
        Cells::Uuid(values) => AttributeValue::S(text(|out| print::uuid(out, values[row]))),
        Cells::Date(values) => {
            AttributeValue::S(text(|out| print::date(out, values.value(row).into())))
        }
        Cells::Time(values) => AttributeValue::N(time(values.value(row))),
        Cells::Timestamp(values, unit, zoned) => AttributeValue::S(text(|out| {
            print::java_timestamp(out, values[row], *unit, *zoned)
        })),
        Cells::List(list, element) => {
            let entries = entries(list.value_offsets(), row);
            AttributeValue::L(
                entries
                    .map(|entry| attribute(element, entry, misfit))
                    .collect(),
            )
        }
        Cells::Map(map, keys, values) => {
            let entries = entries(map.value_offsets(), row);
            let pair = |entry| (name(keys, entry, misfit), attribute(values, entry, misfit));
            AttributeValue::M(entries.map(pair).collect())
        }
        Cells::Row(columns) => {
            let fields = column.fields().iter().zip(columns);
            let fields =
                fields.map(|(field, value)| (field.name().clone(), attribute(value, row, misfit)));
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
fn name(keys: &Column<'_>, entry: usize, misfit: &mut Option<Misfit>) -> String {
    // A name is text, so the range of numbers does not apply.
    let name = match padded_attribute(keys, entry, &mut None) {
        AttributeValue::S(text) | AttributeValue::N(text) => text,
        AttributeValue::Bool(value) => value.to_string(),
        _ => String::new(),
    };
    if name.is_empty() {
        *misfit = Some(Misfit::MapKey);
    }
    name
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
        let put = |row| self.entry(Change::Put, 0..columns.len(), &columns, row);
        let Some(key) = &self.key else {
            out.extend((0..batch.num_rows()).map(put));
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
            let entry = if batch.kind(row).is_retraction() {
                self.entry(Change::Delete, key.columns().iter().copied(), &columns, row)
            } else {
                put(row)
            };
            out.push(entry.with_key(key_of(keys.get(row))));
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
