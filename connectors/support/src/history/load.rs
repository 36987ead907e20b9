//! The thread that sorts an archive, and hands over its rows until the stream can continue them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arrow::array::{Array as _, ArrayRef, BooleanArray, RecordBatch, new_null_array};
use arrow::compute::filter_record_batch;
use crossbeam_utils::sync::Parker;
use weir_connectors_api::history::DEDUPLICATE;
use weir_connectors_api::replay::RECORD_TIME_COLUMN;
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::{Batch, Error, Result, SlotWaker, SourceEvent, SourceReader};
use weir_proto::v1;
use weir_proto::v1::source_replay::Start;

use super::columns::{column, refuse_nulls};
use super::sorter::{Sorter, distinct, positions};
use super::switch::{Gap, Split};
use super::table::Table;
use super::{Log, Position, Positions};
use crate::io_thread::Outlet;
use crate::missing_input::MissingInput;

const NAP: Duration = Duration::from_millis(50);
/// More than a stream ever has. A wrong column must not fill the memory.
const SPLITS_MAX: usize = 1 << 20;

pub(super) enum Event {
    /// The archive is sorted, or there may be further splits. The other events name these splits by their index. Each has the position at which its input begins.
    Splits(Vec<(String, Option<Position>)>),
    /// With the columns of the sorter, and the position that follows them.
    Rows(usize, RecordBatch, Position),
    /// The stream may have more of the split, and until then it holds the watermark back. It cannot turn idle if that is certain.
    Exhausted {
        split: usize,
        has_backlog: bool,
    },
    Finished(usize),
    /// The stream continues at these positions.
    Switch(Positions),
}

pub(super) struct Load<'a> {
    table: &'a Table,
    outlet: &'a Outlet<Event>,
    splits: Vec<Split>,
    /// By name. `None` for a split of another subtask.
    numbers: BTreeMap<String, Option<usize>>,
    /// Where an earlier attempt has stopped.
    restored: Positions,
    /// In a replay: where the application's input began.
    origins: Positions,
    /// In a replay: where it ends.
    limits: Option<Positions>,
    sorter: Sorter,
    /// The sorter has all columns of the archive, and not only those that the query reads.
    is_whole: bool,
}

impl<'a> Load<'a> {
    pub fn new(table: &'a Table, restored: Positions, outlet: &'a Outlet<Event>) -> Result<Self> {
        let positions = |positions: &v1::SourcePositions| table.positions(&positions.items);
        let replay = table.replay().filter(|_| !table.is_by_time());
        let first = replay.and_then(|replay| replay.first_positions.as_ref());
        let limits = replay.and_then(|replay| replay.limit.as_ref());
        let limits = limits.map(positions).transpose()?;
        let mut origins = Positions::new();
        if let Some((first, limits)) = first.zip(limits.as_ref()).filter(|_| table.is_dense()) {
            // A partition that has appeared later was read from its beginning.
            origins.extend(limits.keys().map(|name| (name.clone(), Position::ZERO)));
            origins.extend(positions(first)?);
        }
        origins.extend(table.recorded()?.unwrap_or_default().first);
        Ok(Self {
            table,
            outlet,
            splits: Vec::new(),
            numbers: BTreeMap::new(),
            restored,
            origins,
            limits,
            sorter: Sorter::new(table.context.buffer_bytes.clamp(8 << 20, 64 << 20))?,
            is_whole: false,
        })
    }

    pub fn run(mut self, preferred: &AtomicUsize) -> Result<()> {
        self.look_at_stream()?;
        for name in self.restored.clone().keys() {
            self.number(name);
        }
        let needs_archive =
            |split: &Split| !split.is_dense || split.is_compacted() || !split.can_switch();
        if self.splits.iter().any(needs_archive) {
            self.sort()?;
            self.check_origins()?;
        }
        let mut unfinished = BTreeSet::from_iter(0..self.splits.len());
        loop {
            self.check_gaps()?;
            let start = |split: &Split| (split.name.clone(), split.first());
            self.outlet
                .send(Event::Splits(self.splits.iter().map(start).collect()))?;
            if !self.emit(unfinished, preferred)? {
                break;
            }
            // Records have expired meanwhile, and the archive may have grown.
            self.look_at_stream()?;
            if self.gaps().next().is_some() && !self.table.allows_gaps {
                self.sort()?;
            }
            unfinished = (0..self.splits.len())
                .filter(|split| !self.splits[*split].can_switch())
                .collect();
        }
        let next = |split: &Split| {
            let next = split.next.or(split.oldest().filter(|_| split.is_dense))?;
            Some((split.name.clone(), next))
        };
        self.outlet
            .send(Event::Switch(self.splits.iter().filter_map(next).collect()))
    }

