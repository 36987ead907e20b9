//! The schema definition that a sink registers.
//!
//! Glue finds a schema version by its definition. The text is therefore laid out as Java's Avro library prints it, so that a job finds the
//! version that Flink registered for the same table.

use serde_json::Value;
use weir_connectors_api::OptionReader;
use weir_dataflow::{Error, Result};

/// Java's order of the attributes of a type, and of a field.
const TYPE_ATTRIBUTES: &[&str] = &[
    "type",
    "name",
    "namespace",
    "fields",
    "items",
    "values",
    "logicalType",
    "precision",
    "scale",
];
const FIELD_ATTRIBUTES: &[&str] = &["name", "type", "default"];

/// Replacements for the names in a derived schema.
#[derive(Debug, Clone)]
pub(super) struct RecordNames {
    /// Of all records.
    namespace: Option<String>,
    /// Of the outermost record.
    name: Option<String>,
}

impl RecordNames {
    pub(super) fn read(options: &OptionReader<'_>, prefix: &str) -> Result<Self> {
        let read = |name: &str, is_valid: fn(&str) -> bool| {
            let key = format!("{prefix}{name}");
            match options.text(&key) {
                Some(text) if !is_valid(text) => {
                    Err(options.invalid(&key, text, "a valid Avro name"))
                }
                text => Ok(text.map(str::to_owned)),
            }
        };
        Ok(Self {
            namespace: read("avro.namespace", |text| text.split('.').all(is_identifier))?,
            name: read("avro.record-name", is_identifier)?,
        })
    }

    /// `derived`: the schema of the table, in which records have full names.
    pub(super) fn definition(&self, derived: &str) -> Result<String> {
        let mut schema: Value = serde_json::from_str(derived)
            .map_err(|error| Error::Internal(format!("invalid derived Avro schema: {error}")))?;
        let full_name = schema["name"].as_str().unwrap_or_default().to_owned();
        let (namespace, name) = full_name.rsplit_once('.').unwrap_or(("", &full_name));
        schema["name"] = self.name.as_deref().unwrap_or(name).into();
        // Nested records inherit the namespace.
        schema["namespace"] = self.namespace.as_deref().unwrap_or(namespace).into();
        Ok(print(&schema, TYPE_ATTRIBUTES))
    }
}

fn is_identifier(text: &str) -> bool {
    text.starts_with(|first: char| !first.is_ascii_digit())
        && text
            .chars()
            .all(|char| char.is_ascii_alphanumeric() || char == '_')
}

fn print(schema: &Value, attributes: &[&str]) -> String {
    let attribute = |key: &&str| {
        let value = schema.get(*key)?;
        let text = match (*key, value.as_str()) {
            ("name", Some(name)) if schema["type"] == "record" => {
                Value::from(name.rsplit('.').next()).to_string()
            }
            ("fields", _) => print(value, FIELD_ATTRIBUTES),
            _ => print(value, TYPE_ATTRIBUTES),
        };
        Some(format!("\"{key}\":{text}"))
    };
    match schema {
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(|item| print(item, attributes)).collect();
            format!("[{}]", items.join(","))
        }
        Value::Object(_) => {
            let present: Vec<String> = attributes.iter().filter_map(attribute).collect();
            format!("{{{}}}", present.join(","))
        }
        scalar => scalar.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field, Schema};
    use weir_connectors_api::testing::options;

    use super::*;
    use crate::avro::{TimestampMapping, of_table};

    /// What `AvroSchemaConverter` of Flink 2.3 prints for the table of the test.
    const OF_FLINK: &str = concat!(
        r#"{"type":"record","name":"record","namespace":"org.apache.flink.avro.generated","fields":["#,
        r#"{"name":"price","type":["null",{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}],"default":null},"#,
        r#"{"name":"parts","type":{"type":"array","items":{"type":"record","name":"record_parts","fields":["#,
        r#"{"name":"day","type":{"type":"int","logicalType":"date"}}]}}}]}"#,
    );

    fn definition(given: &[(&str, &str)]) -> Result<String> {
        let part = DataType::Struct(vec![Field::new("day", DataType::Date32, false)].into());
        let table = Schema::new(vec![
            Field::new("price", DataType::Decimal128(10, 2), true),
            Field::new("parts", DataType::new_list(part, false), false),
        ]);
        let derived = of_table(&table, TimestampMapping::Legacy)?;
        RecordNames::read(&OptionReader::new("kafka", &options(given)), "")?.definition(&derived)
    }

    #[test]
    fn the_definition_has_the_text_that_flink_registers() {
        assert_eq!(definition(&[]).unwrap(), OF_FLINK);
        let renamed = definition(&[("avro.namespace", "com.shop"), ("avro.record-name", "Item")]);
        let expected = OF_FLINK.replace(
            r#""record","namespace":"org.apache.flink.avro.generated""#,
            r#""Item","namespace":"com.shop""#,
        );
        assert_eq!(renamed.unwrap(), expected);
        let error = definition(&[("avro.namespace", "com..shop")]).unwrap_err();
        assert!(error.to_string().contains("a valid Avro name"), "{error}");
    }
}
