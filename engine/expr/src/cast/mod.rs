//! Explicit and implicit casts.
//!
//! Invariant: a cast is given both exact types, since precision and length are not in Arrow's types. A value that does not fit is an error
//! ([`OnError::Fail`]) or NULL ([`OnError::Null`], TRY_CAST). The conversions of scalars give NULL for it, and [`Casting::cast`] reports that.

mod from_text;
mod losses;
mod nested;
mod number;
pub(crate) mod temporal;
mod text;
mod uuid;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, new_null_array};
use datafusion_common::{Result, exec_err};
use weir_common::convert::{self, Rounding};
use weir_common::settings::INTEGER_OVERFLOW;
use weir_dataflow::types::LogicalType;

use crate::coerce::types::{
    BYTES, STRING, is_integer, is_numeric, is_temporal, is_text, with_scalars,
};
use crate::error::shortened;
use crate::type_text;
use crate::value::zone::Zone;

pub(crate) use losses::{alters_comparison, can_cut, trusts_length};

use LogicalType as T;

/// What a value that can't be cast becomes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnError {
    /// The job fails.
    Fail,
    /// NULL
    Null,
}

/// What happens to the end of a string that is too long, and to digits beyond a number's scale.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Excess {
    /// An explicit cast cuts strings and the fractions of integers, and rounds a DECIMAL.
    Cut,
    /// An implicit cast keeps a string whole and refuses to lose digits, except that it rounds a number to a DECIMAL.
    Keep,
    /// A value that is put in order with another type is rounded in the direction that does not change the outcome.
    Floor,
    Ceiling,
    /// A value that is tested for equality, and that the type cannot hold, becomes one that no column has.
    Unequal,
}

impl Excess {
    /// Whether the result is only compared, and may therefore lie outside its type.
    fn compares(self) -> bool {
        matches!(self, Self::Floor | Self::Ceiling | Self::Unequal)
    }

    /// For a string that becomes an exact number.
    fn rounding(self, to: &LogicalType) -> Rounding {
        match self {
            Self::Cut if is_integer(to) => Rounding::TowardZero,
            Self::Cut => Rounding::HalfUp,
            Self::Keep | Self::Unequal => Rounding::Exact,
            Self::Floor => Rounding::Floor,
            Self::Ceiling => Rounding::Ceiling,
        }
    }
}

/// How values are cast.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Casting {
    pub on_error: OnError,
    pub excess: Excess,
    /// Of the session: between TIMESTAMP_LTZ and everything else.
    pub zone: Zone,
    /// As in Flink 1.14: lengths are not enforced, and some values are printed differently.
    pub legacy: bool,
    /// A string is measured even if its declared length fits.
    pub measures: bool,
    /// Strings are read by the rules of 0.5.0, which include ISO 8601. Calls in earlier plans lack this mark.
    pub reads_iso: bool,
}

/// Follows an explicit cast that relies on its operand's declared length, which no source enforces, and cuts or pads the result.
/// After the cast of a number that can exceed its type, it makes the result fit. It is left out of an expression's text.
pub const SIZED: &str = "__sized";

/// The functions that stand for implicit casts where CAST would cut. They are all written as CAST.
pub const IMPLICIT_CASTS: [&str; 4] = [
    "__implicit_cast",
    "__floor_cast",
    "__ceiling_cast",
    "__equal_cast",
];

/// Whether the function is CAST, explicit or implicit.
pub fn is_cast(function: &str) -> bool {
    function == "__cast" || IMPLICIT_CASTS.contains(&function)
}

/// Whether some value makes a function of [`is_cast`] fail. The types are its second and third argument.
pub fn can_fail(function: &str, from: Option<&str>, to: Option<&str>) -> bool {
    let [from, to] = [from, to].map(|name| name.and_then(type_text::parse));
    let (Some(from), Some(to), Some(casting)) = (from, to, Casting::of(function)) else {
        return true;
    };
    casting.can_fail(&from, &to)
}

/// Casts all values between two types, in the session time zone UTC.
///
/// # Errors
/// If a value can't be cast and `on_error` says so, or if there is no cast between the types.
pub fn cast_array(
    array: &ArrayRef,
    from: &LogicalType,
    to: &LogicalType,
    on_error: OnError,
) -> crate::Result<ArrayRef> {
    let casting = Casting {
        on_error,
        ..Casting::EXPLICIT
    };
    Ok(casting.cast(array, from, to)?)
}

