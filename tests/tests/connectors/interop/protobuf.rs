//! Google's library reads Weir's Protobuf messages.

use serde_json::json;
use weir_tests::said::sql;

use super::cases::{EVENT, order_columns};
use super::{Peer, Topics, query, sample, sample_path};

#[test]
#[ignore = "long: make test-full"]
fn a_compiled_plan_copies_messages_without_the_descriptor_file() {
    let (topics, peer, protos) = (Topics::new(), Peer::default(), sample_path("proto"));
    let directory = tempfile::tempdir().unwrap();
    let [set, plan] =
        ["order.desc", "plan.json"].map(|name| directory.path().join(name).display().to_string());
    peer.run(&["descriptor-set", &protos, "order.proto", &set], "");
    let google = ["protobuf", &protos, "order.proto", "shop.Order"];
    let mut orders = sample("order.jsonl");
    (orders[0]["u32"], orders[0]["u64"]) = (json!(u32::MAX), json!(u64::MAX.to_string()));
    let input = topics.create("in", &peer.encode(&google, &orders));
    let output = topics.create("out", &[]);
    let options = format!(
        "'value.format' = 'protobuf', 'value.protobuf.message-class-name' = 'shop.Order', 'value.protobuf.descriptor-set-file' = '{set}'"
    );
    // Flink reads these as other values, or not at all.
    let columns = (order_columns() + ", rating INT")
        .replace("ROW<`seconds` BIGINT, nanos INT>", "TIMESTAMP_LTZ(9)")
        .replace("u32 INT", "u32 BIGINT")
        .replace("u64 BIGINT", "u64 DECIMAL(20, 0)");
    let tables =
        topics.table(&input, &columns, &options) + &topics.table(&output, &columns, &options);
    let seconds = topics.table(&input, "placed TIMESTAMP(1)", &options);
    assert_eq!(
        query(&format!(
            "{seconds} SELECT CAST(placed AS STRING) AS t FROM `{input}`;"
        )),
        [
            json!({"t": "1969-12-31 23:59:58.1"}),
            json!({"t": null}),
            json!({"t": "2026-03-31 18:40:01.0"})
        ]
    );
    sql(&format!(
        "{tables} COMPILE PLAN '{plan}' FOR INSERT INTO `{output}` SELECT * FROM `{input}`;"
    ))
    .fine();
    std::fs::remove_file(&set).unwrap();
    sql(&format!("EXECUTE PLAN '{plan}';")).fine();

    orders[0].as_object_mut().unwrap().remove("not_in_table");
    assert_eq!(peer.decode(&google, &topics.values(&output)), orders);
}

#[test]
#[ignore = "long: make test-full"]
fn a_null_string_is_written_as_its_literal() {
    let (topics, protos) = (Topics::new(), sample_path("proto"));
    let options = format!(
        "'format' = 'protobuf', 'protobuf.message-class-name' = 'legacy.Event', 'protobuf.proto-file' = '{protos}/legacy_event.proto',
         'protobuf.write-null-string-literal' = 'n/a'"
    );
    let topic = topics.create("out", &[]);
    sql(&format!(
        "{} INSERT INTO `{topic}` (id, level, plain, labels, number)
         VALUES (0, 'LOW', ARRAY[1, 0], MAP['k', CAST(NULL AS STRING)], 5);",
        topics.table(&topic, EVENT, &options)
    ))
    .fine();
    let google = ["protobuf", &protos, "legacy_event.proto", "legacy.Event"];
    assert_eq!(
        Peer::default().decode(&google, &topics.values(&topic)),
        [json!({"id": 0, "level": "LOW", "plain": [1, 0], "labels": {"k": "n/a"}, "number": "5"})]
    );
    let files = format!(
        "CREATE TABLE f (id INT) WITH ('connector' = 'filesystem', 'path' = 'unused', {options});"
    );
    sql(&format!("{files} SELECT * FROM f;")).refuses(&["protobuf", "only for message queues"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_message_with_only_defaults_is_an_empty_record_and_no_tombstone() {
    let topics = Topics::new();
    let topic = topics.create("out", &[]);
    let options = r#"'format' = 'protobuf', 'protobuf.message-class-name' = 'Count',
        'protobuf.schema' = 'syntax = "proto3"; message Count { int32 n = 1; }'"#;
    let table = topics.table(&topic, "n INT", options);
    let rows = query(&format!(
        "{table} INSERT INTO `{topic}` VALUES (0); SELECT * FROM `{topic}`;"
    ));
    assert_eq!(rows, [json!({"n": 0})]);
    assert_eq!(topics.values(&topic), [b""]);
}
