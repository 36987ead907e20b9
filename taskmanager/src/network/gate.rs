//! What a subtask makes of the elements of its input channels: the combined watermark, idleness, barriers aligned over all channels or
//! ahead of their rows, the end of the data. Pure: no clock, and no queue but the elements that a barrier has overtaken.
//!
//! Invariants of an aligned barrier: nothing of a channel is taken behind it until it has come on all channels (or its checkpoint is given
//! up). Of one that overtakes (Chandy and Lamport's markers): the snapshot is taken when the first one comes; every batch that is in front of one
//! and was not processed before the snapshot is recorded, exactly once; all batches are processed in the order of their channel. An aligned
//! barrier may become one that overtakes while it waits for the other channels.
//! Always: the watermark never goes back; a channel that has ended still delivers barriers.
//!
//! The table of a processing-time temporal join has no part in the watermark, which starts when that table is loaded.

use std::collections::VecDeque;

use weir_common::ids::CheckpointId;
use weir_dataflow::{Barrier, Batch, Element, Error, Result, Waves};
use weir_job::table_load::EarlyRows;

use super::announcements;

/// The input that is the table of a temporal join.
const TABLE: usize = 1;

/// What comes out of the gate, in order.
#[derive(Debug)]
pub enum GateEvent {
    /// Rows for an input of the first operator.
    Batch {
        /// 0, or 1 for the right side of a join.
        input: usize,
        batch: Batch,
    },
    /// Event time of all channels that count has come to this.
    Watermark(i64),
    /// No channel holds the watermark back any more.
    Idle,
    /// Channels were idle and one is not any more; the watermark is as it was.
    Active,
    /// All channels of the [table](Gate::wait_for_table) have caught up.
    TableLoaded,
    /// Snapshot now: the barrier has come on all channels, or it overtakes and has come on the first.
    Barrier {
        /// As the sources made it.
        barrier: Barrier,
        /// Since its first arrival.
        alignment_ms: u64,
        /// It overtakes: [`GateEvent::InFlight`] follows, or [`GateEvent::Abandoned`].
        overtakes: bool,
    },
    /// The barrier that overtakes has come on all channels.
    InFlight {
        checkpoint: CheckpointId,
        /// The rows that the barrier has overtaken.
        in_flight: InFlight,
        /// From the first arrival of the barrier to the last.
        alignment_ms: u64,
    },
    /// A newer barrier came before this checkpoint's barrier was complete: it can't be taken here any more.
    Abandoned {
        /// The older checkpoint.
        checkpoint: CheckpointId,
        /// The one that overtook it.
        by: CheckpointId,
    },
    /// All channels have ended. `complete`: with the last watermark, so what is left is to be emitted; otherwise the sources were
    /// stopped behind a savepoint and nothing more may come out.
    EndOfData { complete: bool },
}

/// Batches that a barrier has overtaken; they belong to its snapshot.
#[derive(Debug, Default)]
pub struct InFlight {
    /// What the attempt was started with and has not processed, each with its input.
    pub restored: Vec<(usize, Batch)>,
    /// By channel, in order.
    pub channels: Vec<Vec<Batch>>,
}

#[derive(Debug, Default)]
struct Channel {
    input: usize,
    watermark: i64,
    /// The largest one before the last of all.
    reached: i64,
    idle: bool,
    ended: bool,
    /// It has caught up, or has delivered all its rows.
    loaded: bool,
    waves: Waves,
    /// Whether its watermark and its idleness count.
    is_timed: bool,
    /// Has delivered the barrier of the running alignment.
    arrived: bool,
    /// Left the queue before their turn, because a barrier behind them overtook; they come before what is in the queue.
    held: VecDeque<Element>,
}

#[derive(Debug)]
struct Alignment {
    barrier: Barrier,
    arrived: usize,
    started_ms: i64,
    /// The rows overtaken so far, if the snapshot was taken before the last barrier arrived.
    in_flight: Option<InFlight>,
}

#[derive(Debug, Default)]
pub struct Gate {
    channels: Vec<Channel>,
    /// Batches that the snapshot held in flight, each with its input: they come before everything else.
    restored: VecDeque<(usize, Batch)>,
    watermark: i64,
    idle: bool,
    waves: Waves,
    ended: usize,
    alignment: Option<Alignment>,
    /// Barriers at or below this are done with: complete, or given up.
    settled: u64,
    /// Set until the table is loaded.
    early_rows: Option<EarlyRows>,
}

impl Gate {
    /// One entry a channel: the input that it feeds. `restored`: batches that were in flight when the snapshot was taken.
    pub fn new(inputs: impl IntoIterator<Item = usize>, restored: Vec<(usize, Batch)>) -> Self {
        let channel = |input| Channel {
            input,
            watermark: i64::MIN,
            reached: i64::MIN,
            is_timed: true,
            ..Channel::default()
        };
        Self {
            channels: inputs.into_iter().map(channel).collect(),
            restored: restored.into(),
            watermark: i64::MIN,
            ..Self::default()
        }
    }

