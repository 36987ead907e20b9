//! The checkpoint settings of a job, as the coordinator needs them.

use weir_job::Capabilities;
use weir_proto::v1;

use crate::environment::signed_ms;
use crate::raft::meta::view::retained_checkpoints;

/// Numbers from the graph.
#[derive(Debug, Clone, Copy, Default)]
pub struct Settings {
    /// A checkpoint replaces each savepoint as the restore point.
    pub checkpoint_after_savepoint: bool,
    /// 0: no periodic ones.
    pub interval_ms: i64,
    /// From trigger to the manifest.
    pub timeout_ms: i64,
    /// From the end of one to the next.
    pub min_pause_ms: i64,
    /// Failed ones in a row that fail the attempt; 0: never.
    pub tolerable_failures: u32,
    /// When barriers of periodic ones begin to overtake rows. Savepoints, and what stops the sources, stay aligned.
    pub unaligned_after_ms: Option<u64>,
    /// So do those of a checkpoint to rescale from: all rows in flight find their way at another parallelism.
    pub rescales_unaligned: bool,
    /// Neither an aligned checkpoint nor the end of the input will decide the rows that operators hold.
    pub needs_audits: bool,
    /// After so many stored checkpoints with the same state, further ones are not stored. `None`: all are.
    pub copies_of_unchanged: Option<u32>,
}

const DEFAULT_TIMEOUT_MS: i64 = 600_000;

impl Settings {
    /// Of a job.
    pub fn of(graph: &v1::JobGraph) -> Self {
        let config = graph.checkpoint.clone().unwrap_or_default();
        // Updates on a FORWARD edge have no key by which they would find their way.
        let rescales_unaligned = graph
            .edges
            .iter()
            .all(|edge| edge.append_only || edge.partitioning() != v1::Partitioning::Forward);
        // An adaptive job may have to go on from any of them at another parallelism.
        let unaligned = config.unaligned && (rescales_unaligned || graph.adaptive.is_none());
        let turned_off =
            !Capabilities::of(graph).unscheduled_checkpoints && config.interval_ms == 0;
        let is_periodic = !config.directory.is_empty() && config.interval_ms > 0;
        Self {
            needs_audits: !graph.bounded && (unaligned || !is_periodic),
            checkpoint_after_savepoint: !config.directory.is_empty() && !turned_off,
            interval_ms: if config.directory.is_empty() {
                0
            } else {
                signed_ms(config.interval_ms)
            },
            timeout_ms: match signed_ms(config.timeout_ms) {
                0 => DEFAULT_TIMEOUT_MS,
                timeout => timeout,
            },
            min_pause_ms: signed_ms(config.min_pause_ms),
            tolerable_failures: config.tolerable_failures,
            unaligned_after_ms: unaligned.then_some(config.aligned_timeout_ms),
            rescales_unaligned,
            // Flink's operators may use the checkpoint ID in ways that their state does not show.
            copies_of_unchanged: (!graph.has_hosted_vertices())
                .then(|| retained_checkpoints(Some(graph))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_flink_program_without_checkpoints_takes_none_after_a_savepoint() {
        let follows = |hosted: bool, interval_ms| {
            let graph = v1::JobGraph {
                hosted: hosted.then(Default::default),
                checkpoint: Some(v1::CheckpointConfig {
                    directory: "file:///checkpoints".to_owned(),
                    interval_ms,
                    ..Default::default()
                }),
                ..Default::default()
            };
            Settings::of(&graph).checkpoint_after_savepoint
        };
        assert!(follows(false, 0) && follows(false, 1000) && follows(true, 1000));
        assert!(!follows(true, 0));
    }
}
