//! Records to columns, by the schema that each was written with.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;

use super::super::avro::{AvroDecoder, Header};
use super::super::{DecodeError, Decoded, Decoder, decoded};
use super::Registry;
use super::registry::schema_id;

/// See the module.
pub(super) struct ConfluentDecoder {
    registry: Arc<Registry>,
    schema: SchemaRef,
    /// Of `schema`, in Avro.
    reader: String,
    /// By the number of the writer's schema.
    decoders: HashMap<u32, AvroDecoder>,
}

impl ConfluentDecoder {
    pub(super) fn new(registry: Arc<Registry>, schema: SchemaRef, reader: String) -> Self {
        Self {
            registry,
            schema,
            reader,
            decoders: HashMap::new(),
        }
    }

    fn decoder(&mut self, id: u32) -> std::result::Result<&mut AvroDecoder, String> {
        if !self.decoders.contains_key(&id) {
            let writer = self.registry.schema(id);
            let writer = writer.ok_or_else(|| format!("schema {id} was not looked up"))?;
            let decoder =
                AvroDecoder::of_writer(&writer, &self.reader, &self.schema, Header::Own(id));
            let decoder = decoder.map_err(|error| {
                format!("writer schema {id} is incompatible with the table's schema: {error}")
            })?;
            self.decoders.insert(id, decoder);
        }
        self.decoders
            .get_mut(&id)
            .ok_or_else(|| "no decoder".to_owned())
    }

    /// Records that were written with one schema; the first of them is the one of this index.
    fn run(
        &mut self,
        first: usize,
        id: u32,
        records: &[&[u8]],
    ) -> std::result::Result<Vec<ArrayRef>, DecodeError> {
        let failed = |reason| DecodeError {
            record: first,
            reason,
        };
        let decoder = self.decoder(id).map_err(failed)?;
        decoder.columns(records).map_err(|error| DecodeError {
            record: first + error.record,
            ..error
        })
    }
}

impl Decoder for ConfluentDecoder {
    fn decode(&mut self, records: &[&[u8]]) -> std::result::Result<Decoded, DecodeError> {
        let mut parts = Vec::new();
        let mut first = 0;
        while first < records.len() || parts.is_empty() {
            let rest = records.get(first..).unwrap_or_default();
            let Some(id) = rest.first().map(|record| schema_id(record)) else {
                let none = self.schema.fields().iter();
                let none = none.map(|field| arrow::array::new_empty_array(field.data_type()));
                return decoded(&self.schema, none.collect(), 0);
            };
            let id = id.ok_or_else(|| DecodeError {
                record: first,
                reason: "unknown magic byte or missing schema ID: the record is not in the Schema \
                    Registry wire format"
                    .to_owned(),
            })?;
            let length = rest
                .iter()
                .take_while(|record| schema_id(record) == Some(id))
                .count();
            let run = rest.get(..length).unwrap_or_default();
            let columns = self.run(first, id, run)?;
            parts.push(decoded(&self.schema, columns, length)?.columns);
            first += length;
        }
        if let [_] = parts.as_slice() {
            return Ok(Decoded::inserts(parts.remove(0)));
        }
        let all: std::result::Result<RecordBatch, _> = concat_batches(&self.schema, &parts);
        all.map(Decoded::inserts).map_err(|error| DecodeError {
            record: 0,
            reason: error.to_string(),
        })
    }
}
