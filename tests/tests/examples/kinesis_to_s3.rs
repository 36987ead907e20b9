//! `kinesis-to-s3.sql` counts every event of a backlog, with several shards per subtask, across
//! resharding and `kill -9`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use weir_common::config::{S3Config, Secret};
use weir_snapshot::Store;
use weir_tests::aws::kinesis::{Kinesis, Limits, Settings};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::services::Service;

use super::example::Example;

const STREAM: &str = "page-views";
const PAGES: u64 = 7;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Views by window start and page.
type Counts = BTreeMap<(String, String), u64>;

fn clock(second: u64) -> String {
    let (hours, minutes) = (second / 3600, second / 60 % 60);
    format!("{hours:02}:{minutes:02}:{:02}", second % 60)
}

fn page(second: u64) -> String {
    format!("/page/{}", second % PAGES)
}

/// Writes one event per second. The hash of the partition key spreads them over the shards.
fn write(kinesis: &Kinesis, seconds: Range<u64>) {
    let records: Vec<Value> = seconds
        .map(|second| {
            let time = format!("2026-01-01T{}", clock(second));
            let event = json!({"user_id": second, "page": page(second), "event_time": time});
            let data = BASE64_STANDARD.encode(event.to_string());
            json!({"Data": data, "PartitionKey": second.to_string()})
        })
        .collect();
    for records in records.chunks(500) {
        let request = json!({"StreamName": STREAM, "Records": records});
        let response = kinesis.call("PutRecords", &request).unwrap();
        assert_eq!(response["FailedRecordCount"], 0);
    }
}

/// The open shard at this position, with the middle of its hash key range.
fn open_shard(kinesis: &Kinesis, position: usize) -> (String, u128) {
    kinesis.with_stream(STREAM, |stream| {
        let shard = &stream.shards[stream.open_shards()[position]];
        (shard.id.clone(), shard.first_key.midpoint(shard.last_key))
    })
}

fn split(kinesis: &Kinesis, position: usize) {
    let (shard, key) = open_shard(kinesis, position);
    let key = key.to_string();
    let request = json!({"StreamName": STREAM, "ShardToSplit": shard, "NewStartingHashKey": key});
    kinesis.call("SplitShard", &request).unwrap();
}

fn merge_with_next(kinesis: &Kinesis, position: usize) {
    let [left, right] = [position, position + 1].map(|at| open_shard(kinesis, at).0);
    let request =
        json!({"StreamName": STREAM, "ShardToMerge": left, "AdjacentShardToMerge": right});
    kinesis.call("MergeShards", &request).unwrap();
}

struct Output {
    bucket: Store,
    runtime: tokio::runtime::Runtime,
}

impl Output {
    fn open(s3: &Service) -> Self {
        let config = S3Config {
            endpoint: Some(s3.endpoint()),
            region: Some("us-east-1".to_owned()),
            access_key_id: Some("weirtest".to_owned()),
            secret_access_key: Some(Secret("weirtest123".to_owned())),
            ..S3Config::default()
        };
        Self {
            bucket: Store::open("s3://weir", &config).unwrap(),
            runtime: tokio::runtime::Runtime::new().unwrap(),
        }
    }

    fn counts(&self) -> Counts {
        let mut counts = Counts::new();
        let files = self.runtime.block_on(self.bucket.list("views-per-minute"));
        for file in files.unwrap() {
            let content = self.runtime.block_on(self.bucket.get(&file.path)).unwrap();
            for line in std::str::from_utf8(&content).unwrap().lines() {
                let row: Value = serde_json::from_str(line).unwrap();
                let text = |column: &str| row[column].as_str().unwrap().to_owned();
                let key = (text("window_start"), text("page"));
                let before = counts.insert(key, row["views"].as_u64().unwrap());
                assert_eq!(before, None, "written twice: {line}");
            }
        }
        counts
    }

    /// Waits for the windows up to `end_second`, and checks that they count every event.
    fn assert_exact_until(&self, end_second: u64) {
        let window = |second: u64| format!("2026-01-01 {}", clock(second / 60 * 60));
        let mut expected = Counts::new();
        for second in 0..end_second {
            *expected.entry((window(second), page(second))).or_default() += 1;
        }
        let mut counts = Counts::new();
        let arrived = eventually("all windows are written", TIMEOUT, || {
            counts = self.counts();
            counts.retain(|(start, _), _| *start < window(end_second));
            (counts.len() == expected.len()).then_some(())
        });
        let total: u64 = counts.values().sum();
        assert_eq!(total, end_second, "events counted ({arrived:?})");
        assert_eq!(counts, expected);
    }
}

fn counts_every_event(parallelism: &str) {
    let settings = Settings {
        limits: Limits::NONE,
        ..Settings::default()
    };
    let kinesis = Kinesis::start(settings, None).unwrap();
    let create = json!({"StreamName": STREAM, "ShardCount": 4});
    kinesis.call("CreateStream", &create).unwrap();
    let s3 = Service::s3("kinesis-to-s3").unwrap();
    let output = Output::open(&s3);
    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        s3_endpoint: Some(s3.endpoint()),
        ..ClusterOptions::default()
    })
    .unwrap();

    // The first backlog spans a split.
    write(&kinesis, 0..3000);
    split(&kinesis, 0);
    write(&kinesis, 3000..6000);
    let example = Example::load("kinesis-to-s3.sql")
        .aws_endpoint(&kinesis.endpoint)
        .bucket("s3://weir")
        .checkpoint_interval("500 ms");
    let arguments = ["--parallelism", parallelism];
    let job = cluster.submit(example.script(), &arguments).unwrap();
    output.assert_exact_until(5400);

    // At parallelism 2, the merged shards belong to different subtasks.
    merge_with_next(&kinesis, 2);
    write(&kinesis, 6000..9000);
    cluster
        .wait_for_checkpoint_after_now(&job, TIMEOUT)
        .unwrap();
    write(&kinesis, 9000..12_000);
    cluster.kill_task_manager(0);

    // The second backlog builds up while the job is down.
    split(&kinesis, 3);
    write(&kinesis, 12_000..15_000);
    cluster.start_task_manager(0).unwrap();
    output.assert_exact_until(14_400);
}

#[test]
fn counts_every_event_at_parallelism_1() {
    counts_every_event("1");
}

#[test]
fn counts_every_event_at_parallelism_2() {
    counts_every_event("2");
}
