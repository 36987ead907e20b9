//! Reports what a restore would do with each operator's state, by the rules of [`crate::fit`].

use itertools::Itertools;
use weir_connectors_api::ConnectorRegistry;
use weir_layout::compare::Refusal;
use weir_layout::describe::find;
use weir_proto::v1;

use crate::change::Change;
use crate::describe::describe;
use crate::fate::{Fate, Verdict};
use crate::fit::has_state;
use crate::matching::{Matching, Successor};
use crate::output;

/// The job's sources, stateful operators and sinks in graph order, then the state that is left over.
///
/// # Errors
/// If the graph is broken.
pub fn fates(
    graph: &v1::JobGraph,
    manifest: &v1::Manifest,
    connectors: ConnectorRegistry,
) -> Result<Vec<Fate>, Refusal> {
    if graph.hosted.is_some() {
        return Ok(crate::hosted::fates(graph, manifest));
    }
    let wanted = describe(graph, connectors).map_err(|error| error.to_string())?;
    let matching =
        Matching::new(graph, &wanted, manifest, connectors).map_err(|error| error.to_string())?;
    let is_listed = |new: &&v1::OperatorDescription| {
        !new.tables.is_empty() || matches!(new.kind.as_str(), "source" | "sink")
    };
    let of_job = wanted.iter().filter(is_listed).map(|new| {
        let (verdict, reason) = match fate(new, &matching, manifest) {
            (Verdict::Rebuild, _) if is_resumed(graph, &new.operator_uid) => (
                Verdict::Keep,
                "it continues where an earlier version has stopped".to_owned(),
            ),
            other => other,
        };
        Fate {
            operator_uid: new.operator_uid.clone(),
            operator_name: new.operator_name.clone(),
            verdict,
            reason,
        }
    });
    let mut dropped: Vec<Fate> = Vec::new();
    for old in manifest.operators.iter().filter(|old| has_state(old)) {
        let uid = &old.operator_uid;
        if matching.taker(uid).is_some() || dropped.iter().any(|it| it.operator_uid == *uid) {
            continue;
        }
        let reason = match matching.successor(uid) {
            None if matching.obsolete.contains(uid) && old.hosted_state.is_some() => {
                "the built-in sink replaces the connector jar, whose output is committed".to_owned()
            }
            None if matching.obsolete.contains(uid) && old.operator_name == "Join" => {
                "it is no longer needed, because it only checked another join".to_owned()
            }
            None if matching.obsolete.contains(uid) => {
                "it is no longer needed, because the sink is updated by the key of its input"
                    .to_owned()
            }
            Some(successor) => successor.obstacles(),
            None if output::is_committed(manifest, old) => {
                "the job no longer writes to it, and its output is committed".to_owned()
            }
            None => matching.replacement(uid).map_or_else(
                || "no operator of the job has its state".to_owned(),
                |replacement| replacement.cause.clone(),
            ),
        };
        dropped.push(Fate {
            operator_uid: uid.clone(),
            operator_name: old.operator_name.clone(),
            verdict: Verdict::Drop,
            reason,
        });
    }
    Ok(of_job.chain(dropped).collect())
}

fn is_resumed(graph: &v1::JobGraph, uid: &str) -> bool {
    graph.operators().any(|operator| {
        operator.uid == uid
            && matches!(&operator.kind, Some(v1::operator::Kind::Source(source)) if source.resumed_positions.is_some())
    })
}

fn fate(
    new: &v1::OperatorDescription,
    matching: &Matching,
    manifest: &v1::Manifest,
) -> (Verdict, String) {
    let start = match new.kind.as_str() {
        "source" => "it reads from its start position",
        "sink" => "it writes only the rows from now on",
        _ => "it begins empty",
    };
    let Some((old_uid, successor)) = matching.predecessor(&new.operator_uid) else {
        let reason = format!("it has no state yet: {start}");
        return (Verdict::Rebuild, reason);
    };
    if successor.incompatible.is_some() {
        return (Verdict::Rebuild, successor.obstacles());
    }
    if !successor.takes_state() {
        let reason = format!("{}: {start}", successor.obstacles());
        return (Verdict::Rebuild, reason);
    }
    match (&successor.migration, find(&manifest.descriptions, old_uid)) {
        (Some(changes), _) => (Verdict::Migrate, changes.clone()),
        (None, Some(old)) => (Verdict::Keep, why_kept(old, successor)),
        (None, None) => (Verdict::Keep, "it is the same operator".to_owned()),
    }
}

fn why_kept(old: &v1::OperatorDescription, successor: &Successor) -> String {
    if !successor.allowed.is_empty() {
        let explain = |change: &Change| format!("{change}, which '{}' allows", change.setting());
        return successor.allowed.iter().map(explain).join("; ");
    }
    let reason = match old.kind.as_str() {
        "sink" => "output that it had prepared is committed",
        _ if old.operator_uid == successor.uid => "nothing that it keeps has changed",
        _ => "the query has changed, and nothing that it keeps",
    };
    reason.to_owned()
}
