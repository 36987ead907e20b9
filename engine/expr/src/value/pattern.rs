//! Patterns of Java's `DateTimeFormatter` ("yyyy-MM-dd HH:mm:ss.SSS"): compiled once, then writing points, and reading them (`pattern_read.rs`).

use std::fmt::Write;

use super::calendar::{self, Point};
use super::digits::write as number;
use super::pattern_date::weekday;
use super::pattern_fixed::FixedLayout;
use super::pattern_rule::{PatternError, Usage, check_fields, check_letters, letters};
use super::zone::Zone;
use super::zone_names::short_name;

/// The pattern of a function that is given none.
pub(crate) const DEFAULT: &str = "yyyy-MM-dd HH:mm:ss";

/// Limits on a pattern, which may come from a column.
const PATTERN_BYTES: usize = 4096;
const OPTIONAL_DEPTH: usize = 32;

pub(super) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub(super) const WEEKDAYS: [&str; 7] = [
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Item {
    Literal(String),
    /// A letter and how often it stands there.
    Field(char, usize),
    /// What stands in `[...]`: always written, and left out of a text that does not have it.
    Optional(Vec<Item>),
}

/// The letters of an offset from UTC: "Z", "+02", "+0200", "+02:00"; of z it is the name of a zone.
const OFFSETS: [char; 4] = ['X', 'x', 'Z', 'z'];

/// The class of Java whose rules a function follows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) enum Dialect {
    /// `DateTimeFormatter`
    #[default]
    Formatter,
    /// `SimpleDateFormat`
    Simple,
}

/// A compiled pattern.
#[derive(Debug, Clone)]
pub(crate) struct Pattern {
    pub(super) items: Vec<Item>,
    pub(super) fixed: Option<FixedLayout>,
    /// The pattern is [`DEFAULT`], which also reads ISO 8601.
    pub is_default: bool,
    /// Strings are read by the rules of 0.5.0, which include ISO 8601. Calls in earlier plans lack this mark.
    pub reads_iso: bool,
    /// How it breaks the rule of `pattern_rule.rs`.
    pub ambiguity: Option<PatternError>,
}

impl Pattern {
    pub fn compile(pattern: &str, usage: Usage) -> Result<Self, PatternError> {
        let mut parsed = Self::parse(pattern, usage)?;
        parsed.ambiguity.take().map_or(Ok(parsed), Err)
    }

    /// Like [`Self::compile`], but leaves an [ambiguity](Self::ambiguity) to the caller.
    pub fn parse(pattern: &str, usage: Usage) -> Result<Self, PatternError> {
        if pattern.len() > PATTERN_BYTES {
            return Err(PatternError::TooLarge);
        }
        let mut items = Vec::new();
        // What stands in front of each `[` that is open.
        let mut outer: Vec<Vec<Item>> = Vec::new();
        let mut has_percent = false;
        let mut chars = pattern.chars().peekable();
        while let Some(c) = chars.next() {
            has_percent |= c == '%' && chars.peek().is_some_and(char::is_ascii_alphabetic);
            if c == '\'' {
                let text = quoted(&mut chars).ok_or(PatternError::Unbalanced)?;
                items.push(Item::Literal(text));
            } else if c.is_ascii_alphabetic() {
                let mut count = 1;
                while chars.next_if_eq(&c).is_some() {
                    count += 1;
                }
                if !"GyuYMLdDFHhKkmsSnANaEecQqwW".contains(c) && !OFFSETS.contains(&c) {
                    return Err(explained(PatternError::Letter(c), has_percent));
                }
                items.push(Item::Field(c, count));
            } else if c == '[' {
                outer.push(std::mem::take(&mut items));
                if outer.len() > OPTIONAL_DEPTH {
                    return Err(PatternError::TooLarge);
                }
            } else if c == ']' {
                items = closed(items, outer.pop().ok_or(PatternError::Unbalanced)?);
            } else {
                match items.last_mut() {
                    Some(Item::Literal(text)) => text.push(c),
                    _ => items.push(Item::Literal(c.to_string())),
                }
            }
        }
        while let Some(before) = outer.pop() {
            items = closed(items, before);
        }
        check_letters(&items, usage).map_err(|error| explained(error, has_percent))?;
        let percent = has_percent.then_some(PatternError::Percent);
        Ok(Self {
            fixed: FixedLayout::of(&items),
            is_default: pattern == DEFAULT,
            reads_iso: true,
            ambiguity: percent.or_else(|| check_fields(&items, usage).err()),
            items,
        })
    }

    /// Whether it has a letter for an offset or a zone.
    pub fn has_offset(&self) -> bool {
        let letters = letters(&self.items);
        letters.iter().any(|(letter, _)| OFFSETS.contains(letter))
    }

    /// The longest time in nanoseconds within which all points of an aligned interval have one text; `None` if there is none.
    pub fn granule(&self) -> Option<i64> {
        granule(&self.items)
    }

    /// Writes a point.
    pub fn write(&self, out: &mut impl Write, point: Point) {
        write(&self.items, out, point, None);
    }

