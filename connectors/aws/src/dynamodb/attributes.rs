//! Items to rows: each item becomes JSON that the format 'json' reads into columns of the table's types.

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use aws_sdk_dynamodb::types::AttributeValue;
use aws_smithy_types::Blob;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use weir_connectors_formats::Decoder;
use weir_connectors_formats::column::map_fields;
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
        let rows = Vec::from_iter(items.iter().map(|item| row(self.schema.fields(), item)));
        let records = Vec::from_iter(rows.iter().map(String::as_bytes));
        let decoded = self.decoder.decode(&records);
        let decoded = decoded.map_err(|error| {
            Error::Data(format!(
                "dynamodb: an item of table '{table}' does not match the declared columns: {}",
                error.reason
            ))
        })?;
        Ok(decoded.columns)
    }
}

fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn array(elements: impl Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(elements).join(","))
}

fn object<'a>(members: impl Iterator<Item = (&'a String, String)>) -> String {
    let members = members.map(|(name, value)| format!("{}:{value}", string(name)));
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

fn row(fields: &[FieldRef], item: &Item) -> String {
    object(fields.iter().filter_map(|field| {
        Some((
            field.name(),
            json(item.get(field.name())?, field.data_type()),
        ))
    }))
}

/// Text instead of `serde_json::Value`, which would round numbers.
fn json(value: &AttributeValue, data_type: &DataType) -> String {
    let base64 = |bytes: &Blob| string(&STANDARD.encode(bytes));
    let inner = match data_type {
        DataType::List(element) => element.data_type(),
        DataType::Map(entries, _) => {
            map_fields(entries).map_or(&DataType::Null, |(_, value)| value.data_type())
        }
        _ => &DataType::Null,
    };
    match (value, data_type) {
        (AttributeValue::N(digits), DataType::Time32(_)) => string(&time(digits)),
        (AttributeValue::N(digits), _) => digits.clone(),
        (AttributeValue::S(text), _) => string(text),
        (AttributeValue::Bool(value), _) => value.to_string(),
        (AttributeValue::B(bytes), _) => base64(bytes),
        (AttributeValue::L(values), _) => array(values.iter().map(|value| json(value, inner))),
        (AttributeValue::Ss(texts), _) => array(texts.iter().map(|text| string(text))),
        (AttributeValue::Ns(numbers), _) => array(numbers.iter().cloned()),
        (AttributeValue::Bs(all), _) => array(all.iter().map(base64)),
        (AttributeValue::M(values), DataType::Struct(fields)) => row(fields, values),
        (AttributeValue::M(values), _) => object(
            values
                .iter()
                .map(|(name, value)| (name, json(value, inner))),
        ),
        _ => "null".to_owned(),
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
