//! Refuses VARIANT and UUID columns in tables that cannot hold them.

use arrow::datatypes::Schema;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Error, Result};

use crate::factory::{ConnectorFactory, Options};
use crate::options::quoted;

/// A type that only some connectors and formats have.
struct Limited {
    logical_type: LogicalType,
    formats: &'static [&'static str],
    is_supported_by: fn(&dyn ConnectorFactory) -> bool,
    conversion: &'static str,
}

static LIMITED: [Limited; 2] = [
    Limited {
        logical_type: LogicalType::Variant,
        formats: &["json", "debezium-json", "canal-json", "maxwell-json"],
        is_supported_by: |factory| factory.supports_variant(),
        conversion: "PARSE_JSON or JSON_STRING",
    },
    Limited {
        logical_type: LogicalType::Uuid,
        formats: &[
            "json",
            "csv",
            "avro",
            "parquet",
            "avro-confluent",
            "avro-glue",
            "json-confluent",
            "debezium-json",
            "debezium-avro-confluent",
            "canal-json",
            "maxwell-json",
        ],
        is_supported_by: |factory| factory.supports_uuid(),
        conversion: "CAST",
    },
];

/// If the table has a format, that decides. Otherwise the connector does.
pub(crate) fn check(
    connector: &str,
    factory: Option<&dyn ConnectorFactory>,
    options: &Options,
    schema: &Schema,
    primary_key: &[u32],
) -> Result<()> {
    let value_format = options.get("value.format").or(options.get("format"));
    let key_fields = options.get("key.fields");
    for (index, field) in (0..).zip(schema.fields()) {
        let Some(column) = LogicalType::from_field(field) else {
            continue;
        };
        let name = field.name();
        let is_key = match key_fields {
            Some(fields) => fields.split(';').any(|key| key.trim() == name),
            None => primary_key.contains(&index),
        };
        let key_format = options.get("key.format").filter(|_| is_key);
        for limited in LIMITED
            .iter()
            .filter(|limited| column.contains(&limited.logical_type))
        {
            let refuse = |subject: String, alternative: String| {
                Err(Error::Config(format!(
                    "{subject} does not support the type {} of column '{name}'; declare it as \
                     STRING and convert it with {}{alternative}",
                    limited.logical_type, limited.conversion
                )))
            };
            if value_format.is_none()
                && !factory.is_some_and(|factory| (limited.is_supported_by)(factory))
            {
                return refuse(format!("connector '{connector}'"), String::new());
            }
            let mut formats = value_format.into_iter().chain(key_format);
            if let Some(format) = formats.find(|format| !limited.formats.contains(&format.as_str()))
            {
                let formats = quoted(limited.formats.iter().copied());
                let alternative = format!(", or use one of the formats {formats}");
                return refuse(format!("format '{format}'"), alternative);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field};
    use weir_dataflow::variant;

    use super::*;

    #[test]
    fn the_key_format_matters_only_for_key_columns() {
        let nested = DataType::new_list(variant::data_type(), true);
        let schema = Schema::new(vec![
            Field::new("k", DataType::Utf8, true),
            Field::new("v", nested, true),
        ]);
        let error = |key_fields: Option<&str>, primary_key: &[u32]| {
            let options = [("value.format", "json"), ("key.format", "raw")].into_iter();
            let options = options.chain(key_fields.map(|fields| ("key.fields", fields)));
            let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
            let checked = check("kafka", None, &options.collect(), &schema, primary_key);
            checked.err().map(|error| error.to_string())
        };
        assert_eq!(error(Some("k"), &[]), None);
        assert_eq!(error(None, &[0]), None);
        for error in [error(Some("k;v"), &[]), error(None, &[1])] {
            let expected = "format 'raw' does not support the type VARIANT of column 'v'";
            assert!(error.unwrap().contains(expected));
        }
    }

    #[test]
    fn a_uuid_needs_a_format_or_connector_that_has_it() {
        let nested = DataType::new_list(LogicalType::Uuid.to_arrow(), true);
        let schema = Schema::new(vec![Field::new("ids", nested, true)]);
        let checked = |format: Option<&str>| {
            let options = format.map(|format| ("format".to_owned(), format.to_owned()));
            check(
                "dynamodb",
                None,
                &options.into_iter().collect(),
                &schema,
                &[],
            )
        };
        checked(Some("avro")).unwrap();
        for (format, subject) in [
            (None, "connector 'dynamodb'"),
            (Some("protobuf"), "format 'protobuf'"),
        ] {
            let expected = format!(
                "{subject} does not support the type UUID of column 'ids'; declare it as STRING and convert it with CAST"
            );
            assert!(checked(format).unwrap_err().to_string().contains(&expected));
        }
    }
}
