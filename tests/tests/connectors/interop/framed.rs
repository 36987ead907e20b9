//! Protobuf and JSON Schema in the registry, written and read by Confluent's Python client.

use serde_json::{Value, json};
use weir_tests::hosted::{finish, weir};
use weir_tests::said::sql;
use weir_tests::schema_registry::SchemaRegistry;

use super::cases::confluent_options;
use super::{Peer, Topics, query};

struct Site {
    topics: Topics,
    registry: SchemaRegistry,
    peer: Peer,
    url: String,
}

impl Site {
    fn start() -> Self {
        let registry = SchemaRegistry::start().unwrap();
        Self {
            topics: Topics::new(),
            url: format!("http://{}", registry.address),
            registry,
            peer: Peer::default(),
        }
    }

    fn table(&self, topic: &str, columns: &str, format: &str, more: &str) -> String {
        self.topics.table(
            topic,
            columns,
            &(confluent_options(format, &self.registry) + more),
        )
    }

    /// The user does not know the type of the schemas.
    fn infer(&self, topic: &str) -> String {
        let address = format!("kafka://{}/{topic}", self.topics.kafka.address());
        let url = format!("avro-confluent.url={}", self.url);
        let options = [
            "--option",
            &url,
            "--option",
            "avro-confluent.basic-auth.user-info=alice:secret",
        ];
        let statement = finish(weir().args(["infer", &address]).args(options))
            .fine()
            .replace('`', "");
        Vec::from_iter(statement.split_whitespace()).join(" ")
    }
}

