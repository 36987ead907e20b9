//! Encodes rows with the registered schema, behind the header that names it.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use flate2::{Compress, Compression};
use weir_dataflow::{Batch, Error, Result};

use super::wire::deflate;
use super::{Registry, Wire, WriterSchema};
use crate::avro::{AvroEncoder, spelled_out};
use crate::{EncodedRecords, Encoder};

pub(crate) struct RegistryEncoder {
    create: Box<dyn Fn() -> Result<Writer> + Send>,
    /// Created once the schema is registered.
    writer: Option<Writer>,
}

pub(crate) struct Writer {
    header: Vec<u8>,
    /// The encoded union index, or nothing.
    branch: Vec<u8>,
    rows: Box<dyn Encoder>,
    zlib: Option<Compress>,
    encoded: EncodedRecords,
    body: Vec<u8>,
}

impl RegistryEncoder {
    /// `candidates`: equivalent Avro schemas for `schema`. The first that the registry accepts is used.
    pub fn new(
        registry: &Arc<Registry>,
        schema: &SchemaRef,
        candidates: Vec<String>,
    ) -> Result<Self> {
        for candidate in &candidates {
            Writer::avro(schema, candidate, registry.wire(), 0)?;
        }
        registry.propose(candidates);
        let (registry, schema) = (Arc::clone(registry), Arc::clone(schema));
        Ok(Self::deferred(move || {
            let registered = registry.registered()?;
            Writer::avro(&schema, &registered.schema, registry.wire(), registered.id)
        }))
    }

    /// `create` is called for the first batch, when the schema has its ID.
    pub fn deferred(create: impl Fn() -> Result<Writer> + Send + 'static) -> Self {
        Self {
            create: Box::new(create),
            writer: None,
        }
    }
}

impl Encoder for RegistryEncoder {
    fn encode(&mut self, batch: &Batch, out: &mut EncodedRecords) -> Result<()> {
        if let Some(writer) = &mut self.writer {
            return writer.encode(batch, out);
        }
        let writer = (self.create)()?;
        self.writer.insert(writer).encode(batch, out)
    }
}

impl Writer {
    pub fn new(header: Vec<u8>, rows: Box<dyn Encoder>) -> Self {
        Self {
            header,
            branch: Vec::new(),
            rows,
            zlib: None,
            encoded: EncodedRecords::default(),
            body: Vec::new(),
        }
    }

    fn avro(schema: &SchemaRef, avro: &str, wire: Wire, id: super::SchemaId) -> Result<Self> {
        let invalid = |reason: &str| {
            Error::Config(format!(
                "the Avro schema cannot be used to write the table: {reason}"
            ))
        };
        let avro = WriterSchema::parse(avro, &[]).map_err(|reason| invalid(&reason))?;
        let (record, index) = avro
            .first_record()
            .ok_or_else(|| invalid("it is not a record"))?;
        let mut branch = Vec::new();
        if let Some(index) = index {
            prost::encoding::encode_varint(index as u64 * 2, &mut branch);
        }
        // The Avro library does not resolve a type that is used by name, such as `after` in Debezium's schemas.
        let spelled = spelled_out(record).map_err(|error| invalid(&error.to_string()))?;
        let rows = AvroEncoder::of_schema(schema, spelled.unwrap_or_else(|| record.to_owned()));
        let rows = rows.map_err(|error| match error {
            Error::Internal(reason) => invalid(&reason),
            other => other,
        })?;
        let compresses = wire == Wire::Glue { compresses: true };
        Ok(Self {
            branch,
            zlib: compresses.then(|| Compress::new(Compression::default(), true)),
            ..Self::new(wire.header(id), Box::new(rows))
        })
    }

    fn encode(&mut self, batch: &Batch, out: &mut EncodedRecords) -> Result<()> {
        self.encoded.clear();
        self.rows.encode(batch, &mut self.encoded)?;
        for row in self.encoded.iter() {
            out.bytes.extend_from_slice(&self.header);
            if let Some(zlib) = &mut self.zlib {
                self.body.clear();
                self.body.extend_from_slice(&self.branch);
                self.body.extend_from_slice(row);
                deflate(zlib, &self.body, &mut out.bytes)
                    .map_err(|error| Error::io("cannot compress a record", error))?;
            } else {
                out.bytes.extend_from_slice(&self.branch);
                out.bytes.extend_from_slice(row);
            }
            out.ends.push(out.bytes.len());
        }
        Ok(())
    }
}
