//! What a subtask reports about itself besides counters: sizes, watermark and source lag.

use std::time::{Duration, Instant};

use weir_common::secrets;
use weir_operators::source::SourceOperator;
use weir_proto::v1;
use weir_proto::v1::watermark_hold::Cause;

use super::{Input, Subtask};
use crate::runtime::meter::SourceReport;

const INTERVAL: Duration = Duration::from_millis(100);
const SPLITS_INTERVAL: Duration = Duration::from_secs(1);
/// Keeps heartbeats small.
const MAX_SPLITS: usize = 32;

/// What is remembered between measurements.
#[derive(Default)]
pub(super) struct Measured {
    at: Option<Instant>,
    splits_at: Option<Instant>,
    /// The source's watermark, and since when it has had that value, in reading time.
    watermark: Option<(Option<i64>, i64)>,
    /// When the source was last idle, in reading time.
    idle_ms: Option<i64>,
    /// Whether the source has ever reached its system.
    had_contact: bool,
}

impl Subtask {
    /// Also runs under backpressure, when the subtask does nothing else.
    pub(super) fn measure_if_due(&mut self, now: Instant) {
        if self.measured.at.is_none_or(|at| now - at >= INTERVAL) {
            self.measured.at = Some(now);
            self.measure(self.clock.now_ms());
            self.measure_source();
            if self
                .measured
                .splits_at
                .is_none_or(|at| now - at >= SPLITS_INTERVAL)
            {
                self.measured.splits_at = Some(now);
                self.measure_splits();
            }
        }
    }

    fn measure_splits(&self) {
        let Input::Source { source, .. } = &self.input else {
            return;
        };
        if !source.has_watermark() {
            return;
        }
        let reading_ms = self.turned_ms - self.blocked_ms;
        let mut splits: Vec<_> = source.split_watermarks(reading_ms).collect();
        splits.sort_by_key(|(split, is_idle)| (*is_idle, split.watermark_ms));
        let omitted = splits.len().saturating_sub(MAX_SPLITS);
        let listed = splits.into_iter().take(MAX_SPLITS);
        let listed = listed.map(|(split, idle)| v1::SplitWatermark {
            split: split_name(source, split.split),
            watermark_ms: split.watermark_ms,
            silent_ms: u64::try_from(reading_ms.saturating_sub(split.last_active_ms)).unwrap_or(0),
            idle,
        });
        self.meter.set_splits(listed.collect(), omitted);
    }

    pub(super) fn measure(&self, now_ms: i64) {
        if matches!(self.input, Input::HandedOver) {
            // The successor sets the same series.
            return;
        }
        self.meter.set_watermark(self.watermark, now_ms);
        self.meter.set_state_bytes(self.chain.state_bytes());
        self.meter.set_memory_bytes(self.chain.memory_bytes());
    }

    fn measure_source(&mut self) {
        let Input::Source { source, idle, .. } = &self.input else {
            return;
        };
        let reading_ms = self.turned_ms - self.blocked_ms;
        let holds = source.has_watermark() && !self.ended;
        let since_ms = match self.measured.watermark {
            Some((watermark, since_ms)) if watermark == source.watermark() => since_ms,
            _ => reading_ms,
        };
        self.measured.watermark = holds.then(|| (source.watermark(), since_ms));
        if *idle {
            self.measured.idle_ms = Some(reading_ms);
        }
        // A split is not to blame for the time during which the subtask was idle.
        let active_ms = since_ms.max(self.measured.idle_ms.unwrap_or(i64::MIN));
        let hold = holds.then(|| match *idle {
            true => idle_hold(source, reading_ms - since_ms),
            false => hold(source, reading_ms, active_ms),
        });
        let outage = source.reader().outage().filter(|_| !self.ended);
        self.measured.had_contact |= outage.is_none();
        let outage = if self.was_blocked {
            // A reader that is not polled may not have seen its system's response.
            (!self.measured.had_contact).then(String::new)
        } else {
            outage.map(|text| secrets::redact(&text).into_owned())
        };
        self.meter.set_source(SourceReport {
            pending_records: source.reader().pending_records(),
            behind_ms: source.reader().behind_ms(),
            splits: source.reader().split_count(),
            watermark_hold: hold.flatten(),
            contact: Some(v1::SourceContact { outage }),
            ..SourceReport::default()
        });
    }
}

/// `None` if the table has an idle timeout, which declares that pauses are expected.
fn idle_hold(source: &SourceOperator, stalled_ms: i64) -> Option<v1::WatermarkHold> {
    (!source.has_idle_timeout()).then(|| v1::WatermarkHold {
        cause: Cause::NoSplits.into(),
        watermark_ms: source.watermark(),
        stalled_ms: u64::try_from(stalled_ms).unwrap_or(0),
        ..Default::default()
    })
}

fn split_name(source: &SourceOperator, split: u32) -> String {
    let name = source.reader().split_name(split);
    name.unwrap_or_else(|| format!("split {split}"))
}

fn hold(source: &SourceOperator, now_ms: i64, advanced_ms: i64) -> Option<v1::WatermarkHold> {
    let since = |ms: i64| u64::try_from(now_ms.saturating_sub(ms)).unwrap_or(0);
    let because = |cause: Cause| v1::WatermarkHold {
        cause: cause.into(),
        watermark_ms: source.watermark(),
        stalled_ms: since(advanced_ms),
        advance_when_quiet_ms: source.advance_when_quiet_ms(),
        has_idle_timeout: source.has_idle_timeout(),
        ..Default::default()
    };
    let reader = source.reader();
    if reader.has_queued_splits() {
        return Some(because(Cause::UnreadSplits));
    }
    let Some(slowest) = source.slowest_split(now_ms) else {
        if reader.expects_splits() && !reader.is_discovering() {
            return idle_hold(source, now_ms.saturating_sub(advanced_ms));
        }
        return reader.is_discovering().then(|| because(Cause::Discovery));
    };
    Some(v1::WatermarkHold {
        split: split_name(source, slowest.split),
        split_watermark_ms: slowest.watermark_ms,
        split_silent_ms: since(slowest.last_active_ms),
        ..because(Cause::Split)
    })
}
