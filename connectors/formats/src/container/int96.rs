//! Parquet's 96-bit timestamps. The library reads them as nanoseconds unless told otherwise, and wraps around outside the years 1677 to 2262.

use std::fs::File;
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, Fields, Schema, SchemaRef, TimeUnit};
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::basic::Type as PhysicalType;
use parquet::column::reader::ColumnReader;
use parquet::data_type::Int96;
use parquet::errors::{ParquetError, Result};
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::schema::types::SchemaDescriptor;
use weir_common::limits::BATCH_ROWS;

use crate::conform::find;
use crate::parse::out_of_range;

/// The metadata with which each 96-bit timestamp is read in the unit of its column.
///
/// # Errors
/// If a value that must be read as nanoseconds is out of their range.
pub(super) fn in_column_units(
    file: &File,
    metadata: ArrowReaderMetadata,
    read: &SchemaRef,
) -> std::result::Result<ArrowReaderMetadata, String> {
    in_units(file, metadata, read, TimeUnit::Second)
}

/// Like [`in_column_units`], but keeps finer digits as far as the range of the values allows, so that their loss can be noticed.
pub(super) fn in_finest_units(
    file: &File,
    metadata: ArrowReaderMetadata,
    read: &SchemaRef,
) -> std::result::Result<ArrowReaderMetadata, String> {
    in_units(file, metadata.clone(), read, TimeUnit::Nanosecond)
        .or_else(|_| in_units(file, metadata, read, TimeUnit::Microsecond))
}

fn in_units(
    file: &File,
    metadata: ArrowReaderMetadata,
    read: &SchemaRef,
    coarsest: TimeUnit,
) -> std::result::Result<ArrowReaderMetadata, String> {
    let text = |error: ParquetError| error.to_string();
    let mut leaves = Leaves {
        schema: metadata.parquet_schema(),
        coarsest,
        next: 0,
        in_nanoseconds: Vec::new(),
    };
    let fields = leaves.fields(metadata.schema().fields(), Some(read.fields()));
    for leaf in leaves.in_nanoseconds {
        if !fits_nanoseconds(file, leaf).map_err(text)? {
            let path = leaves.schema.column(leaf).path().string();
            let reason = out_of_range("TIMESTAMP(9)", TimeUnit::Nanosecond);
            return Err(format!("field '{path}': {reason}"));
        }
    }
    if fields == *metadata.schema().fields() {
        return Ok(metadata);
    }
    let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields)));
    ArrowReaderMetadata::try_new(Arc::clone(metadata.metadata()), options).map_err(text)
}

/// Walks a file's Arrow schema, whose scalar fields are in the order of the Parquet columns.
struct Leaves<'a> {
    schema: &'a SchemaDescriptor,
    coarsest: TimeUnit,
    next: usize,
    in_nanoseconds: Vec<usize>,
}

impl Leaves<'_> {
    fn fields(&mut self, written: &Fields, wanted: Option<&Fields>) -> Fields {
        let names: Vec<&str> = written.iter().map(|field| field.name().as_str()).collect();
        let mut columns = vec![None; names.len()];
        if let Some(wanted) = wanted {
            for column in wanted {
                if let Ok(Some(index)) = find(&names, column.name(), wanted) {
                    columns[index] = Some(column.data_type());
                }
            }
        }
        let fields = written.iter().zip(columns);
        fields.map(|(field, to)| self.field(field, to)).collect()
    }

    /// `wanted` is `None` for a field that is not read.
    fn field(&mut self, field: &FieldRef, wanted: Option<&DataType>) -> FieldRef {
        let (element, members) = match wanted {
            Some(DataType::List(it) | DataType::Map(it, _)) => (Some(it.data_type()), None),
            Some(DataType::Struct(members)) => (None, Some(members)),
            other => (other, None),
        };
        let of = match field.data_type() {
            DataType::Struct(fields) => DataType::Struct(self.fields(fields, members)),
            DataType::List(it) => DataType::List(self.field(it, element)),
            DataType::LargeList(it) => DataType::LargeList(self.field(it, element)),
            DataType::ListView(it) => DataType::ListView(self.field(it, element)),
            DataType::LargeListView(it) => DataType::LargeListView(self.field(it, element)),
            DataType::FixedSizeList(it, n) => DataType::FixedSizeList(self.field(it, element), *n),
            DataType::Map(it, sorted) => DataType::Map(self.entries(it, element), *sorted),
            scalar => self.leaf(scalar, wanted),
        };
        Arc::new(field.as_ref().clone().with_data_type(of))
    }

    /// Writers differ in their names for the key and the value.
    fn entries(&mut self, entries: &FieldRef, wanted: Option<&DataType>) -> FieldRef {
        let (DataType::Struct(pair), Some(DataType::Struct(wanted))) =
            (entries.data_type(), wanted)
        else {
            return self.field(entries, None);
        };
        let pair = pair.iter().zip(wanted);
        let pair = pair.map(|(field, to)| self.field(field, Some(to.data_type())));
        let of = DataType::Struct(pair.collect());
        Arc::new(entries.as_ref().clone().with_data_type(of))
    }

    fn leaf(&mut self, written: &DataType, wanted: Option<&DataType>) -> DataType {
        let leaf = self.next;
        self.next += 1;
        let column = self.schema.columns().get(leaf);
        let is_int96 = column.is_some_and(|it| it.physical_type() == PhysicalType::INT96);
        let of = match wanted.filter(|_| is_int96) {
            None => return written.clone(),
            Some(DataType::Timestamp(unit, _)) => {
                DataType::Timestamp(self.coarsest.max(*unit), None)
            }
            Some(DataType::Date32) => DataType::Timestamp(TimeUnit::Microsecond, None),
            Some(_) => written.clone(),
        };
        if matches!(of, DataType::Timestamp(TimeUnit::Nanosecond, _)) {
            self.in_nanoseconds.push(leaf);
        }
        of
    }
}

fn fits_nanoseconds(file: &File, leaf: usize) -> Result<bool> {
    let file = SerializedFileReader::new(file.try_clone()?)?;
    let fits = |value: &Int96| value.to_nanos().div_euclid(1_000_000_000) == value.to_seconds();
    for group in 0..file.num_row_groups() {
        let ColumnReader::Int96ColumnReader(mut column) =
            file.get_row_group(group)?.get_column_reader(leaf)?
        else {
            continue;
        };
        loop {
            let (mut defined, mut repeated, mut values) = (Vec::new(), Vec::new(), Vec::new());
            let (defined, repeated) = (Some(&mut defined), Some(&mut repeated));
            let (rows, ..) = column.read_records(BATCH_ROWS, defined, repeated, &mut values)?;
            if !values.iter().all(fits) {
                return Ok(false);
            }
            if rows == 0 {
                break;
            }
        }
    }
    Ok(true)
}
