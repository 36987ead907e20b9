//! Files that hold rows in blocks of their own instead of records one after another: Avro's object containers and Parquet.
//!
//! A file is read from its first row, or from a row on; it is written as a whole and is none before [`ContainerWriter::finish`].

mod annotations;
mod avro;
mod blocks;
mod dictionaries;
mod float_order;
mod int96;
mod page_spill;
mod parquet;
mod parquet_file;
mod parquet_reader;
mod parquet_writer;
mod row_count;
mod rows;
mod schema;
mod sql_timestamp;

use std::fs::File;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use weir_dataflow::{Error, Result};

pub use self::annotations::annotated_schema;
pub use self::avro::AvroFiles;
pub use self::parquet::ParquetFiles;
pub use self::parquet_writer::ParquetWriter;
pub use self::rows::{FileRows, InvalidRow};
pub use self::schema::FileSchema;

/// A format of files.
#[derive(Debug, Clone)]
pub enum Container {
    Avro(AvroFiles),
    Parquet(ParquetFiles),
}

/// The rows of a file. An error is that of the file, and no rows follow it.
pub type Rows = Box<dyn Iterator<Item = Result<FileRows, String>>>;

fn until_error(next: impl FnMut() -> Result<Option<FileRows>, String> + 'static) -> Rows {
    let mut next = Some(next);
    Box::new(std::iter::from_fn(move || {
        let rows = next.as_mut()?().transpose();
        if !matches!(rows, Some(Ok(_))) {
            next = None;
        }
        rows
    }))
}

impl Container {
    /// Whether the format can hold the columns.
    ///
    /// # Errors
    /// For types that it has none for, with the column's name.
    pub fn check(&self, schema: &SchemaRef) -> Result<()> {
        match self {
            Self::Avro(files) => files.check(schema),
            Self::Parquet(_) => parquet::check(schema),
        }
    }

    /// Whether a file that is written with these columns can be read back with them.
    ///
    /// # Errors
    /// As [`Self::check`], and for names that the format does not allow.
    pub fn check_writable(&self, schema: &SchemaRef) -> Result<()> {
        self.check(schema)?;
        match self {
            Self::Avro(_) => crate::avro::check_names(schema),
            Self::Parquet(_) => Ok(()),
        }
    }

    /// Whether a file can hold the values. They are written later, when no row can be set aside.
    ///
    /// # Errors
    /// For a timestamp outside the range of its stored unit, or with nanoseconds that nobody has decided on.
    pub fn check_rows(&self, rows: &RecordBatch) -> Result<()> {
        match self {
            Self::Avro(_) => Ok(()),
            Self::Parquet(files) => files.check_rows(rows),
        }
    }

    /// Reads the columns `read` from row `skip` on. Columns that the file does not have are NULL.
    ///
    /// # Errors
    /// Why the file cannot be read, without its name.
    pub fn open(&self, file: File, read: &SchemaRef, skip: u64) -> Result<Rows, String> {
        match self {
            Self::Avro(files) => files.open(file, read, skip),
            Self::Parquet(files) => files.open(file, read, skip),
        }
    }

    /// Begins a file with rows of `schema`.
    ///
    /// # Errors
    /// As [`Self::check`].
    pub fn create(&self, file: File, schema: &SchemaRef) -> Result<ContainerWriter> {
        Ok(match self {
            Self::Avro(files) => ContainerWriter::Avro(files.create(file, schema)?),
            Self::Parquet(files) => ContainerWriter::Parquet(files.create(file, schema)?),
        })
    }
}

/// A file that is being written.
pub enum ContainerWriter {
    Avro(Box<avro::Writer>),
    Parquet(Box<ParquetWriter>),
}

impl ContainerWriter {
    /// Appends rows.
    ///
    /// # Errors
    /// Of the disk.
    pub fn write(&mut self, rows: &RecordBatch) -> Result<()> {
        match self {
            Self::Avro(writer) => writer.write(rows),
            Self::Parquet(writer) => writer.write(rows),
        }
    }

    /// Bytes of the file so far, those that are still collected for its next block included.
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Avro(writer) => writer.bytes(),
            Self::Parquet(writer) => writer.bytes(),
        }
    }

    /// Writes what makes it a file of its format.
    ///
    /// # Errors
    /// Of the disk.
    pub fn finish(self) -> Result<()> {
        match self {
            Self::Avro(writer) => writer.finish(),
            Self::Parquet(writer) => writer.finish().map(drop),
        }
    }
}

fn failed(format: &str, error: impl std::fmt::Display) -> Error {
    Error::external(
        "filesystem",
        format!("cannot write a file of format '{format}': {error}"),
    )
}

#[cfg(test)]
mod tests;
