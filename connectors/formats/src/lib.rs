//! Formats: the bytes of records to columns and back.
//!
//! A [`Decoder`] takes the records of one poll together and writes them straight into columns; an [`Encoder`] writes the rows of a batch one
//! record after another into one buffer. Neither knows where records come from or go to: the connector adds split and position to an error.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod avro;
pub mod backlog;
mod cdc;
pub mod cells;
mod charset;
pub mod column;
mod confluent;
pub mod conform;
pub mod container;
mod csv;
mod debezium_decimal;
mod file_head;
mod glue;
pub mod json;
mod layout;
mod maps;
mod nulled;
mod option_classes;
pub mod parse;
pub mod print;
mod problems;
mod protobuf;
mod raw;
mod registry;
#[cfg(test)]
mod round_trip_tests;
pub mod scalar;
mod schema_registry;
mod skipping;
pub mod spill_directory;
mod units;

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use arrow::compute::CastOptions;
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::error::ArrowError;
pub use cdc::{
    CANAL, DEBEZIUM, Dialect, MAXWELL, Updates, change_time_key, event_rows, is_of_value,
};
pub use csv::{CSV_DELIMITERS, CsvLine, CsvLines};
pub use file_head::{HEAD_BYTES, excel_delimiter};
pub use layout::Layout;
pub use nulled::NulledField;
pub use problems::DecodeProblems;
pub use registry::{Format, Framing};
pub use schema_registry::{Registration, Registry};
pub use skipping::{RecordKind, Skipping, renumber};
use weir_connectors_api::Formats;
use weir_dataflow::{Batch, Error, Result, RowKind};

/// What the registry needs of the formats.
pub const FORMATS: Formats = Formats {
    names: registry::KNOWN,
    options: option_classes::OPTION_CLASSES,
    secrets: confluent::SECRETS,
    embed_schemas: protobuf::with_embedded_schemas,
};

/// The rows of some records.
pub struct Decoded {
    /// The columns, in the decoder's schema.
    pub columns: RecordBatch,
    /// One a row; `None`: all `+I`.
    pub kinds: Option<Vec<RowKind>>,
    /// Index of the record that each row came from; `None`: row i came from record i.
    pub record_of_row: Option<Vec<u32>>,
    /// Records that were left out, by `ignore-parse-errors` or by [`Skipping`].
    pub skipped: Vec<DecodeError>,
    /// Invalid fields that were read as NULL (`ignore-parse-errors`).
    pub nulled: Vec<NulledField>,
}

impl Decoded {
    /// Rows without kinds, none left out.
    pub fn inserts(columns: RecordBatch) -> Self {
        Self {
            columns,
            kinds: None,
            record_of_row: None,
            skipped: Vec::new(),
            nulled: Vec::new(),
        }
    }

    /// The index of the record that a row came from.
    pub fn record_of(&self, row: usize) -> usize {
        let record = self.record_of_row.as_ref().and_then(|all| all.get(row));
        record.map_or(row, |record| *record as usize)
    }
}

/// A batch of `rows` rows, also if it has no columns.
pub fn batch_of(
    schema: &SchemaRef,
    columns: Vec<ArrayRef>,
    rows: usize,
) -> Result<RecordBatch, ArrowError> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)
}

/// The schema with NULL allowed in every field.
pub fn nullable(schema: &Schema) -> SchemaRef {
    let fields = schema.fields().iter();
    let fields = fields.map(|field| Field::clone(field).with_nullable(true));
    Arc::new(Schema::new(Vec::from_iter(fields)))
}

/// Casts that fail instead of giving NULL.
pub const STRICT: CastOptions<'static> = CastOptions {
    safe: false,
    format_options: arrow::util::display::FormatOptions::new(),
};

/// Rows without kinds, row i from record i.
fn decoded(schema: &SchemaRef, arrays: Vec<ArrayRef>, rows: usize) -> Result<Decoded, DecodeError> {
    let columns = batch_of(schema, arrays, rows).map_err(DecodeError::of_batch)?;
    Ok(Decoded::inserts(columns))
}

/// Why a record can't be decoded. Never holds the record's content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodeError {
    /// Index among the records given.
    pub record: usize,
    /// What is wrong, and where in the record.
    pub reason: String,
}

impl DecodeError {
    /// An error that cannot be attributed to one record.
    pub fn of_batch(error: impl std::fmt::Display) -> Self {
        Self::new(0, error.to_string())
    }

    /// An error of the record with this index.
    pub fn new(record: usize, reason: String) -> Self {
        Self { record, reason }
    }

    /// The error that fails the job. `place` names split and offset: "partition 3, offset 17".
    pub fn at(&self, table: &str, place: &str) -> Error {
        Error::Data(format!(
            "table '{table}', {place}: cannot decode the record: {}",
            self.reason
        ))
    }
}

/// Bytes of records to columns. Its rows do not depend on earlier calls.
pub trait Decoder: Send {
    /// The rows of `records`, in their order.
    fn decode(&mut self, records: &[&[u8]]) -> Result<Decoded, DecodeError>;
}

/// Rows as bytes, one record a row.
#[derive(Debug, Default)]
pub struct EncodedRecords {
    /// The records one after another, without separators.
    pub bytes: Vec<u8>,
    /// End of each record in `bytes`.
    pub ends: Vec<usize>,
}

impl EncodedRecords {
    /// Empties it and keeps the memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
    }

    /// A record's bytes.
    pub fn get(&self, index: usize) -> Option<&[u8]> {
        let start = match index.checked_sub(1) {
            Some(before) => *self.ends.get(before)?,
            None => 0,
        };
        self.bytes.get(start..*self.ends.get(index)?)
    }

    /// Each record's bytes.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        starts
            .zip(&self.ends)
            .map(|(start, end)| &self.bytes[start..*end])
    }
}

/// Columns to bytes of records.
pub trait Encoder: Send {
    /// Appends one record a row, or in a change format one for each of [`event_rows`].
    fn encode(&mut self, batch: &Batch, out: &mut EncodedRecords) -> Result<()>;
}
