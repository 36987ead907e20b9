//! The input gate and the outputs of a hosted subtask, as Java's threads call them.
//!
//! Channels carry only Java's bytes and barriers. Watermarks and the end of the data are inside the
//! bytes, and a subtask may still send after it has reported its end. A channel to or from a native
//! subtask carries native elements instead, which are converted here.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use parking_lot::Mutex;
use weir_common::clock::Clock;
use weir_common::ids::CheckpointId;
use weir_dataflow::{Barrier, Batch, Element, Error, Result};
use weir_jvm::{Channels, Input};
use weir_proto::jvm::SubtaskMetrics;
use weir_proto::jvm::to_subtask::Kind as ToSubtask;

use super::bridge::{FromJava, ToJava};
use super::payload;
use super::signals::Signals;
use crate::network::gate::GateEvent;
use crate::network::input::{ChannelInput, InputChannel};
use crate::network::output::{ChannelOutput, ChannelSender};
use crate::runtime::meter::Meter;

/// Java may still be working on a checkpoint that was aborted, so several barriers are remembered.
const REMEMBERED_BARRIERS: usize = 128;
/// The bytes that a channel may hold at any throughput.
const MIN_BYTES: usize = 256;
/// Java's buffer, the chunk that waits for room and the chunk that is being read are in flight too, so they are kept smaller.
const CHUNKS_PER_ALLOWANCE: usize = 4;

/// The barriers that were handed to Java, which names them only by their checkpoint ID.
#[derive(Default)]
pub struct Barriers(Mutex<BTreeMap<CheckpointId, SeenBarrier>>);

#[derive(Clone)]
pub struct SeenBarrier {
    pub barrier: Barrier,
    pub alignment_ms: u64,
}

impl Barriers {
    /// Returns false if the barrier is known already.
    pub fn record(&self, barrier: Barrier, alignment_ms: u64) -> bool {
        let mut barriers = self.0.lock();
        if barriers.len() >= REMEMBERED_BARRIERS {
            barriers.pop_first();
        }
        let checkpoint = barrier.checkpoint;
        let seen = SeenBarrier {
            barrier,
            alignment_ms,
        };
        barriers.insert(checkpoint, seen).is_none()
    }

    pub fn get(&self, checkpoint: CheckpointId) -> Result<SeenBarrier> {
        self.0.lock().get(&checkpoint).cloned().ok_or_else(|| {
            Error::Internal(format!(
                "the subtask has not received the barrier of checkpoint {checkpoint}"
            ))
        })
    }
}

/// Told of a checkpoint that a newer barrier has overtaken during alignment, with the reason.
pub type OnAbandoned = Box<dyn Fn(CheckpointId, String) + Send + Sync>;

pub struct SubtaskChannels {
    inputs: Mutex<Inputs>,
    outputs: Mutex<Outputs>,
    context: ChannelContext,
}

pub struct ChannelContext {
    pub signals: Arc<Signals>,
    pub barriers: Arc<Barriers>,
    pub meter: Arc<Meter>,
    pub clock: Clock,
    pub on_abandoned: OnAbandoned,
}

struct Inputs {
    gate: ChannelInput,
    events: VecDeque<GateEvent>,
    /// Set if the only input is native.
    bridge: Option<ToJava>,
}

struct Outputs {
    /// By output, then by channel.
    channels: Vec<Vec<ChannelOutput>>,
    /// Set if output 0 is native. It has one channel then.
    bridge: Option<FromJava>,
    last_barrier: CheckpointId,
    /// Java was told to wait and needs `OutputAvailable`, or a barrier waits for room.
    is_blocked: bool,
}

impl Outputs {
    fn send(&mut self, output: u32, channel: u32, element: Element) -> Result<()> {
        let target = self.channel(output, channel)?;
        target.send(element)?;
        let is_waiting = target.is_waiting();
        self.is_blocked |= is_waiting;
        Ok(())
    }

