//! Lets a job finish once its LIMITs are reached.

use weir_proto::v1::operator::Kind;

use crate::rel::operator::Node;

/// Makes each LIMIT end its output, if all sinks end with that. Operators in a JVM finish only at the end of their input,
/// and the end of the input would close processing-time windows before their time.
pub(super) fn end_at_limits(nodes: &mut [Node]) {
    let mut ends = Vec::with_capacity(nodes.len());
    for node in &*nodes {
        let inputs_end =
            !node.inputs.is_empty() && node.inputs.iter().all(|input| ends[input.from]);
        ends.push(node.bounded || inputs_end || is_limit(&node.kind));
    }
    let runs_on = nodes.iter().zip(ends).any(|(node, ends)| match &node.kind {
        Kind::Source(source) => source.jar.is_some(),
        Kind::Sink(sink) => sink.jar.is_some() || !ends,
        Kind::Deduplicate(_) => false,
        other => other.uses_processing_time(),
    });
    if runs_on {
        return;
    }
    for node in nodes.iter_mut().filter(|node| is_limit(&node.kind)) {
        if let Kind::Rank(rank) = &mut node.kind {
            rank.ends_output = true;
        }
    }
}

/// Whether the operator passes on the first rows that arrive, and no others.
fn is_limit(kind: &Kind) -> bool {
    matches!(kind, Kind::Rank(rank)
        if rank.partition_columns.is_empty()
            && rank.order.is_empty()
            && rank.end_column.is_none()
            && !rank.input_retracts)
}
