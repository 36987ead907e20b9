//! The reader of a Kafka table: takes raw records from the fetcher and decodes them.

use std::collections::VecDeque;

use bytes::Bytes;
use weir_common::metric_names;
use weir_common::settings::ALLOW_CHANGED_SOURCES;
use weir_connectors_api::skipped_records::SkippedRecords;
use weir_connectors_api::{OptionReader, SourceContext};
use weir_connectors_formats::{DecodeProblems, Decoded, Layout, Skipping};
use weir_connectors_support::gaps::Gap;
use weir_connectors_support::history::link::{self, Previous};
use weir_connectors_support::portions::{Letters, Portion, Portions};
use weir_connectors_support::quiet::QuietPeriod;
use weir_connectors_support::start_positions::{self, StartPositions};
use weir_connectors_support::table_labels;
use weir_dataflow::row_problems::{Record, RowProblems};
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Batch, Deferred, Error, Result, SourceEvent, SourceReader};
use weir_proto::v1;

use super::decode::RecordDecoder;
use super::discovery::Discovery;
use super::fetcher::Fetcher;
use super::lag::Lag;
use super::metadata;
use super::options::SourceOptions;
use super::outbox::Fetched;
use super::partitions::Partitions;
use super::raw_records::{RawRecords, Wanted};
use super::record::RecordFormat;
use super::replay::Replay;
use super::reset::ResetPolicy;
use super::restored::Restored;
use super::schema_lookup::SchemaLookup;
use super::skipped_records::parse_split;
use super::split::Split;

/// Parts of several partitions are decoded together up to this size.
const MERGED_RECORDS: usize = 1024;
const MERGED_BYTES: usize = 256 << 10;
/// A backlog of records without rows, such as tombstones, must not hold up barriers.
const PARTS_PER_POLL: usize = 16;

/// Records whose rows have not all been emitted.
struct Remainder {
    records: RawRecords,
    rows: Portions,
    /// The index of each row's record, if the query reads links.
    linked: Vec<u32>,
}

/// Reads the partitions of one subtask.
pub struct KafkaSource {
    table: String,
    layout: Layout,
    decoder: RecordDecoder,
    fetcher: Fetcher,
    lookup: SchemaLookup,
    restored: Restored,
    start_positions: StartPositions<Vec<Split>>,
    /// By the number that events carry; finished ones stay, so that their state is kept.
    splits: Vec<Split>,
    backlogged: Vec<u32>,
    events: VecDeque<SourceEvent>,
    remainder: Option<Remainder>,
    /// Whether a batch may have rows of several partitions, because nothing depends on their origin.
    merges_splits: bool,
    reads_links: bool,
    /// Parts that could not be decoded together.
    unmerged: VecDeque<RawRecords>,
    row_limit: usize,
    is_discovered: bool,
    no_more_splits: bool,
    has_caught_up: bool,
    is_replay: bool,
    commits_offsets: bool,
    /// Offsets as of each snapshot, until its checkpoint is complete.
    snapshots: VecDeque<(u64, Vec<Split>)>,
    problems: DecodeProblems,
    skipping: Skipping,
    skipped_records: SkippedRecords,
    row_problems: RowProblems,
    lag: Lag,
}