    fn channel(&mut self, output: u32, channel: u32) -> Result<&mut ChannelOutput> {
        let channels = self.channels.get_mut(output as usize);
        let target = channels.and_then(|channels| channels.get_mut(channel as usize));
        target.ok_or_else(|| {
            Error::Internal(format!(
                "the subtask has no channel {channel} on output {output}"
            ))
        })
    }
}

impl SubtaskChannels {
    /// Java numbers the input channels in the order given.
    pub fn new(
        mut inputs: Vec<InputChannel>,
        outputs: Vec<Vec<ChannelSender>>,
        context: ChannelContext,
    ) -> Self {
        // The gate labels a batch with its input, and Java needs the channel.
        for (index, channel) in inputs.iter_mut().enumerate() {
            channel.id.input = index;
        }
        let output = |sender| ChannelOutput::new(sender, Batch::data_bytes, MIN_BYTES);
        let queued = |senders: Vec<_>| senders.into_iter().map(output).collect();
        Self {
            inputs: Mutex::new(Inputs {
                gate: ChannelInput::new(inputs, Vec::new()),
                events: VecDeque::new(),
                bridge: None,
            }),
            outputs: Mutex::new(Outputs {
                channels: outputs.into_iter().map(queued).collect(),
                bridge: None,
                last_barrier: CheckpointId(0),
                is_blocked: false,
            }),
            context,
        }
    }

    /// Declares that the input comes from a native subtask.
    pub fn bridge_input(&mut self) {
        self.inputs.get_mut().bridge = Some(ToJava::default());
    }

    /// Declares that output 0 goes to a native subtask.
    pub fn bridge_output(&mut self, schema: SchemaRef) {
        self.outputs.get_mut().bridge = Some(FromJava::new(schema));
    }

    /// To Java, a batch on a bridge is one record. Its rows are counted here instead.
    pub fn without_bridged_records(&self, mut metrics: SubtaskMetrics) -> SubtaskMetrics {
        if self.inputs.lock().bridge.is_some() {
            metrics.records_in = 0;
        }
        if self.outputs.lock().bridge.is_some() {
            metrics.records_out = 0;
        }
        metrics
    }

    /// Releases the channels that wait for the checkpoint's barrier.
    pub fn abort(&self, checkpoint: CheckpointId) {
        self.inputs.lock().gate.gate().abort(checkpoint);
        self.context.signals.wake();
    }

    /// Passes queued output on after a wake-up, also while Java's task thread is busy.
    pub fn resume_output(&self) -> Result<()> {
        self.drain(&mut self.outputs.lock()).map(drop)
    }

    /// Returns true if nothing waits any more. Otherwise a nudge follows when there is room.
    fn drain(&self, outputs: &mut Outputs) -> Result<bool> {
        if !outputs.is_blocked {
            return Ok(true);
        }
        // Raised first, so that room which is freed during the flush is not missed.
        self.context.signals.output.raise();
        let now_ms = self.context.clock.steady_ms();
        let mut done = true;
        for channel in outputs.channels.iter_mut().flatten() {
            done &= channel.flush(now_ms)?;
        }
        if done {
            outputs.is_blocked = false;
            self.context.signals.output.take();
            let mailbox = &self.context.signals.mailbox;
            mailbox.tell_subtask(ToSubtask::OutputAvailable(true));
        }
        Ok(done)
    }

    fn next_input(&self, inputs: &mut Inputs) -> Result<Option<Input>> {
        let now_ms = self.context.clock.steady_ms();
        let mut stepped = Vec::new();
        loop {
            while let Some(event) = inputs.events.pop_front() {
                if let Some(input) = self.translate(event, inputs.bridge.as_mut())? {
                    return Ok(Some(input));
                }
            }
            if !inputs.gate.step(now_ms, &mut stepped)? {
                return Ok(None);
            }
            inputs.events.extend(stepped.drain(..));
        }
    }

