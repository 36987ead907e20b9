//! The fractional digits of results whose type depends on how an operand is computed, and not only on that operand's type.

use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::{Case, Expr};
use weir_dataflow::types::LogicalType;

use super::types::{Arithmetic, as_decimal, decimal_keeping, is_integer};
use super::{field_of, type_of};
use crate::error::Result;

use LogicalType as T;

/// Field metadata: the [`own_scale`] of a column, if that is below the scale of its type.
pub const OWN_SCALE_KEY: &str = "weir.own-scale";

/// The type of a call of arithmetic, if it is not `by_types`, which follows from the types of its operands.
pub(super) fn result_type(
    function: &str,
    operands: &[Expr],
    by_types: &LogicalType,
    schema: &DFSchema,
) -> Result<Option<LogicalType>> {
    let (Some(op), [left, right]) = (Arithmetic::of_function(function), operands) else {
        return Ok(None);
    };
    let (finer, precision) = match by_types {
        T::Decimal(38, _) => {
            let result = decimal(op, [left, right], schema)?;
            return Ok(result.filter(|result| result != by_types));
        }
        T::Time(precision @ 0..3) => (T::Time(3), precision),
        T::Timestamp(precision @ 0..3) => (T::Timestamp(3), precision),
        T::TimestampLtz(precision @ 0..3) => (T::TimestampLtz(3), precision),
        _ => return Ok(None),
    };
    let step_ms = 10_i64.pow(3 - u32::from(*precision));
    for operand in operands {
        let is_duration = type_of(operand, schema)?.logical_type == T::IntervalDayTime;
        if is_duration && !is_multiple(operand, step_ms, schema)? {
            return Ok(Some(finer));
        }
    }
    Ok(None)
}

fn decimal(op: Arithmetic, operands: [&Expr; 2], schema: &DFSchema) -> Result<Option<LogicalType>> {
    let [left, right] = operands;
    let digits = |operand| type_of(operand, schema).map(|field| as_decimal(&field.logical_type));
    let (Some(of_left), Some(of_right)) = (digits(left)?, digits(right)?) else {
        return Ok(None);
    };
    let kept = own_scale(left, schema)?.max(own_scale(right, schema)?);
    Ok(Some(decimal_keeping(op, of_left, of_right, kept)))
}

/// The common type of values, which need not keep the digits that a division has added. `by_types` keeps them.
pub(super) fn common_type<'a>(
    values: impl IntoIterator<Item = &'a Expr>,
    by_types: LogicalType,
    schema: &DFSchema,
) -> Result<LogicalType> {
    let T::Decimal(38, scale @ 7..) = by_types else {
        return Ok(by_types);
    };
    let mut whole = 0;
    let mut kept = 6;
    for value in values {
        let digits = as_decimal(&type_of(value, schema)?.logical_type);
        whole = whole.max(digits.map_or(0, |(precision, scale)| precision.cast_signed() - scale));
        kept = kept.max(own_scale(value, schema)?);
    }
    Ok(T::Decimal(38, scale.min(kept.max(38 - whole))))
}

/// The arguments of which a function returns one. They are its last ones.
pub(super) fn choices<'a>(function: &str, arguments: &'a [Expr]) -> &'a [Expr] {
    match (function, arguments) {
        ("COALESCE" | "IFNULL" | "GREATEST" | "LEAST", choices) | ("IF", [_, choices @ ..]) => {
            choices
        }
        _ => &[],
    }
}

/// The values of which a CASE returns one.
pub(super) fn results(case: &Case) -> impl Iterator<Item = &Expr> {
    let results = case.when_then_expr.iter().map(|(_, then)| then);
    results.chain(&case.else_expr).map(AsRef::as_ref)
}

/// The scale of a coerced number without the digits that a division has added. Those can fill the whole type, so `a / b * c`
/// would have no room before the point if it had to keep them.
///
/// # Errors
/// If the expression is not well typed.
pub fn own_scale(number: &Expr, schema: &DFSchema) -> Result<i8> {
    let scale = declared_scale(number, schema)?;
    Ok(quotient_scale(number, schema)?.map_or(scale, |own| own.min(scale)))
}

fn declared_scale(number: &Expr, schema: &DFSchema) -> Result<i8> {
    let digits = as_decimal(&type_of(number, schema)?.logical_type);
    Ok(digits.map_or(0, |(_, scale)| scale))
}

