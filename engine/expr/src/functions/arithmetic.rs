//! `__plus`, `__minus`, `__times`, `__divide` and MOD. A result that does not fit its type fails. DataFusion's operators compute
//! FLOAT and DOUBLE.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Decimal128Array, Int64Array, PrimitiveArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use datafusion_common::{Result, exec_err, plan_err};
use weir_dataflow::types::LogicalType;

use super::call::{Call, try_numbers};
use super::function::{Function, Kernel};
use super::integers::{self, Overflow, as_integers, does_not_fit, narrow};
use super::params::{Argument, Param, Returns, Rule};
use super::temporal_arithmetic::shift;
use crate::coerce::types::{
    Arithmetic, arithmetic_result, as_decimal, is_interval, is_numeric, is_temporal,
    temporal_result,
};
use crate::column::{converted, try_primitives};
use crate::value::decimal;

const TWO: &[Param] = &[Param::Any, Param::Any];
const TWO_NUMBERS: &[Param] = &[Param::Numeric, Param::Numeric];

pub(super) fn functions() -> Vec<Function> {
    use Arithmetic::{Divide, Minus, Modulo, Plus, Times};
    let operator =
        |name, rule: Rule, kernel: Kernel| Function::new(name, TWO, Returns::Rule(rule), kernel);
    vec![
        operator("__plus", |a| result(Plus, a), |call| compute(Plus, call)),
        operator("__minus", |a| result(Minus, a), |call| compute(Minus, call)),
        operator("__times", |a| result(Times, a), |call| compute(Times, call)),
        operator(
            "__divide",
            |a| result(Divide, a),
            |call| compute(Divide, call),
        ),
        Function::new("MOD", TWO_NUMBERS, Returns::Rule(modulo_result), |call| {
            compute(Modulo, call)
        }),
    ]
}

fn result(op: Arithmetic, arguments: &[Argument]) -> Result<LogicalType> {
    let (left, right) = (&arguments[0].logical_type, &arguments[1].logical_type);
    let found = if is_temporal(left) || is_temporal(right) {
        temporal_result(left, right)
    } else {
        arithmetic_result(op, left, right)
    };
    match found {
        Some(found) => Ok(found),
        None => plan_err!(
            "cannot apply '{}' to arguments of type {left} and {right}",
            op.symbol()
        ),
    }
}

/// Of whole numbers the divisor's type, since the rest is smaller than the divisor.
fn modulo_result(arguments: &[Argument]) -> Result<LogicalType> {
    let (left, right) = (&arguments[0].logical_type, &arguments[1].logical_type);
    if let (Some((_, 0)), Some((_, 0))) = (as_decimal(left), as_decimal(right)) {
        return Ok(right.clone());
    }
    result(Arithmetic::Modulo, arguments)
}

fn compute(op: Arithmetic, call: &Call) -> Result<ArrayRef> {
    let (left, right) = (call.data_type(0)?, call.data_type(1)?);
    match &call.returns {
        DataType::Decimal128(precision, scale) => decimals(op, call, *precision, *scale),
        DataType::Date32 | DataType::Time32(_) | DataType::Timestamp(..) => {
            let negative = op == Arithmetic::Minus;
            let point_first = !matches!(left, DataType::Duration(_) | DataType::Interval(_));
            if point_first {
                shift(call, 0, 1, negative)
            } else {
                shift(call, 1, 0, negative)
            }
        }
        DataType::Duration(_) | DataType::Interval(_) => intervals(op, call),
        DataType::Float32 | DataType::Float64 => Ok(cast(&floats(op, call)?, &call.returns)?),
        integer if integer.is_integer() => match op {
            Arithmetic::Plus | Arithmetic::Minus | Arithmetic::Times => {
                integers::compute(op, call, Overflow::Fail)
            }
            _ if left.is_integer() && right.is_integer() => whole_numbers(op, call),
            _ => Ok(cast(&decimals(op, call, 38, 0)?, integer)?),
        },
        other => exec_err!(
            "cannot compute {left} {} {right} with result type {other}",
            op.symbol()
        ),
    }
}

