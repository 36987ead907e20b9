//! The source's thread: lists files, and reads and decodes them one after another. A file belongs to the subtask that the hash of its path gives.

use std::sync::Arc;

use arrow::datatypes::Field;
use weir_common::local_paths::LocalPaths;
use weir_common::metric_names::DECODE_ERRORS;
use weir_connectors_api::SourceContext;
use weir_connectors_api::skipped_records::SkippedRecords;
use weir_connectors_formats::container::Container;
use weir_connectors_formats::{DecodeProblems, Decoder, Layout, Skipping};
use weir_connectors_support::io_thread::Outlet;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{OperatorInfo, Result};
use weir_proto::v1;
use weir_snapshot::Listed;

use super::missing_files::MissingFiles;
use super::options::SourceOptions;
use super::part::PartName;
use super::pass::{Event, Pass, Table};
use super::positions::{FileId, Position, Positions, Progress, Version};
use super::pruning::Pruning;
use super::reader::Files;
use super::replay::{Replay, Step};
use super::{growth, order};

/// A file that is about to be read. See [`Event::Started`].
struct Queued<'a> {
    file: &'a Listed,
    limit: Progress,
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
        let readers = if has_one_reader { 1 } else { info.parallelism };
        Self {
            subtask: info.subtask,
            parallelism: readers.max(1),
            has_one_reader,
        }
    }

    /// Whether this subtask gets the files that arrive. `None` if all subtasks share them.
    pub(super) fn is_the_reader(self) -> Option<bool> {
        self.has_one_reader.then_some(self.subtask == 0)
    }

    pub(super) fn readers(self) -> usize {
        self.parallelism as usize
    }

    pub(super) fn owns(self, file: FileId) -> bool {
        file.0 % u64::from(self.parallelism) == u64::from(self.subtask)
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
    missing: MissingFiles,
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
        let columns = if spec.table_schema.is_empty() {
            Arc::clone(layout.physical())
        } else {
            decode_schema(&spec.table_schema)?
        };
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
        let table = Table {
            name: spec.table.clone(),
            skipping: Skipping::new(info, options.kind),
            skipped_records: SkippedRecords::of(spec),
            options,
            layout,
            columns,
            problems: DecodeProblems::new(info, errors),
            clock: context.clock.clone(),
            info: info.clone(),
        };
        Ok(Self {
            table,
            reading,
            owner,
            pruning: Pruning::of(spec).filter(|_| !needs_all_rows),
            positions,
            missing: MissingFiles::default(),
            replay,
            local_paths: context.access.local_paths.clone(),
            next_split: 0,
        })
    }

    pub(super) fn run(mut self, files: Files, outlet: &Outlet<Event>) -> Result<()> {
        let keys = self.table.columns.metadata().values();
        let files = &files.with_partition_keys(keys.cloned().collect());
        if self.replay.is_some() {
            self.read_to_limit(files, outlet)
        } else {
            self.read_all(files, outlet)
        }
    }

    fn read_all(&mut self, files: &Files, outlet: &Outlet<Event>) -> Result<()> {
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
            self.compare(files, &listed, outlet)?;
            let first_split = self.next_split;
            let mut unread = self.unread(files, listed)?;
            let unread_count = unread.len();
            if monitor_interval.is_some() && !unread.is_empty() {
                let surplus = self.missing.take_surplus(&self.positions);
                self.forget(surplus, outlet)?;
                self.cut_at_gap(files, &mut unread)?;
            }
            self.read_files(files, &unread, outlet)?;
            caught_up &= self.next_split == first_split;
            let Some(interval) = monitor_interval else {
                return Ok(());
            };
            if !caught_up && unread.len() == unread_count {
                outlet.send(Event::CaughtUp)?;
                caught_up = true;
            }
            outlet.sleep(interval)?;
        }
    }

    /// Brings the positions in line with a listing.
    fn compare(&mut self, files: &Files, listed: &[Listed], outlet: &Outlet<Event>) -> Result<()> {
        let reports_changes = !self.table.options.ignores_changes;
        if reports_changes {
            let replaced = self
                .table
                .reopen(files, listed, &self.missing, &mut self.positions)?;
            self.forget(replaced, outlet)?;
        }
        self.missing.update(listed, &self.positions);
        // A job that overwrites its own input deletes those files itself.
        if reports_changes && self.positions.own_output.is_empty() {
            self.table
                .check_missing(files, &self.missing, &self.positions)?;
        }
        Ok(())
    }

    fn forget(&mut self, files: Vec<FileId>, outlet: &Outlet<Event>) -> Result<()> {
        if !files.is_empty() {
            self.positions.forget(&files);
            outlet.send(Event::Forgotten(files))?;
        }
        Ok(())
    }

    /// A listing can miss a part file that appears meanwhile, and still have the next one. A second listing shows such a gap in a changelog.
    fn cut_at_gap(&self, files: &Files, unread: &mut Vec<Listed>) -> Result<()> {
        let is_part = |file: &Listed| PartName::of_path(&file.path).is_some();
        if self.table.options.format.emits_updates() && unread.iter().any(is_part) {
            let again = self.unread(files, files.list()?)?;
            let pairs = unread.iter().zip(&again);
            let same = pairs.take_while(|(first, second)| first.path == second.path);
            unread.truncate(same.count());
        }
        Ok(())
    }

    /// A replay lists the files once, because all before its limit exist already.
    fn read_to_limit(&mut self, files: &Files, outlet: &Outlet<Event>) -> Result<()> {
        let is_monitored = self.table.options.monitor_interval.is_some();
        let has_limit = self.replay.iter().any(|replay| replay.limit.is_some());
        let listed = if is_monitored || has_limit {
            files.list()?
        } else {
            files.list_existing()?
        };
        if let Some(replay) = &self.replay {
            replay.reopen(&mut self.positions);
        }
        let unread = self.unread(files, listed)?;
        let gone = self.report_gone(files, &unread)?;
        self.skip(gone, outlet)?;
        self.read_files(files, &unread, outlet)?;
        let has_more = |file: &Listed| self.next_offset(file).is_some();
        if is_monitored || unread.iter().any(has_more) {
            outlet.send(Event::AtLimit)?;
        }
        Ok(())
    }

    /// Returns the limits of the files that a replay has to do without.
    fn report_gone(&self, files: &Files, unread: &[Listed]) -> Result<Positions> {
        let Some(replay) = &self.replay else {
            return Ok(Positions::default());
        };
        let gone = replay.gone(unread, &self.positions);
        let lacks_path = gone.iter().any(|(id, _)| gone.path_of(id).is_none());
        if lacks_path || self.positions.has_forgotten {
            let cause = "files that the application has read no longer exist";
            replay.report(&files.url_of(""), cause)?;
        }
        for path in gone.iter().filter_map(|(id, _)| gone.path_of(id)) {
            let file = Listed {
                path: path.to_owned(),
                size_bytes: 0,
                modified_ms: 0,
            };
            let file = self.table.file(files, &file);
            let column = |key: &str, field: &Field| match key {
                "file.size" | "file.modification-time" => None,
                _ => file.column(key, field, 1).ok(),
            };
            if !self.pruning.iter().any(|pruning| pruning.excludes(column)) {
                replay.report(&file.url, "it no longer exists")?;
            }
        }
        Ok(gone)
    }

    fn next_offset(&self, file: &Listed) -> Option<u64> {
        self.positions.next_offset(FileId::of(&file.path))
    }

    /// The unfinished files of this subtask, in order.
    fn unread(&self, files: &Files, mut listed: Vec<Listed>) -> Result<Vec<Listed>> {
        listed.retain(|file| {
            self.owner.owns(FileId::of(&file.path))
                && self.next_offset(file).is_some()
                && !self.positions.own_output.contains(&file.path)
        });
        listed = files.permitted(listed, &self.local_paths)?;
        listed.dedup_by(|left, right| left.path == right.path);
        let options = &self.table.options;
        let keeps_directories = options.time_ordered || !options.format.emits_updates();
        order::sort(&mut listed, keeps_directories);
        Ok(listed)
    }

    fn read_files(
        &mut self,
        files: &Files,
        unread: &[Listed],
        outlet: &Outlet<Event>,
    ) -> Result<()> {
        let (mut skipped, mut queue) = (Positions::default(), Vec::new());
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
                Step::SkipTo(limit) => skipped.set(&file.path, limit),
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
            Some(replay) => replay.step(file, self.next_offset(file).unwrap_or(0)),
            None => Step::ReadTo(Position::Finished(None).into()),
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

    fn skip(&mut self, positions: Positions, outlet: &Outlet<Event>) -> Result<()> {
        if positions.iter().next().is_some() {
            self.positions.extend(&positions);
            outlet.send(Event::Skipped(positions))?;
        }
        Ok(())
    }

    /// A replay keeps the version of its limit, so that the job that continues from it notices what was appended since.
    fn version(&self, files: &Files, file: &Listed, limit: Progress) -> Result<Version> {
        if let (Some(replay), Some(version)) = (&self.replay, limit.version) {
            if version.describes(file) || growth::continues(files, file, version)? {
                return Ok(version);
            }
            if !self.table.options.ignores_changes {
                let cause = "it has changed since the application read it";
                replay.report(&files.url_of(&file.path), cause)?;
            }
        }
        let is_monitored = self.table.options.monitor_interval.is_some();
        let can_grow = is_monitored && matches!(self.reading, Reading::Records(_));
        growth::version(files, file, can_grow)
    }

    fn read_file(
        &mut self,
        files: &Files,
        queued: Queued<'_>,
        outlet: &Outlet<Event>,
    ) -> Result<()> {
        let Queued { file, limit, .. } = queued;
        let split = self.next_split;
        self.next_split += 1;
        let (start, end) = (self.next_offset(file).unwrap_or(0), limit.position.offset());
        let mut progress = Progress {
            position: Position::At(start),
            version: Some(self.version(files, file, limit)?),
        };
        outlet.send(Event::Started {
            split,
            path: file.path.clone(),
            progress,
            has_queued: queued.has_queued,
            oldest_ms: queued.oldest_ms,
        })?;
        let pass = Pass {
            table: &self.table,
            files,
            source: self.table.file(files, file),
            split,
            outlet,
        };
        let offsets = start..end.unwrap_or(u64::MAX);
        let reached = match &mut self.reading {
            Reading::Rows(container) => pass.read_rows(container, offsets)?,
            Reading::Records(decoder) => pass.read_records(decoder.as_mut(), offsets)?,
        };
        if let Some(replay) = &self.replay
            && reached.offset() < end
        {
            let cause = "it is shorter than when the application read it";
            replay.report(&pass.source.url, cause)?;
        }
        let position = end.map_or(reached, |_| limit.position);
        progress.position = position;
        if matches!(limit.position, Position::At(_)) {
            let mut positions = Positions::default();
            positions.set(&file.path, progress);
            return self.skip(positions, outlet);
        }
        self.positions.set(&file.path, progress);
        outlet.send(Event::Finished { split, position })
    }
}
