//! Shard positions of the Kinesis source across resharding, and the record numbers of the sink,
//! which the Lambda sink stores in the same way.
//!
//! The test service numbers shards and records deterministically, so repeating the same calls
//! rebuilds the stream that the savepoint refers to.

use std::ops::Range;
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;
use weir_tests::aws::access;
use weir_tests::aws::kinesis::{Kinesis, Limits, Settings};

use super::assert_numbers;
use crate::compatibility::release::copy;
use crate::compatibility::site::{Site, parallel, resumed};

const RECORDS_BEFORE: u64 = 80;
const RECORDS: u64 = 160;

fn put(kinesis: &Kinesis, numbers: Range<u64>) {
    let record = |n: u64| {
        let data = BASE64_STANDARD.encode(n.to_string());
        json!({"PartitionKey": format!("key{n}"), "Data": data})
    };
    let records: Vec<_> = numbers.map(record).collect();
    let request = json!({"StreamName": "numbers", "Records": records});
    let answer = kinesis.call("PutRecords", &request).unwrap();
    assert_eq!(answer["FailedRecordCount"], 0);
}

fn shard(number: u32) -> String {
    format!("shardId-{number:012}")
}

fn split(kinesis: &Kinesis, number: u32, at: u128) {
    let request = json!({
        "StreamName": "numbers", "ShardToSplit": shard(number), "NewStartingHashKey": at.to_string()
    });
    kinesis.call("SplitShard", &request).unwrap();
}

/// At the savepoint, shard 0 is closed, shards 1 and 3 are partly read, and shard 2 has no record.
fn streams_at_savepoint() -> Kinesis {
    let settings = Settings {
        limits: Limits::NONE,
        ..Settings::default()
    };
    let kinesis = Kinesis::start(settings, None).unwrap();
    for (name, shards) in [("numbers", 2), ("copies", 1)] {
        let request = json!({"StreamName": name, "ShardCount": shards});
        kinesis.call("CreateStream", &request).unwrap();
    }
    put(&kinesis, 0..40);
    split(&kinesis, 0, 1);
    put(&kinesis, 40..RECORDS_BEFORE);
    kinesis
}

fn script(kinesis: &Kinesis) -> String {
    let access = access(&kinesis.endpoint);
    format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'kinesis', 'stream' = 'numbers',
           'source.init.position' = 'TRIM_HORIZON', 'format' = 'csv', {access});
         CREATE TABLE copies (n BIGINT) WITH ('connector' = 'kinesis', 'stream' = 'copies',
           'sink.parallelism' = '1', 'format' = 'csv', {access});
         INSERT INTO copies SELECT n FROM numbers;"
    )
}

pub fn record(fixture: &Path) {
    let kinesis = streams_at_savepoint();
    let site = Site::with_cluster();
    let job = site.submit(&parallel(2, &script(&kinesis)));
    site.wait_until_read(&job, "numbers", RECORDS_BEFORE);
    copy(&site.stop(&job), &fixture.join("savepoint"));
}

pub fn resume(fixture: &Path) {
    let kinesis = streams_at_savepoint();
    // While the job is down, the shards that it was reading get more records and are merged.
    put(&kinesis, RECORDS_BEFORE..120);
    let merge = json!({
        "StreamName": "numbers", "ShardToMerge": shard(3), "AdjacentShardToMerge": shard(1)
    });
    kinesis.call("MergeShards", &merge).unwrap();
    put(&kinesis, 120..RECORDS);

    let site = Site::with_cluster();
    site.load(fixture);
    let job = site.submit(&resumed(3, &script(&kinesis)));
    site.wait_until_read(&job, "numbers", RECORDS - RECORDS_BEFORE);
    site.stop(&job);

    let (mut values, mut record_numbers) = (Vec::new(), Vec::new());
    kinesis.with_stream("copies", |stream| {
        for record in &stream.shards[0].records {
            let data = BASE64_STANDARD.decode(&record.data).unwrap();
            values.push(String::from_utf8(data).unwrap().trim().to_owned());
            // The partition key ends with the number of the record in its subtask.
            let (_, number) = record.partition_key.rsplit_once('-').unwrap();
            record_numbers.push(number.to_owned());
        }
    });
    assert_numbers(&values, RECORDS_BEFORE..RECORDS);
    assert_numbers(&record_numbers, RECORDS_BEFORE..RECORDS);
}
