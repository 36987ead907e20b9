//! Which parts of a snapshot have state, and which of them a job leaves behind.

use weir_dataflow::state::holds_state;
use weir_layout::hosted::KIND;
use weir_proto::v1;

use crate::matching::Matching;
use crate::output;

/// Starts the UIDs of the operators that only the replay of a backfill has. No other job needs their state.
pub const REPLAY_UID_PREFIX: &str = "replay-";

pub(crate) fn has_state(operator: &v1::OperatorSnapshot) -> bool {
    if operator.operator_uid.starts_with(REPLAY_UID_PREFIX) {
        return false;
    }
    let keyed = operator.keyed.as_ref();
    keyed.is_some_and(|keyed| !keyed.files.is_empty())
        || operator.in_flight.is_some()
        || operator.hosted_state.is_some()
        || operator.states.iter().any(holds_state)
}

/// The parts whose state no operator takes, although it is still needed. Rows in flight always are.
pub(super) fn lost<'a>(
    manifest: &'a v1::Manifest,
    matching: &'a Matching,
) -> impl Iterator<Item = &'a v1::OperatorSnapshot> {
    manifest.operators.iter().filter(|part| {
        let is_obsolete =
            matching.obsolete.contains(&part.operator_uid) && part.in_flight.is_none();
        has_state(part)
            && !is_obsolete
            && !output::is_committed(manifest, part)
            && matching.taker(&part.operator_uid).is_none()
    })
}

/// Whether the job, or the one that took the snapshot, has operators in a JVM. That rules out a backfill.
pub fn involves_hosted_operators(graph: &v1::JobGraph, manifest: &v1::Manifest) -> bool {
    let mut descriptions = manifest.descriptions.iter();
    graph.has_hosted_vertices() || descriptions.any(|old| old.kind == KIND)
}
