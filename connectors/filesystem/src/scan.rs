//! The source's thread: lists files, and reads and decodes them one after another. A file belongs to the subtask that the hash of its path gives.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Int64Array, StringArray, TimestampMillisecondArray};
use arrow::datatypes::{Field, SchemaRef};
use weir_common::limits::BATCH_ROWS;
use weir_common::local_paths::LocalPaths;
use weir_common::metric_names::DECODE_ERRORS;
use weir_connectors_api::SourceContext;
use weir_connectors_api::columns::partition_place;
use weir_connectors_api::skipped_records::SkippedRecords;
use weir_connectors_formats::container::{Container, InvalidRow};
use weir_connectors_formats::{DecodeProblems, Decoded, Decoder, Layout, Skipping};
use weir_connectors_support::io_thread::{Closed, Outlet};
use weir_connectors_support::portions::{Letters, Portions};
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Error, OperatorInfo, Result};
use weir_proto::v1;
use weir_snapshot::Listed;
use xxhash_rust::xxh3::xxh3_64;

use super::changed_files::ChangedFiles;
use super::options::SourceOptions;
use super::partition;
use super::positions::{Position, Positions, Version};
use super::pruning::Pruning;
use super::reader::Files;
use super::replay::{Replay, Step};
use super::text::{TextFile, TextSource};

/// What the thread hands over.
pub(super) enum Event {
    Started {
        split: u32,
        path: String,
        version: Version,
        /// More files of the same listing follow, and they hold the watermark back.
        has_queued: bool,
        /// The earliest modification time of this file and those that follow.
        oldest_ms: i64,
    },
    Rows(Rows),
    Finished {
        split: u32,
        end: u64,
    },
    /// These files have new positions without rows. Pruned files count as read, so a restore continues as without pruning.
    Skipped(Vec<(String, Position)>),
    /// All files that were there are read; others may appear.
    CaughtUp,
    /// A replay has read all records before its limit, and the table has not ended.
    AtLimit,
}

/// Consecutive records of a file.
pub(super) struct Rows {
    pub split: u32,
    pub portions: Portions,
    /// The offset after each record.
    pub ends: Vec<u64>,
}

/// A file that is about to be read. See [`Event::Started`].
struct Queued<'a> {
    file: &'a Listed,
    limit: Position,
    has_queued: bool,
    oldest_ms: i64,
}

/// The rule by which files are dealt out.
#[derive(Debug, Clone, Copy)]
pub(super) struct Owner {
    subtask: u32,
    parallelism: u32,
    has_one_reader: bool,
}

impl Owner {
    /// The first subtask reads all files of a monitored directory with a watermark. Subtasks list the directory at different
    /// times, so none of them could tell that the others have no earlier file. The plan decides, so that old and new task managers agree.
    pub(super) fn of(info: &OperatorInfo, options: &SourceOptions, spec: &v1::Source) -> Self {
        let has_one_reader = options.monitor_interval.is_some()
            && spec
                .watermark
                .as_ref()
                .is_some_and(|watermark| watermark.one_reader);
        Self {
            subtask: info.subtask,
            parallelism: if has_one_reader {
                1
            } else {
                info.parallelism.max(1)
            },
            has_one_reader,
        }
    }

    /// Whether this subtask gets the files that arrive. `None` if all subtasks share them.
    pub(super) fn is_the_reader(self) -> Option<bool> {
        self.has_one_reader.then_some(self.subtask == 0)
    }

    pub(super) fn owns(self, path: &str) -> bool {
        xxh3_64(path.as_bytes()) % u64::from(self.parallelism) == u64::from(self.subtask)
    }
}

/// The reader was closed, or reading has failed.
enum Stop {
    Closed,
    Failed(Error),
}

