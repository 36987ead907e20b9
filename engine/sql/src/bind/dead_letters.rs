//! Finds and checks the dead-letter table.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;
use weir_common::settings::DEAD_LETTER_TABLE;
use weir_dataflow::row_problems::DeadLetter;
use weir_dataflow::schema::encode_schema;
use weir_dataflow::types::LogicalType;
use weir_proto::v1;

use super::java::table;
use super::scan::with_embedded_schemas;
use super::sink::written_columns;
use crate::catalog::{Catalog, Relation, Table, iceberg};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::dialect::FlinkDialect;
use crate::rel::Column;
use crate::rel::table::{connector, invalid_table, read_schema};

/// The sink of the session's dead-letter table, if it has one.
pub(crate) fn sink(context: &PlanContext<'_>) -> Result<Option<v1::Sink>> {
    let name = context
        .options
        .get(DEAD_LETTER_TABLE.key)
        .filter(|name| !name.is_empty());
    let sink = name
        .map(|name| sink_of(context, &resolve(context.catalog, name)?))
        .transpose();
    sink.map_err(|error| error.about(format!("invalid '{DEAD_LETTER_TABLE}'")))
}

/// The table that the value of a setting or an option names.
pub(super) fn resolve(catalog: &Catalog, text: &str) -> Result<Table> {
    let name = Parser::new(&FlinkDialect)
        .try_with_sql(text)
        .and_then(|mut parser| {
            let name = parser.parse_object_name(false)?;
            parser.expect_token(&Token::EOF).map(|_| name)
        });
    let name = name.map_err(|_| {
        SqlError::new(format!("'{text}' is not a table name"))
            .hint("quote it with backticks, as in a query")
    })?;
    match catalog.resolve(&name) {
        Ok(Relation::Table(table)) => {
            iceberg::with_catalog_options(catalog, &catalog.path(&name)?, Table::clone(table))
        }
        Ok(Relation::View(_)) => Err(SqlError::new(format!("'{text}' is a view"))),
        // The error's position refers to the setting's value, and not to the script.
        Err(error) => Err(SqlError::new(error.message).hint("create the table before the INSERT")),
    }
}

fn sink_of(context: &PlanContext<'_>, table: &Table) -> Result<v1::Sink> {
    let table = &with_embedded_schemas(context, table)?;
    let refuse = |message: String| invalid_table(table, message);
    let columns = written_columns(table);
    let expected = "declare any of the STRING columns `reason`, `record`, `source` and `position`";
    if columns.is_empty() {
        return Err(refuse("it has no writable column".to_owned()).hint(expected));
    }
    if !table.primary_key.is_empty() {
        return Err(
            refuse("with a PRIMARY KEY, dead letters would replace each other".to_owned())
                .hint("remove the key"),
        );
    }
    if let Some(mistake) = columns.iter().find_map(|(column, _)| mistake(column)) {
        return Err(refuse(mistake).hint(expected));
    }
    if table
        .options
        .get("sink.parallelism")
        .is_some_and(|value| value.trim() != "1")
    {
        return Err(refuse("one subtask writes all dead letters".to_owned())
            .hint("remove 'sink.parallelism'"));
    }
    let (connector, schema) = (connector(table)?, read_schema(&columns));
    if table::may_provide(context, connector) {
        return Err(refuse(format!(
            "dead letters need a built-in connector, which '{connector}' is not"
        )));
    }
    context
        .connectors()
        .describe_sink(connector, &table.options, &schema, &[])
        .map_err(|error| refuse(error.to_string()))?;
    Ok(v1::Sink {
        table: table.name.clone(),
        connector: connector.to_owned(),
        options: table.options.clone(),
        schema: encode_schema(&schema),
        ..Default::default()
    })
}

fn mistake(Column { name, field, .. }: &Column) -> Option<String> {
    if !DeadLetter::COLUMNS.contains(&name.as_str()) {
        Some(format!("a dead letter has no value for column '{name}'"))
    } else if !matches!(field.logical_type, LogicalType::VarChar(_)) {
        Some(format!("column '{name}' has type {}", field.logical_type))
    } else if !field.nullable && matches!(name.as_str(), "record" | "position") {
        Some(format!(
            "column '{name}' is NOT NULL, but its value can be unknown"
        ))
    } else {
        None
    }
}
