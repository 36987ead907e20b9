//! Numbers: rounding, logarithms, trigonometry, random.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Float32Type, Float64Type, Int32Type, Int64Type};
use datafusion_common::{Result, exec_err, plan_err};
use rand::RngExt;
use weir_dataflow::types::LogicalType;

use super::call::{Call, booleans, get_or, numbers, try_numbers};
use super::function::{Function, Kernel};
use super::integers::{self, Overflow, does_not_fit, narrow};
use super::params::Returns::Rule;
use super::params::{Argument, Param, Returns};
use super::random::JavaRandom;
use crate::coerce::types::{is_interval, is_numeric, is_temporal, round_result};
use crate::column::converted;
use crate::value::decimal;

use LogicalType as T;

const DOUBLE: &[Param] = &[Param::Double];
const TWO_DOUBLES: &[Param] = &[Param::Double, Param::Double];

/// A number; or a date or time, the unit and the session time zone.
const ROUND_TO: &[Param] = &[Param::Any, Param::Text, Param::Text];

pub(super) fn functions() -> Vec<Function> {
    let double = |name, kernel: Kernel| Function::new(name, DOUBLE, T::Double, kernel).strict();
    vec![
        double("SQRT", |call| unary(call, f64::sqrt)),
        double("EXP", |call| unary(call, f64::exp)),
        double("LN", |call| unary(call, f64::ln)),
        double("LOG10", |call| unary(call, f64::log10)),
        double("LOG2", |call| {
            unary(call, |x| x.ln() / std::f64::consts::LN_2)
        }),
        double("SIN", |call| unary(call, f64::sin)),
        double("COS", |call| unary(call, f64::cos)),
        double("TAN", |call| unary(call, f64::tan)),
        double("COT", |call| unary(call, |x| 1.0 / x.tan())),
        double("ASIN", |call| unary(call, f64::asin)),
        double("ACOS", |call| unary(call, f64::acos)),
        double("ATAN", |call| unary(call, f64::atan)),
        double("SINH", |call| unary(call, f64::sinh)),
        double("COSH", |call| unary(call, f64::cosh)),
        double("TANH", |call| unary(call, f64::tanh)),
        double("DEGREES", |call| unary(call, f64::to_degrees)),
        double("RADIANS", |call| unary(call, f64::to_radians)),
        Function::new("ATAN2", TWO_DOUBLES, T::Double, |call| {
            binary(call, f64::atan2)
        })
        .strict(),
        Function::new("POWER", TWO_DOUBLES, T::Double, |call| {
            binary(call, f64::powf)
        })
        .strict(),
        Function::new("LOG", TWO_DOUBLES, T::Double, log)
            .optional(1)
            .strict(),
        Function::new("IS_NAN", DOUBLE, T::Boolean, is_nan).strict(),
        Function::new("PI", &[], T::Double, |call| {
            constant(call, std::f64::consts::PI)
        })
        .never_null(),
        Function::new("E", &[], T::Double, |call| {
            constant(call, std::f64::consts::E)
        })
        .never_null(),
        Function::new("ABS", &[Param::Any], Rule(number_or_interval), abs),
        Function::new("SIGN", &[Param::Numeric], Returns::Argument(0), sign),
        Function::new(
            "ROUND",
            &[Param::Numeric, Param::Int],
            Rule(rounded),
            |call| round(call, Rounding::HalfUp),
        )
        .optional(1),
        Function::new(
            "TRUNCATE",
            &[Param::Numeric, Param::Int],
            Rule(rounded),
            |call| round(call, Rounding::Down),
        )
        .optional(1),
        Function::new("FLOOR", ROUND_TO, Rule(without_fraction), |call| {
            whole(call, Rounding::Floor)
        })
        .optional(2)
        .parsing(&[1]),
        Function::new("CEIL", ROUND_TO, Rule(without_fraction), |call| {
            whole(call, Rounding::Ceiling)
        })
        .alias("CEILING")
        .optional(2)
        .parsing(&[1]),
        Function::new("RAND", &[Param::Int], T::Double, rand_double)
            .optional(1)
            .volatile(),
        Function::new(
            "RAND_INTEGER",
            &[Param::Int, Param::Int],
            T::Int,
            rand_integer,
        )
        .optional(1)
        .volatile(),
    ]
}

