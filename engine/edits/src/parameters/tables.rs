//! The parameters of sources, lookup tables and sinks.

use std::collections::BTreeMap;

use arrow::datatypes::{Field, Schema};
use weir_common::impact::{Impact, Rule};
use weir_connectors_api::columns::partition_place;
use weir_connectors_api::{ConnectorRegistry, DeclaredOption};
use weir_dataflow::Result;
use weir_dataflow::types::METADATA_KEY;
use weir_layout::types::{sql_type, value_class};
use weir_proto::v1;
use weir_proto::v1::sink::LengthEnforcer;

use super::recorded::{Recorded, digest};
use crate::definition::of_expression;
use crate::identity::decoding;
use crate::meaning::{decode, read_columns, source_columns};

const FROM_NOW_ON: Impact = Impact::Results(Rule::FromNowOn);

struct Table<'a> {
    connector: &'a str,
    options: &'a BTreeMap<String, String>,
    is_jar: bool,
    connectors: ConnectorRegistry,
}

impl<'a> Table<'a> {
    fn read(source: &'a v1::Source, connectors: ConnectorRegistry) -> Self {
        Self {
            connector: &source.connector,
            options: &source.options,
            is_jar: source.jar.is_some(),
            connectors,
        }
    }

    /// `impact` gives that of a declared option in this use of the table.
    fn record_options(
        &self,
        impact: impl Fn(&str, DeclaredOption) -> Impact,
        recorded: &mut Recorded,
    ) {
        for (key, value) in self.options {
            let declared = self
                .connectors
                .declared_option(self.connector, self.is_jar, key)
                .unwrap_or(DeclaredOption::UNKNOWN);
            if declared
                .default
                .is_none_or(|default| !value.eq_ignore_ascii_case(default))
            {
                // A jar's secrets are not those of the built-in connector with its name.
                let connector = if self.is_jar { "" } else { self.connector };
                let value = self.connectors.without_credentials(connector, key, value);
                recorded.add(
                    format!("option '{key}'"),
                    impact(key, declared),
                    digest(value),
                );
            }
        }
    }

    fn is_positional(&self, format_keys: &[&str]) -> bool {
        let mut formats = format_keys.iter().filter_map(|key| self.options.get(*key));
        formats.any(|format| {
            self.connectors
                .reads_by_position(self.connector, format.trim())
        })
    }
}

pub(super) fn source(
    source: &v1::Source,
    connectors: ConnectorRegistry,
    recorded: &mut Recorded,
) -> Result<()> {
    let impact = |key: &str, declared: DeclaredOption| {
        if decoding::covers(source, key) {
            Impact::Results(Rule::Compared)
        } else {
            declared.read
        }
    };
    Table::read(source, connectors).record_options(impact, recorded);
    if let Some(watermark) = &source.watermark {
        // Without the table's name, which can change.
        let columns = source_columns(source, &read_columns("", &*decode(&source.read_schema)?));
        let time = columns
            .get(watermark.time_column as usize)
            .map_or("", |column| column.text());
        let expression = of_expression(watermark.expr.as_ref(), &columns);
        let value = digest(format!("{time} AS {}", expression.text()));
        recorded.add(
            "Source.watermark".to_owned(),
            Impact::Results(Rule::Watermark),
            value,
        );
    }
    Ok(())
}

/// Unlike a source, a lookup table has no description of its own.
pub(super) fn lookup(
    source: &v1::Source,
    connectors: ConnectorRegistry,
    recorded: &mut Recorded,
) -> Result<()> {
    let table = Table::read(source, connectors);
    table.record_options(|_, declared| declared.read, recorded);
    let location = connectors.location(&source.connector, &source.options);
    let names = Vec::from_iter(location.all_names().map(String::as_str)).join("\n");
    let value = digest(format!("{}\n{names}", source.connector));
    recorded.add(
        "Source.location".to_owned(),
        Impact::Identity(Rule::Unproved),
        value,
    );
    let (read, all) = (decode(&source.read_schema)?, decode(&source.table_schema)?);
    for field in read.fields() {
        let name = field.name();
        recorded.add_of_column(
            format!("the type of column '{name}'"),
            FROM_NOW_ON,
            digest(value_class(&sql_type(field))),
        );
        if let Ok(position) = all.index_of(name)
            && table.is_positional(&["format"])
        {
            recorded.add_of_column(
                format!("the position of column '{name}'"),
                Impact::UNKNOWN,
                position.to_string(),
            );
        }
    }
    Ok(())
}

