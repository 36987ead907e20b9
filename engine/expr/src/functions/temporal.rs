//! Fields of dates and times, TIMESTAMPADD and TIMESTAMPDIFF. TIMESTAMP_LTZ is read as UTC: with another session zone coercion casts first.

use std::cell::OnceCell;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{
    DataType, Decimal128Type, DurationMillisecondType, Int64Type, IntervalYearMonthType,
};
use datafusion_common::{DataFusionError, Result, exec_datafusion_err, exec_err, plan_err};
use weir_dataflow::types::LogicalType;

use super::call::{Call, numbers, try_numbers};
use super::function::{Function, Kernel};
use super::integers::does_not_fit;
use super::params::{Argument, Param, Returns};
use super::unit::Unit;
use crate::cast::temporal::{PointReader, from_points, points};
use crate::coerce::types::{is_interval, is_temporal};
use crate::column::{primitives, sql_type};
use crate::value::calendar::{self, MILLIS_PER_DAY, NANOS_PER_DAY, Point};
use crate::width::{Width, resized};

use LogicalType as T;

const ONE: &[Param] = &[Param::TemporalOrInterval];
const EXTRACT: &[Param] = &[Param::Text, Param::Any];
const ADD: &[Param] = &[Param::Text, Param::BigInt, Param::Temporal];
const DIFF: &[Param] = &[Param::Text, Param::Temporal, Param::Temporal];

pub(super) fn functions() -> Vec<Function> {
    let field = |name, kernel: Kernel| {
        Function::new(name, ONE, Returns::Rule(field_result), kernel)
            .strict()
            .parsing(&[])
    };
    vec![
        field("YEAR", |call| extract_from(call, 0, Unit::Year)),
        field("QUARTER", |call| extract_from(call, 0, Unit::Quarter)),
        field("MONTH", |call| extract_from(call, 0, Unit::Month)),
        field("WEEK", |call| extract_from(call, 0, Unit::Week)),
        field("DAYOFYEAR", |call| extract_from(call, 0, Unit::DayOfYear)),
        field("DAYOFMONTH", |call| extract_from(call, 0, Unit::Day)),
        field("DAYOFWEEK", |call| extract_from(call, 0, Unit::DayOfWeek)),
        field("HOUR", |call| extract_from(call, 0, Unit::Hour)),
        field("MINUTE", |call| extract_from(call, 0, Unit::Minute)),
        field("SECOND", |call| extract_from(call, 0, Unit::Second)),
        Function::new("EXTRACT", EXTRACT, Returns::Rule(extract_result), extract)
            .alias("__extract")
            .strict()
            .parsing(&[0]),
        Function::new("TIMESTAMPADD", ADD, Returns::Rule(add_result), add)
            .parsing(&[0])
            .fallible(),
        Function::new("TIMESTAMPDIFF", DIFF, T::Int, diff)
            .parsing(&[0])
            .fallible(),
        Function::new(
            "__difference",
            &[Param::Temporal, Param::Temporal, Param::Text],
            Returns::Rule(difference_result),
            difference,
        )
        .fallible(),
    ]
}

fn unit_of(argument: &Argument) -> Result<Unit> {
    let name = argument.text().unwrap_or("");
    match Unit::parse(name) {
        Some(unit) => Ok(unit),
        None => plan_err!("unknown time unit '{name}'"),
    }
}

/// The unit that an argument names, which must have a length.
pub(super) fn unit_of_length(call: &Call, index: usize) -> Result<Unit> {
    let name = call.literal(index)?;
    match Unit::parse(name) {
        Some(unit) if unit.nanos().or(unit.months()).is_some() => Ok(unit),
        _ => exec_err!("{name} is not a length of time; use a unit such as DAY or HOUR"),
    }
}

pub(super) fn out_of_range() -> DataFusionError {
    exec_datafusion_err!("the date or time is out of the range of its type")
}

