//! Reading texts by a pattern, in the two ways of Java that Flink's functions have.

use weir_common::clock::Clock;

use super::calendar::{self, MILLIS_PER_DAY, NANOS_PER_DAY, Point};
use super::pattern::{Dialect, Item, MONTHS, Pattern, WEEKDAYS};
use super::pattern_date::DateFields;
use super::zone::Zone;
use super::zone_names::{self, short_name};

impl Dialect {
    /// Whether a text is that name; `SimpleDateFormat` takes it in any case.
    fn is(self, text: &str, name: &str) -> bool {
        text == name || (self == Self::Simple && text.eq_ignore_ascii_case(name))
    }
}

/// What a text says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reading {
    pub point: Point,
    /// How far its clocks are ahead of UTC, in milliseconds, if it says so.
    pub offset: Option<i64>,
    /// The name that gave the offset. Several zones may use it.
    zone_name: Option<&'static str>,
}

impl Reading {
    /// The reading of a text that names its zone.
    pub(super) fn in_zone(point: Point, zone: Zone) -> Self {
        Self {
            offset: Some(point.millis() - zone.instant(point).millis()),
            ..point.into()
        }
    }

    /// The instant by the text's own offset. Without one it is `local`, the instant in `zone`.
    pub fn instant(self, zone: Zone, local: Point) -> Point {
        // A name such as CST means `zone` if that uses it.
        let is_local = |name: &str| name == short_name(zone, local.millis());
        match self.offset {
            Some(offset) if !self.zone_name.is_some_and(is_local) => self.point.minus(offset),
            _ => local,
        }
    }
}

impl From<Point> for Reading {
    fn from(point: Point) -> Self {
        Self {
            point,
            offset: None,
            zone_name: None,
        }
    }
}

/// Why a text is not a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unreadable {
    /// It does not follow the pattern. Flink then tries the default format.
    Mismatch,
    /// It follows the pattern, but names a day or a time that does not exist.
    Impossible,
}

impl Pattern {
    /// Reads a text as `DateTimeFormatter` does (TO_TIMESTAMP): all of it, each number with as many digits as it has letters. What the pattern
    /// does not have is 1970-01-01 00:00:00.
    pub fn read(&self, text: &str) -> Result<Reading, Unreadable> {
        if let Some(point) = self.fixed.as_ref().and_then(|layout| layout.read(text)) {
            return Ok(point.into());
        }
        let mut fields = Fields::new(Dialect::Formatter, self.reads_iso);
        if fields.take_all(&self.items, text) != Some("") {
            return Err(Unreadable::Mismatch);
        }
        fields.resolve().ok_or(Unreadable::Impossible)
    }

    /// Reads a text as `SimpleDateFormat` does (TO_DATE, UNIX_TIMESTAMP): numbers end where their digits do, and the text may go on.
    pub fn read_start(&self, text: &str) -> Option<Reading> {
        let fixed = self.fixed.as_ref();
        if let Some(point) = fixed.and_then(|layout| layout.read_start(text)) {
            return Some(point.into());
        }
        let mut fields = Fields::new(Dialect::Simple, self.reads_iso);
        let rest = fields.take_all(&self.items, text)?;
        if fields.minute.is_some() {
            fields.take_rest_of_time(rest);
        }
        fields.resolve()
    }
}

#[derive(Debug, Clone, Default)]
struct Fields {
    dialect: Dialect,
    reads_iso: bool,
    date: DateFields,
    hour: Option<i64>,
    /// The hour at which it begins: 0 (AM) or 12 (PM).
    half_day: Option<i64>,
    hour_of_half: Option<i64>,
    minute: Option<i64>,
    second: Option<i64>,
    nanos: i64,
    offset: Option<i64>,
    zone_name: Option<&'static str>,
    /// A zone such as Europe/Berlin, whose offset depends on the time.
    region: Option<Zone>,
}

