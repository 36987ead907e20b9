//! An edit that needs a backfill, and another one that replaces it.

use serde_json::json;
use weir_tests::kube::Kubelet;

use super::ledger::Ledger;
use super::release::{Release, application};

fn script(key: &str) -> String {
    format!(
        "CREATE TABLE payments (id BIGINT, account BIGINT, amount BIGINT) WITH (
           'connector' = 'filesystem', 'path' = '${{files.input}}', 'format' = 'csv',
           'source.monitor-interval' = '200 ms');
         CREATE TABLE totals (k BIGINT, total BIGINT) WITH ('connector' = 'print');
         INSERT INTO totals SELECT {key}, SUM(amount) FROM payments GROUP BY {key};"
    )
}

/// Adds so much input that the replay lasts until it is cancelled.
fn flooded(script: &str) -> String {
    let table =
        "CREATE TABLE flood (id INT, account INT, amount INT) WITH ('connector' = 'datagen',
        'number-of-rows' = '1000000000000', 'rows-per-second' = '1000000000000');";
    let input = "FROM (SELECT * FROM payments UNION ALL SELECT * FROM flood)";
    format!("{table}\n{}", script.replace("FROM payments", input))
}

#[test]
#[ignore = "long: make test-full"]
fn an_edit_cancels_the_backfill_of_the_previous_one() {
    let mut release = Release::prepare();
    release.install();
    release.restart_job_manager();
    let _kubelet = Kubelet::start(&release.kube).unwrap();
    let _operator = release.start_operator("operator-1");
    let mut ledger = Ledger::new(&release.kube.path("ledger"));
    ledger.pay("one");
    let (orders, mut spec) = (application("orders"), ledger.spec());
    spec["sql"] = json!(script("account"));
    release.apply(orders, &spec).fine();
    release.wait_for(orders, "Running", "");

    spec["sql"] = json!(script("account % 2"));
    release.apply(orders, &spec).fine();
    release.wait_for(orders, "Refused", "set backfill: {}");

    spec["sql"] = json!(flooded(&script("account % 2")));
    spec["backfill"] = json!({});
    release.apply(orders, &spec).fine();
    release.wait_for(orders, "Backfilling", "");

    spec["sql"] = json!(script("account % 2"));
    release.apply(orders, &spec).fine();
    release.wait_for(orders, "Running", "");

    spec["description"] = json!("needs no backfill");
    release.apply(orders, &spec).fine();
    release.wait_for(orders, "Running", "");
    let history = release.weir_json(&["app", "history", "orders"]);
    let operations = history["operations"].as_array().unwrap().iter();
    let backfills = operations.filter(|operation| operation["backfill"] == true);
    let results: Vec<_> = backfills.map(|operation| &operation["status"]).collect();
    assert_eq!(results, ["CANCELLED", "SUCCESSFUL"]);
}
