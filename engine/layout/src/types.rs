//! Which changes of a column's type keep its stored values.

use arrow::datatypes::{DataType, Field, TimeUnit};
use weir_dataflow::types::LogicalType;

pub fn sql_type(field: &Field) -> String {
    let logical = LogicalType::from_field(field);
    logical.map_or_else(
        || field.data_type().to_string(),
        |logical| logical.to_string(),
    )
}

/// The same record gives the same value under both types.
pub fn widens(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Decimal128(p, s), DataType::Decimal128(q, t)) => q >= p && s == t,
        _ => {
            from.is_signed_integer()
                && to.is_signed_integer()
                && from.primitive_width() <= to.primitive_width()
        }
    }
}

/// The bytes of an accumulator mean the same under both types.
pub(crate) fn shares_bytes(from: &DataType, to: &DataType) -> bool {
    from == to || widens(from, to) || matches!((from, to), (DataType::Float32, DataType::Float64))
}

/// Every value of the one type is one of the other.
pub fn casts(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Decimal128(p, s), DataType::Decimal128(q, t)) => {
            t >= s && i16::from(*q) - i16::from(*t) >= i16::from(*p) - i16::from(*s)
        }
        // Nanoseconds do not reach as far.
        (DataType::Timestamp(from, a), DataType::Timestamp(to, b)) => {
            a == b && from < to && *to != TimeUnit::Nanosecond
        }
        _ => shares_bytes(from, to),
    }
}
