//! Reads regular texts of patterns such as "yyyy-MM-dd HH:mm:ss", whose fields have fixed positions.
//!
//! Any other text, such as one with a day that does not exist, is left to `pattern_read.rs`.

use std::ops::Range;

use super::calendar::{self, Point};
use super::pattern::Item;

/// The letters of the fields, in the order of [`FixedLayout::fields`].
const LETTERS: &str = "yMdHmsS";
const FRACTION: usize = 6;

#[derive(Debug, Clone, Default)]
pub(super) struct FixedLayout {
    length: usize,
    /// The position of each literal byte.
    literals: Vec<(usize, u8)>,
    /// Empty for a field that the pattern lacks.
    fields: [Range<usize>; LETTERS.len()],
}

impl FixedLayout {
    /// `None` unless the pattern has a whole date, and only numbers of fixed width.
    pub fn of(items: &[Item]) -> Option<Self> {
        let mut layout = Self::default();
        for item in items {
            let start = layout.length;
            match item {
                // A lenient parser would take a digit for a part of the preceding number.
                Item::Literal(text) if !text.contains(|c: char| c.is_ascii_digit()) => {
                    layout.length += text.len();
                    layout.literals.extend((start..).zip(text.bytes()));
                }
                Item::Field(letter @ 'y', count @ 4)
                | Item::Field(letter @ ('M' | 'd' | 'H' | 'm' | 's'), count @ 2)
                | Item::Field(letter @ 'S', count @ 1..=9) => {
                    layout.length += count;
                    let field = &mut layout.fields[LETTERS.find(*letter)?];
                    let earlier = std::mem::replace(field, start..start + count);
                    earlier.is_empty().then_some(())?;
                }
                _ => return None,
            }
        }
        let has_date = layout.fields[..3].iter().all(|field| !field.is_empty());
        // An empty literal does not separate two numbers.
        let has_empty = items.contains(&Item::Literal(String::new()));
        (has_date && !has_empty).then_some(layout)
    }

    /// Like [`Self::read`] for `SimpleDateFormat`. A text may go on only behind a date without a time.
    pub fn read_start(&self, text: &str) -> Option<Point> {
        let (start, rest) = text.split_at_checked(self.length)?;
        let is_date = || self.fields[3..].iter().all(Range::is_empty);
        let agrees =
            rest.is_empty() || (is_date() && !rest.starts_with(|c: char| c.is_ascii_digit()));
        agrees.then(|| self.read(start))?
    }

    pub fn read(&self, text: &str) -> Option<Point> {
        let text = text.as_bytes();
        if text.len() != self.length || self.literals.iter().any(|(at, byte)| text[*at] != *byte) {
            return None;
        }
        let mut values = [0; LETTERS.len()];
        for (value, field) in values.iter_mut().zip(&self.fields) {
            for digit in &text[field.clone()] {
                *value = *value * 10 + char::from(*digit).to_digit(10)?;
            }
        }
        let [year, month, day, hour, minute, second, fraction] = values;
        let is_date = (1..=12).contains(&month)
            && (1..=calendar::days_in_month(year.into(), month)).contains(&day);
        let seconds = i64::from((hour * 60 + minute) * 60 + second);
        let fraction = i64::from(fraction) * calendar::digit_nanos(self.fields[FRACTION].len());
        (is_date && hour < 24 && minute < 60 && second < 60).then(|| Point {
            day: calendar::days(year.into(), month, day),
            nanos: seconds * 1_000_000_000 + fraction,
        })
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::super::pattern::{Dialect, Pattern};
    use super::super::pattern_rule::Usage;
    use super::*;
    use crate::testing::mutated;

    #[test]
    fn agrees_with_both_general_parsers() {
        let mut random = SmallRng::seed_from_u64(1);
        for source in [
            "yyyy-MM-dd HH:mm:ss",
            "yyyy-MM-dd'T'HH:mm:ss.SSS'Z'",
            "yyyyMMddHHmmssSSS",
            "dd/MM/yyyy HHmm ss.SSSSSS",
            "yyyy年MM月dd日 HH.mm.ss.S",
        ] {
            let pattern = Pattern::compile(source, Usage::Read(Dialect::Formatter)).unwrap();
            let layout = pattern.fixed.as_ref().unwrap();
            let general = Pattern {
                fixed: None,
                ..pattern.clone()
            };
            for _ in 0..1000 {
                let millis = random.random_range(-62_167_219_200_000..253_402_300_800_000);
                let mut text = String::new();
                pattern.write(&mut text, Point::from_units(millis, 1000));
                assert!(layout.read(&text).is_some(), "{text}");
                let text = mutated(
                    &mut random,
                    &text,
                    &["0", "2", "4", "6", "9", " ", "-", "é"],
                );
                assert_eq!(pattern.read(&text), general.read(&text), "{text}");
                assert_eq!(
                    pattern.read_start(&text),
                    general.read_start(&text),
                    "{text}"
                );
            }
        }
    }
}
