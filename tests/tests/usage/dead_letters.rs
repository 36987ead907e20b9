//! What becomes a dead letter in a bounded job, and what still fails it.

use serde_json::{Value, json};
use weir_tests::process::weir;
use weir_tests::said::{Said, said};

const LETTERS: &str = "(`record` STRING, `reason` STRING)";
const RECORDS: &str = r#"{"id":1,"s":"1","ts":"2020-01-01 00:00:01"}
{"id":2,"s":"n/a","ts":"2020-01-01 00:00:02"}
{"id":3,"s":"3"}
"#;

/// Returns the kind and the record of each letter.
fn run(columns: &str, query: &str) -> (Said, Value) {
    run_on(RECORDS, columns, query)
}

fn run_on(records: &str, columns: &str, query: &str) -> (Said, Value) {
    run_in("streaming", records, columns, query)
}

fn run_in(mode: &str, records: &str, columns: &str, query: &str) -> (Said, Value) {
    let directory = tempfile::tempdir().unwrap();
    let script = format!(
        "CREATE TABLE t (id INT, s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
           WITH ('connector' = 'filesystem', 'path' = 'in.json', 'format' = 'json');
         CREATE TABLE timed (s STRING, ts AS TO_TIMESTAMP_LTZ(CAST(s AS BIGINT), 3), WATERMARK FOR ts AS ts)
           WITH ('connector' = 'filesystem', 'path' = 'in.json', 'format' = 'json');
         CREATE TABLE side (id INT, s STRING, n AS CAST(s AS INT))
           WITH ('connector' = 'filesystem', 'path' = 'in.json', 'format' = 'json');
         CREATE TABLE numbers (id INT, s INT) WITH ('connector' = 'filesystem', 'path' = 'in.json', 'format' = 'json');
         CREATE TABLE letters {columns} WITH ('connector' = 'filesystem', 'path' = 'letters', 'format' = 'json');
         CREATE TABLE o (n BIGINT NOT NULL) WITH ('connector' = 'print');
         SET 'parallelism.default' = '1';
         SET 'execution.runtime-mode' = '{mode}';
         SET 'table.exec.dead-letter-table' = 'letters';
         INSERT INTO o {query};"
    );
    std::fs::write(directory.path().join("in.json"), records).unwrap();
    std::fs::write(directory.path().join("job.sql"), script).unwrap();
    let result = said(
        weir()
            .current_dir(&directory)
            .args(["job", "run", "--local", "job.sql"]),
    );
    let mut letters = Vec::new();
    for file in directory
        .path()
        .join("letters")
        .read_dir()
        .into_iter()
        .flatten()
    {
        for line in std::fs::read_to_string(file.unwrap().path())
            .unwrap_or_default()
            .lines()
        {
            let letter: Value = serde_json::from_str(line).unwrap();
            let record: Value = serde_json::from_str(letter["record"].as_str().unwrap()).unwrap();
            letters.push(json!([
                letter["reason"].as_str().unwrap().split(':').next(),
                record
            ]));
        }
    }
    (result, letters.into())
}

#[test]
fn one_bad_row_leaves_the_others_alone() {
    let count = |table: &str| {
        format!(
            "SELECT COUNT(*) FROM TUMBLE(TABLE {table}, DESCRIPTOR(ts), INTERVAL '1' DAY) GROUP BY window_start, window_end"
        )
    };
    let failed = ("FAILED", "s", json!("n/a"));
    let cases = [
        (
            "SELECT CAST(s AS INT) FROM t",
            "+I[1] +I[3]",
            failed.clone(),
        ),
        (
            "SELECT id FROM t WHERE CAST(s AS INT) > 1",
            "+I[3]",
            failed.clone(),
        ),
        (
            "SELECT a.id FROM t a JOIN (VALUES (1), (2)) b (k) ON a.id = k AND CAST(s AS INT) >= k",
            "+I[1]",
            failed.clone(),
        ),
        (&count("timed"), "+I[2]", failed),
        (&count("t"), "+I[2]", ("LATE", "ts", Value::Null)),
        (
            "SELECT TRY_CAST(s AS INT) FROM t",
            "+I[1] +I[3]",
            ("REJECTED", "n", Value::Null),
        ),
    ];
    for (query, rows, (kind, column, value)) in cases {
        let (result, letters) = run(LETTERS, query);
        assert_eq!(
            Vec::from_iter(result.fine().lines()).join(" "),
            rows,
            "{query}"
        );
        assert_eq!(letters.as_array().unwrap().len(), 1, "{query}: {letters}");
        assert_eq!(letters[0][0], kind, "{query}");
        assert_eq!(
            letters[0][1].get(column),
            Some(&value),
            "{query}: {letters}"
        );
    }
}

