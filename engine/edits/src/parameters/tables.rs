//! The parameters of sources, lookup tables and sinks.

use std::collections::BTreeMap;

use weir_common::impact::{Impact, Rule};
use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_layout::types::sql_type;
use weir_proto::v1;

use super::recorded::{Recorded, digest};
use crate::definition::of_expression;
use crate::identity::decoding;
use crate::meaning::{decode, read_columns, source_columns};

const FROM_NOW_ON: Impact = Impact::Results(Rule::FromNowOn);

struct Table<'a> {
    connector: &'a str,
    options: &'a BTreeMap<String, String>,
    is_jar: bool,
    is_sink: bool,
    connectors: ConnectorRegistry,
}

impl<'a> Table<'a> {
    fn read(source: &'a v1::Source, connectors: ConnectorRegistry) -> Self {
        Self {
            connector: &source.connector,
            options: &source.options,
            is_jar: source.jar.is_some(),
            is_sink: false,
            connectors,
        }
    }

    fn record_options(&self, is_covered: impl Fn(&str) -> bool, recorded: &mut Recorded) {
        let masked = self.connectors.redact_options(self.options);
        for (key, value) in masked.iter().filter(|(key, _)| !is_covered(key)) {
            let declared = self
                .connectors
                .declared_option(self.connector, self.is_jar, key);
            if declared
                .and_then(|declared| declared.default)
                .is_some_and(|default| value.eq_ignore_ascii_case(default))
            {
                continue;
            }
            let impact = declared.map_or(Impact::UNKNOWN, |declared| {
                if self.is_sink {
                    declared.write
                } else {
                    declared.read
                }
            });
            recorded.add(format!("option '{key}'"), impact, digest(value));
        }
    }

    fn is_positional(&self) -> bool {
        let mut formats = ["format", "value.format"]
            .into_iter()
            .filter_map(|key| self.options.get(key));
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
    Table::read(source, connectors).record_options(|key| decoding::covers(source, key), recorded);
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
    table.record_options(|_| false, recorded);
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
            digest(sql_type(field)),
        );
        if let Ok(position) = all.index_of(name)
            && table.is_positional()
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
        is_sink: true,
        connectors,
    };
    table.record_options(|_| false, recorded);
    let schema = decode(&sink.schema)?;
    if table.is_positional() {
        let names = Vec::from_iter(schema.fields().iter().map(|field| field.name().as_str()));
        recorded.add(
            "Sink.column_order".to_owned(),
            FROM_NOW_ON,
            digest(names.join("\n")),
        );
    }
    if let Some(format) = sink.options.get("key.format") {
        let key = sink
            .primary_key
            .iter()
            .filter_map(|column| schema.fields().get(*column as usize));
        let columns = key.map(|field| {
            let type_name = if is_text_format(format.trim()) {
                String::new()
            } else {
                field.data_type().to_string()
            };
            format!("{} {type_name}", field.name())
        });
        recorded.add(
            "Sink.record_key".to_owned(),
            Impact::UNKNOWN,
            digest(Vec::from_iter(columns).join("\n")),
        );
    }
    if sink.drop_null_rows || sink.length_enforcer() == v1::sink::LengthEnforcer::TrimPad {
        for (at, field) in (0..).zip(schema.fields()) {
            let constraint = format!("{} {}", sql_type(field), sink.not_null.contains(&at));
            recorded.add(
                format!("the constraint of column '{}'", field.name()),
                FROM_NOW_ON,
                digest(constraint),
            );
        }
    }
    Ok(())
}

/// Whether a number has the same bytes in a wider type.
pub(crate) fn is_text_format(format: &str) -> bool {
    matches!(format, "json" | "csv")
}
