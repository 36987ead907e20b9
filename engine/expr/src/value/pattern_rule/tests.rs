use std::collections::HashMap;

use chrono::{DateTime, Datelike, NaiveDateTime, Timelike};
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::*;
use crate::value::calendar::Point;
use crate::value::pattern::Pattern;

const READ: Usage = Usage::Read(Dialect::Formatter);
const WRITE: Usage = Usage::Write(Dialect::Formatter);

#[test]
fn ambiguous_patterns_are_refused_with_their_cause() {
    for (pattern, expected) in [
        ("YYYY-MM-dd", "use 'yyyy' for the year"),
        ("[YY]", "use 'yyyy' for the year"),
        ("yyyy-MM-DD", "'D', the day of the year, but"),
        ("MMM DD, yyyy", "'D', the day of the year, but"),
        ("yyyy-mm-dd HH:mm", "'d', the day of the month, but"),
        ("dd/mm/yyyy", "next larger field is 'y', the year"),
        ("mm/dd/yyyy", "next larger field is 'y', the year"),
        ("yyyy-mm", "'m', the minute of the hour, but"),
        ("yyyy-ww", "the week of the week-based year ('Y')"),
        ("YYYY-MM-ww", "'M', the month of the year, but"),
        ("HH:MM", "next larger field is 'M', the month"),
        ("yyyy-MM-dd HH:MM:ss", "'s', the second of the minute, but"),
        ("yyyy-MM-dd HH:MM", "repeats 'M', the month"),
        ("HH:MM MM/dd/yyyy", "repeats 'M', the month"),
        ("HH:mm:ss.mm", "repeats 'm', the minute"),
        ("HH:mm:SS", "'S', the fraction of the second, but"),
        ("HH:mm:ss.sss", "'s' stands more often"),
        ("yyyy-MM-dd hh:mm:ss", "use 'HH' for 24 hours"),
        ("%Y-%m-%d", "'%' does not mark a field"),
        ("%H", "'%' does not mark a field"),
        ("yyyy-MM-ddTHH", "the letter 'T'"),
        ("'open", "not closed"),
        ("yyyy]", "not opened"),
        (&"[".repeat(1000), "nested too deeply"),
        (&"y".repeat(100_000), "too long"),
    ] {
        for dialect in [Dialect::Formatter, Dialect::Simple] {
            for usage in [Usage::Read(dialect), Usage::Write(dialect)] {
                let error = Pattern::compile(pattern, usage).unwrap_err().to_string();
                assert!(error.contains(expected), "{pattern}: {error}");
            }
        }
    }
}

#[test]
fn unambiguous_patterns_are_read_and_written() {
    for pattern in [
        "yyyy",
        "MMM",
        "yyyy-QQ",
        "YYYY-'W'ww",
        "YYYY-ww-e",
        "yyyy-MM-W",
        "yyyy-MM-dd ww",
        "yyyy-MM-dd (YYYY-ww, DDD, EEE, QQQ)",
        "'Y' yyyy-DDD HH:mm",
        "EEE MMM dd HH:mm:ss yyyy",
        "HH MM/dd/yyyy",
        "hh:mm a",
        "HH:mm (hh:mm a)",
        "mm:ss.SSS",
        "yyyy-MM-dd HH:00-HH:59",
        "yyyy/MM/dd/HH/yyyyMMdd-HHmmss",
        "dd.MM.yyyy (yyyy-MM-dd)",
        "yyyy-MM (MMMM)",
        "yyyy-MM-dd[ HH:mm:ss]['T'HH:mm:ss][.SSSSSS][.SSS]",
        "yyyy-MM-dd%20HH '%d'",
    ] {
        for usage in [READ, WRITE] {
            let outcome = Pattern::compile(pattern, usage).map(drop);
            assert_eq!(outcome, Ok(()), "{pattern}");
        }
    }
}

