//! Reads a Parquet file, and separates the rows that have a bad value.

use std::fs::File;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{cast_with_options, take_record_batch};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use chrono::{Local, Utc};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReader,
    ParquetRecordBatchReaderBuilder,
};
use parquet::basic::{ConvertedType, Type as PhysicalType};
use parquet::errors::ParquetError;
use parquet::file::metadata::{FileMetaData, ParquetMetaData};
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use weir_dataflow::row_problems::Record;

use super::{FileRows, int96, sql_timestamp};
use crate::conform::{self, Misfit, Rules};

/// The time zone in which the file's timestamps are those of SQL. See [`sql_timestamp`].
#[derive(Clone, Copy)]
pub(super) enum FlinkZone {
    Local,
    Utc,
}

/// What is read of a file.
pub(super) struct Selection {
    pub file: File,
    pub metadata: ArrowReaderMetadata,
    /// The file's columns that are read, in order.
    pub roots: Vec<usize>,
    pub read: SchemaRef,
    pub batch_rows: usize,
    pub zone: Option<FlinkZone>,
    pub rules: Rules,
}

pub(super) struct Reader {
    selection: Selection,
    batches: ParquetRecordBatchReader,
    /// The same rows, if some timestamps wrap around in `batches`; see [`int96::without_overflow`].
    coarse: Option<ParquetRecordBatchReader>,
    offset: usize,
    /// Set once `batches` has strings as bytes: the schema that it had before.
    with_strings: Option<SchemaRef>,
}

pub(super) fn text(error: impl ToString) -> String {
    error.to_string()
}

impl Selection {
    fn batches(
        &self,
        metadata: ArrowReaderMetadata,
        offset: usize,
    ) -> Result<ParquetRecordBatchReader, String> {
        let mask = ProjectionMask::roots(metadata.parquet_schema(), self.roots.iter().copied());
        let file = self.file.try_clone().map_err(text)?;
        ParquetRecordBatchReaderBuilder::new_with_metadata(file, metadata)
            .with_projection(mask)
            .with_offset(offset)
            .with_batch_size(self.batch_rows)
            .build()
            .map_err(text)
    }

    fn coarse_batches(
        &self,
        metadata: ArrowReaderMetadata,
        offset: usize,
    ) -> Result<Option<ParquetRecordBatchReader>, String> {
        let coarse = int96::without_overflow(&self.file, metadata, &self.read).map_err(text)?;
        coarse
            .map(|coarse| self.batches(coarse, offset))
            .transpose()
    }
}

impl Reader {
    pub fn new(selection: Selection, offset: usize) -> Result<Self, String> {
        Ok(Self {
            batches: selection.batches(selection.metadata.clone(), offset)?,
            coarse: selection.coarse_batches(selection.metadata.clone(), offset)?,
            selection,
            offset,
            with_strings: None,
        })
    }

    pub fn next_rows(&mut self) -> Result<Option<FileRows>, String> {
        let stored = match self.batches.next().transpose() {
            // One string that is not UTF-8 fails its whole batch. Any other error occurs again.
            Err(_) if self.with_strings.is_none() => {
                self.read_strings_as_bytes()?;
                self.batches.next().transpose()
            }
            stored => stored,
        };
        let Some(stored) = stored.map_err(text)? else {
            return Ok(None);
        };
        self.offset += stored.num_rows();
        let coarse = self.coarse.as_mut().and_then(Iterator::next);
        let coarse = coarse.transpose().map_err(text)?;
        let convert = |range: Range<usize>| {
            if let Some(coarse) = &coarse {
                int96::check_range(&rows_in(coarse, range.clone())?, stored.schema_ref())?;
            }
            self.convert(rows_in(&stored, range)?)
        };
        let shown = coarse.as_ref().unwrap_or(&stored);
        let record = |row| Record::Row(shown, row).whole().unwrap_or_default().into();
        FileRows::isolate(stored.num_rows(), convert, record).map(Some)
    }

    fn convert(&self, mut rows: RecordBatch) -> Result<RecordBatch, Misfit> {
        if let Some(schema) = &self.with_strings {
            rows = with_strings(&rows, schema).map_err(Misfit::new)?;
        }
        let misfit = |error| Misfit::new(text(error));
        let rows = match self.selection.zone {
            Some(FlinkZone::Local) => sql_timestamp::decode(&rows, &Local).map_err(misfit)?,
            Some(FlinkZone::Utc) => sql_timestamp::decode(&rows, &Utc).map_err(misfit)?,
            None => rows,
        };
        conform::batch(&rows, &self.selection.read, self.selection.rules)
    }

    fn read_strings_as_bytes(&mut self) -> Result<(), String> {
        let selection = &self.selection;
        let metadata = without_strings(&selection.metadata).map_err(text)?;
        let (file, read) = (&selection.file, &selection.read);
        let metadata = int96::with_units(file, metadata, read, selection.rules).map_err(text)?;
        self.batches = selection.batches(metadata.clone(), self.offset)?;
        self.coarse = selection.coarse_batches(metadata, self.offset)?;
        let schema = selection.metadata.schema().project(&selection.roots);
        self.with_strings = Some(Arc::new(schema.map_err(text)?));
        Ok(())
    }
}

fn rows_in(rows: &RecordBatch, range: Range<usize>) -> Result<RecordBatch, ArrowError> {
    if range.len() == rows.num_rows() {
        return Ok(rows.clone());
    }
    // A slice of a list would still have the values of the other rows.
    let indices = UInt32Array::from_iter_values(range.map(|row| row as u32));
    take_record_batch(rows, &indices)
}

fn with_strings(rows: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, String> {
    let columns = rows.columns().iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| {
        cast_with_options(column, field.data_type(), &crate::STRICT).map_err(|_: ArrowError| {
            format!("field '{}': a string is not valid UTF-8", field.name())
        })
    });
    RecordBatch::try_new(Arc::clone(schema), columns.collect::<Result<_, _>>()?).map_err(text)
}

fn without_strings(metadata: &ArrowReaderMetadata) -> Result<ArrowReaderMetadata, ParquetError> {
    let footer = metadata.metadata().file_metadata();
    let root = as_bytes(&footer.schema_descr().root_schema_ptr())?;
    // The key-value pairs have an Arrow schema, which would name the strings again.
    let footer = FileMetaData::new(
        footer.version(),
        footer.num_rows(),
        footer.created_by().map(str::to_owned),
        None,
        Arc::new(SchemaDescriptor::new(root)),
        footer.column_orders().cloned(),
    );
    let groups = metadata.metadata().row_groups().to_vec();
    let metadata = Arc::new(ParquetMetaData::new(footer, groups));
    ArrowReaderMetadata::try_new(metadata, ArrowReaderOptions::new())
}

fn as_bytes(field: &TypePtr) -> Result<TypePtr, ParquetError> {
    Ok(Arc::new(match field.as_ref() {
        Type::GroupType { basic_info, fields } => Type::GroupType {
            basic_info: basic_info.clone(),
            fields: fields.iter().map(as_bytes).collect::<Result<_, _>>()?,
        },
        Type::PrimitiveType { basic_info, .. }
            if basic_info.converted_type() == ConvertedType::UTF8 =>
        {
            Type::primitive_type_builder(field.name(), PhysicalType::BYTE_ARRAY)
                .with_repetition(basic_info.repetition())
                .build()?
        }
        other => other.clone(),
    }))
}
