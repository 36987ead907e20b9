//! A restore converts the rows that an earlier job graph has stored by their own bytes.

use serde_json::{Value, json};

use crate::compatibility::release::{copy, json_values, read, write, write_lines};
use crate::compatibility::site::{NOT_NORMALIZED, OUTPUT, Site, parallel, resumed};

const ORDERS: u64 = 150_000;
const CONVERTING: &str = "converting the stored rows of a join";
const INSERT: &str = "INSERT INTO totals SELECT SUM(CAST(o.id AS BIGINT)), SUM(o.amount) FROM orders o JOIN customers c ON o.customer = c.id;";

fn tables(source_options: &str) -> String {
    let files = "'connector' = 'filesystem', 'format' = 'debezium-json'";
    format!(
        "SET {NOT_NORMALIZED};
         CREATE TABLE orders (id INT PRIMARY KEY NOT ENFORCED, customer INT, amount BIGINT)
         WITH ({files}, 'path' = 'input/orders'{source_options});
         CREATE TABLE customers (id INT) WITH ({files}, 'path' = 'input/customers'{source_options});
         CREATE TABLE totals (ids BIGINT, amount BIGINT) WITH ({files}, 'path' = '{OUTPUT}');"
    )
}

fn order(id: u64, amount: u64) -> Value {
    json!({"op": "c", "after": {"id": id, "customer": id % 100, "amount": amount}})
}

#[test]
#[ignore = "long: make test-full"]
fn a_kill_during_the_conversion_loses_no_row() {
    let mut site = Site::with_cluster();
    write_lines(
        &site.path("input/orders/1.json"),
        (0..ORDERS).map(|id| order(id, 1)),
    );
    write(&site.path("input/customers/1.json"), "");
    let monitored = tables(", 'source.monitor-interval' = '1 h'");
    site.sql(&format!(
        "{monitored} COMPILE PLAN 'plan.json' FOR {INSERT}"
    ))
    .fine();
    let plan = read(&site.path("plan.json"));
    let earlier = plan.replace(
        r#""stores_by_primary_key": true"#,
        r#""stores_by_primary_key": false"#,
    );
    assert_ne!(earlier, plan);
    write(&site.path("plan.json"), earlier);
    std::thread::scope(|scope| {
        // Only `weir sql` runs a plan, and it waits for the job.
        scope.spawn(|| site.sql(&parallel(2, "EXECUTE PLAN 'plan.json';")));
        let job = site
            .wait("the job exists", || site.api().jobs().ok()?.pop())
            .job_id;
        site.wait_until_read(&job, "orders", ORDERS);
        copy(&site.stop(&job), &site.path("savepoint"));
    });

    write_lines(
        &site.path("input/orders/2.json"),
        (0..1000).map(|id| order(id * 7, 3)),
    );
    let customers = (0..100).map(|id| json!({"op": "c", "after": {"id": id}}));
    write_lines(&site.path("input/customers/2.json"), customers);
    let job = site.submit(&resumed(1, &(monitored + INSERT)));
    let is_converting = || {
        read(&site.path("taskmanager.log"))
            .contains(CONVERTING)
            .then_some(())
    };
    site.wait("the conversion begins", is_converting);
    site.kill();
    site.start("127.0.0.1", "");
    site.wait_until_read(&job, "orders", 1000);
    site.wait_until_read(&job, "customers", 100);
    site.stop(&job);

    let changes = json_values(&site.output().join("\n"));
    let sum = |side: &str, column: &str| -> i64 {
        changes
            .iter()
            .filter_map(|change| change[side][column].as_i64())
            .sum()
    };
    let total = |column| u64::try_from(sum("after", column) - sum("before", column)).unwrap();
    assert_eq!(
        (total("ids"), total("amount")),
        ((0..ORDERS).sum(), ORDERS + 2000)
    );
}