    /// Before the first element: makes input 1 the table of a processing-time temporal join.
    pub fn wait_for_table(&mut self, early_rows: EarlyRows) {
        self.early_rows = Some(early_rows);
        for channel in &mut self.channels {
            channel.is_timed = channel.input != TABLE;
        }
    }

    /// Whether all channels have caught up.
    pub fn is_loaded(&self) -> bool {
        self.channels.iter().all(|channel| channel.loaded)
    }

    /// The waves that are passing on any channel.
    pub fn waves(&self) -> Waves {
        self.waves
    }

    pub fn is_idle(&self) -> bool {
        self.idle
    }

    /// What it has let through last.
    pub fn watermark(&self) -> i64 {
        self.watermark
    }

    /// Before the first element, in front of operators that have seen this watermark: lower ones of the channels do not count.
    pub fn resume_at(&mut self, watermark: i64) {
        self.watermark = watermark;
        for channel in &mut self.channels {
            channel.watermark = watermark;
        }
    }

    /// The channel must not be read now: it waits for the others' barrier, or for the table.
    pub fn is_blocked(&self, channel: usize) -> bool {
        let aligns = matches!(&self.alignment, Some(current) if current.in_flight.is_none());
        // Until the table is loaded, the stream moves only to let a barrier through.
        let is_paused = self.early_rows == Some(EarlyRows::InChannels) && !aligns;
        self.channels
            .get(channel)
            .is_none_or(|c| (c.arrived && aligns) || (is_paused && c.input != TABLE))
    }

    /// Whether a batch from the channel's queue may bypass [`Self::step`]: it is next in line for `input`, causes no other event, and
    /// belongs to no snapshot.
    pub fn passes_batch(&self, channel: usize, input: usize) -> bool {
        let is_recording = (self.alignment.as_ref()).is_some_and(|a| a.in_flight.is_some());
        let passes = |c: &Channel| c.input == input && !c.ended && (c.arrived || !is_recording);
        self.channels.get(channel).is_some_and(passes) && self.is_flowing(channel)
    }

    /// Whether the channel is active, and the head of its queue is next in line.
    pub fn is_flowing(&self, channel: usize) -> bool {
        let passes = |c: &Channel| !c.idle && c.held.is_empty();
        self.restored.is_empty()
            && !self.is_blocked(channel)
            && self.channels.get(channel).is_some_and(passes)
    }

    /// All channels have delivered their end.
    pub fn is_ended(&self) -> bool {
        self.ended == self.channels.len()
    }

    /// The next batch of those that were restored, if there is one: to be called until there is none, before any other step.
    pub fn step_restored(&mut self, events: &mut Vec<GateEvent>) -> bool {
        let Some((input, batch)) = self.restored.pop_front() else {
            return false;
        };
        events.push(GateEvent::Batch { input, batch });
        true
    }

    /// Takes the next of the elements that a channel that is not blocked has held, and says whether it was a batch; `None`: there is none,
    /// so the queue's turn has come.
    pub fn step_held(
        &mut self,
        channel: usize,
        now_ms: i64,
        events: &mut Vec<GateEvent>,
    ) -> Result<Option<bool>> {
        let held = self.channels.get_mut(channel).map(|c| &mut c.held);
        let Some(element) = held.and_then(VecDeque::pop_front) else {
            return Ok(None);
        };
        let is_batch = matches!(element, Element::Batch(_));
        self.process(channel, element, now_ms, events)?;
        Ok(Some(is_batch))
    }

    /// Takes the next element of the queue of a channel that is not blocked and holds nothing; appends to `events` what follows from it.
    ///
    /// # Errors
    /// If the channel breaks the protocol: an element while blocked, or rows after the end.
    pub fn step(
        &mut self,
        channel: usize,
        element: Element,
        now_ms: i64,
        events: &mut Vec<GateEvent>,
    ) -> Result<()> {
        self.record(channel, &element);
        self.process(channel, element, now_ms, events)
    }

    /// Takes the next element of a channel's queue out of turn, because a barrier on its way is to overtake. It may be blocked.
    pub fn overtake(
        &mut self,
        channel: usize,
        element: Element,
        now_ms: i64,
        events: &mut Vec<GateEvent>,
    ) {
        match element {
            Element::Barrier(barrier) if barrier.overtakes(now_ms) => {
                self.barrier(channel, barrier, now_ms, events);
            }
            element => {
                self.record(channel, &element);
                if let Some(state) = self.channels.get_mut(channel) {
                    announcements::push(&mut state.held, element, |element| element);
                }
            }
        }
    }