/// The digits that the operands of a number declare. `None` if no division has added any.
fn quotient_scale(number: &Expr, schema: &DFSchema) -> Result<Option<i8>> {
    if let Some((op, [left, right])) = as_arithmetic(number) {
        let of_left = quotient_scale(left, schema)?;
        let of_right = quotient_scale(right, schema)?;
        if op != Arithmetic::Divide && of_left.or(of_right).is_none() {
            return Ok(None);
        }
        let left = of_left.map_or_else(|| declared_scale(left, schema), Ok)?;
        let right = of_right.map_or_else(|| declared_scale(right, schema), Ok)?;
        return Ok(Some(match op {
            Arithmetic::Times => left.saturating_add(right),
            _ => left.max(right),
        }));
    }
    match number {
        Expr::Column(_) => {
            let field = field_of(number, schema)?;
            Ok(field
                .metadata()
                .get(OWN_SCALE_KEY)
                .and_then(|scale| scale.parse().ok()))
        }
        Expr::Negative(inner) => quotient_scale(inner, schema),
        Expr::Case(case) => scale_of_choices(results(case), schema),
        Expr::ScalarFunction(call) => match (call.name(), call.args.as_slice()) {
            ("ABS" | "__nullif", [inner, ..]) => quotient_scale(inner, schema),
            (function, arguments) => scale_of_choices(choices(function, arguments), schema),
        },
        _ => Ok(None),
    }
}

/// Each choice has been cast to the common type, which says nothing about its own digits.
fn scale_of_choices<'a>(
    choices: impl IntoIterator<Item = &'a Expr>,
    schema: &DFSchema,
) -> Result<Option<i8>> {
    let mut has_quotient = false;
    let mut most = 0;
    for choice in choices {
        let value = match choice {
            Expr::ScalarFunction(call) if call.name() == "__cast" => {
                call.args.first().unwrap_or(choice)
            }
            _ => choice,
        };
        let of_quotient = quotient_scale(value, schema)?;
        has_quotient |= of_quotient.is_some();
        most = most.max(match (of_quotient, value.as_literal()) {
            (Some(scale), _) => scale,
            (_, Some(ScalarValue::Decimal128(unscaled, _, scale))) => {
                let is_multiple = |zeros: &i8| {
                    unscaled.unwrap_or(0) % 10_i128.pow(zeros.unsigned_abs().into()) == 0
                };
                scale - (0..=*scale).rfind(is_multiple).unwrap_or(0)
            }
            _ => declared_scale(value, schema)?,
        });
    }
    Ok(has_quotient.then_some(most))
}

/// Whether every value of an interval is a multiple of the step.
fn is_multiple(interval: &Expr, step_ms: i64, schema: &DFSchema) -> Result<bool> {
    if let Some(ScalarValue::DurationMillisecond(millis)) = interval.as_literal() {
        return Ok(millis.is_none_or(|millis| millis % step_ms == 0));
    }
    let is_whole = |factor| type_of(factor, schema).map(|field| is_integer(&field.logical_type));
    Ok(match as_arithmetic(interval) {
        Some((Arithmetic::Plus | Arithmetic::Minus, [left, right])) => {
            is_multiple(left, step_ms, schema)? && is_multiple(right, step_ms, schema)?
        }
        Some((Arithmetic::Times, [left, right])) if is_whole(left)? => {
            is_multiple(right, step_ms, schema)?
        }
        Some((Arithmetic::Times, [left, right])) if is_whole(right)? => {
            is_multiple(left, step_ms, schema)?
        }
        _ => false,
    })
}

fn as_arithmetic(expr: &Expr) -> Option<(Arithmetic, [&Expr; 2])> {
    let Expr::ScalarFunction(call) = expr else {
        return None;
    };
    let [left, right] = call.args.as_slice() else {
        return None;
    };
    Some((Arithmetic::of_function(call.name())?, [left, right]))
}

#[cfg(test)]
mod tests {
    use datafusion_expr::col;
    use num_bigint::BigInt;
    use rand::rngs::SmallRng;
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::testing::{Arg, args, call, day_time, dec, of, operand, run};

