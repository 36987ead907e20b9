//! MySQL's `connectionTimeZone`. Times are converted here and sessions stay in UTC, because a server knows zones by name only
//! if its time zone tables were loaded.

use chrono::{FixedOffset, NaiveDateTime, Offset, TimeDelta, TimeZone, Utc};
use chrono_tz::Tz;

const FORMAT: &str = "%Y-%m-%d %H:%M:%S%.f";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Zone {
    Fixed(FixedOffset),
    Named(Tz),
}

impl Default for Zone {
    fn default() -> Self {
        Self::Fixed(Utc.fix())
    }
}

impl Zone {
    /// `Europe/Berlin`, `GMT+8` or `-03:30`.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let offset = name.trim_start_matches("UTC").trim_start_matches("GMT");
        // A URL decodes "+" as a space.
        let (sign, digits) = match offset.split_at_checked(1) {
            Some(("+" | " ", digits)) => (1, digits),
            Some(("-", digits)) => (-1, digits),
            Some(("Z", "")) => return Some(Self::default()),
            _ => return name.parse().ok().map(Self::Named),
        };
        let (hours, minutes) = match digits.split_once(':') {
            Some(parts) => parts,
            None if digits.len() > 2 => digits.split_at_checked(digits.len() - 2)?,
            None => (digits, "0"),
        };
        let minutes =
            i32::from(hours.parse::<u8>().ok()?) * 60 + i32::from(minutes.parse::<u8>().ok()?);
        FixedOffset::east_opt(sign * minutes * 60).map(Self::Fixed)
    }

    fn offset_at(self, utc: NaiveDateTime) -> FixedOffset {
        match self {
            Self::Fixed(offset) => offset,
            Self::Named(zone) => zone.offset_from_utc_datetime(&utc).fix(),
        }
    }

    /// A time that is repeated or skipped has the offset from before the transition.
    fn to_utc(self, local: NaiveDateTime) -> Option<NaiveDateTime> {
        if let Self::Named(zone) = self
            && let Some(time) = zone.from_local_datetime(&local).earliest()
        {
            return Some(time.naive_utc());
        }
        local.checked_sub_offset(self.offset_at(local.checked_sub_signed(TimeDelta::days(1))?))
    }
}

/// The value of `connectionTimeZone`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionZone {
    /// That of the job.
    Local,
    Server,
    Given(Zone),
}

impl ConnectionZone {
    pub(super) fn parse(value: &str) -> Option<Self> {
        match value.to_ascii_uppercase().as_str() {
            "LOCAL" => Some(Self::Local),
            "SERVER" => Some(Self::Server),
            _ => Zone::parse(value).map(Self::Given),
        }
    }
}

/// The zones of a column's texts in the job and on the connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Shift {
    pub job: Zone,
    pub database: Zone,
}

impl Shift {
    /// `None` if the text stays as it is.
    pub(super) fn written(self, text: &str) -> Option<String> {
        convert(text, self.job, self.database)
    }

    /// The reverse of [`Self::written`].
    pub(super) fn read(self, text: &str) -> Option<String> {
        convert(text, self.database, self.job)
    }
}

/// The shift of each parameter and result column of a query.
#[derive(Debug, Default)]
pub(super) struct Shifts {
    pub parameters: Vec<Shift>,
    pub results: Vec<Shift>,
}

fn convert(text: &str, from: Zone, to: Zone) -> Option<String> {
    if from == to {
        return None;
    }
    let (time, suffix) = NaiveDateTime::parse_and_remainder(text, FORMAT).ok()?;
    let utc = from.to_utc(time)?;
    Some(format!(
        "{}{suffix}",
        utc.checked_add_offset(to.offset_at(utc))?
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shift(database: &str) -> Shift {
        Shift {
            database: Zone::parse(database).unwrap(),
            ..Shift::default()
        }
    }

    #[test]
    fn zones_have_names_or_offsets() {
        for name in ["Asia/Shanghai", "GMT+8", "GMT 8", "UTC+08:00", "+0800"] {
            assert_eq!(
                shift(name).written("2026-01-01 20:00:00.5").unwrap(),
                "2026-01-02 04:00:00.500",
                "{name}"
            );
        }
        for name in ["", "Mars", "+99", "+é1"] {
            assert_eq!(Zone::parse(name), None, "{name}");
        }
    }

    #[test]
    fn transitions_and_zero_dates_are_read() {
        let berlin = shift("Europe/Berlin");
        assert_eq!(
            berlin.read("2026-03-29 02:30:00Z").unwrap(),
            "2026-03-29 01:30:00Z"
        );
        assert_eq!(
            berlin.read("2026-10-25 02:30:00Z").unwrap(),
            "2026-10-25 00:30:00Z"
        );
        assert_eq!(berlin.read("0000-00-00 00:00:00Z"), None);
    }
}