    /// Whether a barrier has arrived on only some of the channels.
    pub fn is_aligning(&self) -> bool {
        self.alignment.is_some()
    }

    /// A barrier that waits for other channels is to wait no longer.
    pub fn is_due(&self, now_ms: i64) -> bool {
        self.alignment
            .as_ref()
            .is_some_and(|a| a.in_flight.is_none() && a.barrier.overtakes(now_ms))
    }

    /// Requests the snapshot of a barrier that [`Self::is_due`].
    pub fn snapshot_if_due(&mut self, now_ms: i64, events: &mut Vec<GateEvent>) {
        if self.is_due(now_ms) {
            self.snapshot_unaligned(now_ms, events);
        }
    }

    /// A batch that leaves a queue in front of a barrier whose snapshot was taken belongs to that snapshot.
    fn record(&mut self, channel: usize, element: &Element) {
        let Element::Batch(batch) = element else {
            return;
        };
        let in_flight = self.alignment.as_mut().and_then(|a| a.in_flight.as_mut());
        if let Some(in_flight) = in_flight
            && self.channels.get(channel).is_some_and(|c| !c.arrived)
            && let Some(recorded) = in_flight.channels.get_mut(channel)
        {
            recorded.push(batch.clone());
        }
    }

    fn process(
        &mut self,
        channel: usize,
        element: Element,
        now_ms: i64,
        events: &mut Vec<GateEvent>,
    ) -> Result<()> {
        if self.is_blocked(channel) {
            return Err(Error::Internal(format!(
                "channel {channel} does not exist, or was read behind its barrier"
            )));
        }
        let Some(state) = self.channels.get_mut(channel) else {
            return Ok(());
        };
        if state.ended && !matches!(element, Element::Barrier(_)) {
            return Err(Error::Internal(format!(
                "channel {channel} goes on after its end: {element:?}"
            )));
        }
        match element {
            Element::Batch(batch) => {
                let input = state.input;
                if std::mem::take(&mut state.idle) {
                    self.reactivated(events);
                }
                events.push(GateEvent::Batch { input, batch });
            }
            Element::Watermark(watermark) => {
                state.idle = false;
                state.watermark = state.watermark.max(watermark);
                if watermark != i64::MAX {
                    state.reached = state.watermark;
                }
                self.advance(events);
                self.reactivated(events);
            }
            Element::Idle => {
                state.idle = true;
                self.advance(events);
            }
            Element::Loaded => {
                state.loaded = true;
                self.check_table(events);
            }
            Element::Waves(waves) => {
                state.waves = waves;
                self.waves.newest = self.waves.newest.max(waves.newest);
                self.find_oldest_wave();
            }
            Element::Barrier(barrier) => self.barrier(channel, barrier, now_ms, events),
            Element::EndOfData => {
                state.ended = true;
                state.loaded |= state.watermark == i64::MAX;
                self.ended += 1;
                self.find_oldest_wave();
                self.check_table(events);
                if self.is_ended() {
                    let complete = self.channels.iter().all(|c| c.watermark == i64::MAX);
                    events.push(GateEvent::EndOfData { complete });
                }
            }
        }
        Ok(())
    }

    fn find_oldest_wave(&mut self) {
        let open = self.channels.iter().filter(|channel| !channel.ended);
        if let Some(oldest) = open.map(|channel| channel.waves.oldest).min() {
            self.waves.oldest = oldest;
        }
    }

    fn check_table(&mut self, events: &mut Vec<GateEvent>) {
        let table = || self.channels.iter().filter(|c| c.input == TABLE);
        if self.early_rows.is_none() {
            return;
        }
        if table().all(|c| c.loaded) {
            self.early_rows = None;
            events.push(GateEvent::TableLoaded);
            self.advance(events);
        } else if table().all(|c| c.ended) {
            // The job is being stopped, and the end of the stream has to get through.
            self.early_rows = Some(EarlyRows::InState);
        }
    }

    /// The channels that have a part in the watermark, and have not sent their last one.
    fn open(&self) -> impl Iterator<Item = &Channel> {
        let channels = self.channels.iter();
        channels.filter(|c| c.is_timed && c.watermark != i64::MAX)
    }

    /// The checkpoint is given up: what waits for its barrier goes on, and its barriers are ignored from now on.
    pub fn abort(&mut self, checkpoint: CheckpointId) {
        self.settled = self.settled.max(checkpoint.0);
        if matches!(&self.alignment, Some(current) if current.barrier.checkpoint <= checkpoint) {
            self.forget_alignment();
        }
    }

    /// Nothing waits for a barrier any more.
    fn forget_alignment(&mut self) {
        self.alignment = None;
        for channel in &mut self.channels {
            channel.arrived = false;
        }
    }

