//! The slot's side of a table with a history: passes on the rows of the archive, and then those of the stream that follow them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::{BooleanArray, RecordBatch};
use bytes::Bytes;
use weir_connectors_api::history::{POSITION, TIME};
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Batch, Error, Result, SourceEvent, SourceReader};

use super::columns::{KeyColumns, Keys};
use super::gap::Gap;
use super::load::{Event, Load};
use super::sorter::positions;
use super::state::State;
use super::supply::Sequel;
use super::table::Table;
use super::{Log, Position, Positions};
use crate::io_thread::{Produced, Producer};
use crate::portions::Portions;

/// The number of the history's first split. Those of the stream are lower.
const FIRST_SPLIT: u32 = 1 << 31;
const QUEUE: usize = 2;
const BATCH_BYTES: usize = 1 << 20;

pub(super) fn open(mut table: Table) -> Result<Box<dyn SourceReader>> {
    let context = &table.context;
    let restored = State::read(&context.restored)?;
    let is_loading = context.restored.is_empty();
    if is_loading && !replays_history(&table)? {
        return table.open_stream(table.context.clone());
    }
    let is_by_time = table.is_by_time();
    let mut state = restored.unwrap_or(State {
        is_loading,
        is_by_time,
        ..State::default()
    });
    if state.is_by_time != is_by_time {
        if !state.is_finished() {
            let cause = format!(
                "it cannot change between '{POSITION}' and '{TIME}' until it has caught up with the stream; undo that, or start without state"
            );
            return Err(Error::Restore(table.refusal(cause)));
        }
        state = State {
            is_by_time,
            only_reader: state.only_reader,
            ..State::default()
        };
    }
    if state.is_loading {
        // Before a rescale, other subtasks may have switched. Their partitions hold the watermark back like the rest.
        state.next.extend(table.positions(&context.restored)?);
    }
    let job = Some((context.info.job.to_string(), context.info.parallelism));
    state.only_reader = job
        .clone()
        .filter(|_| !table.is_dense() && (!state.is_finished() || state.only_reader == job));
    if state.only_reader.is_some() {
        if context.info.subtask > 0 {
            let columns = decode_schema(&table.spec.table_schema)?;
            let (connectors, spec) = (table.connectors, &table.spec);
            let description =
                connectors.describe_source(&spec.connector, &spec.options, &columns, &[])?;
            return Ok(Box::new(Idle {
                is_bounded: description.bounded,
                is_replay: context.replay.is_some(),
            }));
        }
        table.context.info.parallelism = 1;
    }
    for positions in [&mut state.first, &mut state.next] {
        positions.retain(|split, _| table.owns(split));
    }
    Ok(Box::new(HistoryReader::open(Arc::new(table), state)?))
}

/// False for a replay that needs only the stream.
fn replays_history(table: &Table) -> Result<bool> {
    let Some(replay) = &table.context.replay else {
        return Ok(true);
    };
    // Only offsets tell which rows of the archive an application without a history has read.
    let knows_origin = table
        .recorded()?
        .is_some_and(|state| !state.first.is_empty())
        || (table.is_dense() && replay.first_positions.is_some());
    Ok(replay.not_before_ms.is_none() && (knows_origin || !replay.repeats_input))
}

/// A subtask that has no part of the table.
pub struct Idle {
    pub is_bounded: bool,
    pub is_replay: bool,
}

impl SourceReader for Idle {
    fn poll(&mut self) -> Result<SourceEvent> {
        Ok(if self.is_bounded {
            SourceEvent::EndOfData
        } else {
            SourceEvent::Pending
        })
    }

    fn snapshot(&mut self, _: u64) -> Result<Vec<Bytes>> {
        Ok(Vec::new())
    }

    fn has_caught_up(&self) -> bool {
        !self.is_replay
    }

    fn has_reached_limit(&self) -> bool {
        self.is_replay
    }
}

/// Rows of the archive that have not all been emitted.
struct Remainder {
    split: usize,
    rows: RecordBatch,
    portions: Portions,
    rows_max: usize,
}

struct HistoryReader {
    table: Arc<Table>,
    state: State,
    /// Enters the state with the first rows, because it applies only to those that follow the comparison.
    compared: Positions,
    load: Option<Producer<Event>>,
    preferred: Arc<AtomicUsize>,
    stream: Option<Box<dyn SourceReader>>,
    /// The history's splits have these names, which are unknown while the archive is being checked.
    names: Option<Vec<String>>,
    unstarted: std::ops::Range<u32>,
    /// The history's splits hold the watermark back until the stream has named its own.
    open: BTreeSet<u32>,
    backlogged: Vec<u32>,
    has_stream_splits: bool,
    /// Those that the stream has started. They end if it fails.
    stream_splits: std::ops::Range<u32>,
    remainder: Option<Remainder>,
    row_limit: usize,
}

