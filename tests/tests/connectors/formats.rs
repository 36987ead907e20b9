//! Formats read the files of other writers by the names, units and scales in those files. `tests/samples/formats/write.py` writes the samples.

use std::path::Path;

use weir_tests::dead_letters::Letters;
use weir_tests::process::weir;
use weir_tests::said::{Said, said};

fn table(path: &Path, columns: &str, options: &str) -> String {
    let format = path.extension().unwrap().to_str().unwrap();
    let path = path.display();
    format!(
        "CREATE TABLE t ({columns}) WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = '{format}'{options});"
    )
}

fn run(script: &str, zone: &str) -> Said {
    let arguments = ["sql", "--quiet", "--format", "json", "-e", script];
    said(weir().env("TZ", zone).args(arguments))
}

fn select(sample: &str, columns: &str, expressions: &str) -> Said {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("samples/formats");
    let table = table(&samples.join(sample), columns, "");
    run(&format!("{table} SELECT {expressions} FROM t;"), "UTC")
}

fn rows(said: &Said) -> Vec<&str> {
    said.fine().lines().collect()
}

/// The samples are compressed with Brotli and bzip2.
#[test]
fn nested_fields_are_matched_by_name_at_every_depth() {
    let columns = "ID INT, home ROW<Street STRING, City STRING>, \
        trips ARRAY<ROW<`TO` ROW<street STRING, zip STRING>>>, \
        places MAP<STRING, ROW<zip INT, STREET STRING, city STRING>>";
    for sample in ["nested.parquet", "nested.avro"] {
        let expected = [
            r#"{"ID":1,"home":{"Street":"Main","City":"Oslo"},"trips":[{"TO":{"street":"Appia","zip":null}},null],"places":{"work":{"zip":null,"STREET":"Appia","city":"Rome"}}}"#,
            r#"{"ID":2,"home":null,"trips":null,"places":{}}"#,
        ];
        assert_eq!(rows(&select(sample, columns, "*")), expected, "{sample}");
        select(sample, "home ROW<city STRING, zip INT NOT NULL>", "*")
            .refuses(&["field 'home.zip'", "missing"]);
        select(sample, "home STRING", "*").refuses(&["field 'home'", "STRING"]);
    }
    select("nested.parquet", "home ROW<f0 STRING, f1 STRING>", "*").refuses(&[
        "field 'home'",
        "(f0, f1)",
        "city, street",
    ]);
}

