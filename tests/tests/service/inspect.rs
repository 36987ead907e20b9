//! Samples and state queries of a running application.

use std::path::Path;

use serde_json::json;
use weir_tests::eventually::eventually;
use weir_tests::gateway::{Gateway, VIEWER};
use weir_tests::said::said;
use weir_tests::service::TIMEOUT;

const COUNTS: &str = "CREATE TABLE ticks (k INT) WITH ('connector' = 'datagen',
      'rows-per-second' = '50', 'fields.k.min' = '7', 'fields.k.max' = '7');
    CREATE TABLE counts (shop INT, total BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO counts SELECT k + 1, COUNT(*) FROM ticks GROUP BY k;";
const KEYS: &str = "SELECT k FROM group_aggregate_groups";

#[test]
fn operators_see_rows_and_state_and_others_are_refused() {
    let service = Gateway::secured().unwrap();
    let fields = "parallelism: 2\ncheckpoints: {interval: 200ms}";
    service.deploy("orders", COUNTS, fields).fine();

    let sample = ["sample", "orders", "--rows=2", "--duration=60s"];
    assert_eq!(service.app_json(&sample)["rows"][1]["shop"], 8);
    let source = service.app_json(&[&sample[..], &["--operator=ticks"]].concat());
    assert_eq!(source["rows"], json!([{"k": 7}, {"k": 7}]));
    service
        .app(&["sample", "orders", "--operator=x"])
        .refuses(&["no operator 'x'", "GroupAggregate"]);
    service
        .app(&["sample", "orders", "--rows=1001"])
        .refuses(&["1000 rows"]);
    assert_eq!(service.app(&["stacks", "orders"]).fine(), "");
    service
        .app(&["dead-letters", "orders"])
        .refuses(&["has no dead-letter table"]);

    service.app(&["snapshot", "orders", "first"]).fine();
    let row = service.app_json(&["state", "orders", KEYS, "--snapshot=first"]);
    assert_eq!(row, json!({"k": 7}));
    check_that_a_replaced_checkpoint_stays_readable(&service);

    let mut command = service.command(&["app", "sample", "orders"]);
    said(command.env("WEIR_TOKEN", VIEWER.token())).refuses(&["permission denied"]);
    let log = service.log_text();
    for method in [
        "SampleRows",
        "GetStateTables",
        "GetStacks",
        "ReadDeadLetters",
    ] {
        let parts = [method, "\"ada\"", "application/orders"];
        assert!(
            log.lines()
                .any(|line| parts.iter().all(|part| line.contains(part))),
            "{log}"
        );
    }
}

fn check_that_a_replaced_checkpoint_stays_readable(service: &Gateway) {
    let (state, directory, id) = eventually("the latest state is a checkpoint", TIMEOUT, || {
        let state = service.app_json(&["state", "orders"]);
        let path = state["path"].as_str()?.trim_start_matches("file://");
        let (directory, id) = path.rsplit_once("/chk-")?;
        Some((state.clone(), directory.to_owned(), id.parse::<u64>().ok()?))
    })
    .unwrap();
    let exists = |id: u64| Path::new(&format!("{directory}/chk-{id}/_metadata")).exists();
    eventually("its successor has been deleted", TIMEOUT, || {
        ((id + 3..id + 500).any(exists) && !exists(id + 1)).then_some(())
    })
    .unwrap();
    let script = format!("{}{KEYS}", state["script"].as_str().unwrap());
    let output = service.weir(&["sql", "--format=json", "-e", &script]);
    assert_eq!(output.fine().trim(), r#"{"k":7}"#);
}
