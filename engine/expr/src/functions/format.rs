//! Dates and times from and to texts: DATE_FORMAT, TO_DATE, TO_TIMESTAMP, FROM_UNIXTIME and their like. A text that can't be read is NULL.

use std::borrow::Cow;
use std::cell::RefCell;
use std::num::NonZeroUsize;
use std::rc::Rc;

use arrow::array::{Array, ArrayRef, StringBuilder};
use arrow::datatypes::{DataType, Date32Type, Float64Type, Int32Type, Int64Type};
use arrow::datatypes::{TimeUnit, TimestampMillisecondType};
use datafusion_common::{DataFusionError, Result, exec_datafusion_err, plan_err};
use lru::LruCache;
use weir_dataflow::types::LogicalType;

use super::call::{Call, Text, numbers, texts};
use super::function::Function;
use super::params::{Argument, Param, Returns};
use super::string::is_string;
use crate::cast::temporal::{from_points, points};
use crate::coerce::types::STRING;
use crate::error::shortened;
use crate::value::calendar::{self, Point};
use crate::value::pattern::{PATTERN_BYTES, Pattern};
use crate::value::pattern_read::Unreadable;
use crate::value::zone::Zone;
use crate::value::zone_names::short_name;

use LogicalType as T;

const FORMAT: &[Param] = &[Param::Temporal, Param::Text];
const ONE_OR_TWO: &[Param] = &[Param::Text, Param::Text];
const UNIX: &[Param] = &[Param::BigInt, Param::Text, Param::Text];
const THREE: &[Param] = &[Param::Text, Param::Text, Param::Text];
const DEFAULT: &str = "yyyy-MM-dd HH:mm:ss";

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new(
            "DATE_FORMAT",
            FORMAT,
            Returns::Rule(|it| formatted(it, false)),
            date_format,
        ),
        Function::new("TO_DATE", ONE_OR_TWO, T::Date, to_date).optional(1),
        Function::new("TO_TIMESTAMP", ONE_OR_TWO, T::Timestamp(3), to_timestamp).optional(1),
        Function::new("__read_timestamp", ONE_OR_TWO, T::Timestamp(3), |call| {
            let (text, pattern) = (call.text(0)?, compile(call.literal(1)?));
            from_points(call.rows, &T::Timestamp(3), |row| {
                Some(pattern.as_ref()?.read_start(text.get(row)?)?.point)
            })
        }),
        Function::new(
            "TO_TIMESTAMP_LTZ",
            &[Param::TextOrNumeric, Param::Any, Param::Text],
            Returns::Rule(ltz_result),
            to_timestamp_ltz,
        )
        .optional(2),
        // The third argument is the session time zone.
        Function::new(
            "FROM_UNIXTIME",
            UNIX,
            Returns::Rule(|it| formatted(it, true)),
            from_unixtime,
        )
        .optional(2),
        Function::new("UNIX_TIMESTAMP", THREE, T::BigInt, unix_timestamp).optional(3),
        Function::new("CONVERT_TZ", THREE, STRING, convert_tz),
    ]
}

const CACHED: NonZeroUsize = match NonZeroUsize::new(64) {
    Some(size) => size,
    None => NonZeroUsize::MIN,
};

thread_local! {
    static PATTERNS: RefCell<LruCache<String, Option<Rc<Pattern>>>> =
        RefCell::new(LruCache::new(CACHED));
}

/// The compiled pattern; kept for later calls on this thread.
fn compile(pattern: &str) -> Option<Rc<Pattern>> {
    (pattern.len() <= PATTERN_BYTES).then_some(())?;
    PATTERNS.with_borrow_mut(|patterns| {
        if let Some(known) = patterns.get(pattern) {
            return known.clone();
        }
        let compiled = Pattern::compile(pattern).map(Rc::new);
        patterns.put(pattern.to_owned(), compiled.clone());
        compiled
    })
}

/// The pattern of each row; a literal one must be right.
enum Patterns<'a> {
    One(Option<Rc<Pattern>>),
    Many(Text<'a>),
}

impl<'a> Patterns<'a> {
    fn new(text: Option<Text<'a>>, default: &str, zoned: bool) -> Result<Self> {
        let patterns = Self::to_read(text, default);
        if let Self::One(pattern) = &patterns
            && let Some(source) = text.and_then(|text| text.get(0))
            && pattern
                .as_ref()
                .is_none_or(|pattern| !pattern.is_writable(zoned))
        {
            return Err(unwritable(source));
        }
        Ok(patterns)
    }

