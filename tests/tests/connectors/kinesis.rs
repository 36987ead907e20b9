//! Streams of Kinesis through SQL: read and written over kill -9, as the documentation shows it; what is wrong is refused with the service's words.
//! The service of the resharding tests answers as the emulator does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use weir_tests::aws::front::{self, Faults, Front};
use weir_tests::aws::kinesis::{CONSUMERS_MAX, Kinesis, Settings};
use weir_tests::aws::{Caller, access};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::rows::{fold_debezium, read_lines};
use weir_tests::said::sql;
use weir_tests::services::Service;

const SHOPS: u64 = 40;
const ORDERS: u64 = 8_000;

/// The SQL of the documentation's example, on this endpoint.
fn example(endpoint: &str) -> String {
    let page = std::fs::read_to_string("../docs/connectors/kinesis.md").unwrap();
    let blocks = page.split("```sql\n").skip(1);
    let blocks = blocks.map(|block| block.split("```").next().unwrap());
    let blocks: Vec<&str> = blocks.collect();
    let here = format!(
        "'aws.region' = 'us-east-1', 'aws.endpoint' = '{endpoint}',
         'aws.credentials.basic.accesskeyid' = 'test', 'aws.credentials.basic.secretkey' = 'test'"
    );
    blocks
        .join("\n")
        .replace("'aws.region' = 'eu-west-1'", &here)
}

pub(super) fn create(caller: &Caller, stream: &str, shards: u32) {
    let request = json!({"StreamName": stream, "ShardCount": shards});
    caller.call("CreateStream", &request).unwrap();
    eventually("the stream is active", Duration::from_secs(20), || {
        let answer = caller.call("DescribeStreamSummary", &json!({"StreamName": stream}));
        (answer.ok()?["StreamDescriptionSummary"]["StreamStatus"] == "ACTIVE").then_some(())
    })
    .unwrap();
}

pub(super) fn put(caller: &Caller, stream: &str, records: &[(String, Value)]) {
    for part in records.chunks(500) {
        let records = part.iter().map(
            |(key, value)| json!({"PartitionKey": key, "Data": STANDARD.encode(value.to_string())}),
        );
        let request = json!({"StreamName": stream, "Records": records.collect::<Vec<_>>()});
        let answer = caller.call("PutRecords", &request).unwrap();
        assert_eq!(answer["FailedRecordCount"], 0);
    }
}

