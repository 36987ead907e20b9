//! One subtask: its input, its chain of operators, and the loop body that a slot's thread calls again and again.
//!
//! Invariants: nothing here blocks; no input is taken while an output waits for room or an operator can take nothing; a barrier goes on
//! only after every operator has been cut. A barrier that overtakes is no input: it cuts a subtask that can take no rows, too.

mod event;
mod measure;
mod pause;
mod pipelining;
mod source;
mod succession;

use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot};
use weir_common::clock::Clock;
use weir_common::ids::{AttemptId, CheckpointId, JobId, SubtaskId};
use weir_dataflow::debloat::BatchLimit;
use weir_dataflow::guard::guarded;
use weir_dataflow::{
    Barrier, BarrierRole, Deferred, Element, Error, OperatorInfo, Result, SnapshotTarget,
};
use weir_operators::source::SourceOperator;
use weir_proto::v1::SubtaskState;

use crate::network::gate::{GateEvent, InFlight};
use crate::network::input::ChannelInput;
use crate::runtime::alignment::AlignedSource;
use crate::runtime::chain::{Chain, CutState, OperatorCut};
use crate::runtime::ending::Ending;
use crate::runtime::in_flight::Recorded;
use crate::runtime::meter::{Meter, Wait};
pub use event::{Cut, EventKind, SubtaskEvent};
use measure::Measured;
use pipelining::Pipelined;
pub use succession::Position;
use succession::Succession;

/// Elements (or polls of a source) that one step takes before the slot's other subtasks have their turn.
const ELEMENTS_PER_STEP: usize = 8;
/// Nor does it take another one after so long. A batch whose state is on disk can take a second, and checkpoints begin between steps.
const STEP_MS: i64 = 50;
/// Behind a barrier, writing what it froze takes as long as the stream's own work in a step, within these bounds: neither of
/// the two starves, and nobody waits long for either.
const WRITING: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_millis(8);
/// How often operators learn of processing time. All subtasks tick at its multiples, so that a slot wakes once for them.
const TICK_MS: i64 = 100;

/// What a step did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// The subtask did some work, and may have more.
    Busy,
    /// There is no input.
    Idle,
    /// An output or a sink has no room.
    Blocked,
}

/// Which attempt of which job.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AttemptKey {
    pub job: JobId,
    pub attempt: AttemptId,
}

impl AttemptKey {
    /// The job's attempt before this one.
    pub fn before(&self) -> Self {
        Self {
            job: self.job.clone(),
            attempt: AttemptId(self.attempt.0.saturating_sub(1)),
        }
    }
}

/// A region of a job's graph, as an attempt has brought it up.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RegionKey {
    pub job: JobId,
    /// The attempt that brought it up. It may belong to a later one by now.
    pub attempt: AttemptId,
    /// Its number in the graph.
    pub region: u32,
}

/// Where a subtask's rows come from.
pub enum Input {
    /// A connector.
    Source {
        /// Who it is in snapshots.
        info: OperatorInfo,
        /// Runs the reader.
        source: Box<SourceOperator>,
        /// Idleness was told to the next subtasks.
        idle: bool,
        /// How it keeps near other sources, if it does.
        alignment: Option<Arc<AlignedSource>>,
        /// `None` in a job without checkpoints, which always reads full batches.
        limit: Option<Box<BatchLimit>>,
    },
    /// Other subtasks.
    Channels(Box<ChannelInput>),
    /// Nowhere: its successors get them.
    HandedOver,
}

/// A cut whose overtaken rows have not all come.
struct OpenCut {
    barrier: Barrier,
    recorded: oneshot::Sender<Recorded>,
}

