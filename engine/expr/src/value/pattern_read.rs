//! Reading texts by a pattern, in the two ways of Java that Flink's functions have.

use weir_common::clock::Clock;

use super::calendar::{self, MILLIS_PER_DAY, NANOS_PER_DAY, Point};
use super::pattern::{Item, MONTHS, Pattern, WEEKDAYS};
use super::pattern_date::DateFields;
use super::zone_names;

/// How closely a text has to follow the pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reading {
    /// `DateTimeFormatter`
    Exact,
    /// `SimpleDateFormat`
    Loose,
}

impl Reading {
    /// Whether a text is that name; `SimpleDateFormat` takes it in any case.
    fn is(self, text: &str, name: &str) -> bool {
        text == name || (self == Self::Loose && text.eq_ignore_ascii_case(name))
    }
}

/// What the start of a text says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Start {
    pub point: Point,
    /// How far its clocks are ahead of UTC, in milliseconds, if it says so.
    pub offset: Option<i64>,
    /// The name that gave the offset. Several zones may use it.
    pub zone_name: Option<&'static str>,
}

/// Why a text is not a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unreadable {
    /// It does not follow the pattern. Flink then tries the default format.
    Mismatch,
    /// It follows the pattern, but names a day such as 1970-02-29.
    NoSuchDay,
}

impl Pattern {
    /// Reads a text as `DateTimeFormatter` does (TO_TIMESTAMP): all of it, each number with as many digits as it has letters. A day behind the end
    /// of its month is the last one, an offset means nothing, and what the pattern does not have is 1970-01-01 00:00:00.
    pub fn read(&self, text: &str) -> Result<Point, Unreadable> {
        if let Some(point) = self.fixed.as_ref().and_then(|layout| layout.read(text)) {
            return Ok(point);
        }
        let mut fields = Fields::new(Reading::Exact);
        if fields.take_all(&self.items, text) != Some("") {
            return Err(Unreadable::Mismatch);
        }
        let nanos = fields.exact_time().ok_or(Unreadable::Mismatch)?;
        Ok(Point {
            day: fields.date.exact()? + nanos / NANOS_PER_DAY,
            nanos: nanos % NANOS_PER_DAY,
        })
    }

    /// Reads a text as `SimpleDateFormat` does (TO_DATE, UNIX_TIMESTAMP): numbers end where their digits do, what is too large counts on (the 30th
    /// of February is the 1st or 2nd of March), and what stands behind is left alone.
    pub fn read_start(&self, text: &str) -> Option<Start> {
        if let Some(point) = self
            .fixed
            .as_ref()
            .and_then(|layout| layout.read_start(text))
        {
            return Some(Start {
                point,
                offset: None,
                zone_name: None,
            });
        }
        let mut fields = Fields::new(Reading::Loose);
        fields.take_all(&self.items, text)?;
        Some(Start {
            point: fields.loose_point(),
            offset: fields.offset,
            zone_name: fields.zone_name,
        })
    }
}

#[derive(Debug, Clone)]
struct Fields {
    reading: Reading,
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
}