impl KafkaSource {
    /// Starts the fetcher; what the broker says comes by [`SourceReader::poll`].
    pub fn open(
        reader: OptionReader<'_>,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Self> {
        let mut options = SourceOptions::read(&reader)?;
        options.check_group(&spec.connector)?;
        let layout = Layout::new(&context.schema);
        let table = decode_schema(&spec.table_schema)?;
        let mut format = RecordFormat::read(&reader, &table, &spec.primary_key)?;
        format.value = format.value.for_source(spec, &context);
        format.apply_tombstones(context.deletions);
        let decoder = RecordDecoder::new(&format, layout.physical(), &table)?;
        let schemas = format.schemas(&context.runtime);
        let wanted = Wanted {
            keys: decoder.reads_keys(),
            id_headers: schemas.id_headers(),
            ..metadata::wanted(&context.schema)
        };
        let lag = Lag::new(&context.info, &spec.table);
        let mut restored = Restored::read(&context.restored, &context.info)?;
        let read_replay = |replay| Replay::read(replay, &context.info, format.is_upsert);
        let replay = context.replay.as_ref().map(read_replay).transpose()?;
        if let Some(replay) = &replay {
            replay.tune(&mut options);
            if let Some(limit) = &replay.limit {
                restored.leave_out(limit);
            }
        }
        let quiet = QuietPeriod::of(spec, context.replay.as_ref());
        if let Some(quiet) = &quiet {
            // A new partition must be found before the clock passes its first records.
            options.discovery_interval = options.discovery_interval.min(quiet.required() / 2);
        }
        let commits_offsets = options.commits_offsets;
        let labels = table_labels(&context.info, &spec.table);
        let decode_errors = metrics::counter!(metric_names::DECODE_ERRORS, labels);
        let (resolver, start_positions) = start_positions::channel();
        let partitions = Partitions::new(
            &options,
            ResetPolicy::new(&options, spec, &context)?,
            replay.as_ref(),
            wanted,
            schemas.has_registry(),
            quiet,
            lag.clone(),
        );
        let discovery = Discovery {
            options,
            restored: restored.clone(),
            replay,
            subtask: context.info.subtask,
            parallelism: context.info.parallelism,
            // A sample does not know its job, and a backfill makes its own check.
            needs_each_event: format.needs_each_event() && context.replay.is_none(),
            needs_tombstones: format.deletes_by_key() && context.replay.is_none(),
            allows_other_cluster: ALLOW_CHANGED_SOURCES.get(&context.job_options),
            restarted_job_ms: context
                .job_start_ms()
                .filter(|_| context.info.attempt.0 > 1),
        };
        Ok(Self {
            table: spec.table.clone(),
            lag: lag.clone(),
            // A sample is a replay, and orders its batches by split.
            merges_splits: context.replay.is_none()
                && spec.watermark.is_none()
                && !layout.has_metadata()
                && spec
                    .skipped_records
                    .iter()
                    .all(|position| Gap::of(position).is_some()),
            reads_links: link::is_read(&context.schema),
            unmerged: VecDeque::new(),
            layout,
            fetcher: Fetcher::start(discovery, partitions, lag, resolver, &context)?,
            lookup: SchemaLookup::new(schemas, context.waker.clone()),
            start_positions,
            restored,
            decoder,
            splits: Vec::new(),
            backlogged: Vec::new(),
            events: VecDeque::new(),
            remainder: None,
            row_limit: usize::MAX,
            is_discovered: false,
            no_more_splits: false,
            has_caught_up: false,
            is_replay: context.replay.is_some(),
            commits_offsets,
            snapshots: VecDeque::new(),
            skipping: Skipping::new(&context.info, format.kind()),
            skipped_records: SkippedRecords::of(spec),
            row_problems: context.info.row_problems.clone(),
            problems: DecodeProblems::new(&context.info, decode_errors),
        })
    }

    fn take(&mut self, fetched: Fetched) -> Result<()> {
        match fetched {
            Fetched::Splits(mut splits) => {
                for split in &mut splits {
                    let start = Previous::Start(split.next_offset.into());
                    split.previous = self.reads_links.then(|| split.previous.unwrap_or(start));
                }
                self.is_discovered = true;
                self.events.extend(starts(self.splits.len(), &splits));
                self.splits.extend(splits);
            }
            Fetched::NoMoreSplits => self.no_more_splits = true,
            Fetched::CaughtUp => self.has_caught_up = true,
            Fetched::Deleted(topic) => {
                let splits = self.splits.iter_mut().chain(&mut self.restored.splits);
                for split in splits.filter(|split| split.topic == topic) {
                    split.is_watched = false;
                }
            }
            Fetched::Records(records) => {
                let split = numbered(&self.splits, records.split)?;
                let admitted = self.lookup.admit(records, split)?;
                return admitted.map_or(Ok(()), |records| self.decode_with_following(records));
            }
            Fetched::Quiet(splits, confirmed_ms) => {
                let event = |split| SourceEvent::SplitQuiet {
                    split,
                    confirmed_ms,
                };
                self.events.extend(splits.into_iter().map(event));
            }
            Fetched::Times(times) => {
                for (number, caught_up_ms) in times {
                    if let Some(state) = self.splits.get_mut(number as usize) {
                        state.caught_up_ms = Some(caught_up_ms);
                    }
                }
            }
            Fetched::Moved(number, split) => {
                if split.is_finished() {
                    self.events.push_back(SourceEvent::SplitFinished(number));
                } else if !split.is_at_end() {
                    // A partition is not idle while the reader passes aborted or compacted records.
                    self.events.push_back(SourceEvent::SplitStarted(number));
                }
                if let Some(state) = self.splits.get_mut(number as usize) {
                    *state = Split {
                        previous: state.previous,
                        ..split
                    };
                }
            }
            Fetched::Interrupted(number) => {
                if let Some(state) = self.splits.get_mut(number as usize) {
                    state.previous = self.reads_links.then_some(Previous::Gap);
                }
            }
        }
        self.update_lag();
        Ok(())
    }

