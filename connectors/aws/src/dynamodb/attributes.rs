//! Items to rows: each item becomes JSON that the format 'json' reads into columns of the table's types.

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use aws_sdk_dynamodb::types::AttributeValue;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use weir_connectors_formats::Decoder;
use weir_connectors_formats::json::{JsonDecoder, JsonOptions};
use weir_dataflow::{Error, Result};

use super::item::Item;

/// Reads items into rows.
pub(super) struct ItemDecoder {
    schema: SchemaRef,
    decoder: JsonDecoder,
}

impl ItemDecoder {
    /// # Errors
    /// For types that no attribute can be read into.
    pub(super) fn new(schema: &SchemaRef) -> Result<Self> {
        Ok(Self {
            schema: SchemaRef::clone(schema),
            decoder: JsonDecoder::new(
                SchemaRef::clone(schema),
                &JsonOptions::with_iso_timestamps(),
            )?,
        })
    }

    /// One row an item, in their order. Attributes that are missing are NULL.
    ///
    /// # Errors
    /// For a value that the column's type can't hold; names the column.
    pub(super) fn decode(&mut self, table: &str, items: &[Item]) -> Result<RecordBatch> {
        let rows: Vec<Vec<u8>> = items.iter().map(|item| self.row(item)).collect();
        let records: Vec<&[u8]> = rows.iter().map(Vec::as_slice).collect();
        let decoded = self.decoder.decode(&records);
        let decoded = decoded.map_err(|error| {
            Error::Data(format!(
                "dynamodb: an item of table '{table}' does not match the declared columns: {}",
                error.reason
            ))
        })?;
        Ok(decoded.columns)
    }

    fn row(&self, item: &Item) -> Vec<u8> {
        let mut out = Vec::new();
        write_fields(&mut out, self.schema.fields(), item);
        out
    }
}

fn write_text(out: &mut Vec<u8>, text: &str) {
    out.extend_from_slice(serde_json::Value::from(text).to_string().as_bytes());
}

fn write_fields(out: &mut Vec<u8>, fields: &[FieldRef], item: &Item) {
    let present = fields.iter();
    let present = present.filter_map(|field| Some((field, item.get(field.name())?)));
    write_pairs(
        out,
        present.map(|(field, value)| (field.name(), value, field.data_type())),
    );
}

fn write_pairs<'a>(
    out: &mut Vec<u8>,
    pairs: impl Iterator<Item = (&'a String, &'a AttributeValue, &'a DataType)>,
) {
    out.push(b'{');
    for (place, (name, value, data_type)) in pairs.enumerate() {
        if place > 0 {
            out.push(b',');
        }
        write_text(out, name);
        out.push(b':');
        write(out, value, data_type);
    }
    out.push(b'}');
}

fn write_list<T>(out: &mut Vec<u8>, values: &[T], write: impl Fn(&mut Vec<u8>, &T)) {
    out.push(b'[');
    for (place, value) in values.iter().enumerate() {
        if place > 0 {
            out.push(b',');
        }
        write(out, value);
    }
    out.push(b']');
}

fn write(out: &mut Vec<u8>, value: &AttributeValue, data_type: &DataType) {
    let element = match data_type {
        DataType::List(element) => element.data_type(),
        _ => &DataType::Null,
    };
    match (value, data_type) {
        (AttributeValue::N(digits), DataType::Time32(_)) => write_text(out, &time(digits)),
        (AttributeValue::N(digits), _) => out.extend_from_slice(digits.as_bytes()),
        (AttributeValue::S(text), _) => write_text(out, text),
        (AttributeValue::Bool(value), _) => out.extend_from_slice(value.to_string().as_bytes()),
        (AttributeValue::B(bytes), _) => write_text(out, &STANDARD.encode(bytes)),
        (AttributeValue::L(values), _) => {
            write_list(out, values, |out, value| write(out, value, element));
        }
        (AttributeValue::Ss(texts), _) => write_list(out, texts, |out, text| write_text(out, text)),
        (AttributeValue::Ns(numbers), _) => {
            write_list(out, numbers, |out, digits| out.extend(digits.as_bytes()));
        }
        (AttributeValue::Bs(all), _) => {
            write_list(out, all, |out, bytes| {
                write_text(out, &STANDARD.encode(bytes))
            });
        }
        (AttributeValue::M(values), DataType::Struct(fields)) => write_fields(out, fields, values),
        (AttributeValue::M(values), _) => {
            let of_map = match data_type {
                DataType::Map(entries, _) => match entries.data_type() {
                    DataType::Struct(pair) if pair.len() == 2 => pair[1].data_type(),
                    _ => &DataType::Null,
                },
                _ => &DataType::Null,
            };
            let pairs = values.iter().map(|(name, value)| (name, value, of_map));
            write_pairs(out, pairs);
        }
        _ => out.extend_from_slice(b"null"),
    }
}

/// `HHMMSS` and a fraction, of which the service drops zeros at both ends, as `HH:MM:SS`.
fn time(digits: &str) -> String {
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let whole = format!("{whole:0>6}");
    let parts = [whole.get(..2), whole.get(2..4), whole.get(4..)];
    let time = parts.map(Option::unwrap_or_default).join(":");
    match fraction {
        "" => time,
        _ => format!("{time}.{fraction}"),
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::TimeUnit;
    use weir_dataflow::testing::{batch, schema};

    use super::super::item::items;
    use super::*;

    #[test]
    fn items_are_read_as_they_were_written() {
        let timestamp =
            |zone: Option<&str>| DataType::Timestamp(TimeUnit::Millisecond, zone.map(Into::into));
        let schema = schema(&[
            ("id", DataType::Int64),
            ("name", DataType::Utf8),
            ("ratio", DataType::Float64),
            ("yes", DataType::Boolean),
            ("day", DataType::Date32),
            ("at", DataType::Time32(TimeUnit::Millisecond)),
            ("local", timestamp(None)),
            ("instant", timestamp(Some("UTC"))),
            ("price", DataType::Decimal128(10, 2)),
            ("raw", DataType::Binary),
        ]);
        let rows = batch(
            &schema,
            "7 abc 0.1 true 2026-03-31 08:40:01 2026-03-31T18:40:00 2026-03-31T18:40:01.300Z 12.50 ab
             8 null null null null null null null null null",
        )
        .unwrap();
        let names: Vec<String> = schema.fields().iter().map(|f| f.name().clone()).collect();
        let items = items(&names, rows.data()).unwrap();
        let read = ItemDecoder::new(&schema)
            .unwrap()
            .decode("t", &items)
            .unwrap();
        assert_eq!(&read, rows.data());
        let missing = ItemDecoder::new(&schema)
            .unwrap()
            .decode("t", &[Item::new()])
            .unwrap();
        assert!(
            missing
                .columns()
                .iter()
                .all(|column| column.null_count() == 1)
        );
    }

    #[test]
    fn times_are_read_without_the_zeros_that_the_service_drops() {
        let times = ["84001", "184001.3", "0", "5.25"].map(time);
        assert_eq!(times, ["08:40:01", "18:40:01.3", "00:00:00", "00:00:05.25"]);
    }
}
