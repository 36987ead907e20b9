//! A subtask's counters and state, for heartbeats and for Prometheus. The slot's thread writes them, and any thread may read them.

pub mod kept;
mod window;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use parking_lot::Mutex;
use weir_common::ids::{CheckpointId, JobId, SubtaskId};
use weir_common::metric_names as names;
use weir_dataflow::row_problems::RowProblems;
use weir_proto::v1;
use weir_proto::v1::SubtaskState;

use crate::network::tap::Tap;
use window::{Totals, Window};

/// What a subtask waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    /// Rows or other elements.
    Input,
    /// Room in an output.
    Downstream,
    /// The external system of the sink or lookup join with this name.
    External(Arc<str>),
}

/// What a source subtask knows about its input.
#[derive(Debug, Clone, Default)]
pub struct SourceReport {
    /// Unread records.
    pub pending_records: Option<u64>,
    /// The age of the oldest unprocessed record.
    pub behind_ms: Option<u64>,
    /// Partitions or shards that it reads.
    pub splits: Option<usize>,
    /// What determines its watermark.
    pub watermark_hold: Option<v1::WatermarkHold>,
    /// `None` if the source does not report it.
    pub contact: Option<v1::SourceContact>,
    /// The log that a database retains, by the name of the replication slot.
    pub retained_log_bytes: BTreeMap<String, u64>,
    /// Whether a temporal join waits for it to catch up.
    pub loads_table: bool,
}

/// A number that Prometheus and the heartbeat both show.
struct Count {
    total: AtomicU64,
    exported: Counter,
}

impl Count {
    fn new(exported: Counter) -> Self {
        Self {
            total: AtomicU64::new(0),
            exported,
        }
    }

    fn add(&self, amount: u64) {
        if amount > 0 {
            self.total.fetch_add(amount, Ordering::Relaxed);
            self.exported.increment(amount);
        }
    }

    fn get(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }
}

/// Counters and state of one subtask. Its series are exported for as long as it lives.
pub struct Meter {
    subtask: SubtaskId,
    labels: [(&'static str, String); 3],
    _job_info: Gauge,
    state: AtomicU8,
    records_in: Count,
    records_out: Count,
    bytes_in: Count,
    bytes_out: Count,
    busy: Span,
    backpressured: Span,
    idle: Span,
    external_waits: Mutex<BTreeMap<Arc<str>, Span>>,
    window: Mutex<Window>,
    /// The latest report, and the value of `records_in` at that time.
    source: Mutex<(SourceReport, u64)>,
    /// The watermarks of a source's splits, and the number of splits that are left out.
    splits: Mutex<(Vec<v1::SplitWatermark>, u32)>,
    row_problems: Mutex<RowProblems>,
    tap: Arc<Tap>,
    barrier_checkpoint: AtomicU64,
    acknowledged_checkpoint: AtomicU64,
    watermark: AtomicI64,
    /// Exported only by subtasks that have a watermark, or a source that declares one.
    watermark_gauge: OnceLock<Gauge>,
    watermark_lag: Gauge,
    state_bytes: AtomicU64,
    state_gauge: Gauge,
    memory_bytes: AtomicU64,
    memory_gauge: Gauge,
    sync: Histogram,
}

/// A time that is exported in whole milliseconds, and carries the remainder over.
struct Span {
    count: Count,
    rest_micros: AtomicU64,
}

impl Span {
    fn new(exported: Counter) -> Self {
        Self {
            count: Count::new(exported),
            rest_micros: AtomicU64::new(0),
        }
    }

    /// Only the slot's thread may call this.
    fn add(&self, time: Duration) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let sum = self
            .rest_micros
            .load(Ordering::Relaxed)
            .saturating_add(micros);
        self.rest_micros.store(sum % 1000, Ordering::Relaxed);
        self.count.add(sum / 1000);
    }
}

impl Meter {
    /// Starts at zero, in the state `DEPLOYING`. `vertex` is the name of the vertex.
    pub fn new(job: &JobId, job_name: &str, vertex: &str, subtask: SubtaskId) -> Self {
        let labels = [
            ("job", job.to_string()),
            ("vertex", vertex.to_owned()),
            ("subtask", subtask.index.to_string()),
        ];
        let count = |name: &'static str| Count::new(counter!(name, &labels));
        let span = |name: &'static str| Span::new(counter!(name, &labels));
        let identity = [("job", job.to_string()), ("job_name", job_name.to_owned())];
        let job_info = gauge!(names::JOB_INFO, &identity);
        job_info.set(1.0);
        Self {
            subtask,
            _job_info: job_info,
            state: AtomicU8::new(SubtaskState::Deploying as u8),
            records_in: count(names::RECORDS_IN),
            records_out: count(names::RECORDS_OUT),
            bytes_in: count(names::BYTES_IN),
            bytes_out: count(names::BYTES_OUT),
            busy: span(names::BUSY),
            backpressured: span(names::BACKPRESSURED),
            idle: span(names::IDLE),
            external_waits: Mutex::default(),
            window: Mutex::new(Window::new(Instant::now())),
            source: Mutex::default(),
            splits: Mutex::default(),
            row_problems: Mutex::default(),
            tap: Arc::default(),
            barrier_checkpoint: AtomicU64::new(0),
            acknowledged_checkpoint: AtomicU64::new(0),
            watermark: AtomicI64::new(i64::MIN),
            watermark_gauge: OnceLock::new(),
            watermark_lag: gauge!(names::WATERMARK_LAG, &labels),
            state_bytes: AtomicU64::new(0),
            state_gauge: gauge!(names::STATE_BYTES, &labels),
            memory_bytes: AtomicU64::new(0),
            memory_gauge: gauge!(names::WORKING_SET_BYTES, &labels),
            sync: histogram!(names::CHECKPOINT_SYNC, &labels[..2]),
            labels,
        }
    }

