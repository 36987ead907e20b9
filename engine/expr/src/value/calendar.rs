//! The proleptic Gregorian calendar: days, fields and default texts of dates, times and timestamps. No time zones here.

use std::fmt::Write;

use weir_common::calendar::checked_days;
pub(crate) use weir_common::calendar::{civil, days, days_in_month};

use super::digits;

pub(crate) const MILLIS_PER_DAY: i64 = 86_400_000;
pub(crate) const NANOS_PER_DAY: i64 = MILLIS_PER_DAY * 1_000_000;

/// The day `months` later; beyond the end of a month it is the month's last day.
pub(crate) fn add_months(day: i64, months: i64) -> i64 {
    let (year, month, of_month) = civil(day);
    let total = year * 12 + i64::from(month) - 1 + months;
    let (year, month) = (total.div_euclid(12), total.rem_euclid(12) as u32 + 1);
    days(year, month, of_month.min(days_in_month(year, month)))
}

/// 1 (Monday) to 7 (Sunday).
pub(crate) fn iso_weekday(day: i64) -> u32 {
    (day + 3).rem_euclid(7) as u32 + 1
}

pub(crate) fn day_of_year(day: i64) -> u32 {
    let (year, _, _) = civil(day);
    (day - days(year, 1, 1)) as u32 + 1
}

/// ISO year and week.
pub(crate) fn iso_week(day: i64) -> (i64, u32) {
    let thursday = day - i64::from(iso_weekday(day)) + 4;
    let (year, _, _) = civil(thursday);
    (year, ((thursday - days(year, 1, 1)) / 7) as u32 + 1)
}

/// Year and week as the United States count them: weeks start on Sunday, and the first has January 1.
pub(crate) fn us_week(day: i64) -> (i64, u32) {
    let sunday = |day: i64| day - i64::from(iso_weekday(day) % 7);
    let (year, _, _) = civil(sunday(day) + 6);
    let first = sunday(days(year, 1, 1));
    (year, ((sunday(day) - first) / 7) as u32 + 1)
}

/// "2024-02-29"; years have at least four digits.
pub(crate) fn write_date(out: &mut impl Write, day: i64) {
    let (year, month, of_month) = civil(day);
    if (0..=9999).contains(&year) {
        digits::write(out, year, 4);
    } else {
        let _ = write!(out, "{year:+05}");
    }
    for field in [month, of_month] {
        let _ = out.write_char('-');
        digits::write(out, field.into(), 2);
    }
}

/// A TIME as Flink writes it: at most `precision` digits of the second's fraction, at least one if there may be any, and no zeros behind.
pub(crate) fn write_short_time(out: &mut impl Write, nanos: i64, precision: u8) {
    let mut least = precision.min(9);
    while least > 1 && nanos % 10i64.pow(10 - u32::from(least)) == 0 {
        least -= 1;
    }
    write_time(out, nanos, least);
}

/// "12:34:56" with `precision` digits of the second's fraction; the time is nanoseconds of the day.
pub(crate) fn write_time(out: &mut impl Write, nanos: i64, precision: u8) {
    let seconds = nanos / 1_000_000_000;
    digits::write(out, seconds / 3600, 2);
    for field in [seconds / 60 % 60, seconds % 60] {
        let _ = out.write_char(':');
        digits::write(out, field, 2);
    }
    if precision > 0 {
        let _ = out.write_char('.');
        write_fraction(out, nanos, precision.into());
    }
}

/// The first digits of the second's fraction, at most nine.
pub(super) fn write_fraction(out: &mut impl Write, nanos: i64, digits: usize) {
    let fraction = nanos % 1_000_000_000 / digit_nanos(digits);
    digits::write(out, fraction, digits.min(9));
}

/// The nanoseconds that the last of so many digits of a second's fraction stands for.
#[inline]
pub(super) fn digit_nanos(digits: usize) -> i64 {
    const NANOS: [i64; 10] = [
        1_000_000_000,
        100_000_000,
        10_000_000,
        1_000_000,
        100_000,
        10_000,
        1000,
        100,
        10,
        1,
    ];
    NANOS[digits.min(9)]
}

/// A point in local time: a day and the nanoseconds in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Point {
    pub day: i64,
    pub nanos: i64,
}

