//! Avro records to columns.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::SchemaRef;
use arrow_avro::reader::{Decoder as RecordDecoder, ReaderBuilder};
use arrow_avro::schema::{AvroSchema, Fingerprint, FingerprintAlgorithm, SchemaStore};
use weir_dataflow::{Error, Result};

use super::super::{DecodeError, Decoded, Decoder, decoded};
use super::{Header, schema, spelled_out};

/// The library reads records behind a header that names their schema; this one is put before those that have none.
const HEADER: [u8; 5] = [0, 0, 0, 0, 1];
const SCHEMA_ID: u32 = 1;
/// Rows that the library collects before it wants to be emptied; more than a poll has.
const MAX_ROWS: usize = 1 << 20;

/// Reads records that were all written with one schema.
pub(in crate::format) struct AvroDecoder {
    schema: SchemaRef,
    header: Header,
    builder: Box<dyn Fn() -> Result<RecordDecoder> + Send>,
    records: RecordDecoder,
    /// A header and a record.
    framed: Vec<u8>,
}

impl AvroDecoder {
    /// `writer` and `reader` are Avro schemas, of the records and of `read`.
    pub(in crate::format) fn of_writer(
        writer: &str,
        reader: &str,
        read: &SchemaRef,
        header: Header,
    ) -> Result<Self> {
        let failed = |error: serde_json::Error| Error::Config(format!("format 'avro': {error}"));
        let spelled = spelled_out(writer).map_err(failed)?;
        let writer = spelled.unwrap_or_else(|| writer.to_owned());
        let reader = schema::with_names_of(reader, &writer).map_err(failed)?;
        let id = match header {
            Header::None => SCHEMA_ID,
            Header::Own(id) => id,
        };
        let builder = move || build(id, &writer, &reader);
        Ok(Self {
            schema: Arc::clone(read),
            header,
            records: builder()?,
            builder: Box::new(builder),
            framed: Vec::new(),
        })
    }

    /// The columns of some records. After an error it can be used again.
    pub(in crate::format) fn columns(
        &mut self,
        records: &[&[u8]],
    ) -> std::result::Result<Vec<ArrayRef>, DecodeError> {
        let arrays = self.read(records);
        if arrays.is_err() {
            // What the library has read of the broken record can't be taken back.
            self.records = (self.builder)().map_err(|error| DecodeError {
                record: 0,
                reason: error.to_string(),
            })?;
        }
        arrays
    }

    fn read(&mut self, records: &[&[u8]]) -> std::result::Result<Vec<ArrayRef>, DecodeError> {
        for (index, record) in records.iter().enumerate() {
            let failed = |reason: String| DecodeError {
                record: index,
                reason,
            };
            let framed = match self.header {
                Header::Own(_) => *record,
                Header::None => {
                    self.framed.clear();
                    self.framed.extend_from_slice(&HEADER);
                    self.framed.extend_from_slice(record);
                    self.framed.as_slice()
                }
            };
            let room = self.records.capacity();
            let taken = self.records.decode(framed).map_err(|error| {
                failed(format!(
                    "invalid Avro record for the table's schema: {error}"
                ))
            })?;
            if taken < framed.len() || self.records.capacity() + 1 != room {
                return Err(failed(format!(
                    "invalid Avro record for the table's schema: its length of {} bytes does not \
                     match the schema",
                    record.len()
                )));
            }
        }
        self.finish().map_err(|error| DecodeError {
            record: 0,
            reason: error,
        })
    }

    fn finish(&mut self) -> std::result::Result<Vec<ArrayRef>, String> {
        let Some(batch) = self.records.flush().map_err(|error| error.to_string())? else {
            return Ok(empty(&self.schema));
        };
        let exact = CastOptions {
            safe: false,
            ..CastOptions::default()
        };
        let columns = batch.columns().iter().zip(self.schema.fields());
        columns
            .map(|(column, field)| {
                cast_with_options(column, field.data_type(), &exact)
                    .map_err(|error| format!("field '{}': {error}", field.name()))
            })
            .collect()
    }
}

fn empty(schema: &SchemaRef) -> Vec<ArrayRef> {
    let fields = schema.fields().iter();
    fields
        .map(|field| arrow::array::new_empty_array(field.data_type()))
        .collect()
}

fn build(id: u32, writer: &str, reader: &str) -> Result<RecordDecoder> {
    let failed = |error: arrow::error::ArrowError| Error::Config(format!("format 'avro': {error}"));
    let mut store = SchemaStore::new_with_type(FingerprintAlgorithm::Id);
    store
        .set(Fingerprint::Id(id), AvroSchema::new(writer.to_owned()))
        .map_err(failed)?;
    ReaderBuilder::new()
        .with_writer_schema_store(store)
        .with_reader_schema(AvroSchema::new(reader.to_owned()))
        .with_batch_size(MAX_ROWS)
        .build_decoder()
        .map_err(failed)
}

impl Decoder for AvroDecoder {
    fn decode(&mut self, records: &[&[u8]]) -> std::result::Result<Decoded, DecodeError> {
        let arrays = self.columns(records)?;
        decoded(&self.schema, arrays, records.len())
    }
}