    #[test]
    fn a_time_gets_milliseconds_only_if_the_interval_can_have_them() {
        let fixed = |millis| Arg {
            fixed: true,
            ..day_time(millis)
        };
        let time = of("2024-01-01 10:00:00", T::Timestamp(0));
        let arguments = args![time, 3, fixed(60_000), fixed(500), day_time(1000)];
        let [time, count, minute, half, unknown] =
            [0, 1, 2, 3, 4].map(|index| operand(&arguments, index, true));
        for (interval, expected) in [
            (minute.clone(), "10:01:00"),
            (count.clone() * minute.clone(), "10:03:00"),
            (minute.clone() * count.clone() - minute.clone(), "10:02:00"),
            (half.clone(), "10:00:00.500"),
            (count.clone() * half, "10:00:01.500"),
            (minute / count, "10:00:20.000"),
            (unknown, "10:00:01.000"),
        ] {
            let (text, _) = run(time.clone() + interval, &arguments).unwrap();
            assert_eq!(text, format!("2024-01-01 {expected}"));
        }
    }

    #[test]
    fn the_digits_of_a_quotient_leave_room_for_a_product() {
        let arguments = [dec("3", 5, 2), dec("4", 38, 2), dec("1000000", 12, 2)];
        let (text, result) = run(col("c0") / col("c1") * col("c2"), &arguments).unwrap();
        assert_eq!(result, T::Decimal(38, 22));
        assert_eq!(text, format!("750000.{}", "0".repeat(22)));
        let arguments = [dec("0.00000012", 38, 18), dec("2", 38, 0), dec("4", 38, 0)];
        let (text, _) = run(col("c0") / col("c1") * col("c2"), &arguments).unwrap();
        assert_eq!(text, "0.000000240000000000");
    }

    fn power(exponent: i8) -> BigInt {
        BigInt::from(10).pow(exponent.unsigned_abs().into())
    }

    /// A random value of a random type, and that value as a fraction.
    fn number(random: &mut SmallRng) -> (Arg, i8, [BigInt; 2]) {
        let precision: i8 = *[5, 20, 37, 38, 38].choose(random).unwrap();
        let scale = random.random_range(0..=precision);
        let limit = 10_i128.pow(random.random_range(1..=u32::from(precision.unsigned_abs())));
        let sign: i128 = if random.random_bool(0.5) { 1 } else { -1 };
        let magnitude: i128 = random.random_range(1..limit);
        let unscaled = sign * magnitude;
        let text = format!("{unscaled}e-{scale}");
        let argument = dec(&text, precision.unsigned_abs(), scale);
        (argument, scale, [unscaled.into(), power(scale)])
    }

    #[test]
    fn decimal_arithmetic_keeps_the_scale_and_agrees_with_exact_fractions() {
        use Arithmetic::{Divide, Minus, Modulo, Plus, Times};
        let mut random = SmallRng::seed_from_u64(1);
        let mut overflows = 0;
        for _ in 0..1000 {
            let (left, left_scale, [a, b]) = number(&mut random);
            let (right, right_scale, [c, d]) = number(&mut random);
            let op = *[Plus, Minus, Times, Divide, Modulo]
                .choose(&mut random)
                .unwrap();
            let (numerator, denominator) = match op {
                Plus => (&a * &d + &c * &b, &b * &d),
                Minus => (&a * &d - &c * &b, &b * &d),
                Times => (&a * &c, &b * &d),
                Divide => (&a * &d, &b * &c),
                Modulo => ((&a * &d) % (&c * &b), &b * &d),
            };
            let types = (&left.logical_type, &right.logical_type);
            let result = crate::coerce::types::arithmetic_result(op, types.0, types.1).unwrap();
            let (_, scale) = as_decimal(&result).unwrap();
            assert!(scale >= left_scale.max(right_scale), "{types:?} {op:?}");
            let doubled: BigInt = numerator * power(scale) * 2_u8 / denominator;
            let rounded: BigInt = (&doubled + &doubled % 2_u8) / 2_u8;
            let arguments = [left, right];
            match call(op.function(), &arguments) {
                Ok((text, _)) => {
                    let found: BigInt = text.replace('.', "").parse().unwrap();
                    assert_eq!(found, rounded, "{arguments:?} {op:?}");
                }
                Err(error) => {
                    overflows += 1;
                    let is_too_large = rounded.magnitude() >= power(38).magnitude();
                    assert!(is_too_large, "{arguments:?} {op:?}: {error}");
                }
            }
        }
        assert!((10..300).contains(&overflows), "{overflows}");
    }
}