/// See the module's head.
pub struct Subtask {
    region: RegionKey,
    id: SubtaskId,
    input: Input,
    /// Have left the gate, and wait for what operators have more to emit.
    gate_events: Vec<GateEvent>,
    /// So does this one, in front of them.
    held_watermark: Option<i64>,
    /// The end of the data waits for an operator that has more to emit.
    held_end: bool,
    /// Were triggered while a batch of the source was with a Python worker.
    held_barriers: Vec<Barrier>,
    pipelined: Pipelined,
    open_cut: Option<OpenCut>,
    succession: Succession,
    chain: Chain,
    meter: Arc<Meter>,
    events: mpsc::Sender<SubtaskEvent>,
    clock: Clock,
    ticked_ms: i64,
    /// The operators may hold something back for the next tick.
    was_busy_since_tick: bool,
    /// Forwarded to the next subtasks.
    watermark: i64,
    ended: bool,
    /// The last barrier has passed. What a timer emitted now would be emitted again after the restore.
    is_stopped: bool,
    last_checkpoint: CheckpointId,
    step_ended: Instant,
    was_blocked: bool,
    /// What the last turn waited for.
    wait: Wait,
    measured: Measured,
    /// When the last turn began, by the monotonic clock.
    turned_ms: i64,
    /// The source reads nothing until others have come nearer.
    is_ahead: bool,
    /// For how long nothing could be read: outputs or a sink had no room, or the source was ahead.
    blocked_ms: i64,
    /// Attributes the operators' log lines to the job.
    span: tracing::Span,
}

impl Subtask {
    /// A subtask whose operators are open.
    pub fn new(
        region: RegionKey,
        id: SubtaskId,
        input: Input,
        mut chain: Chain,
        meter: Arc<Meter>,
        events: mpsc::Sender<SubtaskEvent>,
        clock: Clock,
    ) -> Self {
        chain.outputs.delays_watermarks = matches!(input, Input::Source { .. });
        Self {
            span: weir_common::job_logs::span(&region.job),
            region,
            id,
            input,
            gate_events: Vec::new(),
            held_watermark: None,
            held_end: false,
            held_barriers: Vec::new(),
            pipelined: Pipelined::default(),
            open_cut: None,
            succession: Succession::default(),
            chain,
            meter,
            events,
            clock,
            ticked_ms: i64::MIN,
            was_busy_since_tick: true,
            watermark: i64::MIN,
            ended: false,
            is_stopped: false,
            last_checkpoint: CheckpointId(0),
            step_ended: Instant::now(),
            was_blocked: false,
            wait: Wait::Input,
            measured: Measured::default(),
            turned_ms: i64::MAX,
            is_ahead: false,
            blocked_ms: 0,
        }
    }

    /// Which region it belongs to.
    pub fn region(&self) -> &RegionKey {
        &self.region
    }

    /// Which subtask of the job.
    pub fn id(&self) -> SubtaskId {
        self.id
    }

    /// One turn.
    ///
    /// # Errors
    /// Any error ends the subtask.
    pub fn step(&mut self) -> Result<Progress> {
        let _job = self.span.clone().entered();
        let started = Instant::now();
        let waited_for = std::mem::replace(&mut self.wait, Wait::Input);
        self.add_waiting(started - self.step_ended, &waited_for);
        let progress = self
            .turn()
            .and_then(|progress| self.write_frozen(progress, started))
            .and_then(|progress| self.serve_successors(progress))
            .and_then(|progress| self.release_unless_busy(progress));
        let (rows, bytes) = self.chain.outputs.take_counts();
        self.meter.count_out(rows, bytes);
        self.note_pipeline_load();
        self.step_ended = Instant::now();
        self.was_blocked = matches!(progress, Ok(Progress::Blocked));
        if matches!(progress, Ok(Progress::Busy)) {
            self.was_busy_since_tick = true;
            self.meter.add_busy(self.step_ended - started);
        } else {
            self.add_waiting(self.step_ended - started, &self.wait);
        }
        if progress.is_ok() {
            self.measure_if_due(self.step_ended);
        }
        progress
    }