    /// Where the subtask's operators report the rows that they drop.
    pub fn row_problems(&self) -> RowProblems {
        self.row_problems.lock().clone()
    }

    /// Makes the heartbeats show what operators report to `row_problems`.
    pub fn take_row_problems_from(&self, row_problems: &RowProblems) {
        self.row_problems.lock().clone_from(row_problems);
    }

    /// Where the subtask's rows can be sampled.
    pub fn tap(&self) -> Arc<Tap> {
        Arc::clone(&self.tap)
    }

    pub fn state(&self) -> SubtaskState {
        SubtaskState::try_from(i32::from(self.state.load(Ordering::Acquire)))
            .unwrap_or(SubtaskState::Unspecified)
    }

    pub fn set_state(&self, state: SubtaskState) {
        self.state.store(state as u8, Ordering::Release);
    }

    pub fn count_in(&self, rows: u64, bytes: u64) {
        self.records_in.add(rows);
        self.bytes_in.add(bytes);
    }

    pub fn count_out(&self, rows: u64, bytes: u64) {
        self.records_out.add(rows);
        self.bytes_out.add(bytes);
    }

    pub fn add_busy(&self, time: Duration) {
        self.busy.add(time);
    }

    /// Time spent waiting. An external wait also counts as backpressure.
    pub fn add_waiting(&self, time: Duration, wait: &Wait) {
        match wait {
            Wait::Input => self.idle.add(time),
            Wait::Downstream => self.backpressured.add(time),
            Wait::External(operator) => {
                self.backpressured.add(time);
                let mut waits = self.external_waits.lock();
                let span = waits.entry(Arc::clone(operator)).or_insert_with(|| {
                    let mut labels = self.labels.to_vec();
                    labels.push(("operator", operator.to_string()));
                    Span::new(counter!(names::EXTERNAL_WAIT, &labels))
                });
                span.add(time);
            }
        }
    }

    /// The watermark that was last forwarded.
    pub fn set_watermark(&self, watermark: i64, now_ms: i64) {
        self.watermark.store(watermark, Ordering::Relaxed);
        match watermark {
            i64::MIN => {}
            i64::MAX => self.watermark_lag.set(0.0),
            _ => self.export_watermark(watermark, now_ms.saturating_sub(watermark) as f64),
        }
    }

    fn export_watermark(&self, watermark_ms: i64, lag_ms: f64) {
        let register = || gauge!(names::WATERMARK, &self.labels);
        let gauge = self.watermark_gauge.get_or_init(register);
        gauge.set(watermark_ms as f64 / 1000.0);
        self.watermark_lag.set(lag_ms / 1000.0);
    }

