//! Repairs get an application past bad input with its state.

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::service::{Service, TIMEOUT};

use crate::service::quick_service;

fn publish(service: &Service, name: &str, records: &str) {
    let hidden = service.write("in/.next", records);
    std::fs::rename(hidden, service.path("in").join(name)).unwrap();
}

fn deploy(service: &Service, columns: &str, query: &str) {
    let script = format!(
        "CREATE TABLE orders ({columns}) WITH ('connector' = 'filesystem', 'path' = '{}',
           'source.monitor-interval' = '100 ms', 'format' = 'csv');
         CREATE TABLE totals (total INT) WITH ('connector' = 'print');
         INSERT INTO totals {query};",
        service.path("in").display()
    );
    service.deploy("orders", &script, "").fine();
}

fn await_total(service: &Service, total: u32) {
    let row = format!("[{total}]");
    eventually("the total is printed", TIMEOUT, || {
        service
            .app(&["logs", "orders"])
            .out
            .contains(&row)
            .then_some(())
    })
    .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn windows_fire_again_after_a_reset_of_event_time() {
    let service = quick_service();
    publish(
        &service,
        "1.csv",
        "1,2020-01-01 00:00:00\n500,2200-01-01 00:00:00\n",
    );
    deploy(
        &service,
        "amount INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts",
        "SELECT SUM(amount) FROM TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE)
         GROUP BY window_start, window_end",
    );
    await_total(&service, 1);
    let permission = "--allow-repeated-output";
    service
        .app(&["reset-event-time", "orders"])
        .refuses(&[permission]);
    service
        .app(&["reset-event-time", "orders", permission])
        .fine();
    publish(
        &service,
        "2.csv",
        "20,2020-01-01 00:05:00\n3,2200-01-01 00:00:01\n0,2200-01-02 00:00:00\n",
    );
    await_total(&service, 20);
    await_total(&service, 503);
    let history = service.app(&["history", "orders"]);
    assert!(history.fine().contains("reset future event time"));
}

#[test]
fn two_bad_records_are_skipped_and_the_sum_continues() {
    let service = quick_service();
    publish(&service, "1.csv", "100\n");
    deploy(&service, "amount INT", "SELECT SUM(amount) FROM orders");
    await_total(&service, 100);
    service.app(&["snapshot", "orders"]).fine();
    // From here on, only the state has this row.
    std::fs::remove_file(service.path("in/1.csv")).unwrap();
    publish(&service, "2.csv", "1\nx\ny\n2\n");
    for offset in ["2", "4"] {
        let hint = format!("--offset {offset}");
        let names_it = |status: &Value| status.to_string().contains(&hint);
        service
            .wait_until("orders", "the error names the record", names_it)
            .unwrap();
        service
            .app(&[
                "skip-record",
                "orders",
                "--split=2.csv",
                "--offset",
                offset,
                "--no-wait",
            ])
            .fine();
    }
    await_total(&service, 103);
}