    /// The number of a split that this subtask has to load.
    fn number(&mut self, name: &str) -> Option<usize> {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        let number = self.table.owns(name).then_some(self.splits.len());
        self.numbers.insert(name.to_owned(), number);
        let replay = self.table.replay().filter(|replay| replay.repeats_input);
        let origin = replay.and(self.origins.get(name));
        let limits = self.limits.as_ref();
        self.splits.extend(number.map(|_| Split {
            name: name.to_owned(),
            next: self.restored.get(name).or(origin).copied(),
            limit: limits.map(|limits| limits.get(name).copied().unwrap_or_default()),
            is_dense: self.table.is_dense(),
            ..Split::default()
        }));
        number
    }

    fn look_at_stream(&mut self) -> Result<()> {
        let mut logs = self.table.logs()?;
        if self.table.is_by_time() {
            let times = self.first_times()?.into_iter();
            let is_whole = logs.iter().all(|log| log.is_whole);
            // A split that begins later may have lost records.
            let oldest = if is_whole { times.min() } else { times.max() };
            logs = vec![Log {
                oldest,
                is_whole,
                ..Log::default()
            }];
        }
        // All records that a split without any has got since are new.
        for split in &mut self.splits {
            split.log.take_if(|log| log.oldest.is_some());
        }
        for log in logs {
            if let Some(number) = self.number(&log.split) {
                self.splits[number].log.get_or_insert(log);
            }
        }
        Ok(())
    }

    /// The time of the first row in each of the stream's splits.
    fn first_times(&self) -> Result<Vec<Position>> {
        let (table, parker, mut times) = (self.table, Parker::new(), BTreeMap::new());
        let mut context = table.side_context(SlotWaker::new(parker.unparker().clone()));
        context.replay = Some(v1::SourceReplay {
            start: Start::Oldest.into(),
            accepts_missing_input: true,
            ..Default::default()
        });
        context.info.row_problems =
            RowProblems::default().with_dead_letters(v1::DeadLetters::DroppedAndFailed);
        let problems = context.info.row_problems.clone();
        let stream = table.open_stream(context)?;
        poll(stream, &parker, self.outlet, |reader, rows| {
            problems.take_dead_letters();
            if let Some((split, batch)) = rows {
                let keys = table.stream_keys().of(batch.data())?;
                if let Some(time) = keys.positions.iter().flatten().next() {
                    times.entry(split).or_insert(time);
                }
            }
            let mut backlogged = reader.backlogged_splits().iter();
            Ok(reader.is_discovering() || backlogged.any(|split| !times.contains_key(split)))
        })?;
        Ok(times.into_values().collect())
    }

    /// Reads the archive as it is now, and then looks at the stream.
    fn sort(&mut self) -> Result<()> {
        let (table, outlet, parker) = (self.table, self.outlet, Parker::new());
        tracing::info!(
            table = table.spec.table,
            history = table.archive.table,
            "sorting the history"
        );
        self.sorter = Sorter::new(self.sorter.budget_bytes)?;
        self.splits
            .iter_mut()
            .for_each(|split| split.archived = None);
        let reader = table.open_archive(SlotWaker::new(parker.unparker().clone()), self.is_whole);
        let read = reader.and_then(|reader| {
            poll(reader, &parker, outlet, |_, rows| {
                rows.map_or(Ok(()), |(_, batch)| self.add(batch.data()))
                    .map(|()| true)
            })
        });
        read.map_err(|error| match error {
            Error::Config(cause) => Error::Config(table.refusal(cause)),
            // The remedies of an ordinary source do not apply.
            Error::Data(cause) => {
                let cause = cause.split(". To s").next().unwrap_or_default();
                Error::Config(table.refusal(format!(
                    "{cause}. Correct the archive, or set its format's 'ignore-parse-errors'"
                )))
            }
            other => other,
        })?;
        self.sorter.finish()?;
        self.look_at_stream()
    }

