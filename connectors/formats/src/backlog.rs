//! Collects the rows of a part file that has no descriptor or encoder yet: in memory, and beyond a budget in a spill file.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use tempfile::TempPath;
use weir_dataflow::{Error, Result};

const BUFFER_BYTES: usize = 256 << 10;

/// Part of what goes into a file, made on the slot's thread.
pub enum Portion {
    /// Records with their ends of line.
    Lines(Vec<u8>),
    Rows(RecordBatch),
}

/// Holds either lines or rows. A spill file has the lines, or one Arrow stream per spill.
#[derive(Default)]
pub struct Backlog {
    has_lines: bool,
    lines: Vec<u8>,
    rows: Vec<RecordBatch>,
    memory_bytes: usize,
    spill: Option<TempPath>,
    spilled_bytes: u64,
}

fn failed(error: io::Error) -> Error {
    Error::io("cannot use a spill file for the rows of a partition", error)
}

impl Backlog {
    /// Returns by how much its memory has grown.
    pub fn push(&mut self, portion: Portion) -> usize {
        let bytes = match portion {
            Portion::Lines(lines) => {
                self.has_lines = true;
                self.lines.extend_from_slice(&lines);
                lines.len()
            }
            Portion::Rows(rows) => {
                let bytes = rows.get_array_memory_size();
                self.rows.push(rows);
                bytes
            }
        };
        self.memory_bytes += bytes;
        bytes
    }

    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// The uncompressed size of all rows.
    pub fn bytes(&self) -> u64 {
        self.spilled_bytes + self.memory_bytes as u64
    }

    /// Moves the rows in memory to the spill file, which `create` makes if there is none. The file is closed again.
    pub fn spill(&mut self, create: impl FnOnce() -> Result<TempPath>) -> Result<()> {
        if self.memory_bytes == 0 {
            return Ok(());
        }
        let path = match self.spill.take() {
            Some(path) => path,
            None => create()?,
        };
        let path = self.spill.insert(path);
        let file = File::options().append(true).open(&*path).map_err(failed)?;
        let mut out = BufWriter::new(&file);
        out.write_all(&std::mem::take(&mut self.lines))
            .map_err(failed)?;
        if let Some(rows) = self.take_rows()? {
            let mut stream = StreamWriter::try_new(&mut out, rows.schema_ref())?;
            stream.write(&rows)?;
            stream.finish()?;
        }
        out.flush().map_err(failed)?;
        self.spilled_bytes = file.metadata().map_err(failed)?.len();
        self.memory_bytes = 0;
        Ok(())
    }

    fn take_rows(&mut self) -> Result<Option<RecordBatch>> {
        let rows = std::mem::take(&mut self.rows);
        let joined = rows
            .first()
            .map(|it| concat_batches(it.schema_ref(), &rows));
        Ok(joined.transpose()?)
    }

    /// As [`Self::write_to`], for a backlog without lines.
    pub fn write_rows(self, mut write: impl FnMut(&RecordBatch) -> Result<()>) -> Result<()> {
        self.write_to(|portion| match portion {
            Portion::Rows(rows) => write(rows),
            Portion::Lines(_) => Err(Error::internal("a data file cannot hold lines")),
        })
    }

    /// Writes all rows in their order.
    pub fn write_to(mut self, mut write: impl FnMut(&Portion) -> Result<()>) -> Result<()> {
        if let Some(path) = &self.spill {
            let file = File::open(path).map_err(failed)?;
            let mut spilled = BufReader::with_capacity(BUFFER_BYTES, file);
            while !spilled.fill_buf().map_err(failed)?.is_empty() {
                if self.has_lines {
                    let lines = spilled.buffer().to_vec();
                    spilled.consume(lines.len());
                    write(&Portion::Lines(lines))?;
                    continue;
                }
                for rows in StreamReader::try_new(&mut spilled, None)? {
                    write(&Portion::Rows(rows?))?;
                }
            }
        }
        match self.take_rows()? {
            Some(rows) => write(&Portion::Rows(rows)),
            None if self.lines.is_empty() => Ok(()),
            None => write(&Portion::Lines(self.lines)),
        }
    }
}