/// What a stream's shards hold: partition key and record, in order for each shard.
fn read_all(caller: &Caller, stream: &str) -> Vec<(String, Value)> {
    let mut records = Vec::new();
    let shards = caller
        .call("ListShards", &json!({"StreamName": stream}))
        .unwrap();
    for shard in shards["Shards"].as_array().unwrap() {
        let request = json!({"StreamName": stream, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"});
        let mut iterator =
            caller.call("GetShardIterator", &request).unwrap()["ShardIterator"].clone();
        loop {
            let answer = caller
                .call("GetRecords", &json!({"ShardIterator": iterator}))
                .unwrap();
            let got = answer["Records"].as_array().unwrap();
            records.extend(got.iter().map(|record| {
                let data = STANDARD.decode(record["Data"].as_str().unwrap()).unwrap();
                let key = record["PartitionKey"].as_str().unwrap().to_owned();
                (key, serde_json::from_slice(&data).unwrap())
            }));
            iterator = answer["NextShardIterator"].clone();
            if iterator.is_null() || got.is_empty() && answer["MillisBehindLatest"] == 0 {
                break;
            }
        }
    }
    records
}

#[test]
#[ignore = "long: make test-full"]
fn the_documented_pipeline_loses_nothing_over_kill_9() {
    let service = Service::kinesis("pipeline").unwrap();
    let target = format!("http://{}", service.address());
    let caller = Caller::kinesis(&target).unwrap();
    create(&caller, "orders", 2);
    create(&caller, "large-orders", 2);
    let faults = Faults {
        throttled: 0.02,
        partial: 0.1,
        lost_answer: 0.02,
        ..Faults::default()
    };
    let front = Front::start(front::Kinesis, &target, faults, 1).unwrap();
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let folder = cluster.dir.path().display().to_string();
    let script = format!(
        "SET 'execution.checkpointing.interval' = '500 ms';
         SET 'execution.checkpointing.dir' = 'file://{folder}/checkpoints';
         CREATE TABLE totals (shop STRING, orders BIGINT, amount BIGINT)
         WITH ('connector' = 'filesystem', 'path' = '{folder}/totals', 'format' = 'debezium-json');
         {}
         INSERT INTO totals SELECT shop, COUNT(*), SUM(amount) FROM orders GROUP BY shop;
         END;",
        example(&front.endpoint).replace("INSERT INTO", "BEGIN STATEMENT SET; INSERT INTO")
    );
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    let order = |id: u64| {
        let shop = format!("shop {}", id % SHOPS);
        let order = json!({"id": id, "shop": shop, "amount": id % 1000});
        (shop, order)
    };
    let orders: Vec<(String, Value)> = (0..ORDERS).map(order).collect();
    let (first, second) = orders.split_at(orders.len() / 2);
    put(&caller, "orders", first);
    cluster
        .wait_for_checkpoint_after_now(&job, Duration::from_secs(60))
        .unwrap();
    let victim = cluster.busy_task_manager(&job).unwrap();
    cluster.kill_task_manager(victim);
    cluster.start_task_manager(victim).unwrap();
    put(&caller, "orders", second);

    let mut expected: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for (shop, order) in &orders {
        let (count, amount) = expected.entry(shop).or_default();
        *count += 1;
        *amount += order["amount"].as_u64().unwrap();
    }
    let expected: BTreeSet<String> = expected
        .into_iter()
        .map(|(shop, (orders, amount))| {
            json!({"shop": shop, "orders": orders, "amount": amount}).to_string()
        })
        .collect();
    let totals = cluster.dir.path().join("totals");
    let mut rows = BTreeSet::new();
    let exact = eventually("the totals are exact", Duration::from_secs(60), || {
        let folded = fold_debezium(&read_lines(&totals).unwrap_or_default()).unwrap();
        rows = folded.iter().map(Value::to_string).collect();
        (rows == expected).then_some(())
    });
    assert!(
        exact.is_ok(),
        "{rows:?}; logs in {}",
        cluster.keep_logs().display()
    );
    cluster
        .wait_for_checkpoint_after_now(&job, Duration::from_secs(60))
        .unwrap();

    let large = orders
        .iter()
        .filter(|(_, order)| order["amount"].as_u64() > Some(500));
    let large: BTreeSet<String> = large.map(|(_, order)| order.to_string()).collect();
    let written = read_all(&caller, "large-orders");
    for (key, order) in &written {
        assert_eq!(
            order["shop"].as_str(),
            Some(key.as_str()),
            "PARTITIONED BY (shop)"
        );
    }
    let found: BTreeSet<String> = written.iter().map(|(_, order)| order.to_string()).collect();
    assert_eq!(found, large);
    println!(
        "{} records, 0 lost, {} written again; injected {:?}",
        large.len(),
        written.len() - large.len(),
        front.injected()
    );
    assert!(
        front.injected().contains_key("partial"),
        "no record was refused"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn what_is_wrong_is_said_in_the_services_words() {
    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    let table = |options: &str| {
        format!(
            "CREATE TABLE t (a INT) WITH ('connector' = 'kinesis', 'format' = 'json', 'aws.endpoint' = '{}', {options});
             SELECT a FROM t;",
            kinesis.endpoint
        )
    };
    let keys = "'aws.credentials.basic.accesskeyid' = 'test', 'aws.credentials.basic.secretkey' = 'hush-hush'";
    let said = sql(&table(&format!(
        "'stream' = 'nowhere', 'aws.region' = 'eu-west-1', {keys}"
    )));
    said.refuses(&[
        "ResourceNotFoundException",
        "'nowhere'",
        "'eu-west-1'",
        "create it first",
    ]);
    assert!(!said.err.contains("hush-hush"), "{said:?}");
    sql(&table(&format!(
        "'stream' = 's', {keys}, 'source.init.positoin' = 'LATEST'"
    )))
    .refuses(&["did you mean 'source.init.position'?"]);
    sql(&table(
        "'stream' = 's', 'aws.credentials.provider' = 'SYS_PROP'",
    ))
    .refuses(&["SYS_PROP", "not supported"]);
    let absent = "'stream' = 's', 'aws.region' = 'eu-west-1', 'aws.credentials.provider' = 'PROFILE', 'aws.credentials.profile.name' = 'nobody'";
    sql(&table(absent)).refuses(&["kinesis", "aws.credentials.provider"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_that_fails_before_its_first_checkpoint_misses_nothing_since_its_start() {
    const WAIT: Duration = Duration::from_secs(60);
    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    let caller = Caller::kinesis(&kinesis.endpoint).unwrap();
    create(&caller, "news", 1);
    let tell = |text: &str| put(&caller, "news", &[("key".to_owned(), json!({"a": text}))]);
    tell("before the job");
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let script = format!(
        "SET 'restart-strategy.type' = 'exponential-delay';
         CREATE TABLE news (a STRING) WITH ('connector' = 'kinesis', 'stream' = 'news', 'format' = 'json', {});
         CREATE TABLE shown (a STRING) WITH ('connector' = 'print');
         INSERT INTO shown SELECT a FROM news;",
        access(&kinesis.endpoint)
    );
    let job = cluster.submit(&script, &["--parallelism", "1"]).unwrap();
    cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
    cluster.kill_task_manager(0);
    tell("while it was down");
    cluster.start_task_manager(0).unwrap();
    let is_read = || cluster.logs_contain("while it was down").then_some(());
    eventually("the record is read", WAIT, is_read).unwrap();
    assert!(!cluster.logs_contain("before the job"));
}

#[test]
#[ignore = "long: make test-full"]
fn a_stream_that_takes_no_more_consumers_is_not_waited_for_without_end() {
    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    let caller = Caller::kinesis(&kinesis.endpoint).unwrap();
    create(&caller, "full", 1);
    let arn = "arn:aws:kinesis:us-east-1:000000000000:stream/full";
    for number in 0..CONSUMERS_MAX {
        let request = json!({"StreamARN": arn, "ConsumerName": format!("other-{number}")});
        caller.call("RegisterStreamConsumer", &request).unwrap();
    }
    sql(&format!(
        "SET 'restart-strategy.type' = 'none';
         CREATE TABLE t (a INT) WITH ('connector' = 'kinesis', 'stream.arn' = '{arn}', 'format' = 'json', {},
           'source.reader.type' = 'EFO', 'source.efo.consumer.name' = 'weir');
         SELECT a FROM t;",
        access(&kinesis.endpoint)
    ))
    .refuses(&["LimitExceededException", "'full'", "deregister a consumer"]);
}

/// The same calls, with what both answer.
fn answers(caller: &Caller) -> Vec<Value> {
    let stream = "contract";
    create(caller, stream, 2);
    let settle = || {
        eventually(
            "the stream is active again",
            Duration::from_secs(20),
            || {
                let answer = caller.call("DescribeStreamSummary", &json!({"StreamName": stream}));
                (answer.ok()?["StreamDescriptionSummary"]["StreamStatus"] == "ACTIVE").then_some(())
            },
        )
        .unwrap();
    };
    let put = |numbers: std::ops::Range<u32>| {
        let records = numbers.map(|number| {
            json!({"PartitionKey": format!("key {}", number % 7), "Data": STANDARD.encode(number.to_string())})
        });
        let request = json!({"StreamName": stream, "Records": records.collect::<Vec<_>>()});
        let answer = caller.call("PutRecords", &request).unwrap();
        let records = answer["Records"].as_array().unwrap();
        records
            .iter()
            .map(|record| record["ShardId"].clone())
            .collect::<Value>()
    };
    let mut answers = vec![put(0..20)];
    let split = json!({"StreamName": stream, "ShardToSplit": "shardId-000000000000", "NewStartingHashKey": "1000000000000000000000000000000000000"});
    caller.call("SplitShard", &split).unwrap();
    settle();
    answers.push(put(20..40));
    let merge = json!({"StreamName": stream, "ShardToMerge": "shardId-000000000003", "AdjacentShardToMerge": "shardId-000000000001"});
    caller.call("MergeShards", &merge).unwrap();
    settle();
    answers.push(put(40..60));
    let listed = caller
        .call("ListShards", &json!({"StreamName": stream}))
        .unwrap();
    for shard in listed["Shards"].as_array().unwrap() {
        answers.push(json!([
            shard["ShardId"],
            shard["HashKeyRange"],
            shard["ParentShardId"],
            shard["AdjacentParentShardId"],
            shard["SequenceNumberRange"]["EndingSequenceNumber"].is_null(),
        ]));
        let iterator = |kind: &str, number: &Value| {
            let mut request = json!({"StreamName": stream, "ShardId": shard["ShardId"], "ShardIteratorType": kind});
            if !number.is_null() {
                request["StartingSequenceNumber"] = number.clone();
            }
            caller.call("GetShardIterator", &request).unwrap()["ShardIterator"].clone()
        };
        let data = |records: &Value| {
            let records = records.as_array().unwrap().iter();
            records
                .map(|record| record["Data"].clone())
                .collect::<Value>()
        };
        let first = caller
            .call(
                "GetRecords",
                &json!({"ShardIterator": iterator("TRIM_HORIZON", &Value::Null)}),
            )
            .unwrap();
        answers.push(data(&first["Records"]));
        if let Some(record) = first["Records"].get(0) {
            for kind in ["AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER"] {
                let from = iterator(kind, &record["SequenceNumber"]);
                let rest = caller
                    .call("GetRecords", &json!({"ShardIterator": from}))
                    .unwrap();
                answers.push(data(&rest["Records"]));
            }
        }
        let mut last = first;
        while last["Records"] != json!([]) && !last["NextShardIterator"].is_null() {
            last = caller
                .call(
                    "GetRecords",
                    &json!({"ShardIterator": last["NextShardIterator"]}),
                )
                .unwrap();
        }
        let mut children = last["ChildShards"].clone();
        for child in children.as_array_mut().into_iter().flatten() {
            let parents = child["ParentShards"].as_array_mut().unwrap();
            parents.sort_by_key(Value::to_string);
        }
        answers.push(json!([last["NextShardIterator"].is_null(), children]));
    }
    let future = json!({"StreamName": stream, "ShardId": "shardId-000000000001", "ShardIteratorType": "AT_TIMESTAMP", "Timestamp": 9e9});
    for (operation, request) in [
        ("ListShards", json!({"StreamName": "nowhere"})),
        ("GetShardIterator", future),
        ("SplitShard", split),
    ] {
        let error = caller.call(operation, &request).unwrap_err().to_string();
        let name = error
            .split("\"__type\":\"")
            .nth(1)
            .unwrap()
            .split('"')
            .next()
            .unwrap();
        answers.push(json!([operation, name]));
    }
    answers
}

#[test]
#[ignore = "long: make test-full"]
fn the_service_of_the_tests_answers_as_the_emulator() {
    let emulator = Service::kinesis("contract").unwrap();
    let settings = Settings {
        limits: weir_tests::aws::kinesis::Limits::NONE,
        ..Settings::default()
    };
    let own = Kinesis::start(settings, None).unwrap();
    let expected = answers(&Caller::kinesis(&format!("http://{}", emulator.address())).unwrap());
    let given = answers(&Caller::kinesis(&own.endpoint).unwrap());
    for (given, expected) in given.iter().zip(&expected) {
        assert_eq!(given, expected);
    }
    assert_eq!(given.len(), expected.len());
}