    fn release_unless_busy(&mut self, progress: Progress) -> Result<Progress> {
        if progress != Progress::Busy {
            self.chain.outputs.release()?;
        }
        Ok(progress)
    }

    /// What the last barrier froze goes to the state, also while the outputs are full.
    fn write_frozen(&mut self, progress: Progress, started: Instant) -> Result<Progress> {
        if !self.chain.is_writing() {
            return Ok(progress);
        }
        let now = Instant::now();
        let time = (now - started).clamp(*WRITING.start(), *WRITING.end());
        let wrote = self.chain.write_frozen(self.clock.now_ms(), now + time)?;
        Ok(if wrote { Progress::Busy } else { progress })
    }

    fn turn(&mut self) -> Result<Progress> {
        let (now_ms, steady_ms) = (self.clock.now_ms(), self.clock.steady_ms());
        if self.was_blocked || self.is_ahead {
            self.blocked_ms += steady_ms.saturating_sub(self.turned_ms).max(0);
        }
        self.turned_ms = steady_ms;
        self.tend_pipeline(now_ms)?;
        // As at other sources, a barrier does not wait for room in the outputs.
        if !self.held_barriers.is_empty() {
            self.emit_all(now_ms)?;
            self.poll_source(now_ms)?;
        }
        self.overtake(now_ms)?;
        self.chain.release_memory(now_ms)?;
        if !self.chain.outputs.flush(steady_ms)? {
            self.wait = Wait::Downstream;
            return Ok(Progress::Blocked);
        }
        if matches!(self.input, Input::HandedOver) {
            return Ok(Progress::Idle);
        }
        self.chain.advance(now_ms)?;
        if steady_ms / TICK_MS > self.ticked_ms / TICK_MS {
            self.tick(now_ms)?;
        }
        let mut progress = Progress::Idle;
        for _ in 0..ELEMENTS_PER_STEP {
            if let Some(wait) = self.chain.blocked_by()? {
                self.wait = wait;
                return Ok(match progress {
                    Progress::Busy => Progress::Busy,
                    _ => Progress::Blocked,
                });
            }
            let was_emitting = self.is_emitting();
            let took = match &self.input {
                _ if was_emitting => self.emit_more(now_ms).map(|()| true)?,
                Input::Source { .. } => self.poll_source(now_ms)?,
                Input::Channels(_) if !self.ended && self.chain.is_complete() => {
                    self.forward_watermark(i64::MAX, now_ms)?;
                    self.end_of_data(true, now_ms).map(|()| true)?
                }
                Input::Channels(_) => self.poll_pipeline_and_channels(now_ms)?,
                Input::HandedOver => false,
            };
            if !took {
                self.chain.outputs.release()?;
                break;
            }
            progress = Progress::Busy;
            // Ticks and overtaking barriers have waited for the emission, and come before the next batch starts another.
            let has_emitted = was_emitting && !self.is_emitting();
            if has_emitted || self.clock.steady_ms() - steady_ms >= STEP_MS {
                break;
            }
        }
        Ok(progress)
    }

    fn tick(&mut self, now_ms: i64) -> Result<()> {
        if !self.ended && !self.is_stopped && !self.is_emitting() {
            (self.ticked_ms, self.was_busy_since_tick) = (self.turned_ms, false);
            self.chain.tick(now_ms)?;
        }
        self.chain.outputs.release()
    }

    /// Whether there was something.
    fn poll_channels(&mut self, now_ms: i64) -> Result<bool> {
        let took = match &mut self.input {
            Input::Channels(input) => {
                let took = input.step(self.turned_ms, &mut self.gate_events)?;
                // The cost per batch matters most where state is read.
                if took && self.chain.starts_keyed() {
                    input.merge_small(self.turned_ms, &mut self.gate_events)?;
                }
                took
            }
            Input::Source { .. } | Input::HandedOver => false,
        };
        self.handle_events(now_ms)?;
        Ok(took)
    }

