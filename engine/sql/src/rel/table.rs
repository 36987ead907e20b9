//! What the planner reads from the definition of a table.

use weir_dataflow::types::METADATA_KEY;

use super::Column;
use crate::budget;
use crate::catalog::Table;
use crate::error::{Result, SqlError};

/// The option 'connector'.
pub(crate) fn connector(table: &Table) -> Result<&str> {
    table
        .options
        .get("connector")
        .map(String::as_str)
        .ok_or_else(|| {
            in_table(table, SqlError::new("missing required option 'connector'"))
                .hint("add WITH ('connector' = '...')")
        })
}

/// A mistake in the declaration of a table.
pub(crate) fn invalid_table(table: &Table, message: impl std::fmt::Display) -> SqlError {
    in_table(table, SqlError::of(message))
}

/// Says which table an error is about.
pub(crate) fn in_table(table: &Table, error: SqlError) -> SqlError {
    error.about(format_args!("table '{}'", table.name))
}

/// As connectors take it: metadata columns are marked.
pub(crate) fn read_schema(read: &[(Column, Option<String>)]) -> arrow::datatypes::Schema {
    let fields: Vec<_> = read
        .iter()
        .map(|(column, metadata)| {
            let field = column.field.to_field(&column.name);
            let Some(key) = metadata else { return field };
            let mut marks = field.metadata().clone();
            marks.insert(METADATA_KEY.to_owned(), key.clone());
            field.with_metadata(marks)
        })
        .collect();
    arrow::datatypes::Schema::new(fields)
}

/// Where the columns of the PRIMARY KEY stand in a schema of the table.
pub(crate) fn key_places(table: &Table, schema: &arrow::datatypes::Schema) -> Vec<u32> {
    budget::charge_search(table.primary_key.len() * schema.fields().len());
    let names = table.primary_key.iter();
    let places = names.filter_map(|name| schema.index_of(name).ok());
    places
        .filter_map(|place| u32::try_from(place).ok())
        .collect()
}

/// The metadata key of a column of PARTITIONED BY.
pub(crate) fn partition_key(table: &Table, column: &str) -> Option<String> {
    let place = table.partitioned_by.iter().position(|key| key == column)?;
    Some(format!(
        "{}{place}",
        weir_connectors_api::columns::PARTITION_KEY
    ))
}

/// The format of the table's rows, if its connector has one.
pub(crate) fn format(table: &Table) -> Option<&str> {
    let mut given = ["format", "value.format"].into_iter();
    given.find_map(|key| table.options.get(key).map(String::as_str))
}

/// Whether its rows can have a [`weir_dataflow::placeholder`].
pub(crate) fn has_placeholders(table: &Table) -> bool {
    format(table).is_some_and(|format| format.starts_with("debezium-"))
}