impl Fields {
    fn new(dialect: Dialect, reads_iso: bool) -> Self {
        Self {
            dialect,
            reads_iso,
            ..Self::default()
        }
    }

    /// Reads the items in order; returns what is behind them.
    fn take_all<'t>(&mut self, items: &[Item], text: &'t str) -> Option<&'t str> {
        let mut rest = text;
        for (index, item) in items.iter().enumerate() {
            rest = match item {
                Item::Literal(literal) => rest.strip_prefix(literal.as_str())?,
                Item::Field(letter, count) => {
                    let touched = items.get(index + 1).is_some_and(is_number);
                    self.take(*letter, *count, touched, rest)?
                }
                Item::Optional(part) => {
                    let before = self.clone();
                    self.take_all(part, rest).unwrap_or_else(|| {
                        *self = before;
                        rest
                    })
                }
            };
        }
        Some(rest)
    }

    /// Reads what changes the meaning of a time although the pattern ends before it: the fraction
    /// of its second, AM or PM, and a zone.
    fn take_rest_of_time(&mut self, mut rest: &str) {
        if self.second.is_some()
            && let Some(fraction) = rest.strip_prefix(['.', ','])
        {
            rest = self.take('S', 1, false, fraction).unwrap_or(fraction);
        }
        let skipped = |c: char| c.is_ascii_digit() || matches!(c, ':' | '.' | ' ');
        rest = rest.trim_start_matches(skipped);
        if !rest.chars().nth(2).is_some_and(char::is_alphabetic) {
            rest = self.take('a', 1, false, rest).unwrap_or(rest).trim_start();
        }
        if self.offset.is_none() && self.region.is_none() {
            let word = rest.split(' ').next().unwrap_or(rest);
            let word = word.trim_matches(['[', ']']);
            if word.contains(['/', '+', '-'])
                && let Some(zone) = Zone::parse(word)
            {
                self.region = Some(zone);
                return;
            }
            let found = offset('X', 1, rest).or_else(|| self.named_zone(rest));
            let found = found.filter(|(_, behind)| {
                !behind.starts_with(|c: char| c.is_alphanumeric() || c == ':')
            });
            self.offset = found.map(|(seconds, _)| seconds * 1000);
        }
    }

    /// Reads one field; returns what is behind it. `touched`: a number follows at once.
    fn take<'t>(
        &mut self,
        letter: char,
        count: usize,
        touched: bool,
        text: &'t str,
    ) -> Option<&'t str> {
        match letter {
            'M' | 'L' if count >= 3 => {
                let (index, rest) = self.named(&MONTHS, count, text)?;
                return self.set('M', 2, 2, index as i64 + 1).map(|()| rest);
            }
            'E' | 'e' | 'c' if letter == 'E' || count >= 3 => {
                let (index, rest) = self.named(&WEEKDAYS, count, text)?;
                self.date.weekday = Some((index as i64 + 1) % 7);
                return Some(rest);
            }
            'G' => return text.strip_prefix("AD"),
            'a' => {
                let half = text.get(..2)?;
                self.half_day = Some(match half {
                    _ if self.dialect.is(half, "AM") => 0,
                    _ if self.dialect.is(half, "PM") => 12,
                    _ => return None,
                });
                return Some(&text[2..]);
            }
            'X' | 'x' | 'Z' | 'z' => {
                let (seconds, rest) = match (letter, self.dialect) {
                    ('z', _) | ('Z', Dialect::Simple) if self.reads_iso => {
                        return self.take_zone(text);
                    }
                    ('z' | 'Z', Dialect::Simple) => {
                        offset('Z', 1, text).or_else(|| self.named_zone(text))?
                    }
                    ('z', _) => self.named_zone(text)?,
                    ('Z', _) if count == 5 && self.reads_iso => offset('X', count, text)?,
                    _ => offset(letter, count, text)?,
                };
                self.offset = Some(seconds * 1000);
                return Some(rest);
            }
            _ => {}
        }
        let text = match self.dialect {
            Dialect::Formatter => text,
            Dialect::Simple => text.trim_start_matches([' ', '\t']),
        };
        let (least, most) = self.width(letter, count, touched);
        let digits = text.bytes().take(most);
        let digits = digits.take_while(u8::is_ascii_digit).count();
        if digits < least {
            return None;
        }
        let value: i64 = text[..digits].parse().ok()?;
        self.set(letter, count, digits, value)?;
        Some(&text[digits..])
    }

    /// Reads a region, an abbreviation, `Z` or an offset.
    fn take_zone<'t>(&mut self, text: &'t str) -> Option<&'t str> {
        let is_of_name = |next: char| next.is_ascii_alphanumeric() || "/_+-".contains(next);
        let (word, rest) = text.split_at(text.find(|next| !is_of_name(next)).unwrap_or(text.len()));
        if word.contains('/')
            && let Some(region) = Zone::parse(word)
        {
            self.region = Some(region);
            return Some(rest);
        }
        let (seconds, rest) = self.named_zone(text).or_else(|| offset('X', 1, text))?;
        self.offset = Some(seconds * 1000);
        Some(rest)
    }

    fn named_zone<'t>(&mut self, text: &'t str) -> Option<(i64, &'t str)> {
        zone(text).or_else(|| {
            let (name, seconds, rest) = zone_names::read(text)?;
            self.zone_name = Some(name);
            Some((seconds, rest))
        })
    }

    /// The name at the start of the text and what is behind it. `SimpleDateFormat` takes long and short ones, however many letters there are.
    fn named<'t>(&self, names: &[&str], count: usize, text: &'t str) -> Option<(usize, &'t str)> {
        let find = |long: bool| {
            names.iter().enumerate().find_map(|(index, name)| {
                let name: &str = if long { name } else { &name[..3] };
                let (start, rest) = text.split_at_checked(name.len())?;
                self.dialect.is(start, name).then_some((index, rest))
            })
        };
        match self.dialect {
            Dialect::Formatter => find(count >= 4),
            Dialect::Simple => find(true).or_else(|| find(false)),
        }
    }

    /// The least and the most digits of a number. Numbers that touch have as many digits as letters.
    fn width(&self, letter: char, count: usize, touched: bool) -> (usize, usize) {
        match (self.dialect, letter) {
            // More digits than these could overflow the calendar's arithmetic.
            _ if touched || count > 9 => (count, count.min(9)),
            (Dialect::Simple, _) => (1, 9),
            (_, 'y' | 'u' | 'Y') if count == 2 || count >= 4 => (count, count),
            (_, 'y' | 'u' | 'Y' | 'n') => (count, 9),
            (_, 'D') => (count, 3),
            (_, 'S') => (count, count),
            _ if count == 1 => (1, 2),
            _ => (count, count),
        }
    }

    fn set(&mut self, letter: char, count: usize, digits: usize, value: i64) -> Option<()> {
        // A year lacks its century only if the pattern says so.
        let dialect = self.dialect;
        let needs_century = self.reads_iso;
        let year = || match (dialect, count, digits) {
            (Dialect::Formatter, 2, _) => Some(2000 + value),
            (Dialect::Simple, ..=2, 2) => Some(near(value)),
            (_, _, ..4) if needs_century => None,
            _ => Some(value),
        };
        let date = &mut self.date;
        let (field, value) = match (letter, self.dialect) {
            ('u', Dialect::Simple) if count < 4 => (&mut date.weekday, value % 7),
            ('y' | 'u', _) => (&mut date.year, year()?),
            ('Y', _) => (&mut date.week_year, year()?),
            ('Q' | 'q', _) => (&mut date.quarter, value),
            ('M' | 'L', _) => (&mut date.month, value),
            ('w', _) => (&mut date.week, value),
            ('W', _) => (&mut date.week_of_month, value),
            ('d', _) => (&mut date.day, value),
            ('D', _) => (&mut date.day_of_year, value),
            ('e' | 'c', _) => (&mut date.weekday, value - 1),
            ('H', _) => (&mut self.hour, value),
            ('k', _) => (&mut self.hour, if value == 24 { 0 } else { value }),
            ('h', _) => (&mut self.hour_of_half, if value == 12 { 0 } else { value }),
            ('K', _) => (&mut self.hour_of_half, value),
            ('m', _) => (&mut self.minute, value),
            ('s', _) => (&mut self.second, value),
            _ => return self.set_fraction(letter, digits, value),
        };
        let conflicts = field.replace(value).is_some_and(|before| before != value);
        (!conflicts).then_some(())
    }

    fn set_fraction(&mut self, letter: char, digits: usize, value: i64) -> Option<()> {
        self.nanos = match letter {
            'S' => value * calendar::digit_nanos(digits),
            'n' => value,
            _ => return None,
        };
        Some(())
    }

    /// `None` if AM or PM contradicts the hour.
    fn hour(&self) -> Option<i64> {
        if self.hour_of_half.is_some_and(|hour| hour > 11) {
            return None;
        }
        match (self.hour, self.hour_of_half, self.half_day) {
            (Some(hour), _, Some(half)) => (hour / 12 * 12 == half).then_some(hour),
            (Some(hour), _, None) => Some(hour),
            (None, hour, half) => Some(half.unwrap_or(0) + hour.unwrap_or(0)),
        }
    }

    /// `None` if there is no such day or time. 24:00:00 is the start of the next day.
    fn resolve(&self) -> Option<Reading> {
        let (minute, second) = (self.minute.unwrap_or(0), self.second.unwrap_or(0));
        let seconds = (self.hour()? * 60 + minute) * 60 + second;
        let nanos = seconds
            .checked_mul(1_000_000_000)?
            .checked_add(self.nanos)?;
        (minute < 60 && second < 60 && nanos <= NANOS_PER_DAY).then_some(())?;
        let point = Point::carrying(self.date.day()?, nanos);
        Some(match self.region {
            Some(region) if self.offset.is_none() => Reading::in_zone(point, region),
            _ => Reading {
                point,
                offset: self.offset,
                zone_name: self.zone_name,
            },
        })
    }
}

