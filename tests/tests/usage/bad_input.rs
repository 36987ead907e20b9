//! Bad SQL and bad records: each gets a message that says what, where and how to mend it, and no panic.

use weir_tests::kafka::{create_topic, produce};
use weir_tests::said::{Said, sql, weir_says};
use weir_tests::services::SharedKafka;

const TABLE: &str = "CREATE TABLE t (a INT, b STRING, ts TIMESTAMP(3)) \
                     WITH ('connector' = 'datagen', 'number-of-rows' = '5');\n";

/// Runs statements on a table of integers, texts and times.
fn on_table(statements: &str) -> Said {
    sql(&format!("{TABLE}{statements}"))
}

#[test]
fn a_function_without_a_jar_is_refused() {
    on_table("CREATE FUNCTION f AS 'com.example.F'; SELECT f(1);")
        .refuses(&["has no jar", "USING JAR"]);
}

#[test]
fn nothing_runs_if_a_later_statement_cannot_be_parsed() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("out");
    let said = on_table(&format!(
        "CREATE TABLE o (a INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'json');
         INSERT INTO o SELECT a FROM t;
         SELECT FROM;",
        out.display()
    ));
    said.refuses(&["line 4", "syntax error"]);
    assert!(!out.exists());
}

#[test]
fn a_null_in_a_not_null_column_fails_the_job() {
    let sink = "CREATE TABLE o (a INT NOT NULL) WITH ('connector' = 'blackhole');";
    let insert = "INSERT INTO o SELECT NULLIF(a, a) FROM t;";
    on_table(&format!("{sink}{insert}"))
        .refuses(&["column 'a' of table 'o' is NOT NULL", "filter such rows"]);
    on_table(&format!(
        "SET 'table.exec.sink.not-null-enforcer' = 'DROP'; {sink}{insert}"
    ))
    .fine();
}

/// The rows are those of Flink's tests of its ConstraintEnforcer.
#[test]
#[ignore = "long: make test-full"]
fn a_null_inside_of_a_not_null_type_fails_the_job_or_leaves_its_row_out() {
    let cases = [
        (
            "ROWS",
            "ROW<b BIGINT, c BIGINT>",
            "ROW<b BIGINT NOT NULL, c BIGINT> NOT NULL",
            [r#"{"b":null,"c":1}"#, "null", r#"{"b":1,"c":1}"#],
            "column 'a.ab.b' of table 'o' is NOT NULL",
        ),
        (
            "ROWS_AND_COLLECTIONS",
            "ARRAY<ARRAY<BIGINT>>",
            "ARRAY<ARRAY<BIGINT NOT NULL> NOT NULL> NOT NULL",
            ["[[null]]", "[null]", "[[1]]"],
            "column 'a.ab[0][0]' of table 'o' is NOT NULL",
        ),
        (
            "ROWS_AND_COLLECTIONS",
            "MAP<STRING, BIGINT>",
            "MAP<STRING NOT NULL, BIGINT NOT NULL> NOT NULL",
            [r#"{"k":null}"#, r#"{"k":1,"l":null}"#, r#"{"k":1}"#],
            "column 'a.ab[value]' of table 'o' is NOT NULL",
        ),
    ];
    for (reach, read, written, values, fault) in cases {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().display();
        let rows = values.map(|value| format!("{{\"a\":{{\"ab\":{value}}}}}\n"));
        std::fs::write(folder.path().join("in.json"), rows.concat()).unwrap();
        let script = format!(
            "SET 'table.exec.sink.nested-constraint-enforcer' = '{reach}';
             CREATE TABLE i (a ROW<ab {read}>) WITH ('connector' = 'filesystem', 'path' = '{path}/in.json', 'format' = 'json');
             CREATE TABLE o (a ROW<ab {written}>) WITH ('connector' = 'filesystem', 'path' = '{path}/out', 'format' = 'json');
             INSERT INTO o SELECT * FROM i;"
        );
        let dropping = format!("SET 'table.exec.sink.not-null-enforcer' = 'DROP'; {script}");
        sql(&dropping).fine();
        let lines = weir_tests::rows::read_lines(&folder.path().join("out")).unwrap();
        assert_eq!(lines, [rows[2].trim_end()]);
        sql(&script).refuses(&[fault]);
    }
}

#[test]
fn a_broken_record_of_a_file_is_named_and_not_shown() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("input.json");
    std::fs::write(&path, "{\"a\":1}\n{\"a\":\"hush-hush\n{\"a\":3}\n").unwrap();
    let script = |more: &str| {
        format!(
            "CREATE TABLE r (a INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'json'{more});
             SELECT a FROM r;",
            path.display()
        )
    };
    let said = sql(&script(""));
    said.refuses(&[
        "table 'r'",
        "input.json",
        "byte 8",
        "cannot decode",
        "field 'a'",
    ]);
    assert!(!said.err.contains("hush-hush"), "{said:?}");
    let skipping = script(", 'json.ignore-parse-errors' = 'true'");
    let rows = weir_says(&["sql", "--format", "json", "-e", &skipping]);
    let mut lines: Vec<_> = rows.fine().lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["{\"a\":1}", "{\"a\":3}"]);
}