    /// Handles barriers that are due to overtake, also while no rows can be taken.
    fn overtake(&mut self, now_ms: i64) -> Result<()> {
        let is_emitting = self.is_emitting();
        let Input::Channels(input) = &mut self.input else {
            return Ok(());
        };
        if is_emitting || !input.is_overtaken(self.turned_ms) || !self.chain.can_be_cut()? {
            return Ok(());
        }
        input.overtake(self.turned_ms, &mut self.gate_events);
        self.handle_events(now_ms)
    }

    fn handle_events(&mut self, now_ms: i64) -> Result<()> {
        while !self.gate_events.is_empty() && !self.is_emitting() && !self.waits_for_pipeline() {
            if matches!(self.gate_events.first(), Some(GateEvent::Barrier { .. }))
                && self.chain.delays_barrier()
            {
                break;
            }
            let event = self.gate_events.remove(0);
            self.handle(event, now_ms)?;
        }
        Ok(())
    }

    /// A window that is larger than memory goes out in parts, each when there is room. All input waits for the last.
    fn is_emitting(&self) -> bool {
        self.held_watermark.is_some() || self.held_end || self.chain.has_more()
    }

    fn emit_more(&mut self, now_ms: i64) -> Result<()> {
        if self.chain.has_more() {
            self.chain.emit_more(now_ms)?;
        } else if let Some(watermark) = self.held_watermark.take() {
            self.forward_watermark(watermark, now_ms)?;
        } else if std::mem::take(&mut self.held_end) {
            self.end_of_data(true, now_ms)?;
        }
        self.handle_events(now_ms)
    }

    /// For a source, where nothing can wait.
    fn emit_all(&mut self, now_ms: i64) -> Result<()> {
        while self.is_emitting() {
            self.emit_more(now_ms)?;
        }
        Ok(())
    }

    fn handle(&mut self, event: GateEvent, now_ms: i64) -> Result<()> {
        match event {
            // The output was complete before the input.
            GateEvent::Batch { .. }
            | GateEvent::Watermark(_)
            | GateEvent::Idle
            | GateEvent::Active
                if self.ended =>
            {
                Ok(())
            }
            GateEvent::Batch { input, batch } => {
                self.meter
                    .count_in(batch.num_rows() as u64, batch.memory_bytes() as u64);
                self.process(input, batch, now_ms)
            }
            GateEvent::Watermark(watermark) => self.accept_watermark(watermark, now_ms),
            GateEvent::Idle => self.announce_idle(now_ms),
            GateEvent::Active => self.announce_active(),
            GateEvent::Barrier {
                barrier,
                alignment_ms,
                overtakes,
            } => self.cut(barrier, alignment_ms, overtakes),
            GateEvent::InFlight {
                checkpoint,
                in_flight,
                alignment_ms,
            } => {
                self.complete_cut(checkpoint, in_flight, alignment_ms);
                Ok(())
            }
            GateEvent::Abandoned { checkpoint, by } => {
                self.give_up_cut(checkpoint);
                self.chain.checkpoint_aborted(checkpoint);
                self.tell(EventKind::Declined {
                    checkpoint,
                    reason: format!(
                        "the barrier of checkpoint {by} arrived before barrier alignment completed"
                    ),
                })
            }
            GateEvent::EndOfData { complete } => self.end_of_data(complete, now_ms),
        }
    }

    fn forward_watermark(&mut self, watermark: i64, now_ms: i64) -> Result<()> {
        let Some(forwarded) = self.chain.watermark(watermark, now_ms)? else {
            self.held_watermark = Some(watermark);
            return Ok(());
        };
        if forwarded > self.watermark {
            self.watermark = forwarded;
            self.chain
                .outputs
                .broadcast(&Element::Watermark(forwarded))?;
        }
        Ok(())
    }

