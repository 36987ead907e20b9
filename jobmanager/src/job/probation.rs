//! Holds back the first checkpoint of an updated application. Pure.
//!
//! Until that checkpoint the job has committed nothing, so it can be rolled back. The wait ends
//! after one checkpoint interval, provided that the job has seen rows by then, and at the latest
//! after the delay in its record.

use super::adaptive::milliseconds;
use super::{Context, Input};

/// For the first rows to reach the last operator, and for a failure to be reported.
const MARGIN_MS: i64 = 250;

#[derive(Debug)]
pub struct Probation {
    earliest_ms: i64,
    /// When the first checkpoint is due if no row arrives.
    pub latest_ms: i64,
}

impl Probation {
    /// For a job that has just begun to run. `None` if it may checkpoint at once.
    pub fn begin(context: &mut Context) -> Option<Self> {
        let delay_ms = std::mem::take(&mut context.first_checkpoint_delay_ms);
        let interval_ms = context.graph.checkpoint.as_ref()?.interval_ms;
        (delay_ms > 0).then(|| Self {
            earliest_ms: context.now_ms + milliseconds(interval_ms),
            latest_ms: context.now_ms + delay_ms,
        })
    }

    /// When the first checkpoint is due, if this input decides it.
    pub fn end_after(&self, input: &Input, now_ms: i64) -> Option<i64> {
        let has_rows = match input {
            Input::Heard { subtasks, .. } => {
                let mut metrics = subtasks.iter().filter_map(|it| it.metrics.as_ref());
                metrics.any(|it| it.records_in > 0)
            }
            _ => false,
        };
        let due_ms = self.earliest_ms.max(now_ms + MARGIN_MS).min(self.latest_ms);
        (has_rows || now_ms >= self.latest_ms).then_some(due_ms)
    }
}

#[cfg(test)]
mod tests {
    use weir_proto::v1;

    use super::*;

    #[test]
    fn the_first_checkpoint_waits_for_rows_within_its_bounds() {
        let heard = |records_in| Input::Heard {
            task_manager_id: String::new(),
            address: String::new(),
            subtasks: vec![v1::SubtaskStatus {
                metrics: Some(v1::SubtaskMetrics {
                    records_in,
                    ..Default::default()
                }),
                ..Default::default()
            }],
        };
        let probation = Probation {
            earliest_ms: 500,
            latest_ms: 3000,
        };
        assert_eq!(probation.end_after(&heard(0), 2000), None);
        assert_eq!(probation.end_after(&heard(1), 100), Some(500));
        assert_eq!(probation.end_after(&heard(1), 2000), Some(2250));
        assert_eq!(probation.end_after(&heard(1), 2900), Some(3000));
        assert_eq!(probation.end_after(&Input::Tick, 3010), Some(3000));
    }
}
