//! Each kind of catalog, also when commits conflict or lose their response.

use std::sync::Arc;

use serde_json::json;
use weir_tests::aws::front::Faults;
use weir_tests::iceberg::{Catalog, Lake};
use weir_tests::said::sql;

use super::TABLE;

fn commits_once(catalog: Catalog) {
    let mut lake = Lake::start(catalog).unwrap();
    let other_writer = Arc::clone(&lake.pyiceberg);
    let before_commit = move |number: u64| {
        let mut faults = Faults::default();
        match number {
            0 => other_writer.append(TABLE, &json!({"id": 0, "region": "eu"})),
            1 => faults.unavailable = 1.0,
            _ => faults.lost_answer = 1.0,
        }
        faults
    };
    let proxy = lake.intercept_commits(before_commit).unwrap();
    let script = format!(
        "SET 'restart-strategy.type' = 'none';
         CREATE CATALOG lake WITH ('type' = 'iceberg', {});
         CREATE DATABASE IF NOT EXISTS lake.shop;
         CREATE TABLE IF NOT EXISTS lake.{TABLE} (id BIGINT, region STRING) PARTITIONED BY (region);
         INSERT INTO lake.{TABLE} VALUES (1, 'eu'), (2, 'us');",
        lake.catalog_options()
    );
    sql(&script).fine();

    assert!(proxy.injected().contains_key("lost answer"));
    assert_eq!(lake.pyiceberg.ids(TABLE, "true"), [0, 1, 2]);
    assert_eq!(
        lake.pyiceberg.describe(TABLE)["partitioning"],
        json!(["identity(region)"])
    );
    lake.pyiceberg.verify(TABLE);
}

/// The requests are signed, but MiniStack does not verify signatures.
#[test]
#[ignore = "long: make test-full"]
fn s3_tables_commits_once_despite_a_conflict_and_lost_responses() {
    commits_once(Catalog::S3Tables);
}

#[test]
#[ignore = "long: make test-full"]
fn glue_commits_once_despite_a_conflict_and_lost_responses() {
    commits_once(Catalog::Glue);
}

#[test]
#[ignore = "long: make test-full"]
fn rest_commits_once_despite_a_conflict_and_lost_responses() {
    commits_once(Catalog::Rest);
}
