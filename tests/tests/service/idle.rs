//! Applications that receive nothing.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce, read_committed};
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services::SharedKafka;

fn latest_checkpoint(status: &Value) -> Option<(u64, &str)> {
    let latest = status["job"]["checkpoints"].as_array()?.last()?;
    Some((latest["checkpoint_id"].as_u64()?, latest["path"].as_str()?))
}

/// Waits until the latest checkpoint is so many after the stored one, and returns that one's directory.
fn wait_until_idle(service: &Service, count: u64) -> PathBuf {
    let status = service.wait_until("app", "checkpoints store nothing", |status| {
        latest_checkpoint(status).is_some_and(|(id, path)| {
            let stored = path.rsplit_once("chk-").unwrap().1;
            id >= stored.parse::<u64>().unwrap() + count
        })
    });
    let status = status.unwrap();
    assert_eq!(status["health"]["condition"], "HEALTHY");
    let (_, path) = latest_checkpoint(&status).unwrap();
    path.trim_start_matches("file://").into()
}

fn files(directory: PathBuf) -> BTreeSet<PathBuf> {
    let Ok(entries) = std::fs::read_dir(&directory) else {
        return [directory].into();
    };
    entries
        .flat_map(|entry| files(entry.unwrap().path()))
        .collect()
}

#[test]
#[ignore = "long: make test-full"]
fn an_idle_application_stores_nothing_and_continues_exactly() {
    let kafka = SharedKafka::connect().unwrap();
    let brokers = kafka.address();
    let [input, output] = ["in", "out"].map(|end| format!("idle-{end}-{}", rand::random::<u32>()));
    for topic in [&input, &output] {
        create_topic(&brokers, topic, 1).unwrap();
    }
    let options = format!(
        "'connector' = 'kafka', 'format' = 'csv', 'properties.bootstrap.servers' = '{brokers}'"
    );
    let script = format!(
        "CREATE TABLE input (id BIGINT, ts AS PROCTIME())
         WITH ({options}, 'topic' = '{input}', 'scan.startup.mode' = 'earliest-offset');
         CREATE TABLE output (seen BIGINT) WITH ({options}, 'topic' = '{output}',
           'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{output}');
         INSERT INTO output SELECT COUNT(*) OVER (PARTITION BY id ORDER BY ts
           ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW) FROM input;"
    );
    let send_row = |count: usize| {
        produce(&brokers, &input, 1, std::iter::once("7".to_owned())).unwrap();
        let rows = eventually("the row is committed", TIMEOUT, || {
            let rows = read_committed(&brokers, &output, 1, TIMEOUT).ok()?;
            (rows.len() >= count).then_some(rows)
        });
        let counts = rows
            .unwrap()
            .into_iter()
            .map(|row| row.trim().parse::<usize>().unwrap());
        assert_eq!(Vec::from_iter(counts), Vec::from_iter(1..=count));
    };
    let mut service = Service::start().unwrap();
    let fields = "checkpoints: {interval: 100ms}";
    service.deploy("app", &script, fields).fine();
    send_row(1);

    let stored = wait_until_idle(&service, 10);
    let directory = stored.ancestors().nth(3).unwrap();
    let before = files(directory.to_owned());
    assert_eq!(wait_until_idle(&service, 25), stored);
    assert_eq!(files(directory.to_owned()), before);
    send_row(2);

    wait_until_idle(&service, 3);
    service.kill_all();
    service.restart().unwrap();
    send_row(3);
}