    /// For reading texts, where what is no pattern only never fits.
    fn to_read(text: Option<Text<'a>>, default: &str) -> Self {
        let source = match &text {
            None => Some(default),
            Some(text) if text.constant => text.get(0),
            Some(text) => return Self::Many(*text),
        };
        Self::One(source.and_then(compile))
    }

    #[inline]
    fn get(&self, row: usize) -> Option<Cow<'_, Rc<Pattern>>> {
        match self {
            Self::One(pattern) => pattern.as_ref().map(Cow::Borrowed),
            Self::Many(text) => compile(text.get(row)?).map(Cow::Owned),
        }
    }
}

fn unwritable(pattern: &str) -> DataFusionError {
    let pattern = shortened(pattern);
    exec_datafusion_err!("invalid or unsupported date/time format pattern '{pattern}'")
}

/// STRING, unless the pattern is a literal that could never be written.
fn formatted(arguments: &[Argument], zoned: bool) -> Result<LogicalType> {
    match arguments.get(1).and_then(Argument::text) {
        Some(source) if compile(source).is_none_or(|pattern| !pattern.is_writable(zoned)) => {
            Err(unwritable(source))
        }
        _ => Ok(STRING),
    }
}

fn date_format(call: &Call) -> Result<ArrayRef> {
    let patterns = Patterns::new(Some(call.text(1)?), DEFAULT, false)?;
    let (array, constant) = call.raw(0)?;
    if let (Patterns::One(Some(pattern)), DataType::Timestamp(TimeUnit::Millisecond, _), false) =
        (&patterns, array.data_type(), constant)
        && let Some(granule) = pattern.granule().map(|nanos| nanos / 1_000_000)
        && granule > 0
    {
        return format_granules(call, pattern, granule);
    }
    let array = call.array(0)?;
    let read = points(array.as_ref())?;
    texts(call.rows, |row, out| {
        let (point, pattern) = (read(row)?, patterns.get(row)?);
        pattern.write(out, point);
        Some(())
    })
}

/// Neighbours in a stream mostly lie within one day or minute, so the last text is often the next one.
fn format_granules(call: &Call, pattern: &Pattern, granule: i64) -> Result<ArrayRef> {
    let millis = call.primitive::<TimestampMillisecondType>(0)?;
    let mut last = 0..0;
    let mut text = String::new();
    let mut builder = StringBuilder::with_capacity(call.rows, call.rows * pattern.usual_length());
    for row in 0..call.rows {
        let Some(value) = millis.get(row) else {
            builder.append_null();
            continue;
        };
        if !last.contains(&value) {
            text.clear();
            pattern.write(&mut text, Point::from_units(value, 1000));
            let into = value.rem_euclid(granule);
            last = value.saturating_sub(into)..value.saturating_add(granule - into);
        }
        builder.append_value(&text);
    }
    Ok(std::sync::Arc::new(builder.finish()))
}

/// The default form; with a pattern first the pattern, and that only if it does not fit.
fn read_text(text: &str, pattern: Option<&Pattern>) -> Option<Point> {
    match pattern.map(|pattern| pattern.read(text)) {
        Some(Ok(point)) => Some(point),
        Some(Err(Unreadable::NoSuchDay)) => None,
        Some(Err(Unreadable::Mismatch)) | None => calendar::parse_timestamp(text.trim()),
    }
}

fn to_date(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let patterns = Patterns::to_read(call.optional_text(1)?, "yyyy-MM-dd");
    let plain = call.len() == 1;
    numbers::<Date32Type>(call.rows, |row| {
        let text = text.get(row)?;
        let day = if plain {
            calendar::parse_date(text.trim().split(' ').next()?)?
        } else {
            let start = patterns.get(row)?.read_start(text)?;
            start.point.minus(start.offset.unwrap_or(0)).day
        };
        i32::try_from(day).ok()
    })
}

fn to_timestamp(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let patterns = Patterns::to_read(call.optional_text(1)?, DEFAULT);
    let plain = call.len() == 1;
    from_points(call.rows, &T::Timestamp(3), |row| {
        let text = text.get(row)?;
        if plain {
            read_text(text, None)
        } else {
            read_text(text, Some(&*patterns.get(row)?))
        }
    })
}

