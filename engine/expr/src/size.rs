//! Bounds the memory that evaluating expressions takes.
//!
//! A function's result may take [`VALUE_BYTES`], and all results of one evaluation together
//! [`BATCH_BYTES`]. Beyond that, evaluation fails with [`ExprError::TooLarge`] and the caller retries
//! with fewer rows, so the error reaches the user only for a single row. The allowance is kept per
//! thread because DataFusion passes no context between nodes.

use std::cell::Cell;
use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::DataType;
use datafusion_common::{DataFusionError, Result};
use datafusion_expr::ColumnarValue;
use weir_common::limits::{BATCH_BYTES, VALUE_BYTES};

use crate::error::ExprError;

thread_local! {
    /// `None` outside of an evaluation, where nothing is limited.
    static LEFT: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Runs an evaluation that may produce `bytes`. A nested call shares the outer allowance.
pub(crate) fn with_allowance<T>(bytes: usize, evaluate: impl FnOnce() -> T) -> T {
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            LEFT.set(None);
        }
    }
    if LEFT.get().is_some() {
        return evaluate();
    }
    LEFT.set(Some(bytes));
    let _reset = Reset;
    evaluate()
}

/// The most bytes that the result under construction may take.
#[inline]
pub(crate) fn room() -> usize {
    LEFT.get().map_or(usize::MAX, |left| left.min(VALUE_BYTES))
}

/// Fails if a result of this size does not fit. Call it before allocating.
#[inline]
pub(crate) fn check(bytes: usize) -> Result<()> {
    (bytes <= room()).ok_or_else(|| too_large(bytes))
}

#[cold]
fn too_large(bytes: usize) -> DataFusionError {
    let message = match bytes > VALUE_BYTES {
        true => format!(
            "the result is larger than {} MiB, the limit for one value",
            VALUE_BYTES >> 20
        ),
        false => format!(
            "the computed values are larger than {} MiB, the limit for one row",
            BATCH_BYTES >> 20
        ),
    };
    ExprError::TooLarge(message).into()
}

/// Like [`check`], and counts the result against the allowance.
pub(crate) fn spend(bytes: usize) -> Result<()> {
    check(bytes)?;
    LEFT.set(LEFT.get().map(|left| left - bytes));
    Ok(())
}

/// Whether values of the type can be large.
pub(crate) fn varies(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Utf8 | DataType::Binary) || data_type.is_nested()
}

/// The bytes of an array's own rows, without what a slice shares with its parent.
pub fn bytes(array: &dyn Array) -> usize {
    bytes_of(array, 0..array.len())
}

/// The bytes of each of the `rows` rows of some columns.
pub fn row_bytes(columns: &[ArrayRef], rows: usize) -> Vec<usize> {
    let fixed = columns.iter().filter(|column| !varies(column.data_type()));
    let mut sizes = vec![fixed.map(|column| bytes_of(column, 0..1)).sum(); rows];
    for column in columns.iter().filter(|column| varies(column.data_type())) {
        if let Some(strings) = column.as_string_opt::<i32>() {
            for (size, length) in sizes.iter_mut().zip(strings.offsets().lengths()) {
                *size += size_of::<i32>() + length;
            }
        } else {
            for (row, size) in sizes.iter_mut().enumerate() {
                *size += bytes_of(column, row..row + 1);
            }
        }
    }
    sizes
}

fn bytes_of(array: &dyn Array, rows: Range<usize>) -> usize {
    let span = |offsets: &[i32]| offsets[rows.start] as usize..offsets[rows.end] as usize;
    let contents = match array.data_type() {
        DataType::Utf8 => span(array.as_string::<i32>().value_offsets()).len(),
        DataType::Binary => span(array.as_binary::<i32>().value_offsets()).len(),
        DataType::List(_) => {
            let list = array.as_list::<i32>();
            bytes_of(list.values(), span(list.value_offsets()))
        }
        DataType::Map(..) => {
            let map = array.as_map();
            bytes_of(map.entries(), span(map.value_offsets()))
        }
        DataType::Struct(_) => {
            let fields = array.as_struct().columns().iter();
            return fields.map(|field| bytes_of(field, rows.clone())).sum();
        }
        fixed => return weir_dataflow::nested::fixed_width(fixed).unwrap_or(1) * rows.len(),
    };
    contents + size_of::<i32>() * rows.len()
}

/// Counts `rows` copies of a constant.
pub(crate) fn spend_on_copies(value: &ColumnarValue, rows: usize) -> Result<()> {
    match value {
        ColumnarValue::Scalar(scalar) if varies(&scalar.data_type()) => {
            spend(bytes(&scalar.to_array()?).saturating_mul(rows))
        }
        _ => Ok(()),
    }
}

/// A column of `rows` rows; a constant is repeated if the copies fit.
pub(crate) fn to_column(value: ColumnarValue, rows: usize) -> Result<ArrayRef> {
    spend_on_copies(&value, rows)?;
    value.into_array(rows)
}