#[test]
fn a_row_that_an_expression_does_not_reach_is_no_letter() {
    let window =
        "FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' DAY) GROUP BY window_start, window_end";
    let filtered = format!(
        "SELECT COUNT(*) * 10 + COALESCE(SUM(CAST(s AS INT)) FILTER (WHERE id = 1), 0) {window}"
    );
    let joined = "SELECT id FROM t JOIN (VALUES (1)) b (k) ON id = k WHERE CAST(s AS INT) > 0";
    for (query, rows) in [(filtered.as_str(), "+I[25]"), (joined, "+I[1]")] {
        assert_eq!(
            failures(&["5", "n/a"], query),
            (rows.to_owned(), Vec::new())
        );
    }
}

#[test]
fn a_failing_condition_takes_no_row_from_other_readers_of_its_table() {
    let query = "SELECT id FROM t WHERE CAST(s AS INT) > 9 UNION ALL SELECT id FROM t WHERE id = 2";
    let (rows, letters) = failures(&["5", "n/a"], query);
    assert_eq!((rows.as_str(), letters.len()), ("+I[2]", 1));
}

/// Runs a query on rows with these values of `s`, and returns its output and the records of its letters.
fn failures(values: &[&str], query: &str) -> (String, Vec<Value>) {
    let record = |(value, id): (&&str, i32)| {
        format!(
            "{}\n",
            json!({"id": id, "s": value, "ts": format!("2020-01-01 00:00:0{id}")})
        )
    };
    let records: String = values.iter().zip(1..).map(record).collect();
    let (result, letters) = run_on(&records, LETTERS, query);
    let letters = letters.as_array().unwrap().iter().map(|letter| {
        assert_eq!(letter[0], "FAILED", "{query}");
        letter[1].clone()
    });
    (
        Vec::from_iter(result.fine().lines()).join(" "),
        letters.collect(),
    )
}

#[test]
#[ignore = "long: make test-full"]
fn a_pattern_goes_on_after_a_failed_expression() {
    let query = |measure: &str, define: &str| {
        format!(
            "SELECT n FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES {measure} AS n AFTER MATCH SKIP PAST LAST ROW PATTERN (A B) DEFINE {define})"
        )
    };
    let ids = "A.id * 10 + B.id";
    // The rows around the failed one are adjacent.
    for define in ["B AS CAST(B.s AS INT) > 0", "B AS CAST(B.s AS INT) >= A.id"] {
        let (rows, letters) = failures(&["1", "x", "3", "y", "5"], &query(ids, define));
        assert_eq!(rows, "+I[13] +I[45]", "{define}");
        assert_eq!(
            letters,
            [json!({"id": 2, "s": "x", "ts": "2020-01-01T00:00:02"})]
        );
    }
    // The value of an earlier row ends its partial match, and costs no later row.
    let (rows, letters) = failures(
        &["x", "2", "3"],
        &query(ids, "B AS B.id > CAST(A.s AS INT)"),
    );
    assert_eq!((rows.as_str(), letters.len()), ("+I[23]", 1));
    assert_eq!(letters[0], json!({"A.s": "x", "B.id": 2}));

    let (rows, letters) = failures(
        &["x", "2", "3", "4"],
        &query("CAST(A.s AS INT)", "B AS B.id > 0"),
    );
    assert_eq!((rows.as_str(), letters.len()), ("+I[3]", 1));
    assert_eq!(letters[0], json!({"A.s": "x", "B.id": 2}));
}