impl From<Closed> for Stop {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// How a file's rows are got at.
enum Reading {
    Records(Box<dyn Decoder>),
    Rows(Container),
}

/// What the thread works with.
pub(super) struct Scan {
    table: Table,
    reading: Reading,
    owner: Owner,
    pruning: Option<Pruning>,
    positions: Positions,
    /// `None` if the table ignores them.
    changed_files: Option<ChangedFiles>,
    replay: Option<Replay>,
    local_paths: LocalPaths,
    next_split: u32,
}

impl Scan {
    /// `positions` are the restored files of this subtask.
    pub(super) fn new(
        mut options: SourceOptions,
        spec: &v1::Source,
        context: &SourceContext,
        positions: Positions,
        replay: Option<Replay>,
    ) -> Result<Self> {
        let (layout, info) = (Layout::new(&context.schema), &context.info);
        let columns = table_schema(spec, &layout)?;
        let reading = match options.format.container() {
            Some(container) => Reading::Rows(container),
            None => Reading::Records(options.format.decoder(layout.physical(), &columns)?),
        };
        options.text = options.text.for_table(&columns);
        // Rows advance the watermark even if the filter rejects them. Only a single pass that holds it back to the end can do without them.
        let needs_all_rows = spec.watermark.is_some()
            && (options.monitor_interval.is_some() || options.time_ordered);
        let owner = Owner::of(info, &options, spec);
        let errors = metrics::counter!(
            DECODE_ERRORS,
            "job" => info.job.to_string(),
            "vertex" => info.name.to_string(),
            "subtask" => info.subtask.to_string()
        );
        let changed_files =
            (!options.ignores_changes).then(|| ChangedFiles::new(&spec.table, info));
        let table = Table {
            name: spec.table.clone(),
            skipping: Skipping::new(info, options.kind),
            skipped_records: SkippedRecords::of(spec),
            options,
            layout,
            columns,
            problems: DecodeProblems::new(info, errors),
        };
        Ok(Self {
            table,
            reading,
            owner,
            pruning: Pruning::of(spec).filter(|_| !needs_all_rows),
            positions,
            changed_files,
            replay,
            local_paths: context.access.local_paths.clone(),
            next_split: 0,
        })
    }

