//! Functions of Lambda, which really run, invoked through SQL: no row is lost, and what comes again has the id that it had.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use weir_tests::aws::front::{Faults, Front, Lambda};
use weir_tests::aws::scripted::{Reply, Scripted};
use weir_tests::aws::{access, create_function};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::said::{said, sql};
use weir_tests::services::Service;

use super::kill::Numbers;

const ROWS: u64 = 6_000;
const KEYS: u64 = 5;

/// Writes each record into a file, as a line with its id and body. Fails on the record whose body has `"poison"`, before it writes anything.
fn recorder(log: &Path) -> String {
    format!(
        r#"
import json
def handler(event, context):
    records = event['Records']
    if any('poison' in record['body'] for record in records):
        raise ValueError('cannot take this')
    lines = [json.dumps([record['messageId'], json.loads(record['body'])]) + '\n' for record in records]
    with open('{}', 'a') as log:
        log.write(''.join(lines))
"#,
        log.display()
    )
}

/// Id and row of each record, in order.
fn recorded(log: &Path) -> Vec<(String, Value)> {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines = text.lines().map(|line| serde_json::from_str(line).unwrap());
    lines.collect()
}

#[test]
#[ignore = "long: make test-full"]
fn nothing_is_lost_and_repeated_records_keep_their_id_over_failures_of_all_kinds() {
    let service = Service::ministack("lambda").unwrap();
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let log = cluster.dir.path().join("records");
    create_function(&service.endpoint(), "record", &recorder(&log)).unwrap();
    let faults = Faults {
        throttled: 0.1,
        unavailable: 0.05,
        partial: 0.3,
        lost_answer: 0.05,
        cut_answer: 0.0,
        expired: 0.0,
    };
    let front = Front::start(Lambda, &service.endpoint(), faults, 7).unwrap();
    let numbers = Numbers::new(ROWS, 800);
    let input = numbers.options();
    let script = format!(
        "SET 'execution.checkpointing.interval' = '1 s';
         SET 'execution.checkpointing.dir' = 'file://{}/checkpoints';
         CREATE TABLE numbers (id BIGINT)
         WITH ({input});
         CREATE TABLE calls (k BIGINT, id BIGINT)
         WITH ('connector' = 'lambda', 'function-name' = 'record', 'format' = 'json', 'key.fields' = 'k',
               'sink.flush-buffer.timeout' = '200 ms', {});
         INSERT INTO calls SELECT MOD(id, {KEYS}), id FROM numbers;",
        cluster.dir.path().display(),
        access(&front.endpoint)
    );
    let status = numbers.run_across_a_kill(&mut cluster, &script);
    assert_eq!(status["restarts"], 1, "{status}");
    let records = recorded(&log);
    let mut ids: BTreeMap<u64, BTreeSet<&str>> = BTreeMap::new();
    let mut rows: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
    for (id, row) in &records {
        let number = row["id"].as_u64().unwrap();
        ids.entry(number).or_default().insert(id);
        rows.entry(id).or_default().insert(number);
    }
    assert!(ids.keys().copied().eq(1..=ROWS), "{} of {ROWS}", ids.len());
    let changed: Vec<_> = ids.iter().filter(|(_, ids)| ids.len() > 1).collect();
    assert!(
        changed.is_empty(),
        "came again with another id: {changed:?}"
    );
    assert!(
        rows.values().all(|rows| rows.len() == 1),
        "an id for several rows"
    );
    assert!(
        records.len() > ids.len(),
        "nothing came again: the test is vacuous"
    );
    println!(
        "{ROWS} rows, {} received in {} calls, {:?}",
        records.len(),
        front.calls()["Invoke"],
        front.injected()
    );
}