    /// Writes an instant in a time zone, as `SimpleDateFormat` does.
    pub fn write_zoned(&self, out: &mut impl Write, utc: Point, zone: Zone) {
        write(&self.items, out, zone.local(utc), Some((zone, utc)));
    }
}

/// A pattern of `strftime` has many wrong letters, and one cause.
fn explained(error: PatternError, has_percent: bool) -> PatternError {
    if has_percent {
        PatternError::Percent
    } else {
        error
    }
}

fn granule(items: &[Item]) -> Option<i64> {
    let mut finest = 86_400_000_000_000;
    for item in items {
        let size = match item {
            Item::Literal(_) => continue,
            Item::Optional(items) => granule(items)?,
            Item::Field(letter, count) => match letter {
                'H' | 'h' | 'K' | 'k' | 'a' => 3_600_000_000_000,
                'm' => 60_000_000_000,
                's' => 1_000_000_000,
                'S' => calendar::digit_nanos(*count),
                'n' | 'A' | 'N' => return None,
                _ => continue,
            },
        };
        finest = finest.min(size);
    }
    Some(finest)
}

/// `instant` selects the rules of `SimpleDateFormat`, where some letters mean something else.
fn write(items: &[Item], out: &mut impl Write, point: Point, instant: Option<(Zone, Point)>) {
    let (year, month, day) = calendar::civil(point.day);
    let seconds = point.nanos / 1_000_000_000;
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    for item in items {
        let (letter, count) = match item {
            Item::Literal(text) => {
                // Most literals are one separator, which is not worth a call of `memcpy`.
                let _ = match text.as_bytes() {
                    [byte @ ..0x80] => out.write_char(char::from(*byte)),
                    _ => out.write_str(text),
                };
                continue;
            }
            Item::Optional(items) => {
                let _ = out.write_str(instant.map_or("", |_| "["));
                write(items, out, point, instant);
                let _ = out.write_str(instant.map_or("", |_| "]"));
                continue;
            }
            Item::Field(letter, count) => (*letter, *count),
        };
        let name_count = instant.map_or(count, |_| count.min(4));
        match letter {
            'u' if instant.is_some() && count < 4 => {
                number(out, calendar::iso_weekday(point.day).into(), count)
            }
            'F' if instant.is_some() => number(out, i64::from((day - 1) / 7 + 1), count),
            'F' => number(out, i64::from((day - 1) % 7 + 1), count),
            'G' => era(out, year, if instant.is_some() { 1 } else { count }),
            'A' => number(out, point.nanos / 1_000_000, count),
            'N' => number(out, point.nanos, count),
            'y' | 'u' if count == 2 => number(out, year.rem_euclid(100), 2),
            'y' | 'u' => number(out, year, count),
            'M' | 'L' if count >= 3 => name(out, MONTHS[month as usize - 1], name_count),
            'M' | 'L' => number(out, i64::from(month), count),
            'd' => number(out, i64::from(day), count),
            'D' => number(out, i64::from(calendar::day_of_year(point.day)), count),
            'H' => number(out, hour, count),
            'k' => number(out, if hour == 0 { 24 } else { hour }, count),
            'K' => number(out, hour % 12, count),
            'h' => number(out, if hour % 12 == 0 { 12 } else { hour % 12 }, count),
            'm' => number(out, minute, count),
            's' => number(out, second, count),
            'S' => calendar::write_fraction(out, point.nanos, count),
            'n' => number(out, point.nanos % 1_000_000_000, count),
            'a' => {
                let _ = out.write_str(if hour < 12 { "AM" } else { "PM" });
            }
            // Weeks of a locale start on Sunday.
            'e' | 'c' if count < 3 => number(out, weekday(point.day) + 1, count),
            'E' | 'e' | 'c' => {
                let weekday = calendar::iso_weekday(point.day) as usize - 1;
                name(out, WEEKDAYS[weekday], name_count);
            }
            'Q' | 'q' => quarter(out, (month - 1) / 3 + 1, count),
            'Y' | 'w' => {
                let (year, week) = calendar::us_week(point.day);
                match (letter, count) {
                    ('Y', 2) => number(out, year.rem_euclid(100), 2),
                    ('Y', _) => number(out, year, count),
                    _ => number(out, i64::from(week), count),
                }
            }
            'W' => {
                let before = i64::from(day) - 1;
                number(out, (before + weekday(point.day - before)) / 7 + 1, count);
            }
            // An offset; see `pattern_rule.rs`.
            _ => match instant {
                Some((zone, utc)) if letter == 'z' => {
                    let _ = out.write_str(&short_name(zone, utc.millis()));
                }
                Some((zone, utc)) => {
                    offset(out, letter, count, zone.offset_at(utc.millis()) / 1000)
                }
                None => {}
            },
        }
    }
}

