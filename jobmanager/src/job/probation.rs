//! Holds back the first checkpoint of an updated application. Pure.
//!
//! Until that checkpoint the job has committed nothing, so it can be rolled back. The wait ends
//! after one checkpoint interval, provided that the job has seen rows by then, and at the latest
//! after the delay in its record.
//!
//! It never ends before every source has reached its system. A source that cannot do so fails the
//! job. Sinks need no such rule, because they connect before they acknowledge a checkpoint.

use std::collections::BTreeSet;

use weir_common::ids::SubtaskId;
use weir_proto::v1::SubtaskState;

use super::execution::subtasks_of;
use super::{Context, Input};
use crate::environment::signed_ms;

/// For the first rows to reach the last operator, and for a failure to be reported.
const MARGIN_MS: i64 = 250;

#[derive(Debug)]
pub struct Probation {
    earliest_ms: i64,
    /// When the first checkpoint is due if no row arrives.
    latest_ms: i64,
    has_rows: bool,
    /// Subtasks that have not been heard running, or were cut off at their latest heartbeat.
    awaited: BTreeSet<SubtaskId>,
}

impl Probation {
    /// For a job that has just begun to run. `None` if it may checkpoint at once.
    pub fn begin(context: &mut Context) -> Option<Self> {
        let delay_ms = std::mem::take(&mut context.first_checkpoint_delay_ms);
        let interval_ms = context.graph.checkpoint.as_ref()?.interval_ms;
        (delay_ms > 0).then(|| Self {
            earliest_ms: context.now_ms + signed_ms(interval_ms),
            latest_ms: context.now_ms + delay_ms,
            has_rows: false,
            awaited: subtasks_of(&context.graph),
        })
    }

    /// When the first checkpoint is due, if this input decides it.
    pub fn end_after(&mut self, input: &Input, now_ms: i64) -> Option<i64> {
        if let Input::Heard {
            subtasks, cut_off, ..
        } = input
        {
            for status in subtasks {
                self.has_rows |= status.metrics.is_some_and(|metrics| metrics.records_in > 0);
                if let Some(subtask) = status.subtask
                    && status.state() >= SubtaskState::Running
                {
                    self.awaited.remove(&subtask.into());
                }
            }
            self.awaited.extend(cut_off);
        }
        let due_ms = self.earliest_ms.max(now_ms + MARGIN_MS).min(self.latest_ms);
        let has_waited = self.has_rows || now_ms >= self.latest_ms;
        (has_waited && self.awaited.is_empty()).then_some(due_ms)
    }
}

#[cfg(test)]
mod tests {
    use weir_common::ids::VertexId;
    use weir_proto::v1;

    use super::*;

    fn source(vertex: u32) -> SubtaskId {
        SubtaskId {
            vertex: VertexId(vertex),
            index: 0,
        }
    }

    fn probation(sources: u32) -> Probation {
        Probation {
            earliest_ms: 500,
            latest_ms: 3000,
            has_rows: false,
            awaited: (0..sources).map(source).collect(),
        }
    }

    fn heard(vertex: u32, records_in: u64, cut_off: &[SubtaskId]) -> Input {
        Input::Heard {
            task_manager_id: String::new(),
            address: String::new(),
            subtasks: vec![v1::SubtaskStatus {
                subtask: Some(source(vertex).into()),
                state: SubtaskState::Running.into(),
                metrics: Some(v1::SubtaskMetrics {
                    records_in,
                    ..Default::default()
                }),
            }],
            cut_off: cut_off.to_vec(),
        }
    }

    #[test]
    fn the_first_checkpoint_waits_for_rows_within_its_bounds() {
        for (now_ms, due_ms) in [(100, 500), (2000, 2250), (2900, 3000)] {
            assert_eq!(
                probation(1).end_after(&heard(0, 1, &[]), now_ms),
                Some(due_ms)
            );
        }
        let mut quiet = probation(1);
        assert_eq!(quiet.end_after(&heard(0, 0, &[]), 2000), None);
        assert_eq!(quiet.end_after(&Input::Tick, 3010), Some(3000));
    }

    #[test]
    fn the_first_checkpoint_waits_until_every_source_has_reached_its_system() {
        let mut probation = probation(2);
        assert_eq!(probation.end_after(&heard(0, 1, &[]), 100), None);
        assert_eq!(probation.end_after(&heard(1, 0, &[source(1)]), 200), None);
        assert_eq!(probation.end_after(&Input::Tick, 20_000), None);
        assert_eq!(probation.end_after(&heard(1, 0, &[]), 21_000), Some(3000));
    }
}
