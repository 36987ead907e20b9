//! COALESCE, IF and their like, GREATEST and LEAST. The former are mostly rewritten to CASE by coercion, which leaves branches alone that
//! are not taken; they are here for their names and types.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, make_comparator};
use arrow::buffer::BooleanBuffer;
use arrow::compute::kernels::zip::zip;
use arrow::compute::{SortOptions, is_null, nullif};
use arrow::datatypes::Float64Type;
use datafusion_common::{Result, internal_err};
use weir_dataflow::types::LogicalType;

use super::call::Call;
use super::function::Function;
use super::params::{Param, Returns};
use crate::cast::{OnError, cast_array};
use crate::coerce::types::STRING;
use crate::coerce::{AS_FLOAT, KNOWN_AS, OF_DECIMAL};
use crate::column::sql_type;
use crate::exec::float;

const DOUBLE: &[Param] = &[Param::Double];
const TWO: &[Param] = &[Param::Any, Param::Any];
const COMMON: &[Param] = &[Param::Common];
const TWO_COMMON: &[Param] = &[Param::Common, Param::Common];
const IF: &[Param] = &[Param::Boolean, Param::Common, Param::Common];

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new("COALESCE", COMMON, Returns::Common, coalesce)
            .variadic()
            .null_if_all_are(),
        Function::new("IFNULL", TWO_COMMON, Returns::Common, coalesce).null_if_all_are(),
        Function::new(
            "NULLIF",
            &[Param::Any, Param::Any],
            Returns::Argument(0),
            rewritten,
        )
        .lazy(),
        Function::new("IF", IF, Returns::Common, rewritten).lazy(),
        Function::new("GREATEST", COMMON, Returns::Common, |call| {
            extreme(call, Ordering::Greater)
        })
        .variadic()
        .strict(),
        Function::new("LEAST", COMMON, Returns::Common, |call| {
            extreme(call, Ordering::Less)
        })
        .variadic()
        .strict(),
        Function::new("__nullif", TWO, Returns::Argument(0), null_if),
        Function::new(AS_FLOAT, DOUBLE, LogicalType::Double, as_float).strict(),
        Function::new(OF_DECIMAL, DOUBLE, LogicalType::Double, |call| {
            call.array(0)
        })
        .strict(),
        Function::new(KNOWN_AS, TWO, Returns::Argument(0), |call| call.array(1))
            .optional(1)
            .strict(),
        Function::new("TYPEOF", &[Param::Any], STRING, rewritten),
    ]
}

pub(super) fn rewritten(_: &Call) -> Result<ArrayRef> {
    internal_err!("internal error: a function without a kernel was not rewritten")
}

/// Only where the arguments behind the first cannot fail; see `exec::build::call`.
fn coalesce(call: &Call) -> Result<ArrayRef> {
    let mut found = call.array(0)?;
    for index in 1..call.len() {
        if found.null_count() == 0 {
            break;
        }
        let missing = is_null(&found)?;
        found = zip(&missing, &call.array(index)?, &found)?;
    }
    Ok(found)
}

/// `__nullif(value, other)`: `other` has the type in which both are compared.
fn null_if(call: &Call) -> Result<ArrayRef> {
    let (value, other) = (call.array(0)?, call.array(1)?);
    let (from, to) = (sql_type(value.data_type())?, sql_type(other.data_type())?);
    let compared = cast_array(&value, &from, &to, OnError::Fail)?;
    Ok(nullif(&value, &float::equal(&compared, &other)?)?)
}

fn as_float(call: &Call) -> Result<ArrayRef> {
    let doubles = float::doubles(&call.array(0)?)?;
    let rounded = doubles.unary::<_, Float64Type>(|value| f64::from(value as f32));
    Ok(Arc::new(rounded))
}

/// NULL if any argument is. NaN is the greatest number, and -0.0 is less than 0.0.
fn extreme(call: &Call, wanted: Ordering) -> Result<ArrayRef> {
    let mut best = float::with_canonical_nan(call.array(0)?);
    for index in 1..call.len() {
        let challenger = float::with_canonical_nan(call.array(index)?);
        let compare = make_comparator(&challenger, &best, SortOptions::default())?;
        let wins = BooleanBuffer::collect_bool(call.rows, |row| {
            best.is_valid(row) && (challenger.is_null(row) || compare(row, row) == wanted)
        });
        best = zip(&BooleanArray::new(wins, None), &challenger, &best)?;
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::coerce::types::STRING;
    use crate::testing::*;

    #[test]
    fn choices() {
        check(vec![
            ("COALESCE", args![null(T::Int), 2, 3], "2"),
            ("COALESCE", args![null(T::Int), null(T::Int)], "NULL"),
            ("COALESCE", args![1, 2.5], "1.0"),
            ("COALESCE", args![1, "a"], "ERROR"),
            ("IFNULL", args![null(STRING), "x"], "x"),
            ("IFNULL", args!["a", "x"], "a"),
            ("NULLIF", args![1, 1], "NULL"),
            ("NULLIF", args![1, 2], "1"),
            ("NULLIF", args![null(T::Int), 2], "NULL"),
            ("IF", args![true, 1, 2i64], "1"),
            ("IF", args![false, 1, 2i64], "2"),
            ("IF", args![null(T::Boolean), 1, 2], "2"),
            ("GREATEST", args![1, 3, 2], "3"),
            ("GREATEST", args![1, null(T::Int)], "NULL"),
            ("GREATEST", args!["a", "c", "b"], "c"),
            ("LEAST", args![1, 3, 2], "1"),
            ("LEAST", args![1.5, 1], "1.0"),
            ("LEAST", args![null(T::Int), 1], "NULL"),
            (
                "GREATEST",
                args![ts("2020-01-01 00:00:00"), ts("2021-01-01 00:00:00")],
                "2021-01-01 00:00:00.000",
            ),
        ]);
    }
}