    fn barrier(
        &mut self,
        channel: usize,
        barrier: Barrier,
        now_ms: i64,
        events: &mut Vec<GateEvent>,
    ) {
        let id = barrier.checkpoint;
        if id.0 <= self.settled {
            return;
        }
        if let Some(current) = self.alignment.as_ref().map(|a| a.barrier.checkpoint) {
            if current > id {
                self.settled = id.0;
                events.push(GateEvent::Abandoned {
                    checkpoint: id,
                    by: current,
                });
                return;
            }
            if current < id {
                events.push(GateEvent::Abandoned {
                    checkpoint: current,
                    by: id,
                });
                self.settled = current.0;
                self.forget_alignment();
            }
        }
        let overtakes_from_ms = barrier.overtakes_from_ms.filter(|from| *from <= now_ms);
        let is_caught_up = barrier.is_caught_up;
        let alignment = self.alignment.get_or_insert(Alignment {
            barrier,
            arrived: 0,
            started_ms: now_ms,
            in_flight: None,
        });
        alignment.barrier.is_caught_up &= is_caught_up;
        // One that was let go ahead by a subtask in front takes those with it that still wait here.
        if overtakes_from_ms.is_some() {
            alignment.barrier.overtakes_from_ms = overtakes_from_ms;
        }
        self.snapshot_if_due(now_ms, events);
        self.arrive(channel, now_ms, events);
    }

    /// Requests the snapshot before the last barrier has arrived. It includes the held batches that precede a barrier.
    fn snapshot_unaligned(&mut self, now_ms: i64, events: &mut Vec<GateEvent>) {
        let Some(alignment) = &mut self.alignment else {
            return;
        };
        let overtaken = |channel: &Channel| {
            let held = channel.held.iter().filter(|_| !channel.arrived);
            held.filter_map(|element| match element {
                Element::Batch(batch) => Some(batch.clone()),
                _ => None,
            })
            .collect()
        };
        alignment.in_flight = Some(InFlight {
            restored: self.restored.iter().cloned().collect(),
            channels: self.channels.iter().map(overtaken).collect(),
        });
        events.push(GateEvent::Barrier {
            barrier: alignment.barrier.clone(),
            alignment_ms: since(alignment.started_ms, now_ms),
            overtakes: true,
        });
    }

    fn arrive(&mut self, channel: usize, now_ms: i64, events: &mut Vec<GateEvent>) {
        let Some(alignment) = &mut self.alignment else {
            return;
        };
        if let Some(state) = self.channels.get_mut(channel) {
            alignment.arrived += usize::from(!state.arrived);
            state.arrived = true;
        }
        if alignment.arrived < self.channels.len() {
            return;
        }
        let alignment_ms = since(alignment.started_ms, now_ms);
        let (barrier, in_flight) = (alignment.barrier.clone(), alignment.in_flight.take());
        self.settled = barrier.checkpoint.0;
        self.forget_alignment();
        events.push(match in_flight {
            Some(in_flight) => GateEvent::InFlight {
                checkpoint: barrier.checkpoint,
                in_flight,
                alignment_ms,
            },
            None => GateEvent::Barrier {
                barrier,
                alignment_ms,
                overtakes: false,
            },
        });
    }

    /// The minimum over the channels that count: not idle, not at their end, and not behind what was already forwarded (a channel that
    /// was idle and comes back late has to catch up first, as in Flink).
    fn advance(&mut self, events: &mut Vec<GateEvent>) {
        if self.early_rows.is_some() {
            return;
        }
        let next = if self.open().next().is_none() {
            Some(i64::MAX)
        } else if self.open().all(|c| c.idle) {
            // Nobody holds it back: what any had reached counts, also of those that have ended since. Others may have forwarded that,
            // and rows that wait for it here would be late where they go.
            let timed = self.channels.iter().filter(|c| c.is_timed);
            timed.map(|c| c.reached).max()
        } else {
            self.open()
                .filter(|c| !c.idle && c.watermark >= self.watermark)
                .map(|c| c.watermark)
                .min()
        };
        if let Some(next) = next.filter(|next| *next > self.watermark) {
            self.watermark = next;
            self.idle = false;
            events.push(GateEvent::Watermark(next));
        }
        let all_idle = self.open().next().is_some() && self.open().all(|c| c.idle);
        if all_idle && !self.idle {
            self.idle = true;
            events.push(GateEvent::Idle);
        }
    }

    fn reactivated(&mut self, events: &mut Vec<GateEvent>) {
        if self.idle && self.open().any(|c| !c.idle) {
            self.idle = false;
            events.push(GateEvent::Active);
        }
    }
}

fn since(started_ms: i64, now_ms: i64) -> u64 {
    u64::try_from(now_ms - started_ms).unwrap_or(0)
}

#[cfg(test)]
#[path = "gate_tests.rs"]
mod tests;
