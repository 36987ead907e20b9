//! The outgoing edges of a subtask. What finds no room waits in the subtask, in order, and the subtask takes no input until it is gone.
//!
//! A barrier that overtakes does not wait, and neither does what stands in front of it: it is sent without room, and the subtask takes no
//! input until the consumers have paid that back. So only consumers hold rows that belong to a snapshot.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use weir_common::clock::Clock;
use weir_dataflow::debloat::{MIN_ROWS, QueueLimit};
use weir_dataflow::row_problems::{DeadLetter, RowProblems};
use weir_dataflow::{BarrierRole, Batch, Element, Result};

use crate::network::channel::LocalSender;
use crate::network::exchange::send::RemoteSender;
use crate::network::gather::Gathered;
use crate::network::parcel::{Parcel, select};
use crate::network::partition::Partitioner;
use crate::network::tap::Tap;

/// Up to this average size, the parts of a batch are left for their consumers to copy.
const SMALL_PART_ROWS: usize = 512;

/// Producer's end of a channel.
pub enum ChannelSender {
    /// To a subtask of this process.
    Local(LocalSender),
    /// To another process.
    Remote(Box<RemoteSender>),
}

impl ChannelSender {
    fn try_send(&mut self, parcel: Parcel) -> Result<Option<Parcel>> {
        match self {
            Self::Local(sender) => Ok(sender.try_send(parcel)),
            Self::Remote(sender) => Ok(sender.try_send(parcel.into_element())?.map(Parcel::from)),
        }
    }

    /// Needs no room at the consumer; a stream that carries many channels may still have to be waited for.
    fn send_ahead(&mut self, parcel: Parcel) -> Result<Option<Parcel>> {
        match self {
            Self::Local(sender) => {
                sender.send_ahead(parcel);
                Ok(None)
            }
            Self::Remote(sender) => Ok(sender.send_ahead(parcel.into_element())?.map(Parcel::from)),
        }
    }

    fn queued_batches(&self) -> usize {
        match self {
            Self::Local(sender) => sender.queued_batches(),
            Self::Remote(sender) => sender.queued_batches(),
        }
    }

    fn await_progress(&self) {
        match self {
            Self::Local(sender) => sender.await_progress(),
            Self::Remote(sender) => sender.await_progress(),
        }
    }

    fn is_overdrawn(&self) -> bool {
        match self {
            Self::Local(sender) => sender.is_overdrawn(),
            Self::Remote(sender) => sender.is_overdrawn(),
        }
    }
}

/// A channel with the elements that wait for room in it.
pub struct ChannelOutput {
    sender: ChannelSender,
    pending: VecDeque<Parcel>,
    limit: QueueLimit,
    size_of: fn(&Batch) -> usize,
    /// Something was sent ahead and may not be paid back yet.
    overdrawn: bool,
}

impl ChannelOutput {
    /// The channel may hold `minimum`, in the unit of `size_of`, however slow its consumer is.
    pub fn new(sender: ChannelSender, size_of: fn(&Batch) -> usize, minimum: usize) -> Self {
        Self {
            sender,
            limit: QueueLimit::new(minimum),
            size_of,
            pending: VecDeque::new(),
            overdrawn: false,
        }
    }

    /// Something waits for room.
    pub fn is_waiting(&self) -> bool {
        self.overdrawn || !self.pending.is_empty()
    }

    pub fn send(&mut self, element: impl Into<Parcel>) -> Result<()> {
        let element = element.into();
        if !self.pending.is_empty() {
            self.pending.push_back(element);
            return Ok(());
        }
        if let Some(element) = self.offer(element, false)? {
            self.pending.push_back(element);
        }
        Ok(())
    }

    /// True when nothing waits and nothing is owed.
    pub fn flush(&mut self, now_ms: i64) -> Result<bool> {
        let mut ahead = self.ahead(now_ms);
        self.overdrawn |= ahead > 0;
        while let Some(element) = self.pending.pop_front() {
            if let Some(element) = self.offer(element, ahead > 0)? {
                self.pending.push_front(element);
                return Ok(false);
            }
            ahead = ahead.saturating_sub(1);
        }
        self.overdrawn = self.overdrawn
            && (self.sender.is_overdrawn() || self.waits_while(QueueLimit::is_exceeded));
        Ok(!self.overdrawn)
    }

