//! How records and sinks find their schemas in Confluent's registry.

use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::json;
use weir_tests::said::sql;
use weir_tests::schema_registry::SchemaRegistry;

use super::cases::confluent_options;
use super::{Topics, query};

const PROTOBUF: &str = "protobuf-confluent";

fn framed(id: u32, body: &[u8]) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], body].concat()
}

#[test]
#[ignore = "long: make test-full"]
fn a_schema_and_its_references_come_from_the_context_of_the_subject() {
    let (topics, registry) = (Topics::new(), SchemaRegistry::start().unwrap());
    let part = |number| format!("message Part {{ optional int32 n = {number}; }}");
    let order =
        |number| format!("import 'part'; message Order {{ optional Part part = {number}; }}");
    registry.register_protobuf("orders", &order(1), &["part"]);
    registry.register_protobuf("part", &part(1), &[]);
    registry.register_protobuf(":.staging:part", &part(3), &[]);
    let id = registry.register_protobuf(":.staging:orders", &order(2), &["part"]);
    let topic = topics.create("orders", &[]);
    let options = format!(
        "{}, '{PROTOBUF}.subject' = ':.staging:orders', '{PROTOBUF}.use.latest.version' = 'true'",
        confluent_options(PROTOBUF, &registry)
    );
    let table = topics.table(&topic, "part ROW<n INT>", &options);
    let rows = query(&format!(
        "{table} INSERT INTO `{topic}` SELECT ROW(7); SELECT * FROM `{topic}`;"
    ));
    assert_eq!(topics.values(&topic), [framed(id, b"\0\x12\x02\x18\x07")]);
    assert_eq!(rows, [json!({"part": {"n": 7}})]);
}

#[test]
#[ignore = "long: make test-full"]
fn an_unreadable_schema_is_no_fault_of_its_records() {
    let (topics, registry) = (Topics::new(), SchemaRegistry::start().unwrap());
    let id = registry.register_protobuf("orders", "message Order { optional Unknown n = 1; }", &[]);
    let topic = topics.create("orders", &[framed(id, b"\0")]);
    let select = |format| {
        let options = confluent_options(format, &registry);
        let table = topics.table(
            &topic,
            "n INT",
            &format!("{options}, '{format}.ignore-parse-errors' = 'true'"),
        );
        format!("{table} SELECT * FROM `{topic}`;")
    };
    sql(&select(PROTOBUF)).refuses(&["schema 1 cannot be read", "'Unknown' is not defined"]);
    assert!(query(&select("json-confluent")).is_empty());
}

#[test]
#[ignore = "long: make test-full"]
fn headers_name_the_schemas_of_a_key_and_a_value() {
    let (topics, registry) = (Topics::new(), SchemaRegistry::start().unwrap());
    let key = json!({"type": "record", "name": "Key", "fields": [{"name": "id", "type": "int"}]});
    let key = registry.register("key", &key);
    let value = "syntax = 'proto3'; message Unused {} message Order { int32 n = 1; }";
    let value = registry.register_protobuf("value", value, &[]);
    let guid = |id: u32, indexes: &[u8]| {
        [
            &[1],
            &((1_u128 << 127) | u128::from(id)).to_be_bytes()[..],
            indexes,
        ]
        .concat()
    };
    let topic = topics.create("orders", &[]);
    let producer: BaseProducer = ClientConfig::new()
        .set("bootstrap.servers", topics.kafka.address())
        .create()
        .unwrap();
    for (ids, key, value) in [
        (
            vec![guid(key, b""), guid(value, b"\x02\x02")],
            vec![0],
            b"\x08\x07".to_vec(),
        ),
        (
            vec![framed(key, b""), framed(value, b"\x02\x02")],
            vec![2],
            Vec::new(),
        ),
        (
            Vec::new(),
            framed(key, b"\x04"),
            framed(value, b"\x02\x02\x08\x09"),
        ),
    ] {
        let mut headers = OwnedHeaders::new();
        for (key, id) in ["__key_schema_id", "__value_schema_id"]
            .into_iter()
            .zip(&ids)
        {
            headers = headers.insert(Header {
                key,
                value: Some(id),
            });
        }
        let record = BaseRecord::to(&topic).key(&key).payload(&value);
        producer.send(record.headers(headers)).unwrap();
    }
    producer.flush(Duration::from_secs(30)).unwrap();
    let part = |part: &str, format: &str| {
        confluent_options(format, &registry)
            .replace("'format'", &format!("'{part}.format'"))
            .replace(&format!("'{format}."), &format!("'{part}.{format}."))
    };
    let options = format!(
        "{}, {}, 'key.fields' = 'id', 'value.fields-include' = 'EXCEPT_KEY'",
        part("key", "avro-confluent"),
        part("value", PROTOBUF)
    );
    let table = topics.table(&topic, "id INT, n INT", &options);
    assert_eq!(
        query(&format!("{table} SELECT * FROM `{topic}`;")),
        [
            json!({"id": 0, "n": 7}),
            json!({"id": 1, "n": 0}),
            json!({"id": 2, "n": 9})
        ]
    );
}
