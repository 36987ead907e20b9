//! Sources and sinks whose systems do not respond. No rows flow, so only the connectors can tell.

use std::net::Ipv4Addr;

use serde_json::json;
use weir_tests::aws::access;
use weir_tests::aws::kinesis::{Kinesis, Settings};
use weir_tests::kafka::create_topic;
use weir_tests::service::Service;
use weir_tests::services::{self, SharedKafka};

use super::{expect, expect_healthy};

const BLACKHOLE: &str = "'connector' = 'blackhole'";

fn script(source: &str, sink: &str) -> String {
    format!(
        "CREATE TABLE events (n INT) WITH ({source}); CREATE TABLE copies (n INT) WITH ({sink});
         INSERT INTO copies SELECT n FROM events;"
    )
}

fn start_kinesis() -> anyhow::Result<Kinesis> {
    let kinesis = Kinesis::start(Settings::default(), None)?;
    kinesis.call("CreateStream", &json!({"StreamName": "events"}))?;
    Ok(kinesis)
}

fn stream(endpoint: &str) -> String {
    let access = access(endpoint);
    format!("'connector' = 'kinesis', 'stream' = 'events', 'format' = 'json', {access}")
}

fn topic(brokers: &str, name: &str) -> String {
    format!(
        "'connector' = 'kafka', 'topic' = '{name}', 'properties.bootstrap.servers' = '{brokers}',
         'format' = 'json', 'scan.startup.mode' = 'earliest-offset'"
    )
}

#[test]
#[ignore = "long: make test-full"]
fn an_update_that_cannot_reach_a_source_or_sink_is_rolled_back() -> anyhow::Result<()> {
    let (kinesis, kafka) = (start_kinesis()?, SharedKafka::connect()?);
    let name = format!("unreachable-{}", rand::random::<u64>());
    create_topic(&kafka.address(), &name, 1)?;
    // It refuses connections, and keeps the port from other tests.
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let address = socket.local_addr()?.to_string();
    let url = format!("http://{address}");
    let (good_stream, good_topic) = (stream(&kinesis.endpoint), topic(&kafka.address(), &name));
    let (bad_stream, bad_topic) = (stream(&url), topic(&address, &name));
    let function = format!(
        "'connector' = 'lambda', 'function-name' = 'f', 'format' = 'json', {}",
        access(&url)
    );
    let cases = [
        ("kinesis", &good_stream, script(&bad_stream, BLACKHOLE)),
        ("kafka", &good_topic, script(&bad_topic, BLACKHOLE)),
        ("kinesis", &good_topic, script(&good_topic, &bad_stream)),
        ("kafka", &good_topic, script(&good_topic, &bad_topic)),
        ("lambda", &good_topic, script(&good_topic, &function)),
    ];
    let service = &Service::start()?;
    std::thread::scope(|scope| {
        for (index, (system, source, update)) in cases.into_iter().enumerate() {
            scope.spawn(move || {
                let name = format!("app-{index}");
                service.deploy(&name, &script(source, BLACKHOLE), "").fine();
                service.write(&format!("{name}.sql"), update);
                let file = format!("{name}.yaml");
                let said = service.app(&[
                    "deploy",
                    &file,
                    "--allow-non-restored-state",
                    "--skip-connection-checks",
                ]);
                let names_cause =
                    said.err.contains("version 2 failed") && said.err.contains(system);
                assert!(said.code == Some(1) && names_cause, "{said:?}");
                assert_eq!(expect_healthy(service, &name)["version"], 1);
            });
        }
    });
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn an_outage_is_named_and_makes_the_lag_unknown() -> anyhow::Result<()> {
    let kinesis = start_kinesis()?;
    let mut kafka = services::Service::kafka("health-outage")?;
    create_topic(&kafka.address(), "events", 1)?;
    let service = Service::start()?;
    let sources = [
        ("kinesis", stream(&kinesis.endpoint)),
        ("kafka", topic(&kafka.address(), "events")),
    ];
    for (name, source) in &sources {
        service.deploy(name, &script(source, BLACKHOLE), "").fine();
        service.wait_until(name, "no lag", |status| status["lag_ms"] == 0)?;
    }
    drop(kinesis);
    kafka.kill_9()?;
    for (name, _) in &sources {
        let cause = "events' cannot reach its input";
        let status = expect(&service, name, "LAGGING", cause, "connection options");
        assert!(status["lag_ms"].is_null(), "{status}");
    }
    kafka.start_again()?;
    assert_eq!(expect_healthy(&service, "kafka")["lag_ms"], 0);
    Ok(())
}