fn is_number(item: &Item) -> bool {
    match item {
        Item::Field('M' | 'L' | 'e' | 'c', count) => *count < 3,
        Item::Field(letter, _) => !matches!(letter, 'a' | 'E' | 'G' | 'X' | 'x' | 'Z' | 'z'),
        _ => false,
    }
}

/// A year of two digits is at most 20 years ahead.
fn near(year: i64) -> i64 {
    let (this_year, _, _) = calendar::civil(Clock::System.now_ms().div_euclid(MILLIS_PER_DAY));
    let latest = this_year + 20;
    latest - (latest - year).rem_euclid(100)
}

/// "GMT" or "UTC", also with an offset behind it ("GMT+02:00"), in seconds.
fn zone(text: &str) -> Option<(i64, &str)> {
    let utc = text.strip_prefix("GMT");
    let rest = utc.or_else(|| text.strip_prefix("UTC"))?;
    if rest.starts_with(['+', '-']) {
        offset('x', 1, rest)
    } else {
        Some((0, rest))
    }
}

/// "+02", "+0200" or "+02:00", as the letter and its count say, in seconds; X also takes a Z.
fn offset(letter: char, count: usize, text: &str) -> Option<(i64, &str)> {
    if letter == 'X'
        && let Some(rest) = text.strip_prefix('Z')
    {
        return Some((0, rest));
    }
    let sign = match text.bytes().next()? {
        b'+' => 1,
        b'-' => -1,
        _ => return None,
    };
    let two = |text: &str| -> Option<i64> {
        let digits = text.get(..2)?;
        let valid = digits.bytes().all(|byte| byte.is_ascii_digit());
        valid.then(|| digits.parse().ok()).flatten()
    };
    let hours = two(&text[1..])?;
    let rest = &text[3..];
    let with_colon = match letter {
        'Z' => count == 5,
        _ => count >= 3,
    };
    let is_short = letter != 'Z' && count == 1;
    let minutes = match rest.strip_prefix(':') {
        Some(minutes) if with_colon || is_short => minutes,
        _ if with_colon => return None,
        _ => rest,
    };
    let (minutes, rest) = match two(minutes) {
        Some(found) => (found, &minutes[2..]),
        None if is_short => (0, rest),
        None => return None,
    };
    (hours <= 18 && minutes < 60).then_some((sign * (hours * 60 + minutes) * 60, rest))
}