#[test]
fn int96_timestamps_keep_their_years() {
    let columns = "t TIMESTAMP(3), r ROW<far ARRAY<TIMESTAMP(6)>, near TIMESTAMP(9)>, \
        m MAP<STRING, TIMESTAMP(3)>";
    let expected = [
        r#"{"t":"9999-12-31 23:59:59.999","far":"9999-12-31 23:59:59.999999","near":"2026-01-02 03:04:05.678901","k":"9999-12-31 23:59:59.999"}"#,
        r#"{"t":"1600-01-01 00:00:00","far":"1600-01-01 00:00:00","near":null,"k":"1600-01-01 00:00:00"}"#,
    ];
    let said = select(
        "int96.parquet",
        columns,
        "t, r.far[1] AS far, r.near, m['k'] AS k",
    );
    assert_eq!(rows(&said), expected);
    for column in ["t TIMESTAMP(9)", "r ROW<far ARRAY<TIMESTAMP(9)>>"] {
        select("int96.parquet", column, "*").refuses(&["1677-09-21 to 2262-04-11"]);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_row_that_cannot_be_read_or_written_is_a_dead_letter() {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("samples/formats/int96.parquet");
    let directory = tempfile::tempdir().unwrap();
    let [lines, arrays, nanos] =
        ["t.raw", "t.csv", "t.parquet"].map(|name| directory.path().join(name));
    let texts = "INSERT INTO t VALUES ('a'), ('b' || CHR(10) || 'c')";
    let elements = "INSERT INTO t VALUES (ARRAY['a;b', 'c']), (ARRAY['d', 'e'])";
    let printed = "CREATE TABLE o (t TIMESTAMP(9)) WITH ('connector' = 'print'); INSERT INTO o SELECT t FROM t";
    let far =
        "INSERT INTO t VALUES (TIMESTAMP '9999-12-31 00:00:00'), (TIMESTAMP '2026-01-01 00:00:00')";
    for (table, insert, expected) in [
        (
            table(
                &nanos,
                "t TIMESTAMP(3)",
                ", 'parquet.timestamp.time.unit' = 'nanos'",
            ),
            far,
            &["9999-12-31"][..],
        ),
        (table(&lines, "s STRING", ""), texts, &["line break"]),
        (
            table(&arrays, "a ARRAY<STRING>", ""),
            elements,
            &["array-element-delimiter"],
        ),
        (
            table(&sample, "t TIMESTAMP(9)", ""),
            printed,
            &["9999-12-31", "1600-01-01"],
        ),
    ] {
        let letters = Letters::create();
        run(
            &format!("{table} {} {insert};", letters.statements()),
            "UTC",
        )
        .fine();
        let letters = letters.read();
        assert_eq!(letters.len(), expected.len(), "{letters:?}");
        assert!(
            expected
                .iter()
                .all(|part| format!("{letters:?}").contains(part)),
            "{letters:?}"
        );
    }
    let written = run(
        &format!("{} SELECT * FROM t;", table(&arrays, "a ARRAY<STRING>", "")),
        "UTC",
    );
    assert_eq!(rows(&written), [r#"{"a":["d","e"]}"#]);
}

#[test]
fn units_and_scales_are_converted_and_losses_are_errors() {
    let columns = "t TIMESTAMP(3), clock TIME, d DECIMAL(12, 4), n SMALLINT, state STRING";
    let expressions = "t, clock, CAST(d AS STRING) AS d, n, state";
    let expected =
        r#"{"t":"2026-01-02 03:04:05.678","clock":"03:04:05","d":"12.3400","n":7,"state":"PAID"}"#;
    for sample in ["types.parquet", "types.avro"] {
        assert_eq!(rows(&select(sample, columns, expressions)), [expected]);
        select(sample, "x INT", "*").refuses(&["field 'x'", "DOUBLE", "INT"]);
        select(sample, "d DECIMAL(3, 2)", "*").refuses(&["field 'd'", "DECIMAL(10, 2)"]);
    }
    let id = r#"{"id":"00000000-0000-0000-0000-000000000001"}"#;
    assert_eq!(rows(&select("types.avro", "id STRING", "*")), [id]);
    let twice = select(
        "types.parquet",
        "twice MAP<INT, INT>",
        "CARDINALITY(twice) AS n, twice[1] AS v",
    );
    assert_eq!(rows(&twice), [r#"{"n":1,"v":2}"#]);
    select("types.parquet", "n TIMESTAMP(3)", "*").refuses(&["field 'n'", "no time unit"]);
    select("xz.avro", "n BIGINT", "*").refuses(&["codec 'xz' is not supported"]);
}

#[test]
fn a_recursive_avro_record_is_read_as_deep_as_it_is_declared() {
    let columns = "n BIGINT, cause ROW<cause ROW<n INT>>";
    let expected = [
        r#"{"n":1,"cause":{"cause":{"n":3}}}"#,
        r#"{"n":7,"cause":null}"#,
    ];
    assert_eq!(rows(&select("recursive.avro", columns, "*")), expected);
    let ones = select("recursive.avro", columns, "1 AS one");
    assert_eq!(rows(&ones), [r#"{"one":1}"#; 2]);
}

/// The stored values are those of `java.sql.Timestamp` in Berlin, for a plain, a skipped and a repeated local time.
#[test]
#[ignore = "long: make test-full"]
fn parquet_timestamps_can_be_in_the_local_time_zone() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("rows.parquet");
    let berlin = "CET-1CEST,M3.5.0,M10.5.0/3";
    let columns = "r ROW<id INT, t TIMESTAMP(3)>";
    let local = table(&path, columns, ", 'parquet.utc-timezone' = 'false'");
    let insert = "INSERT INTO t SELECT ROW(1, CAST(t AS TIMESTAMP(3))) FROM (VALUES \
        ('1600-01-01 00:00:00'), ('2026-03-29 02:30:00'), ('2026-10-25 02:30:00')) AS v (t);";
    run(&format!("{local} {insert}"), berlin).fine();
    let times = |table: &str| {
        let said = run(&format!("{table} SELECT r.t FROM t;"), berlin);
        let mut times: Vec<String> = rows(&said)
            .iter()
            .map(|row| row[6..22].to_owned())
            .collect();
        times.sort();
        times
    };
    let stored = ["1599-12-31 23:00", "2026-03-29 01:30", "2026-10-25 01:30"];
    assert_eq!(times(&table(&path, columns, "")), stored);
    assert_eq!(
        times(&local),
        ["1600-01-01 00:00", "2026-03-29 03:30", "2026-10-25 02:30"]
    );
}

#[test]
#[ignore = "long: make test-full"]
fn raw_text_may_be_in_another_character_set() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log.raw");
    std::fs::write(&path, b"ok\nM\xfcller\n").unwrap();
    let latin1 = ", 'raw.charset' = 'ISO-8859-1'";
    let read = |options| {
        run(
            &format!("{} SELECT * FROM t;", table(&path, "s STRING", options)),
            "UTC",
        )
    };
    assert_eq!(rows(&read(latin1)), [r#"{"s":"ok"}"#, r#"{"s":"Müller"}"#]);
    read("").refuses(&["line 2", "not valid UTF-8", "'raw.charset'"]);
}
