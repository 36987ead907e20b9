//! What the planner makes of 'scan.watermark.advance-when-quiet'.

#![allow(clippy::unwrap_used, clippy::panic)]

use weir_proto::v1;
use weir_sql::StatementResult;

use crate::plans::{run, session};

const KAFKA: &str =
    "'connector' = 'kafka', 'topic' = 't', 'properties.bootstrap.servers' = 'localhost:1',
    'scan.startup.mode' = 'earliest-offset', 'format' = 'json'";

fn plan(columns: &str, options: &str, period: &str) -> Result<v1::JobGraph, String> {
    let script = format!(
        "SET 'table.local-time-zone' = 'Asia/Tokyo';
         SET 'table.exec.source.idle-timeout' = '1 s';
         CREATE TABLE t (other TIMESTAMP(3), {columns}) WITH ({options}, 'scan.watermark.advance-when-quiet' = '{period}');
         SELECT COUNT(*) FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE) GROUP BY window_start, window_end"
    );
    match run(&mut session(""), &script)? {
        StatementResult::Query(query) => Ok(query.graph),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_clock_has_the_zone_and_the_delay_of_the_watermark() {
    for (columns, delay_ms, time_zone) in [
        ("ts TIMESTAMP(3), WATERMARK FOR ts AS ts", 0, "Asia/Tokyo"),
        (
            "ts TIMESTAMP(3) METADATA FROM 'timestamp', WATERMARK FOR ts AS ts",
            0,
            "",
        ),
        (
            "ts TIMESTAMP(0), WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE",
            60_000,
            "Asia/Tokyo",
        ),
        (
            "ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts - INTERVAL '0.5' SECOND",
            500,
            "",
        ),
    ] {
        let graph = plan(columns, KAFKA, "10 s").unwrap();
        let watermark = graph.sources().next().unwrap().1.watermark.clone().unwrap();
        let expected = v1::QuietAdvance {
            after_ms: 10_000,
            delay_ms,
            time_zone: time_zone.to_owned(),
        };
        assert_eq!(
            (watermark.quiet, watermark.idle_timeout_ms),
            (Some(expected), 0)
        );
    }
}

#[test]
fn what_cannot_follow_the_clock_is_refused() {
    let plain = "ts TIMESTAMP(3), WATERMARK FOR ts AS ts";
    for (columns, options, period, reason) in [
        (
            plain,
            "'connector' = 'datagen'",
            "10 s",
            "only Kafka and Kinesis",
        ),
        (plain, KAFKA, "0", "at least '1 s'"),
        (
            "ts TIMESTAMP(3), WATERMARK FOR ts AS other",
            KAFKA,
            "10 s",
            "minus a constant",
        ),
        (
            "ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' MONTH",
            KAFKA,
            "10 s",
            "minus a constant",
        ),
    ] {
        let error = plan(columns, options, period).unwrap_err();
        assert!(
            error.contains("advance-when-quiet") && error.contains(reason),
            "{error}"
        );
    }
}
