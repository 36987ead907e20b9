//! Short names of time zones, for the pattern letter `z`.

use chrono::{DateTime, TimeZone};
use chrono_tz::OffsetName;

use super::zone::Zone;

/// Java's names for large zones that have only a numeric one in the tz database. They apply while
/// the zone is this many minutes ahead of UTC.
const UNNAMED: [(&str, &str, i64); 16] = [
    ("America/Argentina/Buenos_Aires", "ART", -180),
    ("America/Bogota", "COT", -300),
    ("America/Caracas", "VET", -240),
    ("America/Lima", "PET", -300),
    ("America/Santiago", "CLT", -240),
    ("America/Santiago", "CLST", -180),
    ("America/Sao_Paulo", "BRT", -180),
    ("America/Sao_Paulo", "BRST", -120),
    ("Asia/Bangkok", "ICT", 420),
    ("Asia/Dubai", "GST", 240),
    ("Asia/Ho_Chi_Minh", "ICT", 420),
    ("Asia/Kuala_Lumpur", "MYT", 480),
    ("Asia/Riyadh", "AST", 180),
    ("Asia/Singapore", "SGT", 480),
    ("Asia/Tehran", "IRST", 210),
    ("Europe/Istanbul", "TRT", 180),
];

/// The names that are read, with their minutes ahead of UTC.
const READ: [(&str, i64); 28] = [
    ("AEDT", 660),
    ("AEST", 600),
    ("AKDT", -480),
    ("AKST", -540),
    ("BRT", -180),
    ("BST", 60),
    ("CDT", -300),
    ("CEST", 120),
    ("CET", 60),
    ("CST", -360),
    ("EDT", -240),
    ("EEST", 180),
    ("EET", 120),
    ("EST", -300),
    ("HKT", 480),
    ("HST", -600),
    ("IST", 330),
    ("JST", 540),
    ("KST", 540),
    ("MDT", -360),
    ("MSK", 180),
    ("MST", -420),
    ("NZST", 720),
    ("PDT", -420),
    ("PST", -480),
    ("SGT", 480),
    ("WEST", 60),
    ("WET", 0),
];

/// "CEST"; "GMT+08:00" for a zone without a name.
pub(crate) fn short_name(zone: Zone, utc_ms: i64) -> String {
    let minutes = zone.offset_at(utc_ms) / 60_000;
    let name = match (zone, DateTime::from_timestamp_millis(utc_ms)) {
        (Zone::Utc, _) => Some("UTC".to_owned()),
        (Zone::Named(zone), Some(instant)) => {
            let offset = zone.offset_from_utc_datetime(&instant.naive_utc());
            let mut known = UNNAMED.iter();
            let known = known.find(|entry| entry.0 == zone.name() && entry.2 == minutes);
            let name = known.map(|entry| entry.1).or(offset.abbreviation());
            name.map(str::to_owned)
        }
        _ => None,
    };
    let sign = if minutes < 0 { '-' } else { '+' };
    let (hours, minutes) = (minutes.abs() / 60, minutes.abs() % 60);
    name.unwrap_or_else(|| format!("GMT{sign}{hours:02}:{minutes:02}"))
}

/// The name at the start of a text, its seconds ahead of UTC, and the rest of the text.
pub(super) fn read(text: &str) -> Option<(&'static str, i64, &str)> {
    let (name, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_uppercase).count());
    let (name, minutes) = READ.iter().find(|entry| entry.0 == name)?;
    Some((name, minutes * 60, rest))
}
