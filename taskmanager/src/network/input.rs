//! The input channels of a subtask with the gate behind them: which element is next, and which barriers go ahead of their turn.

use std::sync::Arc;

use weir_common::limits::BATCH_ROWS;
use weir_dataflow::{Batch, Element, Result, Waves};

use crate::network::channel::ChannelReceiver;
use crate::network::gate::{Gate, GateEvent};
use crate::network::parcel::Parcel;

/// Larger batches are not worth copying in order to merge them.
const SMALL_ROWS: usize = BATCH_ROWS / 8;
/// The size up to which small batches are merged.
const MERGED_BYTES: usize = 1 << 20;

/// Who is on the other end of an input channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChannelId {
    /// Input of the first operator that it feeds.
    pub input: usize,
    pub edge: u32,
    /// The producing subtask.
    pub source: u32,
}

/// An input channel that is not read yet.
#[derive(Debug)]
pub struct InputChannel {
    pub id: ChannelId,
    pub receiver: ChannelReceiver,
}

pub struct ChannelInput {
    gate: Gate,
    receivers: Vec<ChannelReceiver>,
    ids: Arc<[ChannelId]>,
    /// Whose turn it is.
    next: usize,
}

impl ChannelInput {
    /// `restored`: batches that were in flight when the snapshot was taken, each with its input; they come first.
    pub fn new(channels: Vec<InputChannel>, restored: Vec<(usize, Batch)>) -> Self {
        let (ids, receivers): (Vec<_>, Vec<_>) =
            channels.into_iter().map(|c| (c.id, c.receiver)).unzip();
        Self {
            gate: Gate::new(ids.iter().map(|id| id.input), restored),
            receivers,
            ids: ids.into(),
            next: 0,
        }
    }

    /// In the order of the gate's channels.
    pub fn ids(&self) -> Arc<[ChannelId]> {
        Arc::clone(&self.ids)
    }

    /// The gate, to be told of checkpoints that are given up.
    pub fn gate(&mut self) -> &mut Gate {
        &mut self.gate
    }

    /// See [`Gate::is_aligning`].
    pub fn is_aligning(&self) -> bool {
        self.gate.is_aligning()
    }

    /// See [`Gate::is_loaded`].
    pub fn is_loaded(&self) -> bool {
        self.gate.is_loaded()
    }

    /// See [`Gate::waves`].
    pub fn waves(&self) -> Waves {
        self.gate.waves()
    }

    /// Whether a barrier is due to overtake the rows in front of it.
    pub fn is_overtaken(&self, now_ms: i64) -> bool {
        self.gate.is_due(now_ms) || self.receivers.iter().any(|r| r.is_overtaken(now_ms))
    }

    /// Lets barriers that are due overtake the rows in front of them, whether or not the subtask can take rows.
    pub fn overtake(&mut self, now_ms: i64, events: &mut Vec<GateEvent>) {
        for (channel, receiver) in self.receivers.iter_mut().enumerate() {
            while receiver.is_overtaken(now_ms) {
                // The rest of the line, with the barrier, has not come in yet.
                let Some(element) = receiver.take() else {
                    break;
                };
                self.gate.overtake(channel, element, now_ms, events);
            }
        }
        self.gate.snapshot_if_due(now_ms, events);
    }