impl HistoryReader {
    fn open(table: Arc<Table>, state: State) -> Result<Self> {
        let mut reader = Self {
            table,
            state,
            compared: Positions::new(),
            load: None,
            preferred: Arc::new(AtomicUsize::new(usize::MAX)),
            stream: None,
            names: Some(Vec::new()),
            unstarted: 0..0,
            open: BTreeSet::new(),
            backlogged: Vec::new(),
            has_stream_splits: false,
            stream_splits: 0..0,
            remainder: None,
            row_limit: usize::MAX,
        };
        if reader.state.is_loading {
            reader.start_load()?;
        } else {
            reader.stream = Some(reader.table.open_continuation(&reader.state)?);
        }
        Ok(reader)
    }

    fn start_load(&mut self) -> Result<()> {
        let (table, preferred) = (Arc::clone(&self.table), Arc::clone(&self.preferred));
        let state = self.state.clone();
        let waker = table.context.waker.clone();
        let work = move |outlet: &_| Load::new(&table, state, outlet)?.run(&preferred);
        self.load = Some(Producer::spawn("weir-history", QUEUE, waker, work)?);
        self.state.awaited.clear();
        (self.state.is_loading, self.names, self.has_stream_splits) = (true, None, false);
        Ok(())
    }

    /// Returns to the archive if the stream has failed because unread offsets have expired. It may block, as the job would fail otherwise.
    fn recover(&mut self, stream: &mut dyn SourceReader, error: Error) -> Result<()> {
        let table = &self.table;
        if !error.is_fatal() || !table.is_dense() || table.context.replay.is_some() {
            return Err(error);
        }
        let next = table.positions(&stream.snapshot(0)?)?;
        let has_expired = |log: &Log| {
            next.get(&log.split)
                .is_some_and(|next| Some(*next) < log.oldest)
        };
        if !table.logs().is_ok_and(|logs| logs.iter().any(has_expired)) {
            return Err(error);
        }
        self.state.next = next;
        self.return_to_archive(stream)
    }

    fn return_to_archive(&mut self, stream: &mut dyn SourceReader) -> Result<()> {
        tracing::warn!(
            table = self.table.spec.table,
            "unread records have expired, so they are read from the history"
        );
        stream.close();
        self.start_load()
    }

    /// Takes awaited rows that the stream has not delivered. Returns whether the archive is to be asked for them.
    fn miss(&self, missed: &Positions) -> Result<bool> {
        let table = &self.table;
        // An archive that has stopped growing would be read again and again if gaps are allowed.
        if !table.is_by_time() && table.replay().is_none() && !table.allows_gaps {
            return Ok(!missed.is_empty());
        }
        for (split, row) in missed {
            Gap::Overtaken(*row).report(table, split)?;
        }
        Ok(false)
    }

    fn stream(&self) -> Option<&dyn SourceReader> {
        self.stream.as_deref()
    }

    fn name(&self, split: usize) -> Option<&String> {
        self.names.as_ref()?.get(split)
    }

    fn finish(&mut self, split: u32) -> SourceEvent {
        self.open.remove(&split);
        self.backlogged.retain(|other| *other != split);
        SourceEvent::SplitFinished(split)
    }

