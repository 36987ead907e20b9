//! Timestamps as Flink stores them in Parquet with `'parquet.utc-timezone' = 'false'`. It converts them through `java.sql.Timestamp`, which
//! uses the machine's time zone, and the Julian calendar before October 1582.

use arrow::array::{Array, ArrayData, ArrayRef, AsArray, RecordBatch, make_array};
use arrow::datatypes::{DataType, Int64Type};
use arrow::error::ArrowError;
use chrono::{DateTime, TimeZone};

use crate::conform::{per_second, retagged};

const DAY: i64 = 86_400;
/// 1582-10-15, in days since 1970.
const GREGORIAN_START: i64 = -141_427;
/// Days from 0000-03-01 to 1970-01-01. Years that start in March have the leap day at their end.
const MARCH_EPOCH: i64 = 719_468;
/// 1900-01-01, in seconds. Java ignores the local mean times that were in use before.
const ZONES_START: i64 = -2_208_988_800;

/// Stored timestamps to those of SQL.
pub(super) fn decode(rows: &RecordBatch, zone: &impl TimeZone) -> Result<RecordBatch, ArrowError> {
    shift(rows, &|stored| to_local(stored, zone))
}

/// The opposite of [`decode`].
pub(super) fn encode(rows: &RecordBatch, zone: &impl TimeZone) -> Result<RecordBatch, ArrowError> {
    shift(rows, &|local| to_stored(local, zone))
}

/// Days by which the Julian calendar is behind in a century.
fn julian_lag(century: i64) -> i64 {
    century - century.div_euclid(4) - 2
}

fn offset(instant: i64, zone: &impl TimeZone) -> i64 {
    let at = |seconds| {
        let utc = DateTime::from_timestamp(seconds, 0).unwrap_or_default();
        let offset = zone.offset_from_utc_datetime(&utc.naive_utc());
        i64::from(chrono::Offset::fix(&offset).local_minus_utc())
    };
    if instant >= ZONES_START {
        return at(instant);
    }
    // Standard time: the smaller offset of January and July 2025.
    at(1_735_689_600).min(at(1_751_328_000))
}

fn to_local(stored: i64, zone: &impl TimeZone) -> i64 {
    let local = stored.saturating_add(offset(stored, zone));
    match local.div_euclid(DAY) {
        GREGORIAN_START.. => local,
        day => local - julian_lag((day + MARCH_EPOCH + 2).div_euclid(36_525)) * DAY,
    }
}

fn to_stored(local: i64, zone: &impl TimeZone) -> i64 {
    let local = match local.div_euclid(DAY) {
        GREGORIAN_START.. => local,
        day => local + julian_lag((4 * (day + MARCH_EPOCH) + 3).div_euclid(146_097)) * DAY,
    };
    // As in Java, a repeated time has the offset after the transition, and a skipped time the one before.
    let after = offset(local + DAY, zone);
    match offset(local - after, zone) == after {
        true => local - after,
        false => local - offset(local - DAY, zone),
    }
}

/// Applies a function of seconds to the timestamps at every depth.
fn shift(rows: &RecordBatch, by: &impl Fn(i64) -> i64) -> Result<RecordBatch, ArrowError> {
    let columns = rows.columns().iter();
    let columns = columns.map(|column| shift_data(column.to_data(), by).map(make_array));
    let columns: Vec<ArrayRef> = columns.collect::<Result<_, _>>()?;
    crate::batch_of(rows.schema_ref(), columns, rows.num_rows())
}

fn shift_data(data: ArrayData, by: &impl Fn(i64) -> i64) -> Result<ArrayData, ArrowError> {
    let of = data.data_type().clone();
    if let DataType::Timestamp(unit, _) = of {
        let scale = per_second(unit);
        let counts = retagged(&make_array(data), &DataType::Int64)?;
        let counts = counts.as_primitive::<Int64Type>();
        let shifted = counts.try_unary::<_, Int64Type, _>(|value| {
            let seconds = value.div_euclid(scale);
            let change = (by(seconds) - seconds).checked_mul(scale);
            let shifted = change.and_then(|change| value.checked_add(change));
            shifted
                .ok_or_else(|| ArrowError::ComputeError("a timestamp is out of range".to_owned()))
        })?;
        return Ok(retagged(&shifted, &of)?.to_data());
    }
    if data.child_data().is_empty() {
        return Ok(data);
    }
    let children = data.child_data().iter();
    let children = children.map(|child| shift_data(child.clone(), by));
    let children = children.collect::<Result<_, _>>()?;
    data.into_builder().child_data(children).build()
}

#[cfg(test)]
mod tests {
    use chrono::{FixedOffset, NaiveDateTime, Utc};

    use super::*;

    /// The expected values are those of `java.sql.Timestamp.valueOf`.
    #[test]
    fn dates_before_1582_are_julian() {
        let seconds = |text: &str| text.parse::<NaiveDateTime>().unwrap().and_utc().timestamp();
        for (text, stored) in [
            ("0001-01-01T00:00:00", -62_135_769_600),
            ("1000-03-01T01:00:00", -30_604_604_400),
            ("1582-10-04T23:00:00", -12_219_296_400),
            ("1582-10-15T00:00:00", -12_219_292_800),
        ] {
            assert_eq!(to_stored(seconds(text), &Utc), stored, "{text}");
            assert_eq!(to_local(stored, &Utc), seconds(text), "{text}");
        }
        let zone = FixedOffset::east_opt(3600).unwrap();
        for day in (-800_000..30_000).filter(|day| !(-141_437..GREGORIAN_START).contains(day)) {
            assert_eq!(to_local(to_stored(day * DAY, &zone), &zone), day * DAY);
        }
    }
}
