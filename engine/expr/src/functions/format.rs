//! Dates and times from and to texts: DATE_FORMAT, TO_DATE, TO_TIMESTAMP, FROM_UNIXTIME and their like. A text that can't be read is NULL.

use std::cell::RefCell;
use std::num::NonZeroUsize;
use std::rc::Rc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Date32Type, Decimal128Type, Float64Type, Int64Type};
use arrow::datatypes::{TimeUnit, TimestampMillisecondType};
use datafusion_common::{DataFusionError, Result, exec_datafusion_err, exec_err};
use lru::LruCache;
use weir_dataflow::types::LogicalType;

use super::call::{Call, Formatted, Numbers, numbers, texts, try_numbers, try_texts};
use super::function::Function;
use super::params::{Argument, Param, Returns};
use super::parsed::Parsed;
use super::string::is_string;
use super::temporal::try_points;
use crate::cast::temporal::points;
use crate::coerce::types::STRING;
use crate::column::converted;
use crate::error::shortened;
use crate::value::calendar::{self, NANOS_PER_DAY, Point};
use crate::value::iso;
use crate::value::pattern::{DEFAULT, Dialect, Pattern};
use crate::value::pattern_read::{Reading, Unreadable};
use crate::value::pattern_rule::{PatternError, Usage};
use crate::value::zone::Zone;

use LogicalType as T;

const FORMAT: &[Param] = &[Param::Temporal, Param::Text];
const ONE_OR_TWO: &[Param] = &[Param::Text, Param::Text];
const UNIX: &[Param] = &[Param::BigInt, Param::Text, Param::Text];
const THREE: &[Param] = &[Param::Text, Param::Text, Param::Text];
const READ: Usage = Usage::Read(Dialect::Formatter);
const READ_START: Usage = Usage::Read(Dialect::Simple);

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new("DATE_FORMAT", FORMAT, STRING, date_format).parsing(&[1]),
        Function::new("TO_DATE", ONE_OR_TWO, T::Date, to_date)
            .optional(1)
            .parsing(&[1]),
        Function::new("TO_TIMESTAMP", ONE_OR_TWO, T::Timestamp(3), to_timestamp)
            .optional(1)
            .parsing(&[1]),
        Function::new("__read_timestamp", ONE_OR_TWO, T::Timestamp(3), |call| {
            let text = call.text(0)?;
            let pattern = compile(call.literal(1)?, READ_START)?;
            let pattern = for_call(pattern, call.reads_iso);
            try_points(call, |row| {
                Some(Ok(read_start(text.get(row)?, &pattern)?.point))
            })
        }),
        Function::new(
            "TO_TIMESTAMP_LTZ",
            &[Param::TextOrNumeric, Param::Any, Param::Text],
            Returns::Rule(ltz_result),
            to_timestamp_ltz,
        )
        .optional(2)
        .parsing(&[1, 2])
        .fallible(),
        // The third argument is the session time zone.
        Function::new("FROM_UNIXTIME", UNIX, STRING, from_unixtime)
            .optional(2)
            .parsing(&[1, 2]),
        Function::new("UNIX_TIMESTAMP", THREE, T::BigInt, unix_timestamp)
            .optional(3)
            .parsing(&[1, 2]),
        Function::new("CONVERT_TZ", THREE, STRING, convert_tz).parsing(&[1, 2]),
    ]
}

const CACHED: NonZeroUsize = match NonZeroUsize::new(64) {
    Some(size) => size,
    None => NonZeroUsize::MIN,
};

thread_local! {
    static PATTERNS: RefCell<LruCache<String, (Usage, Rc<Pattern>)>> =
        RefCell::new(LruCache::new(CACHED));
}