    /// The lag and the watermark of a source.
    pub fn set_source(&self, report: SourceReport) {
        // A subtask without splits does not lag: other subtasks may have all the input.
        let hold = report.watermark_hold.as_ref();
        match hold.filter(|it| it.cause() != v1::watermark_hold::Cause::NoSplits) {
            // A lag of 0 would make a source that never produces a watermark look healthy.
            Some(hold) if hold.watermark_ms.is_none() => {
                self.export_watermark(0, hold.stalled_ms as f64);
            }
            None if self.watermark.load(Ordering::Relaxed) == i64::MIN => {
                self.watermark_lag.set(0.0);
            }
            _ => {}
        }
        *self.source.lock() = (report, self.records_in.get());
    }

    /// The watermarks of a source's splits, without `omitted` others.
    pub fn set_splits(&self, splits: Vec<v1::SplitWatermark>, omitted: usize) {
        *self.splits.lock() = (splits, u32::try_from(omitted).unwrap_or(u32::MAX));
    }

    pub fn set_state_bytes(&self, bytes: u64) {
        self.state_bytes.store(bytes, Ordering::Relaxed);
        self.state_gauge.set(bytes as f64);
    }

    pub fn set_memory_bytes(&self, bytes: u64) {
        self.memory_bytes.store(bytes, Ordering::Relaxed);
        self.memory_gauge.set(bytes as f64);
    }

    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes.load(Ordering::Relaxed)
    }

    /// The subtask has finished its part of a checkpoint.
    pub fn record_acknowledged(&self, checkpoint_id: u64) {
        self.acknowledged_checkpoint
            .store(checkpoint_id, Ordering::Relaxed);
    }

    /// Records for how long a snapshot has paused the stream.
    pub fn record_snapshot(&self, checkpoint: CheckpointId, time: Duration) {
        self.barrier_checkpoint
            .store(checkpoint.0, Ordering::Relaxed);
        self.sync.record(time);
    }

    /// The activity of the last seconds, for a heartbeat.
    pub fn activity(&self) -> v1::SubtaskActivity {
        let total = |(name, span): (&Arc<str>, &Span)| (Arc::clone(name), span.count.get());
        let external_wait_ms = self.external_waits.lock().iter().map(total).collect();
        let totals = Totals {
            records_in: self.records_in.get(),
            records_out: self.records_out.get(),
            busy_ms: self.busy.count.get(),
            blocked_ms: self.backpressured.count.get(),
            idle_ms: self.idle.count.get(),
            external_wait_ms,
        };
        let external_wait_total_ms = Some(totals.external_wait_ms.values().sum());
        let recent = self.window.lock().sample(Instant::now(), totals);
        let (source, reported_at) = self.source.lock().clone();
        let (split_watermarks, omitted_splits) = self.splits.lock().clone();
        // The input rate is the growth of read plus pending records, so none may count as both.
        let read_since = self.records_in.get().saturating_sub(reported_at);
        let row_problems = self.row_problems();
        v1::SubtaskActivity {
            subtask: Some(self.subtask.into()),
            pending_records: source
                .pending_records
                .map(|it| it.saturating_sub(read_since)),
            behind_ms: source.behind_ms,
            splits: source.splits.and_then(|it| u32::try_from(it).ok()),
            external_wait_total_ms,
            watermark_hold: source.watermark_hold,
            contact: source.contact,
            loads_table: source.loads_table,
            split_watermarks,
            omitted_splits,
            row_problems: row_problems.list(),
            warnings: row_problems.warnings(),
            sink_progress: row_problems.sink_progress(),
            audit_demand: row_problems.audit_demand().into(),
            retained_log_bytes: source.retained_log_bytes,
            barrier_checkpoint_id: self.barrier_checkpoint.load(Ordering::Relaxed),
            acknowledged_checkpoint_id: self.acknowledged_checkpoint.load(Ordering::Relaxed),
            ..recent
        }
    }

    /// The totals, for a heartbeat.
    pub fn status(&self) -> v1::SubtaskStatus {
        v1::SubtaskStatus {
            subtask: Some(self.subtask.into()),
            state: self.state().into(),
            metrics: Some(v1::SubtaskMetrics {
                records_in: self.records_in.get(),
                records_out: self.records_out.get(),
                bytes_in: self.bytes_in.get(),
                bytes_out: self.bytes_out.get(),
                busy_ms: self.busy.count.get(),
                backpressured_ms: self.backpressured.count.get(),
                idle_ms: self.idle.count.get(),
                watermark_ms: self.watermark.load(Ordering::Relaxed),
                state_bytes: self.state_bytes.load(Ordering::Relaxed),
                memory_bytes: self.memory_bytes(),
            }),
        }
    }
}