#[test]
#[ignore = "long: make test-full"]
fn what_a_function_cannot_take_is_told_apart_and_the_rest_is_written() {
    let service = Service::ministack("lambda-refusals").unwrap();
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("records");
    create_function(&service.endpoint(), "record", &recorder(&log)).unwrap();
    let insert = |function: &str, more: &str| {
        sql(&format!(
            "CREATE TABLE t (id INT, text STRING) WITH ('connector' = 'lambda', 'function-name' = '{function}', 'format' = 'json', {more} {});
             INSERT INTO t VALUES (1, 'a'), (2, 'poison'), (3, 'c'), (4, 'd');",
            access(&service.endpoint())
        ))
    };
    insert("rceord", "").refuses(&[
        "function 'rceord' in us-east-1",
        "ResourceNotFoundException",
        "create it first, or correct its name or 'aws.region'",
    ]);
    insert("record", "'key.fields' = 'key',")
        .refuses(&["'key.fields'", "there is no column 'key'"]);
    insert("record", "'function-error.max-attempts' = '2',").refuses(&[
        "function 'record' in us-east-1 rejected a record: FunctionError:",
        "cannot take this",
    ]);
    std::fs::remove_file(&log).ok();
    let skip = "'function-error.max-attempts' = '2', 'sink.refused-records' = 'skip',";
    insert("record", skip).fine();
    let records = recorded(&log);
    let rows: BTreeSet<i64> = records
        .iter()
        .map(|(_, row)| row["id"].as_i64().unwrap())
        .collect();
    assert_eq!(rows, BTreeSet::from([1, 3, 4]));
    std::fs::remove_file(&log).unwrap();
    let healthy = "INSERT INTO t VALUES (5, 'e');";
    sql(&format!(
        "CREATE TABLE t (id INT, text STRING) WITH ('connector' = 'lambda', 'function-name' = 'record', 'invocation-type' = 'Event',
            'format' = 'json', {}); {healthy}",
        access(&service.endpoint())
    ))
    .fine();
    let event =
        weir_tests::eventually::eventually("the event arrives", Duration::from_secs(20), || {
            recorded(&log).pop()
        });
    assert_eq!(event.unwrap().1["id"], 5);
}

const POWERTOOLS_HANDLER: &str = r#"
import hashlib, json, sys
from aws_lambda_powertools.utilities.batch import BatchProcessor, EventType, process_partial_response
from aws_lambda_powertools.utilities.parser.models import SqsModel, SqsRecordModel

def handle(record: SqsRecordModel):
    assert record.md5OfBody == hashlib.md5(record.body.encode()).hexdigest()
    print(record.body, record.attributes.ApproximateReceiveCount, record.awsRegion)

for event in json.loads(sys.argv[1]):
    SqsModel.model_validate(event)
    processor = BatchProcessor(event_type=EventType.SQS, model=SqsRecordModel)
    assert process_partial_response(event, handle, processor) == {"batchItemFailures": []}
"#;

#[test]
#[ignore = "long: make test-full"]
fn powertools_accepts_the_payload_as_an_sqs_event() {
    let events = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&events);
    let service = Scripted::start(move |call| {
        if call.operation != "RequestResponse" {
            return Reply::ok(Value::Null);
        }
        seen.lock().push(call.request);
        match call.number {
            0 => Reply::function_error("not yet"),
            _ => Reply::ok(Value::Null),
        }
    })
    .unwrap();
    for key in ["", "'key.fields' = 'name',"] {
        sql(&format!(
            "CREATE TABLE t (name STRING) WITH ('connector' = 'lambda', 'function-name' = 'f', 'format' = 'json', {key} {});
             INSERT INTO t VALUES ('zoë');",
            access(&service.endpoint)
        ))
        .fine();
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/services/powertools.sh");
    let python = said(&mut Command::new(script));
    let events = serde_json::to_string(&*events.lock()).unwrap();
    let handled =
        said(Command::new(python.fine().trim()).args(["-c", POWERTOOLS_HANDLER, &events]));
    let expected = [1, 2, 1].map(|count| format!("{{\"name\":\"zoë\"}} {count} us-east-1\n"));
    assert_eq!(handled.fine(), expected.concat());
}