/// The compiled pattern; kept for later calls on this thread.
fn compile(source: &str, usage: Usage) -> Result<Rc<Pattern>> {
    PATTERNS.with_borrow_mut(|patterns| {
        if let Some((_, known)) = patterns.get(source).filter(|known| known.0 == usage) {
            return Ok(Rc::clone(known));
        }
        let compiled = Pattern::parse(source, usage).map_err(|error| invalid(source, &error))?;
        let compiled = Rc::new(compiled);
        patterns.put(source.to_owned(), (usage, Rc::clone(&compiled)));
        Ok(compiled)
    })
}

fn invalid(source: &str, error: &PatternError) -> DataFusionError {
    exec_datafusion_err!("invalid date pattern '{}': {error}", shortened(source))
}

/// The second argument. The planner refuses an ambiguous constant, by a dry run or by folding the call, so one that is applied to a
/// column is from the plan of an earlier release, and keeps its meaning.
fn patterns(call: &Call, usage: Usage) -> Result<Parsed<'_, Rc<Pattern>>> {
    let sources = call.optional_text(1)?;
    let (_, is_folded) = call.raw(0)?;
    let is_planned = sources.is_some_and(|text| text.constant) && !is_folded && !call.is_dry_run;
    let reads_iso = call.reads_iso || matches!(usage, Usage::Write(_));
    Parsed::text_or(sources, DEFAULT, move |source| {
        let pattern = compile(source, usage)?;
        if let Some(error) = pattern.ambiguity.as_ref().filter(|_| !is_planned) {
            return Err(invalid(source, error));
        }
        Ok(for_call(pattern, reads_iso))
    })
}

/// The pattern with the reading of a call's plan.
fn for_call(mut pattern: Rc<Pattern>, reads_iso: bool) -> Rc<Pattern> {
    if !reads_iso {
        Rc::make_mut(&mut pattern).reads_iso = false;
    }
    pattern
}

/// UTC if the argument is missing.
fn zones(call: &Call, index: usize) -> Result<Parsed<'_, Zone>> {
    Parsed::text_or(call.optional_text(index)?, "UTC", |name| {
        Zone::parse_abbreviated(name).ok_or_else(|| {
            exec_datafusion_err!(
                "unknown time zone '{}'; use a name such as 'Europe/Berlin', or an offset such as \
                 '+02:00'",
                shortened(name)
            )
        })
    })
}

fn date_format(call: &Call) -> Result<ArrayRef> {
    let patterns = patterns(call, Usage::Write(Dialect::Formatter))?;
    let (array, constant) = call.raw(0)?;
    if let (Parsed::Constant(Some(pattern)), DataType::Timestamp(TimeUnit::Millisecond, _), false) =
        (&patterns, array.data_type(), constant)
        && let Some(granule) = pattern.granule().map(|nanos| nanos / 1_000_000)
        && granule > 0
    {
        return format_granules(call, pattern, granule);
    }
    let array = call.array(0)?;
    let read = points(array.as_ref())?;
    try_texts(call.rows, |row, out| {
        let point = read(row)?;
        patterns.with(row, |pattern| {
            pattern.write(&mut Formatted(out), point);
            Some(Ok(()))
        })
    })
}

/// Neighbours in a stream mostly lie within one day or minute, so the last text is often the next one.
fn format_granules(call: &Call, pattern: &Pattern, granule: i64) -> Result<ArrayRef> {
    let millis = call.primitive::<TimestampMillisecondType>(0)?;
    let mut last = 0..0;
    let mut text = String::new();
    texts(call.rows, |row, out| {
        let value = millis.get(row)?;
        if !last.contains(&value) {
            text.clear();
            pattern.write(&mut text, Point::from_units(value, 1000));
            let into = value.rem_euclid(granule);
            last = value.saturating_sub(into)..value.saturating_add(granule - into);
        }
        out.extend_from_slice(text.as_bytes());
        Some(())
    })
}

/// By the pattern, if the call has one. A text that does not follow it may have the default form.
fn read_text(call: &Call, text: &str, pattern: &Pattern) -> Option<Reading> {
    match (call.len() > 1).then(|| pattern.read(text)) {
        Some(Ok(reading)) => Some(reading),
        Some(Err(Unreadable::Impossible)) => None,
        _ => iso::read_if(pattern.is_default && pattern.reads_iso, text.trim()),
    }
}

