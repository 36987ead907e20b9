//! One subtask: its input, its chain of operators, and the step that a slot's thread repeats.
//!
//! Invariants:
//! - A step waits for nothing but keyed state.
//! - No input is taken while an output is full, an operator is not ready, or output is pending.
//! - A barrier is forwarded only after every operator has taken its snapshot. An unaligned barrier does not count as input,
//!   so it also passes a subtask that is backpressured.

pub mod alignment;
mod barriers;
mod channels;
mod handover;
mod held;
mod metering;
mod pipelining;
mod schedule;
mod snapshot;
mod source;
mod source_report;
mod table_load;
mod waves;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use weir_common::clock::Clock;
use weir_common::ids::SubtaskId;
use weir_dataflow::guard::guarded;
use weir_dataflow::held::lifecycle::{self, Agreement};
use weir_dataflow::{Element, Error, Result};
use weir_proto::v1::SubtaskState;

use crate::network::gate::GateEvent;
use crate::network::input::ChannelInput;
use crate::runtime::chain::Chain;
use crate::runtime::events::{Ending, EventKind, RegionKey, SubtaskEvent};
use crate::runtime::meter::{Meter, Wait};
use barriers::Barriers;
use handover::Handover;
pub use handover::Opened;
use metering::Metering;
use pipelining::Pipelined;
use schedule::Schedule;
pub use source::SourceInput;
use table_load::Load;
use waves::WaveFront;

/// A step takes at most this many elements, or polls of a source, before the slot's other subtasks run.
const ELEMENTS_PER_STEP: usize = 8;
/// A step also ends after this time, because checkpoints start between steps, and a batch whose state is on disk can take a second.
const STEP_MS: i64 = 50;
/// A step writes frozen changes for as long as it has processed input, within these bounds, so that neither starves the other.
const WRITING: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_millis(8);

/// The outcome of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The subtask did some work, and may have more.
    Busy,
    /// There is no input.
    Idle,
    /// An output or a sink has no room.
    Blocked,
}

/// Where a subtask's rows come from.
pub enum Input {
    Source(Box<SourceInput>),
    Channels(Box<ChannelInput>),
    /// The input has moved to the next attempt.
    Moved,
}

/// How far a subtask is through its input. It can take snapshots in `Running` and `Ended`.
///
/// ```text
/// HoldingWatermark <──> Running ──> Ending ──> Ended
///                          └──> HandedOver <─────┘
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The subtask takes input whenever the chain has no pending output.
    Running,
    /// This watermark has left output pending. It passes through the chain again once that is emitted.
    HoldingWatermark(i64),
    /// The end of the data has left output pending.
    Ending,
    /// All rows are emitted. The subtask still forwards barriers.
    Ended,
    /// The next attempt has taken over. The subtask only flushes its outputs.
    HandedOver,
}

pub struct Subtask {
    region: RegionKey,
    id: SubtaskId,
    phase: Phase,
    input: Input,
    /// Events that have left the input gate, and wait for pending output or for the pipeline.
    gate_events: Vec<GateEvent>,
    pipelined: Pipelined,
    chain: Chain,
    /// The last watermark that was sent downstream.
    watermark: i64,
    /// Whether waiting rows may have held back the input's watermark or idleness.
    owes_event_time: bool,
    /// Whether the announcement of the end waits for an audit.
    owes_end: bool,
    load: Load,
    /// Set if its rows reach a sink that updates rows by key.
    waves: Option<WaveFront>,
    barriers: Barriers,
    handover: Handover,
    schedule: Schedule,
    metering: Metering,
    events: mpsc::Sender<SubtaskEvent>,
    clock: Clock,
    /// Attributes the operators' log lines to the job.
    span: tracing::Span,
}

impl Subtask {
    /// The source and the operators must be open.
    pub fn new(
        region: RegionKey,
        id: SubtaskId,
        input: Input,
        mut chain: Chain,
        meter: Arc<Meter>,
        events: mpsc::Sender<SubtaskEvent>,
        clock: Clock,
    ) -> Self {
        chain.outputs.delays_watermarks = matches!(input, Input::Source(_));
        Self {
            span: weir_common::job_logs::span(&region.job),
            region,
            id,
            phase: Phase::Running,
            input,
            gate_events: Vec::new(),
            pipelined: Pipelined::default(),
            chain,
            watermark: i64::MIN,
            owes_event_time: false,
            owes_end: false,
            load: Load::Done,
            waves: None,
            barriers: Barriers::default(),
            handover: Handover::default(),
            schedule: Schedule::default(),
            metering: Metering::new(meter),
            events,
            clock,
        }
    }

    pub fn region(&self) -> &RegionKey {
        &self.region
    }

    pub fn id(&self) -> SubtaskId {
        self.id
    }