    /// How much the channel may hold at its consumer's current throughput.
    pub fn allowance(&self) -> usize {
        self.limit.allowance()
    }

    /// Gives the element back if it has to wait.
    fn offer(&mut self, element: Parcel, is_ahead: bool) -> Result<Option<Parcel>> {
        let size = element.size(self.size_of);
        let refused = if is_ahead {
            self.sender.send_ahead(element)?
        } else if size.is_some_and(|size| self.waits_while(|limit| !limit.admits(size))) {
            Some(element)
        } else {
            self.sender.try_send(element)?
        };
        if let (Some(size), None) = (size, &refused) {
            self.limit.push(size);
        }
        Ok(refused)
    }

    /// Whether the channel `is_full`. If so, the consumer's next batch wakes the producer.
    fn waits_while(&mut self, is_full: impl Fn(&QueueLimit) -> bool) -> bool {
        let now_ms = Clock::System.steady_ms();
        let mut look = || {
            self.limit.observe(self.sender.queued_batches(), now_ms);
            is_full(&self.limit)
        };
        if !look() {
            return false;
        }
        self.sender.await_progress();
        look()
    }

    /// How many of the waiting elements go up to a barrier that overtakes.
    fn ahead(&self, now_ms: i64) -> usize {
        let last = self.pending.iter().rposition(
            |parcel| matches!(&parcel.element, Element::Barrier(b) if b.overtakes(now_ms)),
        );
        last.map_or(0, |position| position + 1)
    }
}

/// One outgoing edge.
pub struct EdgeOutput {
    partitioner: Partitioner,
    channels: Vec<ChannelOutput>,
    /// Set if the edge carries dead letters instead of rows.
    letter_schema: Option<SchemaRef>,
    gathers: bool,
    gathered: Gathered,
}

impl EdgeOutput {
    /// `channels` in the order of the target's subtasks.
    pub fn new(partitioner: Partitioner, channels: Vec<ChannelSender>) -> Self {
        let minimum = MIN_ROWS / channels.len().max(1);
        let output = |sender| ChannelOutput::new(sender, Batch::num_rows, minimum);
        let channels = channels.into_iter().map(output).collect();
        Self {
            gathers: partitioner.splits_batches(),
            partitioner,
            channels,
            letter_schema: None,
            gathered: Gathered::default(),
        }
    }

    /// Makes it the edge to the dead-letter table.
    #[must_use]
    pub fn of_dead_letters(self, schema: SchemaRef) -> Self {
        Self {
            letter_schema: Some(schema),
            ..self
        }
    }

    /// Makes it send each batch at once.
    #[must_use]
    pub fn unbuffered(self) -> Self {
        Self {
            gathers: false,
            ..self
        }
    }

    fn carries_rows(&self) -> bool {
        self.letter_schema.is_none()
    }

    fn gather(&mut self, batch: Batch) -> Result<()> {
        if !self.gathers {
            return self.send(batch);
        }
        let channels = self.channels.len();
        if !self.gathered.admits(&batch, channels) {
            self.release()?;
        }
        let allowance = self.channels.iter().map(ChannelOutput::allowance).sum();
        if self.gathered.push(batch, channels, allowance) {
            self.release()?;
        }
        Ok(())
    }

    fn release(&mut self) -> Result<()> {
        if let Some(batch) = self.gathered.take_rows()? {
            self.send(batch)?;
        }
        let watermark = self.gathered.watermark.take();
        watermark.map_or(Ok(()), |watermark| {
            self.broadcast(&Element::Watermark(watermark))
        })
    }

    fn broadcast(&mut self, element: &Element) -> Result<()> {
        self.channels
            .iter_mut()
            .try_for_each(|channel| channel.send(element.clone()))
    }

    fn send(&mut self, batch: Batch) -> Result<()> {
        let is_divided_finely = batch.num_rows() <= SMALL_PART_ROWS * self.channels.len();
        let mut whole = None;
        self.partitioner.split(&batch, &mut |channel, rows| {
            let Some(output) = self.channels.get_mut(channel) else {
                return Ok(());
            };
            let parcel = match (rows, &output.sender) {
                (Some(rows), ChannelSender::Local(sender)) if is_divided_finely => {
                    let reserve = || Arc::new(sender.memory().reserve(batch.data_bytes()));
                    Parcel::part(&batch, rows, Arc::clone(whole.get_or_insert_with(reserve)))
                }
                (rows, _) => Element::Batch(select(&batch, rows)?).into(),
            };
            output.send(parcel)
        })
    }
}