    fn translate(&self, event: GateEvent, bridge: Option<&mut ToJava>) -> Result<Option<Input>> {
        match event {
            GateEvent::Batch { input, batch } if bridge.is_none() => {
                let bytes = payload::from_batch(&batch)?;
                self.context.meter.count_in(0, bytes.len() as u64);
                let channel = input as u32;
                Ok(Some(Input::Data { channel, bytes }))
            }
            GateEvent::Barrier {
                barrier,
                alignment_ms,
                overtakes: false,
            } => {
                let checkpoint = barrier.checkpoint;
                self.context.barriers.record(barrier, alignment_ms);
                Ok(Some(Input::Barrier(checkpoint)))
            }
            GateEvent::Abandoned { checkpoint, by } => {
                let reason = format!(
                    "the barrier of checkpoint {by} arrived before barrier alignment completed"
                );
                (self.context.on_abandoned)(checkpoint, reason);
                Ok(None)
            }
            other => match bridge {
                Some(bridge) => self.convert(&other, bridge),
                None => Err(Error::Internal(format!(
                    "unexpected input of a hosted subtask: {other:?}"
                ))),
            },
        }
    }

    fn convert(&self, event: &GateEvent, bridge: &mut ToJava) -> Result<Option<Input>> {
        let bytes = Bytes::from(bridge.frames(event)?);
        if let GateEvent::Batch { batch, .. } = event {
            let rows = batch.num_rows() as u64;
            self.context.meter.count_in(rows, bytes.len() as u64);
        }
        Ok((!bytes.is_empty()).then_some(Input::Data { channel: 0, bytes }))
    }
}

impl Channels for SubtaskChannels {
    fn poll(&self) -> Result<Option<Input>> {
        let mut inputs = self.inputs.lock();
        if let Some(input) = self.next_input(&mut inputs)? {
            return Ok(Some(input));
        }
        // Input that arrives between the two looks would otherwise wake nobody.
        self.context.signals.input.raise();
        self.next_input(&mut inputs)
    }

    fn send(&self, output: u32, channel: u32, bytes: Vec<u8>) -> Result<bool> {
        self.context.meter.count_out(0, bytes.len() as u64);
        let mut outputs = self.outputs.lock();
        if let Some(bridge) = outputs.bridge.as_mut().filter(|_| output == 0) {
            for element in bridge.elements(&bytes)? {
                if let Element::Batch(batch) = &element {
                    self.context.meter.count_out(batch.num_rows() as u64, 0);
                }
                outputs.send(output, channel, element)?;
            }
        } else {
            outputs.send(output, channel, Element::Batch(payload::to_batch(bytes)?))?;
        }
        self.drain(&mut outputs)
    }

    fn chunk_bytes(&self, output: u32, channel: u32) -> Result<usize> {
        Ok(self.outputs.lock().channel(output, channel)?.allowance() / CHUNKS_PER_ALLOWANCE)
    }

    fn flush(&self) -> Result<bool> {
        self.drain(&mut self.outputs.lock())
    }

    fn barrier(&self, checkpoint: CheckpointId) -> Result<()> {
        let mut outputs = self.outputs.lock();
        if checkpoint <= outputs.last_barrier {
            return Ok(());
        }
        let barrier = self.context.barriers.get(checkpoint)?.barrier;
        outputs.last_barrier = checkpoint;
        let mut is_waiting = false;
        for channel in outputs.channels.iter_mut().flatten() {
            channel.send(Element::Barrier(barrier.clone()))?;
            is_waiting |= channel.is_waiting();
        }
        outputs.is_blocked |= is_waiting;
        let bridge = outputs.bridge.as_mut();
        if let Some(end) = bridge.and_then(|bridge| bridge.after_barrier(&barrier)) {
            outputs.send(0, 0, end)?;
        }
        self.drain(&mut outputs).map(drop)
    }
}

#[cfg(test)]
mod tests;
