//! Dates, times and timestamps among each other. What the target can't show is cut off towards the past, never rounded.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Time32MillisecondType, TimeUnit,
    TimestampMicrosecondType, TimestampMillisecondType, TimestampNanosecondType,
};
use datafusion_common::{Result, exec_err};
use weir_dataflow::types::LogicalType;

use super::{Casting, Excess};
use crate::column::primitives;
use crate::value::calendar::{NANOS_PER_DAY, Point};

use LogicalType as T;

/// Reads the rows of a temporal column as points; of TIMESTAMP_LTZ as UTC.
pub(crate) type PointReader<'a> = Box<dyn Fn(usize) -> Option<Point> + 'a>;

/// A reader of a column of DATE, TIME, TIMESTAMP or TIMESTAMP_LTZ.
pub(crate) fn points(array: &dyn Array) -> Result<PointReader<'_>> {
    fn reader<'a, P: ArrowPrimitiveType>(
        array: &'a dyn Array,
        point: impl Fn(P::Native) -> Point + 'a,
    ) -> PointReader<'a> {
        let array = array.as_primitive::<P>();
        Box::new(move |row| array.is_valid(row).then(|| point(array.value(row))))
    }
    Ok(match array.data_type() {
        DataType::Date32 => reader::<Date32Type>(array, |day| Point::new(day.into(), 0)),
        DataType::Time32(TimeUnit::Millisecond) => {
            reader::<Time32MillisecondType>(array, |millis| {
                Point::new(0, i64::from(millis) * 1_000_000)
            })
        }
        DataType::Timestamp(TimeUnit::Millisecond, _) => {
            reader::<TimestampMillisecondType>(array, |v| Point::from_units(v, 1_000))
        }
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            reader::<TimestampMicrosecondType>(array, |v| Point::from_units(v, 1_000_000))
        }
        DataType::Timestamp(TimeUnit::Nanosecond, _) => {
            reader::<TimestampNanosecondType>(array, |v| Point::from_units(v, 1_000_000_000))
        }
        other => return exec_err!("{other} is not a date or time type"),
    })
}

/// Makes a column of the type from points; for TIMESTAMP_LTZ they are UTC. A point out of the type's range becomes NULL.
pub(crate) fn from_points(
    rows: usize,
    to: &LogicalType,
    point: impl Fn(usize) -> Option<Point>,
) -> Result<ArrayRef> {
    fn build<P: ArrowPrimitiveType>(
        rows: usize,
        to: &LogicalType,
        value: impl Fn(usize) -> Option<P::Native>,
    ) -> ArrayRef {
        Arc::new(primitives::<P>(rows, value).with_data_type(to.to_arrow()))
    }
    Ok(match to {
        T::Date => build::<Date32Type>(rows, to, |row| i32::try_from(point(row)?.day).ok()),
        T::Time(precision) => build::<Time32MillisecondType>(rows, to, |row| {
            Some((point(row)?.truncated((*precision).min(3)).nanos / 1_000_000) as i32)
        }),
        T::Timestamp(p) | T::TimestampLtz(p) => match p {
            0..=3 => build::<TimestampMillisecondType>(rows, to, |row| {
                point(row)?.truncated(*p).to_units(1_000)
            }),
            4..=6 => build::<TimestampMicrosecondType>(rows, to, |row| {
                point(row)?.truncated(*p).to_units(1_000_000)
            }),
            _ => build::<TimestampNanosecondType>(rows, to, |row| {
                point(row)?.truncated(*p).to_units(1_000_000_000)
            }),
        },
        _ => return exec_err!("{to} is not a date or time type"),
    })
}

/// Like [`from_points`]. A point that is only compared keeps the digits that Arrow stores, which can be more than its type declares.
pub(super) fn with_excess(
    rows: usize,
    to: &LogicalType,
    excess: Excess,
    point: impl Fn(usize) -> Option<Point>,
) -> Result<ArrayRef> {
    const NO_POINT: Point = Point::new(-100_000_000, NANOS_PER_DAY);
    if !excess.compares() {
        return from_points(rows, to, point);
    }
    let (stored, unit) = match to {
        T::Date => (T::Date, NANOS_PER_DAY),
        T::Time(_) => (T::Time(3), 1_000_000),
        T::Timestamp(0..=3) => (T::Timestamp(3), 1_000_000),
        T::Timestamp(4..=6) => (T::Timestamp(6), 1000),
        T::TimestampLtz(0..=3) => (T::TimestampLtz(3), 1_000_000),
        T::TimestampLtz(4..=6) => (T::TimestampLtz(6), 1000),
        T::TimestampLtz(_) => (T::TimestampLtz(9), 1),
        _ => (T::Timestamp(9), 1),
    };
    from_points(rows, &stored, |row| {
        let Point { day, nanos } = point(row)?;
        let nanos = match excess {
            Excess::Unequal if nanos % unit != 0 => return Some(NO_POINT),
            Excess::Ceiling => nanos + unit - 1,
            _ => nanos,
        };
        Some(Point { day, nanos })
    })
}

pub(super) fn cast(
    array: &ArrayRef,
    from: &LogicalType,
    to: &LogicalType,
    casting: &Casting,
) -> Result<ArrayRef> {
    let zoned = |t: &LogicalType| matches!(t, T::TimestampLtz(_));
    let read = points(array.as_ref())?;
    with_excess(array.len(), to, casting.excess, |row| {
        let point = read(row)?;
        Some(match (zoned(from), zoned(to)) {
            (true, false) => casting.zone.local(point),
            (false, true) => casting.zone.instant(point),
            _ => point,
        })
    })
}
