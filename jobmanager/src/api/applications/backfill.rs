//! The progress of a backfill's replay.

use std::collections::BTreeSet;

use weir_proto::v1;
use weir_proto::v1::operator::Kind;

/// `None` unless the job is a running replay.
pub fn progress(job: &v1::JobRecord, details: &v1::GetJobResponse) -> Option<String> {
    let graph = job
        .graph
        .as_ref()
        .filter(|_| job.state() == v1::JobState::Running)?;
    let replay = graph.replay.as_ref()?;
    let reads = |vertex: &&v1::Vertex| {
        let head = vertex.chain.first();
        head.is_some_and(|head| matches!(head.kind, Some(Kind::Source(_))))
    };
    let sources: BTreeSet<u32> = graph
        .vertices
        .iter()
        .filter(reads)
        .map(|vertex| vertex.id)
        .collect();
    let is_source = |subtask: Option<v1::SubtaskId>| {
        subtask.is_some_and(|subtask| sources.contains(&subtask.vertex))
    };
    let statuses = details
        .subtasks
        .iter()
        .filter_map(|subtask| subtask.status)
        .filter(|status| is_source(status.subtask));
    let read: u64 = statuses
        .clone()
        .filter_map(|status| status.metrics)
        .map(|metrics| metrics.records_in)
        .sum();
    let round = replay.round;
    if statuses
        .into_iter()
        .all(|status| status.state() >= v1::SubtaskState::EndOfData)
    {
        return Some(if replay.is_last {
            "writing to the sinks".to_owned()
        } else {
            format!("round {round} has read its input")
        });
    }
    let activity = details
        .activity
        .iter()
        .filter(|activity| is_source(activity.subtask));
    let left: u64 = activity
        .clone()
        .filter_map(|activity| activity.pending_records)
        .sum();
    let rate: f64 = activity
        .clone()
        .map(|activity| activity.records_in_per_second)
        .sum();
    let rest = match activity.filter_map(|activity| activity.behind_ms).max() {
        _ if left > 0 && rate >= 1.0 => {
            format!(", {left} left (about {:.0} s)", left as f64 / rate)
        }
        _ if left > 0 => format!(", {left} left"),
        Some(behind_ms) => format!(", {} s behind", behind_ms / 1000),
        None => String::new(),
    };
    Some(format!("round {round}: {read} records read{rest}"))
}
