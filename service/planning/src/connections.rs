//! Checks the connections of a deployment's tables.

use std::collections::BTreeSet;

use weir_common::problem::ErrorCode;
use weir_job::Job;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::context::Candidate;
use crate::error::{Error, Result};

/// If `is_required`, any failure refuses the deployment.
pub async fn check(
    candidate: Candidate<'_>,
    job: &Job,
    is_required: bool,
) -> Result<Vec<v1::TableConnection>> {
    if is_required && job.kind().is_hosted() {
        return Err(Error::failed(
            ErrorCode::FailedPrecondition,
            "only the connections of native SQL can be checked, but this is a Flink program; \
             deploy it without requiring connections",
        ));
    }
    let mut tables = tables(job.graph());
    tables.retain(|table| {
        candidate
            .context
            .connectors
            .can_check_connection(&table.connector)
    });
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    let checked = candidate.inspector.check_connections(tables.clone()).await;
    let connections =
        per_table(checked.unwrap_or_else(|error| unchecked(tables, &error.to_string())));
    let failures = failures(&connections);
    if is_required && !failures.is_empty() {
        let message = format!(
            "the connection check failed, so nothing was changed:\n{}",
            failures.join("\n")
        );
        return Err(Error::failed(ErrorCode::FailedPrecondition, message));
    }
    Ok(connections)
}

/// One sentence for each table that has not passed.
pub fn failures(connections: &[v1::TableConnection]) -> Vec<String> {
    connections
        .iter()
        .filter(|connection| !connection.error.is_empty())
        .map(|connection| format!("table '{}': {}", connection.table, connection.error))
        .collect()
}

/// One sentence for each table of a connector jar. These have no check, so they neither pass nor fail.
pub fn skipped(graph: &v1::JobGraph) -> BTreeSet<String> {
    let tables = graph
        .jars()
        .filter_map(|jar| jar.table.as_ref()?.path.last());
    tables
        .map(|table| {
            format!(
                "table '{table}': the connection was not checked, because its connector is in a jar"
            )
        })
        .collect()
}

fn tables(graph: &v1::JobGraph) -> Vec<v1::TableUse> {
    let read = |source: &v1::Source| v1::TableUse {
        table: source.table.clone(),
        connector: source.connector.clone(),
        options: source.options.clone(),
        schema: source.read_schema.clone(),
        ..Default::default()
    };
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let built_in = operators.filter(|operator| operator.jar().is_none());
    let tables = built_in.filter_map(|operator| match operator.kind.as_ref()? {
        Kind::Source(source) => Some(read(source)),
        Kind::LookupJoin(join) => join.table.as_ref().map(read),
        Kind::Sink(sink) => Some(v1::TableUse {
            table: sink.table.clone(),
            connector: sink.connector.clone(),
            options: sink.options.clone(),
            schema: sink.schema.clone(),
            is_sink: true,
            primary_key: sink.primary_key.clone(),
        }),
        _ => None,
    });
    tables.collect()
}

fn unchecked(tables: Vec<v1::TableUse>, reason: &str) -> Vec<v1::TableConnection> {
    let connections = tables.into_iter().map(|table| v1::TableConnection {
        table: table.table,
        error: format!("not checked: {reason}"),
    });
    connections.collect()
}

/// A table that is used several times passes only if all of its uses do.
fn per_table(mut connections: Vec<v1::TableConnection>) -> Vec<v1::TableConnection> {
    connections.sort_by_key(|connection| (connection.table.clone(), connection.error.is_empty()));
    connections.dedup_by(|later, first| later.table == first.table);
    connections
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_of_a_jar_is_reported_once_as_not_checked() {
        let jar = Box::new(v1::Jar {
            table: Some(v1::JarTable {
                path: vec!["orders".to_owned()],
                ..Default::default()
            }),
            ..Default::default()
        });
        let sources = [Some(jar.clone()), Some(jar), None].map(|jar| v1::Operator {
            kind: Some(Kind::Source(v1::Source {
                jar,
                ..Default::default()
            })),
            ..Default::default()
        });
        let graph = v1::JobGraph {
            vertices: vec![v1::Vertex {
                chain: sources.to_vec(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let warnings = Vec::from_iter(skipped(&graph));
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].starts_with("table 'orders': the connection was not checked"));
    }

    #[test]
    fn one_failed_use_fails_the_table() {
        let uses = [("a", ""), ("b", ""), ("a", "denied"), ("b", "")];
        let uses = uses.map(|(table, error)| v1::TableConnection {
            table: table.to_owned(),
            error: error.to_owned(),
        });
        let connections = per_table(uses.to_vec());
        assert_eq!(connections.len(), 2);
        assert_eq!(failures(&connections), ["table 'a': denied"]);
    }
}