    /// Does a bounded amount of work. Any error ends the subtask.
    pub fn step(&mut self) -> Result<Progress> {
        let _job = self.span.clone().entered();
        let started = self.metering.begin_step();
        let progress = self.work(started);
        let outcome = *progress.as_ref().unwrap_or(&Progress::Idle);
        self.schedule.end_step(outcome);
        let is_worker_busy = self.is_worker_busy();
        let emitted = self.chain.outputs.take_counts();
        self.metering.end_step(outcome, emitted, is_worker_busy);
        if progress.is_ok() && self.metering.is_measurement_due() {
            self.measure(self.clock.now_ms());
            self.report_source();
        }
        progress
    }

    fn work(&mut self, started: Instant) -> Result<Progress> {
        let now_ms = self.clock.now_ms();
        let paused_ms = self.schedule.begin_step(self.clock.steady_ms());
        if let Input::Source(source) = &mut self.input {
            source.account_pause(paused_ms, self.schedule.was_blocked());
        }
        self.serve_barriers(now_ms)?;
        self.chain.release_memory(now_ms)?;
        let progress = self.advance_stream(now_ms)?;
        let has_written = self.write_frozen(started)?;
        if self.serve_successors()? || has_written || progress == Progress::Busy {
            return Ok(Progress::Busy);
        }
        if self.phase != Phase::HandedOver
            && let Some(pause) = self.chain.release()?
        {
            self.schedule.request_step(pause);
        }
        Ok(progress)
    }

    /// Handles the barriers that do not wait for room in the outputs.
    fn serve_barriers(&mut self, now_ms: i64) -> Result<()> {
        self.tend_pipeline(now_ms)?;
        self.inject_barriers(now_ms)?;
        self.overtake(now_ms)
    }

    fn advance_stream(&mut self, now_ms: i64) -> Result<Progress> {
        let started_ms = self.schedule.step_ms();
        if !self.chain.outputs.flush(started_ms)? {
            self.metering.wait_for(Wait::Downstream);
            return Ok(Progress::Blocked);
        }
        if self.phase == Phase::HandedOver {
            return Ok(Progress::Idle);
        }
        self.chain.advance(now_ms)?;
        if self.schedule.is_tick_due() {
            self.tick(now_ms)?;
        }
        let mut progress = Progress::Idle;
        for _ in 0..ELEMENTS_PER_STEP {
            if let Some(wait) = self.chain.blocked_by()? {
                self.metering.wait_for(wait);
                return Ok(match progress {
                    Progress::Busy => Progress::Busy,
                    Progress::Idle | Progress::Blocked => Progress::Blocked,
                });
            }
            let was_emitting = self.is_emitting();
            if was_emitting {
                self.emit_more(now_ms)?;
            } else if !self.poll_input(now_ms)? {
                self.chain.outputs.release()?;
                break;
            }
            progress = Progress::Busy;
            // Ticks and unaligned barriers have waited for the pending output. They must run before the next batch causes more.
            let has_emitted = was_emitting && !self.is_emitting();
            if has_emitted || self.clock.steady_ms() - started_ms >= STEP_MS {
                break;
            }
        }
        Ok(progress)
    }

    /// Takes the next element of the input, and returns whether there was one.
    fn poll_input(&mut self, now_ms: i64) -> Result<bool> {
        if self.announce_load(now_ms)? || self.announce_waves(now_ms)? {
            return Ok(true);
        }
        let has_polled = match &self.input {
            Input::Source(_) => self.poll_source(now_ms)?,
            Input::Channels(_) if self.phase == Phase::Running && self.chain.is_complete() => {
                self.complete_input(now_ms).map(|()| true)?
            }
            Input::Channels(_) => self.poll_pipeline_and_channels(now_ms)?,
            Input::Moved => false,
        };
        Ok(has_polled || self.announce_load(now_ms)?)
    }

    fn tick(&mut self, now_ms: i64) -> Result<()> {
        // What a timer emitted after the barrier that stops the job would be emitted again after the restore.
        if self.phase == Phase::Running && !self.chain.has_more() && !self.barriers.has_stopped() {
            self.schedule.record_tick();
            self.chain.tick(now_ms)?;
            self.repeat_event_time(now_ms)?;
            return self.chain.outputs.tick();
        }
        self.chain.outputs.release()
    }

    /// Writes changes that the last snapshot has frozen, even under backpressure. Returns whether it wrote any.
    fn write_frozen(&mut self, started: Instant) -> Result<bool> {
        if !self.chain.is_writing() {
            return Ok(false);
        }
        let now = Instant::now();
        let time = (now - started).clamp(*WRITING.start(), *WRITING.end());
        self.chain.write_frozen(self.clock.now_ms(), now + time)
    }

    /// Whether the input waits for pending output. A large result is emitted in pages, each when the outputs have room.
    fn is_emitting(&self) -> bool {
        matches!(self.phase, Phase::HoldingWatermark(_) | Phase::Ending) || self.chain.has_more()
    }