    fn add(&mut self, rows: &RecordBatch) -> Result<()> {
        let table = self.table;
        let keys = table.archive_keys.of(rows)?;
        refuse_nulls(&table.archive_keys.position, keys.positions.null_count())?;
        let is_new = |name: &&String| !table.is_by_time() && !self.numbers.contains_key(*name);
        for name in keys.names.iter().filter(is_new) {
            if table.is_dense()
                || !name.starts_with(table.stream.split_prefix)
                || self.numbers.len() > SPLITS_MAX
            {
                return Err(Error::Config(format!(
                    "it has rows of {} '{name}', which the stream does not have; check the order of the columns in 'scan.history.position'",
                    table.stream.terms[0]
                )));
            }
        }
        let numbers = Vec::from_iter(keys.names.iter().map(|name| self.number(name)));
        let mut kept = Vec::new();
        for (row, (name, &position)) in keys.splits.iter().zip(keys.positions.values()).enumerate()
        {
            let Some(number) = numbers[*name as usize] else {
                continue;
            };
            let split = &mut self.splits[number];
            let archived = split.archived.get_or_insert(position..position);
            *archived = archived.start.min(position)..archived.end.max(position + Position::ONE);
            kept.extend((split.next <= Some(position)).then_some((row, number)));
        }
        let read = &table.context.schema;
        let mut columns = vec![Arc::new(keys.positions) as ArrayRef];
        for field in read.fields() {
            columns.push(match field.name().as_str() {
                RECORD_TIME_COLUMN => new_null_array(field.data_type(), rows.num_rows()),
                name => column(rows, name)?.clone(),
            });
        }
        if self.is_whole {
            let all = rows.schema_ref().fields().iter().zip(rows.columns());
            let others = all.filter(|(field, _)| read.index_of(field.name()).is_err());
            columns.extend(others.map(|(_, values)| values.clone()));
        }
        let columns = columns.into_iter().map(|values| ("", values, true));
        self.sorter
            .add(RecordBatch::try_from_iter_with_nullable(columns)?, &kept)
    }

    /// A replay needs all that the application has read.
    fn check_origins(&self) -> Result<()> {
        let table = self.table;
        let splits = self.splits.iter();
        let first =
            BTreeMap::from_iter(splits.filter_map(|split| Some((&split.name, split.first()?))));
        for (name, origin) in self.origins.iter().filter(|(name, _)| table.owns(name)) {
            let is_lost = first.get(name).is_none_or(|first| first > origin);
            if let Some(replay) = table.replay().filter(|_| is_lost) {
                MissingInput::of(replay).report(format!(
                    "the application has read table '{}' from {} on, which neither the stream nor its history '{}' has",
                    table.spec.table, table.describe(name, *origin), table.archive.table
                ))?;
            }
        }
        Ok(())
    }

    fn gaps(&self) -> impl Iterator<Item = (&String, Gap)> {
        let is_current = self.splits.iter().any(Split::overlaps);
        self.splits
            .iter()
            .filter_map(move |split| Some((&split.name, split.gap(is_current)?)))
    }

    fn check_gaps(&self) -> Result<()> {
        let table = self.table;
        for split in &self.splits {
            if let Some(archived) = &split.archived
                && let Some(Log { end: Some(end), .. }) = split.log
                && archived.end > end
            {
                return Err(Error::Config(table.refusal(format!(
                    "it has {}, which is beyond the end of the stream. If it was written from another topic, use \
                     'scan.history.time' instead of 'scan.history.position'",
                    table.describe(&split.name, archived.end - Position::ONE)
                ))));
            }
        }
        self.gaps()
            .try_for_each(|(split, gap)| table.report(split, &gap))
    }