    pub(super) fn run(mut self, files: &Files, outlet: &Outlet<Event>) -> Result<()> {
        let outcome = if self.replay.is_some() {
            self.read_to_limit(files, outlet)
        } else {
            self.read_all(files, outlet)
        };
        match outcome {
            Ok(()) | Err(Stop::Closed) => Ok(()),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    fn read_all(&mut self, files: &Files, outlet: &Outlet<Event>) -> Outcome {
        let monitor_interval = self.table.options.monitor_interval;
        let mut caught_up = false;
        if let (Some(false), Some(interval)) = (self.owner.is_the_reader(), monitor_interval) {
            outlet.send(Event::CaughtUp)?;
            // Sleeping ends with an error when the reader is closed.
            loop {
                outlet.sleep(interval)?;
            }
        }
        loop {
            let listed = match monitor_interval {
                Some(_) => files.list()?,
                None => files.list_existing()?,
            };
            if let Some(changed_files) = &self.changed_files {
                changed_files.check(files, &listed, &self.positions)?;
            }
            let first_split = self.next_split;
            let unread = self.unread(files, listed)?;
            self.read_files(files, &unread, outlet)?;
            caught_up &= self.next_split == first_split;
            let Some(interval) = monitor_interval else {
                return Ok(());
            };
            if !caught_up {
                outlet.send(Event::CaughtUp)?;
                caught_up = true;
            }
            outlet.sleep(interval)?;
        }
    }

    /// A replay lists the files once, because all before its limit exist already.
    fn read_to_limit(&mut self, files: &Files, outlet: &Outlet<Event>) -> Outcome {
        let is_monitored = self.table.options.monitor_interval.is_some();
        let has_limit = self
            .replay
            .as_ref()
            .is_some_and(|replay| replay.limit.is_some());
        let listed = if is_monitored || has_limit {
            files.list()?
        } else {
            files.list_existing()?
        };
        let unread = self.unread(files, listed)?;
        let gone = self.report_gone(files, &unread)?;
        self.skip(gone, outlet)?;
        self.read_files(files, &unread, outlet)?;
        let has_more = |file: &Listed| self.positions.next_offset(&file.path).is_some();
        if is_monitored || unread.iter().any(has_more) {
            outlet.send(Event::AtLimit)?;
        }
        Ok(())
    }

    /// Returns the limits of the files that a replay has to do without.
    fn report_gone(&self, files: &Files, unread: &[Listed]) -> Result<Vec<(String, Position)>> {
        let Some(replay) = &self.replay else {
            return Ok(Vec::new());
        };
        let gone = replay.gone(unread, &self.positions);
        for (path, _) in &gone {
            let file = Listed {
                path: path.clone(),
                size_bytes: 0,
                modified_ms: 0,
            };
            let file = self.table.file(files, &file);
            let column = |key: &str, field: &Field| match key {
                "file.size" | "file.modification-time" => None,
                _ => file.column(key, field, 1).ok(),
            };
            if !self
                .pruning
                .as_ref()
                .is_some_and(|pruning| pruning.excludes(column))
            {
                replay.report(&file.url, "it no longer exists")?;
            }
        }
        Ok(gone)
    }

    /// The unfinished files of this subtask, in order.
    fn unread(&self, files: &Files, mut listed: Vec<Listed>) -> Result<Vec<Listed>> {
        listed.retain(|Listed { path, .. }| {
            self.owner.owns(path)
                && !self.positions.own_output.contains(path)
                && self.positions.next_offset(path).is_some()
        });
        listed = files.permitted(listed, &self.local_paths)?;
        listed.sort_by(|left, right| left.path.cmp(&right.path));
        listed.dedup_by(|left, right| left.path == right.path);
        Ok(listed)
    }

    fn read_files(&mut self, files: &Files, unread: &[Listed], outlet: &Outlet<Event>) -> Outcome {
        let (mut skipped, mut queue) = (Vec::new(), Vec::new());
        let steps: Vec<Step> = unread.iter().map(|file| self.step(files, file)).collect();
        // What a replay leaves for later may be older than the last file that it reads.
        let leaves_rest = steps.iter().any(|step| step.leaves_rest());
        for (index, (file, step)) in unread.iter().zip(steps).enumerate() {
            // Pruned files count as queued, so that pruning makes no row late.
            let has_queued =
                !self.table.options.time_ordered && (leaves_rest || index + 1 < unread.len());
            match step {
                Step::ReadTo(limit) => queue.push(Queued {
                    file,
                    limit,
                    has_queued,
                    oldest_ms: file.modified_ms,
                }),
                Step::SkipTo(limit) => skipped.push((file.path.clone(), limit)),
                Step::Leave => {}
            }
        }
        self.skip(skipped, outlet)?;
        let mut oldest_ms = i64::MAX;
        for queued in queue.iter_mut().rev() {
            oldest_ms = oldest_ms.min(queued.oldest_ms);
            queued.oldest_ms = oldest_ms;
        }
        for queued in queue {
            self.read_file(files, queued, outlet)?;
        }
        Ok(())
    }

    fn step(&self, files: &Files, file: &Listed) -> Step {
        let step = match &self.replay {
            Some(replay) => replay.step(file, self.positions.next_offset(&file.path).unwrap_or(0)),
            None => Step::ReadTo(Position::Finished(None)),
        };
        let excludes = |pruning: &Pruning| {
            let file = self.table.file(files, file);
            pruning.excludes(|key, field| file.column(key, field, 1).ok())
        };
        match step {
            Step::ReadTo(limit) if self.pruning.as_ref().is_some_and(excludes) => {
                Step::SkipTo(limit)
            }
            step => step,
        }
    }

    fn skip(&mut self, positions: Vec<(String, Position)>, outlet: &Outlet<Event>) -> Outcome {
        if !positions.is_empty() {
            self.positions.files.extend(positions.iter().cloned());
            outlet.send(Event::Skipped(positions))?;
        }
        Ok(())
    }

    fn read_file(&mut self, files: &Files, queued: Queued<'_>, outlet: &Outlet<Event>) -> Outcome {
        let Queued {
            file,
            limit,
            has_queued,
            oldest_ms,
        } = queued;
        let split = self.next_split;
        self.next_split += 1;
        let offsets =
            self.positions.next_offset(&file.path).unwrap_or(0)..limit.offset().unwrap_or(u64::MAX);
        let limits = self
            .replay
            .as_ref()
            .and_then(|replay| Some((replay, replay.limit.as_ref()?)));
        if let Some((replay, limits)) = limits
            && self.changed_files.is_some()
            && limits.has_changed(file)
        {
            let cause = "it has changed since the application read it";
            replay.report(&files.url_of(&file.path), cause)?;
        }
        let version = Version::of(file);
        self.positions.versions.insert(file.path.clone(), version);
        outlet.send(Event::Started {
            split,
            path: file.path.clone(),
            version,
            has_queued,
            oldest_ms,
        })?;
        let pass = Pass {
            table: &self.table,
            files,
            source: self.table.file(files, file),
            split,
            outlet,
        };
        let reached = match &mut self.reading {
            Reading::Rows(container) => pass.read_rows(container, offsets)?,
            Reading::Records(decoder) => pass.read_records(decoder.as_mut(), offsets)?,
        };
        let end = limit.offset().unwrap_or(reached);
        if let Some(replay) = &self.replay
            && reached < end
        {
            replay.report(
                &pass.source.url,
                "it is shorter than when the application read it",
            )?;
        }
        if matches!(limit, Position::At(_)) {
            return self.skip(vec![(file.path.clone(), limit)], outlet);
        }
        self.positions.files.insert(file.path.clone(), limit);
        outlet.send(Event::Finished { split, end })?;
        Ok(())
    }
}

type Outcome<T = ()> = std::result::Result<T, Stop>;

fn table_schema(spec: &v1::Source, layout: &Layout) -> Result<SchemaRef> {
    if spec.table_schema.is_empty() {
        return Ok(Arc::clone(layout.physical()));
    }
    decode_schema(&spec.table_schema)
}

/// What all files of the source have in common.
struct Table {
    name: String,
    options: SourceOptions,
    layout: Layout,
    /// The columns that a file holds.
    columns: SchemaRef,
    problems: DecodeProblems,
    skipping: Skipping,
    skipped_records: SkippedRecords,
}

impl Table {
    fn file<'a>(&'a self, files: &Files, file: &'a Listed) -> SourceFile<'a> {
        SourceFile {
            url: files.url_of(&file.path),
            file,
            default_partition: &self.options.default_partition,
        }
    }
}

/// Reads a range of one file. Its methods return the offset that they have reached.
struct Pass<'a> {
    table: &'a Table,
    files: &'a Files,
    source: SourceFile<'a>,
    split: u32,
    outlet: &'a Outlet<Event>,
}

impl Pass<'_> {
    fn read_rows(&self, container: &Container, offsets: Range<u64>) -> Outcome<u64> {
        let mut offset = offsets.start;
        let refused = |reason: String| {
            let (table, url) = (&self.table.name, &self.source.url);
            Error::Data(format!("table '{table}': cannot read file {url}: {reason}"))
        };
        let is_closed = || self.outlet.is_closed();
        let file = self.files.container(&self.source.file.path, &is_closed)?;
        let rows = container.open(file, self.table.layout.physical(), offset);
        for rows in rows.map_err(refused)? {
            let mut rows = rows.map_err(refused)?;
            rows.truncate(usize::try_from(offsets.end - offset).unwrap_or(usize::MAX));
            let first_end = offset + 1;
            offset += rows.count() as u64;
            if let Some(InvalidRow { index, reason, .. }) = rows.invalid.first()
                && !self.table.skipping.skips_undecodable()
            {
                let (row, advice) = (first_end + *index as u64, self.table.skipping.advice());
                return Err(refused(format!("{reason} (row {row}){advice}")).into());
            }
            let (decoded, url) = (rows.decoded(), &self.source.url);
            let position = |row: usize| format!("file {url}, row {}", first_end + row as u64);
            let record = |row: usize| Some(&rows.invalid_row(row)?.record[..]);
            let letters = self.table.problems.report(&decoded, record, position);
            self.emit(decoded, letters, (first_end..=offset).collect())?;
            if offset == offsets.end {
                break;
            }
        }
        Ok(offset)
    }