/// Reads the start of a text. In place of the default pattern, it may follow ISO 8601.
fn read_start(text: &str, pattern: &Pattern) -> Option<Reading> {
    let may_be_iso = || pattern.is_default && pattern.reads_iso && text.contains(':');
    let reading = pattern.read_start(text);
    reading.or_else(|| may_be_iso().then(|| iso::read_if(true, text.trim()))?)
}

/// The day as it is written, whatever offset the text has. For the plan of an earlier release, it is that in UTC.
fn to_date(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let patterns = patterns(call, READ_START)?;
    try_numbers::<Date32Type>(call.rows, |row| {
        let text = text.get(row)?;
        patterns.with(row, |pattern| {
            let day = if call.len() == 1 {
                let date = calendar::parse_date(text.trim().split(' ').next()?);
                iso::day_if(call.reads_iso, text.trim(), date)?
            } else {
                let reading = read_start(text, pattern)?;
                let is_in_utc = |_: &i64| !call.reads_iso && pattern.has_offset();
                let offset = reading.offset.filter(is_in_utc);
                reading.point.minus(offset.unwrap_or(0)).day
            };
            i32::try_from(day).ok().map(Ok)
        })
    })
}

/// The time as it is written, whatever offset the text has.
fn to_timestamp(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let patterns = patterns(call, READ)?;
    try_points(call, |row| {
        let text = text.get(row)?;
        patterns.with(row, |pattern| {
            Some(Ok(read_text(call, text, pattern)?.point))
        })
    })
}

/// Both from numbers of seconds (precision 0) and of milliseconds (3), and from texts: TIMESTAMP_LTZ(3). A pattern that ends with more digits of a
/// second gives more.
fn ltz_result(arguments: &[Argument]) -> Result<LogicalType> {
    let given = &arguments[0].logical_type;
    if matches!(given, T::Char(_) | T::VarChar(_)) {
        let pattern = arguments.get(1).and_then(Argument::text).unwrap_or("");
        return Ok(T::TimestampLtz(ltz_precision(pattern)));
    }
    let precision = arguments.get(1).and_then(Argument::integer).unwrap_or(3);
    Ok(T::TimestampLtz(precision.clamp(3, 9) as u8))
}

fn ltz_precision(pattern: &str) -> u8 {
    let digits = pattern.len() - pattern.trim_end_matches('S').len();
    digits.clamp(3, 9) as u8
}

fn to_timestamp_ltz(call: &Call) -> Result<ArrayRef> {
    if is_string(call.data_type(0)?) {
        return text_to_ltz(call);
    }
    let units = unit_nanos(call)?;
    let epochs = epochs(call.array(0)?)?;
    let years = calendar::days(0, 1, 1)..calendar::days(10_000, 1, 1);
    try_points(call, |row| {
        units.with(row, |unit| {
            let point = epochs(row, *unit)?.filter(|point| years.contains(&point.day));
            // A count with a fraction can be finer than the type.
            let point = point.map(|point| match unit {
                1..1_000_000 => Point::new(point.day, point.nanos - point.nanos % unit),
                _ => point,
            });
            Some(point.ok_or_else(|| {
                exec_datafusion_err!(
                    "the time is not in the years 0 to 9999; the precision must be 0 for seconds, \
                     3 for milliseconds and 6 for microseconds"
                )
            }))
        })
    })
}