/// Both from numbers of seconds (precision 0) and of milliseconds (3), and from texts: TIMESTAMP_LTZ(3). A pattern that ends with more digits of a
/// second gives more.
fn ltz_result(arguments: &[Argument]) -> Result<LogicalType> {
    let given = &arguments[0].logical_type;
    if matches!(given, T::Char(_) | T::VarChar(_)) {
        let pattern = arguments.get(1).and_then(Argument::text).unwrap_or("");
        let digits = pattern.len() - pattern.trim_end_matches('S').len();
        return Ok(T::TimestampLtz(digits.clamp(3, 9) as u8));
    }
    match arguments.get(1).map(|precision| precision.integer()) {
        None | Some(None) => Ok(T::TimestampLtz(3)),
        Some(Some(precision @ 0..=9)) => Ok(T::TimestampLtz(precision.max(3) as u8)),
        Some(Some(other)) => {
            plan_err!("TO_TIMESTAMP_LTZ takes a precision from 0 to 9, not {other}")
        }
    }
}

fn to_timestamp_ltz(call: &Call) -> Result<ArrayRef> {
    if is_string(call.data_type(0)?) {
        return text_to_ltz(call);
    }
    let precision = match call.len() {
        1 => None,
        _ => Some(arrow::compute::cast(&call.array(1)?, &DataType::Int32)?),
    };
    // Units in a second.
    let scale = |row: usize| match &precision {
        None => Some(1000),
        Some(array) => {
            let array = arrow::array::AsArray::as_primitive::<Int32Type>(array);
            let digits = array.is_valid(row).then(|| array.value(row))?;
            10i64.checked_pow(u32::try_from(digits).ok()?)
        }
    };
    let target = ltz_target(call);
    if matches!(call.data_type(0)?, DataType::Float32 | DataType::Float64) {
        let doubles = arrow::compute::cast(&call.array(0)?, &DataType::Float64)?;
        let doubles = arrow::array::AsArray::as_primitive::<Float64Type>(&doubles);
        return from_points(call.rows, &target, |row| {
            let value = doubles.is_valid(row).then(|| doubles.value(row))?;
            // Flink has milliseconds of a floating point number, of an integer what its precision says.
            let millis = value * 1000.0 / scale(row)? as f64;
            Some(Point::from_units(millis as i64, 1000)).filter(has_four_digits)
        });
    }
    let longs = arrow::compute::cast(&call.array(0)?, &DataType::Int64)?;
    let longs = arrow::array::AsArray::as_primitive::<Int64Type>(&longs);
    from_points(call.rows, &target, |row| {
        let value = longs.is_valid(row).then(|| longs.value(row))?;
        Some(Point::from_units(value, scale(row)?)).filter(has_four_digits)
    })
}

fn ltz_target(call: &Call) -> LogicalType {
    match call.returns {
        DataType::Timestamp(TimeUnit::Microsecond, _) => T::TimestampLtz(6),
        DataType::Timestamp(TimeUnit::Nanosecond, _) => T::TimestampLtz(9),
        _ => T::TimestampLtz(3),
    }
}

/// Whether the year is one from 0 to 9999; of milliseconds taken for seconds it is not.
fn has_four_digits(point: &Point) -> bool {
    (calendar::days(0, 1, 1)..calendar::days(10_000, 1, 1)).contains(&point.day)
}

/// TO_TIMESTAMP_LTZ(text[, pattern[, zone]])
fn text_to_ltz(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let patterns = Patterns::to_read(call.optional_text(1)?, "yyyy-MM-dd HH:mm:ss.SSS");
    let zones = call.optional_text(2)?;
    let plain = call.len() == 1;
    from_points(call.rows, &ltz_target(call), |row| {
        let text = text.get(row)?;
        let point = if plain {
            read_text(text, None)?
        } else {
            read_text(text, Some(&*patterns.get(row)?))?
        };
        let zone = match &zones {
            None => Zone::Utc,
            Some(zones) => Zone::parse(zones.get(row)?)?,
        };
        Some(zone.instant(point))
    })
}

fn session_zone(text: Option<Text<'_>>) -> Result<Zone> {
    match text.and_then(|text| text.get(0)) {
        Some(name) => super::cast::zone(name),
        None => Ok(Zone::Utc),
    }
}

fn from_unixtime(call: &Call) -> Result<ArrayRef> {
    let seconds = call.primitive::<Int64Type>(0)?;
    let patterns = Patterns::new(call.optional_text(1)?, DEFAULT, true)?;
    let zone = session_zone(call.optional_text(2)?)?;
    texts(call.rows, |row, out| {
        let is_checked = matches!(patterns, Patterns::One(_));
        let pattern = patterns
            .get(row)
            .filter(|it| is_checked || it.is_writable(true))?;
        let utc = Point::from_units(seconds.get(row)?, 1);
        pattern.write_zoned(out, utc, zone);
        Some(())
    })
}

