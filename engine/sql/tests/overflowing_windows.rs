//! A window's result that overflows becomes a dead letter, unless a join would pad its absence.
#![allow(clippy::unwrap_used, clippy::panic)]

use weir_proto::v1::DeadLetters;
use weir_proto::v1::operator::Kind;
use weir_sql::StatementResult;

use crate::plans::{run, session};

const TABLES: &str = "
    CREATE TABLE t (k INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen');
    CREATE TABLE letters (reason STRING) WITH ('connector' = 'print');
    CREATE TABLE results (k INT, total INT) WITH ('connector' = 'print');
    CREATE VIEW w AS SELECT * FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR);
    CREATE VIEW sums AS SELECT k, window_start, window_end, window_time, SUM(v) AS total FROM w
      GROUP BY k, window_start, window_end, window_time;
    SET 'table.exec.dead-letter-table' = 'letters';";

#[test]
fn an_outer_join_does_not_pad_a_dead_letter() {
    for condition in [
        "TRUE",
        "w.window_start = sums.window_start AND w.window_end = sums.window_end",
        "w.window_time BETWEEN sums.window_time - INTERVAL '1' HOUR AND sums.window_time",
    ] {
        for (kind, expected) in [
            ("LEFT", DeadLetters::Dropped),
            ("RIGHT", DeadLetters::DroppedAndFailed),
        ] {
            let insert = format!(
                "INSERT INTO results SELECT w.k, total FROM w {kind} JOIN sums ON w.k = sums.k AND {condition}"
            );
            let StatementResult::Job(job) = run(&mut session(TABLES), &insert).unwrap() else {
                panic!("no job: {insert}");
            };
            let mut operators = job.graph.vertices.iter().flat_map(|vertex| &vertex.chain);
            let last =
                operators.rfind(|operator| matches!(operator.kind, Some(Kind::WindowAggregate(_))));
            assert_eq!(last.unwrap().dead_letters(), expected, "{insert}");
        }
    }
}
