//! Integer arithmetic, which fails on an overflow, and the variants that wrap around instead.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, PrimitiveArray, new_null_array};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::compute::kernels::numeric::neg_wrapping;
use arrow::datatypes::{ArrowPrimitiveType, DataType, Int8Type, Int16Type, Int32Type, Int64Type};
use datafusion_common::{DataFusionError, Result, exec_datafusion_err, internal_err};
use weir_common::settings::INTEGER_OVERFLOW;

use super::call::Call;
use super::function::{Function, Kernel};
use super::params::{Param, Returns};
use crate::coerce::types::Arithmetic;

/// Unary minus of an exact number or a year-month interval.
pub const NEGATE: &str = "__negate";

/// Precedes the name of a function in that of its variant that wraps around.
pub const WRAPPING: &str = "__wrapping:";

/// The function that a wrapping one stands for. Identities use that name, so the setting does not affect them.
pub fn without_wrapping(function: &str) -> &str {
    function.strip_prefix(WRAPPING).unwrap_or(function)
}

/// What becomes of a result that does not fit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Overflow {
    Fail,
    /// Fails, and names the setting that would make it wrap.
    OfferWrap,
    Wrap,
}

pub(super) fn functions() -> Vec<Function> {
    use Overflow::{Fail, Wrap};
    let one =
        |name, kernel: Kernel| Function::new(name, &[Param::Any], Returns::Argument(0), kernel);
    let two = |name, kernel: Kernel| {
        Function::new(name, &[Param::Common; 2], Returns::Common, kernel).strict()
    };
    vec![
        one(NEGATE, |call| negate(call, Fail)).strict(),
        one("__wrapping:__negate", |call| negate(call, Wrap)).strict(),
        one("__wrapping:ABS", |call| abs(call, Wrap)),
        two("__wrapping:__plus", |call| {
            compute(Arithmetic::Plus, call, Wrap)
        }),
        two("__wrapping:__minus", |call| {
            compute(Arithmetic::Minus, call, Wrap)
        }),
        two("__wrapping:__times", |call| {
            compute(Arithmetic::Times, call, Wrap)
        }),
        Function::new(
            "__wrapping:__cast",
            &[Param::Any, Param::Text, Param::Text, Param::Text],
            Returns::Rule(super::cast::target),
            |call| {
                let longs = cast(&call.array(0)?, &DataType::Int64)?;
                narrow(&longs, &call.returns, Wrap)
            },
        )
        .optional(1),
    ]
}

/// Evaluates `$body` with `$arrow` and `$native` as the types of an integer.
macro_rules! with_integer {
    ($data_type:expr, |$arrow:ident, $native:ident| $body:expr) => {
        with_integer!($data_type, $arrow, $native, $body; Int8 Int8Type i8, Int16 Int16Type i16, Int32 Int32Type i32, Int64 Int64Type i64)
    };
    ($data_type:expr, $arrow:ident, $native:ident, $body:expr; $($variant:ident $of:ident $primitive:ident),*) => {
        match $data_type {
            $(DataType::$variant => {
                type $arrow = $of;
                type $native = $primitive;
                $body
            })*
            other => internal_err!("{other} is not an integer type"),
        }
    };
}

/// `+`, `-` or `*` in the type of the result.
pub(super) fn compute(op: Arithmetic, call: &Call, overflow: Overflow) -> Result<ArrayRef> {
    with_integer!(&call.returns, |T, N| match op {
        Arithmetic::Plus => pairs::<T>(call, overflow, N::overflowing_add),
        Arithmetic::Minus => pairs::<T>(call, overflow, N::overflowing_sub),
        Arithmetic::Times => pairs::<T>(call, overflow, N::overflowing_mul),
        _ => internal_err!("'{}' needs a check for zero", op.symbol()),
    })
}

fn negate(call: &Call, overflow: Overflow) -> Result<ArrayRef> {
    if matches!(call.returns, DataType::Decimal128(..)) {
        return Ok(neg_wrapping(&call.array(0)?)?);
    }
    let values = as_integers(&call.array(0)?)?;
    let negated = with_integer!(values.data_type(), |T, N| {
        each::<T, T>(&values, &call.returns, overflow, N::overflowing_neg)
    })?;
    relabel(negated, &call.returns)
}

