//! Sinks keep the order of a key when a request or the job manager is cut off.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nix::sys::signal::Signal;
use parking_lot::Mutex;
use serde_json::json;
use weir_tests::aws::access;
use weir_tests::aws::scripted::{Reply, Scripted};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::said::sql;

use super::pipeline::WAIT;

#[test]
fn kinesis_gets_the_rows_of_a_partition_key_in_order_although_it_refuses_some() {
    let written = Arc::new(Mutex::new(Vec::new()));
    let stream = Arc::clone(&written);
    let service = Scripted::start(move |call| {
        let Some(records) = call.request["Records"].as_array() else {
            return Reply::ok(json!({}));
        };
        let refused = usize::from(call.number <= 3);
        let mut results = vec![json!({"ErrorCode": "InternalFailure"}); refused];
        for record in &records[refused..] {
            let data = STANDARD.decode(record["Data"].as_str().unwrap()).unwrap();
            stream.lock().push(String::from_utf8(data).unwrap());
            results.push(json!({"SequenceNumber": "1"}));
        }
        Reply::ok(json!({"FailedRecordCount": refused, "Records": results}))
    })
    .unwrap();
    sql(&format!(
        "CREATE TABLE t (shop INT, n INT) PARTITIONED BY (shop) WITH ('connector' = 'kinesis', 'stream' = 's', 'format' = 'csv', {});
         INSERT INTO t SELECT 7, n FROM UNNEST(ARRAY[1, 2, 3, 4]) AS numbers (n);",
        access(&service.endpoint)
    ))
    .fine();
    let written = written.lock();
    assert_eq!(
        Vec::from_iter(written.iter().map(|row| row.trim())),
        ["7,1", "7,2", "7,3", "7,4"]
    );
}

/// A Kinesis stream that counts its records.
fn counting_stream() -> (Scripted, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&count);
    let service = Scripted::start(move |call| {
        let records = call.request["Records"].as_array().map_or(0, Vec::len);
        counted.fetch_add(records, Ordering::Relaxed);
        let results = vec![json!({"SequenceNumber": "1"}); records];
        Reply::ok(json!({"FailedRecordCount": 0, "Records": results}))
    });
    (service.unwrap(), count)
}

#[test]
fn a_task_manager_without_a_leader_holds_back_only_the_rows_of_keyed_sinks() {
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        heartbeat_timeout_ms: Some(1500),
        ..ClusterOptions::default()
    })
    .unwrap();
    let [(_keyed_stream, keyed), (_plain_stream, plain)] =
        [(", PRIMARY KEY (id) NOT ENFORCED", "debezium-json"), ("", "json")].map(|(key, format)| {
            let (service, count) = counting_stream();
            let script = format!(
                "CREATE TABLE ids (id INT) WITH ('connector' = 'datagen', 'rows-per-second' = '100');
                 CREATE TABLE t (id INT{key}) WITH ('connector' = 'kinesis', 'stream' = 's', 'format' = '{format}', {});
                 INSERT INTO t SELECT id FROM ids;",
                access(&service.endpoint)
            );
            cluster.submit(&script, &[]).unwrap();
            (service, count)
        });
    let read = |count: &AtomicUsize| count.load(Ordering::Relaxed);
    let wait_for_more = |count: &AtomicUsize, more| {
        let expected = read(count) + more;
        eventually("rows are written", WAIT, || {
            (read(count) >= expected).then_some(())
        })
        .unwrap();
    };
    wait_for_more(&keyed, 1);
    cluster.signal_job_manager(0, Signal::SIGSTOP);
    let stands_still = || {
        let before = read(&keyed);
        wait_for_more(&plain, 150);
        (read(&keyed) == before).then_some(())
    };
    eventually("only the plain sink writes", WAIT, stands_still).unwrap();
    cluster.signal_job_manager(0, Signal::SIGCONT);
    wait_for_more(&keyed, 1);
}
