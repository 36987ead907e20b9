//! `kinesis-to-s3.sql` counts every event of a backlog, with several shards per subtask, across
//! resharding and `kill -9`.

use serde_json::{Value, json};
use weir_common::config::{S3Config, Secret};
use weir_snapshot::Store;
use weir_tests::aws::kinesis::Kinesis;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::services::Service;

use super::example::Example;
use super::page_views::{STREAM, TIMEOUT, assert_exact_until, start_stream, write};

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

    fn rows(&self) -> Vec<Value> {
        let mut rows: Vec<Value> = Vec::new();
        let files = self.runtime.block_on(self.bucket.list("views-per-minute"));
        for file in files.unwrap() {
            let content = self.runtime.block_on(self.bucket.get(&file.path)).unwrap();
            for line in std::str::from_utf8(&content).unwrap().lines() {
                rows.push(serde_json::from_str(line).unwrap());
            }
        }
        rows
    }
}

fn counts_every_event(parallelism: &str) {
    let kinesis = start_stream();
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
        .checkpoints_in("s3://weir")
        .checkpoint_interval("500 ms");
    let arguments = ["--parallelism", parallelism];
    let job = cluster.submit(example.script(), &arguments).unwrap();
    assert_exact_until(5400, || output.rows());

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
    assert_exact_until(14_400, || output.rows());
}

#[test]
#[ignore = "long: make test-full"]
fn counts_every_event_at_parallelism_1() {
    counts_every_event("1");
}

#[test]
fn counts_every_event_at_parallelism_2() {
    counts_every_event("2");
}
