//! Detects a watermark that holds back results.

use weir_proto::v1::application_health::Condition;
use weir_proto::v1::watermark_hold::Cause;
use weir_proto::v1::{self, ApplicationHealth};

use super::{Observation, health, wording};

/// A split that has had rows may only be quiet, so it gets more time than an empty one.
const QUIET_SPLIT_MS: u64 = 30_000;

#[derive(Debug, Default)]
pub(super) struct Watermarks {
    last_input_ms: Option<i64>,
}

impl Watermarks {
    /// A watermark that stands still because the job has no input at all is not a fault.
    pub fn observe(&mut self, seen: &Observation<'_>) -> Option<ApplicationHealth> {
        let job = seen.job;
        // Other vertices also get rows that a checkpoint or a timer releases long after their arrival.
        let is_downstream = |subtask: v1::SubtaskId| {
            let mut vertices = job.vertices.iter();
            vertices.any(|vertex| vertex.id == subtask.vertex && !vertex.inputs.is_empty())
        };
        let reads_input = |activity: &v1::SubtaskActivity| {
            activity.records_in_per_second > 0.0 && !activity.subtask.is_some_and(is_downstream)
        };
        if job.activity.iter().any(reads_input) {
            self.last_input_ms = Some(seen.now_ms);
        }
        let mut metrics = job.subtasks.iter().filter_map(|it| it.status?.metrics);
        let has_rows = self.last_input_ms.is_some() || metrics.any(|it| it.records_in > 0);
        let mut stalls = job.watermarks.iter().filter(|it| it.stalled);
        stalls.find_map(|source| {
            let hold = source.hold.as_ref()?;
            let may_pause = hold.split_watermark_ms.is_some() || hold.cause() == Cause::NoSplits;
            let holds_back_rows = match may_pause {
                true => hold.stalled_ms >= QUIET_SPLIT_MS && self.had_input(seen.now_ms, hold),
                false => has_rows,
            };
            holds_back_rows.then(|| {
                let (cause, next_step) = wording::stall(&source.table, hold, seen.deployment());
                health(Condition::WatermarkStalled, cause, next_step)
            })
        })
    }

    fn had_input(&self, now_ms: i64, hold: &v1::WatermarkHold) -> bool {
        let stalled_since_ms = now_ms.saturating_sub_unsigned(hold.stalled_ms);
        self.last_input_ms.is_some_and(|input_ms| {
            input_ms > stalled_since_ms.saturating_add_unsigned(wording::RATE_WINDOW_MS)
        })
    }
}
