//! Dates, times and timestamps plus or minus intervals.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, DurationMillisecondType, IntervalUnit,
    IntervalYearMonthType, Time32MillisecondType, TimeUnit, TimestampMicrosecondType,
    TimestampMillisecondType, TimestampNanosecondType,
};
use datafusion_common::{Result, exec_err};

use super::call::{Call, Numbers, try_numbers};
use super::integers::{self, Overflow, does_not_fit, relabel};
use crate::value::calendar::{MILLIS_PER_DAY, add_months};

/// Argument `point` moved by argument `interval`, backwards if `negative`.
pub(super) fn shift(
    call: &Call,
    point: usize,
    interval: usize,
    negative: bool,
) -> Result<ArrayRef> {
    let sign = if negative { -1 } else { 1 };
    let (mut array, constant) = call.raw(point)?;
    let widened;
    if let DataType::Timestamp(..) = &call.returns
        && array.data_type() != &call.returns
    {
        // A TIMESTAMP(0) gets the digits that the interval has.
        widened = arrow::compute::cast(array, &call.returns)?;
        if widened.null_count() > array.null_count() {
            return Err(super::temporal::out_of_range());
        }
        array = &widened;
    }
    let by = match call.data_type(interval)? {
        DataType::Interval(IntervalUnit::YearMonth) => {
            By::Months(call.primitive::<IntervalYearMonthType>(interval)?, sign)
        }
        DataType::Duration(TimeUnit::Millisecond) => {
            By::Millis(call.primitive::<DurationMillisecondType>(interval)?, sign)
        }
        other => return exec_err!("{other} is not an INTERVAL"),
    };
    let rows = call.rows;
    let shifted = match array.data_type() {
        DataType::Date32 => by.apply::<Date32Type>(view(array, constant), rows, |day, step| {
            i32::try_from(step.day(day.into())).ok()
        }),
        DataType::Time32(TimeUnit::Millisecond) => {
            by.apply::<Time32MillisecondType>(view(array, constant), rows, |time, step| {
                let moved = step.units(time.into(), 1000)?;
                Some(moved.rem_euclid(MILLIS_PER_DAY) as i32)
            })
        }
        DataType::Timestamp(TimeUnit::Millisecond, _) => {
            timestamps::<TimestampMillisecondType>(array, constant, rows, &by, 1_000)
        }
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            timestamps::<TimestampMicrosecondType>(array, constant, rows, &by, 1_000_000)
        }
        DataType::Timestamp(TimeUnit::Nanosecond, _) => {
            timestamps::<TimestampNanosecondType>(array, constant, rows, &by, 1_000_000_000)
        }
        other => exec_err!("{other} is not a date or time type"),
    }?;
    relabel(shifted, &call.returns)
}

fn view<P: ArrowPrimitiveType>(array: &ArrayRef, constant: bool) -> Numbers<'_, P> {
    Numbers {
        array: array.as_primitive::<P>(),
        constant,
    }
}

fn timestamps<P: ArrowPrimitiveType<Native = i64>>(
    array: &ArrayRef,
    constant: bool,
    rows: usize,
    by: &By,
    per_second: i64,
) -> Result<ArrayRef> {
    let delta = by
        .constant_millis()
        .and_then(|millis| millis.checked_mul(per_second / 1000));
    if let (false, Some(delta)) = (constant, delta) {
        let moved = move |value: i64| value.overflowing_add(delta);
        return integers::each::<P, P>(array, &P::DATA_TYPE, Overflow::Fail, moved);
    }
    by.apply::<P>(view(array, constant), rows, |point, step| {
        step.units(point, per_second)
    })
}

/// An interval a row.
enum By<'a> {
    Months(Numbers<'a, IntervalYearMonthType>, i64),
    Millis(Numbers<'a, DurationMillisecondType>, i64),
}

/// The interval of one row, with its sign.
#[derive(Clone, Copy)]
enum Step {
    Months(i64),
    Millis(i128),
}

impl By<'_> {
    /// The one day-time interval of all rows.
    fn constant_millis(&self) -> Option<i64> {
        match self {
            Self::Millis(millis, sign) if millis.constant => millis.get(0)?.checked_mul(*sign),
            _ => None,
        }
    }

    /// `moved` returns `None` for a result that is out of range.
    fn apply<P: ArrowPrimitiveType>(
        &self,
        points: Numbers<'_, P>,
        rows: usize,
        moved: impl Fn(P::Native, Step) -> Option<P::Native>,
    ) -> Result<ArrayRef> {
        try_numbers::<P>(rows, |row| {
            let step = match self {
                Self::Months(months, sign) => Step::Months(i64::from(months.get(row)?) * sign),
                Self::Millis(millis, sign) => {
                    Step::Millis(i128::from(millis.get(row)?) * i128::from(*sign))
                }
            };
            Some(moved(points.get(row)?, step).ok_or_else(|| does_not_fit(&P::DATA_TYPE)))
        })
    }
}

impl Step {
    fn day(self, day: i64) -> i64 {
        match self {
            Self::Months(months) => add_months(day, months),
            Self::Millis(millis) => day + (millis / i128::from(MILLIS_PER_DAY)) as i64,
        }
    }

    fn units(self, value: i64, per_second: i64) -> Option<i64> {
        let per_day = 86_400 * per_second;
        let delta = match self {
            Self::Millis(millis) => millis * i128::from(per_second / 1000),
            Self::Months(months) => {
                let day = value.div_euclid(per_day);
                i128::from(add_months(day, months) - day) * i128::from(per_day)
            }
        };
        i64::try_from(i128::from(value) + delta).ok()
    }
}
