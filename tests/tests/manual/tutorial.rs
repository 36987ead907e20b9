//! Runs the tutorial against Kafka and an S3 server.

use weir_tests::kafka::create_topic;
use weir_tests::services::{self, SharedKafka};

use crate::manual::page::CodeBlock;
use crate::manual::walkthrough::{blocks, follow, start};

#[test]
#[ignore = "long: make test-full"]
fn the_tutorial_aggregates_a_topic_into_s3() {
    let kafka = SharedKafka::connect().unwrap();
    let s3 = services::Service::s3("tutorial").unwrap();
    let topic = format!("shop-sales-{}", s3.port);
    create_topic(&kafka.address(), &topic, 1).unwrap();
    let service = start(&[("AWS_ENDPOINT_URL_S3", &s3.endpoint())]);
    let replacements = [
        ("127.0.0.1:9092", &*kafka.address()),
        ("shop-sales", &topic),
    ];
    let manages_servers = |block: &CodeBlock| {
        block.code.contains("$services") || block.code.starts_with("weir serve")
    };
    // The installation comes before the first of those.
    let steps = blocks("docs/getting-started.md", &replacements).into_iter();
    let steps = steps.skip_while(|block| !manages_servers(block));
    follow(
        &service,
        &Vec::from_iter(steps.filter(|block| !manages_servers(block))),
    );
}