#[test]
#[ignore = "long: make test-full"]
fn a_failed_argument_costs_only_a_match_that_reads_it() {
    for value in ["SUM(CAST(B.s AS INT))", "LAST(CAST(B.s AS INT))"] {
        let query = format!(
            "SELECT n FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES {value} AS n AFTER MATCH SKIP PAST LAST ROW PATTERN (A B) DEFINE A AS A.id > 0)"
        );
        let (rows, letters) = failures(&["a", "2", "b", "x", "c", "6"], &query);
        assert_eq!(
            (rows.as_str(), letters.len()),
            ("+I[2] +I[6]", 1),
            "{value}"
        );
        assert_eq!(letters[0]["A.id"], 3);
    }
}

#[test]
fn a_match_without_a_row_to_skip_to_is_a_letter() {
    let query = "SELECT n FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES A.id AS n AFTER MATCH SKIP TO LAST B PATTERN (A B? C)
        DEFINE A AS A.s = 'a', B AS B.s = 'b', C AS C.s = 'c')";
    let (rows, letters) = failures(&["a", "c", "a", "b", "c"], query);
    assert_eq!((rows.as_str(), letters.len()), ("+I[3]", 1));
    assert_eq!(letters[0]["A.id"], 1);
}

#[test]
fn an_undecodable_record_of_a_lookup_table_is_one_letter() {
    let query = "SELECT numbers.s FROM (SELECT id, PROCTIME() AS p FROM t) a JOIN numbers FOR SYSTEM_TIME AS OF a.p ON a.id = numbers.id";
    let (result, letters) = run(LETTERS, query);
    assert_eq!(Vec::from_iter(result.fine().lines()), ["+I[1]", "+I[3]"]);
    assert_eq!(
        letters,
        json!([["SKIPPED", {"id": 2, "s": "n/a", "ts": "2020-01-01 00:00:02"}]])
    );
}

#[test]
#[ignore = "long: make test-full"]
fn no_aggregate_counts_a_row_with_a_duplicate_key() {
    let select = "SELECT SUM(id) * 100 + CHAR_LENGTH(JSON_OBJECTAGG(KEY s VALUE id))";
    let window =
        "TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' DAY) GROUP BY window_start, window_end";
    for from in ["t", window] {
        let (rows, letters) = failures(&["a", "a", "b"], &format!("{select} FROM {from}"));
        // The object is {"a":1,"b":3}.
        assert!(rows.ends_with("[413]"), "{rows}");
        assert_eq!((letters.len(), &letters[0]["id"]), (1, &json!(2)));
    }
    let absent =
        "SELECT CHAR_LENGTH(JSON_OBJECTAGG(KEY s VALUE NULLIF(id, 1) ABSENT ON NULL)) FROM t";
    let (rows, letters) = failures(&["a", "a"], absent);
    assert!(rows.ends_with("[7]") && letters.is_empty(), "{rows}");
}

#[test]
#[ignore = "long: make test-full"]
fn a_failed_column_of_a_lookup_table_is_a_letter_of_each_row_that_asks() {
    let query = "SELECT side.n FROM (SELECT id, MOD(id, 2) + 1 AS k, PROCTIME() AS p FROM t) a
        JOIN side FOR SYSTEM_TIME AS OF a.p ON a.k = side.id AND a.id < side.n";
    let (rows, letters) = failures(&["7", "x", "3"], query);
    assert_eq!(rows, "+I[7]");
    let askers = letters
        .iter()
        .map(|letter| json!([letter["id"], letter["s"]]));
    assert_eq!(Vec::from_iter(askers), [json!([1, "x"]), json!([3, "x"])]);
}