    /// `None` if there is nothing to tell yet.
    fn take(&mut self, event: Event) -> Result<Option<SourceEvent>> {
        match event {
            Event::Splits { splits, compared } => {
                self.compared = compared;
                let known = self.names.as_ref().map_or(0, Vec::len);
                self.unstarted = FIRST_SPLIT + known as u32..FIRST_SPLIT + splits.len() as u32;
                self.open.extend(self.unstarted.clone());
                self.backlogged.extend(self.unstarted.clone());
                let begun = splits
                    .iter()
                    .filter(|(name, _)| !self.state.next.contains_key(name));
                for (name, first) in begun.filter_map(|(name, first)| Some((name, (*first)?))) {
                    self.state.first.entry(name.clone()).or_insert(first);
                }
                self.names = Some(splits.into_iter().map(|(name, _)| name).collect());
            }
            Event::Rows(split, rows) => {
                let batch = self.table.batch(&rows.columns()[1..])?;
                let rows_max = batch.num_rows() * BATCH_BYTES / batch.data_bytes().max(1);
                self.open.insert(FIRST_SPLIT + split as u32);
                self.remainder = Some(Remainder {
                    split,
                    rows,
                    portions: Portions::new(batch, None),
                    rows_max,
                });
            }
            Event::Exhausted(split, Sequel::Nothing) => {
                return Ok(Some(self.finish(FIRST_SPLIT + split as u32)));
            }
            Event::Exhausted(split, Sequel::Unknown) => self
                .backlogged
                .retain(|other| *other != FIRST_SPLIT + split as u32),
            Event::Exhausted(_, Sequel::Backlog) => {}
            Event::Switch { next, awaited } => {
                tracing::info!(
                    table = self.table.spec.table,
                    ?next,
                    "switching from the history to the stream"
                );
                self.state.next.extend(next);
                self.state.awaited = awaited;
                self.state.compared.append(&mut self.compared);
                let mut stream = self.table.open_continuation(&self.state)?;
                stream.limit_rows(self.row_limit);
                (self.stream, self.load) = (Some(stream), None);
            }
        }
        Ok(None)
    }

    fn next_portion(&mut self, mut remainder: Remainder) -> Result<SourceEvent> {
        let positions = positions(&remainder.rows);
        let portion = remainder
            .portions
            .take(self.row_limit.min(remainder.rows_max), |row| positions[row])?;
        let next = positions[portion.cut_after.unwrap_or(positions.len() - 1)] + Position::ONE;
        self.state.compared.append(&mut self.compared);
        self.state
            .next
            .extend(self.name(remainder.split).cloned().map(|name| (name, next)));
        let split = FIRST_SPLIT + remainder.split as u32;
        self.remainder = portion.cut_after.map(|_| remainder);
        Ok(event(split, portion.batch))
    }

    /// `None` if the stream has lost rows that the archive may have.
    fn poll_stream(&mut self, stream: &mut dyn SourceReader) -> Result<Option<SourceEvent>> {
        if let Some(split) = self.open.first().filter(|_| self.has_stream_splits) {
            return Ok(Some(self.finish(*split)));
        }
        let polled = self.table.poll(stream)?;
        if self.state.is_loading && !stream.is_discovering() {
            self.state.is_loading = false;
            if self.table.is_dense() {
                self.state.forget_emitted();
            }
        }
        self.has_stream_splits |=
            !self.state.is_loading && !matches!(polled, SourceEvent::SplitStarted(_));
        match polled {
            SourceEvent::Batch { split, batch } => {
                return Ok(self.unseen(batch)?.map(|batch| event(split, batch)));
            }
            SourceEvent::Pending if self.has_stream_splits && !self.open.is_empty() => {
                return self.poll_stream(stream);
            }
            SourceEvent::Pending if !stream.has_caught_up() && !stream.has_reached_limit() => {}
            SourceEvent::Pending | SourceEvent::EndOfData => {
                if self.miss(&self.state.awaited)? {
                    return Ok(None);
                }
                self.state.forget_emitted();
            }
            SourceEvent::SplitStarted(split) => {
                self.stream_splits.end = self.stream_splits.end.max(split + 1)
            }
            _ => {}
        }
        Ok(Some(polled))
    }

    /// The rows that the history has not emitted, without the columns that tell that. `None` as for [`Self::poll_stream`].
    fn unseen(&mut self, mut batch: Batch) -> Result<Option<Batch>> {
        if !self.state.next.is_empty() {
            let keys = KeyColumns::of_stream().of(batch.data())?;
            let missed = self.state.take_awaited(&keys);
            if self.miss(&missed)? {
                return Ok(None);
            }
            batch = batch.filter(&self.are_new(&batch, &keys)?)?;
            self.state.follow(&keys);
        }
        self.table.batch(batch.data().columns()).map(Some)
    }

    fn are_new(&self, batch: &Batch, keys: &Keys) -> Result<BooleanArray> {
        let table = &self.table;
        let times = table
            .is_by_time()
            .then(|| table.archive_keys.of(batch.data()));
        let times = times.transpose()?.map(|times| times.positions);
        let mut times = times.iter().flatten();
        let is_new = keys.rows().map(|(split, position)| {
            !self
                .state
                .has_emitted(split, position, times.next().flatten())
        });
        Ok(BooleanArray::from(Vec::from_iter(is_new)))
    }
}

