//! Parquet's 96-bit timestamps. The library reads them as nanoseconds unless told otherwise, and wraps around outside the years 1677 to 2262.

use std::fs::File;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::cast_with_options;
use arrow::datatypes::{DataType, FieldRef, Fields, Schema, SchemaRef, TimeUnit};
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::basic::Type as PhysicalType;
use parquet::column::reader::ColumnReader;
use parquet::data_type::Int96;
use parquet::errors::Result;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::schema::types::SchemaDescriptor;
use weir_common::limits::BATCH_ROWS;

use crate::conform::Rules;
use crate::conform::{Misfit, find};
use crate::parse::out_of_range;

/// The metadata with which each 96-bit timestamp is read in the unit of its column. Lossless `rules` keep finer digits as far as the
/// range of the values allows, so that their loss can be noticed.
pub(super) fn with_units(
    file: &File,
    metadata: ArrowReaderMetadata,
    read: &SchemaRef,
    rules: Rules,
) -> Result<ArrowReaderMetadata> {
    if !rules.is_lossless() {
        return Ok(in_units(metadata, read, |unit| unit)?.0);
    }
    let (finest, leaves) = in_units(metadata.clone(), read, |_| TimeUnit::Nanosecond)?;
    if fit_nanoseconds(file, leaves.iter().map(|(leaf, _)| *leaf))? {
        return Ok(finest);
    }
    Ok(in_units(metadata, read, |unit| unit.max(TimeUnit::Microsecond))?.0)
}

/// If a value that must be read as nanoseconds is out of their range: the metadata that reads it right, for [`check_range`].
pub(super) fn without_overflow(
    file: &File,
    metadata: ArrowReaderMetadata,
    read: &SchemaRef,
) -> Result<Option<ArrowReaderMetadata>> {
    let (coarse, leaves) = in_units(metadata, read, |_| TimeUnit::Microsecond)?;
    let in_nanoseconds = leaves.iter().filter(|leaf| leaf.1 == TimeUnit::Nanosecond);
    Ok((!fit_nanoseconds(file, in_nanoseconds.map(|(leaf, _)| *leaf))?).then_some(coarse))
}

/// Refuses rows that were read [`without_overflow`] if they have wrapped around in `stored`.
pub(super) fn check_range(rows: &RecordBatch, stored: &Schema) -> std::result::Result<(), Misfit> {
    for (column, field) in rows.columns().iter().zip(stored.fields()) {
        cast_with_options(column, field.data_type(), &crate::STRICT).map_err(|_| {
            Misfit::new(out_of_range("TIMESTAMP(9)", TimeUnit::Nanosecond)).in_field(field.name())
        })?;
    }
    Ok(())
}

/// `unit` is given that of a timestamp's column. Also returns [`Leaves::read`].
fn in_units(
    metadata: ArrowReaderMetadata,
    read: &SchemaRef,
    unit: fn(TimeUnit) -> TimeUnit,
) -> Result<(ArrowReaderMetadata, Vec<(usize, TimeUnit)>)> {
    let mut leaves = Leaves {
        schema: metadata.parquet_schema(),
        unit,
        next: 0,
        read: Vec::new(),
    };
    let fields = leaves.fields(metadata.schema().fields(), Some(read.fields()));
    let read = leaves.read;
    if fields == *metadata.schema().fields() {
        return Ok((metadata, read));
    }
    let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields)));
    let metadata = ArrowReaderMetadata::try_new(Arc::clone(metadata.metadata()), options)?;
    Ok((metadata, read))
}

/// Walks a file's Arrow schema, whose scalar fields are in the order of the Parquet columns.
struct Leaves<'a> {
    schema: &'a SchemaDescriptor,
    unit: fn(TimeUnit) -> TimeUnit,
    next: usize,
    /// The 96-bit timestamps that are read, with the units of their columns.
    read: Vec<(usize, TimeUnit)>,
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
        let unit = match wanted.filter(|_| is_int96) {
            None => return written.clone(),
            Some(DataType::Timestamp(unit, _)) => *unit,
            Some(DataType::Date32) => TimeUnit::Microsecond,
            Some(_) => TimeUnit::Nanosecond,
        };
        self.read.push((leaf, unit));
        DataType::Timestamp((self.unit)(unit), None)
    }
}

fn fit_nanoseconds(file: &File, mut leaves: impl Iterator<Item = usize>) -> Result<bool> {
    leaves.try_fold(true, |fit, leaf| Ok(fit && fits_nanoseconds(file, leaf)?))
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