impl Point {
    #[inline]
    pub const fn new(day: i64, nanos: i64) -> Self {
        Self { day, nanos }
    }

    /// With the whole days in `nanos` added to `day`.
    #[inline]
    pub const fn carrying(day: i64, nanos: i64) -> Self {
        Self::new(day + nanos / NANOS_PER_DAY, nanos % NANOS_PER_DAY)
    }
    /// From a count of units since the epoch, `per_second` of them in a second.
    #[inline]
    pub fn from_units(value: i64, per_second: i64) -> Self {
        let per_day = 86_400 * per_second;
        Self {
            day: value.div_euclid(per_day),
            nanos: value.rem_euclid(per_day) * (1_000_000_000 / per_second),
        }
    }

    /// To a count of units; what is finer is cut off. `None` if it does not fit.
    #[inline]
    pub fn to_units(self, per_second: i64) -> Option<i64> {
        self.day
            .checked_mul(86_400 * per_second)?
            .checked_add(self.nanos / (1_000_000_000 / per_second))
    }

    /// Milliseconds since the epoch.
    pub fn millis(self) -> i64 {
        self.day
            .saturating_mul(MILLIS_PER_DAY)
            .saturating_add(self.nanos / 1_000_000)
    }

    /// The point so many milliseconds earlier.
    pub fn minus(self, millis: i64) -> Self {
        let per_day = MILLIS_PER_DAY * 1_000_000;
        let nanos = self.nanos - millis * 1_000_000;
        Self {
            day: self.day + nanos.div_euclid(per_day),
            nanos: nanos.rem_euclid(per_day),
        }
    }

    /// "2024-02-29 12:34:56.789"
    pub fn write(self, out: &mut impl Write, precision: u8) {
        write_date(out, self.day);
        let _ = out.write_char(' ');
        write_time(out, self.nanos, precision);
    }

    /// Cuts the fraction of the second off behind `precision` digits.
    #[inline]
    pub fn truncated(self, precision: u8) -> Self {
        let unit = digit_nanos(precision.into());
        Self {
            day: self.day,
            nanos: self.nanos - self.nanos % unit,
        }
    }
}

/// Reads "2024-2-29"; a valid day of the calendar only.
pub(crate) fn parse_date(text: &str) -> Option<i64> {
    let mut reader = Digits::new(text);
    let year = reader.year(1)?;
    // What is missing behind the year is 1.
    let (mut month, mut day) = (1, 1);
    if reader.take(b'-') {
        month = reader.number(1, 2)? as u32;
        if reader.take(b'-') {
            day = reader.number(1, 2)? as u32;
        }
    }
    checked_days(year, month, day).filter(|_| reader.rest.is_empty())
}

/// Reads "12:34:56.789", also with the seconds or the minutes missing; nanoseconds of the day.
pub(crate) fn parse_time(text: &str) -> Option<i64> {
    let nanos = Digits::new(text).time(false)?;
    (nanos < NANOS_PER_DAY).then_some(nanos)
}

/// Reads a date, or a date, a blank and a time, each with all its parts: "2024-2-9 1:02:03.4". 24:00:00 is the start of the next day.
pub(crate) fn parse_timestamp(text: &str) -> Option<Point> {
    let mut reader = Digits::new(text);
    let year = reader.year(4)?;
    let (month, day) = (reader.field(b'-')? as u32, reader.field(b'-')? as u32);
    let nanos = if reader.take(b' ') {
        reader.time(true)?
    } else {
        0
    };
    let day = checked_days(year, month, day).filter(|_| reader.rest.is_empty())?;
    Some(Point::carrying(day, nanos))
}

struct Digits<'a> {
    rest: &'a [u8],
}

impl<'a> Digits<'a> {
    fn new(text: &'a str) -> Self {
        let rest = text.as_bytes();
        Self { rest }
    }

    #[inline]
    fn take(&mut self, byte: u8) -> bool {
        let found = self.rest.first() == Some(&byte);
        if found {
            self.rest = &self.rest[1..];
        }
        found
    }

    #[inline]
    fn number(&mut self, least: usize, most: usize) -> Option<i64> {
        let (mut value, mut length) = (0, 0);
        while length < most
            && let [digit @ b'0'..=b'9', rest @ ..] = self.rest
        {
            value = value * 10 + i64::from(digit - b'0');
            (self.rest, length) = (rest, length + 1);
        }
        (length >= least).then_some(value)
    }

