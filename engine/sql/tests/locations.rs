//! The locations that the connectors report. Snapshots and applications store them, so their text must not change.

use weir_connectors::CONNECTORS;
use weir_edits::{shared_destination, source_origin};
use weir_proto::v1;

fn of(connector: &str, options: &[(&str, &str)]) -> Vec<String> {
    CONNECTORS
        .location(connector, &sink(connector, options).options)
        .names
}

fn sink(connector: &str, options: &[(&str, &str)]) -> v1::Sink {
    let options = options
        .iter()
        .map(|&(key, value)| (key.to_owned(), value.to_owned()));
    v1::Sink {
        connector: connector.to_owned(),
        options: options.collect(),
        ..Default::default()
    }
}

#[test]
fn an_origin_depends_on_the_cluster_and_the_topics() {
    let origin = |servers: &str, topic: &str, group: &str| {
        let options = [
            ("properties.bootstrap.servers", servers),
            ("topic", topic),
            ("properties.group.id", group),
        ];
        let v1::Sink {
            connector, options, ..
        } = sink("kafka", &options);
        source_origin(
            &v1::Source {
                connector,
                options,
                ..Default::default()
            },
            CONNECTORS,
        )
    };
    let original = origin("one:9092", "a;b", "first");
    assert_eq!(origin("one:9092", "b; a", "second"), original);
    assert_ne!(origin("two:9092", "a;b", "first"), original);
    assert_ne!(origin("one:9092", "c", "first"), original);
}

#[test]
fn a_destination_is_shared_by_name_and_server() -> std::io::Result<()> {
    let kafka = |topic: &str, brokers: &str| {
        sink(
            "kafka",
            &[("topic", topic), ("properties.bootstrap.servers", brokers)],
        )
    };
    let files = |path: &str| sink("filesystem", &[("path", path)]);
    let iceberg = |table: &str, uri: &str| {
        sink(
            "iceberg",
            &[
                ("catalog-database", "d"),
                ("catalog-table", table),
                ("uri", uri),
            ],
        )
    };
    let absolute = std::path::absolute("t")?.display().to_string();
    for (own, other, expected) in [
        (
            kafka("t", "a:1, b:1"),
            kafka("u;t", "b:1"),
            Some("topic 't'"),
        ),
        (kafka("t", "a:1"), kafka("t", "b:1"), None),
        (kafka("t", "a:1"), kafka("u", "a:1"), None),
        (
            files("s3a://b/t/"),
            files("s3://b/t"),
            Some("path 's3://b/t'"),
        ),
        (files("./t/"), files(&absolute), Some("path 't'")),
        (files("/t"), files("/t2"), None),
        (
            iceberg("t", "a"),
            iceberg("t", "a"),
            Some("Iceberg table 'd.t'"),
        ),
        (iceberg("t", "a"), iceberg("t", "b"), None),
        (iceberg("t", "a"), iceberg("u", "a"), None),
        (sink("print", &[]), sink("print", &[]), None),
    ] {
        assert_eq!(
            shared_destination(&own, &other, CONNECTORS).as_deref(),
            expected
        );
    }
    Ok(())
}

#[test]
fn spellings_of_one_path_are_equal() {
    for written in ["/data/in", "file:///data/in/", "file:/data//./in"] {
        assert_eq!(of("filesystem", &[("path", written)]), ["path '/data/in'"]);
    }
    assert_eq!(of("filesystem", &[("path", "./in/")]), ["path 'in'"]);
    assert_eq!(
        of("filesystem", &[("path", "s3a://bucket/in/")]),
        ["path 's3://bucket/in'"]
    );
}

#[test]
fn topics_and_streams_are_listed_one_by_one() {
    assert_eq!(
        of("kafka", &[("topic", "a; b")]),
        ["topic 'a'", "topic 'b'"]
    );
    let arn = "arn:aws:kinesis:eu-west-1:012345678901:stream/orders";
    let named = [("stream", "orders"), ("aws.region", "eu-west-1")];
    assert_eq!(of("kinesis", &named), ["stream 'orders' in eu-west-1"]);
    assert_eq!(of("kinesis", &[("stream.arn", arn)]), of("kinesis", &named));
}

#[test]
fn a_jdbc_table_has_neither_host_nor_credentials() {
    let url = "jdbc:postgresql://ann:secret@db:5432/shop?password=a/secret";
    assert_eq!(
        of("jdbc", &[("url", url), ("table-name", "orders")]),
        ["table 'orders' of database 'shop'"]
    );
}

#[test]
fn tables_have_their_full_names() {
    let options = [
        ("database-name", "shop"),
        ("table-name", " orders"),
        ("path", "/lake/t/"),
    ];
    assert_eq!(of("mysql-cdc", &options), ["table 'shop.orders'"]);
    assert_eq!(of("dynamodb", &options), ["table 'orders'"]);
    assert_eq!(of("paimon", &options), ["path '/lake/t'"]);
    assert_eq!(of("firehose", &[("delivery-stream", "s")]), [""; 0]);
}

#[test]
fn data_is_shared_unless_the_options_show_otherwise() {
    let shares = |connector: &str, keys: [&str; 2], left: [&str; 2], right: [&str; 2]| {
        let [left, right] = [left, right]
            .map(|values| sink(connector, &[(keys[0], values[0]), (keys[1], values[1])]).options);
        CONNECTORS.shares_data(connector, &left, &right)
    };
    let kafka = ["topic", "properties.bootstrap.servers"];
    assert!(shares(
        "kafka",
        kafka,
        ["t", "a:9092,b:9092"],
        ["t;u", "localhost:9092"]
    ));
    assert!(!shares("kafka", kafka, ["t", "a:9092"], ["u", "a:9092"]));
    for key in ["s3.endpoint", "client.region", "glue.endpoint"] {
        assert!(shares(
            "iceberg",
            ["catalog-table", key],
            ["t", "a"],
            ["t", "b"]
        ));
    }
    assert!(!shares(
        "iceberg",
        ["catalog-table", "uri"],
        ["t", "a"],
        ["t", "b"]
    ));
    let (jdbc, raw) = (
        ["table-name", "url"],
        ["t", "jdbc:postgresql://db/shop?currentSchema=raw"],
    );
    assert!(shares("jdbc", jdbc, raw, raw));
    assert!(!shares(
        "jdbc",
        jdbc,
        raw,
        ["t", "jdbc:postgresql://db/shop?currentSchema=clean"]
    ));
}