/// The nanoseconds of the unit that the precision in the second argument names.
fn unit_nanos(call: &Call) -> Result<Parsed<'_, i64>> {
    if call.len() == 1 {
        return Ok(Parsed::Constant(Some(1_000_000)));
    }
    let (precisions, constant) = call.raw(1)?;
    if !precisions.data_type().is_numeric() && !precisions.data_type().is_null() {
        return exec_err!("TO_TIMESTAMP_LTZ of a number takes a precision, not a pattern");
    }
    let precisions = cast(precisions, &DataType::Int64)?;
    Parsed::new(constant, move |row| {
        let array = precisions.as_primitive::<Int64Type>();
        Some(match (Numbers { array, constant }).get(row)? {
            digits @ 0..=9 => Ok(10i64.pow(9 - digits as u32)),
            other => exec_err!("TO_TIMESTAMP_LTZ takes a precision from 0 to 9, not {other}"),
        })
    })
}

/// Reads a row as a count of units, each of so many nanoseconds. `Some(None)` if that is no point.
type Epochs = Box<dyn Fn(usize, i64) -> Option<Option<Point>>>;

fn epochs(counts: ArrayRef) -> Result<Epochs> {
    fn point(nanos: i128) -> Option<Point> {
        Some(Point {
            day: nanos.div_euclid(NANOS_PER_DAY.into()).try_into().ok()?,
            nanos: nanos.rem_euclid(NANOS_PER_DAY.into()) as i64,
        })
    }
    Ok(match *counts.data_type() {
        DataType::Float32 | DataType::Float64 => {
            let counts = converted::<Float64Type>(&counts)?;
            Box::new(move |row, unit| {
                let count = counts.is_valid(row).then(|| counts.value(row))?;
                // Digits below a microsecond are only the error of the binary fraction.
                let micros = (count.fract() * unit as f64 / 1000.0).round() as i128;
                let nanos = (count as i128).saturating_mul(unit.into());
                Some(point(nanos.saturating_add(micros * 1000)).filter(|_| count.is_finite()))
            })
        }
        DataType::Decimal128(_, scale) => {
            let counts = counts.as_primitive::<Decimal128Type>().clone();
            let one = 10i128.pow(scale.unsigned_abs().into());
            Box::new(move |row, unit| {
                let count = counts.is_valid(row).then(|| counts.value(row))?;
                let unit = i128::from(unit);
                Some(if one >= unit {
                    point(count.div_euclid(one / unit))
                } else {
                    count.checked_mul(unit / one).and_then(point)
                })
            })
        }
        _ => {
            let counts = converted::<Int64Type>(&counts)?;
            Box::new(move |row, unit| {
                let count = counts.is_valid(row).then(|| counts.value(row))?;
                Some(Some(Point::from_units(count, 1_000_000_000 / unit)))
            })
        }
    })
}

/// TO_TIMESTAMP_LTZ(text[, pattern[, zone]])
fn text_to_ltz(call: &Call) -> Result<ArrayRef> {
    if call.len() > 1 && !is_string(call.data_type(1)?) {
        return exec_err!(
            "TO_TIMESTAMP_LTZ of a string takes a pattern; CAST a Unix time to BIGINT"
        );
    }
    let text = call.text(0)?;
    let patterns = patterns(call, READ)?;
    let zones = zones(call, 2)?;
    // The type has the digits of a constant pattern, and a text of the default form can have more.
    let digits = call.optional_text(1)?.and_then(|pattern| pattern.literal());
    let digits = ltz_precision(digits.unwrap_or(""));
    try_points(call, |row| {
        let text = text.get(row)?;
        zones.with(row, |zone| {
            patterns.with(row, |pattern| {
                let reading = read_text(call, text, pattern)?;
                let instant = reading.instant(*zone, zone.instant(reading.point));
                Some(Ok(instant.truncated(digits)))
            })
        })
    })
}

fn from_unixtime(call: &Call) -> Result<ArrayRef> {
    let seconds = call.primitive::<Int64Type>(0)?;
    let patterns = patterns(call, Usage::Write(Dialect::Simple))?;
    let zones = zones(call, 2)?;
    try_texts(call.rows, |row, out| {
        let utc = Point::from_units(seconds.get(row)?, 1);
        zones.with(row, |zone| {
            patterns.with(row, |pattern| {
                pattern.write_zoned(&mut Formatted(out), utc, *zone);
                Some(Ok(()))
            })
        })
    })
}