/// The result of a call from points. One that the result's type cannot hold is an error.
pub(super) fn try_points(
    call: &Call,
    point: impl Fn(usize) -> Option<Result<Point>>,
) -> Result<ArrayRef> {
    let target = sql_type(&call.returns)?;
    let fits = |point: Point| match target {
        T::Date => i32::try_from(point.day).is_ok(),
        T::Timestamp(..=3) | T::TimestampLtz(..=3) => point.to_units(1_000).is_some(),
        T::Timestamp(..=6) | T::TimestampLtz(..=6) => point.to_units(1_000_000).is_some(),
        T::Timestamp(_) | T::TimestampLtz(_) => point.to_units(1_000_000_000).is_some(),
        _ => true,
    };
    let failure = OnceCell::new();
    let column = from_points(call.rows, &target, |row| {
        let error = match point(row)? {
            Ok(point) if fits(point) => return Some(point),
            Ok(_) => out_of_range(),
            Err(error) => error,
        };
        failure.get_or_init(|| error);
        None
    });
    failure.into_inner().map_or(column, Err)
}

/// HOUR and its like take an interval, too.
fn field_result(arguments: &[Argument]) -> Result<LogicalType> {
    let from = &arguments[0].logical_type;
    if is_temporal(from) || is_interval(from) {
        return Ok(T::BigInt);
    }
    plan_err!(
        "a date/time field can be extracted only from a DATE, TIME, TIMESTAMP or INTERVAL, not \
         from {from}"
    )
}

fn extract_result(arguments: &[Argument]) -> Result<LogicalType> {
    unit_of(&arguments[0])?;
    let from = &arguments[1].logical_type;
    if !is_temporal(from) && !is_interval(from) && *from != T::Null {
        return plan_err!("EXTRACT takes a DATE, TIME, TIMESTAMP or INTERVAL, not {from}");
    }
    Ok(T::BigInt)
}

fn extract(call: &Call) -> Result<ArrayRef> {
    let name = call.literal(0)?;
    match Unit::parse(name) {
        Some(unit) => extract_from(call, 1, unit),
        None => exec_err!("unknown time unit '{name}'"),
    }
}

fn extract_from(call: &Call, index: usize, unit: Unit) -> Result<ArrayRef> {
    let array = call.array(index)?;
    let is_of_date = unit != Unit::Epoch && unit.nanos().is_none_or(|nanos| nanos >= NANOS_PER_DAY);
    match array.data_type() {
        DataType::Time32(_) if is_of_date => {
            return exec_err!("cannot extract {unit:?} from a TIME");
        }
        DataType::Null => return numbers::<Int64Type>(call.rows, |_| None),
        DataType::Duration(_) | DataType::Interval(_) => return extract_interval(&array, unit),
        // The hot ones: a whole number of milliseconds.
        DataType::Timestamp(arrow::datatypes::TimeUnit::Millisecond, _)
            if matches!(unit, Unit::Hour | Unit::Minute | Unit::Second) =>
        {
            let millis = array.as_primitive::<arrow::datatypes::TimestampMillisecondType>();
            // Constant divisors compile to multiplications.
            return Ok(Arc::new(match unit {
                Unit::Hour => {
                    millis.unary::<_, Int64Type>(|it| it.rem_euclid(MILLIS_PER_DAY) / 3_600_000)
                }
                Unit::Minute => millis.unary(|it| it.rem_euclid(3_600_000) / 60_000),
                _ => millis.unary(|it| it.rem_euclid(60_000) / 1000),
            }));
        }
        _ => {}
    }
    let read = points(array.as_ref())?;
    // Consecutive rows mostly have the same date.
    let mut last: Option<(i64, i64)> = None;
    numbers::<Int64Type>(call.rows, |row| {
        let point = read(row)?;
        if !is_of_date || last.is_none_or(|(day, _)| day != point.day) {
            last = Some((point.day, field(point, unit)));
        }
        last.map(|(_, value)| value)
    })
}

