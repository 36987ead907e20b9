//! Refuses change events without a key if the result depends on their old rows, and nothing declares that those are whole.
//!
//! An event does not tell: a database that sends only the key leaves the other fields absent, NULL or zero, as they can be in a whole row.

use weir_common::settings::CDC_EVENTS_DUPLICATE;
use weir_connectors_api::{ConnectorRegistry, OptionReader, WHOLE_OLD_ROWS};
use weir_job::deletions::needed_columns;
use weir_proto::v1::{self, JobGraph, operator::Kind};

use crate::error::{Result, SqlError};

pub(crate) fn check(graph: &JobGraph, connectors: ConnectorRegistry) -> Result<()> {
    // A job that turns normalization off vouches for the old rows of all its tables.
    if CDC_EVENTS_DUPLICATE.get(&graph.options) == Some(false) {
        return Ok(());
    }
    let mut operators = graph.operators();
    operators.try_for_each(|operator| match &operator.kind {
        Some(Kind::Source(source)) if is_updating(operator) => {
            check_source(connectors, source, &operator.uid, graph)
        }
        _ => Ok(()),
    })
}

pub(crate) fn is_updating(operator: &v1::Operator) -> bool {
    let properties = operator.properties.as_ref();
    properties.is_some_and(|properties| properties.changelog_mode() == v1::ChangelogMode::Updating)
}

fn check_source(
    connectors: ConnectorRegistry,
    source: &v1::Source,
    uid: &str,
    graph: &JobGraph,
) -> Result<()> {
    let Some(option) = missing_declaration(connectors, source) else {
        return Ok(());
    };
    let Some(column) = needed_columns(graph, uid).into_iter().next() else {
        return Ok(());
    };
    Err(SqlError::new(format!(
        "table '{}' has change events but no PRIMARY KEY, so the query needs column '{column}' in the old row of each \
         update and deletion, and a database may send only the key there",
        source.table
    ))
    .hint(format!(
        "declare the PRIMARY KEY, or set '{option}' = 'true' if old rows have all columns, as they do from Weir and \
         Flink, with REPLICA IDENTITY FULL in PostgreSQL, and with binlog_row_image = FULL in MySQL"
    )))
}

/// The option that a table of changes lacks. A jar or a connector with a format of its own would refuse it, and answers for its old rows.
fn missing_declaration(connectors: ConnectorRegistry, source: &v1::Source) -> Option<String> {
    if !source.primary_key.is_empty() || source.jar.is_some() {
        return None;
    }
    let option = ["", "value."].into_iter().find_map(|prefix| {
        let format = source.options.get(&format!("{prefix}format"))?;
        Some(format!("{prefix}{format}.{WHOLE_OLD_ROWS}"))
    })?;
    connectors.declared_option(&source.connector, false, &option)?;
    let is_declared = OptionReader::new(&source.connector, &source.options).flag(&option);
    (!matches!(is_declared, Ok(true))).then_some(option)
}