impl Fields {
    fn new(reading: Reading) -> Self {
        Self {
            reading,
            date: DateFields::default(),
            hour: None,
            half_day: None,
            hour_of_half: None,
            minute: None,
            second: None,
            nanos: 0,
            offset: None,
            zone_name: None,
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
                    match self.take_all(part, rest) {
                        Some(behind) => behind,
                        None => {
                            *self = before;
                            rest
                        }
                    }
                }
            };
        }
        Some(rest)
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
                    _ if self.reading.is(half, "AM") => 0,
                    _ if self.reading.is(half, "PM") => 12,
                    _ => return None,
                });
                return Some(&text[2..]);
            }
            'X' | 'x' | 'Z' | 'z' => {
                let (seconds, rest) = match (letter, self.reading) {
                    ('z' | 'Z', Reading::Loose) => {
                        offset('Z', 1, text).or_else(|| self.named_zone(text))?
                    }
                    ('z', _) => self.named_zone(text)?,
                    _ => offset(letter, count, text)?,
                };
                self.offset = Some(seconds * 1000);
                return Some(rest);
            }
            _ => {}
        }
        let text = match self.reading {
            Reading::Exact => text,
            Reading::Loose => text.trim_start_matches([' ', '\t']),
        };
        let (least, most) = self.width(letter, count, touched);
        let digits = text
            .bytes()
            .take(most)
            .take_while(u8::is_ascii_digit)
            .count();
        if digits < least {
            return None;
        }
        let value: i64 = text[..digits].parse().ok()?;
        self.set(letter, count, digits, value)?;
        Some(&text[digits..])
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
                self.reading.is(start, name).then_some((index, rest))
            })
        };
        match self.reading {
            Reading::Exact => find(count >= 4),
            Reading::Loose => find(true).or_else(|| find(false)),
        }
    }

    /// The least and the most digits of a number. Numbers that touch have as many digits as letters.
    fn width(&self, letter: char, count: usize, touched: bool) -> (usize, usize) {
        match (self.reading, letter) {
            // More digits than these could overflow the calendar's arithmetic.
            _ if touched || count > 9 => (count, count.min(9)),
            (Reading::Loose, _) => (1, 9),
            (_, 'y' | 'u' | 'Y') if count == 2 || count >= 4 => (count, count),
            (_, 'y' | 'u' | 'Y' | 'n') => (count, 9),
            (_, 'D') => (count, 3),
            (_, 'S') => (count, count),
            _ if count == 1 => (1, 2),
            _ => (count, count),
        }
    }

    fn set(&mut self, letter: char, count: usize, digits: usize, value: i64) -> Option<()> {
        let year = match self.reading {
            Reading::Exact if count == 2 => 2000 + value,
            Reading::Loose if count <= 2 && digits == 2 && matches!(letter, 'y' | 'Y') => {
                near(value)
            }
            _ => value,
        };
        let date = &mut self.date;
        let (field, value) = match (letter, self.reading) {
            ('u', Reading::Loose) => (&mut date.weekday, value % 7),
            ('y' | 'u', _) => (&mut date.year, year),
            ('Y', _) => (&mut date.week_year, year),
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
        // `DateTimeFormatter` refuses two values for one field, as in `yyyy-mm-dd HH:mm`.
        let conflicts = field.replace(value).is_some_and(|before| before != value);
        (!conflicts || self.reading == Reading::Loose).then_some(())
    }

    fn set_fraction(&mut self, letter: char, digits: usize, value: i64) -> Option<()> {
        self.nanos = match (letter, self.reading) {
            ('S', Reading::Exact) => value * 10i64.pow(9u32.checked_sub(digits as u32)?),
            // There it is a number of milliseconds.
            ('S', Reading::Loose) => value * 1_000_000,
            ('n', _) => value,
            _ => return None,
        };
        Some(())
    }

    /// An hour of a half day says nothing without AM or PM, and these must not contradict an hour of the day.
    fn exact_hour(&self) -> Option<i64> {
        if self.hour_of_half.is_some_and(|hour| hour > 11) {
            return None;
        }
        match (self.hour, self.hour_of_half, self.half_day) {
            (Some(hour), _, Some(half)) => (hour / 12 * 12 == half).then_some(hour),
            (Some(hour), _, None) => Some(hour),
            (None, Some(hour), Some(half)) => Some(half + hour),
            _ => Some(0),
        }
    }

    /// Nanoseconds of the day; 24:00:00 is the start of the next one.
    fn exact_time(&self) -> Option<i64> {
        let (minute, second) = (self.minute.unwrap_or(0), self.second.unwrap_or(0));
        let seconds = (self.exact_hour()? * 60 + minute) * 60 + second;
        let nanos = seconds
            .checked_mul(1_000_000_000)?
            .checked_add(self.nanos)?;
        (minute < 60 && second < 60 && nanos <= NANOS_PER_DAY).then_some(nanos)
    }

    fn loose_point(&self) -> Point {
        let hour = match self.hour_of_half {
            Some(hour) => hour + self.half_day.unwrap_or(0),
            None => self.hour.unwrap_or(0),
        };
        let minutes = hour * 60 + self.minute.unwrap_or(0);
        let seconds = minutes * 60 + self.second.unwrap_or(0) + self.nanos / 1_000_000_000;
        Point {
            day: self.date.loose() + seconds / 86_400,
            nanos: seconds % 86_400 * 1_000_000_000 + self.nanos % 1_000_000_000,
        }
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
    Some(offset('Z', 5, rest).unwrap_or((0, rest)))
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
    let minutes = match with_colon {
        true => rest.strip_prefix(':')?,
        false => rest,
    };
    match two(minutes) {
        Some(found) => Some((sign * (hours * 60 + found) * 60, &minutes[2..])),
        None if letter != 'Z' && count == 1 => Some((sign * hours * 3600, rest)),
        None => None,
    }
}

#[cfg(test)]
mod tests {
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
            ("yyyy-MM-dd", "2023-02-30", Some("2023-02-28 00:00:00")),
            ("yyyy-MM-dd", "2024-13-01", None),
            ("yyyy-MM-dd", "2024-2-9", None),
            (
                "EEE MMM dd HH:mm:ss zzz yyyy",
                "Fri Feb 09 13:04:05 CST 2024",
                Some("2024-02-09 13:04:05"),
            ),
            ("HH:mm z", "13:04 XYZ", None),
            ("yyyy-MM-dd", "24-02-09", None),
            ("yyyy-MM-dd", "2024/02/09", None),
            ("yyyy-MM-dd", "2024-02-09x", None),
            ("d MMM yyyy", "9 feb 2024", None),
            (
                "yyyy-MM-dd HH:mm:ss",
                "2024-02-09 24:00:00",
                Some("2024-02-10 00:00:00"),
            ),
            ("yyyy-MM-dd HH:mm:ss", "2024-02-09 24:00:01", None),
            (
                "yyyy-MM-dd hh:mm:ss",
                "2024-02-09 05:06:07",
                Some("2024-02-09 00:06:07"),
            ),
            ("yyyy-MM-dd hh:mm:ss", "2024-02-09 13:06:07", None),
            ("yyyy-MM-dd HH:mm a", "2024-02-09 01:06 PM", None),
        ] {
            let read = Pattern::compile(pattern).unwrap().read(text);
            assert_eq!(read.ok(), expected.map(point), "{pattern} {text}");
        }
    }

    #[test]
    fn reads_as_simple_date_format() {
        for (pattern, text, expected) in [
            ("yyyy-MM-dd", "2024-2-9 10:00", Some("2024-02-09 00:00:00")),
            ("yyyy-MM-dd", "2023-02-30", Some("2023-03-02 00:00:00")),
            ("yyyy-MM-dd", "2023-14-01", Some("2024-02-01 00:00:00")),
            ("dd/MM/yy", "31/12/99", Some("1999-12-31 00:00:00")),
            (
                "yyyy-MM-dd HH:mm:ss",
                "2024-02-09 25:00:00.5",
                Some("2024-02-10 01:00:00"),
            ),
            ("yyyyMMdd", "20240209", Some("2024-02-09 00:00:00")),
            ("yyyy-MM-dd HH", "2024-02-09", None),
            (
                "yyyy-MM-dd hh:mm",
                "2024-02-09 13:06",
                Some("2024-02-09 13:06:00"),
            ),
            ("d MMM yyyy", "9 february 2024", Some("2024-02-09 00:00:00")),
            ("d MMMM yyyy", "9 Feb 2024", Some("2024-02-09 00:00:00")),
        ] {
            let read = Pattern::compile(pattern).unwrap().read_start(text);
            let read = read.map(|start| start.point);
            assert_eq!(read, expected.map(point), "{pattern} {text}");
        }
        for (pattern, text, offset) in [
            ("HH:mmZ", "10:00-0130", Some(-5_400_000)),
            ("HH:mm z", "10:00 GMT", Some(0)),
            ("HH:mm z", "10:00 UTC+01:00", Some(3_600_000)),
        ] {
            let start = Pattern::compile(pattern).unwrap().read_start(text);
            assert_eq!(start.unwrap().offset, offset, "{text}");
        }
    }
}