    fn read_records(&self, decoder: &mut dyn Decoder, offsets: Range<u64>) -> Outcome<u64> {
        decoder.start_file();
        let Table {
            name,
            options,
            columns,
            problems,
            ..
        } = self.table;
        let is_closed = || self.outlet.is_closed();
        let source = TextSource {
            files: self.files,
            file: self.source.file,
            table: name,
            skipping: self.table.skipping,
            is_closed: &is_closed,
        };
        let mut text = TextFile::open(source, &options.text, columns, offsets)?;
        while text.advance(BATCH_ROWS)? {
            let records = text.records();
            let decoded = self.decode(decoder, &text, &records)?;
            let url = &self.source.url;
            let position = |record| format!("file {url}, record at byte {}", text.start_of(record));
            let letters =
                problems.report(&decoded, |record| records.get(record).copied(), position);
            self.emit(decoded, letters, text.ends())?;
        }
        Ok(text.position())
    }

    fn decode(
        &self,
        decoder: &mut dyn Decoder,
        text: &TextFile<'_>,
        records: &[&[u8]],
    ) -> Result<Decoded> {
        let skipping = self.table.skipping;
        let listed = self.table.skipped_records.find(
            records.len(),
            |skipped| self.source.is_named(&skipped.split),
            |record, byte: &u64| text.start_of(record) == *byte,
        );
        if !skipping.skips_undecodable() {
            text.check_text(&listed)?;
        }
        let may_have_header = self.table.options.format.may_have_undeclared_header();
        let decoded = skipping.decode(decoder, records, &listed);
        let decoded = decoded.map_err(|error| text.malformed(error, may_have_header))?;
        if !decoded.skipped.is_empty() {
            text.check_skipped(&listed, |record| {
                decoder
                    .decode(&[record])
                    .is_ok_and(|alone| alone.skipped.is_empty())
            })?;
        }
        Ok(decoded)
    }

