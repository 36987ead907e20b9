//! Literal values. Their data type is stored separately.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use datafusion_common::ScalarValue as S;
use weir_proto::v1::expression_node::literal::Value;

use super::malformed;
use crate::error::Result;

/// Returns `None` for NULL.
pub(super) fn write(scalar: &S) -> Result<Option<Value>> {
    if scalar.is_null() {
        return Ok(None);
    }
    Ok(Some(match scalar {
        S::Boolean(Some(value)) => Value::Boolean(*value),
        S::Int8(Some(value)) => Value::Integer((*value).into()),
        S::Int16(Some(value)) => Value::Integer((*value).into()),
        S::Int32(Some(value))
        | S::Date32(Some(value))
        | S::Time32Millisecond(Some(value))
        | S::IntervalYearMonth(Some(value)) => Value::Integer((*value).into()),
        S::Int64(Some(value))
        | S::DurationMillisecond(Some(value))
        | S::TimestampSecond(Some(value), _)
        | S::TimestampMillisecond(Some(value), _)
        | S::TimestampMicrosecond(Some(value), _)
        | S::TimestampNanosecond(Some(value), _) => Value::Integer(*value),
        S::Float32(Some(value)) => Value::FloatBits(value.to_bits().into()),
        S::Float64(Some(value)) => Value::FloatBits(value.to_bits()),
        S::Decimal128(Some(value), ..) => Value::Decimal(value.to_be_bytes().into()),
        S::Utf8(Some(value)) => Value::Text(value.clone()),
        S::Binary(Some(value)) => Value::Binary(value.clone()),
        other => Value::Arrow(to_ipc(other.to_array()?)?),
    }))
}

pub(super) fn read(value: Option<&Value>, data_type: &DataType) -> Result<S> {
    let Some(value) = value else {
        return S::try_new_null(data_type).map_err(malformed);
    };
    let scalar = match (value, data_type) {
        (Value::Boolean(value), _) => Some(S::Boolean(Some(*value))),
        (Value::Integer(value), _) => integer(*value, data_type),
        (Value::FloatBits(bits), DataType::Float32) => {
            let bits = u32::try_from(*bits).ok();
            bits.map(|bits| f32::from_bits(bits).into())
        }
        (Value::FloatBits(bits), _) => Some(f64::from_bits(*bits).into()),
        (Value::Decimal(bytes), DataType::Decimal128(precision, scale)) => {
            let unscaled = bytes.as_slice().try_into().ok().map(i128::from_be_bytes);
            unscaled.map(|unscaled| S::Decimal128(Some(unscaled), *precision, *scale))
        }
        (Value::Decimal(_), _) => None,
        (Value::Text(text), _) => Some(S::Utf8(Some(text.clone()))),
        (Value::Binary(bytes), _) => Some(S::Binary(Some(bytes.clone()))),
        (Value::Arrow(bytes), _) => {
            let mut batches = StreamReader::try_new(bytes.as_slice(), None).map_err(malformed)?;
            let batch = batches.next().transpose().map_err(malformed)?;
            batch.as_ref().map(only_value).transpose()?
        }
    };
    scalar
        .filter(|scalar| scalar.data_type() == *data_type)
        .ok_or_else(|| malformed(format!("a literal does not match its type {data_type}")))
}

fn integer(value: i64, data_type: &DataType) -> Option<S> {
    let narrow = || i32::try_from(value).ok();
    Some(match data_type {
        DataType::Int8 => S::Int8(Some(value.try_into().ok()?)),
        DataType::Int16 => S::Int16(Some(value.try_into().ok()?)),
        DataType::Int32 => S::Int32(Some(narrow()?)),
        DataType::Int64 => S::Int64(Some(value)),
        DataType::Date32 => S::Date32(Some(narrow()?)),
        DataType::Time32(TimeUnit::Millisecond) => S::Time32Millisecond(Some(narrow()?)),
        DataType::Interval(IntervalUnit::YearMonth) => S::IntervalYearMonth(Some(narrow()?)),
        DataType::Duration(TimeUnit::Millisecond) => S::DurationMillisecond(Some(value)),
        DataType::Timestamp(unit, zone) => {
            let (value, zone) = (Some(value), zone.as_ref().map(Arc::clone));
            match unit {
                TimeUnit::Second => S::TimestampSecond(value, zone),
                TimeUnit::Millisecond => S::TimestampMillisecond(value, zone),
                TimeUnit::Microsecond => S::TimestampMicrosecond(value, zone),
                TimeUnit::Nanosecond => S::TimestampNanosecond(value, zone),
            }
        }
        _ => return None,
    })
}

/// The value of a batch with one column and one row.
pub fn only_value(batch: &RecordBatch) -> Result<S> {
    match batch.columns() {
        [column] if batch.num_rows() == 1 => S::try_from_array(column, 0).map_err(malformed),
        _ => Err(malformed("a nested literal must have exactly one value")),
    }
}

fn to_ipc(array: ArrayRef) -> Result<Vec<u8>, ArrowError> {
    let batch = RecordBatch::try_from_iter([("value", array)])?;
    let mut writer = StreamWriter::try_new(Vec::new(), batch.schema_ref())?;
    writer.write(&batch)?;
    writer.into_inner()
}
