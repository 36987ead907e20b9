//! Reads the schema that a file was written with.

use std::fs::File;

use arrow::datatypes::DataType;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use weir_dataflow::{Error, Result};

use super::blocks::Blocks;
use super::{Container, int96};
use crate::avro::written_type;

/// The schema of an Avro or Parquet file.
#[derive(Debug)]
pub struct FileSchema {
    pub row: DataType,
    /// Whether a 96-bit timestamp is outside the range of TIMESTAMP(9).
    pub exceeds_nanoseconds: bool,
}

impl Container {
    /// # Errors
    /// Why the file cannot be read, without its name.
    pub fn schema_of(&self, file: File) -> Result<FileSchema> {
        match self {
            Self::Avro(_) => {
                let (_, schema) =
                    Blocks::open(file).map_err(|error| Error::Data(error.to_string()))?;
                Ok(FileSchema {
                    row: written_type(&schema)?,
                    exceeds_nanoseconds: false,
                })
            }
            Self::Parquet(_) => {
                let metadata = ArrowReaderMetadata::load(&file, ArrowReaderOptions::new())
                    .map_err(|error| Error::Data(error.to_string()))?;
                let coarse = int96::without_overflow(&file, metadata.clone(), metadata.schema());
                Ok(FileSchema {
                    row: DataType::Struct(metadata.schema().fields().clone()),
                    exceeds_nanoseconds: !matches!(coarse, Ok(None)),
                })
            }
        }
    }
}
