//! When a MATCH_RECOGNIZE with two time attributes holds back the watermark.
#![allow(clippy::unwrap_used)]

use weir_connectors::CONNECTORS;
use weir_proto::v1::operator::Kind;
use weir_sql::{SessionDefaults, plan_script};

fn holds_watermark(query: &str) -> bool {
    let script = format!(
        "CREATE TABLE ev (v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
           WITH ('connector' = 'datagen');
         CREATE TABLE sink (t TIMESTAMP(3)) WITH ('connector' = 'blackhole');
         CREATE VIEW m AS SELECT * FROM ev MATCH_RECOGNIZE (ORDER BY ts
           MEASURES MATCH_ROWTIME() AS emitted, ts AS ended
           PATTERN (A B+ C) DEFINE B AS B.v > A.v, C AS C.v < A.v);
         INSERT INTO sink {query}"
    );
    let graphs = plan_script(&script, SessionDefaults::new(CONNECTORS)).unwrap();
    let mut operators = graphs[0].vertices.iter().flat_map(|vertex| &vertex.chain);
    let holds = operators.find_map(|operator| match &operator.kind {
        Some(Kind::MatchRecognize(spec)) => Some(spec.holds_watermark),
        _ => None,
    });
    holds.unwrap()
}

#[test]
fn only_a_consumer_of_the_time_of_the_last_row_makes_it_wait() {
    for (time, holds) in [("ended", true), ("emitted", false)] {
        let window = format!(
            "SELECT MAX(ended) FROM TUMBLE(TABLE m, DESCRIPTOR({time}), INTERVAL '1' MINUTE)
             GROUP BY window_start, window_end"
        );
        let over = format!("SELECT MAX(ended) OVER (ORDER BY {time}) FROM m");
        for query in [window, over] {
            assert_eq!(holds_watermark(&query), holds, "{query}");
        }
    }
    assert!(!holds_watermark("SELECT ended FROM m"));
}