#[cfg(test)]
mod tests {
    use super::super::pattern_rule::Usage;
    use super::*;

    fn point(text: &str) -> Point {
        calendar::parse_timestamp(text).unwrap()
    }

    #[test]
    fn reads_as_date_time_formatter() {
        for (pattern, text, expected) in [
            ("yyyy-MM-dd", "2024-02-09", Some("2024-02-09 00:00:00")),
            (
                "yyyyMMdd HHmmss",
                "20240209 130405",
                Some("2024-02-09 13:04:05"),
            ),
            (
                "dd.MM.yyyy hh:mm a",
                "09.02.2024 01:04 PM",
                Some("2024-02-09 13:04:00"),
            ),
            ("MMM d, yyyy", "Feb 9, 2024", Some("2024-02-09 00:00:00")),
            (
                "yyyy-MM-dd'T'HH:mm:ss.SSS",
                "2024-02-09T01:02:03.450",
                Some("2024-02-09 01:02:03.45"),
            ),
            (
                "yyyy-MM-dd'T'HH:mm:ss[.SSS]XXX",
                "2024-02-09T01:02:03+02:00",
                Some("2024-02-09 01:02:03"),
            ),
            (
                "yyyy-MM-dd'T'HH:mm:ss[.SSS]X",
                "2024-02-09T01:02:03.450Z",
                Some("2024-02-09 01:02:03.45"),
            ),
            ("yyyy-MM-dd", "2023-02-30", None),
            ("yyyy-MM-dd", "2024-13-01", None),
            ("yyyy-MM-dd", "2024-2-9", None),
            (
                "EEE MMM dd HH:mm:ss zzz yyyy",
                "Fri Feb 09 13:04:05 CST 2024",
                Some("2024-02-09 13:04:05"),
            ),
            ("HH:mm z", "13:04 XYZ", None),
            ("yyyy-MM-dd", "24-02-09", None),
            ("d/M/y", "9/2/24", None),
            ("yyyy-MM-dd", "2024/02/09", None),
            ("yyyy-MM-dd", "2024-02-09x", None),
            ("d MMM yyyy", "9 feb 2024", None),
            (
                "yyyy-MM-dd HH:mm:ss",
                "2024-02-09 24:00:00",
                Some("2024-02-10 00:00:00"),
            ),
            ("yyyy-MM-dd HH:mm:ss", "2024-02-09 24:00:01", None),
            ("yyyy-MM-dd hh:mm a", "2024-02-09 13:06 PM", None),
            ("yyyy-DDD", "2023-366", None),
            ("yyyy-MM", "2024-03", Some("2024-03-01 00:00:00")),
            ("yyyy-Q", "2024-2", Some("2024-04-01 00:00:00")),
            ("YYYY-ww", "2024-10", Some("2024-03-03 00:00:00")),
            ("EEE yyyy-MM-dd", "Mon 2024-03-05", None),
            ("yyyy-MM-dd HH:mm a", "2024-02-09 01:06 PM", None),
        ] {
            let read = Pattern::compile(pattern, Usage::Read(Dialect::Formatter))
                .unwrap()
                .read(text);
            assert_eq!(
                read.ok().map(|read| read.point),
                expected.map(point),
                "{pattern} {text}"
            );
        }
    }

