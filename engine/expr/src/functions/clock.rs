//! The time now: read once a call, so that the rows of a batch agree. In streaming each batch reads it anew, and a batch job has
//! one time. And event time: how far it has come.

use std::cell::Cell;

use arrow::array::ArrayRef;
use datafusion_common::Result;
use weir_common::clock::Clock;

use super::call::Call;
use super::function::Function;
use super::params::{Param, Returns};
use crate::cast::temporal::from_points;
use crate::column::sql_type;
use crate::value::calendar::Point;
use crate::value::zone::Zone;
use weir_dataflow::types::LogicalType as T;

/// The session time zone, for what is local.
const ZONE: &[Param] = &[Param::Text];

thread_local! {
    static WATERMARK_MS: Cell<Option<i64>> = const { Cell::new(None) };
    static NOW_MS: Cell<Option<i64>> = const { Cell::new(None) };
    static QUERY_TIME_MS: Cell<Option<i64>> = const { Cell::new(None) };
}

/// Says what CURRENT_TIMESTAMP and its relatives give on this thread. `None`: the time of each call.
pub fn set_query_time(time_ms: Option<i64>) {
    QUERY_TIME_MS.set(time_ms);
}

/// Stops the time that functions such as PROCTIME see on this thread. `None` returns to the system's clock.
pub fn set_processing_time(now_ms: Option<i64>) {
    NOW_MS.set(now_ms);
}

pub(super) fn now_ms() -> i64 {
    NOW_MS.get().unwrap_or_else(|| Clock::System.now_ms())
}

/// Says what CURRENT_WATERMARK gives on this thread, until the next operator does. `i64::MIN`: there was no watermark yet.
pub fn set_watermark(watermark_ms: i64) {
    WATERMARK_MS.set(Some(watermark_ms).filter(|ms| *ms > i64::MIN));
}

pub(super) fn functions() -> Vec<Function> {
    let watermark = Function::new(
        "CURRENT_WATERMARK",
        &[Param::Temporal],
        Returns::Rule(|arguments| {
            Ok(match arguments {
                [argument] if matches!(argument.logical_type, T::TimestampLtz(_)) => {
                    T::TimestampLtz(3)
                }
                _ => T::Timestamp(3),
            })
        }),
        current_watermark,
    );
    let clock = |function: Function| function.optional(1).reading_clock().never_null();
    let now = |name, logical_type| clock(Function::new(name, ZONE, logical_type, of_query));
    let row = |name| clock(Function::new(name, ZONE, T::TimestampLtz(3), of_row));
    vec![
        now("CURRENT_TIMESTAMP", T::TimestampLtz(3)).alias("NOW"),
        row("CURRENT_ROW_TIMESTAMP"),
        row("PROCTIME"),
        now("LOCALTIMESTAMP", T::Timestamp(3)),
        now("CURRENT_DATE", T::Date),
        now("LOCALTIME", T::Time(0)).alias("CURRENT_TIME"),
        watermark.reading_clock(),
    ]
}

fn current_watermark(call: &Call) -> Result<ArrayRef> {
    let point = WATERMARK_MS.get().map(|ms| Point::from_units(ms, 1000));
    from_points(call.rows, &sql_type(&call.returns)?, |_| point)
}

fn of_query(call: &Call) -> Result<ArrayRef> {
    current(call, QUERY_TIME_MS.get().unwrap_or_else(now_ms))
}

fn of_row(call: &Call) -> Result<ArrayRef> {
    current(call, now_ms())
}

fn current(call: &Call, now_ms: i64) -> Result<ArrayRef> {
    let now = Point::from_units(now_ms, 1000);
    let target = sql_type(&call.returns)?;
    let zone = match call.len() {
        0 => Zone::Utc,
        _ => super::cast::zone(call.literal(0)?)?,
    };
    let point = match target {
        T::TimestampLtz(_) => now,
        T::Time(_) => zone.local(now).truncated(0),
        _ => zone.local(now),
    };
    from_points(call.rows, &target, |_| Some(point))
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::testing::{call, run, ts};

    #[test]
    fn the_time_now() {
        for name in [
            "CURRENT_TIMESTAMP",
            "NOW",
            "LOCALTIMESTAMP",
            "CURRENT_DATE",
            "CURRENT_ROW_TIMESTAMP",
            "PROCTIME",
        ] {
            let (text, _) = call_once(name);
            assert!(text.starts_with("2"), "{name}: {text}");
        }
        assert_eq!(call_once("LOCALTIME").1, T::Time(0));
        assert_eq!(call_once("UUID").0.len(), 36);
        assert!(call_once("UNIX_TIMESTAMP").0.parse::<i64>().unwrap() > 1_700_000_000);
    }

    #[test]
    fn the_watermark_is_that_of_the_operator() {
        let watermark = || {
            let time = [ts("2024-01-01 00:00:00")];
            call("CURRENT_WATERMARK", &time).unwrap().0
        };
        super::set_watermark(i64::MIN);
        assert_eq!(watermark(), "NULL");
        super::set_watermark(1500);
        assert_eq!(watermark(), "1970-01-01 00:00:01.500");
        super::set_watermark(i64::MIN);
    }

    fn call_once(name: &str) -> (String, T) {
        run(crate::functions::lookup(name).unwrap().call(vec![]), &[]).unwrap()
    }
}
