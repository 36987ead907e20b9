//! Reads a job's results as JSON records.

use std::collections::HashSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use arrow::json::LineDelimitedWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use rdkafka::Message;
use rdkafka::consumer::BaseConsumer;

const POLL: Duration = Duration::from_millis(50);

pub struct Record<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub seen_at: Instant,
}

impl Record<'_> {
    /// The newest event in this result.
    pub fn event(&self) -> Option<u64> {
        let digits = self
            .value?
            .strip_prefix(b"{\"id\":")?
            .split(|byte| *byte == b',')
            .next()?;
        std::str::from_utf8(digits).ok()?.parse().ok()
    }
}

pub enum Output {
    Topic(BaseConsumer),
    Parquet {
        directory: PathBuf,
        read: HashSet<PathBuf>,
    },
}

impl Output {
    /// Waits briefly for new results.
    pub fn poll(&mut self, take: &mut impl FnMut(Record<'_>)) -> anyhow::Result<()> {
        match self {
            Self::Topic(consumer) => {
                if let Some(message) = consumer.poll(POLL).transpose()? {
                    take(Record {
                        key: message.key(),
                        value: message.payload(),
                        seen_at: Instant::now(),
                    });
                }
            }
            Self::Parquet { directory, read } => {
                std::thread::sleep(POLL);
                let seen_at = Instant::now();
                for entry in std::fs::read_dir(directory)?.collect::<Result<Vec<_>, _>>()? {
                    if entry.file_name().to_string_lossy().starts_with("part-")
                        && read.insert(entry.path())
                    {
                        read_file(&entry.path(), |row| {
                            take(Record {
                                key: None,
                                value: Some(row),
                                seen_at,
                            })
                        })?;
                    }
                }
            }
        }
        Ok(())
    }
}

fn read_file(path: &Path, mut take: impl FnMut(&[u8])) -> anyhow::Result<()> {
    for batch in ParquetRecordBatchReader::try_new(File::open(path)?, 1024)? {
        let mut writer = LineDelimitedWriter::new(Vec::new());
        writer.write(&batch?)?;
        String::from_utf8(writer.into_inner())?
            .lines()
            .for_each(|line| take(line.as_bytes()));
    }
    Ok(())
}
