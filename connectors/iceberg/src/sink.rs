//! The sink's side on the slot thread: converts and partitions batches.

use std::sync::Arc;

use bytes::Bytes;
use weir_connectors_api::SinkContext;
use weir_connectors_support::io_thread::Worker;
use weir_connectors_support::table_labels;
use weir_dataflow::row_problems::{ProblemKind, Reporter};
use weir_dataflow::{Batch, Committer, Deferred, Result, SinkWriter};

use crate::CONNECTOR;
use crate::commit::IcebergCommitter;
use crate::declaration::Declaration;
use crate::latest::Changes;
use crate::layout::Layout;
use crate::open_files::{Command, OpenFiles};
use crate::share;
use crate::target::Target;
use crate::uploads::Uploads;

/// Batches that wait for the thread.
const QUEUE: usize = 8;

/// The writer of one subtask.
pub(crate) struct IcebergWriter {
    layout: Arc<Layout>,
    rejected: Reporter,
    worker: Worker<Command>,
    committer: Arc<IcebergCommitter>,
}

impl IcebergWriter {
    pub(crate) fn open(
        target: Arc<Target>,
        declared: &Declaration,
        sql_name: &str,
        context: &SinkContext,
    ) -> Result<Self> {
        let layout = Arc::clone(&target.layout);
        let labels = table_labels(&context.info, sql_name);
        let uploads = Uploads::new(Arc::clone(&target), &labels, context);
        let open_files = OpenFiles::new(Arc::clone(&layout), uploads, context.buffer_bytes);
        Ok(Self {
            layout,
            rejected: Reporter::new(&context.info, ProblemKind::Rejected, None),
            worker: Worker::spawn("weir-iceberg", QUEUE, context.waker.clone(), open_files)?,
            committer: Arc::new(IcebergCommitter::new(target, declared, &labels, context)?),
        })
    }
}

impl SinkWriter for IcebergWriter {
    fn ready(&mut self) -> Result<bool> {
        self.worker.ready()
    }

    fn write(&mut self, batch: &Batch) -> Result<()> {
        let reason = "a row does not fit the Iceberg table";
        if let Some(key) = &self.layout.key {
            let convert = |rows: &Batch| Changes::of(rows, key, &self.layout);
            for changes in self.rejected.bisect(batch, reason, convert)? {
                let rows = changes.len();
                self.worker.write(Command::Change(changes), rows)?;
            }
            return Ok(());
        }
        let parts = self.rejected.bisect(batch, reason, |rows| {
            let converted = self.layout.columns.convert(rows.data())?;
            self.layout.partitioner.split(converted)
        })?;
        let parts = parts.into_iter().flatten().collect();
        self.worker.write(Command::Write(parts), batch.num_rows())
    }

    fn end_of_data(&mut self) {
        self.committer.end_of_data();
    }

    fn prepare(&mut self, _: u64) -> Result<Deferred<Vec<Bytes>>> {
        let share = self.worker.request(CONNECTOR, Command::Barrier)?;
        Ok(Box::new(move || share::encode(share()?.as_slice())))
    }

    fn committer(&self) -> Option<Arc<dyn Committer>> {
        Some(Arc::clone(&self.committer) as Arc<dyn Committer>)
    }

    fn close(&mut self) {
        self.committer.close();
        self.worker.close();
    }
}
