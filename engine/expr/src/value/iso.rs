//! Reads a timestamp without a pattern: as SQL writes it, or as ISO 8601 does, with or without a zone.

use super::calendar::{self, Point};
use super::pattern_read::Reading;
use super::zone::Zone;

/// [`read`], or for the plan of an earlier release only the form of SQL.
pub(crate) fn read_if(reads_iso: bool, text: &str) -> Option<Reading> {
    if reads_iso {
        read(text)
    } else {
        calendar::parse_timestamp(text).map(Reading::from)
    }
}

/// The day of a text, given the one that its reading as a date has found. That takes any number for a year, as earlier releases do.
pub(crate) fn day_if(reads_iso: bool, text: &str, date: Option<i64>) -> Option<i64> {
    if !reads_iso {
        return date;
    }
    let has_century = !(1..4).contains(&text.bytes().take_while(u8::is_ascii_digit).count());
    date.filter(|_| has_century)
        .or_else(|| Some(read(text)?.point.day))
}

/// "2024-02-29", "2024-02-29 13:04:05.6", "2024-02-29T13:04Z" or "2024-02-29T13:04:05+01:00[Europe/Oslo]".
fn read(text: &str) -> Option<Reading> {
    if let Some(point) = calendar::parse_timestamp(text) {
        return Some(point.into());
    }
    let (date, rest) = text.split_once(['T', 't', ' '])?;
    let is_of_time = |next: char| matches!(next, '0'..='9' | ':' | '.' | ',');
    let (time, suffix) = rest.split_at(rest.find(|next| !is_of_time(next)).unwrap_or(rest.len()));
    if !time.contains(':') {
        return None;
    }
    let midnight = calendar::parse_timestamp(date)?;
    let nanos = if time.contains(',') {
        calendar::parse_time(&time.replace(',', "."))?
    } else {
        calendar::parse_time(time)?
    };
    let point = Point { nanos, ..midnight };
    if suffix.is_empty() {
        return Some(point.into());
    }
    let zone = zone(suffix.strip_prefix(' ').unwrap_or(suffix))?;
    Some(Reading::in_zone(point, zone))
}

/// An offset decides over a region behind it. An abbreviation such as CET is no zone here, because it can mean several offsets.
fn zone(text: &str) -> Option<Zone> {
    let name = match text.strip_suffix(']').and_then(|text| text.split_once('[')) {
        Some(("", region)) => region,
        Some((offset, region)) => Zone::parse(region).map(|_| offset)?,
        None if text == "z" => "Z",
        None => text,
    };
    Zone::parse(name).filter(|zone| name.contains('/') || !matches!(zone, Zone::Named(_)))
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, FixedOffset, SecondsFormat};
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn reads_what_chrono_writes() {
        let mut random = SmallRng::seed_from_u64(1);
        for _ in 0..2000 {
            let millis = random.random_range(-60_000_000_000_000..250_000_000_000_000);
            let offset = FixedOffset::east_opt(random.random_range(-4..=4) * 12_600).unwrap();
            let time = DateTime::from_timestamp_millis(millis).unwrap();
            let time = time.with_timezone(&offset);
            let texts = [
                time.to_rfc3339_opts(SecondsFormat::AutoSi, true),
                time.format("%F %T%.6f%z").to_string(),
                time.format("%FT%T%.9f %:z").to_string(),
            ];
            for text in texts {
                let reading = read(&text).unwrap();
                let written = time.naive_local().and_utc().timestamp_millis();
                assert_eq!(reading.point.millis(), written, "{text}");
                assert_eq!(reading.offset, Some(written - millis), "{text}");
            }
        }
    }

    #[test]
    fn reads_regions_and_short_forms_and_nothing_else() {
        let noon = calendar::parse_timestamp("2024-07-01 12:00:00").unwrap();
        for (text, hours) in [
            ("2024-07-01T12:00", None),
            ("2024-07-01t12:00:00,0z", Some(0)),
            ("2024-07-01 12:00:00+02", Some(2)),
            ("2024-07-01 12:00:00 UTC", Some(0)),
            ("2024-07-01 12:00:00 Europe/Oslo", Some(2)),
            ("2024-07-01T12:00+01:00[Europe/Oslo]", Some(1)),
        ] {
            let reading = read(text).unwrap();
            assert_eq!(reading.point, noon, "{text}");
            assert_eq!(
                reading.offset,
                hours.map(|hours| hours * 3_600_000),
                "{text}"
            );
        }
        for text in [
            "2024-07-01T",
            "2024-07-01T12",
            "2024-02-30T12:00:00",
            "2024-07-01T12:00:00 ",
            "2024-07-01 01:00:00 PM",
            "2024-07-01 12:00:00 CET",
            "2024-07-01T12:00:00+25:00",
            "2024-07-01T12:00:00Z[Mars/Base]",
            "24-07-01T12:00:00",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