/// Of an integer or an interval.
pub(super) fn abs(call: &Call, overflow: Overflow) -> Result<ArrayRef> {
    let values = as_integers(&call.array(0)?)?;
    let absolute = with_integer!(values.data_type(), |T, N| {
        each::<T, T>(&values, &call.returns, overflow, N::overflowing_abs)
    })?;
    relabel(absolute, &call.returns)
}

/// BIGINT values as a column of an integer or interval type.
pub(super) fn narrow(longs: &ArrayRef, to: &DataType, overflow: Overflow) -> Result<ArrayRef> {
    let narrowed = match integer_type(to) {
        DataType::Int64 => Arc::clone(longs),
        integer => with_integer!(integer, |T, N| {
            each::<Int64Type, T>(longs, to, overflow, |long| {
                (long as N, N::try_from(long).is_err())
            })
        })?,
    };
    relabel(narrowed, to)
}

/// An interval as its number of months or milliseconds.
pub(super) fn as_integers(array: &ArrayRef) -> Result<ArrayRef> {
    relabel(Arc::clone(array), integer_type(array.data_type()))
}

fn integer_type(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::Interval(_) => &DataType::Int32,
        DataType::Duration(_) => &DataType::Int64,
        other => other,
    }
}

/// The same bits under another type.
pub(super) fn relabel(array: ArrayRef, data_type: &DataType) -> Result<ArrayRef> {
    if array.data_type() == data_type {
        return Ok(array);
    }
    let data = array.to_data().into_builder().data_type(data_type.clone());
    Ok(arrow::array::make_array(data.build()?))
}

/// `operation` gives a wrapped result, and whether it overflowed. An error names the type `shown`.
pub(super) fn each<In: ArrowPrimitiveType, Out: ArrowPrimitiveType>(
    array: &ArrayRef,
    shown: &DataType,
    overflow: Overflow,
    operation: impl Fn(In::Native) -> (Out::Native, bool) + Copy,
) -> Result<ArrayRef> {
    let values = array.as_primitive::<In>().values().iter().copied();
    let nulls = array.nulls().cloned();
    collect::<Out>(values.map(operation), nulls, shown, overflow)
}

fn pairs<T: ArrowPrimitiveType>(
    call: &Call,
    overflow: Overflow,
    operation: impl Fn(T::Native, T::Native) -> (T::Native, bool) + Copy,
) -> Result<ArrayRef> {
    let ((left, left_constant), (right, right_constant)) = (call.raw(0)?, call.raw(1)?);
    let (left, right) = (cast(left, &T::DATA_TYPE)?, cast(right, &T::DATA_TYPE)?);
    let (a, b) = (left.as_primitive::<T>(), right.as_primitive::<T>());
    if (left_constant && a.is_null(0)) || (right_constant && b.is_null(0)) {
        return Ok(new_null_array(&call.returns, call.rows));
    }
    match (left_constant, right_constant) {
        (true, false) => {
            let a = a.value(0);
            each::<T, T>(&right, &call.returns, overflow, move |b| operation(a, b))
        }
        (false, true) => {
            let b = b.value(0);
            each::<T, T>(&left, &call.returns, overflow, move |a| operation(a, b))
        }
        _ => {
            let pairs = a.values().iter().zip(b.values().iter());
            let results = pairs.map(|(a, b)| operation(*a, *b));
            let nulls = NullBuffer::union(a.nulls(), b.nulls());
            collect::<T>(results, nulls, &call.returns, overflow)
        }
    }
}

/// Computes every slot without a branch. Only after an overflow does it check whether that was under a NULL.
fn collect<T: ArrowPrimitiveType>(
    results: impl Iterator<Item = (T::Native, bool)> + Clone,
    nulls: Option<NullBuffer>,
    shown: &DataType,
    overflow: Overflow,
) -> Result<ArrayRef> {
    let mut any_overflowed = false;
    let values = results.clone().map(|(value, overflowed)| {
        any_overflowed |= overflowed;
        value
    });
    let column = PrimitiveArray::<T>::new(values.collect::<Vec<_>>().into(), nulls);
    let is_wrong = |(row, (_, overflowed))| overflowed && column.is_valid(row);
    if any_overflowed && overflow != Overflow::Wrap && results.enumerate().any(is_wrong) {
        return Err(overflows(shown, overflow));
    }
    Ok(Arc::new(column))
}

