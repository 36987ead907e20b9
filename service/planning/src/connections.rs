//! Checks the connections of a deployment's tables.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weir_application::reconcile::RecordExt as _;
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_connectors_api::history;
use weir_job::Job;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::cdc;
use crate::context::Candidate;
use crate::error::{Error, Result, unchecked};
use crate::version::Planned;

/// Which results refuse a deployment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Strictness {
    ReportOnly,
    NoFatalError,
    AllPass,
}

/// The longest wait for the results. A deployment continues without them.
const TIMEOUT: Duration = Duration::from_secs(30);
const REQUIRED_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Default)]
pub struct Checked {
    /// One for each SQL table.
    pub connections: Vec<v1::TableConnection>,
    pub identities: Vec<v1::TableData>,
}

/// The sinks of `replaced` are only identified.
pub async fn check(
    candidate: Candidate<'_>,
    planned: &Planned,
    replaced: Option<&v1::JobGraph>,
    strictness: Strictness,
) -> Result<Checked> {
    if strictness == Strictness::AllPass && planned.job.kind().is_hosted() {
        return Err(Error::failed(
            ErrorCode::FailedPrecondition,
            "only the connections of native SQL can be checked, but this is a Flink program; \
             deploy it without requiring connections",
        ));
    }
    let (mut checked, databases) = tokio::join!(
        check_built_in(candidate, &planned.job, replaced, strictness),
        cdc::check(candidate, planned.graph(), &planned.artifacts.stored)
    );
    checked.connections.extend(databases);
    for connection in &mut checked.connections {
        connection.is_fatal &= strictness != Strictness::ReportOnly;
    }
    checked.connections = per_table(checked.connections);
    Ok(checked)
}

async fn check_built_in(
    candidate: Candidate<'_>,
    job: &Job,
    replaced: Option<&v1::JobGraph>,
    strictness: Strictness,
) -> Checked {
    let (connectors, record) = (candidate.context.connectors, candidate.context.record);
    let is_checked = |table: &v1::TableUse| connectors.can_check_connection(&table.connector);
    let own = Vec::from_iter(tables(job.graph()).into_iter().filter(is_checked));
    if own.is_empty() {
        return Checked::default();
    }
    let known = record.map_or(&[][..], |record| &record.state().identities[..]);
    let former = replaced.into_iter().flat_map(tables).filter(|old| {
        let is_kept = own.iter().any(|table| table.options == old.options);
        old.is_sink
            && is_checked(old)
            && !is_kept
            && !weir_edits::is_identified(old, known, connectors)
    });
    // Of two spellings that the ledger cannot tell apart, the later one counts.
    let former = Vec::from_iter(former);
    let all = [former.as_slice(), own.as_slice()].concat();
    let timeout = match strictness {
        Strictness::AllPass => REQUIRED_TIMEOUT,
        _ => TIMEOUT,
    };
    let checked = candidate.inspector.check_connections(all.clone(), timeout);
    let results = checked.await.unwrap_or_else(|error| {
        Vec::from_iter(all.iter().map(|used| unchecked(used.table.clone(), &error)))
    });
    let identities = all.iter().zip(&results);
    let identities = identities
        .flat_map(|(table, result)| weir_edits::identified_data(table, result, connectors));
    let identities = Vec::from_iter(identities);
    let results = Vec::from_iter(results.into_iter().skip(former.len()));
    let judged = own.iter().zip(&results).map(|(table, result)| {
        let mut others = own.iter().zip(&results);
        let is_created = !table.is_sink
            && others.any(|(other, theirs)| {
                other.is_sink
                    && !theirs.is_fatal
                    // A file sink creates its directory, and a Kafka sink with a doubt its topic.
                    && (other.connector == "filesystem" || !theirs.error.is_empty())
                    && weir_edits::is_same_table(table, other, connectors)
            });
        v1::TableConnection {
            is_fatal: result.is_fatal && !is_created,
            identities: BTreeMap::new(),
            ..result.clone()
        }
    });
    Checked {
        connections: judged.collect(),
        identities,
    }
}