fn extract_interval(array: &ArrayRef, unit: Unit) -> Result<ArrayRef> {
    if unit.nanos().or(unit.months()).is_none() {
        return exec_err!("cannot extract {unit:?} from an INTERVAL");
    }
    let result = match array.data_type() {
        DataType::Interval(_) => {
            let months = array.as_primitive::<IntervalYearMonthType>();
            months.unary::<_, Int64Type>(|months| match unit {
                Unit::Quarter => i64::from(months % 12 / 3 + 1),
                Unit::Month => i64::from(months % 12),
                _ => unit.months().map_or(0, |length| i64::from(months) / length),
            })
        }
        _ => {
            let millis = array.as_primitive::<DurationMillisecondType>();
            millis.unary::<_, Int64Type>(|millis| match unit {
                Unit::Week => millis / (7 * MILLIS_PER_DAY),
                Unit::Day => millis / MILLIS_PER_DAY,
                Unit::Hour => millis / 3_600_000 % 24,
                Unit::Minute => millis / 60_000 % 60,
                Unit::Second => millis / 1000 % 60,
                Unit::Millisecond => millis % 1000,
                Unit::Microsecond => millis % 1000 * 1_000,
                Unit::Nanosecond => millis % 1000 * 1_000_000,
                _ => 0,
            })
        }
    };
    Ok(Arc::new(result))
}

fn field(point: Point, unit: Unit) -> i64 {
    let (year, month, day) = calendar::civil(point.day);
    let seconds = point.nanos / 1_000_000_000;
    let fraction = point.nanos % 1_000_000_000;
    let weekday = calendar::iso_weekday(point.day);
    match unit {
        Unit::Millennium => (year + 999).div_euclid(1000),
        Unit::Century => (year + 99).div_euclid(100),
        Unit::Decade => year.div_euclid(10),
        Unit::Year => year,
        Unit::IsoYear => calendar::iso_week(point.day).0,
        Unit::Quarter => i64::from((month - 1) / 3 + 1),
        Unit::Month => i64::from(month),
        Unit::Week => i64::from(calendar::iso_week(point.day).1),
        Unit::Day => i64::from(day),
        Unit::DayOfWeek => i64::from(weekday % 7 + 1),
        Unit::IsoDayOfWeek => i64::from(weekday),
        Unit::DayOfYear => i64::from(calendar::day_of_year(point.day)),
        Unit::Hour => seconds / 3600,
        Unit::Minute => seconds / 60 % 60,
        Unit::Second => seconds % 60,
        Unit::Millisecond => fraction / 1_000_000,
        Unit::Microsecond => fraction / 1_000,
        Unit::Nanosecond => fraction,
        Unit::Epoch => point.day * 86_400 + seconds,
    }
}

/// A DATE plus hours is a TIMESTAMP; milliseconds need their digits.
fn add_result(arguments: &[Argument]) -> Result<LogicalType> {
    let unit = unit_of(&arguments[0])?;
    let given = &arguments[2].logical_type;
    let below_day = unit.nanos().is_some_and(|nanos| nanos < 86_400_000_000_000);
    let digits = match unit {
        Unit::Millisecond => 3,
        Unit::Microsecond => 6,
        Unit::Nanosecond => 9,
        _ => 0,
    };
    Ok(match given {
        T::Date if below_day => T::Timestamp(6.max(digits)),
        T::Timestamp(p) => T::Timestamp((*p).max(digits)),
        T::TimestampLtz(p) => T::TimestampLtz((*p).max(digits)),
        T::Time(p) => T::Time((*p).max(digits.min(3))),
        other => other.clone(),
    })
}

fn add(call: &Call) -> Result<ArrayRef> {
    let unit = unit_of_length(call, 0)?;
    let amount = call.primitive::<Int64Type>(1)?;
    let array = call.array(2)?;
    let read = points(array.as_ref())?;
    try_points(call, |row| {
        Some(moved(read(row)?, amount.get(row)?, unit).ok_or_else(out_of_range))
    })
}

