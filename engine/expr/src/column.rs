//! Builds fixed-width columns from a function of the row, with less work per row than Arrow's builders.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, BooleanBufferBuilder, ListArray, MapArray,
    PrimitiveArray, RecordBatch, RecordBatchOptions, StructArray,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, SchemaRef};
use datafusion_common::{Result, internal_datafusion_err, internal_err};
use weir_dataflow::types::LogicalType;

/// The validity of a column under construction. Valid rows cost nothing.
pub(crate) struct Validity {
    rows: usize,
    bits: Option<BooleanBufferBuilder>,
}

impl Validity {
    pub fn new(rows: usize) -> Self {
        Self { rows, bits: None }
    }

    /// The value, or a placeholder for a row that is marked as NULL.
    #[inline]
    pub fn unwrap_or_mark<V: Default>(&mut self, row: usize, value: Option<V>) -> V {
        value.unwrap_or_else(|| {
            self.mark_null(row);
            V::default()
        })
    }

    fn mark_null(&mut self, row: usize) {
        let bits = self.bits.get_or_insert_with(|| {
            let mut bits = BooleanBufferBuilder::new(self.rows);
            bits.append_n(self.rows, true);
            bits
        });
        bits.set_bit(row, false);
    }

    pub fn finish(self) -> Option<NullBuffer> {
        self.bits.map(|mut bits| NullBuffer::new(bits.finish()))
    }
}

pub(crate) fn primitives<T: ArrowPrimitiveType>(
    rows: usize,
    mut value: impl FnMut(usize) -> Option<T::Native>,
) -> PrimitiveArray<T> {
    let mut validity = Validity::new(rows);
    let values = (0..rows).map(|row| validity.unwrap_or_mark(row, value(row)));
    let values: Vec<T::Native> = values.collect();
    PrimitiveArray::new(values.into(), validity.finish())
}

/// Stops at the first error.
pub(crate) fn try_primitives<T: ArrowPrimitiveType>(
    rows: usize,
    mut value: impl FnMut(usize) -> Result<Option<T::Native>>,
) -> Result<PrimitiveArray<T>> {
    let mut validity = Validity::new(rows);
    let mut values = vec![T::Native::default(); rows];
    for (row, slot) in values.iter_mut().enumerate() {
        *slot = validity.unwrap_or_mark(row, value(row)?);
    }
    Ok(PrimitiveArray::new(values.into(), validity.finish()))
}

/// `array`, cast to numbers of type `T`.
pub(crate) fn converted<T: ArrowPrimitiveType>(array: &dyn Array) -> Result<PrimitiveArray<T>> {
    Ok(cast(array, &T::DATA_TYPE)?.as_primitive().clone())
}

/// The positions of a row's elements among those of all lists or maps.
#[inline]
pub(crate) fn element_range(offsets: &[i32], row: usize) -> Range<usize> {
    offsets[row] as usize..offsets[row + 1] as usize
}

pub(crate) fn list_array(
    item: &FieldRef,
    offsets: OffsetBuffer<i32>,
    values: ArrayRef,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    let lists = ListArray::try_new(Arc::clone(item), offsets, values, nulls)?;
    Ok(Arc::new(lists))
}

pub(crate) fn map_array(
    data_type: &DataType,
    offsets: OffsetBuffer<i32>,
    keys: ArrayRef,
    values: ArrayRef,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    let DataType::Map(entries, ordered) = data_type else {
        return internal_err!("{data_type} is not a MAP type");
    };
    let DataType::Struct(fields) = entries.data_type() else {
        return internal_err!("MAP entries must be of a ROW type");
    };
    let pairs = StructArray::try_new(fields.clone(), vec![keys, values], None)?;
    let maps = MapArray::try_new(Arc::clone(entries), offsets, pairs, nulls, *ordered)?;
    Ok(Arc::new(maps))
}

/// The SQL type of values that have this Arrow type.
pub(crate) fn sql_type(data_type: &DataType) -> Result<LogicalType> {
    LogicalType::from_field(&Field::new("", data_type.clone(), true))
        .ok_or_else(|| internal_datafusion_err!("{data_type} is not a SQL type"))
}

/// A batch that has `rows` rows even if it has no columns.
pub(crate) fn batch_of(
    schema: SchemaRef,
    columns: Vec<ArrayRef>,
    rows: usize,
) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(
        schema, columns, &options,
    )?)
}
