//! Detects a watermark that holds back results.

use weir_proto::v1::application_health::Condition;
use weir_proto::v1::watermark_hold::Cause;
use weir_proto::v1::{self, ApplicationHealth};

use super::{Observation, duration, health};

/// A split that has had rows may only be quiet, so it gets more time than an empty one.
const QUIET_SPLIT_MS: u64 = 30_000;
/// Rates are averages, so they stay above zero for about this long after the last row.
const RATE_WINDOW_MS: i64 = 15_000;

#[derive(Debug, Default)]
pub(super) struct Watermarks {
    last_input_ms: Option<i64>,
}

impl Watermarks {
    /// A watermark that stands still because the job has no input at all is not a fault.
    pub fn observe(&mut self, seen: &Observation<'_>) -> Option<ApplicationHealth> {
        let job = seen.job;
        if job.activity.iter().any(|it| it.records_in_per_second > 0.0) {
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
            holds_back_rows.then(|| report(&source.table, hold))
        })
    }

    fn had_input(&self, now_ms: i64, hold: &v1::WatermarkHold) -> bool {
        let stalled_since_ms = now_ms.saturating_sub_unsigned(hold.stalled_ms);
        self.last_input_ms
            .is_some_and(|input_ms| input_ms > stalled_since_ms + RATE_WINDOW_MS)
    }
}

fn report(table: &str, hold: &v1::WatermarkHold) -> ApplicationHealth {
    const IDLE_TIMEOUT: &str = "to ignore input that has no rows, add \
                                `table.exec.source.idle-timeout: 1 min` under `settings:`";
    let is_silent = hold.split_silent_ms.saturating_mul(2) >= hold.stalled_ms;
    let (holder, next_step) = match hold.cause() {
        Cause::UnreadSplits => (
            "splits that have not been read yet",
            "wait until the source has opened all its splits, or raise `parallelism`",
        ),
        Cause::Discovery => (
            "the discovery of its splits",
            "check that the source's system responds",
        ),
        Cause::NoSplits => ("missing input", IDLE_TIMEOUT),
        _ if is_silent => (hold.split.as_str(), IDLE_TIMEOUT),
        _ => (
            hold.split.as_str(),
            "its rows do not advance the watermark; check their timestamps and the WATERMARK \
             expression",
        ),
    };
    let cause = format!(
        "the watermark of '{table}' has not advanced for {} and is held back by {holder}",
        duration(hold.stalled_ms)
    );
    health(Condition::WatermarkStalled, cause, next_step)
}