    /// Takes the next element of a channel that may be read, the channels in turn. False: there is none.
    pub fn step(&mut self, now_ms: i64, events: &mut Vec<GateEvent>) -> Result<bool> {
        if self.gate.step_restored(events) {
            return Ok(true);
        }
        let count = self.receivers.len();
        for offset in 0..count {
            let channel = (self.next + offset) % count;
            let Some(receiver) = self.receivers.get_mut(channel) else {
                continue;
            };
            if self.gate.is_blocked(channel) {
                continue;
            }
            let mut held = self.gate.step_held(channel, now_ms, events)?;
            let mut was_watermark = false;
            if held.is_none()
                && let Some(element) = receiver.take()
            {
                held = Some(matches!(element, Element::Batch(_)));
                was_watermark = matches!(element, Element::Watermark(_));
                self.gate.step(channel, element, now_ms, events)?;
            }
            let Some(was_batch) = held else {
                continue;
            };
            if was_batch {
                receiver.release_batch();
            }
            self.next = (channel + 1) % count;
            if was_watermark {
                self.merge_watermarks(now_ms, events)?;
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// All channels but the one that was read last, in turn.
    fn other_channels(&self) -> impl Iterator<Item = usize> + use<> {
        let count = self.receivers.len();
        (self.next..self.next + count - 1).map(move |channel| channel % count)
    }

    /// After a watermark, takes the watermarks that are next in the other channels, and keeps only the highest result. Otherwise each
    /// exchange would multiply the number of watermarks by the parallelism. The result is the same as if the slowest channel had been
    /// read last.
    fn merge_watermarks(&mut self, now_ms: i64, events: &mut Vec<GateEvent>) -> Result<()> {
        let is_next =
            |parcel: &Parcel| matches!(parcel.element, Element::Watermark(at) if at < i64::MAX);
        for channel in self.other_channels() {
            let receiver = &mut self.receivers[channel];
            if self.gate.is_flowing(channel)
                && receiver.peek().is_some_and(is_next)
                && let Some(element) = receiver.take()
            {
                let known = events.len();
                self.gate.step(channel, element, now_ms, events)?;
                if events.len() > known
                    && let [.., GateEvent::Watermark(_), GateEvent::Watermark(_)] = events[..]
                {
                    events.remove(events.len() - 2);
                }
            }
        }
        Ok(())
    }

    /// If [`Self::step`] has just produced a small batch, appends the small batches that are next in the other channels of its input.
    /// This undoes the splitting by a hash exchange. It waits for nothing, and passes no watermark or barrier.
    pub fn merge_small(&mut self, events: &mut [GateEvent]) -> Result<()> {
        let [GateEvent::Batch { input, batch }] = events else {
            return Ok(());
        };
        if batch.num_rows() > SMALL_ROWS {
            return Ok(());
        }
        let mut parcels = Vec::new();
        let (mut rows, mut bytes) = (batch.num_rows(), batch.data_bytes());
        for channel in self.other_channels() {
            let receiver = &mut self.receivers[channel];
            let Some(next) = receiver.peek() else {
                continue;
            };
            let (Element::Batch(other), Some(size)) = (&next.element, next.size(Batch::num_rows))
            else {
                continue;
            };
            if !self.gate.passes_batch(channel, *input)
                || size > SMALL_ROWS.min(BATCH_ROWS - rows)
                || other.data().schema_ref() != batch.data().schema_ref()
            {
                continue;
            }
            (rows, bytes) = (rows + size, bytes + next.bytes);
            if bytes > MERGED_BYTES {
                break;
            }
            parcels.extend(receiver.take_parcel());
            receiver.release_batch();
        }
        if !parcels.is_empty() {
            parcels.insert(0, Element::Batch(batch.clone()).into());
            *batch = Parcel::merge(parcels)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use weir_common::ids::CheckpointId;
    use weir_dataflow::testing::{batch, format_rows, schema};
    use weir_dataflow::{Barrier, SlotWaker, SnapshotTarget};

    use super::*;
    use crate::memory::exchange::ExchangeMemory;
    use crate::network::channel::local;

    fn rows(text: &str) -> Element {
        Element::Batch(batch(&schema(&[("a", DataType::Int64)]), text).unwrap())
    }

    /// What a subtask gets from channels, each given with its input.
    fn events(channels: Vec<(usize, Vec<Element>)>) -> Vec<String> {
        let channel = |(input, elements): (usize, Vec<Element>)| {
            let memory = ExchangeMemory::new(u64::MAX);
            let (sender, receiver) = local(SlotWaker::none(), SlotWaker::none(), memory);
            elements
                .into_iter()
                .for_each(|element| sender.send_ahead(element));
            let id = ChannelId {
                input,
                edge: 0,
                source: 0,
            };
            InputChannel { id, receiver }
        };
        let mut input = ChannelInput::new(channels.into_iter().map(channel).collect(), Vec::new());
        let (mut seen, mut events) = (Vec::new(), Vec::new());
        while input.step(0, &mut events).unwrap() {
            input.merge_small(&mut events).unwrap();
            seen.extend(events.drain(..).map(|event| match event {
                GateEvent::Batch { batch, .. } => format_rows(&batch).unwrap().join(", "),
                GateEvent::Barrier { .. } => "barrier".to_owned(),
                other => format!("{other:?}"),
            }));
        }
        seen
    }

    #[test]
    fn small_batches_of_one_input_are_merged() {
        let seen = events(vec![
            (0, vec![rows("1"), Element::Watermark(5), rows("5")]),
            (1, vec![rows("2")]),
            (0, vec![rows("-D 3\n4"), Element::Watermark(5)]),
        ]);
        assert_eq!(seen, ["+I 1, -D 3, +I 4", "+I 2", "+I 5"]);
        let large = "7\n".repeat(SMALL_ROWS + 1);
        assert_eq!(
            events(vec![(0, vec![rows("1")]), (0, vec![rows(&large)])]).len(),
            2
        );
    }

    #[test]
    fn waiting_watermarks_are_merged_but_pass_no_rows() {
        let at = Element::Watermark;
        let seen = events(vec![
            (0, vec![at(1), at(4), rows("1"), at(7)]),
            (0, vec![at(2), at(5), rows("2"), at(8)]),
            (0, vec![at(3), at(6), rows("3"), at(9)]),
        ]);
        let expected = ["Watermark(1)", "Watermark(4)", "+I 3, +I 1, +I 2"];
        assert_eq!(seen[..3], expected);
        assert_eq!(seen[3..], ["Watermark(7)"]);
    }

    #[test]
    fn every_watermark_of_the_only_active_channel_is_kept() {
        let at = Element::Watermark;
        let seen = events(vec![
            (0, vec![at(i64::MAX)]),
            (0, vec![at(1), at(2), at(3)]),
        ]);
        assert_eq!(seen, ["Watermark(1)", "Watermark(2)", "Watermark(3)"]);
    }

    #[test]
    fn no_batch_is_merged_across_a_barrier() {
        let barrier = || {
            Element::Barrier(Barrier {
                checkpoint: CheckpointId(1),
                timestamp_ms: 0,
                target: SnapshotTarget::Checkpoint,
                stop_sources: false,
                drain: false,
                is_caught_up: false,
                audit: None,
                role: Default::default(),
                overtakes_from_ms: None,
            })
        };
        let seen = events(vec![
            (0, vec![rows("1"), rows("2"), barrier(), rows("4")]),
            (0, vec![barrier(), rows("3")]),
        ]);
        assert_eq!(seen, ["+I 1", "+I 2", "barrier", "+I 3, +I 4"]);
    }
}
