//! Finds the split that holds back the watermark of each source.

use std::cmp::Reverse;

use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::watermark_hold::Cause;

use super::id;

/// A watermark that has not advanced for this long is reported as stalled.
const STALLED_MS: u64 = 10_000;

/// For each source, the active subtask with the lowest watermark. If all are idle, the highest
/// watermark counts, as it does downstream.
pub fn of_sources(
    graph: &v1::JobGraph,
    activity: &[v1::SubtaskActivity],
) -> Vec<v1::SourceWatermark> {
    let of_vertex = |vertex: &v1::Vertex| {
        let head = vertex.chain.first()?;
        let name = match head.kind.as_ref()? {
            Kind::Source(source) if source.jar.is_none() => &source.table,
            Kind::Hosted(hosted) if hosted.source => &head.name,
            _ => return None,
        };
        let subtasks = activity.iter().filter(|it| id(it).vertex == vertex.id);
        let holds = subtasks.filter_map(|it| Some((it.subtask, it.watermark_hold.as_ref()?)));
        let (idle, active): (Vec<_>, Vec<_>) =
            holds.partition(|(_, it)| it.cause() == Cause::NoSplits);
        // `None`, for no watermark yet, is the lowest. The index keeps the choice among equals stable.
        let lowest = active.into_iter().min_by_key(|(subtask, it)| {
            let index = subtask.map(|id| id.index);
            (it.watermark_ms, it.split_watermark_ms, index)
        });
        let (subtask, hold) = lowest.or_else(|| {
            idle.into_iter()
                .max_by_key(|(_, it)| (it.watermark_ms, Reverse(it.stalled_ms)))
        })?;
        Some(v1::SourceWatermark {
            table: name.clone(),
            subtask,
            stalled: hold.stalled_ms >= STALLED_MS.saturating_add(hold.advance_when_quiet_ms()),
            hold: Some(hold.clone()),
        })
    };
    graph.vertices.iter().filter_map(of_vertex).collect()
}
