//! `avro-glue` against moto and the Python library of the Glue Schema Registry, and against a scripted registry for what moto never does.

use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use weir_tests::aws::access;
use weir_tests::aws::kinesis::{Kinesis, Settings};
use weir_tests::aws::scripted::{Reply, Scripted};
use weir_tests::said::sql;
use weir_tests::services::Service;

use super::{Peer, Topics, query, sample_path};

const VERSION: &str = "0f1e2d3c-4b5a-4978-8695-a4b3c2d1e0f1";

fn options(endpoint: &str, schema: &str, more: &[(&str, &str)]) -> String {
    let common = [
        ("aws.region", "us-east-1"),
        ("aws.endpoint", endpoint),
        ("registry.name", "shop"),
        ("schema.name", schema),
    ];
    let all = common.iter().chain(more);
    let all: String = all
        .map(|(key, value)| format!(", 'avro-glue.{key}' = '{value}'"))
        .collect();
    format!("'format' = 'avro-glue'{all}")
}

#[test]
#[ignore = "long: make test-full"]
fn records_are_exchanged_with_the_python_library() {
    let (topics, glue) = (Topics::new(), Service::glue("interop").unwrap());
    let endpoint = glue.endpoint();
    let keys = Peer::default().run(&["glue-setup", &endpoint], "");
    let (id, secret) = keys.trim().split_once(' ').unwrap();
    let peer = Peer {
        environment: vec![
            ("AWS_ACCESS_KEY_ID", id.into()),
            ("AWS_SECRET_ACCESS_KEY", secret.into()),
        ],
    };
    let table = |topic: &str, columns: &str, schema: &str, more: &[(&str, &str)]| {
        let keys = [
            ("aws.credentials.basic.accesskeyid", id),
            ("aws.credentials.basic.secretkey", secret),
        ];
        topics.table(
            topic,
            columns,
            &options(&endpoint, schema, &[&keys, more].concat()),
        )
    };
    let people = [
        json!({"name": "ann", "extra": 0.5, "id": 1, "tags": ["x"]}),
        json!({"name": null, "extra": 1.5, "id": 2, "tags": []}),
    ];
    let schema = sample_path("person.avsc");
    let encode = |compression| peer.encode(&["glue", &endpoint, &schema, compression], &people);
    let input = topics.create("in", &[encode("zlib"), encode("none")].concat());
    let source = table(
        &input,
        "id BIGINT, name STRING, email STRING",
        "unused",
        &[],
    );
    let rows = [
        json!({"id": 1, "name": "ann", "email": null}),
        json!({"id": 2, "name": null, "email": null}),
    ];
    let read = format!("{source} SELECT * FROM `{input}`;");
    assert_eq!(query(&read), [rows.clone(), rows].concat());
    sql(&read.replace(secret, "wrong")).refuses(&["GetSchemaVersion", "403"]);

    let output = topics.create("out", &[]);
    let write = |columns: &str, schema: &str, more: &[(&str, &str)], values: &str| {
        sql(&format!(
            "{} INSERT INTO `{output}` VALUES {values};",
            table(&output, columns, schema, more)
        ))
    };
    let register = ("schema.autoRegistration", "true");
    write("id INT", "written", &[], "(0)").refuses(&["'written'", "autoRegistration"]);
    write("id INT", "written", &[register], "(1)").fine();
    write(
        "id INT",
        "written",
        &[("schema.compression", "ZLIB")],
        "(2)",
    )
    .fine();
    write("id INT, name STRING", "written", &[register], "(3, 'cy')").fine();
    let latest = [("schema.fetchFromRegistry", "true")];
    let person =
        "id INT NOT NULL, name STRING, tags ARRAY<STRING NOT NULL> NOT NULL, extra DOUBLE NOT NULL";
    write(
        person,
        "com.example.Person",
        &latest,
        "(1, 'ann', ARRAY['x'], 0.5)",
    )
    .fine();
    let written = topics.values(&output);
    assert_eq!(
        written.iter().map(|record| record[1]).collect::<Vec<_>>(),
        [0, 5, 0, 0]
    );
    assert_eq!(
        peer.decode(&["glue", &endpoint], &written),
        [
            json!({"id": 1}),
            json!({"id": 2}),
            json!({"id": 3, "name": "cy"}),
            people[0].clone()
        ]
    );
}

