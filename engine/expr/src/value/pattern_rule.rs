//! The rule that makes a date pattern unambiguous: each field counts within the next larger unit that the pattern has.
//!
//! `yyyy-MM-dd` obeys it, because `d` counts within the month and `M` within the year. `yyyy-mm-dd` does not, because no month is
//! between `d` and `y`. A quarter, a week and a half day may be left out, unless a smaller field counts within them.

use std::fmt;

use super::pattern::{Dialect, Item};

/// Says whether a pattern parses or formats, and which class of Java it follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Usage {
    Read(Dialect),
    Write(Dialect),
}

/// Why a pattern is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error("it is too long, or nested too deeply")]
    TooLarge,
    #[error("a quote is not closed, or a bracket is not opened")]
    Unbalanced,
    #[error("the letter '{0}' is not supported here; put literal text in single quotes")]
    Letter(char),
    #[error("'{0}' stands more often than its number has digits; {USUAL}")]
    Width(char),
    #[error("'%' does not mark a field; {USUAL}, and literal text stands in single quotes")]
    Percent,
    #[error("'Y' is the year of a week, but there is no week ('w'); use 'yyyy' for the year")]
    WeekYear,
    #[error("'h' and 'K' count 12 hours, but there is no AM or PM ('a'); use 'HH' for 24 hours")]
    HalfDay,
    #[error(
        "a day or a week cannot be read without its year; put one in front of the string, and 'yyyy' in front of the pattern"
    )]
    NoYear,
    #[error("it has {field}, but its next larger field is {larger}; {USUAL}")]
    Gap { field: String, larger: String },
    #[error("it repeats {0}, without the unit that this counts within; {USUAL}")]
    Repeated(String),
}

const USUAL: &str = "the usual letters are 'yyyy-MM-dd HH:mm:ss.SSS'";

/// The units of time, in ascending order of size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Unit {
    Fraction,
    Second,
    Minute,
    Hour,
    HalfDay,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    WeekYear,
}

impl Unit {
    /// Whether smaller fields may skip it.
    fn is_optional(self) -> bool {
        matches!(self, Self::HalfDay | Self::Week | Self::Quarter)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Fraction => "fraction",
            Self::Second => "second",
            Self::Minute => "minute",
            Self::Hour => "hour",
            Self::HalfDay => "half",
            Self::Day => "day",
            Self::Week => "week",
            Self::Month => "month",
            Self::Quarter => "quarter",
            Self::Year => "year",
            Self::WeekYear => "week-based year ('Y')",
        }
    }
}

/// A letter that says something about a local time.
#[derive(Debug, Clone, Copy)]
struct Field {
    letter: char,
    unit: Unit,
    /// `None` for a year.
    within: Option<Unit>,
    /// The field is a word, such as "Monday", which nobody takes for another field.
    is_name: bool,
}

impl Field {
    fn of((letter, count): (char, usize), dialect: Dialect) -> Option<Self> {
        let is_simple = dialect == Dialect::Simple;
        let (unit, within) = match letter {
            'u' if is_simple && count < 4 => (Unit::Day, Some(Unit::Week)),
            'y' | 'u' => (Unit::Year, None),
            'Y' => (Unit::WeekYear, None),
            'Q' | 'q' => (Unit::Quarter, Some(Unit::Year)),
            'M' | 'L' => (Unit::Month, Some(Unit::Year)),
            'w' => (Unit::Week, Some(Unit::WeekYear)),
            'W' => (Unit::Week, Some(Unit::Month)),
            'F' if is_simple => (Unit::Week, Some(Unit::Month)),
            'E' | 'e' | 'c' | 'F' => (Unit::Day, Some(Unit::Week)),
            'd' => (Unit::Day, Some(Unit::Month)),
            'D' => (Unit::Day, Some(Unit::Year)),
            'a' => (Unit::HalfDay, Some(Unit::Day)),
            'H' | 'k' => (Unit::Hour, Some(Unit::Day)),
            'h' | 'K' => (Unit::Hour, Some(Unit::HalfDay)),
            'm' => (Unit::Minute, Some(Unit::Hour)),
            's' => (Unit::Second, Some(Unit::Minute)),
            'S' | 'n' => (Unit::Fraction, Some(Unit::Second)),
            'A' | 'N' => (Unit::Fraction, Some(Unit::Day)),
            _ => return None,
        };
        Some(Self {
            letter,
            unit,
            within,
            is_name: matches!(
                (letter, count),
                ('E' | 'a', _) | ('M' | 'L' | 'e' | 'c', 3..)
            ),
        })
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}', the {}", self.letter, self.unit.name())?;
        match self.within {
            Some(within) => write!(f, " of the {}", within.name()),
            None => Ok(()),
        }
    }
}

