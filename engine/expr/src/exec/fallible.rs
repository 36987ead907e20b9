//! Which calls fail on some rows, and must therefore respect the conditions that guard them.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit};
use datafusion_common::ScalarValue;

use super::Expr;
use super::build::{literal, literal_text};
use super::float::is_float;
use crate::cast;
use crate::functions::{Function, NEGATE};
use crate::value::regex::may_backtrack;

/// How an expression can fail, from the least to the most likely.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Failure {
    Never,
    /// Only by a result that does not fit. That is rare, so it pays to try all rows before the guarded ones are left out.
    Overflow,
    Invalid,
}

impl Failure {
    pub fn of_call(function: &Function, arguments: &[Expr], result: &DataType) -> Self {
        if call(function, arguments, result) {
            Self::Invalid
        } else if can_overflow(function.sql_name(), arguments, result) {
            Self::Overflow
        } else {
            Self::Never
        }
    }
}

pub(super) fn can_overflow(function: &str, arguments: &[Expr], result: &DataType) -> bool {
    let second = arguments.get(1).and_then(literal);
    match (function, result) {
        (_, DataType::Float32 | DataType::Float64) => false,
        // A smaller type has room for every result.
        ("__plus" | "__minus" | "__times" | "__divide", DataType::Decimal128(precision, _)) => {
            *precision == DECIMAL128_MAX_PRECISION
        }
        // Milliseconds reach far beyond the calendar.
        ("__plus" | "__minus", DataType::Timestamp(TimeUnit::Millisecond, _)) => second.is_none(),
        ("__divide", _) => second.is_none_or(|divisor| {
            ScalarValue::new_one(&divisor.data_type()).is_ok_and(|one| *divisor < one)
        }),
        ("ABS", DataType::Decimal128(..)) => false,
        ("ROUND", _) => arguments.len() > 1,
        _ => ["__plus", "__minus", "__times", "ABS", NEGATE].contains(&function),
    }
}

/// Whether some arguments are invalid.
pub(super) fn call(function: &Function, arguments: &[Expr], result: &DataType) -> bool {
    let text = |index: usize| arguments.get(index).and_then(literal_text);
    let says_error = || (2..arguments.len()).any(|index| text(index) == Some("ERROR"));
    let varies = |index: usize| matches!(arguments.get(index).map(literal), Some(None));
    if function.rejects_rows(varies) {
        return true;
    }
    match function.sql_name() {
        "__divide" | "MOD" => !is_float(result) && !arguments.get(1).is_some_and(is_not_zero),
        name if cast::is_cast(name) => cast::can_fail(name, text(1), text(2)),
        "JSON_VALUE" => says_error() || (text(2) != Some("STRING") && (varies(5) || varies(6))),
        "JSON_QUERY" | "JSON_EXISTS" => says_error(),
        "__like" => arguments.len() > 2 && (varies(1) || varies(2)),
        "ELEMENT" | "JSON_ARRAY" | "JSON_OBJECT" | "LPAD" | "MAP" | "MAP_FROM_ARRAYS"
        | "RAND_INTEGER" | "REPEAT" | "RPAD" | "STR_TO_MAP" | "__json_objectagg"
        | "__percentile" | "PARSE_JSON" | "__variant_field" | "__variant_element" => true,
        name => name.starts_with("REGEXP") && text(1).is_none_or(may_backtrack),
    }
}

fn is_not_zero(divisor: &Expr) -> bool {
    literal(divisor).is_some_and(|value| {
        ScalarValue::new_zero(&value.data_type()).is_ok_and(|zero| zero != *value)
    })
}