    /// In front of it stands all that the operators have not handed on yet.
    fn announce_idle(&mut self, now_ms: i64) -> Result<()> {
        self.chain.idle(now_ms)?;
        self.chain.outputs.broadcast(&Element::Idle)
    }

    /// After idleness, a repeated watermark says that this subtask counts again.
    fn announce_active(&mut self) -> Result<()> {
        self.chain
            .outputs
            .broadcast(&Element::Watermark(self.watermark))
    }

    fn end_of_data(&mut self, complete: bool, now_ms: i64) -> Result<()> {
        // It has told its end when it took over.
        if self.ended {
            return Ok(());
        }
        if complete && !self.chain.end_of_data(now_ms)? {
            self.held_end = true;
            return Ok(());
        }
        self.announce_end()
    }

    fn announce_end(&mut self) -> Result<()> {
        self.chain.outputs.broadcast(&Element::EndOfData)?;
        self.ended = true;
        self.report_end()
    }

    fn report_end(&self) -> Result<()> {
        self.meter.set_state(SubtaskState::EndOfData);
        self.tell(EventKind::EndOfData)
    }

    /// A checkpoint begins at this source.
    ///
    /// # Errors
    /// Any error ends the subtask.
    pub fn trigger(&mut self, barrier: Barrier) -> Result<()> {
        if barrier.checkpoint <= self.last_checkpoint {
            return Ok(());
        }
        if self.source_waits_for_python() {
            self.held_barriers.push(barrier);
            return Ok(());
        }
        self.emit_all(self.clock.now_ms())?;
        if barrier.drain {
            self.drain_source(self.clock.now_ms())?;
        }
        let stop = barrier.stop_sources;
        self.cut(barrier, 0, false)?;
        if let (Input::Source { source, .. }, true) = (&mut self.input, stop) {
            source.stop();
        }
        Ok(())
    }

    fn cut(&mut self, mut barrier: Barrier, alignment_ms: u64, overtakes: bool) -> Result<()> {
        if barrier.role == BarrierRole::Handover {
            return self.hand_over();
        }
        self.is_stopped |= barrier.stop_sources;
        let started = Instant::now();
        let journal = self.succession.cut(&barrier);
        let operators = self.cut_operators(barrier.checkpoint, &|state| {
            state.snapshot(barrier.checkpoint, &barrier.target, journal.clone())
        })?;
        let in_flight = overtakes.then(|| {
            // The subtasks behind do not wait for their own clocks.
            barrier.overtakes_from_ms = Some(i64::MIN);
            let (recorded, follows) = oneshot::channel();
            let barrier = barrier.clone();
            self.open_cut = Some(OpenCut { barrier, recorded });
            follows
        });
        self.chain
            .outputs
            .broadcast(&Element::Barrier(barrier.clone()))?;
        // What waits for room goes ahead with the barrier, if that overtakes.
        self.chain.outputs.flush(self.clock.steady_ms())?;
        let sync = started.elapsed();
        self.meter.record_cut(barrier.checkpoint, sync);
        self.tell(EventKind::Cut(Cut {
            barrier,
            operators,
            sync_ms: millis(sync),
            alignment_ms,
            in_flight,
        }))
    }

    fn complete_cut(&mut self, checkpoint: CheckpointId, in_flight: InFlight, alignment_ms: u64) {
        let Input::Channels(input) = &self.input else {
            return;
        };
        let cut = self.open_cut.take();
        if let Some(cut) = cut.filter(|cut| cut.barrier.checkpoint == checkpoint) {
            // Nobody waits for it when the attempt ends.
            let _ = cut.recorded.send(Recorded {
                barrier: cut.barrier,
                alignment_ms,
                ids: input.ids(),
                in_flight,
            });
        }
    }

    /// Whoever waits for the rest of the cut learns that it does not come.
    fn give_up_cut(&mut self, checkpoint: CheckpointId) {
        self.open_cut
            .take_if(|cut| cut.barrier.checkpoint <= checkpoint);
    }