fn is_nan(call: &Call) -> Result<ArrayRef> {
    let values = call.primitive::<Float64Type>(0)?;
    booleans(call.rows, |row| Some(values.get(row)?.is_nan()))
}

fn unary(call: &Call, f: impl Fn(f64) -> f64) -> Result<ArrayRef> {
    let x = call.primitive::<Float64Type>(0)?;
    numbers::<Float64Type>(call.rows, |row| Some(f(x.get(row)?)))
}

fn binary(call: &Call, f: impl Fn(f64, f64) -> f64) -> Result<ArrayRef> {
    let x = call.primitive::<Float64Type>(0)?;
    let y = call.primitive::<Float64Type>(1)?;
    numbers::<Float64Type>(call.rows, |row| Some(f(x.get(row)?, y.get(row)?)))
}

fn constant(call: &Call, value: f64) -> Result<ArrayRef> {
    numbers::<Float64Type>(call.rows, |_| Some(value))
}

/// LOG(x) is the natural one, LOG(base, x) has the base first.
fn log(call: &Call) -> Result<ArrayRef> {
    if call.len() == 1 {
        return unary(call, f64::ln);
    }
    binary(call, |base, x| x.ln() / base.ln())
}

fn number_or_interval(arguments: &[Argument]) -> Result<LogicalType> {
    let given = &arguments[0].logical_type;
    if is_numeric(given) || is_interval(given) {
        return Ok(given.clone());
    }
    plan_err!("argument 1 of ABS must be a number or an INTERVAL, not {given}")
}

fn abs(call: &Call) -> Result<ArrayRef> {
    let (array, _) = call.raw(0)?;
    Ok(match array.data_type() {
        DataType::Float32 => {
            let floats = array.as_primitive::<Float32Type>();
            Arc::new(floats.unary::<_, Float32Type>(f32::abs))
        }
        DataType::Float64 => unary(call, f64::abs)?,
        DataType::Decimal128(..) => {
            let abs = array
                .as_primitive::<Decimal128Type>()
                .unary::<_, Decimal128Type>(i128::wrapping_abs);
            Arc::new(abs.with_data_type(array.data_type().clone()))
        }
        _ => integers::abs(call, Overflow::Fail)?,
    })
}