/// Values as texts, as a session in that time zone shows them. Nested bytes that are not UTF-8 are shown in hexadecimal.
///
/// # Errors
/// If the array is not of the type.
pub fn texts_in_zone(array: &ArrayRef, from: &LogicalType, zone: Zone) -> crate::Result<ArrayRef> {
    let casting = Casting {
        zone,
        ..Casting::EXPLICIT
    };
    if array.data_type().is_nested() {
        return Ok(text::written(array, from, casting)?);
    }
    Ok(casting.cast(array, from, &LogicalType::VarChar(u32::MAX))?)
}

/// Whether there is a cast between the types at all.
pub fn is_castable(from: &LogicalType, to: &LogicalType) -> bool {
    if from == to || *from == T::Null {
        return true;
    }
    match (from, to) {
        (T::Variant, _) => false,
        (_, T::Char(_) | T::VarChar(_)) => true,
        (_, T::Null) => false,
        (T::Uuid, other) | (other, T::Uuid) => is_text(other) || uuid::fits_bytes(other),
        (T::Char(_) | T::VarChar(_), _) => {
            is_numeric(to) || is_temporal(to) || matches!(to, T::Boolean) || is_bytes(to)
        }
        (T::Boolean, _) => is_numeric(to),
        (_, T::Boolean) => is_numeric(from),
        (T::Array(a), T::Array(b)) | (T::Multiset(a), T::Multiset(b)) => {
            is_castable(&a.logical_type, &b.logical_type)
        }
        (T::Map(ka, va), T::Map(kb, vb)) => {
            is_castable(&ka.logical_type, &kb.logical_type)
                && is_castable(&va.logical_type, &vb.logical_type)
        }
        (T::Row(a), T::Row(b)) => {
            a.len() == b.len()
                && a.iter()
                    .zip(b)
                    .all(|((_, a), (_, b))| is_castable(&a.logical_type, &b.logical_type))
        }
        (T::Date, T::Time(_)) | (T::Time(_), T::Date) => false,
        _ => {
            (is_numeric(from) && is_numeric(to))
                || (is_temporal(from) && is_temporal(to))
                || (is_bytes(from) && is_bytes(to))
        }
    }
}

fn is_bytes(logical_type: &LogicalType) -> bool {
    matches!(logical_type, T::Binary(_) | T::VarBinary(_))
}

/// The type with strings in place of all its bytes.
fn decoded(of: &LogicalType) -> LogicalType {
    with_scalars(of, |scalar| {
        if is_bytes(scalar) {
            STRING
        } else {
            scalar.clone()
        }
    })
}

/// Whether DataFusion's own cast (Arrow's kernel) gives Flink's result: numbers that only get wider.
pub(crate) fn is_plain_widening(from: &LogicalType, to: &LogicalType) -> bool {
    match (from, to) {
        (a, b) if a.to_arrow() == b.to_arrow() => is_numeric(a) || is_same_text(a, b),
        (T::Null, _) => true,
        (a, T::Float | T::Double) => is_integer(a) || *a == T::Float,
        (a, b) if is_integer(a) && is_integer(b) => width(a) <= width(b),
        _ => false,
    }
}

/// A string that loses nothing by becoming the other string type.
fn is_same_text(from: &LogicalType, to: &LogicalType) -> bool {
    match (from, to) {
        (T::Char(a) | T::VarChar(a), T::VarChar(b)) => a <= b,
        (T::Char(a), T::Char(b)) => a == b,
        _ => from == to,
    }
}

fn width(integer: &LogicalType) -> u8 {
    match integer {
        T::TinyInt => 1,
        T::SmallInt => 2,
        T::Int => 4,
        _ => 8,
    }
}

impl Casting {
    /// CAST in UTC.
    const EXPLICIT: Self = Self {
        on_error: OnError::Fail,
        excess: Excess::Cut,
        zone: Zone::Utc,
        legacy: false,
        measures: false,
        reads_iso: true,
    };

    /// What a function does in UTC, if it is a cast.
    pub(crate) fn of(function: &str) -> Option<Self> {
        let (on_error, excess) = match function {
            "__cast" | SIZED => (OnError::Fail, Excess::Cut),
            "__try_cast" | "__legacy_cast" => (OnError::Null, Excess::Cut),
            "__implicit_cast" => (OnError::Fail, Excess::Keep),
            "__floor_cast" => (OnError::Fail, Excess::Floor),
            "__ceiling_cast" => (OnError::Fail, Excess::Ceiling),
            "__equal_cast" => (OnError::Fail, Excess::Unequal),
            _ => return None,
        };
        Some(Self {
            on_error,
            excess,
            zone: Zone::Utc,
            legacy: function == "__legacy_cast",
            measures: function == SIZED,
            reads_iso: true,
        })
    }