#[test]
#[ignore = "long: make test-full"]
fn protobuf_follows_references_message_indexes_and_evolution() {
    const FORMAT: &str = "protobuf-confluent";
    const COLUMNS: &str = "id BIGINT, customer ROW<name STRING>, tags ARRAY<STRING>";
    let (site, directory) = (Site::start(), tempfile::tempdir().unwrap());
    let order = |fields: &str| {
        format!(
            "import 'customer.proto'; message Unused {{ bool flag = 1; }} message Order {{ {fields} Customer customer = 2; }}"
        )
    };
    for (name, content) in [
        ("customer.proto", "message Customer { string name = 1; }".to_owned()),
        ("old.proto", order("int32 id = 1;")),
        ("new.proto", order("int64 id = 1; repeated string tags = 3;")),
        ("derived.proto", "message Record { optional int64 id = 1; optional Row customer = 2; repeated string tags = 3; message Row { optional string name = 1; } }".to_owned()),
    ] {
        std::fs::write(directory.path().join(name), format!("syntax = 'proto3'; {content}")).unwrap();
    }
    let codec = |file, message| {
        [
            "confluent_protobuf",
            &site.url,
            "orders",
            directory.path().to_str().unwrap(),
            file,
            message,
        ]
    };
    let old = site.peer.encode(
        &codec("old.proto", "Order"),
        &[json!({"id": -1, "customer": {"name": "Ada"}})],
    );
    let new = site.peer.encode(
        &codec("new.proto", "Order"),
        &[json!({"id": "5000000000", "tags": ["x"]})],
    );
    let input = site.topics.create("in", &[old.clone(), new, old].concat());
    let source = site.table(&input, COLUMNS, FORMAT, "");
    let first = json!({"id": -1, "customer": {"name": "Ada"}, "tags": null});
    assert_eq!(
        query(&format!("{source} SELECT * FROM `{input}`;")),
        [
            first.clone(),
            json!({"id": 5_000_000_000_i64, "customer": null, "tags": ["x"]}),
            first
        ]
    );
    assert_eq!(
        query(&format!("{source} SELECT 1 AS one FROM `{input}`;")).len(),
        3
    );

    let latest = format!(
        ", '{FORMAT}.subject' = 'orders-value', '{FORMAT}.use.latest.version' = 'true', '{FORMAT}.message-name' = 'Order'"
    );
    for (name, more, reader) in [
        ("derived", "", codec("derived.proto", "Record")),
        ("latest", &latest, codec("new.proto", "Order")),
    ] {
        let output = site.topics.create(name, &[]);
        let tables = source.clone() + &site.table(&output, COLUMNS, FORMAT, more);
        sql(&format!(
            "{tables} INSERT INTO `{output}` SELECT * FROM `{input}`;"
        ))
        .fine();
        let written = site.topics.values(&output);
        assert_eq!(
            site.peer.decode(&reader, &written)[..2],
            [
                json!({"id": "-1", "customer": {"name": "Ada"}}),
                json!({"id": "5000000000", "tags": ["x"]})
            ]
        );
        assert_eq!(
            query(&format!("{tables} SELECT id FROM `{output}`;"))[0],
            json!({"id": -1})
        );
    }

    let inferred = site.infer(&input);
    for part in [
        "id BIGINT",
        "customer ROW<name STRING>",
        "tags ARRAY<STRING>",
        "'format' = 'protobuf-confluent'",
        "'protobuf-confluent.url'",
    ] {
        assert!(inferred.contains(part), "no {part} in {inferred}");
    }
    sql(&format!(
        "{} SELECT * FROM `{input}`;",
        site.table(&input, "id BIGINT", "avro-confluent", "")
    ))
    .refuses(&["use the format 'protobuf-confluent'"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_derived_protobuf_schema_keeps_nulls_and_field_numbers() {
    let site = Site::start();
    let topic = site.topics.create("people", &[]);
    let table = |columns, more| site.table(&topic, columns, "protobuf-confluent", more);
    let insert = |columns, row| {
        sql(&format!(
            "{} INSERT INTO `{topic}` VALUES ({row});",
            table(columns, "")
        ))
    };
    let select = |columns, more| {
        query(&format!(
            "{} SELECT * FROM `{topic}`;",
            table(columns, more)
        ))
    };
    insert("userId INT, email STRING", "0, CAST(NULL AS STRING)").fine();
    insert(
        "userId INT, email STRING, phone STRING",
        "CAST(NULL AS INT), '', '555'",
    )
    .fine();
    insert("userId INT, phone STRING", "3, '556'").refuses(&["column 'phone'", "field number"]);
    assert_eq!(
        select("userid INT, email STRING", ""),
        [
            json!({"userid": 0, "email": null}),
            json!({"userid": null, "email": ""})
        ]
    );
    assert_eq!(
        select(
            "phone STRING NOT NULL",
            ", 'protobuf-confluent.ignore-parse-errors' = 'true'"
        ),
        [json!({"phone": "555"})]
    );
}

#[test]
#[ignore = "long: make test-full"]
fn the_number_of_a_removed_field_is_not_used_again() {
    let site = Site::start();
    let topic = site.topics.create("prices", &[]);
    let insert = |columns, row| {
        let table = site.table(&topic, columns, "protobuf-confluent", "");
        sql(&format!("{table} INSERT INTO `{topic}` VALUES ({row});"))
    };
    insert("id INT, price INT", "1, 20").fine();
    insert("id INT", "2").fine();
    insert("id INT, age INT", "3, 40").refuses(&["column 'age'", "field number"]);
    insert("id INT, price INT, age INT", "3, 20, 40").fine();
}

#[test]
#[ignore = "long: make test-full"]
fn json_follows_references_and_evolution_and_passes_validation() {
    const FORMAT: &str = "json-confluent";
    const COLUMNS: &str = "id BIGINT, customer ROW<name STRING>, price DOUBLE";
    let site = Site::start();
    let customer =
        json!({"type": "object", "properties": {"name": {"type": "string"}}}).to_string();
    let encode = |properties: Value, record: Value| {
        let schema =
            json!({"title": "Order", "type": "object", "properties": properties}).to_string();
        site.peer.encode(
            &["confluent_json", &site.url, "orders", &schema, &customer],
            &[record],
        )
    };
    let old = encode(json!({"id": {"type": "integer"}}), json!({"id": 1}));
    let properties = json!({"id": {"type": "integer"}, "customer": {"$ref": "referenced.json"}, "price": {"type": ["number", "null"]}});
    let new = encode(properties, json!({"id": 2, "customer": {"name": "Ada"}}));
    let input = site
        .topics
        .create("in", &[old.clone(), new.clone()].concat());
    let output = site.topics.create("out", &[]);
    let tables =
        site.table(&input, COLUMNS, FORMAT, "") + &site.table(&output, COLUMNS, FORMAT, "");
    sql(&format!(
        "{tables} INSERT INTO `{output}` SELECT * FROM `{input}`;"
    ))
    .fine();
    assert_eq!(
        site.peer.decode(
            &["confluent_json", &site.url, &output],
            &site.topics.values(&output)
        ),
        [
            json!({"id": 1, "customer": null, "price": null}),
            json!({"id": 2, "customer": {"name": "Ada"}, "price": null})
        ]
    );

    let inferred = site.infer(&input);
    for part in [
        "id BIGINT",
        "customer ROW<name STRING>",
        "price DOUBLE",
        "'format' = 'json-confluent'",
    ] {
        assert!(inferred.contains(part), "no {part} in {inferred}");
    }

    let broken = [old[0][..5].to_vec(), b"{".to_vec()].concat();
    let mixed = site
        .topics
        .create("mixed", &[old, vec![b"{}".to_vec(), broken], new].concat());
    let read = |more: &str| {
        format!(
            "{} SELECT id FROM `{mixed}`;",
            site.table(&mixed, COLUMNS, FORMAT, more)
        )
    };
    sql(&read("")).refuses(&["offset 1", "wire format"]);
    assert_eq!(
        query(&read(", 'json-confluent.ignore-parse-errors' = 'true'")),
        [json!({"id": 1}), json!({"id": 2})]
    );
}
