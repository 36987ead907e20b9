//! Strings to everything else. A string that cannot be read becomes NULL, which the caller notices.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, BinaryArray, BooleanArray};
use arrow::datatypes::{
    Decimal128Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type,
};
use datafusion_common::{Result, exec_err};
use weir_common::convert::{self, Misfit, Rounding};
use weir_dataflow::types::LogicalType;

use super::temporal::{from_points, with_excess};
use super::{Casting, nested};
use crate::column::primitives;
use crate::value::calendar::{self, Point};
use crate::value::iso;
use crate::value::zone::Zone;

use LogicalType as T;

/// `array` holds strings. Blanks around them are ignored, except for timestamps and bytes.
pub(super) fn cast(array: &ArrayRef, to: &LogicalType, casting: &Casting) -> Result<ArrayRef> {
    let texts = array.as_string::<i32>();
    let text = |row: usize| texts.is_valid(row).then(|| texts.value(row));
    let rounding = casting.excess.rounding(to);
    let timestamp = |text: &str| iso::read_if(casting.reads_iso, text);
    Ok(match to {
        T::Boolean => {
            let values = texts.iter().map(|text| convert::boolean(text?).ok());
            Arc::new(values.collect::<BooleanArray>())
        }
        T::TinyInt => integers::<Int8Type>(array, to, rounding),
        T::SmallInt => integers::<Int16Type>(array, to, rounding),
        T::Int => integers::<Int32Type>(array, to, rounding),
        T::BigInt => integers::<Int64Type>(array, to, rounding),
        T::Float => numbers::<Float32Type>(array, to, convert::float),
        T::Double => numbers::<Float64Type>(array, to, convert::float),
        T::Decimal(precision, scale) => numbers::<Decimal128Type>(array, to, |text| {
            convert::decimal(text, *precision, *scale, rounding)
        }),
        T::Date => from_points(texts.len(), to, |row| {
            let text = text(row)?.trim();
            let day = iso::day_if(casting.reads_iso, text, date(text))?;
            Some(Point { day, nanos: 0 })
        })?,
        T::Time(_) => with_excess(texts.len(), to, casting.excess, |row| {
            let nanos = calendar::parse_time(text(row)?.trim())?;
            Some(Point { day: 0, nanos })
        })?,
        T::Timestamp(_) => with_excess(texts.len(), to, casting.excess, |row| {
            Some(timestamp(text(row)?)?.point)
        })?,
        T::TimestampLtz(_) => with_excess(texts.len(), to, casting.excess, |row| {
            let reading = timestamp(text(row)?)?;
            Some(reading.instant(casting.zone, casting.zone.instant(reading.point)))
        })?,
        T::Binary(_) | T::VarBinary(_) => {
            let bytes: ArrayRef = Arc::new(BinaryArray::from(texts.clone()));
            nested::sized_bytes(&bytes, to, casting.excess)?
        }
        _ => return exec_err!("cannot cast STRING to {to}"),
    })
}

/// A date, or the day of a timestamp as it is written.
fn date(text: &str) -> Option<i64> {
    let Some((day, rest)) = text.split_once(' ') else {
        return calendar::parse_date(text);
    };
    let rest = rest.trim_start();
    let suffix = rest.trim_start_matches(|next: char| matches!(next, '0'..='9' | ':' | '.'));
    calendar::parse_time(&rest[..rest.len() - suffix.len()])?;
    let is_part_of_time = |word: &str| {
        matches!(word, "AM" | "PM" | "am" | "pm") || Zone::parse_abbreviated(word).is_some()
    };
    let is_timestamp =
        day.matches('-').count() >= 2 && suffix.split_whitespace().all(is_part_of_time);
    calendar::parse_date(day).filter(|_| is_timestamp)
}

fn integers<P>(array: &ArrayRef, to: &LogicalType, rounding: Rounding) -> ArrayRef
where
    P: ArrowPrimitiveType<Native: TryFrom<i128>>,
{
    numbers::<P>(array, to, |text| convert::integer(text, rounding))
}

fn numbers<P: ArrowPrimitiveType>(
    array: &ArrayRef,
    to: &LogicalType,
    read: impl Fn(&str) -> Result<P::Native, Misfit>,
) -> ArrayRef {
    let texts = array.as_string::<i32>();
    let column = primitives::<P>(texts.len(), |row| {
        texts.is_valid(row).then(|| read(texts.value(row)).ok())?
    });
    Arc::new(column.with_data_type(to.to_arrow()))
}