/// A registry that is throttled at first, in which another client creates the schema, and whose compatibility check ends with `outcome`.
fn slow_registry(outcome: &'static str) -> Scripted {
    let definition = Mutex::new(Value::Null);
    let not_found = || Reply::error(400, "EntityNotFoundException", "Schema is not found.");
    let script = Scripted::start(move |call| match (call.operation.as_str(), call.number) {
        ("GetSchemaByDefinition", 0) => Reply::error(400, "ThrottlingException", "Rate exceeded"),
        ("GetSchemaByDefinition", _) | ("RegisterSchemaVersion", 0) => not_found(),
        ("CreateSchema", _) => {
            Reply::error(400, "AlreadyExistsException", "Schema already exists.")
        }
        ("RegisterSchemaVersion", _) => {
            *definition.lock().unwrap() = call.request["SchemaDefinition"].clone();
            Reply::ok(json!({"SchemaVersionId": VERSION, "Status": "PENDING"}))
        }
        (_, 0) => Reply::status(503),
        (_, number) => Reply::ok(json!({
            "SchemaVersionId": VERSION, "DataFormat": "AVRO", "SchemaDefinition": *definition.lock().unwrap(),
            "Status": if number == 1 { "PENDING" } else { outcome },
        })),
    });
    script.unwrap()
}

#[test]
fn kinesis_waits_for_the_registry_and_caches_its_schemas() {
    let kinesis = Kinesis::start(Settings::default(), None).unwrap();
    kinesis
        .call(
            "CreateStream",
            &json!({"StreamName": "ids", "ShardCount": 1}),
        )
        .unwrap();
    let table = |registry: &Scripted| {
        format!(
            "CREATE TABLE t (id INT) WITH ('connector' = 'kinesis', 'stream.arn' = 'arn:aws:kinesis:us-east-1:000000000000:stream/ids',
               'source.init.position' = 'TRIM_HORIZON', {}, {});",
            access(&kinesis.endpoint),
            options(&registry.endpoint, "ids", &[("schema.autoRegistration", "true")])
        )
    };
    let write = |registry: &Scripted| {
        sql(&format!(
            "{} INSERT INTO t VALUES (7), (7), (7);",
            table(registry)
        ))
    };
    write(&slow_registry("FAILURE")).refuses(&["incompatible", "'ids'", VERSION]);
    let registry = slow_registry("AVAILABLE");
    write(&registry).fine();
    assert_eq!(registry.calls("GetSchemaVersion"), 3);
    let rows = query(&format!("{} SELECT * FROM t LIMIT 3;", table(&registry)));
    assert_eq!(rows, vec![json!({"id": 7}); 3]);
    assert_eq!(registry.calls("GetSchemaVersion"), 4);

    let empty = Scripted::start(|_| {
        Reply::error(
            400,
            "EntityNotFoundException",
            "Schema version is not found.",
        )
    });
    let empty = empty.unwrap();
    sql(&format!("{} SELECT * FROM t;", table(&empty))).refuses(&[
        VERSION,
        "not found",
        "avro-glue.aws.region",
    ]);
}

#[test]
fn firehose_records_have_the_glue_header() {
    let records = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&records);
    let firehose = Scripted::start(move |call| match call.operation.as_str() {
        "PutRecordBatch" => {
            received
                .lock()
                .unwrap()
                .push(call.request["Records"][0]["Data"].clone());
            Reply::ok(json!({"FailedPutCount": 0, "RequestResponses": [{"RecordId": "1"}]}))
        }
        _ => Reply::error(400, "AccessDeniedException", "only writing is allowed"),
    });
    let (firehose, registry) = (firehose.unwrap(), slow_registry("AVAILABLE"));
    sql(&format!(
        "CREATE TABLE t (id INT NOT NULL) WITH ('connector' = 'firehose', 'delivery-stream' = 'ids', {}, {});
         INSERT INTO t VALUES (7);",
        access(&firehose.endpoint),
        options(&registry.endpoint, "ids", &[("schema.autoRegistration", "true")])
    ))
    .fine();
    let expected = hex::decode(format!("0300{}0e", VERSION.replace('-', ""))).unwrap();
    assert_eq!(*records.lock().unwrap(), [json!(STANDARD.encode(expected))]);
}
