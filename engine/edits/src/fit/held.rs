//! A [held](weir_dataflow::held) row is stored with its error and a hash of its columns, and is never evaluated again. An operator
//! can therefore take such rows only if it computes the same from the same input.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::held::lifecycle::HELD_LIST;
use weir_dataflow::{Error, Result};
use weir_layout::compare::Refusal;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::change::WAY_TO_DROP;
use crate::definition::{Definition, Digest, digest};
use crate::flow::Flow;
use crate::matching::Matching;
use crate::parameters::computation;
use crate::stage::{Feed, Stage};
use crate::stored::masked;
use crate::upgrade::comparable_graph;

/// An operator of the snapshot holds rows, and the job changes or removes it or its input.
pub(super) struct Outdated {
    uid: String,
    name: String,
    /// One of the rows has this error.
    error: String,
    /// The old query would turn all the rows into dead letters if it had a table for them.
    can_divert: bool,
    sinks: Vec<String>,
}

pub(super) fn outdated(
    graph: &v1::JobGraph,
    manifest: &v1::Manifest,
    matching: &Matching,
    connectors: ConnectorRegistry,
) -> Result<Vec<Outdated>> {
    let held = held_rows(manifest)?;
    // A replay restores only its own snapshots, and these store the graph of the job that follows it.
    if held.is_empty() || graph.replay.is_some() {
        return Ok(Vec::new());
    }
    let Some(old_graph) = comparable_graph(graph, manifest)? else {
        return Ok(Vec::new());
    };
    let new_graph = masked(graph, connectors);
    let flow = Flow::new(&old_graph);
    let old = evaluations(&flow)?;
    let new = evaluations(&Flow::new(&new_graph))?;
    // A subquery that postpones its failures has another plan with a dead-letter table.
    let postpones = old_graph.operators().any(
        |operator| matches!(&operator.kind, Some(Kind::Calc(calc)) if !calc.postponed.is_empty()),
    );
    let mut found = Vec::new();
    for index in flow.indexes() {
        let operator = flow.operator(index);
        let uid = operator.uid.as_str();
        let Some(rows) = held.get(uid) else { continue };
        let mut all = rows.own.iter().chain(&rows.provisional).chain(&rows.shared);
        let Some(row) = all.next() else { continue };
        if matching.taker(uid).and_then(|taker| new.get(taker)) == old.get(uid) {
            continue;
        }
        let holding = operator.holding.as_ref();
        found.push(Outdated {
            uid: uid.to_owned(),
            name: operator.name.clone(),
            error: row.error.clone(),
            can_divert: holding.is_some_and(|holding| !holding.needs_every_row)
                && rows.provisional.is_empty()
                && !postpones,
            sinks: Vec::from_iter(flow.sinks(index).into_iter().map(str::to_owned)),
        });
    }
    Ok(found)
}

pub(super) fn refuse(outdated: &[Outdated], can_backfill: bool) -> Result<(), Refusal> {
    if outdated.is_empty() {
        return Ok(());
    }
    let exact = if can_backfill {
        "a backfill"
    } else {
        "a start without state"
    };
    let refusal = |holder: &Outdated| {
        let diversion = if holder.can_divert {
            "; to go on without the row, run the previous query with a dead-letter table until the row is there, and then edit it"
        } else {
            ""
        };
        format!(
            "operator '{}' holds a failing row ({}), which the edited query would not evaluate again; \
             exact results need {exact}{diversion}; {WAY_TO_DROP}",
            holder.name, holder.error
        )
    };
    Err(Vec::from_iter(outdated.iter().map(refusal)).join("\n"))
}

/// Drops the rows, which would otherwise fail the job with the error of an expression that it no longer has.
pub(super) fn forget(
    outdated: Vec<Outdated>,
    manifest: &mut v1::Manifest,
    matching: &mut Matching,
) {
    for holder in outdated {
        let parts = manifest.operators.iter_mut();
        for part in parts.filter(|part| part.operator_uid == holder.uid) {
            part.states.retain(|list| list.name != HELD_LIST);
        }
        let clause = format!("the failing rows that '{}' held are lost", holder.name);
        matching.limitations.insert(0, clause);
        matching.changes_keys.extend(holder.sinks);
    }
}

/// Merges the items of all subtasks of each operator, by its UID.
fn held_rows(manifest: &v1::Manifest) -> Result<BTreeMap<&str, v1::HeldRows>> {
    let mut held: BTreeMap<&str, v1::HeldRows> = BTreeMap::new();
    for part in &manifest.operators {
        let lists = part.states.iter().filter(|list| list.name == HELD_LIST);
        for item in lists.flat_map(|list| &list.items) {
            let rows = held.entry(part.operator_uid.as_str()).or_default();
            rows.merge(item.clone()).map_err(|error| {
                Error::Restore(format!("the list of held rows is damaged: {error}"))
            })?;
        }
    }
    Ok(held)
}

/// Returns, by UID, a digest of all that decides on which rows an operator fails, and how it identifies them.
fn evaluations<'a>(flow: &Flow<'a>) -> Result<BTreeMap<&'a str, Digest>> {
    let mut origins = Vec::new();
    let mut evaluations = BTreeMap::new();
    for stage in flow.operators_as_stages()? {
        let origin = origin(&stage, &origins);
        origins.push(origin);
        let fields = stage.inputs.iter().flat_map(|input| &input.fields);
        let types = Vec::from_iter(fields.map(|field| field.data_type()));
        let holding = stage.operator.holding.as_ref();
        let key = holding.map(|holding| holding.upsert_key.as_ref().map(|key| &key.columns));
        let evaluation = digest(&(origin, types, key, computation(&stage.kind)?));
        evaluations.insert(stage.operator.uid.as_str(), evaluation);
    }
    Ok(evaluations)
}

/// Returns a digest of the paths from the sources to an operator. `earlier` has those of all operators before it.
fn origin(stage: &Stage<'_>, earlier: &[Digest]) -> Digest {
    let exact = |all: &[Definition]| Vec::from_iter(all.iter().map(Definition::exact));
    let path = |(input, feed): (usize, &Feed)| {
        let filters = BTreeSet::from_iter(exact(&feed.filters));
        let start = earlier.get(feed.from).copied();
        (
            input,
            start,
            filters,
            exact(&feed.steps),
            exact(&feed.columns),
        )
    };
    digest(&Vec::from_iter(stage.feeds().map(path)))
}
