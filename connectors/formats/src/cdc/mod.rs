//! Change data capture formats: `debezium-json`, `canal-json`, `maxwell-json` and the envelope of `debezium-avro-confluent`.
//!
//! A [`Dialect`] describes a tool's change events. One decoder reads the events as nested rows with another format and then picks the changed
//! rows from them. The encoders write the two rows of an update as one event if [`Updates`] has paired them.

mod changed;
mod decode;
mod dialect;
mod encode;
mod filter;
mod hint;
mod key;
mod metadata;
mod rules;
mod sides;
mod statement;
#[cfg(test)]
mod tests;
mod updates;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use changed::ChangedColumns;
use decode::{ChangeDecoder, PAYLOAD};
pub use dialect::{CANAL, DEBEZIUM, Dialect, MAXWELL};
use encode::JsonChangeEncoder;
pub(super) use encode::debezium_encoder;
use filter::{RecordFilter, TableFilter};
pub use metadata::{change_time_key, is_of_value};
pub(super) use rules::ChangeRules;
pub use updates::{Updates, event_rows};
use weir_connectors_api::OptionReader;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Error, Result};

use super::json::{JsonDecoder, JsonEncoder, JsonOptions};
use super::units::Units;
use super::{Decoder, Encoder};

/// The options of a JSON change format.
#[derive(Debug, Clone)]
pub(super) struct CdcOptions {
    dialect: &'static Dialect,
    json: JsonOptions,
    /// Debezium: events are wrapped by Kafka Connect's `schema` and `payload`.
    schema_include: bool,
    /// Debezium: of the numbers that stand for times.
    units: Units,
    /// Canal: the databases and tables to read.
    filter: Option<TableFilter>,
}

impl CdcOptions {
    pub(super) fn read(
        dialect: &'static Dialect,
        options: &OptionReader<'_>,
        prefix: &str,
    ) -> Result<Self> {
        let schema_include =
            dialect.has_schema_include && options.flag(&format!("{prefix}schema-include"))?;
        Ok(Self {
            dialect,
            json: JsonOptions::read_common(options, prefix)?,
            schema_include,
            units: if dialect.has_schema_include {
                Units::read(options, prefix)?
            } else {
                Units::default()
            },
            filter: match dialect.has_table_filter {
                true => TableFilter::read(options, prefix)?,
                false => None,
            },
        })
    }

    pub(super) fn name(&self) -> &'static str {
        self.dialect.name
    }

    /// Keys and types of the metadata columns.
    pub(super) fn metadata(&self) -> Vec<(String, LogicalType)> {
        let all = self.dialect.metadata.iter();
        all.map(|metadata| (metadata.key.to_owned(), metadata.logical_type()))
            .collect()
    }

    pub(super) fn decoder(
        &self,
        read: &SchemaRef,
        rules: &ChangeRules,
    ) -> Result<Box<dyn Decoder>> {
        let mut fields = self.dialect.envelope(sides::row_type(read));
        let metadata = metadata::event_fields(self.dialect, read)?;
        let filtered = self.filter.iter().flat_map(TableFilter::event_fields);
        let statement = self.dialect.statement;
        let statement = statement.map(|name| Field::new(name, DataType::Utf8, true));
        for field in metadata.into_iter().chain(filtered).chain(statement) {
            if !fields.iter().any(|known| known.name() == field.name()) {
                fields.push(field);
            }
        }
        if self.schema_include {
            let (outer, inner): (Vec<_>, Vec<_>) = fields
                .into_iter()
                .partition(|field| field.name() == dialect::CONNECT_SCHEMA);
            fields = outer;
            fields.push(Field::new(PAYLOAD, DataType::Struct(inner.into()), true));
        }
        let mut events = Box::new(JsonDecoder::new(Arc::new(Schema::new(fields)), &self.json)?);
        if self.dialect.has_schema_include {
            events.read_debezium_types(self.schema_include, self.units);
        }
        let filter = self.filter.clone();
        let filter = filter.map(|tables| RecordFilter::new(tables, &self.json));
        let changed = match self.dialect.before_is_partial {
            true => Some(ChangedColumns::new(self.dialect, &self.json)?),
            false => None,
        };
        let events = Box::new(ChangeDecoder {
            dialect: self.dialect,
            schema: Arc::clone(read),
            filter: filter.transpose()?,
            events,
            changed,
            rules: rules.clone(),
            ignore_errors: self.json.ignore_parse_errors,
        });
        if !self.dialect.has_schema_include {
            return Ok(events);
        }
        Ok(Box::new(hint::LayoutHints {
            events,
            prefix: self.json.prefix.clone(),
            schema_include: self.schema_include,
        }))
    }

    /// `None` for a tool that does not key its events by the columns of their rows.
    pub(super) fn key_decoder(&self, key: &SchemaRef) -> Result<Option<Box<dyn Decoder>>> {
        if !self.dialect.has_schema_include {
            return Ok(None);
        }
        Ok(Some(Box::new(key::JsonKeys::new(
            key, &self.json, self.units,
        )?)))
    }

    pub(super) fn encoder(&self, schema: &SchemaRef) -> Result<Box<dyn Encoder>> {
        if self.schema_include {
            return Err(Error::Config(format!(
                "option '{}.schema-include' cannot be true for a sink",
                self.name()
            )));
        }
        let json = JsonEncoder::new(Arc::clone(schema), self.json.clone())?;
        Ok(Box::new(JsonChangeEncoder::new(self.dialect, json)))
    }
}

/// Decodes Debezium events in another encoding. `events` creates the decoder for the envelope schema.
pub(super) fn debezium_decoder(
    read: &SchemaRef,
    rules: &ChangeRules,
    events: impl FnOnce(&SchemaRef) -> Result<Box<dyn Decoder>>,
) -> Result<Box<dyn Decoder>> {
    let envelope = Schema::new(DEBEZIUM.envelope(sides::row_type(read)));
    Ok(Box::new(ChangeDecoder {
        dialect: &DEBEZIUM,
        schema: Arc::clone(read),
        filter: None,
        events: events(&Arc::new(envelope))?,
        changed: None,
        rules: rules.clone(),
        ignore_errors: false,
    }))
}