    /// At the end of a job without checkpoints: what its sinks have is made final.
    ///
    /// # Errors
    /// Any error ends the subtask.
    pub fn last_cut(&mut self, checkpoint: CheckpointId) -> Result<Vec<OperatorCut>> {
        self.cut_operators(checkpoint, &|state| {
            state.snapshot(checkpoint, &SnapshotTarget::Checkpoint, Weak::new())
        })
    }

    fn cut_operators(
        &mut self,
        checkpoint: CheckpointId,
        cut_state: &CutState<'_>,
    ) -> Result<Vec<OperatorCut>> {
        let now_ms = self.clock.now_ms();
        self.last_checkpoint = checkpoint;
        self.measure(now_ms);
        let mut operators = Vec::new();
        if let Input::Source { info, source, .. } = &mut self.input {
            operators.push(OperatorCut {
                info: info.clone(),
                state_schema: String::new(),
                part: self
                    .chain
                    .in_source(now_ms, |_| source.snapshot(checkpoint.0))?,
                keyed: None,
                hosted: None,
            });
        }
        operators.extend(self.chain.snapshot(checkpoint, cut_state, now_ms)?);
        Ok(operators)
    }

    /// The checkpoint is complete; gives the commits, to be run beside the stream.
    ///
    /// # Errors
    /// Any error ends the subtask.
    pub fn checkpoint_completed(&mut self, checkpoint: CheckpointId) -> Result<Vec<Deferred<()>>> {
        if let Input::Source { source, .. } = &mut self.input {
            let now_ms = self.clock.now_ms();
            self.chain
                .in_source(now_ms, |_| source.checkpoint_completed(checkpoint.0))?;
        }
        self.chain.checkpoint_completed(checkpoint)
    }

    /// The checkpoint is given up.
    pub fn checkpoint_aborted(&mut self, checkpoint: CheckpointId) {
        if let Input::Channels(input) = &mut self.input {
            input.gate().abort(checkpoint);
        }
        self.held_barriers
            .retain(|barrier| barrier.checkpoint != checkpoint);
        self.succession.checkpoint_aborted(checkpoint);
        self.give_up_cut(checkpoint);
        self.chain.checkpoint_aborted(checkpoint);
    }

    /// After an error or a panic: the operator in which it occurred, if it occurred in one.
    pub fn failed_operator(&self) -> Option<Arc<str>> {
        let source = match &self.input {
            Input::Source { info, .. } => Some(info),
            Input::Channels(_) | Input::HandedOver => None,
        };
        let operator = self.chain.interrupted(source)?;
        Some(Arc::clone(&operator.name))
    }

    /// The subtask has ended with this error; it is not stepped again.
    pub fn fail(&mut self, error: Error) {
        self.meter.set_state(SubtaskState::Failed);
        self.succession.give_up(&error);
        // A full queue means that the attempt's task is gone, and with it the attempt.
        let _ = self.events.try_send(SubtaskEvent {
            subtask: self.id,
            kind: EventKind::Failed(error, self.failed_operator()),
        });
    }

    /// Closes operators and reader; may wait for their threads, and for other systems if the job has ended.
    pub fn close(&mut self, ending: Ending) -> Result<()> {
        // A reader that panics must not keep the sinks from aborting their transactions.
        let source = guarded(|| {
            if let Input::Source { source, .. } = &mut self.input {
                source.close();
            }
            self.succession.close();
            Ok(())
        });
        source.and(self.chain.close(ending.last_snapshot()))
    }

    fn tell(&self, kind: EventKind) -> Result<()> {
        let event = SubtaskEvent {
            subtask: self.id,
            kind,
        };
        self.events.try_send(event).map_err(|_| {
            Error::Internal("the attempt takes no more events of its subtasks".to_owned())
        })
    }
}

/// Whole milliseconds.
pub fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
