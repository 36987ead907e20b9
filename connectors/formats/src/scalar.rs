//! A scalar of a record into a column, for JSON, CSV and JDBC. The rules for numbers and Booleans are those of [`convert`].

mod loss;
#[cfg(test)]
mod tests;

use arrow::datatypes::TimeUnit;
use base64::Engine as _;
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use weir_common::convert::{self, Misfit, Rounding, trim};
use weir_dataflow::uuids;

pub(crate) use self::loss::is_finer;
pub use self::loss::{Tolerance, fits_double};
use super::column::{Column, Values};
use super::parse::{self, TimestampStandard};

/// A scalar as it stands in a record.
#[derive(Debug, Clone, Copy)]
pub enum Scalar<'a> {
    /// A text; in CSV everything is one.
    Text(&'a str),
    /// A JSON number without fraction and exponent.
    Integer(&'a str),
    /// Another JSON number.
    Float(&'a str),
    /// A JSON literal.
    Boolean(bool),
}

impl<'a> Scalar<'a> {
    fn text(self) -> &'a str {
        match self {
            Self::Text(text) | Self::Integer(text) | Self::Float(text) => text,
            Self::Boolean(true) => "true",
            Self::Boolean(false) => "false",
        }
    }
}

/// The choices of a format.
#[derive(Debug, Clone, Copy, Default)]
pub struct ScalarRules {
    pub timestamps: TimestampStandard,
    /// java.sql.Date and LocalTime instead of the strict ISO forms, and blanks around dates and times (CSV).
    pub lenient_dates: bool,
    pub tolerance: Tolerance,
}

/// Why a scalar does not fit its column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mismatch {
    /// It is of another type.
    Invalid,
    OutOfRange,
    /// An integer column would lose it.
    Fraction,
    ImpossibleDate,
    /// Only [`Tolerance::Nothing`] refuses this and the following.
    Digits,
    Prefix,
    Seconds,
    Time,
}

impl Mismatch {
    /// The cause and the remedy, if the value is at least of the right kind.
    pub fn advice(self) -> Option<&'static str> {
        Some(match self {
            Self::Invalid => return None,
            Self::OutOfRange => "it is out of range, so declare the column with a larger type",
            Self::Fraction => {
                "its fraction would be lost, so declare the column as DOUBLE or DECIMAL, or set \
                 'lossless' to 'false' to drop it, with the format's prefix as in 'json.lossless'"
            }
            Self::ImpossibleDate => {
                "the calendar has no such day; to keep the text, declare the column as STRING"
            }
            Self::Digits => {
                "digits would be lost, so declare the column as a DECIMAL that holds them, or as \
                 STRING"
            }
            Self::Prefix => {
                "a leading zero or plus sign would be lost, so declare the column as STRING"
            }
            Self::Seconds => "fractional seconds would be lost, so raise the column's precision",
            Self::Time => "TIME holds only milliseconds, so declare the column as STRING",
        })
    }
}

impl From<Misfit> for Mismatch {
    fn from(misfit: Misfit) -> Self {
        match misfit {
            Misfit::Invalid => Self::Invalid,
            Misfit::OutOfRange => Self::OutOfRange,
            Misfit::Inexact => Self::Fraction,
        }
    }
}

/// Appends the scalar; after an error the column is as before.
#[inline(always)]
pub fn append(column: &mut Column, scalar: Scalar<'_>, rules: ScalarRules) -> Result<(), Mismatch> {
    // The commonest cases need no call.
    match (&mut column.values, scalar) {
        (Values::Text(texts), Scalar::Text(text)) => texts.push(text.as_bytes()),
        (Values::Int64(values), Scalar::Integer(text)) if let Ok(value) = text.parse() => {
            values.push(value)
        }
        _ => return append_converted(column, scalar, rules),
    }
    column.set_valid();
    Ok(())
}

