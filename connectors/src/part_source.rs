//! Tables that end and come in numbered parts, each of which gives its rows in the same order whenever it is read: the databases of a savepoint, the
//! ranges of a table. One part is one split; its state is the number of rows that were read of it.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use weir_dataflow::{Batch, Result, SourceEvent, SourceReader};

use crate::context::SourceContext;
use crate::io_thread::{Outlet, Produced, Producer};
use crate::split_state;

/// Batches that wait for the slot.
const QUEUE: usize = 4;

/// State of one split.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct PartState {
    part: u32,
    /// Rows that were read.
    rows: u64,
    finished: bool,
}

enum Event {
    /// The part, and whether this subtask has more to read after it.
    Started(u32, bool),
    Batch(u32, RecordBatch),
    Finished(u32),
}

/// The reader of one subtask. It owns the parts p with p % parallelism = its number.
pub(crate) struct PartSource {
    producer: Producer<Event>,
    parts: BTreeMap<u32, PartState>,
    /// Nothing came from the thread yet.
    discovering: bool,
    has_queued: bool,
}

impl PartSource {
    /// `read` runs on a thread of its own, and offers all parts in order.
    pub(crate) fn open(
        connector: &'static str,
        context: &SourceContext,
        read: impl FnOnce(&Parts<'_>) -> Result<()> + Send + 'static,
    ) -> Result<Self> {
        let (subtask, parallelism) = (context.info.subtask, context.info.parallelism.max(1));
        let mut parts = BTreeMap::new();
        for item in &context.restored {
            let state: PartState = split_state::decode(connector, item)?;
            if state.part % parallelism == subtask {
                parts.insert(state.part, state);
            }
        }
        let restored = parts.clone();
        let run = move |outlet: &Outlet<Event>| {
            read(&Parts {
                outlet,
                restored,
                subtask,
                parallelism,
            })
        };
        let name = format!("weir-{connector}");
        Ok(Self {
            producer: Producer::spawn(&name, QUEUE, context.waker.clone(), run)?,
            parts,
            discovering: true,
            has_queued: false,
        })
    }

    fn part(&mut self, part: u32) -> &mut PartState {
        self.parts.entry(part).or_insert(PartState {
            part,
            rows: 0,
            finished: false,
        })
    }
}

impl SourceReader for PartSource {
    fn poll(&mut self) -> Result<SourceEvent> {
        Ok(match self.producer.poll()? {
            Produced::Nothing => SourceEvent::Pending,
            Produced::End => {
                self.discovering = false;
                SourceEvent::EndOfData
            }
            Produced::Item(Event::Started(split, has_queued)) => {
                self.has_queued = has_queued;
                self.part(split);
                SourceEvent::SplitStarted(split)
            }
            Produced::Item(Event::Batch(split, data)) => {
                self.part(split).rows += data.num_rows() as u64;
                let batch = Batch::inserts(data);
                SourceEvent::Batch { split, batch }
            }
            Produced::Item(Event::Finished(split)) => {
                self.part(split).finished = true;
                SourceEvent::SplitFinished(split)
            }
        })
    }

    fn snapshot(&mut self, _: u64) -> Result<Vec<Bytes>> {
        self.parts.values().map(split_state::encode).collect()
    }

    fn is_discovering(&self) -> bool {
        self.discovering
    }

    fn has_queued_splits(&self) -> bool {
        self.has_queued
    }

    fn close(&mut self) {
        self.producer.close();
    }
}

/// Takes the parts from the thread that reads them.
pub(crate) struct Parts<'a> {
    outlet: &'a Outlet<Event>,
    restored: BTreeMap<u32, PartState>,
    subtask: u32,
    parallelism: u32,
}

impl Parts<'_> {
    /// Has one of `total` parts read by `read`, unless it is another subtask's or was read before. False: the reader was closed, and the thread is to end.
    pub(crate) fn offer(
        &self,
        part: u32,
        total: usize,
        read: impl FnOnce(&mut PartRows<'_>) -> Result<()>,
    ) -> Result<bool> {
        if part % self.parallelism != self.subtask {
            return Ok(true);
        }
        let skip = match self.restored.get(&part) {
            Some(state) if state.finished => return Ok(true),
            Some(state) => state.rows,
            None => 0,
        };
        let mut later = (part..total as u32)
            .step_by(self.parallelism as usize)
            .skip(1);
        let has_queued = later.any(|part| !self.restored.get(&part).is_some_and(|s| s.finished));
        if self.outlet.send(Event::Started(part, has_queued)).is_err() {
            return Ok(false);
        }
        let mut rows = PartRows {
            outlet: self.outlet,
            part,
            skip,
            open: true,
        };
        read(&mut rows)?;
        Ok(rows.open && self.outlet.send(Event::Finished(part)).is_ok())
    }
}

/// Takes the rows of one part, from its first on.
pub(crate) struct PartRows<'a> {
    outlet: &'a Outlet<Event>,
    part: u32,
    skip: u64,
    open: bool,
}

impl PartRows<'_> {
    /// Waits for room. Rows that were read before the restore are left out. False: the reader was closed, and no more rows are wanted.
    pub(crate) fn send(&mut self, rows: RecordBatch) -> bool {
        let skipped = self.skip.min(rows.num_rows() as u64);
        self.skip -= skipped;
        let left = rows.num_rows() - skipped as usize;
        if left > 0 && self.open {
            let rows = rows.slice(skipped as usize, left);
            self.open = self.outlet.send(Event::Batch(self.part, rows)).is_ok();
        }
        self.open
    }
}
