//! MySQL's `connectionTimeZone`. Times are converted here and sessions stay in UTC, because a server knows zones by name only
//! if its time zone tables were loaded.

use chrono::{NaiveDateTime, TimeDelta};
use weir_expr::Zone;

const FORMAT: &str = "%Y-%m-%d %H:%M:%S%.f";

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
            // A URL decodes "+" as a space.
            _ => Zone::parse(&value.replace(' ', "+")).map(Self::Given),
        }
    }
}

/// The zone of a column's texts on the connection, if they are converted from UTC.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Shift {
    pub database: Option<Zone>,
}

impl Shift {
    /// `None` if the text stays as it is.
    pub(super) fn written(self, text: &str) -> Option<String> {
        convert(text, Zone::Utc, self.database?)
    }

    /// The reverse of [`Self::written`].
    pub(super) fn read(self, text: &str) -> Option<String> {
        convert(text, self.database?, Zone::Utc)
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
    let time_ms = time.and_utc().timestamp_millis();
    let difference = TimeDelta::try_milliseconds(to.local_ms(from.instant_ms(time_ms)) - time_ms)?;
    Some(format!("{}{suffix}", time.checked_add_signed(difference)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shift(database: &str) -> Shift {
        let Some(ConnectionZone::Given(zone)) = ConnectionZone::parse(database) else {
            panic!("{database}")
        };
        Shift {
            database: Some(zone),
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
            assert_eq!(ConnectionZone::parse(name), None, "{name}");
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
