//! An aggregate's argument with its type dissolved: integers of all widths (dates, times, booleans) as `i64`, floats as `f64`, decimals as `i128`.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, BinaryBuilder, BooleanArray, downcast_primitive_array,
    make_array,
};
use arrow::buffer::{Buffer, NullBuffer, ScalarBuffer};
use arrow::datatypes::*;
use weir_dataflow::{Error, Result, nested};
pub use weir_layout::tables::Layout;

use super::column::mismatch;
use super::exact::Exact;

/// One a row; what stands at a NULL is meaningless.
pub enum Values<'a> {
    Int(Cow<'a, [i64]>),
    Float(Cow<'a, [f64]>),
    Wide(&'a [i128]),
    /// Texts, bytes, and UUIDs and nested values in their encoding.
    Bytes {
        offsets: ScalarBuffer<i32>,
        bytes: Buffer,
    },
}

/// The values of a column of counts.
pub fn counts_of(partial: &ArrayRef) -> Result<&[i64]> {
    let counts = partial.as_primitive_opt::<Int64Type>();
    Ok(counts.ok_or_else(mismatch)?.values())
}

fn widen<T: ArrowNativeType + Into<i64>>(values: &Buffer) -> Cow<'_, [i64]> {
    let values: &[T] = values.typed_data();
    values.iter().map(|value| (*value).into()).collect()
}

impl<'a> Values<'a> {
    /// Of a column.
    ///
    /// # Errors
    /// On a type that no aggregate takes.
    pub fn of(array: &'a ArrayRef) -> Result<Self> {
        Ok(match array.data_type() {
            DataType::Boolean => {
                Self::Int(array.as_boolean().values().iter().map(i64::from).collect())
            }
            DataType::Float32 => {
                let values = array.as_primitive::<Float32Type>().values();
                Self::Float(Cow::Owned(values.iter().map(|v| f64::from(*v)).collect()))
            }
            DataType::Float64 => {
                Self::Float(Cow::Borrowed(array.as_primitive::<Float64Type>().values()))
            }
            DataType::Decimal128(_, _) => {
                Self::Wide(array.as_primitive::<Decimal128Type>().values())
            }
            other
                if matches!(other, DataType::Utf8 | DataType::Binary)
                    || nested::is_encoded(other) =>
            {
                let (offsets, bytes) = nested::byte_strings(array)?;
                Self::Bytes { offsets, bytes }
            }
            other => {
                let unsupported =
                    || Error::Config(format!("an aggregate of {other} is not supported yet"));
                let values = downcast_primitive_array!(array => array.values().inner(), _ => return Err(unsupported()));
                Self::Int(match other.primitive_width() {
                    Some(1) => widen::<i8>(values),
                    Some(2) => widen::<i16>(values),
                    Some(4) => widen::<i32>(values),
                    Some(8) => Cow::Borrowed(values.typed_data()),
                    _ => return Err(unsupported()),
                })
            }
        })
    }

    /// The number in a row. A decimal is unscaled, and a text is zero.
    #[inline]
    pub fn exact(&self, row: usize) -> Exact {
        match self {
            Self::Int(values) => i128::from(values[row]).into(),
            Self::Float(values) => values[row].into(),
            Self::Wide(values) => values[row].into(),
            Self::Bytes { .. } => Exact::default(),
        }
    }
}

/// Orders floats as MIN and MAX do: NaN is the largest, and -0.0 is below 0.0.
#[inline]
pub fn float_order(value: f64) -> i64 {
    let bits = if value.is_nan() { f64::NAN } else { value }.to_bits() as i64;
    bits ^ (((bits >> 63) as u64) >> 1) as i64
}

/// A column with the bytes that `encode` writes for each item.
pub fn encoded<T>(
    items: impl Iterator<Item = T>,
    mut encode: impl FnMut(T, &mut Vec<u8>),
) -> ArrayRef {
    let (mut column, mut bytes) = (BinaryBuilder::new(), Vec::new());
    for item in items {
        bytes.clear();
        encode(item, &mut bytes);
        column.append_value(&bytes);
    }
    Arc::new(column.finish())
}

/// Bytes of a row.
#[inline]
pub fn bytes_at<'a>(offsets: &[i32], bytes: &'a [u8], row: usize) -> &'a [u8] {
    &bytes[offsets[row] as usize..offsets[row + 1] as usize]
}

fn fixed(
    data_type: &DataType,
    length: usize,
    buffer: Buffer,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    let data = ArrayData::builder(data_type.clone()).len(length);
    Ok(make_array(data.add_buffer(buffer).nulls(nulls).build()?))
}

/// A column of `data_type` (of the layout [`Layout::Int`]) out of integers; what does not fit wraps.
pub fn from_ints(
    values: Vec<i64>,
    nulls: Option<NullBuffer>,
    data_type: &DataType,
) -> Result<ArrayRef> {
    let length = values.len();
    if *data_type == DataType::Boolean {
        let bits = values.iter().map(|value| *value != 0).collect();
        return Ok(Arc::new(BooleanArray::new(bits, nulls)));
    }
    let buffer = match data_type.primitive_width() {
        Some(1) => Buffer::from_vec(values.iter().map(|v| *v as i8).collect::<Vec<_>>()),
        Some(2) => Buffer::from_vec(values.iter().map(|v| *v as i16).collect::<Vec<_>>()),
        Some(4) => Buffer::from_vec(values.iter().map(|v| *v as i32).collect::<Vec<_>>()),
        _ => Buffer::from_vec(values),
    };
    fixed(data_type, length, buffer, nulls)
}

/// A column of FLOAT or DOUBLE.
pub fn from_floats(
    values: Vec<f64>,
    nulls: Option<NullBuffer>,
    data_type: &DataType,
) -> Result<ArrayRef> {
    let length = values.len();
    let buffer = if *data_type == DataType::Float32 {
        Buffer::from_vec(values.iter().map(|v| *v as f32).collect::<Vec<_>>())
    } else {
        Buffer::from_vec(values)
    };
    fixed(data_type, length, buffer, nulls)
}

/// A column of DECIMAL.
pub fn from_wide(
    values: Vec<i128>,
    nulls: Option<NullBuffer>,
    data_type: &DataType,
) -> Result<ArrayRef> {
    fixed(data_type, values.len(), Buffer::from_vec(values), nulls)
}

/// A column of text or bytes, or of nested values in their encoding.
pub fn from_bytes<'a>(
    values: impl Iterator<Item = Option<&'a [u8]>>,
    data_type: &DataType,
) -> Result<ArrayRef> {
    if nested::is_encoded(data_type) {
        return nested::decode(values, data_type);
    }
    let (mut offsets, mut bytes, mut present) = (vec![0i32], Vec::new(), Vec::new());
    for value in values {
        present.push(value.is_some());
        bytes.extend_from_slice(value.unwrap_or_default());
        let too_long = |_| Error::Data("the string results of one batch exceed 2 GiB".to_owned());
        offsets.push(i32::try_from(bytes.len()).map_err(too_long)?);
    }
    let data = ArrayData::builder(data_type.clone())
        .len(present.len())
        .add_buffer(Buffer::from_vec(offsets))
        .add_buffer(Buffer::from_vec(bytes))
        .nulls(some_nulls(present.iter().copied()));
    Ok(make_array(data.build()?))
}

/// `None` if all are present.
pub fn some_nulls(present: impl ExactSizeIterator<Item = bool> + Clone) -> Option<NullBuffer> {
    if present.clone().all(|present| present) {
        return None;
    }
    Some(present.collect())
}