/// All outgoing edges.
#[derive(Default)]
pub struct Outputs {
    /// Sees the rows at every point of the chain.
    pub tap: Arc<Tap>,
    /// Set for a source, whose waiting rows then count as one batch that its last watermark follows.
    pub delays_watermarks: bool,
    edges: Vec<EdgeOutput>,
    /// Where the operators queue their dead letters.
    problems: Option<RowProblems>,
    /// Emitted, or taken by a sink, since the last call of [`Self::take_counts`].
    rows: u64,
    bytes: u64,
}

impl Outputs {
    pub fn new(edges: Vec<EdgeOutput>) -> Self {
        Self {
            edges,
            ..Self::default()
        }
    }

    /// Rows for every edge. Some may wait for [`Self::release`].
    pub fn emit(&mut self, batch: Batch) -> Result<()> {
        self.count(&batch);
        for edge in self.edges.iter_mut().filter(|edge| edge.carries_rows()) {
            edge.gather(batch.clone())?;
        }
        Ok(())
    }

    /// The letters are sent in every turn, and ahead of every barrier.
    pub fn take_dead_letters_from(&mut self, problems: &RowProblems) {
        self.problems = problems.has_dead_letter_table().then(|| problems.clone());
    }

    /// In a replay, a vertex whose rows reach no sink has no such edge.
    fn send_dead_letters(&mut self) -> Result<()> {
        let Some(problems) = &self.problems else {
            return Ok(());
        };
        let letters = problems.take_dead_letters();
        for edge in &mut self.edges {
            if let Some(schema) = &edge.letter_schema {
                for batch in DeadLetter::batches(&letters, schema)? {
                    edge.send(batch)?;
                }
            }
        }
        Ok(())
    }

    fn count(&mut self, batch: &Batch) {
        self.rows += batch.num_rows() as u64;
        self.bytes += batch.memory_bytes() as u64;
    }

    /// The chain's last operator takes these rows: behind a sink they go out of the job.
    pub fn reached_last(&mut self, batch: &Batch) {
        if !self.edges.iter().any(EdgeOutput::carries_rows) {
            self.count(batch);
        }
    }

    /// A watermark, barrier, or end for every channel.
    pub fn broadcast(&mut self, element: &Element) -> Result<()> {
        self.send_dead_letters()?;
        if matches!(element, Element::Barrier(barrier) if barrier.role == BarrierRole::Handover) {
            // Later letters are those of the heir.
            self.problems = None;
        }
        for edge in &mut self.edges {
            match element {
                Element::Watermark(watermark)
                    if self.delays_watermarks && !edge.gathered.is_empty() =>
                {
                    edge.gathered.watermark = Some(*watermark);
                }
                _ => edge.release().and_then(|()| edge.broadcast(element))?,
            }
        }
        Ok(())
    }

    /// Sends the rows that have waited long enough for more.
    pub fn tick(&mut self) -> Result<()> {
        for edge in &mut self.edges {
            if edge.gathered.tick(edge.channels.len()) {
                edge.release()?;
            }
        }
        Ok(())
    }

    /// Sends the rows that wait for more. Due whenever the subtask runs out of input.
    pub fn release(&mut self) -> Result<()> {
        self.edges.iter_mut().try_for_each(EdgeOutput::release)
    }

    /// Sends what waits, and ahead of its turn what stands in front of a barrier that overtakes. True when nothing waits any more.
    pub fn flush(&mut self, now_ms: i64) -> Result<bool> {
        self.send_dead_letters()?;
        let mut done = true;
        for channel in self.edges.iter_mut().flat_map(|edge| &mut edge.channels) {
            done &= !channel.is_waiting() || channel.flush(now_ms)?;
        }
        Ok(done)
    }

    /// Something waits for room.
    pub fn is_blocked(&self) -> bool {
        let mut channels = self.edges.iter().flat_map(|edge| &edge.channels);
        channels.any(ChannelOutput::is_waiting)
    }

    /// Rows and Arrow bytes that went out since the last call.
    pub fn take_counts(&mut self) -> (u64, u64) {
        (
            std::mem::take(&mut self.rows),
            std::mem::take(&mut self.bytes),
        )
    }
}
