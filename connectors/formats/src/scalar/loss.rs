//! The option `lossless`, and the values that only `'lossless' = 'true'` refuses.

use std::fmt::LowerExp;
use std::str::FromStr;

use weir_common::convert::{self, Misfit, Rounding};
use weir_connectors_api::OptionReader;
use weir_dataflow::Result;

use super::{Mismatch, ScalarRules};
use crate::column::{Column, Values};
use crate::parse;

/// What a value may lose to fit its column. Its magnitude is never among that.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Tolerance {
    /// `'lossless' = 'true'`
    Nothing,
    /// Its spelling, and the digits beyond the scale or precision of a column that is not an integer.
    #[default]
    Rounding,
    /// `'lossless' = 'false'`: also its fraction in an integer column.
    Fractions,
}

impl Tolerance {
    /// Reads `lossless` of the format or connector whose keys start with `prefix`.
    pub fn read(options: &OptionReader<'_>, prefix: &str) -> Result<Self> {
        Ok(match options.boolean(&format!("{prefix}lossless"))? {
            Some(true) => Self::Nothing,
            None => Self::Rounding,
            Some(false) => Self::Fractions,
        })
    }

    pub(crate) fn integer_rounding(self) -> Rounding {
        if self == Self::Fractions {
            Rounding::TowardZero
        } else {
            Rounding::Exact
        }
    }
}

/// What rounding would lose of a value. Values that the column cannot read at all are left to the conversion.
pub(super) fn find(column: &Column, text: &str, rules: ScalarRules) -> Option<Mismatch> {
    let text = convert::trim(text);
    match &column.values {
        Values::Int8(_)
        | Values::Int16(_)
        | Values::Int32(_)
        | Values::Int64(_)
        | Values::YearMonth(_)
        | Values::DayTime(_) => lost_prefix(text),
        Values::Float32(_) => float_loss::<f32>(text, fits::<f32>(text, f32::DIGITS)),
        Values::Float64(_) => float_loss::<f64>(text, fits_double(text)),
        Values::Decimal(_, precision, scale) => {
            match convert::decimal(text, *precision, *scale, Rounding::Exact) {
                Ok(_) => lost_prefix(text),
                Err(misfit) => (misfit == Misfit::Inexact).then_some(Mismatch::Digits),
            }
        }
        Values::Time(_) if is_finer(text, 3) => {
            parse::time_ms(text, true).and(Some(Mismatch::Time))
        }
        Values::Time(_) if is_finer(text, column.time_digits) => {
            parse::time_ms(text, true).and(Some(Mismatch::Seconds))
        }
        Values::Timestamp(_, unit, zoned) if is_finer(text, column.time_digits) => {
            parse::timestamp(text, rules.timestamps, *zoned, *unit).and(Some(Mismatch::Seconds))
        }
        _ => None,
    }
}

/// Postal codes and phone numbers need theirs.
fn lost_prefix(number: &str) -> Option<Mismatch> {
    let unsigned = number.trim_start_matches('-').as_bytes();
    matches!(unsigned, [b'+' | b'0', b'0'..=b'9', ..]).then_some(Mismatch::Prefix)
}

fn float_loss<F: FromStr + Into<f64> + Copy>(text: &str, is_exact: bool) -> Option<Mismatch> {
    if is_exact {
        lost_prefix(text)
    } else {
        convert::float::<F>(text).ok().and(Some(Mismatch::Digits))
    }
}

/// Whether all digits of a number can be recovered from the nearest DOUBLE.
pub fn fits_double(number: &str) -> bool {
    fits::<f64>(number, f64::DIGITS)
}

/// The type preserves any number of `safe_digits` digits.
fn fits<T: FromStr + LowerExp + ryu::Float>(number: &str, safe_digits: u32) -> bool {
    if number.len() <= safe_digits as usize
        && !number.bytes().any(|byte| byte.is_ascii_alphabetic())
    {
        return true;
    }
    let Ok(value) = number.parse::<T>() else {
        return false;
    };
    let has_same_digits = |printed: &str| significant(printed).eq(significant(number));
    if has_same_digits(ryu::Buffer::new().format(value)) {
        return true;
    }
    // Some producers print more digits than needed, such as 0.10000000000000001 for 0.1.
    let digits = significant(number).count();
    (1..=17).contains(&digits) && has_same_digits(&format!("{value:.*e}", digits - 1))
}

fn significant(number: &str) -> impl Iterator<Item = u8> {
    let mantissa = number.split(['e', 'E']).next().unwrap_or(number);
    let trimmed = mantissa.trim_matches(|character: char| !matches!(character, '1'..='9'));
    trimmed.bytes().filter(u8::is_ascii_digit)
}

/// Whether a time or timestamp has more fractional digits than are kept, apart from zeros.
pub(crate) fn is_finer(time: &str, kept: u8) -> bool {
    let (_, fraction) = time.split_once('.').unwrap_or_default();
    let digits = fraction.bytes().take_while(u8::is_ascii_digit);
    digits.skip(kept.into()).any(|digit| digit != b'0')
}