/// Without rows, it keeps the split from turning idle.
fn event(split: u32, batch: Batch) -> SourceEvent {
    if batch.num_rows() == 0 {
        SourceEvent::SplitStarted(split)
    } else {
        SourceEvent::Batch { split, batch }
    }
}

impl SourceReader for HistoryReader {
    fn poll(&mut self) -> Result<SourceEvent> {
        loop {
            if let Some(split) = self.unstarted.next() {
                return Ok(SourceEvent::SplitStarted(split));
            }
            if let Some(remainder) = self.remainder.take() {
                return self.next_portion(remainder);
            }
            if let Some(mut stream) = self.stream.take() {
                match self.poll_stream(stream.as_mut()) {
                    Ok(Some(event)) => {
                        self.stream = Some(stream);
                        return Ok(event);
                    }
                    Ok(None) => self.return_to_archive(stream.as_mut())?,
                    Err(error) => self.recover(stream.as_mut(), error)?,
                }
            }
            if let Some(split) = self.stream_splits.next_back() {
                return Ok(SourceEvent::SplitFinished(split));
            }
            let Some(Produced::Item(event)) = self.load.as_mut().map(Producer::poll).transpose()?
            else {
                return Ok(SourceEvent::Pending);
            };
            if let Some(event) = self.take(event)? {
                return Ok(event);
            }
        }
    }

    fn limit_rows(&mut self, rows: usize) {
        self.row_limit = rows;
        self.stream
            .iter_mut()
            .for_each(|stream| stream.limit_rows(rows));
    }

    fn prefer_split(&mut self, split: u32) {
        self.preferred
            .store(split.wrapping_sub(FIRST_SPLIT) as usize, Ordering::Relaxed);
    }

    fn has_remainder(&self) -> bool {
        self.remainder.is_some() || self.stream().is_some_and(SourceReader::has_remainder)
    }

    fn snapshot(&mut self, checkpoint_id: u64) -> Result<Vec<Bytes>> {
        let mut items = match self.stream.as_mut().filter(|_| !self.state.is_loading) {
            Some(stream) => stream.snapshot(checkpoint_id)?,
            None => Vec::new(),
        };
        items.push(self.state.item()?);
        Ok(items)
    }

    fn checkpoint_completed(&mut self, checkpoint_id: u64) -> Result<()> {
        self.stream
            .iter_mut()
            .try_for_each(|stream| stream.checkpoint_completed(checkpoint_id))
    }

    fn is_discovering(&self) -> bool {
        let of_stream = self.stream().map(SourceReader::is_discovering);
        self.names.is_none() || of_stream.unwrap_or(self.open.is_empty())
    }

    fn has_queued_splits(&self) -> bool {
        self.names.is_none() || (self.open.is_empty() && self.state.is_loading)
    }

    fn split_name(&self, split: u32) -> Option<String> {
        let Some(own) = split.checked_sub(FIRST_SPLIT) else {
            return self.stream.as_ref()?.split_name(split);
        };
        let history = format!("history '{}'", self.table.archive.table);
        let name = self.name(own as usize).filter(|name| !name.is_empty());
        Some(name.map_or(history.clone(), |name| {
            format!("{history}, {} {name}", self.table.stream.terms[0])
        }))
    }

    fn split_count(&self) -> Option<usize> {
        self.stream.as_ref()?.split_count()
    }

    fn pending_records(&self) -> Option<u64> {
        self.stream.as_ref()?.pending_records()
    }

    fn behind_ms(&self) -> Option<u64> {
        self.stream.as_ref()?.behind_ms()
    }

    fn outage(&self) -> Option<String> {
        self.stream.as_ref()?.outage()
    }

    fn backlogged_splits(&self) -> &[u32] {
        let stream = self.stream.as_ref().filter(|_| self.open.is_empty());
        stream.map_or(&self.backlogged, |stream| stream.backlogged_splits())
    }

    fn has_caught_up(&self) -> bool {
        self.stream().is_some_and(SourceReader::has_caught_up)
    }

    fn has_reached_limit(&self) -> bool {
        self.stream().is_some_and(SourceReader::has_reached_limit)
    }

    fn close(&mut self) {
        self.load = None;
        self.stream.iter_mut().for_each(|stream| stream.close());
    }

    fn hand_over(&mut self) {
        self.load = None;
        self.stream.iter_mut().for_each(|stream| stream.hand_over());
    }
}