fn sign(call: &Call) -> Result<ArrayRef> {
    let rows = call.rows;
    match call.data_type(0)?.clone() {
        DataType::Decimal128(_, scale) => {
            let x = call.primitive::<Decimal128Type>(0)?;
            // The result is 1 even if the type has no digit in front of the point.
            let one = decimal::pow10(i32::from(scale));
            let signs =
                numbers::<Decimal128Type>(rows, |row| x.get(row)?.signum().checked_mul(one?))?;
            let signs = signs.as_primitive::<Decimal128Type>().clone();
            Ok(Arc::new(signs.with_data_type(call.returns.clone())))
        }
        DataType::Float32 | DataType::Float64 => {
            let doubles = converted::<Float64Type>(&call.array(0)?)?;
            let sign = |x: f64| if x == 0.0 { x } else { x.signum() };
            let signs = doubles.unary::<_, Float64Type>(sign);
            Ok(cast(&signs, &call.returns)?)
        }
        _ => {
            let longs = converted::<Int64Type>(&call.array(0)?)?;
            let signs = longs.unary::<_, Int64Type>(i64::signum);
            Ok(cast(&signs, &call.returns)?)
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rounding {
    HalfUp,
    Down,
    Floor,
    Ceiling,
}

impl Rounding {
    fn divide(self, value: i128, divisor: i128) -> i128 {
        match self {
            Self::HalfUp => decimal::divide_half_up(value, divisor),
            Self::Down => value / divisor,
            Self::Floor => value.div_euclid(divisor),
            Self::Ceiling => -(-value).div_euclid(divisor),
        }
    }

    /// Rounds away the last `digits` digits; `None` on an overflow.
    fn clear(self, value: i128, digits: i64) -> Option<i128> {
        if digits <= 0 {
            return Some(value);
        }
        match decimal::pow10(digits.min(i32::MAX.into()) as i32) {
            Some(power) => self.divide(value, power).checked_mul(power),
            None => Some(0),
        }
    }
}

/// ROUND and TRUNCATE of a DECIMAL lose digits of the type; where the digits are no literal they stay.
fn rounded(arguments: &[Argument]) -> Result<LogicalType> {
    let given = arguments[0].logical_type.clone();
    let T::Decimal(precision, scale) = given else {
        return Ok(given);
    };
    let digits = arguments.get(1).map_or(Some(0), Argument::integer);
    Ok(digits.map_or(given, |digits| round_result(precision, scale, digits)))
}

fn round(call: &Call, rounding: Rounding) -> Result<ArrayRef> {
    let digits = call.optional::<Int32Type>(1)?;
    let digit = |row: usize| get_or(&digits, row, 0);
    match call.data_type(0)?.clone() {
        DataType::Decimal128(_, from) => round_decimal(call, rounding, from, digit),
        DataType::Float32 | DataType::Float64 => {
            let doubles = converted::<Float64Type>(&call.array(0)?)?;
            let rounded = numbers::<Float64Type>(call.rows, |row| {
                let digits = digit(row)?;
                doubles
                    .is_valid(row)
                    .then(|| round_double(doubles.value(row), digits, rounding))
            })?;
            Ok(cast(&rounded, &call.returns)?)
        }
        _ => {
            let longs = converted::<Int64Type>(&call.array(0)?)?;
            let rounded = try_numbers::<Int64Type>(call.rows, |row| {
                let digits = digit(row)?;
                longs.is_valid(row).then(|| {
                    let rounded = rounding.clear(longs.value(row).into(), -i64::from(digits));
                    let rounded = rounded.and_then(|rounded| rounded.try_into().ok());
                    rounded.ok_or_else(|| does_not_fit(&call.returns))
                })
            })?;
            narrow(&rounded, &call.returns, Overflow::Fail)
        }
    }
}

/// By the decimal digits that the number is written with, not by its binary ones.
fn round_double(value: f64, digits: i32, rounding: Rounding) -> f64 {
    let rounded = || {
        let text = format!("{value:e}");
        let (mantissa, exponent) = text.split_once('e')?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let unscaled = [whole, fraction].concat().parse().ok()?;
        let exponent = exponent.parse::<i64>().ok()? - fraction.len() as i64;
        let kept = rounding.clear(unscaled, -i64::from(digits) - exponent)?;
        format!("{kept}e{exponent}").parse().ok()
    };
    // Infinities and NaN have no digits.
    rounded().unwrap_or(value)
}

fn round_decimal(
    call: &Call,
    rounding: Rounding,
    from: i8,
    digit: impl Fn(usize) -> Option<i32>,
) -> Result<ArrayRef> {
    let DataType::Decimal128(precision, to) = call.returns else {
        return exec_err!("the result type of rounding a DECIMAL must be a DECIMAL");
    };
    let x = call.primitive::<Decimal128Type>(0)?;
    let rounded = try_numbers::<Decimal128Type>(call.rows, |row| {
        let kept = rounding.clear(x.get(row)?, i64::from(from) - i64::from(digit(row)?));
        let kept = kept.and_then(|kept| decimal::rescale(kept, from, to, precision));
        Some(kept.ok_or_else(|| does_not_fit(&call.returns)))
    })?;
    let rounded = rounded.as_primitive::<Decimal128Type>().clone();
    Ok(Arc::new(rounded.with_data_type(call.returns.clone())))
}

/// FLOOR and CEIL: a DECIMAL loses its fraction; dates and times with a unit keep their type.
fn without_fraction(arguments: &[Argument]) -> Result<LogicalType> {
    let given = &arguments[0].logical_type;
    match (given, arguments.len()) {
        (T::Decimal(precision, _), 1) => Ok(T::Decimal(*precision, 0)),
        (T::Null, 1) => Ok(T::Int),
        (number, 1) if is_numeric(number) => Ok(number.clone()),
        (point, 2 | 3) if is_temporal(point) => Ok(point.clone()),
        (_, 1) => {
            plan_err!(
                "FLOOR and CEIL require a number, or a date or time followed by TO and a unit, \
                 not {given}"
            )
        }
        _ => plan_err!("FLOOR and CEIL with TO require a DATE, TIME or TIMESTAMP, not {given}"),
    }
}

fn whole(call: &Call, rounding: Rounding) -> Result<ArrayRef> {
    if call.len() > 1 {
        return super::temporal_round::round_to_unit(call, rounding == Rounding::Ceiling);
    }
    let f = if rounding == Rounding::Floor {
        f64::floor
    } else {
        f64::ceil
    };
    match call.data_type(0)?.clone() {
        DataType::Decimal128(_, from) => round_decimal(call, rounding, from, |_| Some(0)),
        DataType::Float64 => unary(call, f),
        DataType::Float32 => {
            let x = call.primitive::<Float32Type>(0)?;
            numbers::<Float32Type>(call.rows, |row| Some(f(f64::from(x.get(row)?)) as f32))
        }
        DataType::Null => Ok(arrow::array::new_null_array(&call.returns, call.rows)),
        _ => call.array(0),
    }
}

fn rand_double(call: &Call) -> Result<ArrayRef> {
    let Some(seeds) = call.optional::<Int32Type>(0)? else {
        let mut random = rand::rng();
        return numbers::<Float64Type>(call.rows, |_| Some(random.random()));
    };
    let mut random = call.sequence.lock();
    numbers::<Float64Type>(call.rows, |row| {
        let seed = i64::from(seeds.get(row)?);
        if seeds.constant {
            return Some(random.get_or_insert_with(|| JavaRandom::new(seed)).double());
        }
        Some(JavaRandom::new(seed).double())
    })
}

/// RAND_INTEGER(bound), RAND_INTEGER(seed, bound)
fn rand_integer(call: &Call) -> Result<ArrayRef> {
    let positive = |bound: i32| match bound {
        1.. => Ok(bound),
        _ => exec_err!("the bound of RAND_INTEGER must be positive, not {bound}"),
    };
    if call.len() == 1 {
        let bounds = call.primitive::<Int32Type>(0)?;
        let mut random = rand::rng();
        return try_numbers::<Int32Type>(call.rows, |row| {
            let bound = bounds.get(row)?;
            Some(positive(bound).map(|bound| random.random_range(0..bound)))
        });
    }
    let seeds = call.primitive::<Int32Type>(0)?;
    let bounds = call.primitive::<Int32Type>(1)?;
    let mut random = call.sequence.lock();
    try_numbers::<Int32Type>(call.rows, |row| {
        let seed = i64::from(seeds.get(row)?);
        let bound = bounds.get(row)?;
        Some(positive(bound).map(|bound| {
            if seeds.constant {
                random
                    .get_or_insert_with(|| JavaRandom::new(seed))
                    .below(bound)
            } else {
                JavaRandom::new(seed).below(bound)
            }
        }))
    })
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::testing::*;

    #[test]
    fn numbers_as_in_flink() {
        check(vec![
            ("ABS", args![-5], "5"),
            ("ABS", args![-5i64], "5"),
            ("ABS", args![i32::MIN], "ERROR"),
            ("ABS", args![dec("-1.50", 5, 2)], "1.50"),
            ("ABS", args![-1.5], "1.5"),
            ("ABS", args![day_time(-1000)], "+0 00:00:01.000"),
            ("ABS", args!["x"], "ERROR"),
            ("SIGN", args![-3], "-1"),
            ("SIGN", args![dec("-1.50", 5, 2)], "-1.00"),
            ("SIGN", args![dec("-0.50", 2, 2)], "-1.00"),
            ("SIGN", args![0.0], "0.0"),
            ("SIGN", args![2.5], "1.0"),
            ("ROUND", args![dec("12.345", 5, 3), fixed(2)], "12.35"),
            ("ROUND", args![dec("-12.345", 5, 3), fixed(2)], "-12.35"),
            ("ROUND", args![dec("12.5", 3, 1)], "13"),
            ("ROUND", args![125, -1], "130"),
            ("ROUND", args![i32::MAX, -1], "ERROR"),
            ("ROUND", args![i64::MAX, -1], "ERROR"),
            ("ROUND", args![125, i32::MIN], "0"),
            (
                "ROUND",
                args![of(&"9".repeat(38), T::Decimal(38, 0)), fixed(-1)],
                "ERROR",
            ),
            ("ROUND", args![1.26e25, -24], "1.3E25"),
            ("ROUND", args![1.26e-25, 26], "1.3E-25"),
            ("ROUND", args![f64::NAN, 1], "NaN"),
            ("ROUND", args![2.5], "3.0"),
            ("ROUND", args![-2.5], "-3.0"),
            ("ROUND", args![1.005, 2], "1.01"),
            ("ROUND", args![123.456, -1], "120.0"),
            ("ROUND", args![null(T::Int), 1], "NULL"),
            ("TRUNCATE", args![42.345, 2], "42.34"),
            ("TRUNCATE", args![-42.345, 2], "-42.34"),
            ("TRUNCATE", args![44, -1], "40"),
            ("TRUNCATE", args![dec("12.349", 5, 3), fixed(2)], "12.34"),
            ("TRUNCATE", args![12.9], "12.0"),
            ("FLOOR", args![dec("-1.5", 3, 1)], "-2"),
            ("CEIL", args![dec("1.2", 3, 1)], "2"),
            ("CEILING", args![-1.5], "-1.0"),
            ("FLOOR", args![7], "7"),
            ("FLOOR", args![null(T::Double)], "NULL"),
            ("SQRT", args![4], "2.0"),
            ("POWER", args![2, 10], "1024.0"),
            ("EXP", args![0], "1.0"),
            ("LN", args![1], "0.0"),
            ("LOG10", args![100], "2.0"),
            ("LOG2", args![8], "3.0"),
            ("LOG2", args![10], "3.3219280948873626"),
            ("LOG", args![10], "2.302585092994046"),
            ("LOG", args![1, 100], "Infinity"),
            ("LOG", args![-1], "NaN"),
            ("LOG", args![2, 8], "3.0"),
            ("LOG", args![1], "0.0"),
            ("LN", args![0], "-Infinity"),
            ("SQRT", args![null(T::Double)], "NULL"),
            ("SIN", args![0], "0.0"),
            ("COS", args![0], "1.0"),
            ("TAN", args![0.0], "0.0"),
            ("ATAN2", args![0, 1], "0.0"),
            ("DEGREES", args![0], "0.0"),
            ("COT", args![1.0], "0.6420926159343306"),
            ("SINH", args![0], "0.0"),
            ("PI", args![], "3.141592653589793"),
            ("E", args![], "2.718281828459045"),
            ("MOD", args![17, 5], "2"),
            ("MOD", args![-17, 5], "-2"),
            ("MOD", args![17i64, 5], "2"),
            ("MOD", args![dec("5.5", 3, 1), 2], "1.5"),
            ("MOD", args![dec("1514356320000", 19, 0), 7], "6"),
            ("MOD", args![17, dec("5", 2, 0)], "2"),
            ("MOD", args![1, 0], "ERROR"),
            ("MOD", args![null(T::Int), 5], "NULL"),
            ("RAND", args![1], "0.7308781907032909"),
            ("RAND_INTEGER", args![1, 10], "5"),
            ("RAND", args![null(T::Int)], "NULL"),
            ("RAND_INTEGER", args![3, 99], "50"),
            ("RAND_INTEGER", args![0], "ERROR"),
        ]);
    }
}