    fn emit_more(&mut self, now_ms: i64) -> Result<()> {
        match self.phase {
            _ if self.chain.has_more() => self.chain.emit_more(now_ms)?,
            Phase::HoldingWatermark(watermark) => {
                self.phase = Phase::Running;
                self.forward_watermark(watermark, now_ms)?;
            }
            Phase::Ending => self.end_of_data(true, now_ms)?,
            Phase::Running | Phase::Ended | Phase::HandedOver => {}
        }
        self.handle_gate_events(now_ms)
    }

    fn forward_watermark(&mut self, watermark: i64, now_ms: i64) -> Result<()> {
        debug_assert_eq!(self.phase, Phase::Running);
        match self.chain.watermark(watermark, now_ms)? {
            None => self.phase = Phase::HoldingWatermark(watermark),
            Some(forwarded) if forwarded > self.watermark => {
                self.watermark = forwarded;
                self.announce_watermark()?;
            }
            Some(_) => {}
        }
        Ok(())
    }

    /// Sends the current watermark. After idleness, this also tells the consumers that the subtask is active again.
    fn announce_watermark(&mut self) -> Result<()> {
        let watermark = Element::Watermark(self.watermark);
        self.chain.outputs.broadcast(&watermark)
    }

    fn announce_idle(&mut self, now_ms: i64) -> Result<()> {
        self.chain.idle(now_ms)?;
        self.chain.outputs.broadcast(&Element::Idle)
    }

    /// Forwards the final watermark, and then the end of the data. If the watermark is held, the next poll must call this again.
    fn complete_input(&mut self, now_ms: i64) -> Result<()> {
        if let Input::Source(source) = &self.input {
            self.chain
                .in_source(now_ms, |_| lifecycle::decide(&source.info, Agreement::End))?;
        }
        if self.watermark < i64::MAX {
            self.forward_watermark(i64::MAX, now_ms)?;
        }
        if self.phase == Phase::Running {
            self.end_of_data(true, now_ms)?;
        }
        Ok(())
    }

    /// Unless the input `is_complete`, the job is being stopped, and the operators must keep what they hold.
    fn end_of_data(&mut self, is_complete: bool, now_ms: i64) -> Result<()> {
        // An heir, or a subtask whose output was complete early, has already announced its end.
        if self.phase == Phase::Ended {
            return Ok(());
        }
        debug_assert!(matches!(self.phase, Phase::Running | Phase::Ending));
        if is_complete && !self.chain.end_of_data(now_ms)? {
            self.phase = Phase::Ending;
            return Ok(());
        }
        self.announce_end()
    }

    fn announce_end(&mut self) -> Result<()> {
        self.phase = Phase::Ended;
        self.owes_end = self.awaits_audit()? && !self.barriers.has_stopped();
        if self.owes_end {
            return Ok(());
        }
        self.broadcast_end()
    }

    fn broadcast_end(&mut self) -> Result<()> {
        self.owes_end = false;
        self.chain.outputs.broadcast(&Element::EndOfData)?;
        self.report_end()
    }

    fn report_end(&self) -> Result<()> {
        self.metering.meter.set_state(SubtaskState::EndOfData);
        self.tell(EventKind::EndOfData)
    }

    fn measure(&self, now_ms: i64) {
        // After a handover, the successor sets the same series.
        if self.phase != Phase::HandedOver {
            self.metering.measure(&self.chain, self.watermark, now_ms);
        }
    }

    /// Reports the error that has ended the subtask. It must not be stepped again.
    pub fn fail(&mut self, error: Error) {
        self.metering.meter.set_state(SubtaskState::Failed);
        self.handover.fail(&error);
        let source = match &self.input {
            Input::Source(source) => Some(&source.info),
            Input::Channels(_) | Input::Moved => None,
        };
        let operator = self.chain.interrupted(source);
        let name = operator.map(|operator| Arc::clone(&operator.name));
        // This fails only if the region has already ended.
        let _ = self.tell(EventKind::Failed(error, name));
    }

    /// Closes the source and the operators. Waits for their threads, and for external systems if the job has ended.
    pub fn close(&mut self, ending: Ending) -> Result<()> {
        // A reader that panics must not keep the sinks from aborting their transactions.
        let source = guarded(|| {
            if let Input::Source(source) = &mut self.input {
                source.operator.close();
            }
            self.handover.close();
            Ok(())
        });
        source.and(self.chain.close(ending.last_snapshot()))
    }

    fn tell(&self, kind: EventKind) -> Result<()> {
        let event = SubtaskEvent {
            subtask: self.id,
            kind,
        };
        self.events
            .try_send(event)
            .map_err(|_| Error::internal("the attempt takes no more events of its subtasks"))
    }
}

#[cfg(test)]
mod tests;