    #[test]
    fn reads_as_simple_date_format() {
        for (pattern, text, expected) in [
            ("yyyy-MM-dd", "2024-2-9 10:00", Some("2024-02-09 00:00:00")),
            ("yyyy-MM-dd", "2023-02-30", None),
            ("yyyy-MM-dd", "2023-14-01", None),
            ("dd/MM/yy", "31/12/99", Some("1999-12-31 00:00:00")),
            ("dd/MM/yy", "31/12/1999", Some("1999-12-31 00:00:00")),
            ("dd/MM/yy", "31/12/9", None),
            ("dd/MM/yyyy", "15/03/26", None),
            ("dd/MM/yyyy", "15/03/0026", Some("0026-03-15 00:00:00")),
            ("yyyy-MM-dd HH:mm:ss", "2024-02-09 25:00:00.5", None),
            ("yyyyMMdd", "20240209", Some("2024-02-09 00:00:00")),
            ("yyyy-MM-dd HH", "2024-02-09", None),
            ("yyyy-MM-dd HH:mm", "2024-02-09 01:06 PM", None),
            ("uuuu-MM-dd", "2024-02-09", Some("2024-02-09 00:00:00")),
            (
                "yyyy-MM-dd HH:mm:ss.SSSSSS",
                "2024-02-09 01:02:03.123456",
                Some("2024-02-09 01:02:03.123456"),
            ),
            ("d MMM yyyy", "9 february 2024", Some("2024-02-09 00:00:00")),
            ("d MMMM yyyy", "9 Feb 2024", Some("2024-02-09 00:00:00")),
        ] {
            let read = Pattern::compile(pattern, Usage::Read(Dialect::Simple))
                .unwrap()
                .read_start(text);
            let read = read.map(|start| start.point);
            assert_eq!(read, expected.map(point), "{pattern} {text}");
        }
        for (pattern, text, offset) in [
            ("HH:mmZ", "10:00-0130", Some(-5_400_000)),
            ("HH:mmX", "10:00+05:30", Some(19_800_000)),
            ("HH:mm:ss", "10:00:00.5 +02:00", Some(7_200_000)),
            ("HH:mm", "10:00 Zurich", None),
            ("HH:mm z", "10:00 GMT", Some(0)),
            ("HH:mm z", "10:00 UTC+01:00", Some(3_600_000)),
        ] {
            let start = Pattern::compile(pattern, Usage::Read(Dialect::Simple))
                .unwrap()
                .read_start(text);
            assert_eq!(start.unwrap().offset, offset, "{text}");
        }
    }

    #[test]
    fn the_letter_z_reads_each_way_of_naming_a_zone() {
        let pattern = Pattern::compile("yyyy-MM-dd HH:mm z!", Usage::Read(Dialect::Formatter));
        let pattern = pattern.unwrap();
        for (zone, minutes) in [
            ("Z", Some(0)),
            ("UTC", Some(0)),
            ("+02:00", Some(120)),
            ("-0330", Some(-210)),
            ("GMT+05:45", Some(345)),
            ("CEST", Some(120)),
            ("Europe/Oslo", Some(120)),
            ("America/Port-au-Prince", Some(-240)),
            ("Etc/GMT+3", Some(-180)),
            ("Europe/Atlantis", None),
            ("Zulu", None),
        ] {
            let text = format!("2026-07-01 12:00 {zone}!");
            for reading in [pattern.read(&text).ok(), pattern.read_start(&text)] {
                let offset = reading.and_then(|reading| reading.offset);
                assert_eq!(offset, minutes.map(|minutes| minutes * 60_000), "{zone}");
            }
        }
    }
}