#[test]
fn only_a_row_that_stays_in_updating_input_is_a_dead_letter() {
    // The first group has the maximum 'n/a' for good, and the second until its next row.
    let records = r#"{"id":1,"s":"n/a"}
{"id":2,"s":"-"}
{"id":2,"s":"7"}
"#;
    let query = "SELECT CAST(MAX(s) AS INT) FROM t GROUP BY id";
    let (result, letters) = run_on(records, LETTERS, query);
    assert!(result.fine().trim().ends_with("[7]"));
    assert_eq!(letters.as_array().map(Vec::len), Some(1), "{letters}");
    assert!(letters.to_string().contains("n/a"), "{letters}");
}

#[test]
fn an_overflowing_sum_is_not_taken_for_a_sum_of_no_rows() {
    let sum = "SELECT SUM(9000000000000000000) AS total FROM t y";
    let correlated = format!("SELECT COALESCE(({sum} WHERE y.id > x.id), 0) FROM t x");
    let filtered = format!(
        "SELECT COALESCE(total, 0) FROM t LEFT JOIN ({sum} GROUP BY id / 2 HAVING COUNT(*) > 1) ON id < total"
    );
    for (mode, query) in [("streaming", correlated), ("batch", filtered)] {
        let (result, letters) = run_in(mode, RECORDS, LETTERS, &query);
        result.refuses(&["overflows BIGINT", "outer join or a subquery"]);
        assert_eq!(letters, json!([]), "{query}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn an_overflowing_group_is_a_dead_letter_unless_a_join_would_show_its_absence() {
    let sums = "(SELECT id / 2 AS k, SUM(9000000000000000000) AS total FROM t GROUP BY id / 2)";
    for (query, rows) in [
        (
            "SELECT VAR_POP(id * 9000000000) FROM t GROUP BY id / 2".to_owned(),
            "+I[0]",
        ),
        (
            format!("SELECT total FROM {sums} LEFT JOIN t ON id = k"),
            "+I[9000000000000000000]",
        ),
        (
            format!(
                "SELECT id FROM t WHERE id + 8999999999999999999 IN (SELECT total FROM {sums})"
            ),
            "+I[1]",
        ),
        (
            "SELECT COALESCE(SUM(9000000000000000000), 0) FROM t".to_owned(),
            "",
        ),
    ] {
        let (result, letters) = run_in("batch", RECORDS, LETTERS, &query);
        assert_eq!(result.fine().trim(), rows, "{query}");
        assert_eq!(letters.as_array().unwrap().len(), 1, "{query}: {letters}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_table_that_cannot_hold_the_letters_is_refused() {
    for (columns, expected) in [
        ("(reasons STRING)", "no value for column 'reasons'"),
        ("(`record` BYTES)", "column 'record' has type"),
        ("(`position` STRING NOT NULL)", "can be unknown"),
        ("(`reason` STRING PRIMARY KEY NOT ENFORCED)", "PRIMARY KEY"),
    ] {
        run(columns, "SELECT id FROM t")
            .0
            .refuses(&["table.exec.dead-letter-table", expected]);
    }
}

#[test]
fn the_letter_of_a_match_names_the_values_as_the_query_does() {
    let script = "
        CREATE TABLE t (id INT, `at` AS PROCTIME())
          WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '2');
        CREATE TABLE letters (`reason` STRING, `record` STRING) WITH ('connector' = 'print');
        CREATE TABLE o (n INT) WITH ('connector' = 'blackhole');
        SET 'parallelism.default' = '1';
        SET 'table.exec.dead-letter-table' = 'letters';
        INSERT INTO o SELECT m FROM t MATCH_RECOGNIZE (
          ORDER BY `at` MEASURES 1 / (SUM(A.id + 1) - B.id) AS m PATTERN (A B) DEFINE A AS A.id > 0, B AS B.id > 0);";
    let letters = said(weir().args(["sql", "-e", script])).out;
    assert!(
        letters.contains("SUM(A.id + 1)") && letters.contains("B.id") && !letters.contains('$'),
        "{letters}"
    );
}
