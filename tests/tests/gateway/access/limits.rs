//! Numerous requests.

use std::io::Read;
use std::net::TcpStream;

use serde_json::json;
use weir_tests::eventually::eventually;
use weir_tests::gateway::Gateway;
use weir_tests::service::TIMEOUT;

use super::create;

#[test]
fn idle_connections_and_long_polls_do_not_block_other_clients() -> anyhow::Result<()> {
    let conf = [
        ("gateway.max_connections", "64"),
        ("gateway.read_timeout_ms", "10 min"),
    ];
    let mut gateway = Gateway::with_conf(&conf)?;
    let idle: Result<Vec<_>, _> = (0..70).map(|_| TcpStream::connect(&gateway.http)).collect();
    create(&gateway.http, "orders").send().expect(200);
    drop(idle?);
    let list = gateway.rpc("JobService/ListJobs", &json!({}));
    let unfinished = list.clone().header("content-length", "100");
    let stalled: Vec<_> = (0..70).map(|_| unfinished.start()).collect();
    list.send().expect(200);
    drop(stalled);

    let logs = |body| gateway.rpc("ApplicationService/ReadLogs", &body);
    let probe = logs(json!({"name": "orders"}));
    let mut polls = Vec::new();
    // A poll ends early if a line is logged, so they are added until the lane is full.
    eventually("the long polls fill their lane", TIMEOUT, || {
        let reply = probe.send();
        if reply.status == 200 {
            let cursor = &reply.json()["cursor"];
            let poll = logs(json!({"name": "orders", "cursor": cursor, "waitMs": 60_000}));
            polls.extend((0..8).map(|_| poll.start()));
        }
        (reply.status == 503).then_some(())
    })?;
    gateway
        .rpc("JobService/ListJobs", &json!({}))
        .send()
        .expect(200);
    assert_eq!(gateway.get("/healthz").send().status, 200);

    assert_eq!(gateway.terminate()?, Some(0));
    let mut replies = polls.into_iter().map(|mut stream| {
        let mut text = String::new();
        stream
            .read_to_string(&mut text)
            .map(|_| text)
            .unwrap_or_default()
    });
    assert!(replies.any(|text| text.contains("shutting down")));
    Ok(())
}