/// Computes with integers and intervals in 64 bits.
fn whole_numbers(op: Arithmetic, call: &Call) -> Result<ArrayRef> {
    let (left, right) = (operand(call, 0)?.0, operand(call, 1)?.0);
    let result: ArrayRef = match (op, &left, right.constant()) {
        (Arithmetic::Divide, Operand::Whole(left, false), Some(divisor @ 1..)) => {
            Arc::new(left.unary::<_, Int64Type>(|a| a / divisor as i64))
        }
        (Arithmetic::Modulo, Operand::Whole(left, false), Some(divisor @ 1..)) => {
            Arc::new(left.unary::<_, Int64Type>(|a| a % divisor as i64))
        }
        _ => try_numbers::<Int64Type>(call.rows, |row| {
            let (a, b) = (left.get(row)? as i64, right.get(row)? as i64);
            let result = match op {
                Arithmetic::Plus => a.checked_add(b),
                Arithmetic::Minus => a.checked_sub(b),
                Arithmetic::Times => a.checked_mul(b),
                _ if b == 0 => return Some(division_by_zero()),
                Arithmetic::Divide => a.checked_div(b),
                Arithmetic::Modulo => Some(a.wrapping_rem(b)),
            };
            Some(result.ok_or_else(|| does_not_fit(&call.returns)))
        })?,
    };
    narrow(&result, &call.returns, Overflow::Fail)
}

fn division_by_zero<V>() -> Result<V> {
    exec_err!("division by zero")
}

fn longs(array: &ArrayRef) -> Result<Int64Array> {
    converted(&as_integers(array)?)
}

/// A column of exact numbers, whatever its width.
enum Operand<'a> {
    Whole(Int64Array, bool),
    Decimal(&'a Decimal128Array, bool),
}

impl Operand<'_> {
    /// The value of all rows, if it is a constant that is not NULL.
    fn constant(&self) -> Option<i128> {
        match self {
            Self::Whole(_, true) | Self::Decimal(_, true) => self.get(0),
            _ => None,
        }
    }

    /// A column times a literal. Only the slots under NULLs can overflow.
    fn times(&self, literal: &Self) -> Option<Decimal128Array> {
        let factor = literal.constant()?;
        match self {
            Self::Whole(array, false) => {
                Some(array.unary(|value| factor.wrapping_mul(value.into())))
            }
            Self::Decimal(array, false) => Some(array.unary(|value| factor.wrapping_mul(value))),
            _ => None,
        }
    }

    #[inline]
    fn get(&self, row: usize) -> Option<i128> {
        use super::call::Numbers;
        match *self {
            Self::Whole(ref array, constant) => {
                Numbers { array, constant }.get(row).map(i128::from)
            }
            Self::Decimal(array, constant) => Numbers { array, constant }.get(row),
        }
    }
}

fn operand(call: &Call, index: usize) -> Result<(Operand<'_>, u8, i8)> {
    let (array, constant) = call.raw(index)?;
    Ok(match array.data_type() {
        DataType::Decimal128(precision, scale) => (
            Operand::Decimal(array.as_primitive::<Decimal128Type>(), constant),
            *precision,
            *scale,
        ),
        integer => {
            let precision = match integer {
                DataType::Null => 1,
                DataType::Int8 => 3,
                DataType::Int16 => 5,
                DataType::Int32 => 10,
                _ => 19,
            };
            (Operand::Whole(longs(array)?, constant), precision, 0)
        }
    })
}

fn decimals(op: Arithmetic, call: &Call, precision: u8, scale: i8) -> Result<ArrayRef> {
    let (left, p1, s1) = operand(call, 0)?;
    let (right, p2, s2) = operand(call, 1)?;
    let data_type = DataType::Decimal128(precision, scale);
    // With this many digits the product fits as it is.
    let exact = p1 + p2 <= precision && s1 + s2 == scale;
    if op == Arithmetic::Times
        && exact
        && let Some(product) = left.times(&right).or_else(|| right.times(&left))
    {
        return Ok(Arc::new(product.with_data_type(data_type)));
    }
    let operands = (&left, &right);
    let result = match op {
        Arithmetic::Times if exact => collect(call, operands, |a, b| Ok(Some(a * b))),
        Arithmetic::Times => collect(call, operands, |a, b| {
            Ok(decimal::multiply((a, s1), (b, s2), precision, scale))
        }),
        Arithmetic::Plus | Arithmetic::Minus => collect(call, operands, |a, b| {
            let b = if op == Arithmetic::Minus { -b } else { b };
            Ok(decimal::add((a, s1), (b, s2), precision, scale))
        }),
        Arithmetic::Divide => collect(call, operands, |a, b| match b {
            0 => division_by_zero(),
            _ => Ok(decimal::divide((a, s1), (b, s2), precision, scale)),
        }),
        Arithmetic::Modulo => collect(call, operands, |a, b| match b {
            0 => division_by_zero(),
            _ => Ok(decimal::modulo((a, s1), (b, s2), precision, scale)),
        }),
    }?;
    Ok(Arc::new(result.with_data_type(data_type)))
}