    /// Up to four digits, or a year of a whole date as [`write_date`] spells it outside that range.
    #[inline]
    fn year(&mut self, least: usize) -> Option<i64> {
        let (sign, least) = match self.rest {
            [b'+', ..] => (1, 5),
            [b'-', ..] => (-1, 4),
            _ => return self.number(least, 4),
        };
        self.rest = &self.rest[1..];
        let year = sign * self.number(least, 5)?;
        (self.rest.len() >= "-01-01".len()).then_some(year)
    }

    /// A separator and one or two digits.
    #[inline]
    fn field(&mut self, separator: u8) -> Option<i64> {
        self.take(separator).then(|| self.number(1, 2))?
    }

    /// The rest of the text as nanoseconds of the day, up to "24:00:00".
    fn time(&mut self, needs_seconds: bool) -> Option<i64> {
        let hour = self.number(1, 2)?;
        let mut field = || match self.rest {
            [] if !needs_seconds => Some(0),
            _ => self.field(b':'),
        };
        let (minute, second) = (field()?, field()?);
        let fraction = if self.take(b'.') { self.fraction()? } else { 0 };
        let nanos = (hour * 3600 + minute * 60 + second) * 1_000_000_000 + fraction;
        let valid = minute < 60 && second < 60 && nanos <= NANOS_PER_DAY;
        (valid && self.rest.is_empty()).then_some(nanos)
    }

    /// Digits behind the point as nanoseconds; more than nine are cut off.
    fn fraction(&mut self) -> Option<i64> {
        let digits = self.rest.len();
        let nanos = self.number(1, 9)? * digit_nanos(digits);
        let excess = std::mem::take(&mut self.rest);
        excess.iter().all(u8::is_ascii_digit).then_some(nanos)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono::{Datelike, NaiveDate};

    #[test]
    fn agrees_with_chrono() {
        let epoch = NaiveDate::from_ymd_opt(1970, 1, 1).unwrap();
        for day in (-800_000..800_000).step_by(37) {
            let date = epoch + chrono::Duration::days(day);
            let expected = (i64::from(date.year()), date.month(), date.day());
            assert_eq!(civil(day), expected);
            assert_eq!(days(expected.0, expected.1, expected.2), day);
            assert_eq!(iso_weekday(day), date.weekday().number_from_monday());
            assert_eq!(day_of_year(day), date.ordinal());
            let week = date.iso_week();
            assert_eq!(iso_week(day), (i64::from(week.year()), week.week()));
        }
    }

    #[test]
    fn months_end_where_they_end() {
        let jan31 = days(2024, 1, 31);
        assert_eq!(civil(add_months(jan31, 1)), (2024, 2, 29));
        assert_eq!(civil(add_months(jan31, -11)), (2023, 2, 28));
        assert_eq!(civil(add_months(jan31, 12)), (2025, 1, 31));
    }

    #[test]
    fn reads_and_writes() {
        let point = parse_timestamp("2024-02-29 12:34:56.789").unwrap();
        let mut out = String::new();
        point.write(&mut out, 3);
        assert_eq!(out, "2024-02-29 12:34:56.789");
        let before = Point::from_units(-1, 1000);
        let mut out = String::new();
        before.write(&mut out, 6);
        assert_eq!(out, "1969-12-31 23:59:59.999000");
        assert_eq!(parse_date("2023-02-29"), None);
        assert_eq!(parse_date("2023-1-2"), Some(days(2023, 1, 2)));
        assert_eq!(parse_date("2023-01-02x"), None);
        assert_eq!(parse_time("25:00:00"), None);
        assert_eq!(
            parse_timestamp("2024-1-1 1:02:00"),
            Some(Point {
                day: days(2024, 1, 1),
                nanos: 3_720_000_000_000,
            })
        );
        assert_eq!(parse_timestamp("2023-02-29"), None);
        for text in ["2024-01-01T01:02:03", "2024-01-01 01:02", "2024-01-32"] {
            assert_eq!(parse_timestamp(text), None, "{text}");
        }
        assert_eq!(parse_timestamp("x"), None);
        assert_eq!(parse_timestamp("2024-01"), None);
        assert_eq!(parse_date("2024"), Some(days(2024, 1, 1)));
    }
}
