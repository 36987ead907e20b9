//! The rules by which a text or a number becomes a value of a SQL type. Casts, formats and connectors all use them.
//!
//! A conversion never wraps around, and never substitutes another value for one that does not fit.

use std::str::FromStr;

/// Why a value has no counterpart in a type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    #[error("it is not a valid value of that type")]
    Invalid,
    #[error("it is out of range")]
    OutOfRange,
    #[error("digits would be lost")]
    Inexact,
}

/// What happens to the digits beyond a type's scale.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rounding {
    /// They must be zeros.
    Exact,
    /// To the nearest value, and halves away from zero.
    HalfUp,
    TowardZero,
    Floor,
    Ceiling,
}

/// Without the blanks and control characters at both ends.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|character: char| character <= ' ' || character.is_whitespace())
}

/// Reads `true`, `t`, `yes`, `y` or `1`, or their opposites, in any case.
pub fn boolean(text: &str) -> Result<bool, Misfit> {
    let text = trim(text);
    let is = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is(["true", "t", "yes", "y", "1"]) {
        Ok(true)
    } else if is(["false", "f", "no", "n", "0"]) {
        Ok(false)
    } else {
        Err(Misfit::Invalid)
    }
}

/// Reads a number in any notation of [`decimal`] as an integer.
#[inline]
pub fn integer<N: TryFrom<i128>>(text: &str, rounding: Rounding) -> Result<N, Misfit> {
    match text.parse::<i64>() {
        Ok(value) => narrow(value.into()),
        Err(_) => narrow(decimal(text, 19, 0, rounding)?),
    }
}

/// An integer in a smaller type.
#[inline]
pub fn narrow<N: TryFrom<i128>>(value: i128) -> Result<N, Misfit> {
    N::try_from(value).map_err(|_| Misfit::OutOfRange)
}

/// The whole part of a floating-point number.
#[inline]
pub fn whole<N: TryFrom<i128>>(value: f64) -> Result<N, Misfit> {
    const LIMIT: f64 = -(i64::MIN as f64);
    if (-LIMIT..LIMIT).contains(&value) {
        narrow((value as i64).into())
    } else {
        Err(Misfit::OutOfRange)
    }
}

/// The nearest FLOAT. A finite number stays finite.
#[inline]
pub fn single(value: f64) -> Result<f32, Misfit> {
    let nearest = value as f32;
    if nearest.is_finite() == value.is_finite() {
        Ok(nearest)
    } else {
        Err(Misfit::OutOfRange)
    }
}

/// Reads the nearest FLOAT or DOUBLE. As in Java, the text can be `NaN` or `Infinity`, or end in `d` or `f`.
#[inline]
pub fn float<F: FromStr + Into<f64> + Copy>(text: &str) -> Result<F, Misfit> {
    match text.parse::<F>() {
        Ok(value) if value.into().is_finite() => Ok(value),
        _ => unusual_float(trim(text)),
    }
}

fn unusual_float<F: FromStr + Into<f64> + Copy>(text: &str) -> Result<F, Misfit> {
    let parse = |text: &str| text.parse::<F>().map_err(|_| Misfit::Invalid);
    match text.strip_prefix(['+', '-']).unwrap_or(text) {
        "NaN" => return parse("NaN"),
        "Infinity" => return parse(text),
        _ => {}
    }
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    let value = parse(number)?;
    if value.into().is_finite() {
        Ok(value)
    } else if number.bytes().any(|byte| byte.is_ascii_digit()) {
        Err(Misfit::OutOfRange)
    } else {
        Err(Misfit::Invalid)
    }
}

/// Reads a number such as `-12.5`, `+007` or `1e3` as the unscaled value of a DECIMAL with at most 38 digits.
pub fn decimal(text: &str, precision: u8, scale: i8, rounding: Rounding) -> Result<i128, Misfit> {
    let text = trim(text);
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse().map_err(|_| Misfit::Invalid)?),
        None => (text, 0_i32),
    };
    let is_negative = mantissa.starts_with('-');
    let unsigned = mantissa.strip_prefix(['+', '-']).unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = whole.bytes().chain(fraction.bytes());
    if whole.len() + fraction.len() == 0 || !digits.clone().all(|byte| byte.is_ascii_digit()) {
        return Err(Misfit::Invalid);
    }
    let zeros = digits.clone().take_while(|digit| *digit == b'0').count();
    if zeros == whole.len() + fraction.len() {
        return Ok(0);
    }
    let mut significant = digits.skip(zeros).map(|digit| digit - b'0');
    // How many digits the result has before it is rounded.
    let kept = whole.len() as i64 - zeros as i64 + i64::from(exponent) + i64::from(scale);
    let precision = precision.min(38);
    if kept > i64::from(precision) {
        return Err(Misfit::OutOfRange);
    }
    let mut next = || significant.next().unwrap_or(0);
    let magnitude = (0..kept).fold(0, |value, _| value * 10 + i128::from(next()));
    let first_lost = if kept < 0 { 0 } else { next() };
    let is_exact = first_lost == 0 && significant.all(|digit| digit == 0);
    let grows = match rounding {
        _ if is_exact => false,
        Rounding::Exact => return Err(Misfit::Inexact),
        Rounding::HalfUp => first_lost >= 5,
        Rounding::TowardZero => false,
        Rounding::Floor => is_negative,
        Rounding::Ceiling => !is_negative,
    };
    let magnitude = magnitude + i128::from(grows);
    if grows && magnitude == 10_i128.pow(precision.into()) {
        return Err(Misfit::OutOfRange);
    }
    Ok(if is_negative { -magnitude } else { magnitude })
}