/// `None` is a NULL operand, and `Ok(None)` an overflow.
fn collect(
    call: &Call,
    (left, right): (&Operand<'_>, &Operand<'_>),
    value: impl Fn(i128, i128) -> Result<Option<i128>>,
) -> Result<Decimal128Array> {
    try_primitives(call.rows, |row| {
        let Some((a, b)) = left.get(row).zip(right.get(row)) else {
            return Ok(None);
        };
        let overflow = || does_not_fit(&call.returns);
        value(a, b)?.map(Some).ok_or_else(overflow)
    })
}

fn doubles(call: &Call, index: usize) -> Result<(PrimitiveArray<Float64Type>, bool)> {
    let (array, constant) = call.raw(index)?;
    let array = match array.data_type() {
        DataType::Decimal128(_, scale) => array
            .as_primitive::<Decimal128Type>()
            .unary(|value| decimal::to_f64(value, *scale)),
        _ => converted(&as_integers(array)?)?,
    };
    Ok((array, constant))
}

fn floats(op: Arithmetic, call: &Call) -> Result<ArrayRef> {
    use super::call::{Numbers, numbers};
    let (left, right) = (doubles(call, 0)?, doubles(call, 1)?);
    let [left, right] = [&left, &right].map(|&(ref array, constant)| Numbers { array, constant });
    numbers::<Float64Type>(call.rows, |row| {
        let (a, b) = (left.get(row)?, right.get(row)?);
        Some(match op {
            Arithmetic::Plus => a + b,
            Arithmetic::Minus => a - b,
            Arithmetic::Times => a * b,
            Arithmetic::Divide => a / b,
            Arithmetic::Modulo => a % b,
        })
    })
}

/// Intervals plus or minus intervals, and times or divided by a number. A fraction of a millisecond or month is dropped.
fn intervals(op: Arithmetic, call: &Call) -> Result<ArrayRef> {
    let has_fraction = |of: &DataType| of.is_numeric() && !of.is_integer();
    if !has_fraction(call.data_type(0)?) && !has_fraction(call.data_type(1)?) {
        return whole_numbers(op, call);
    }
    let exact = floats(op, call)?;
    let whole =
        integers::each::<Float64Type, Int64Type>(&exact, &call.returns, Overflow::Fail, |units| {
            // A factor such as 0.29 is slightly less as a DOUBLE.
            let units = units * (1.0 + f64::EPSILON);
            let overflows = units.is_nan() || units.abs() >= i64::MAX as f64;
            (units as i64, overflows)
        })?;
    narrow(&whole, &call.returns, Overflow::Fail)
}