    fn update_lag(&mut self) {
        self.lag.set_positions(&self.splits);
        self.lag.backlogged(&mut self.backlogged);
    }

    fn decode_with_following(&mut self, first: RawRecords) -> Result<()> {
        let (mut count, mut bytes) = (first.len(), first.payload_bytes());
        let others = self.fetcher.take_following(|records| {
            (count, bytes) = (count + records.len(), bytes + records.payload_bytes());
            self.merges_splits
                && count <= self.row_limit.min(MERGED_RECORDS)
                && bytes <= MERGED_BYTES
                && self.lookup.schemas.are_cached(records)
        });
        if others.is_empty() {
            return self.decode(first);
        }
        let all = first.followed_by(&others);
        let decoded = self.decoder.decode_skipping(&all, self.skipping, &[]);
        let decoded = decoded.ok().filter(|decoded| {
            decoded.skipped.is_empty()
                && decoded.nulled.is_empty()
                && decoded.columns.num_rows() <= self.row_limit
        });
        let Some(decoded) = decoded else {
            // A problem is reported with its partition.
            self.unmerged.extend(others);
            return self.decode(first);
        };
        self.fetcher.established().confirm();
        let position = |record: usize| {
            let parts = std::iter::once(&first).chain(&others);
            let mut records =
                parts.flat_map(|part| part.entries.iter().map(|entry| (part.split, entry.offset)));
            let found = records.nth(record).and_then(|(split, offset)| {
                Some(describe(self.splits.get(split as usize)?, offset))
            });
            found.unwrap_or_default()
        };
        let letters = self
            .problems
            .report(&decoded, |record| all.payload(record), position);
        assert!(
            letters.is_empty(),
            "only skipped records become dead letters"
        );
        let split = numbered(&self.splits, first.split)?;
        let batch = self.assemble(split, &all, decoded)?;
        for part in std::iter::once(&first).chain(&others) {
            self.advance(part, part.len().saturating_sub(1));
        }
        self.update_lag();
        self.events
            .extend((batch.num_rows() > 0).then_some(SourceEvent::Batch {
                split: first.split,
                batch,
            }));
        Ok(())
    }

    /// Moves the position of a part's split behind one of its records.
    fn advance(&mut self, records: &RawRecords, last: usize) {
        if let Some(state) = self.splits.get_mut(records.split as usize)
            && let Some(position) = records.position_after(last)
        {
            (state.next_offset, state.leader_epoch) = position;
            state.passed = 0;
        }
    }

