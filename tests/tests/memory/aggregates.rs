//! One large window, many open sessions and one hot key, each several times the budget.

use weir_tests::memory::run;
use weir_tests::sql::fold::Rows;

const BUDGET: u64 = 64 << 20;
/// With their padding, these rows take about 400 MB.
const WIDE_ROWS: u64 = 1_000_000;
const DISTINCT_VALUES: u64 = 8_000_000;

/// Runs `query` on the rows 1 to `rows`, which span two seconds. Each subtask has one key group.
fn lines(rows: u64, query: &str) -> Vec<String> {
    let script = format!(
        "SET 'pipeline.max-parallelism' = '2';
         CREATE TABLE t (
           id BIGINT,
           pad STRING,
           ts AS TO_TIMESTAMP_LTZ(MOD(id, 2) * 1000, 3),
           WATERMARK FOR ts AS ts - INTERVAL '1' HOUR
         ) WITH (
           'connector' = 'datagen', 'rows-per-second' = '1000000000', 'fields.pad.length' = '400',
           'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '{rows}'
         );
         CREATE VIEW w AS SELECT * FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE));
         {query};"
    );
    let measured = run(BUDGET, 2, &script).unwrap();
    measured.assert_within_budget();
    measured.lines
}

/// Checks the number of rows of `query`, the sum of their `id`, and that `pad` is intact.
fn check(rows: u64, query: &str, (count, sum): (u64, u64)) {
    let summary = "SELECT COUNT(*) AS n, SUM(id) AS s, MIN(CHAR_LENGTH(pad)) AS p";
    let expected = format!(r#"{{"n":{count},"s":{sum},"p":400}}"#);
    check_rows(rows, &format!("{summary} FROM ({query})"), &[expected]);
}

fn check_rows(rows: u64, query: &str, expected: &[String]) {
    let mut found = Rows::default();
    for line in lines(rows, query) {
        found.change(&line).unwrap();
    }
    assert_eq!(found.difference(&Rows::of(expected)), "");
}

fn sum_up_to(last: u64) -> u64 {
    last * (last + 1) / 2
}

#[test]
fn a_tumbling_window_with_many_keys() {
    let query = "SELECT id, MAX(pad) AS pad FROM w GROUP BY id, window_start, window_end";
    check(WIDE_ROWS, query, (WIDE_ROWS, sum_up_to(WIDE_ROWS)));
}

#[test]
#[ignore = "long: make test-full"]
fn the_held_output_of_a_batch_job() {
    for query in [
        "SELECT id, MAX(pad) AS pad FROM t GROUP BY id",
        "SELECT a.id, a.pad FROM t a LEFT JOIN (SELECT id FROM t WHERE id < 9) b ON a.id = b.id",
        "SELECT id, pad FROM (
           SELECT *, ROW_NUMBER() OVER (PARTITION BY id / 2 ORDER BY pad) AS n FROM t) WHERE n <= 2",
    ] {
        let summary = format!(
            "SET 'execution.runtime-mode' = 'batch';
             SELECT SUM(id) AS s, MIN(CHAR_LENGTH(pad)) AS p FROM ({query})"
        );
        let expected = format!(r#"{{"s":{},"p":400}}"#, sum_up_to(WIDE_ROWS));
        check_rows(WIDE_ROWS, &summary, &[expected]);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn hopping_windows_with_many_keys_of_several_lengths() {
    // A key has the rows 2k - 1 and 2k, one in each slice, and is in three windows.
    let query = "SELECT SUM(DISTINCT id) AS id, MAX(pad) AS pad
        FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '2' SECOND))
        GROUP BY CAST((id + 1) / 2 AS STRING), window_start, window_end";
    let expected = (WIDE_ROWS / 2 * 3, sum_up_to(WIDE_ROWS) * 2);
    check(WIDE_ROWS, query, expected);
}

#[test]
#[ignore = "long: make test-full"]
fn many_open_sessions() {
    let query = "SELECT id, MAX(pad) AS pad
        FROM TABLE(SESSION(TABLE t PARTITION BY id, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
        GROUP BY id, window_start, window_end";
    check(WIDE_ROWS, query, (WIDE_ROWS, sum_up_to(WIDE_ROWS)));
}

#[test]
#[ignore = "long: make test-full"]
fn a_hopping_window_with_many_distinct_values() {
    // The odd and the even rows have the same values, and the middle window has both.
    let query = "SELECT COUNT(DISTINCT (id + 1) / 2) AS n
        FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '2' SECOND))
        GROUP BY window_start, window_end";
    let row = format!(r#"{{"n":{}}}"#, DISTINCT_VALUES / 2);
    check_rows(DISTINCT_VALUES, query, &vec![row; 3]);
}

#[test]
#[ignore = "long: make test-full"]
fn one_key_with_many_distinct_values() {
    let different = DISTINCT_VALUES - 100_000;
    let query = format!("SELECT COUNT(DISTINCT MOD(id, {different})) AS n FROM t");
    check_rows(
        DISTINCT_VALUES,
        &query,
        &[format!(r#"{{"n":{different}}}"#)],
    );
}

#[test]
#[ignore = "long: make test-full"]
fn min_and_max_of_one_key_with_retractions() {
    // The last rows retract the smallest values.
    let (keys, retracted) = (WIDE_ROWS - 20_000, 20_000);
    let query = format!(
        "SELECT CAST(SUBSTRING(MIN(v), 1, 9) AS BIGINT) AS low, CAST(SUBSTRING(MAX(v), 1, 9) AS BIGINT) AS high
         FROM (SELECT MAX(LPAD(CAST(id AS STRING), 9, '0') || SUBSTRING(pad, 1, 100)) AS v FROM t GROUP BY MOD(id, {keys}))"
    );
    let row = format!(r#"{{"low":{},"high":{WIDE_ROWS}}}"#, retracted + 1);
    check_rows(WIDE_ROWS, &query, &[row]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_window_join_with_one_hot_key_on_either_side() {
    let few = "(SELECT id - 1 AS k, window_start, window_end FROM w WHERE id <= 3) AS f";
    let many = "(SELECT id, pad, id / 2000000 AS k, window_start, window_end FROM w) AS m";
    for (left, right) in [(few, many), (many, few)] {
        let query = format!(
            "SELECT id, pad FROM {left} FULL JOIN {right}
             ON f.k = m.k AND f.window_start = m.window_start AND f.window_end = m.window_end"
        );
        check(WIDE_ROWS, &query, (WIDE_ROWS + 2, sum_up_to(WIDE_ROWS)));
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_window_top_n_without_a_key() {
    let last = WIDE_ROWS - 10;
    let query = format!(
        "SELECT id, pad FROM (
           SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY id) AS place FROM w
         ) WHERE place <= {last} AND place = id"
    );
    check(WIDE_ROWS, &query, (last, sum_up_to(last)));
}

#[test]
#[ignore = "long: make test-full"]
fn a_window_deduplication_with_many_keys() {
    // The even row of each key is the earlier one.
    let query = "SELECT id, pad FROM (
          SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end, k ORDER BY ts) AS place
          FROM (SELECT *, (id + 1) / 2 AS k FROM w)
        ) WHERE place = 1";
    let keys = WIDE_ROWS / 2;
    check(WIDE_ROWS, query, (keys, 2 * sum_up_to(keys)));
}

#[test]
#[ignore = "long: make test-full"]
fn order_by_at_the_end_of_the_input_and_by_time() {
    let (even, odd) = ((2..=WIDE_ROWS).step_by(2), (1..=WIDE_ROWS).step_by(2));
    let cases: [(&str, Vec<u64>); 2] = [
        (
            "SET 'execution.runtime-mode' = 'batch'; SELECT id FROM t ORDER BY id DESC, pad",
            (1..=WIDE_ROWS).rev().collect(),
        ),
        (
            "SELECT id FROM t ORDER BY ts, id, pad",
            even.chain(odd).collect(),
        ),
    ];
    for (query, ids) in cases {
        let line = |id| format!(r#"{{"op":"+I","row":{{"id":{id}}}}}"#);
        let found = lines(WIDE_ROWS, query);
        assert!(found.into_iter().eq(ids.into_iter().map(line)), "{query}");
    }
}