/// Whether plans have an operator instead of a call. That of integers becomes a call when it is decoded.
pub(crate) fn is_native(op: Arithmetic, left: &LogicalType, right: &LogicalType) -> bool {
    let decimal = |t: &LogicalType| matches!(t, LogicalType::Decimal(..));
    let plain = |t: &LogicalType| is_numeric(t) && !decimal(t) && !is_interval(t);
    let floating = |t: &LogicalType| matches!(t, LogicalType::Float | LogicalType::Double);
    match op {
        Arithmetic::Plus | Arithmetic::Minus | Arithmetic::Times => {
            (plain(left) && plain(right)) || floating(left) || floating(right)
        }
        Arithmetic::Divide => floating(left) || floating(right),
        Arithmetic::Modulo => false,
    }
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::testing::*;

    #[test]
    fn results_fit_their_type_or_fail() {
        check(vec![
            ("__times", args![dec("0.908", 3, 3), 1000i64], "908.000"),
            ("__plus", args![dec("1.5", 2, 1), dec("1.25", 3, 2)], "2.75"),
            ("__minus", args![dec("1.5", 2, 1), 2], "-0.5"),
            (
                "__divide",
                args![dec("1.00", 3, 2), dec("3.00", 3, 2)],
                "0.333333",
            ),
            (
                "__times",
                args![dec("0.00000012", 38, 18), 2],
                "0.000000240000000000",
            ),
            (
                "__divide",
                args![dec("0.123456789", 38, 18), 1],
                "0.123456789000000000",
            ),
            ("__divide", args![7, 2], "3"),
            ("__divide", args![-7, 2], "-3"),
            ("__divide", args![1, 0], "ERROR"),
            ("__divide", args![dec("1", 1, 0), dec("0", 1, 0)], "ERROR"),
            ("__divide", args![i32::MIN, -1], "ERROR"),
            ("__divide", args![i64::MIN, -1], "ERROR"),
            ("MOD", args![i64::MIN, -1], "0"),
            ("__divide", args![null(T::Int), 0], "NULL"),
            (
                "__times",
                args![
                    of("99999999999999999999999999999999999999", T::Decimal(38, 0)),
                    of("99", T::Decimal(38, 0))
                ],
                "ERROR",
            ),
            (
                "__plus",
                args![
                    of("99999999999999999999999999999999999999", T::Decimal(38, 0)),
                    of("1", T::Decimal(38, 0))
                ],
                "ERROR",
            ),
            (
                "__plus",
                args![
                    of("12345678901234567890123456789", T::Decimal(38, 0)),
                    of("0.123456789012345678", T::Decimal(38, 18))
                ],
                "ERROR",
            ),
            (
                "__plus",
                args![ts("2020-01-31 10:00:00"), months(1)],
                "2020-02-29 10:00:00.000",
            ),
            (
                "__minus",
                args![ts("2020-01-01 00:00:00"), day_time(4000)],
                "2019-12-31 23:59:56.000",
            ),
            (
                "__plus",
                args![day_time(1500), of("10:00:00", T::Time(0))],
                "10:00:01.5",
            ),
            (
                "__plus",
                args![date("2020-02-28"), day_time(86_400_000)],
                "2020-02-29",
            ),
            (
                "__minus",
                args![date("2020-03-31"), months(1)],
                "2020-02-29",
            ),
            (
                "__plus",
                args![
                    of("2020-01-01 00:00:00.123456", T::Timestamp(6)),
                    day_time(1)
                ],
                "2020-01-01 00:00:00.124456",
            ),
            (
                "__plus",
                args![of("2020-01-01 00:00:00", T::TimestampLtz(3)), day_time(1)],
                "2020-01-01 00:00:00.001",
            ),
            (
                "__plus",
                args![day_time(1000), day_time(500)],
                "+0 00:00:01.500",
            ),
            ("__times", args![months(5), 3], "+1-03"),
            ("__times", args![months(i32::MAX), 2], "ERROR"),
            ("__times", args![day_time(1000), i64::MAX], "ERROR"),
            (
                "__times",
                args![day_time(100), dec("0.29", 2, 2)],
                "+0 00:00:00.029",
            ),
            ("__divide", args![day_time(1000), 0.5], "+0 00:00:02.000"),
            ("__times", args![day_time(1000), f64::NAN], "ERROR"),
            (
                "__plus",
                args![of("2262-01-01 00:00:00", T::Timestamp(9)), months(12)],
                "ERROR",
            ),
            (
                "__plus",
                args![
                    of("2262-04-11 00:00:00", T::Timestamp(9)),
                    day_time(86_400_000)
                ],
                "ERROR",
            ),
            (
                "__plus",
                args![date("2020-01-01"), months(i32::MAX)],
                "ERROR",
            ),
            ("__minus", args![months(1), months(3)], "-0-02"),
            ("__plus", args!["a", 1], "ERROR"),
            ("__plus", args![ts("2020-01-01 00:00:00"), 1], "ERROR"),
        ]);
    }
}