#[test]
fn the_usage_decides() {
    let zoned = Usage::Write(Dialect::Simple);
    for (pattern, expected) in [
        ("hh:mm", [false, true, true]),
        ("MM-dd", [false, true, true]),
        ("ww", [false, true, true]),
        ("EEE HH:mm", [false, true, true]),
        ("yyyy EEEE", [false, true, true]),
        ("uu-MM", [true, true, false]),
        ("HH[XXX] z", [true, false, true]),
        ("HH zzzz", [true, false, false]),
    ] {
        let accepted = [READ, WRITE, zoned].map(|usage| Pattern::compile(pattern, usage).is_ok());
        assert_eq!(accepted, expected, "{pattern}");
    }
}

fn written(pattern: &Pattern, time: NaiveDateTime) -> String {
    let mut text = String::new();
    let millis = time.and_utc().timestamp_millis();
    pattern.write(&mut text, Point::from_units(millis, 1000));
    text
}

/// The oracle knows no letters: a pattern with a year is unambiguous if each of its texts stands for one unbroken span of time.
/// What it reads must then lie in that span.
#[test]
fn an_accepted_pattern_with_a_year_names_one_span_of_time() {
    const FIELDS: [&str; 12] = [
        "QQ", "MM", "ww", "W", "dd", "DDD", "e", "a", "HH", "hh", "mm", "ss",
    ];
    let mut random = SmallRng::seed_from_u64(1);
    // These have two turns of a year, in steps that are no multiple of a minute.
    let times = (1_735_000_000..1_768_000_000).step_by(7207);
    let times = times.map(|second| DateTime::from_timestamp(second, 0).unwrap().naive_utc());
    let times = Vec::from_iter(times);
    let mut accepted = 0;
    for _ in 0..200 {
        let count = random.random_range(0..6);
        let mut parts = Vec::from_iter(FIELDS.sample(&mut random, count).copied());
        parts.push(["yyyy", "YYYY"].choose(&mut random).unwrap());
        parts.shuffle(&mut random);
        let source = parts.join("-");
        let Ok(pattern) = Pattern::compile(&source, READ) else {
            continue;
        };
        accepted += 1;
        // The reader does not search for a day in which two ways of counting meet.
        let is_read = !(source.contains("ww") && source.contains(['W', 'd', 'D']));
        let mut last_places = HashMap::new();
        for (place, time) in times.iter().enumerate() {
            let text = written(&pattern, *time);
            if is_read {
                let start_ms = pattern.read(&text).unwrap().point.millis();
                let start = DateTime::from_timestamp_millis(start_ms)
                    .unwrap()
                    .naive_utc();
                assert!(start <= *time, "{source}: {text}");
                assert_eq!(written(&pattern, start), text, "{source}");
            }
            let before = last_places.insert(text, place);
            assert!(
                before.is_none_or(|before| before + 1 == place),
                "{source}: {time}"
            );
        }
    }
    assert!(accepted > 15, "{accepted}");
}

#[test]
fn every_order_of_adjacent_units_is_accepted_and_agrees_with_chrono() {
    let mut random = SmallRng::seed_from_u64(2);
    for _ in 0..500 {
        let second = random.random_range(0..253_402_300_800);
        let time = DateTime::from_timestamp(second, 0).unwrap().naive_utc();
        let all = [
            ("yyyy", format!("{:04}", time.year())),
            ("MM", format!("{:02}", time.month())),
            ("dd", format!("{:02}", time.day())),
            ("HH", format!("{:02}", time.hour())),
            ("mm", format!("{:02}", time.minute())),
            ("ss", format!("{:02}", time.second())),
        ];
        let first = random.random_range(0..all.len());
        let mut parts = all[first..=random.random_range(first..all.len())].to_vec();
        parts.shuffle(&mut random);
        let (letters, numbers): (Vec<&str>, Vec<String>) = parts.into_iter().unzip();
        let pattern = Pattern::compile(&letters.join("/"), WRITE).unwrap();
        assert_eq!(written(&pattern, time), numbers.join("/"));
    }
}