#[test]
fn a_file_that_is_not_there_is_named() {
    let said = sql("CREATE TABLE r (a INT) WITH ('connector' = 'filesystem', 'path' = '/no/such/file', 'format' = 'json');
                    SELECT a FROM r;");
    said.refuses(&["filesystem", "/no/such/file"]);
}

fn kafka_table(brokers: &str, topic: &str, more: &str) -> String {
    format!(
        "CREATE TABLE k (a INT) WITH ('connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{brokers}',
           'format' = 'json', 'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset'{more});
         SELECT a FROM k;"
    )
}

/// A unit test of the connector bounds the default timeouts that this waits for.
#[test]
#[ignore = "long: make test-full"]
fn an_unreachable_broker_fails_the_job() {
    let port = weir_tests::ports::free_port();
    let brokers = format!("127.0.0.1:{port}");
    sql(&kafka_table(&brokers, "events", "")).refuses(&[
        "kafka",
        &brokers,
        "properties.bootstrap.servers",
    ]);
}

#[test]
#[ignore = "long: make test-full"]
fn kafkas_missing_topics_and_broken_records_are_named() {
    let kafka = SharedKafka::connect().unwrap();
    let brokers = kafka.address();
    sql(&kafka_table(&brokers, "no-such-topic", "")).refuses(&["kafka", "no-such-topic"]);

    create_topic(&brokers, "broken", 1).unwrap();
    let records = [
        "{\"a\":1}",
        "{\"a\":2}",
        "{\"a\":\"hush-hush\"",
        "{\"a\":4}",
    ];
    produce(
        &brokers,
        "broken",
        1,
        records.into_iter().map(str::to_owned),
    )
    .unwrap();
    let said = sql(&kafka_table(&brokers, "broken", ""));
    said.refuses(&["'broken'", "partition 0", "offset 2", "cannot decode"]);
    assert!(!said.err.contains("hush-hush"), "{said:?}");

    let skipping = kafka_table(&brokers, "broken", ", 'json.ignore-parse-errors' = 'true'");
    let rows = weir_says(&["sql", "--format", "json", "-e", &skipping]);
    assert_eq!(
        rows.fine().lines().collect::<Vec<_>>(),
        ["{\"a\":1}", "{\"a\":2}", "{\"a\":4}"]
    );
}

#[test]
fn a_script_that_is_not_there_or_not_text_is_refused() {
    weir_says(&["sql", "/no/such/script.sql"]).refuses(&["/no/such/script.sql", "No such file"]);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("binary.sql");
    std::fs::write(&path, [0x89, 0xff, 0x80, 0x01]).unwrap();
    weir_says(&["sql", &path.display().to_string()]).refuses(&["binary.sql", "UTF-8"]);
}

#[test]
fn deep_nesting_is_no_crash() {
    let mut text = String::from("SELECT ");
    for _ in 0..20_000 {
        text.push('(');
    }
    text.push('1');
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("deep.sql");
    std::fs::write(&path, text).unwrap();
    weir_says(&["sql", &path.display().to_string()]).refuses(&["line 1"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_duplicate_json_key_fails_only_a_group_that_is_emitted() {
    let query = |having: &str| {
        let query = format!(
            "SET 'execution.runtime-mode' = 'batch';
             SELECT g, JSON_OBJECTAGG(KEY k VALUE v) AS o FROM (VALUES (1, 'a', 1), (1, 'a', 2), (2, 'b', 3)) AS t (g, k, v)
             GROUP BY g HAVING {having};"
        );
        weir_tests::said::weir_says(&["sql", "--quiet", "--format", "json", "-e", &query])
    };
    assert_eq!(query("COUNT(*) = 1").fine().lines().count(), 1);
    query("COUNT(*) = 2").refuses(&["JSON_OBJECTAGG"]);
}