/// The error of an arithmetic result that overflows its type.
pub(super) fn does_not_fit(data_type: &DataType) -> DataFusionError {
    overflows(data_type, Overflow::Fail)
}

pub(crate) fn overflows(data_type: &DataType, overflow: Overflow) -> DataFusionError {
    let (name, wider) = match data_type {
        DataType::Int8 => ("TINYINT", "INT"),
        DataType::Int16 => ("SMALLINT", "INT"),
        DataType::Int32 => ("INT", "BIGINT"),
        DataType::Int64 => ("BIGINT", "DECIMAL(38, 0)"),
        DataType::Decimal128(precision, scale) => {
            return exec_datafusion_err!(
                "the result overflows DECIMAL({precision}, {scale}); CAST it or its operands to a DECIMAL with fewer digits after the point, or to DOUBLE"
            );
        }
        DataType::Interval(_) | DataType::Duration(_) => {
            return exec_datafusion_err!("the result overflows the range of an INTERVAL");
        }
        _ => {
            return exec_datafusion_err!("the result overflows the range of its date or time type");
        }
    };
    let failure = format!("the result overflows {name}; CAST it to {wider}");
    if overflow == Overflow::OfferWrap {
        return exec_datafusion_err!(
            "{failure}, or, to compute a hash, set '{}' to 'WRAP'",
            INTEGER_OVERFLOW.key
        );
    }
    exec_datafusion_err!("{failure}")
}

#[cfg(test)]
mod tests {
    use arrow::array::Int32Array;
    use weir_dataflow::types::LogicalType as T;

    use super::*;
    use crate::testing::*;

    #[test]
    fn wrapping_is_offered_only_where_it_applies() {
        for (name, arguments, is_offered) in [
            ("__times", args![i32::MIN, -1], true),
            ("ABS", args![i32::MIN], true),
            ("__divide", args![i32::MIN, -1], false),
            ("ROUND", args![i32::MAX, -1], false),
        ] {
            let operands = (0..arguments.len()).map(|index| operand(&arguments, index, true));
            let call = crate::functions::lookup(name)
                .unwrap()
                .call(operands.collect());
            let error = run(call, &arguments).unwrap_err();
            assert!(error.contains("the result overflows INT"), "{error}");
            assert_eq!(error.contains("WRAP"), is_offered, "{error}");
        }
    }

    #[test]
    fn an_overflow_fails_unless_the_function_wraps() {
        let tiny = |text| of(text, T::TinyInt);
        check(vec![
            ("__plus", args![i32::MAX, 1], "ERROR"),
            ("__plus", args![i32::MAX, 1i64], "2147483648"),
            ("__minus", args![i64::MIN, 1i64], "ERROR"),
            ("__times", args![tiny("16"), tiny("8")], "ERROR"),
            ("__times", args![tiny("16"), tiny("-8")], "-128"),
            ("__times", args![null(T::Int), i32::MAX], "NULL"),
            (NEGATE, args![i32::MIN], "ERROR"),
            (NEGATE, args![months(14)], "-1-02"),
            ("__wrapping:__plus", args![i32::MAX, 1], "-2147483648"),
            ("__wrapping:__times", args![1767225600, 1000], "1994041344"),
            ("__wrapping:__negate", args![i32::MIN], "-2147483648"),
            ("__wrapping:ABS", args![i32::MIN], "-2147483648"),
        ]);
    }

    #[test]
    fn a_slot_under_a_null_cannot_overflow() {
        let doubled = |valid: Vec<bool>| {
            let values = Int32Array::new(vec![1, i32::MAX].into(), Some(valid.into()));
            let values: ArrayRef = Arc::new(values);
            let double = |value: i32| value.overflowing_mul(2);
            each::<Int32Type, Int32Type>(&values, &DataType::Int32, Overflow::Fail, double)
        };
        assert_eq!(doubled(vec![true, false]).unwrap().null_count(), 1);
        let error = doubled(vec![false, true]).unwrap_err().to_string();
        assert!(error.contains("overflows INT; CAST it to BIGINT"));
    }
}