/// Refuses the letters that cannot be read or written, at least not without another one.
pub(super) fn check_letters(items: &[Item], usage: Usage) -> Result<(), PatternError> {
    let letters = letters(items);
    let has = |wanted: &str| letters.iter().any(|(letter, _)| wanted.contains(*letter));
    if let Some((letter, _)) = letters.iter().find(|letter| !is_supported(**letter, usage)) {
        Err(PatternError::Letter(*letter))
    } else if has("Y") && !has("w") {
        Err(PatternError::WeekYear)
    } else if matches!(usage, Usage::Read(_)) && has("hK") && !has("aHk") {
        Err(PatternError::HalfDay)
    } else {
        Ok(())
    }
}

/// Applies the rule.
pub(super) fn check_fields(items: &[Item], usage: Usage) -> Result<(), PatternError> {
    let (Usage::Read(dialect) | Usage::Write(dialect)) = usage;
    let letters = letters(items);
    if let Some((letter, _)) = letters.iter().find(|letter| is_too_wide(**letter)) {
        return Err(PatternError::Width(*letter));
    }
    let field = |letter| Field::of(letter, dialect);
    let fields = Vec::from_iter(letters.into_iter().filter_map(field));
    check_units(fields, matches!(usage, Usage::Read(_)))?;
    // Optional parts are often alternatives, of which a text has one.
    let required = items.iter().filter_map(|item| match item {
        Item::Field(letter, count) => field((*letter, *count)),
        Item::Literal(_) | Item::Optional(_) => None,
    });
    check_repetitions(&Vec::from_iter(required))
}

/// Each letter with its count, in order.
pub(super) fn letters(items: &[Item]) -> Vec<(char, usize)> {
    let of_item = |item: &Item| match item {
        Item::Literal(_) => Vec::new(),
        Item::Field(letter, count) => vec![(*letter, *count)],
        Item::Optional(items) => letters(items),
    };
    items.iter().flat_map(of_item).collect()
}

/// Only `SimpleDateFormat` writes points that have a zone.
fn is_supported(letter: (char, usize), usage: Usage) -> bool {
    match (letter, usage) {
        (('z', 4..) | ('x', _), Usage::Write(_)) => false,
        (('X' | 'Z' | 'z', _), Usage::Write(dialect)) => dialect == Dialect::Simple,
        (('F' | 'A' | 'N', _), Usage::Read(_)) => false,
        _ => true,
    }
}

fn is_too_wide(letter: (char, usize)) -> bool {
    matches!(
        letter,
        ('d' | 'w' | 'H' | 'k' | 'h' | 'K' | 'm' | 's', 3..) | ('D', 4..)
    )
}

fn check_units(mut fields: Vec<Field>, is_read: bool) -> Result<(), PatternError> {
    fields.sort_by_key(|field| (field.unit, field.letter, field.is_name));
    fields.dedup_by_key(|field| (field.unit, field.letter, field.is_name));
    let has = |letters: &str| fields.iter().any(|field| letters.contains(field.letter));
    let has_from = |unit: Unit| fields.iter().any(|field| field.unit >= unit);
    if has("hK") && !has("aHk") && has_from(Unit::Day) {
        return Err(PatternError::HalfDay);
    }
    for field in fields.iter().rev() {
        // The number of a day says which week is meant.
        let only_describes = (field.is_name && !is_read) || (field.unit == Unit::Week && has("dD"));
        let is_larger = |other: &&Field| other.unit > field.unit && !other.unit.is_optional();
        if let Some(larger) = fields.iter().find(is_larger)
            && field.within.is_some()
            && !only_describes
            && !counts_within(&fields, field.unit, larger.unit)
        {
            return Err(PatternError::Gap {
                field: field.to_string(),
                larger: larger.to_string(),
            });
        }
    }
    let depends_on_year = |field: &Field| matches!(field.unit, Unit::Day | Unit::Week);
    if is_read && fields.iter().any(depends_on_year) && !has_from(Unit::Year) {
        return Err(PatternError::NoYear);
    }
    Ok(())
}

/// Whether a field of `unit` counts within `larger`, directly or through the field of an optional unit.
fn counts_within(fields: &[Field], unit: Unit, larger: Unit) -> bool {
    let own = fields.iter().filter(|field| field.unit == unit);
    own.filter_map(|field| field.within).any(|within| {
        within == larger || (within.is_optional() && counts_within(fields, within, larger))
    })
}

/// A number that stands several times needs the unit that it counts within as often, or directly in front of it.
fn check_repetitions(fields: &[Field]) -> Result<(), PatternError> {
    for pair in fields.windows(2) {
        let before = pair[0];
        let field = pair[1];
        let Some(within) = field.within.filter(|_| !field.is_name) else {
            continue;
        };
        if before.unit == within || before.letter == field.letter {
            continue;
        }
        let is_same = |other: &&Field| other.letter == field.letter && !other.is_name;
        let larger = fields.iter().filter(|other| other.unit == within).count();
        if fields.iter().filter(is_same).count() > larger.max(1) {
            return Err(PatternError::Repeated(field.to_string()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
