//! A wrong partition value or column bound would hide rows from filtered scans.

use weir_tests::iceberg::{Catalog, Lake};
use weir_tests::said::sql;

const COLUMNS: &str = "id INT, n BIGINT, m DECIMAL(9, 2), s STRING, b BYTES, d DATE, ts TIMESTAMP(3), tz TIMESTAMP_LTZ(3)";
const INPUT: &str = "SET 'table.local-time-zone' = 'Asia/Tokyo';
    CREATE VIEW input AS
    SELECT id, CAST(n AS BIGINT) AS n, CAST(m AS DECIMAL(9, 2)) AS m, s, CAST(s AS BYTES) AS b,
      CAST(SUBSTR(t, 1, 10) AS DATE) AS d, CAST(t AS TIMESTAMP(3)) AS ts, CAST(t AS TIMESTAMP_LTZ(3)) AS tz
    FROM (VALUES
      (1, -1, -0.01, 'a/b=c %', '1969-12-31 23:59:59.999'),
      (2, 0, 0.00, '日本語', '1970-01-01 00:00:00.000'),
      (3, 34, 14.20, 'longer than sixteen characters', '2024-02-29 23:00:00.000'),
      (4, 35, 1.28, '', '2024-02-29 23:59:59.999'),
      (5, CAST(NULL AS INT), CAST(NULL AS DECIMAL(9, 2)), CAST(NULL AS STRING), CAST(NULL AS STRING))
    ) AS v (id, n, m, s, t);";

/// The table's name, its `partitioning`, and the transform of its fields.
#[rustfmt::skip]
const TABLES: [(&str, &str, &str); 7] = [
    ("identities", "n, m, s, b, d, ts", "identity"),
    ("buckets", "bucket(16, id), bucket(16, n), bucket(16, m), bucket(16, s), bucket(16, b), bucket(16, d), bucket(16, ts), bucket(16, tz)", "bucket[16]"),
    ("prefixes", "truncate(2, id), truncate(2, n), truncate(2, m), truncate(2, s), truncate(2, b)", "truncate[2]"),
    ("yearly", "year(d), year(ts), year(tz)", "year"),
    ("monthly", "month(d), month(ts), month(tz)", "month"),
    ("daily", "day(d), day(ts), day(tz)", "day"),
    ("hourly", "hour(ts), hour(tz)", "hour"),
];

const SCANS: [(&str, &[i64]); 6] = [
    ("true", &[1, 2, 3, 4, 5]),
    (
        "n = -1 and m = -0.01 and s = 'a/b=c %' and d = '1969-12-31' and ts < '1970-01-01T00:00:00'",
        &[1],
    ),
    ("s = '日本語' and tz = '1969-12-31T15:00:00+00:00'", &[2]),
    (
        "id = 3 and s = 'longer than sixteen characters' and ts = '2024-02-29T23:00:00'",
        &[3],
    ),
    ("n >= 34 and m >= 1.28 and d >= '2024-02-29'", &[3, 4]),
    ("n is null and s is null and ts is null", &[5]),
];

/// Only column bounds can tell that no file has such a row.
const OUT_OF_BOUNDS: &str = "id > 5 or n < -1 or m > 14.20 or s > '語' or d < '1969-12-31' or ts > '2024-02-29T23:59:59.999'";

fn scans_find_every_row(catalog: Catalog) {
    let lake = Lake::start(catalog).unwrap();
    let (mut tables, mut inserts) = (String::new(), String::new());
    for (name, partitioning, _) in TABLES {
        let options = lake.table_options(&format!("shop.{name}"));
        tables += &format!(
            "CREATE TABLE {name} ({COLUMNS}) WITH ({options}, 'partitioning' = '{partitioning}');"
        );
        inserts += &format!("INSERT INTO {name} SELECT * FROM input;");
    }
    sql(&format!(
        "{INPUT} {tables} EXECUTE STATEMENT SET BEGIN {inserts} END;"
    ))
    .fine();

    for (name, _, transform) in TABLES {
        let table = format!("shop.{name}");
        let description = lake.pyiceberg.describe(&table);
        let fields = description["partitioning"].as_array().unwrap();
        assert!(fields.len() >= 2, "{description}");
        for field in fields {
            assert!(
                field.as_str().unwrap().starts_with(transform),
                "{description}"
            );
        }
        lake.pyiceberg.verify(&table);
        for (condition, ids) in SCANS {
            assert_eq!(
                lake.pyiceberg.ids(&table, condition),
                ids,
                "{name}: {condition}"
            );
        }
    }
    assert_eq!(lake.pyiceberg.files("shop.yearly", OUT_OF_BOUNDS), 0);
}

#[test]
#[ignore = "long: make test-full"]
fn scans_find_every_row_of_every_transform() {
    scans_find_every_row(Catalog::Glue);
}

#[test]
#[ignore = "long: make test-full"]
fn a_rest_catalog_accepts_every_transform() {
    scans_find_every_row(Catalog::Rest);
}