    /// Sends the wanted rows of these splits, and returns whether there were any.
    fn emit(&mut self, mut unfinished: BTreeSet<usize>, preferred: &AtomicUsize) -> Result<bool> {
        let mut has_emitted = false;
        // Without a watermark, the order of the names puts the parents of a shard first.
        let mut order = Vec::from_iter(unfinished.iter().copied());
        order.sort_by(|left, right| self.splits[*right].name.cmp(&self.splits[*left].name));
        while let Some(&lowest) = order.last() {
            let preferred = unfinished.get(&preferred.load(Ordering::Relaxed));
            let number = *preferred.unwrap_or(&lowest);
            if let Some(rows) = self.next_rows(number)? {
                has_emitted = true;
                self.outlet.send(rows)?;
                continue;
            }
            unfinished.remove(&number);
            order.retain(|other| *other != number);
            let split = &mut self.splits[number];
            // Past an accepted gap, or the markers before the stream's first record.
            if split.is_dense && split.next.is_some() {
                split.next = split.next.max(split.oldest());
            }
            let event = match &split.log {
                Some(log) if !log.has_parent => {
                    let has_backlog = log.oldest.is_some()
                        && log
                            .end
                            .is_none_or(|end| Some(end) > split.next.max(log.oldest));
                    Event::Exhausted {
                        split: number,
                        has_backlog,
                    }
                }
                _ => Event::Finished(number),
            };
            self.outlet.send(event)?;
        }
        Ok(has_emitted)
    }

    fn next_rows(&mut self, number: usize) -> Result<Option<Event>> {
        let (table, split) = (self.table, &mut self.splits[number]);
        let rows = self.sorter.first(number, split.wanted())?;
        let found = rows.as_ref().map_or(&[][..], positions);
        let first = found.first().copied().unwrap_or(split.wanted().end);
        if let Some(gap) = split.hole_before(first) {
            table.report(&split.name, &gap)?;
        }
        let count = split.consecutive(found);
        let Some(rows) = rows.filter(|_| count > 0) else {
            return Ok(None);
        };
        let next = positions(&rows)[count - 1] + Position::ONE;
        let mut rows = rows.slice(0, count);
        // An at-least-once writer repeats rows. Only the other columns tell those from the rows of one record, such as a JSON array.
        if table.deduplicates != Some(false)
            && let Some(unique) = distinct(&rows)?
        {
            if !std::mem::replace(&mut self.is_whole, true) {
                self.sort()?;
                self.check_gaps()?;
                return self.next_rows(number);
            }
            if table.deduplicates.is_none() {
                let place = table.describe(&split.name, positions(&rows)[0]);
                return Err(Error::Config(table.refusal(format!(
                    "it has equal rows at the same position, at or after {place}. Set '{DEDUPLICATE}' = 'true' if the archive is \
                     written at least once, or 'false' if they are the rows of one record, such as a JSON array"
                ))));
            }
            rows = unique;
        }
        split.next = Some(next);
        let name = table.record_split(&split.name);
        let skipped = table.spec.skipped_records.iter();
        let skipped = skipped.filter(|record| record.split == name);
        let skipped: Vec<Position> = skipped.flat_map(|record| record.offset.parse()).collect();
        if !skipped.is_empty() {
            let is_kept = positions(&rows)
                .iter()
                .map(|position| !skipped.contains(position));
            rows = filter_record_batch(&rows, &BooleanArray::from(Vec::from_iter(is_kept)))?;
        }
        Ok(Some(Event::Rows(number, rows, next)))
    }
}

/// Polls a reader until it ends, or `take` returns false. That is given the batches with their splits, and `None` when there is none.
fn poll(
    mut reader: Box<dyn SourceReader>,
    parker: &Parker,
    outlet: &Outlet<Event>,
    mut take: impl FnMut(&dyn SourceReader, Option<(u32, Batch)>) -> Result<bool>,
) -> Result<()> {
    let mut step = || {
        outlet.check()?;
        match reader.poll()? {
            SourceEvent::Batch { split, batch } => take(reader.as_ref(), Some((split, batch))),
            SourceEvent::EndOfData => Ok(false),
            SourceEvent::Pending => {
                parker.park_timeout(NAP);
                Ok(!reader.has_reached_limit() && take(reader.as_ref(), None)?)
            }
            _ => Ok(true),
        }
    };
    let ended = std::iter::repeat_with(&mut step).find(|more| !matches!(more, Ok(true)));
    reader.close();
    ended.transpose().map(drop)
}