/// The instant that the start of a text names. Without an offset, it is a local time of the zone.
fn read_instant(text: &str, pattern: &Pattern, zone: Zone) -> Option<Point> {
    let reading = read_start(text, pattern)?;
    Some(reading.instant(zone, zone.later_instant(reading.point)))
}

/// The time now without arguments.
fn unix_timestamp(call: &Call) -> Result<ArrayRef> {
    if call.len() == 0 {
        let seconds = super::clock::now_ms().div_euclid(1000);
        return numbers::<Int64Type>(call.rows, |_| Some(seconds));
    }
    let text = call.text(0)?;
    let patterns = patterns(call, READ_START)?;
    let zones = zones(call, 2)?;
    try_numbers::<Int64Type>(call.rows, |row| {
        let text = text.get(row)?;
        zones.with(row, |zone| {
            patterns.with(row, |pattern| {
                read_instant(text, pattern, *zone)?.to_units(1).map(Ok)
            })
        })
    })
}

/// A text of one zone's local time as the text of another's.
fn convert_tz(call: &Call) -> Result<ArrayRef> {
    let (text, sources, targets) = (call.text(0)?, zones(call, 1)?, zones(call, 2)?);
    let pattern = for_call(compile(DEFAULT, READ_START)?, call.reads_iso);
    try_texts(call.rows, |row, out| {
        let text = text.get(row)?;
        sources.with(row, |from| {
            targets.with(row, |to| {
                to.local(read_instant(text, &pattern, *from)?)
                    .write(&mut Formatted(out), 0);
                Some(Ok(()))
            })
        })
    })
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::coerce::types::STRING;
    use crate::testing::*;

    #[test]
    fn only_a_stored_plan_runs_with_an_ambiguous_pattern() {
        let arguments = args![ts("2025-12-30 00:00:00"), lit("yyyy-ww")];
        let operands = [0, 1].map(|index| operand(&arguments, index, true));
        let stored = crate::functions::lookup("DATE_FORMAT")
            .unwrap()
            .call(operands.into());
        assert_eq!(run_unchecked(stored, &arguments).unwrap().0, "2025-01");
        check(vec![
            ("DATE_FORMAT", arguments, "ERROR"),
            (
                "DATE_FORMAT",
                args![ts("2025-12-30 00:00:00"), "yyyy-ww"],
                "ERROR",
            ),
        ]);
    }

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
            ("TO_DATE", args!["2018-03-14T01:02:03"], "2018-03-14"),
            ("TO_DATE", args!["18-03-14"], "NULL"),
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
            ("TO_TIMESTAMP", args!["30.02.2018", "dd.MM.yyyy"], "NULL"),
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
                "ERROR",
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
                "ERROR",
            ),
            ("TO_TIMESTAMP_LTZ", args![f64::NAN, 0], "ERROR"),
            (
                "TO_TIMESTAMP_LTZ",
                args!["2018-03-14T01:02+01:00"],
                "2018-03-14 00:02:00.000",
            ),
            ("UNIX_TIMESTAMP", args!["1970-01-01T01:00:05+01:00"], "5"),
            (
                "TO_TIMESTAMP_LTZ",
                args![1.001, 0],
                "1970-01-01 00:00:01.001",
            ),
            (
                "TO_TIMESTAMP_LTZ",
                args![dec("-1.5", 2, 1), 0],
                "1969-12-31 23:59:58.500",
            ),
            (
                "TO_TIMESTAMP_LTZ",
                args!["2026-01-01", "yyyy-MM-dd", "Mars"],
                "ERROR",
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
            ("UNIX_TIMESTAMP", args!["x"], "NULL"),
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
                args!["2023-02-28 1:00:00.5", "UTC", "+08:00"],
                "2023-02-28 09:00:00",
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