pub(super) fn sink(
    sink: &v1::Sink,
    connectors: ConnectorRegistry,
    recorded: &mut Recorded,
) -> Result<()> {
    let table = Table {
        connector: &sink.connector,
        options: &sink.options,
        is_jar: sink.jar.is_some(),
        connectors,
    };
    let impact = |_: &str, declared: DeclaredOption| match declared.write {
        Impact::Results(Rule::Encoding) if !sink.primary_key.is_empty() => FROM_NOW_ON,
        impact => impact,
    };
    table.record_options(impact, recorded);
    let schema = decode(&sink.schema)?;
    if table.is_positional(&["format", "value.format"]) {
        let names = Vec::from_iter(schema.fields().iter().map(|field| field.name().as_str()));
        recorded.add(
            "Sink.column_order".to_owned(),
            FROM_NOW_ON,
            digest(names.join("\n")),
        );
    }
    if let Some(value) = record_key(&table, sink, &schema) {
        recorded.add("Sink.record_key".to_owned(), Impact::UNKNOWN, value);
    }
    let partitions = BTreeMap::from_iter(
        schema
            .fields()
            .iter()
            .filter_map(|field| Some((partition_place(field)?, field.name()))),
    );
    for name in partitions.into_values() {
        recorded.add(
            "Sink.partitioning".to_owned(),
            Impact::UNKNOWN,
            digest(name),
        );
    }
    for (at, field) in (0..).zip(schema.fields()) {
        sink_column(sink, at, field, recorded);
    }
    Ok(())
}

/// What the bytes of a record's key depend on, besides the values.
fn record_key(table: &Table<'_>, sink: &v1::Sink, schema: &Schema) -> Option<String> {
    let format = sink.options.get("key.format")?.trim();
    let has_names = format != "raw" && !table.is_positional(&["key.format"]);
    let key = sink
        .primary_key
        .iter()
        .filter_map(|column| schema.fields().get(*column as usize));
    let columns = key.map(|field| {
        // The order of several columns shows only in their names.
        let name = if has_names || sink.primary_key.len() > 1 {
            field.name().as_str()
        } else {
            ""
        };
        let type_name = if is_text_format(format) {
            String::new()
        } else {
            field.data_type().to_string()
        };
        format!("{name} {type_name}")
    });
    Some(digest(Vec::from_iter(columns).join("\n")))
}

fn sink_column(sink: &v1::Sink, at: u32, field: &Field, recorded: &mut Recorded) {
    let (name, type_name) = (field.name(), sql_type(field));
    if let Some(key) = field
        .metadata()
        .get(METADATA_KEY)
        .filter(|_| partition_place(field).is_none())
    {
        recorded.add(
            format!("the metadata key of column '{name}'"),
            FROM_NOW_ON,
            digest(key),
        );
    }
    if sink.drop_null_rows {
        let value = sink.not_null.contains(&at).to_string();
        recorded.add_of_column(
            format!("the NOT NULL constraint of column '{name}'"),
            Impact::UNKNOWN,
            value,
        );
    }
    if sink.length_enforcer() == LengthEnforcer::TrimPad
        && (type_name.contains("CHAR(") || type_name.contains("BINARY("))
    {
        let finds_rows = sink.primary_key.is_empty() || sink.primary_key.contains(&at);
        let impact = if finds_rows {
            Impact::UNKNOWN
        } else {
            FROM_NOW_ON
        };
        recorded.add(
            format!("the enforced length of column '{name}'"),
            impact,
            digest(type_name),
        );
    }
}

/// Whether a number has the same bytes in a wider type.
pub(crate) fn is_text_format(format: &str) -> bool {
    matches!(format, "json" | "csv")
}