    /// Whether some value of `from` does not fit `to`.
    pub(crate) fn can_fail(&self, from: &LogicalType, to: &LogicalType) -> bool {
        losses::can_fail(from, to, self.excess)
    }

    pub(crate) fn cast(
        &self,
        array: &ArrayRef,
        from: &LogicalType,
        to: &LogicalType,
    ) -> Result<ArrayRef> {
        if *from == T::Null || array.null_count() == array.len() {
            return Ok(new_null_array(&to.to_arrow(), array.len()));
        }
        let is_measured = self.measures && trusts_length(from, to);
        if from == to && *array.data_type() == to.to_arrow() && !is_measured {
            return Ok(Arc::clone(array));
        }
        let to = match to {
            _ if self.legacy && is_text(to) => &STRING,
            _ if self.legacy && is_bytes(to) => &BYTES,
            _ => to,
        };
        let converted = match to {
            _ if is_text(to) => text::cast(array, from, to, *self),
            T::Uuid => Ok(uuid::read(array)),
            _ if *from == T::Uuid => Ok(uuid::to_bytes(array)),
            _ if is_text(from) => from_text::cast(array, to, self),
            _ if number::is_numeric_layout(from) && number::is_numeric_layout(to) => {
                number::cast(array, from, to, self.excess)
            }
            _ if is_temporal(from) && is_temporal(to) => temporal::cast(array, from, to, self),
            _ if is_bytes(from) && is_bytes(to) => nested::sized_bytes(array, to, self.excess),
            T::Array(_) | T::Map(..) | T::Multiset(_) | T::Row(_) => {
                nested::cast(array, from, to, self)
            }
            _ => exec_err!("cannot cast {from} to {to}"),
        }?;
        if self.on_error == OnError::Fail
            && !(self.excess.compares() && is_numeric(from))
            && converted.null_count() > array.null_count()
            && let Some(row) =
                (0..array.len()).find(|row| converted.is_null(*row) && array.is_valid(*row))
        {
            return self.refuse(&array.slice(row, 1), from, to);
        }
        Ok(converted)
    }

    /// The error for a value that does not fit.
    #[cold]
    fn refuse(&self, value: &ArrayRef, from: &LogicalType, to: &LogicalType) -> Result<ArrayRef> {
        if is_bytes(from) && *to == T::Uuid {
            let length = value.as_binary::<i32>().value_length(0);
            return exec_err!(
                "cannot cast {length} bytes to UUID, which has 16; use TRY_CAST to get NULL"
            );
        }
        if is_bytes(from) {
            return exec_err!(
                "cannot cast bytes that are not valid UTF-8 to {to}; use DECODE with their \
                 charset, or TRY_CAST to get NULL"
            );
        }
        let texts = self.cast(value, from, &STRING)?;
        let text = texts.as_string::<i32>().value(0);
        let quote = if is_text(from) { "'" } else { "" };
        let failure = format!("cannot cast {quote}{}{quote} to {to}", shortened(text));
        let is_number =
            convert::decimal(text, 38, 0, Rounding::TowardZero) != Err(convert::Misfit::Invalid);
        if is_text(from) && !(is_numeric(to) && is_number) {
            exec_err!("{failure}; use TRY_CAST to get NULL for invalid values")
        } else if self.excess != Excess::Cut && Self::EXPLICIT.cast(value, from, to).is_ok() {
            exec_err!("{failure} without losing digits; write a CAST to drop them")
        } else {
            let remedy = if is_integer(from) && is_integer(to) {
                format!(
                    ". To compute a hash, write a CAST and set '{}' to 'WRAP'",
                    INTEGER_OVERFLOW.key
                )
            } else if matches!(to, T::Decimal(38, 1..)) && !is_text(from) {
                ". If this is the common type of several values, as in CASE, COALESCE or UNION, \
                 CAST those with most fractional digits to a smaller scale"
                    .to_owned()
            } else {
                String::new()
            };
            exec_err!(
                "{failure}: the value is out of range; use a type that holds it, or TRY_CAST to \
                 get NULL{remedy}"
            )
        }
    }
}
