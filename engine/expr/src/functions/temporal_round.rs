//! FLOOR and CEIL of dates and times TO a unit.

use arrow::array::ArrayRef;
use datafusion_common::Result;
use weir_dataflow::types::LogicalType;

use super::call::Call;
use super::temporal::{try_points, unit_of_length};
use super::unit::Unit;
use crate::cast::temporal::points;
use crate::column::sql_type;
use crate::value::calendar::{self, Point};
use crate::value::zone::Zone;

/// Argument 0 brought down to the start of the unit named by argument 1, or up to the next one.
pub(super) fn round_to_unit(call: &Call, up: bool) -> Result<ArrayRef> {
    let (unit, target) = (unit_of_length(call, 1)?, sql_type(&call.returns)?);
    let array = call.array(0)?;
    let read = points(array.as_ref())?;
    let zone = match (&target, call.len()) {
        (LogicalType::TimestampLtz(_), 3) => super::cast::zone(call.literal(2)?)?,
        _ => Zone::Utc,
    };
    let is_of_days = unit
        .nanos()
        .is_none_or(|nanos| nanos >= calendar::NANOS_PER_DAY);
    try_points(call, |row| {
        let instant = read(row)?;
        let point = zone.local(instant);
        let low = floor(point, unit)?;
        let rounded = if up && low != point {
            next(low, unit)?
        } else {
            low
        };
        // Midnight may have another offset. An hour that comes twice must keep its own.
        Some(Ok(if is_of_days {
            zone.instant(rounded)
        } else {
            rounded.minus(zone.offset_at(instant.millis()))
        }))
    })
}

fn floor(point: Point, unit: Unit) -> Option<Point> {
    let start_of = |day: i64| Some(Point { day, nanos: 0 });
    let (year, month, _) = calendar::civil(point.day);
    match unit {
        Unit::Millennium => start_of(calendar::days((year - 1).div_euclid(1000) * 1000 + 1, 1, 1)),
        Unit::Century => start_of(calendar::days((year - 1).div_euclid(100) * 100 + 1, 1, 1)),
        Unit::Decade => start_of(calendar::days(year.div_euclid(10) * 10, 1, 1)),
        Unit::Year => start_of(calendar::days(year, 1, 1)),
        Unit::Quarter => start_of(calendar::days(year, (month - 1) / 3 * 3 + 1, 1)),
        Unit::Month => start_of(calendar::days(year, month, 1)),
        // Weeks start on Sunday here, other than in EXTRACT.
        Unit::Week => start_of(point.day - i64::from(calendar::iso_weekday(point.day) % 7)),
        Unit::Day => start_of(point.day),
        other => {
            let size = other.nanos()?;
            Some(Point::new(point.day, point.nanos - point.nanos % size))
        }
    }
}

/// The start of the unit after the one that starts at `point`.
fn next(point: Point, unit: Unit) -> Option<Point> {
    let later = |day: i64| Some(Point { day, nanos: 0 });
    match unit {
        Unit::Week => later(point.day + 7),
        Unit::Day => later(point.day + 1),
        other => match other.months() {
            Some(months) => later(calendar::add_months(point.day, months)),
            None => Some(Point::carrying(point.day, point.nanos + other.nanos()?)),
        },
    }
}