    fn decode(&mut self, records: RawRecords) -> Result<()> {
        self.fetcher.established().confirm();
        let split = numbered(&self.splits, records.split)?;
        let (topic, partition) = (&*split.topic, split.partition);
        let offset = |record: usize| records.entries.get(record).map_or(-1, |entry| entry.offset);
        let position = |record: usize| describe(split, offset(record));
        let listed = self.skipped_records.find(
            records.len(),
            |skipped| {
                // A recreated topic has another record at that offset.
                let is_recreated = split
                    .topic_id
                    .as_ref()
                    .is_some_and(|id| !skipped.topic_id.is_empty() && *id != skipped.topic_id);
                parse_split(&skipped.split) == Some((topic, partition)) && !is_recreated
            },
            |record, skipped: &i64| offset(record) == *skipped,
        );
        let decoded = self
            .decoder
            .decode_skipping(&records, self.skipping, &listed);
        let decoded = decoded.map_err(|error| {
            let name = format!("{topic}:{partition}");
            let (skipping, offset) = (self.skipping, offset(error.record).to_string());
            let error = skipping.with_remedies(error, &self.table, &name, &offset);
            error.at(&self.table, &position(error.record))
        })?;
        let mut letters =
            self.problems
                .report(&decoded, |record| records.payload(record), position);
        add_keys(&mut letters, &records);
        let origins = decoded.record_of_row.clone();
        let linked = if self.reads_links {
            records_of_rows(&decoded)
        } else {
            Vec::new()
        };
        let rows =
            Portions::new(self.assemble(split, &records, decoded)?, origins).with_letters(letters);
        self.remainder = Some(Remainder {
            records,
            rows,
            linked,
        });
        Ok(())
    }

    fn emit_portion(&mut self, mut remainder: Remainder) -> Result<()> {
        let Portion {
            batch,
            cut_after,
            letters,
        } = remainder.rows.take(self.row_limit, |record| record)?;
        let records = &remainder.records;
        let last = cut_after.unwrap_or(records.len().saturating_sub(1));
        let number = records.split;
        self.advance(records, last);
        let emitted = remainder
            .linked
            .partition_point(|record| *record as usize <= last);
        if let Some(record) = remainder.linked[..emitted].last()
            && let Some(state) = self.splits.get_mut(number as usize)
        {
            state.previous = Some(Previous::Record(
                records.entries[*record as usize].offset.into(),
            ));
        }
        self.update_lag();
        self.remainder = cut_after.map(|_| remainder);
        if batch.num_rows() > 0 {
            self.events.push_back(SourceEvent::Batch {
                split: number,
                batch,
            });
        } else if !letters.is_empty() {
            // Ends the poll, so that letters do not pile up.
            self.events.push_back(SourceEvent::SplitStarted(number));
        }
        self.row_problems.deliver(letters);
        Ok(())
    }

    /// Puts the metadata columns between the decoded ones.
    fn assemble(&self, split: &Split, records: &RawRecords, decoded: Decoded) -> Result<Batch> {
        let origins = if self.layout.has_metadata() {
            records_of_rows(&decoded)
        } else {
            Vec::new()
        };
        self.layout.assemble(decoded, |key, field| {
            let column = metadata::column(key, split, records, &origins)?;
            Ok(arrow::compute::cast(&column, field.data_type())?)
        })
    }
}

fn records_of_rows(decoded: &Decoded) -> Vec<u32> {
    let every_one = || (0..decoded.columns.num_rows() as u32).collect();
    decoded.record_of_row.clone().unwrap_or_else(every_one)
}

fn describe(split: &Split, offset: i64) -> String {
    format!("{split}, offset {offset}")
}

fn numbered(splits: &[Split], number: u32) -> Result<&Split> {
    let split = splits.get(number as usize);
    split.ok_or_else(|| Error::internal("records of an unknown Kafka split"))
}

/// A letter's record is the value, so the key goes into its reason.
fn add_keys(letters: &mut Letters, records: &RawRecords) {
    for (record, letter) in letters {
        let key = records.key(*record);
        if let Some(key) = key.and_then(|key| Record::Bytes(key).whole()) {
            letter.reason = format!("{}; key: {key}", letter.reason);
        }
    }
}

/// Names the splits with records to read, the first of them having this number. One that a restored state has finished is not started, to be
/// finished at once: before the next one is named the reader would seem to have none, and the watermark would pass the rows of that.
fn starts(first: usize, splits: &[Split]) -> impl Iterator<Item = SourceEvent> {
    let numbered = (first as u32..).zip(splits);
    numbered
        .filter(|(_, split)| !split.is_finished())
        .map(|(number, _)| SourceEvent::SplitStarted(number))
}