#[cfg(test)]
mod tests {
    use super::Misfit::{Inexact, Invalid, OutOfRange};
    use super::Rounding::{Ceiling, Exact, Floor, HalfUp, TowardZero};
    use super::*;

    #[test]
    fn booleans_have_several_spellings() {
        for text in ["true", "T", "Yes", "y", " 1 "] {
            assert_eq!(boolean(text), Ok(true), "{text}");
        }
        for text in ["FALSE", "f", "no", "N", "0"] {
            assert_eq!(boolean(text), Ok(false), "{text}");
        }
        for text in ["", "2", "maybe", "tr"] {
            assert_eq!(boolean(text), Err(Invalid), "{text}");
        }
    }

    #[test]
    fn integers_are_read_in_any_notation() {
        for (text, expected) in [
            ("007", Ok(7)),
            (" +5", Ok(5)),
            ("19.0", Ok(19)),
            ("1.27E+2", Ok(127)),
            ("-128.000", Ok(-128)),
            ("128", Err(OutOfRange)),
            ("1e30", Err(OutOfRange)),
            ("19.99", Err(Inexact)),
            ("1e-30", Err(Inexact)),
            (".", Err(Invalid)),
            ("1,5", Err(Invalid)),
            ("NaN", Err(Invalid)),
        ] {
            assert_eq!(integer::<i8>(text, Exact), expected, "{text}");
        }
        assert_eq!(integer("9007199254740993.0", Exact), Ok((1_i64 << 53) + 1));
        assert_eq!(integer("-9223372036854775808.9", TowardZero), Ok(i64::MIN));
    }

    #[test]
    fn each_rounding_has_its_direction() {
        for (text, expected) in [
            ("2.5", [3, 2, 2, 3]),
            ("-2.5", [-3, -2, -3, -2]),
            ("2.49", [2, 2, 2, 3]),
            ("0.07", [0, 0, 0, 1]),
            ("-7e-9", [0, 0, -1, 0]),
            ("2.00", [2, 2, 2, 2]),
        ] {
            let found = [HalfUp, TowardZero, Floor, Ceiling].map(|way| decimal(text, 5, 0, way));
            assert_eq!(found, expected.map(Ok), "{text}");
        }
    }

    #[test]
    fn decimals_round_to_their_scale_but_keep_their_range() {
        for (text, expected) in [
            ("-12.345", Ok(-1235)),
            ("12.3449", Ok(1234)),
            ("1E+2", Ok(10_000)),
            (".005", Ok(1)),
            ("000001.5", Ok(150)),
            ("0e999999999", Ok(0)),
            ("999.994", Ok(99_999)),
            ("999.995", Err(OutOfRange)),
            ("1000", Err(OutOfRange)),
            ("", Err(Invalid)),
            ("--1", Err(Invalid)),
            ("1.2.3", Err(Invalid)),
        ] {
            assert_eq!(decimal(text, 5, 2, HalfUp), expected, "{text}");
        }
        let nines = "9".repeat(38);
        assert_eq!(decimal(&nines, 38, 0, Exact), Ok(10_i128.pow(38) - 1));
        assert_eq!(decimal(&(nines + ".5"), 38, 0, HalfUp), Err(OutOfRange));
    }

    #[test]
    fn a_finite_number_stays_finite() {
        assert_eq!(float(" 1.5f "), Ok(1.5_f64));
        assert_eq!(float("-Infinity"), Ok(f64::NEG_INFINITY));
        assert!(float("NaN").is_ok_and(f64::is_nan));
        assert_eq!(float::<f64>("1e999"), Err(OutOfRange));
        assert_eq!(float::<f32>("1e39"), Err(OutOfRange));
        for text in ["nan", "inf", "infinity", ""] {
            assert_eq!(float::<f64>(text), Err(Invalid), "{text}");
        }
        // Rounding to a double first would give the next float.
        assert_eq!(float("1.00000017881393432617187499"), Ok(1.000_000_1_f32));
        assert_eq!(single(1e39), Err(OutOfRange));
        assert_eq!(single(f64::INFINITY), Ok(f32::INFINITY));
    }

    #[test]
    fn only_numbers_in_range_have_a_whole_part() {
        assert_eq!(whole(-128.9), Ok(-128_i8));
        assert_eq!(whole(i64::MIN as f64), Ok(i64::MIN));
        for value in [f64::NAN, f64::INFINITY, i64::MAX as f64] {
            assert_eq!(whole::<i64>(value), Err(OutOfRange), "{value}");
        }
    }
}
