//! The sink's thread: keeps one open part file per partition, and closes files by the rolling policy and at each barrier.
//!
//! Only a limited number of parts have a descriptor and an encoder. The others collect their rows in a [`Backlog`] and are written when
//! they are closed, so that neither memory, descriptors nor the number of files per partition grow with the number of partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use crossbeam_channel::Sender;
use weir_common::clock::Clock;
use weir_connectors_api::SinkContext;
use weir_connectors_formats::backlog::{Backlog, Portion};
use weir_connectors_formats::container::Container;
use weir_connectors_support::io_thread::Work;
use weir_dataflow::{Error, Result};
use weir_snapshot::Store;

use super::content::Content;
use super::options::SinkOptions;
use super::part::Committable;
use super::staging::{Draft, Staging};

/// Parts that are written as their rows arrive.
const DIRECT_PARTS: usize = 64;
/// The same for compressed text, where each encoder takes several megabytes.
const DIRECT_COMPRESSED_PARTS: usize = 8;
/// The most memory for the rows of all other parts.
const BACKLOG_BYTES: usize = if cfg!(test) { 4 << 10 } else { 32 << 20 };
/// Each spill opens a file per partition, so spills must not be tiny.
const MIN_BACKLOG_BYTES: usize = BACKLOG_BYTES / 16;

pub(super) enum Command {
    /// Into the part files of these folders.
    Write(Vec<(Arc<str>, Portion)>),
    /// Closes all parts, and answers with the files that the snapshot must hold.
    Barrier(Sender<Vec<Committable>>),
}

enum Body {
    Direct(Draft, Content),
    Deferred(Backlog),
}

struct OpenPart {
    body: Body,
    opened_ms: i64,
    written_ms: i64,
}

impl OpenPart {
    fn bytes(&self) -> u64 {
        match &self.body {
            Body::Direct(_, content) => content.bytes(),
            Body::Deferred(backlog) => backlog.bytes(),
        }
    }
}

pub(super) struct OpenParts {
    /// By the folder of their partition, `""` in a table without.
    open: BTreeMap<Arc<str>, OpenPart>,
    staging: Staging,
    options: SinkOptions,
    /// How many more parts can be direct.
    direct_left: usize,
    backlog_bytes: usize,
    max_backlog_bytes: usize,
    clock: Clock,
    container: Option<Container>,
    schema: SchemaRef,
}

impl Work<Command> for OpenParts {
    fn run(&mut self, command: Command) -> Result<()> {
        match command {
            Command::Write(portions) => {
                for (folder, portion) in portions {
                    self.write(folder, portion)?;
                }
                self.roll()
            }
            Command::Barrier(reply) => {
                let closed = self.barrier()?;
                // A closed reply means that the barrier was given up; what it named is aborted by the next attempt.
                let _ = reply.send(closed);
                Ok(())
            }
        }
    }

    fn idle(&mut self) -> Result<()> {
        self.roll()
    }
}

impl OpenParts {
    /// `schema` has the columns that the files hold.
    pub(super) fn new(
        options: SinkOptions,
        store: Store,
        schema: SchemaRef,
        context: &SinkContext,
    ) -> Self {
        let compression = options.compression;
        let half_bytes = context.buffer_bytes / 2;
        Self {
            open: BTreeMap::new(),
            staging: Staging::new(store, compression, half_bytes as u64, context),
            direct_left: compression.map_or(DIRECT_PARTS, |_| DIRECT_COMPRESSED_PARTS),
            backlog_bytes: 0,
            max_backlog_bytes: half_bytes.clamp(MIN_BACKLOG_BYTES, BACKLOG_BYTES),
            clock: context.clock.clone(),
            container: options.format.container(),
            options,
            schema,
        }
    }

    fn write(&mut self, folder: Arc<str>, portion: Portion) -> Result<()> {
        let now_ms = self.clock.steady_ms();
        let mut part = match self.open.remove(&folder) {
            Some(part) => part,
            None => OpenPart {
                body: self.start(&folder)?,
                opened_ms: now_ms,
                written_ms: now_ms,
            },
        };
        match &mut part.body {
            Body::Direct(_, content) => {
                let written = content.write(&portion);
                written.map_err(|error| self.about(&folder, &error))?;
            }
            Body::Deferred(backlog) => self.backlog_bytes += backlog.push(portion),
        }
        part.written_ms = now_ms;
        self.open.insert(folder, part);
        if self.backlog_bytes > self.max_backlog_bytes {
            self.spill()?;
        }
        Ok(())
    }

    fn start(&mut self, folder: &str) -> Result<Body> {
        if self.direct_left == 0 {
            return Ok(Body::Deferred(Backlog::default()));
        }
        self.direct_left -= 1;
        let (draft, content) = self.begin_file(folder)?;
        Ok(Body::Direct(draft, content))
    }

    fn begin_file(&mut self, folder: &str) -> Result<(Draft, Content)> {
        let draft = self.staging.create(folder)?;
        let handle = draft.file.as_file().try_clone();
        let handle = handle.map_err(|error| Error::io("cannot open a part file", error))?;
        let container = self.container.as_ref();
        let content = Content::begin(handle, container, self.options.compression, &self.schema);
        Ok((draft, content.map_err(|error| self.about(folder, &error))?))
    }

    fn spill(&mut self) -> Result<()> {
        for (folder, part) in &mut self.open {
            if let Body::Deferred(backlog) = &mut part.body {
                backlog.spill(|| self.staging.create_spill_file(folder))?;
            }
        }
        self.backlog_bytes = 0;
        Ok(())
    }

    /// An error in writing a part, with its directory.
    fn about(&self, folder: &str, error: &Error) -> Error {
        let url = self.staging.url_of(folder);
        let message = format!("cannot write a part file in {url}: {error}");
        if error.is_fatal() {
            return Error::Data(format!("filesystem: {message}"));
        }
        Error::external("filesystem", message)
    }

    /// Closes the parts that are large, old or silent enough.
    fn roll(&mut self) -> Result<()> {
        let now = self.clock.steady_ms();
        let ms = |limit: Duration| i64::try_from(limit.as_millis()).unwrap_or(i64::MAX);
        let (old, silent) = (ms(self.options.roll_after), ms(self.options.inactive_after));
        let large = self.options.roll_bytes;
        let due = self.open.extract_if(.., |_, part| {
            part.bytes() >= large || now - part.opened_ms >= old || now - part.written_ms >= silent
        });
        for (folder, part) in due.collect::<Vec<_>>() {
            self.close(&folder, part)?;
        }
        self.staging.poll()
    }

    fn close(&mut self, folder: &str, part: OpenPart) -> Result<()> {
        let (draft, finished) = match part.body {
            Body::Direct(draft, content) => {
                self.direct_left += 1;
                (draft, content.finish())
            }
            Body::Deferred(backlog) => {
                self.backlog_bytes -= backlog.memory_bytes();
                let (draft, mut content) = self.begin_file(folder)?;
                let written = backlog.write_to(|portion| content.write(portion));
                (draft, written.and_then(|()| content.finish()))
            }
        };
        finished.map_err(|error| self.about(folder, &error))?;
        self.staging.stage(folder, draft)
    }

    fn barrier(&mut self) -> Result<Vec<Committable>> {
        while let Some((folder, part)) = self.open.pop_first() {
            self.close(&folder, part)?;
        }
        self.staging.finish()?;
        // INSERT OVERWRITE commits nothing before the end, so each barrier reports the earlier files again.
        if self.options.overwrites {
            return Ok(self.staging.staged.clone());
        }
        Ok(std::mem::take(&mut self.staging.staged))
    }
}