/// Of Z "+0200"; of one to three X "+02", "+0200" or "+02:00", or "Z" where it is UTC.
fn offset(out: &mut impl Write, letter: char, count: usize, seconds: i64) {
    let sign = if seconds < 0 { '-' } else { '+' };
    let (hours, minutes) = (seconds.abs() / 3600, seconds.abs() / 60 % 60);
    let _ = match (letter, count) {
        ('X', _) if seconds == 0 => out.write_char('Z'),
        ('X', 1) => write!(out, "{sign}{hours:02}"),
        ('X', 3) => write!(out, "{sign}{hours:02}:{minutes:02}"),
        _ => write!(out, "{sign}{hours:02}{minutes:02}"),
    };
}

/// The items in front of an optional part, and it.
fn closed(part: Vec<Item>, mut before: Vec<Item>) -> Vec<Item> {
    before.push(Item::Optional(part));
    before
}

/// The text up to the closing quote; two quotes are one.
fn quoted(chars: &mut std::iter::Peekable<std::str::Chars<'_>>) -> Option<String> {
    if chars.next_if_eq(&'\'').is_some() {
        return Some("'".to_owned());
    }
    let mut text = String::new();
    loop {
        match chars.next()? {
            '\'' if chars.next_if_eq(&'\'').is_some() => text.push('\''),
            '\'' => return Some(text),
            c => text.push(c),
        }
    }
}

/// "3", "03", "Q3" or "3rd quarter".
fn quarter(out: &mut impl Write, quarter: u32, count: usize) {
    let _ = match (count, quarter) {
        (3, _) => write!(out, "Q{quarter}"),
        (4, 1) => out.write_str("1st quarter"),
        (4, 2) => out.write_str("2nd quarter"),
        (4, 3) => out.write_str("3rd quarter"),
        (4, _) => out.write_str("4th quarter"),
        (2, _) => write!(out, "0{quarter}"),
        _ => write!(out, "{quarter}"),
    };
}

fn era(out: &mut impl Write, year: i64, count: usize) {
    let _ = out.write_str(match (count, year > 0) {
        (4, true) => "Anno Domini",
        (4, false) => "Before Christ",
        (5, true) => "A",
        (5, false) => "B",
        (_, true) => "AD",
        (_, false) => "BC",
    });
}

/// Four pattern letters give the whole name, five its initial, and fewer its first three letters.
fn name(out: &mut impl Write, name: &str, count: usize) {
    let _ = out.write_str(match count {
        0..=3 => &name[..3],
        5 => &name[..1],
        _ => name,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(text: &str) -> Point {
        calendar::parse_timestamp(text).unwrap()
    }

    fn compile(pattern: &str) -> Pattern {
        Pattern::compile(pattern, Usage::Write(Dialect::Simple)).unwrap()
    }

    #[test]
    fn writes() {
        let at = point("2024-02-09 13:04:05.678");
        for (pattern, expected) in [
            ("yyyy-MM-dd", "2024-02-09"),
            ("HH:mm", "13:04"),
            ("yy/M/d h:mm a", "24/2/9 1:04 PM"),
            ("EEE, dd MMM yyyy", "Fri, 09 Feb 2024"),
            ("EEEE MMMM", "Friday February"),
            ("yyyyMMddHHmmssSSS", "20240209130405678"),
            ("yyyy-QQ QQQ", "2024-01 Q1"),
            ("QQQQ yyyy", "1st quarter 2024"),
            ("D 'day of' yyyy ''''", "40 day of 2024 ''"),
            ("yyyy-MM-dd'T'HH:mm:ss.SSSSSS", "2024-02-09T13:04:05.678000"),
            ("HH:mm[:ss[.SSS]]", "13:04:05.678"),
        ] {
            let mut out = String::new();
            compile(pattern).write(&mut out, at);
            assert_eq!(out, expected, "{pattern}");
        }
    }

    #[test]
    fn writes_offsets() {
        let at = point("2024-02-09 13:04:05");
        for (pattern, ahead, expected) in [
            ("HH:mmZ", 7200, "13:04+0200"),
            ("HH:mmZ", 0, "13:04+0000"),
            ("HH:mmX", 7200, "13:04+02"),
            ("HH:mmXX", -12_600, "13:04-0330"),
            ("HH:mmXXX", -12_600, "13:04-03:30"),
            ("HH:mmXXX", 0, "13:04Z"),
        ] {
            let mut out = String::new();
            let compiled = compile(pattern);
            let zone = Zone::Fixed(chrono::FixedOffset::east_opt(ahead).unwrap());
            compiled.write_zoned(&mut out, zone.instant(at), zone);
            assert_eq!(out, expected, "{pattern}");
        }
    }

    #[test]
    fn granules() {
        let granule = |pattern: &str| compile(pattern).granule();
        assert_eq!(granule("yyyy-MM-dd"), Some(86_400_000_000_000));
        assert_eq!(granule("HH:mm"), Some(60_000_000_000));
        assert_eq!(granule("ss.SSS"), Some(1_000_000));
        assert_eq!(granule("ss[.SSS]"), Some(1_000_000));
        assert_eq!(granule("n"), None);
    }
}