/// Refuses a gap between an archive and its stream, in the tables that `restored` has not read. Returns why they were not checked.
pub async fn check_histories(
    candidate: Candidate<'_>,
    graph: &v1::JobGraph,
    restored: Option<&v1::JobGraph>,
) -> Result<Option<String>> {
    let is_restored = |table: &str| {
        let mut sources = restored.into_iter().flat_map(v1::JobGraph::sources);
        sources.any(|(_, old)| old.table == table)
    };
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let starting = operators.filter(|operator| {
        matches!(&operator.kind, Some(Kind::Source(source)) if source.history.is_some() && !is_restored(&source.table))
    });
    let sources = BTreeMap::from_iter(
        starting.map(|operator| (operator.uid.clone(), v1::SourceReplay::default())),
    );
    if sources.is_empty() {
        return Ok(None);
    }
    let replay = Some(Box::new(v1::Replay {
        sources,
        ..Default::default()
    }));
    let checking = candidate.inspector.check_replay(v1::JobGraph {
        replay,
        ..graph.clone()
    });
    let reason = match tokio::time::timeout(TIMEOUT, checking).await {
        Ok(Ok(_)) => return Ok(None),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "it took too long".to_owned(),
    };
    if reason.contains(history::REFUSAL) {
        return Err(Error::rejected(
            ErrorCode::FailedPrecondition,
            format!("nothing was changed: {reason}"),
        ));
    }
    Ok(Some(format!(
        "the history was not checked, so the job may still refuse it: {reason}"
    )))
}

pub fn enforce(connections: &[v1::TableConnection], strictness: Strictness) -> Result<()> {
    let is_required = strictness == Strictness::AllPass;
    let counts = |connection: &&v1::TableConnection| is_required || connection.is_fatal;
    let failures = failures(connections.iter().filter(counts));
    if failures.is_empty() {
        return Ok(());
    }
    let remedy =
        Action::SkipConnectionChecks.worded("run `weir app deploy --skip-connection-checks`");
    let advice = if is_required {
        String::new()
    } else {
        format!("; to deploy anyway, {remedy}")
    };
    let message = format!(
        "the connection check failed, so nothing was changed{advice}\n  {}",
        failures.join("\n  ")
    );
    Err(Error::Failed(
        Problem::new(ErrorCode::FailedPrecondition, message).marking(remedy),
    ))
}

/// One sentence for each table that has not passed.
pub fn failures<'a>(connections: impl IntoIterator<Item = &'a v1::TableConnection>) -> Vec<String> {
    connections
        .into_iter()
        .filter(|connection| !connection.error.is_empty())
        .map(|connection| format!("table '{}': {}", connection.table, connection.error))
        .collect()
}

/// One sentence for each table of a connector jar, except for CDC. These have no check, so they neither pass nor fail.
pub fn skipped(graph: &v1::JobGraph) -> BTreeSet<String> {
    let tables = graph.jars().filter_map(|jar| jar.table.as_ref());
    let names = tables
        .filter(|table| !cdc::is_cdc(table))
        .filter_map(|table| table.path.last());
    let reason = "the connection was not checked, because its connector is in a jar";
    BTreeSet::from_iter(names.map(|name| format!("table '{name}': {reason}")))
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

/// A table that is used several times passes only if all of its uses do.
fn per_table(mut connections: Vec<v1::TableConnection>) -> Vec<v1::TableConnection> {
    connections.sort_by_key(|used| (used.table.clone(), !used.is_fatal, used.error.is_empty()));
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
            ..Default::default()
        });
        let connections = per_table(uses.to_vec());
        assert_eq!(connections.len(), 2);
        assert_eq!(failures(&connections), ["table 'a': denied"]);
    }
}