/// `None` if the calendar's arithmetic would overflow.
fn moved(point: Point, amount: i64, unit: Unit) -> Option<Point> {
    if let Some(months) = unit.months() {
        let months = i32::try_from(months.checked_mul(amount)?).ok()?;
        let day = calendar::add_months(point.day, months.into());
        return Some(Point { day, ..point });
    }
    let per_day = i128::from(NANOS_PER_DAY);
    let nanos = i128::from(point.nanos) + i128::from(unit.nanos()?) * i128::from(amount);
    if let Ok(nanos @ 0..NANOS_PER_DAY) = i64::try_from(nanos) {
        return Some(Point { nanos, ..point });
    }
    Some(Point {
        day: i64::try_from(i128::from(point.day) + nanos.div_euclid(per_day)).ok()?,
        nanos: i64::try_from(nanos.rem_euclid(per_day)).ok()?,
    })
}

/// Whole units from the first to the second.
fn diff(call: &Call) -> Result<ArrayRef> {
    let unit = unit_of_length(call, 0)?;
    let (from, to) = (call.array(1)?, call.array(2)?);
    let (from, to): (PointReader, PointReader) = (points(from.as_ref())?, points(to.as_ref())?);
    let counts = primitives::<Decimal128Type>(call.rows, |row| {
        let (from, to) = (from(row)?, to(row)?);
        Some(match unit.months() {
            Some(months) => i128::from(months_between(from, to) / months),
            None => {
                let days = i128::from(to.day - from.day);
                let nanos = days * i128::from(NANOS_PER_DAY) + i128::from(to.nanos - from.nanos);
                nanos / i128::from(unit.nanos()?)
            }
        })
    });
    let wide = Width::Full.data_type(&DataType::Int32);
    let counts: ArrayRef = Arc::new(counts.with_data_type(wide));
    resized(&counts, &call.returns).ok_or_else(|| does_not_fit(&call.returns))
}

fn difference_result(arguments: &[Argument]) -> Result<LogicalType> {
    let unit = Unit::parse(arguments[2].text().unwrap_or(""));
    Ok(match unit.and_then(Unit::months) {
        Some(_) => T::IntervalYearMonth,
        None => T::IntervalDayTime,
    })
}

/// `(later - earlier) DAY`: all milliseconds between them, or for units from months on all months.
fn difference(call: &Call) -> Result<ArrayRef> {
    let (later, earlier) = (call.array(0)?, call.array(1)?);
    let (later, earlier): (PointReader, PointReader) =
        (points(later.as_ref())?, points(earlier.as_ref())?);
    if matches!(call.returns, DataType::Interval(_)) {
        return try_numbers::<IntervalYearMonthType>(call.rows, |row| {
            let months = months_between(earlier(row)?, later(row)?);
            Some(i32::try_from(months).map_err(|_| out_of_range()))
        });
    }
    try_numbers::<DurationMillisecondType>(call.rows, |row| {
        let millis = later(row)?.millis().checked_sub(earlier(row)?.millis());
        Some(millis.ok_or_else(out_of_range))
    })
}

