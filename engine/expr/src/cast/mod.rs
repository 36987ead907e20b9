//! CAST and TRY_CAST as Flink has them.
//!
//! Invariant: a cast is given both exact types, since precision and length are not in Arrow's types. A number that does not fit into a
//! DECIMAL becomes NULL; everything else that can't be cast is an error ([`OnError::Fail`]) or NULL ([`OnError::Null`], TRY_CAST).

mod from_text;
mod nested;
mod number;
pub(crate) mod temporal;
mod text;

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, BooleanArray, new_null_array};
use datafusion_common::{Result, exec_err};
use weir_dataflow::types::LogicalType;

use crate::coerce::types::{BYTES, STRING, is_integer, is_numeric, is_temporal, is_text};
use crate::column::try_primitives;
use crate::error::shortened;
use crate::value::zone::Zone;

use LogicalType as T;

/// What a value that can't be cast becomes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnError {
    /// The job fails.
    Fail,
    /// NULL
    Null,
}

/// How values are cast.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Casting {
    pub on_error: OnError,
    /// Of the session: between TIMESTAMP_LTZ and everything else.
    pub zone: Zone,
    /// As in Flink 1.14: lengths are not enforced, and some values are printed differently.
    pub legacy: bool,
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
        zone: Zone::Utc,
        legacy: false,
    };
    Ok(casting.cast(array, from, to)?)
}

/// Values as texts, as a session in that time zone shows them.
///
/// # Errors
/// If the array is not of the type.
pub fn texts_in_zone(array: &ArrayRef, from: &LogicalType, zone: Zone) -> crate::Result<ArrayRef> {
    let casting = Casting {
        on_error: OnError::Fail,
        zone,
        legacy: false,
    };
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
    pub(crate) fn cast(
        &self,
        array: &ArrayRef,
        from: &LogicalType,
        to: &LogicalType,
    ) -> Result<ArrayRef> {
        if *from == T::Null || array.null_count() == array.len() {
            return Ok(new_null_array(&to.to_arrow(), array.len()));
        }
        if from == to && *array.data_type() == to.to_arrow() {
            return Ok(Arc::clone(array));
        }
        let to = match to {
            _ if self.legacy && is_text(to) => &STRING,
            _ if self.legacy && is_bytes(to) => &BYTES,
            _ => to,
        };
        match to {
            _ if is_text(to) => text::cast(array, from, to, *self),
            _ if is_text(from) => from_text::cast(array, to, self),
            T::Boolean if is_numeric(from) => number::to_boolean(array, from),
            _ if number::is_numeric_layout(from) && number::is_numeric_layout(to) => {
                number::cast(array, from, to)
            }
            _ if is_temporal(from) && is_temporal(to) => temporal::cast(array, from, to, self.zone),
            T::Binary(length) | T::VarBinary(length) if is_bytes(from) => {
                nested::cut_bytes(array, *length, matches!(to, T::Binary(_)))
            }
            T::Array(_) | T::Map(..) | T::Multiset(_) | T::Row(_) => {
                nested::cast(array, from, to, self)
            }
            _ => exec_err!("cannot cast {from} to {to}"),
        }
    }

    /// Reads each string with `read`; `None` is a string that can't be read.
    fn read<P: ArrowPrimitiveType>(
        &self,
        array: &ArrayRef,
        to: &LogicalType,
        read: impl Fn(&str) -> Option<Option<P::Native>>,
    ) -> Result<ArrayRef> {
        let source = array.as_string::<i32>();
        let column = try_primitives::<P>(source.len(), |row| {
            if source.is_null(row) {
                return Ok(None);
            }
            let text = source.value(row);
            read(text).map_or_else(|| self.unreadable(text, to), Ok)
        })?;
        Ok(Arc::new(column.with_data_type(to.to_arrow())))
    }

    fn unreadable<V>(&self, text: &str, to: &LogicalType) -> Result<Option<V>> {
        match self.on_error {
            OnError::Null => Ok(None),
            OnError::Fail => exec_err!(
                "cannot cast '{}' to {to}; use TRY_CAST to get NULL for invalid values",
                shortened(text)
            ),
        }
    }

    fn read_booleans(&self, array: &ArrayRef) -> Result<ArrayRef> {
        let mut values = Vec::with_capacity(array.len());
        for value in array.as_string::<i32>() {
            let read = match value {
                None => None,
                Some(text) => match from_text::boolean(text) {
                    Some(value) => Some(value),
                    None => self.unreadable(text, &T::Boolean)?,
                },
            };
            values.push(read);
        }
        Ok(Arc::new(BooleanArray::from(values)))
    }
}