fn append_converted(
    column: &mut Column,
    scalar: Scalar<'_>,
    rules: ScalarRules,
) -> Result<(), Mismatch> {
    let text = scalar.text();
    if rules.tolerance == Tolerance::Nothing
        && let Some(loss) = loss::find(column, text, rules)
    {
        return Err(loss);
    }
    let to_integer = rules.tolerance.integer_rounding();
    let time = || {
        if rules.lenient_dates {
            trim(text)
        } else {
            text
        }
    };
    let unreadable = || {
        if parse::has_impossible_date(time()) {
            Mismatch::ImpossibleDate
        } else {
            Mismatch::Invalid
        }
    };
    match &mut column.values {
        Values::Text(texts) => texts.push(text.as_bytes()),
        Values::Int8(values) => values.push(convert::integer(text, to_integer)?),
        Values::Int16(values) => values.push(convert::integer(text, to_integer)?),
        Values::Int32(values) | Values::YearMonth(values) => {
            values.push(convert::integer(text, to_integer)?)
        }
        Values::Int64(values) | Values::DayTime(values) => {
            values.push(convert::integer(text, to_integer)?)
        }
        Values::Float32(values) => values.push(convert::float(text)?),
        Values::Float64(values) => values.push(convert::float(text)?),
        Values::Decimal(values, precision, scale) => {
            let value = convert::decimal(text, *precision, *scale, Rounding::HalfUp)?;
            values.push(value);
        }
        Values::Boolean(values) => values.push(match scalar {
            Scalar::Boolean(value) => value,
            _ => convert::boolean(text)?,
        }),
        Values::Timestamp(values, unit, zoned) => {
            let value = parse::timestamp(time(), rules.timestamps, *zoned, *unit);
            values.push(value.ok_or_else(unreadable)?);
        }
        Values::Date(values) if rules.lenient_dates => {
            values.push(parse::lenient_date(time()).ok_or_else(unreadable)?);
        }
        Values::Date(values) => values.push(parse::date(text).ok_or_else(unreadable)?),
        Values::Time(values) => {
            values.push(parse::time_ms(time(), rules.lenient_dates).ok_or(Mismatch::Invalid)?);
        }
        Values::Binary(bytes) => {
            let Scalar::Text(text) = scalar else {
                return Err(Mismatch::Invalid);
            };
            bytes.push_with(|out| base64(text.as_bytes(), out))?;
        }
        Values::Uuid(values) => {
            let value = uuids::parse(text).filter(|_| matches!(scalar, Scalar::Text(_)));
            values.push(value.ok_or(Mismatch::Invalid)?);
        }
        Values::Null => {
            column.append_null();
            return Ok(());
        }
        Values::List(..) | Values::Map(..) | Values::Row(_) => return Err(Mismatch::Invalid),
    }
    column.set_valid();
    Ok(())
}

/// Decodes Base64 as Jackson does: groups of four characters, each of which may be padded, with any whitespace between them.
fn base64(mut text: &[u8], out: &mut Vec<u8>) -> Result<(), Mismatch> {
    const ENGINE: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::STANDARD,
        PAD.with_decode_allow_trailing_bits(true),
    );
    let start = out.len();
    if ENGINE.decode_vec(text, out).is_ok() {
        return Ok(());
    }
    out.truncate(start);
    while let Some(at) = text.iter().position(|byte| *byte > b' ') {
        let (group, rest) = text[at..].split_at_checked(4).ok_or(Mismatch::Invalid)?;
        ENGINE
            .decode_vec(group, out)
            .map_err(|_| Mismatch::Invalid)?;
        text = rest;
    }
    Ok(())
}

/// Why a text that is a timestamp of some kind does not fit a timestamp column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OtherTimestamp {
    /// It does not fit into nanoseconds. The record is valid, so `ignore-parse-errors` does not apply.
    OutOfRange,
    /// It is written in this standard, and with or without a `Z`.
    Form(TimestampStandard, bool),
}

impl OtherTimestamp {
    /// `None` if the column or the text is not a timestamp.
    pub fn of(column: &Column, text: &str, rules: ScalarRules) -> Option<Self> {
        use TimestampStandard::{Iso8601, Sql};
        let Values::Timestamp(_, _, zoned) = column.values else {
            return None;
        };
        let text = if rules.lenient_dates {
            trim(text)
        } else {
            text
        };
        let forms = [(Sql, false), (Sql, true), (Iso8601, false), (Iso8601, true)];
        let form = forms.into_iter().find(|(standard, zoned)| {
            parse::timestamp(text, *standard, *zoned, TimeUnit::Microsecond).is_some()
        })?;
        Some(match form == (rules.timestamps, zoned) {
            true => Self::OutOfRange,
            false => Self::Form(form.0, form.1),
        })
    }
}

/// How to change a timestamp column whose values do, or do not, end in `Z`.
pub(crate) fn zone_hint(column: &Column, has_zone: bool) -> Option<&'static str> {
    match (&column.values, has_zone) {
        (Values::Timestamp(_, _, false), true) => Some("declare the column as TIMESTAMP_LTZ"),
        (Values::Timestamp(_, _, true), false) => Some("declare the column as TIMESTAMP"),
        _ => None,
    }
}