impl SourceReader for KafkaSource {
    fn poll(&mut self) -> Result<SourceEvent> {
        let mut parts = 0;
        loop {
            if let Some(event) = self.events.pop_front() {
                return Ok(event);
            }
            if let Some(remainder) = self.remainder.take() {
                self.emit_portion(remainder)?;
                continue;
            }
            if let Some(records) = self.unmerged.pop_front() {
                self.decode(records)?;
                continue;
            }
            if self.is_discovered
                && self.no_more_splits
                && self.splits.iter().all(Split::is_finished)
            {
                return Ok(SourceEvent::EndOfData);
            }
            let looked_up = self.lookup.poll();
            if let Some(records) =
                looked_up.map_err(|error| self.fetcher.established().classify("kafka", error))?
            {
                self.decode(records)?;
                continue;
            }
            let next = if self.lookup.is_running() {
                None
            } else if parts == PARTS_PER_POLL {
                self.fetcher.wake_slot();
                None
            } else {
                parts += 1;
                self.fetcher.try_next()?
            };
            match next {
                Some(fetched) => self.take(fetched)?,
                None => {
                    self.lag.backlogged(&mut self.backlogged);
                    return Ok(SourceEvent::Pending);
                }
            }
        }
    }

    fn limit_rows(&mut self, rows: usize) {
        self.row_limit = rows;
    }

    fn has_remainder(&self) -> bool {
        self.remainder.is_some()
    }

    fn snapshot(&mut self, checkpoint_id: u64) -> Result<Vec<Bytes>> {
        let splits = self.restored.with(self.splits.clone());
        if self.commits_offsets {
            self.snapshots.push_back((checkpoint_id, splits.clone()));
        }
        Ok(self.restored.items(&splits, self.is_discovered))
    }

    fn start_positions(&mut self) -> Option<Deferred<Vec<Bytes>>> {
        if self.is_discovered || self.restored.is_resolved() {
            return None;
        }
        let (restored, positions) = (self.restored.clone(), self.start_positions.clone());
        Some(Box::new(move || {
            let found = positions.wait();
            let has_begun = found.is_some();
            Ok(restored.items(&restored.with(found.unwrap_or_default()), has_begun))
        }))
    }

    fn checkpoint_completed(&mut self, checkpoint_id: u64) -> Result<()> {
        // Those before it have failed, or are covered by it; the one after it may be under way.
        let settled = self
            .snapshots
            .partition_point(|snapshot| snapshot.0 <= checkpoint_id);
        if let Some((_, splits)) = self.snapshots.drain(..settled).next_back() {
            self.fetcher.commit(splits);
        }
        Ok(())
    }

    fn is_discovering(&self) -> bool {
        !self.is_discovered
    }

    fn split_name(&self, split: u32) -> Option<String> {
        self.splits.get(split as usize).map(Split::to_string)
    }

    fn split_count(&self) -> Option<usize> {
        let open = self.splits.iter().filter(|split| !split.is_finished());
        self.is_discovered.then(|| open.count())
    }

    fn pending_records(&self) -> Option<u64> {
        self.lag.pending()
    }

    fn outage(&self) -> Option<String> {
        if !self.is_discovered {
            return Some("the brokers have not listed the partitions yet".to_owned());
        }
        self.fetcher.outage()
    }

    fn backlogged_splits(&self) -> &[u32] {
        &self.backlogged
    }

    fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    fn has_reached_limit(&self) -> bool {
        self.is_replay && self.is_discovered && self.splits.iter().all(Split::is_at_end)
    }

    fn close(&mut self) {
        self.fetcher.stop();
    }

    fn hand_over(&mut self) {
        self.fetcher.detach();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_never_seems_to_have_no_split_while_it_names_them() {
        let split = |partition, next_offset| Split {
            topic: "orders".into(),
            partition,
            next_offset,
            stop_offset: 10,
            ..Split::default()
        };
        let splits = [split(0, 10), split(3, 4), split(6, 10), split(9, 0)];
        let named: Vec<_> = starts(2, &splits)
            .map(|event| match event {
                SourceEvent::SplitStarted(number) => number,
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(named, [3, 5]);
    }
}