/// The most months that can be added to the earlier point without passing the later one.
fn months_between(from: Point, to: Point) -> i64 {
    if (to.day, to.nanos) < (from.day, from.nanos) {
        return -months_between(to, from);
    }
    let (from_year, from_month, _) = calendar::civil(from.day);
    let (to_year, to_month, _) = calendar::civil(to.day);
    let months = (to_year - from_year) * 12 + i64::from(to_month) - i64::from(from_month);
    months - i64::from((calendar::add_months(from.day, months), from.nanos) > (to.day, to.nanos))
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::testing::*;

    #[test]
    fn overflows_and_units_without_a_meaning_fail() {
        let (first, last) = (|| ts("1900-01-01 00:00:00"), || ts("2100-01-01 00:00:00"));
        let nanos = || of("2200-01-01 00:00:00", T::Timestamp(9));
        check(vec![
            (
                "TIMESTAMPDIFF",
                args![lit("SECOND"), first(), last()],
                "ERROR",
            ),
            ("TIMESTAMPDIFF", args![lit("DOW"), first(), last()], "ERROR"),
            (
                "TIMESTAMPADD",
                args![lit("YEAR"), i64::MAX, first()],
                "ERROR",
            ),
            ("TIMESTAMPADD", args![lit("DAY"), i64::MAX, last()], "ERROR"),
            (
                "TIMESTAMPADD",
                args![lit("DAY"), i32::MAX, date("2000-01-01")],
                "ERROR",
            ),
            ("TIMESTAMPADD", args![lit("YEAR"), 100, nanos()], "ERROR"),
            ("FLOOR", args![first(), lit("EPOCH")], "ERROR"),
            ("YEAR", args![of("13:14:15", T::Time(0))], "ERROR"),
            ("DAYOFWEEK", args![day_time(1)], "ERROR"),
            ("EXTRACT", args![lit("DECADE"), months(250)], "2"),
            (
                "EXTRACT",
                args![lit("MICROSECOND"), day_time(1500)],
                "500000",
            ),
        ]);
    }

    #[test]
    fn fields_of_times() {
        check(vec![
            ("YEAR", args![date("1994-09-27")], "1994"),
            ("QUARTER", args![date("1994-09-27")], "3"),
            ("MONTH", args![date("1994-09-27")], "9"),
            ("WEEK", args![date("1994-09-27")], "39"),
            ("DAYOFYEAR", args![date("1994-09-27")], "270"),
            ("DAYOFMONTH", args![date("1994-09-27")], "27"),
            ("DAYOFWEEK", args![date("1994-09-27")], "3"),
            ("HOUR", args![ts("1994-09-27 13:14:15")], "13"),
            ("MINUTE", args![ts("1994-09-27 13:14:15")], "14"),
            ("SECOND", args![ts("1994-09-27 13:14:15")], "15"),
            ("HOUR", args![ts("1969-12-31 23:59:59.999")], "23"),
            (
                "HOUR",
                args![of("1994-09-27 13:14:15", T::Timestamp(9))],
                "13",
            ),
            ("HOUR", args![of("13:14:15", T::Time(0))], "13"),
            ("HOUR", args![null(T::Timestamp(3))], "NULL"),
            ("HOUR", args![5], "ERROR"),
            ("HOUR", args![day_time(93784000)], "2"),
            ("YEAR", args![months(26)], "2"),
            (
                "EXTRACT",
                args![lit("CENTURY"), ts("2018-03-14 01:02:03.456")],
                "21",
            ),
            (
                "EXTRACT",
                args![lit("MILLENNIUM"), ts("2018-03-14 01:02:03.456")],
                "3",
            ),
            (
                "EXTRACT",
                args![lit("DECADE"), ts("2018-03-14 01:02:03.456")],
                "201",
            ),
            (
                "EXTRACT",
                args![lit("YEAR"), ts("2018-03-14 01:02:03.456")],
                "2018",
            ),
            (
                "EXTRACT",
                args![lit("QUARTER"), ts("2018-03-14 01:02:03.456")],
                "1",
            ),
            (
                "EXTRACT",
                args![lit("MONTH"), ts("2018-03-14 01:02:03.456")],
                "3",
            ),
            (
                "EXTRACT",
                args![lit("WEEK"), ts("2018-03-14 01:02:03.456")],
                "11",
            ),
            (
                "EXTRACT",
                args![lit("DAY"), ts("2018-03-14 01:02:03.456")],
                "14",
            ),
            (
                "EXTRACT",
                args![lit("DOW"), ts("2018-03-14 01:02:03.456")],
                "4",
            ),
            (
                "EXTRACT",
                args![lit("ISODOW"), ts("2018-03-14 01:02:03.456")],
                "3",
            ),
            (
                "EXTRACT",
                args![lit("DOY"), ts("2018-03-14 01:02:03.456")],
                "73",
            ),
            (
                "EXTRACT",
                args![lit("HOUR"), ts("2018-03-14 01:02:03.456")],
                "1",
            ),
            (
                "EXTRACT",
                args![lit("MILLISECOND"), ts("2018-03-14 01:02:03.456")],
                "456",
            ),
            (
                "EXTRACT",
                args![lit("MICROSECOND"), ts("2018-03-14 01:02:03.456")],
                "456000",
            ),
            (
                "EXTRACT",
                args![lit("EPOCH"), ts("2018-03-14 01:02:03.456")],
                "1520989323",
            ),
            (
                "EXTRACT",
                args![lit("ISOYEAR"), ts("2018-03-14 01:02:03.456")],
                "2018",
            ),
            (
                "EXTRACT",
                args![lit("PARSEC"), ts("2018-03-14 01:02:03.456")],
                "ERROR",
            ),
            ("EXTRACT", args![lit("HOUR"), day_time(93784000)], "2"),
            ("EXTRACT", args![lit("MONTH"), months(14)], "2"),
            (
                "FLOOR",
                args![ts("2018-03-14 01:02:03.456"), lit("YEAR")],
                "2018-01-01 00:00:00.000",
            ),
            (
                "FLOOR",
                args![ts("2018-03-14 01:02:03.456"), lit("QUARTER")],
                "2018-01-01 00:00:00.000",
            ),
            (
                "FLOOR",
                args![ts("2018-03-14 01:02:03.456"), lit("MONTH")],
                "2018-03-01 00:00:00.000",
            ),
            (
                "FLOOR",
                args![ts("2018-03-14 01:02:03.456"), lit("WEEK")],
                "2018-03-11 00:00:00.000",
            ),
            (
                "FLOOR",
                args![ts("2018-03-14 01:02:03.456"), lit("DAY")],
                "2018-03-14 00:00:00.000",
            ),
            (
                "FLOOR",
                args![ts("2018-03-14 01:02:03.456"), lit("HOUR")],
                "2018-03-14 01:00:00.000",
            ),
            (
                "FLOOR",
                args![ts("2018-03-14 01:02:03.456"), lit("MINUTE")],
                "2018-03-14 01:02:00.000",
            ),
            (
                "FLOOR",
                args![ts("2018-03-14 01:02:03.456"), lit("SECOND")],
                "2018-03-14 01:02:03.000",
            ),
            (
                "CEIL",
                args![ts("2018-03-14 01:02:03.456"), lit("YEAR")],
                "2019-01-01 00:00:00.000",
            ),
            (
                "CEIL",
                args![ts("2018-03-14 01:02:03.456"), lit("MONTH")],
                "2018-04-01 00:00:00.000",
            ),
            (
                "CEIL",
                args![ts("2018-03-14 01:02:03.456"), lit("DAY")],
                "2018-03-15 00:00:00.000",
            ),
            (
                "CEIL",
                args![ts("2018-03-14 01:02:03.456"), lit("SECOND")],
                "2018-03-14 01:02:04.000",
            ),
            (
                "CEIL",
                args![date("2018-03-01"), lit("MONTH")],
                "2018-03-01",
            ),
            (
                "FLOOR",
                args![date("2018-03-14"), lit("YEAR")],
                "2018-01-01",
            ),
            (
                "TIMESTAMPADD",
                args![lit("WEEK"), 1, ts("2003-01-02 00:00:00")],
                "2003-01-09 00:00:00.000",
            ),
            (
                "TIMESTAMPADD",
                args![lit("MONTH"), 1, date("2016-01-31")],
                "2016-02-29",
            ),
            (
                "TIMESTAMPADD",
                args![lit("HOUR"), -1, date("2016-01-01")],
                "2015-12-31 23:00:00.000000",
            ),
            (
                "TIMESTAMPADD",
                args![lit("DAY"), null(T::Int), date("2016-01-01")],
                "NULL",
            ),
            (
                "TIMESTAMPDIFF",
                args![
                    lit("DAY"),
                    ts("2003-01-02 10:00:00"),
                    ts("2003-01-03 10:00:00")
                ],
                "1",
            ),
            (
                "TIMESTAMPDIFF",
                args![lit("MONTH"), date("2016-01-31"), date("2016-02-29")],
                "1",
            ),
            (
                "TIMESTAMPDIFF",
                args![
                    lit("YEAR"),
                    ts("2018-01-01 00:00:00"),
                    ts("2016-06-01 00:00:00")
                ],
                "-1",
            ),
            (
                "TIMESTAMPDIFF",
                args![
                    lit("SECOND"),
                    ts("2016-01-01 00:00:01.5"),
                    ts("2016-01-01 00:00:00")
                ],
                "-1",
            ),
        ]);
    }
}