    fn emit(&self, decoded: Decoded, letters: Letters, ends: Vec<u64>) -> Outcome {
        let record_of_row = decoded.record_of_row.clone();
        let rows = decoded.columns.num_rows();
        let column = |key: &str, field: &Field| self.source.column(key, field, rows);
        let batch = self.table.layout.assemble(decoded, column)?;
        if rows > 0 || !letters.is_empty() {
            self.outlet.send(Event::Rows(Rows {
                split: self.split,
                portions: Portions::new(batch, record_of_row).with_letters(letters),
                ends,
            }))?;
        }
        match self.outlet.is_closed() {
            true => Err(Stop::Closed),
            false => Ok(()),
        }
    }
}

/// The file that is read.
struct SourceFile<'a> {
    url: String,
    file: &'a Listed,
    /// In the name of a folder: NULL.
    default_partition: &'a str,
}

impl SourceFile<'_> {
    /// Whether `name` is its path below the table's directory, its URL or its absolute path.
    fn is_named(&self, name: &str) -> bool {
        name == self.file.path || name == self.url || self.url.strip_prefix("file://") == Some(name)
    }

    /// A partition or metadata column: the same value in all rows.
    fn column(&self, key: &str, field: &Field, rows: usize) -> Result<ArrayRef> {
        if partition_place(field).is_some() {
            return partition::column(&self.url, field, self.default_partition, rows);
        }
        let name = self.url.rsplit('/').next().unwrap_or(&self.url);
        Ok(match key {
            "file.path" => Arc::new(StringArray::from(vec![self.url.as_str(); rows])),
            "file.name" => Arc::new(StringArray::from(vec![name; rows])),
            "file.size" => Arc::new(Int64Array::from(vec![self.file.size_bytes as i64; rows])),
            "file.modification-time" => {
                let times = TimestampMillisecondArray::from(vec![self.file.modified_ms; rows]);
                let times: &dyn Array = &times.with_timezone("UTC");
                arrow::compute::cast(times, field.data_type())?
            }
            _ => {
                return Err(Error::Config(format!(
                    "connector 'filesystem' has no metadata '{key}'"
                )));
            }
        })
    }
}