/// The time now without arguments. What can't be read is the smallest BIGINT.
fn unix_timestamp(call: &Call) -> Result<ArrayRef> {
    if call.len() == 0 {
        let seconds = super::clock::now_ms().div_euclid(1000);
        return numbers::<Int64Type>(call.rows, |_| Some(seconds));
    }
    let text = call.text(0)?;
    let patterns = Patterns::to_read(call.optional_text(1)?, DEFAULT);
    let zone = session_zone(call.optional_text(2)?)?;
    numbers::<Int64Type>(call.rows, |row| {
        let text = text.get(row)?;
        let instant = patterns.get(row)?.read_start(text).map(|start| {
            let local = zone.later_instant(start.point);
            // A name such as CST means the session's zone if that uses it.
            let is_local = |name: &str| name == short_name(zone, local.millis());
            match start.offset {
                Some(offset) if !start.zone_name.is_some_and(is_local) => start.point.minus(offset),
                _ => local,
            }
        });
        let seconds = instant.and_then(|instant| instant.to_units(1));
        Some(seconds.unwrap_or(i64::MIN))
    })
}

/// A text of one zone's local time as the text of another's.
fn convert_tz(call: &Call) -> Result<ArrayRef> {
    let (text, from, to) = (call.text(0)?, call.text(1)?, call.text(2)?);
    let pattern = compile(DEFAULT);
    texts(call.rows, |row, out| {
        let (text, from, to) = (text.get(row)?, from.get(row)?, to.get(row)?);
        let local = pattern.as_ref()?.read_start(text)?.point;
        let instant = Zone::of_java(from).later_instant(local);
        Zone::of_java(to).local(instant).write(out, 0);
        Some(())
    })
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::coerce::types::STRING;
    use crate::testing::*;

    #[test]
    fn texts_of_times() {
        check(vec![
            (
                "DATE_FORMAT",
                args![ts("2020-04-15 23:07:08.123"), "yyyy-MM-dd"],
                "2020-04-15",
            ),
            (
                "DATE_FORMAT",
                args![ts("2020-04-15 23:07:08.123"), "HH:mm"],
                "23:07",
            ),
            (
                "DATE_FORMAT",
                args!["2018-03-14 01:02:03", "yyyy/MM/dd HH:mm:ss"],
                "2018/03/14 01:02:03",
            ),
            (
                "DATE_FORMAT",
                args![
                    of("2018-03-14 01:02:03.123456", T::Timestamp(6)),
                    "ss.SSSSSS"
                ],
                "03.123456",
            ),
            (
                "DATE_FORMAT",
                args!["2018-03-14 01:02:03.456", "yyyy-MM-dd HH"],
                "2018-03-14 01",
            ),
            ("DATE_FORMAT", args!["2018-03-14", "yyyy"], "NULL"),
            ("DATE_FORMAT", args![null(T::Timestamp(3)), "yyyy"], "NULL"),
            (
                "DATE_FORMAT",
                args![ts("2020-01-01 00:00:00"), null(STRING)],
                "NULL",
            ),
            (
                "DATE_FORMAT",
                args![ts("2020-01-01 00:00:00"), lit("bbb")],
                "ERROR",
            ),
            (
                "DATE_FORMAT",
                args![
                    of("2018-03-14 01:02:03", T::TimestampLtz(3)),
                    "yyyy-MM-dd HH"
                ],
                "2018-03-14 01",
            ),
            ("TO_DATE", args!["2018-03-14"], "2018-03-14"),
            ("TO_DATE", args!["14.03.2018", "dd.MM.yyyy"], "2018-03-14"),
            (
                "TO_DATE",
                args!["2018/3/14 01:02", "yyyy/MM/dd"],
                "2018-03-14",
            ),
            ("TO_DATE", args!["2018-03-14 01:02:03"], "2018-03-14"),
            ("TO_DATE", args!["2018-03-14T01:02:03"], "NULL"),
            ("TO_DATE", args!["x"], "NULL"),
            (
                "TO_TIMESTAMP",
                args!["2018-03-14 01:02:03"],
                "2018-03-14 01:02:03.000",
            ),
            (
                "TO_TIMESTAMP",
                args!["2018-03-14 01:02:03.5"],
                "2018-03-14 01:02:03.500",
            ),
            (
                "TO_TIMESTAMP",
                args!["2018-03-14"],
                "2018-03-14 00:00:00.000",
            ),
            (
                "TO_TIMESTAMP",
                args!["20180314010203", "yyyyMMddHHmmss"],
                "2018-03-14 01:02:03.000",
            ),
            ("TO_TIMESTAMP", args!["x"], "NULL"),
            (
                "TO_TIMESTAMP",
                args!["2018-02-30"],
                "2018-02-28 00:00:00.000",
            ),
            (
                "TO_TIMESTAMP",
                args!["2018-03-14T01:02:03+01:00", "yyyy-MM-dd'T'HH:mm:ssXXX"],
                "2018-03-14 01:02:03.000",
            ),
            (
                "TO_TIMESTAMP",
                args![
                    "Wed, 14 Mar 2018 01:02:03 GMT",
                    "EEE, dd MMM yyyy HH:mm:ss z"
                ],
                "2018-03-14 01:02:03.000",
            ),
            ("TO_TIMESTAMP", args!["3/14/2018", "MM/dd/yyyy"], "NULL"),
            (
                "TO_TIMESTAMP",
                args!["2018-03-14 13:02:03", "yyyy-MM-dd hh:mm:ss"],
                "2018-03-14 13:02:03.000",
            ),
            (
                "TO_TIMESTAMP_LTZ",
                args![100, fixed(0)],
                "1970-01-01 00:01:40.000",
            ),
            (
                "TO_TIMESTAMP_LTZ",
                args![100, fixed(3)],
                "1970-01-01 00:00:00.100",
            ),
            ("TO_TIMESTAMP_LTZ", args![1i64, fixed(12)], "ERROR"),
            (
                "TO_TIMESTAMP_LTZ",
                args![1i64, fixed(6)],
                "1970-01-01 00:00:00.000001",
            ),
            (
                "TO_TIMESTAMP_LTZ",
                args![1520989323456i64],
                "2018-03-14 01:02:03.456",
            ),
            (
                "TO_TIMESTAMP_LTZ",
                args!["2018-03-14 01:02:03"],
                "2018-03-14 01:02:03.000",
            ),
            (
                "TO_TIMESTAMP_LTZ",
                args![
                    "2018-03-14 01:02:03.123456",
                    lit("yyyy-MM-dd HH:mm:ss.SSSSSS")
                ],
                "2018-03-14 01:02:03.123456",
            ),
            (
                "TO_TIMESTAMP_LTZ",
                args![1520989323456i64, fixed(0)],
                "NULL",
            ),
            ("TO_TIMESTAMP_LTZ", args![null(T::BigInt), fixed(3)], "NULL"),
            ("FROM_UNIXTIME", args![44i64], "1970-01-01 00:00:44"),
            ("FROM_UNIXTIME", args![44i64, "yyyy/MM/dd"], "1970/01/01"),
            (
                "FROM_UNIXTIME",
                args![44i64, "HH:mm:ssXXX", "Asia/Shanghai"],
                "08:00:44+08:00",
            ),
            ("UNIX_TIMESTAMP", args!["1970-01-01 00:01:00"], "60"),
            ("UNIX_TIMESTAMP", args!["x"], "-9223372036854775808"),
            ("UNIX_TIMESTAMP", args!["01.01.1970", "dd.MM.yyyy"], "0"),
            (
                "UNIX_TIMESTAMP",
                args!["1970-01-02 10:00:00", "yyyy-MM-dd"],
                "86400",
            ),
            (
                "UNIX_TIMESTAMP",
                args!["1970-01-01T01:00:00+01:00", "yyyy-MM-dd'T'HH:mm:ssXXX"],
                "0",
            ),
            (
                "CONVERT_TZ",
                args!["1970-01-01 00:00:00", "UTC", "America/Los_Angeles"],
                "1969-12-31 16:00:00",
            ),
            (
                "CONVERT_TZ",
                args!["1970-01-01 00:00:00", "UTC", "PST"],
                "1969-12-31 16:00:00",
            ),
            (
                "CONVERT_TZ",
                args!["2023-02-30 1:00:00.5", "UTC", "+08:00"],
                "2023-03-02 01:00:00",
            ),
            // An hour that comes twice is the second one.
            (
                "CONVERT_TZ",
                args!["2024-10-27 02:30:00", "Europe/Berlin", "UTC"],
                "2024-10-27 01:30:00",
            ),
            ("CONVERT_TZ", args!["2023-02-03", "UTC", "UTC"], "NULL"),
            ("CONVERT_TZ", args!["x", "UTC", "UTC"], "NULL"),
        ]);
    }
}
