//! Reads a job's results as JSON records.

use std::collections::HashSet;
use std::fs::{DirEntry, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use arrow::json::LineDelimitedWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use rdkafka::Message;
use rdkafka::consumer::BaseConsumer;

use super::catalog::Catalog;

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

pub enum Files {
    Directory(PathBuf),
    Iceberg(Box<Catalog>),
}

impl Files {
    /// Includes at least those that were committed since the last call.
    fn committed(&mut self) -> anyhow::Result<Vec<PathBuf>> {
        match self {
            Self::Directory(directory) => {
                let mut entries = std::fs::read_dir(directory)?.collect::<Result<Vec<_>, _>>()?;
                entries.retain(|entry| entry.file_name().to_string_lossy().starts_with("part-"));
                Ok(entries.iter().map(DirEntry::path).collect())
            }
            Self::Iceberg(catalog) => catalog.poll_files(),
        }
    }
}

pub enum Output {
    Topic(BaseConsumer),
    Parquet {
        files: Files,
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
            Self::Parquet { files, read } => {
                std::thread::sleep(POLL);
                let seen_at = Instant::now();
                for path in files.committed()? {
                    if read.insert(path.clone()) {
                        read_file(&path, |row| {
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
