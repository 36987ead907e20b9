//! Oversized, slow and numerous requests.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::json;
use weir_tests::eventually::eventually;
use weir_tests::gateway::{Gateway, Reply};
use weir_tests::service::TIMEOUT;

use super::{create, msf};

#[test]
fn each_protocol_refuses_bad_requests_in_its_own_format() -> anyhow::Result<()> {
    let gateway = Gateway::with_conf(&[("gateway.read_timeout_ms", "2 s")])?;
    let (empty, job) = (json!({}), "0".repeat(32));
    let protocols = [
        (gateway.rpc("JobService/ListJobs", &empty), "code", 64),
        (msf(&gateway.http, "ListApplications", &empty), "__type", 72),
        (
            gateway.post(&format!("/jobs/{job}/savepoints"), &empty),
            "errors",
            1,
        ),
        (gateway.post("/v1/sessions", &empty), "errors", 8),
    ];
    let check = |reply: Reply, field: &str, part: &str| {
        assert!(
            reply.status >= 400 && reply.text().contains(part),
            "{reply:?}"
        );
        assert!(reply.json().get(field).is_some(), "{reply:?}");
    };
    let stalled = protocols
        .iter()
        .map(|it| it.0.clone().header("content-length", "100").start());
    let stalled: Vec<_> = stalled.collect();
    let mut silent = TcpStream::connect(&gateway.http)?;
    silent.write_all(b"GET /healthz HTTP/1.1\r\n")?;
    for (request, field, mebibytes) in &protocols {
        let length = ((mebibytes << 20) + 1).to_string();
        let oversized = request.clone().header("content-length", length);
        check(oversized.send(), field, &format!("{mebibytes} MiB"));
        check(request.clone().body("{").send(), field, "");
    }
    for (stream, (_, field, _)) in stalled.into_iter().zip(&protocols) {
        check(Reply::read(stream, true), field, "too slowly");
    }
    silent.set_read_timeout(Some(TIMEOUT))?;
    assert_eq!(silent.read(&mut [0])?, 0);

    // A client that sends everything before it reads still gets the error, with or without a length.
    let (flink, body) = (&protocols[2].0, " ".repeat(8 << 20));
    check(flink.clone().body(body.clone()).send(), "errors", "1 MiB");
    let chunks = format!("{:x}\r\n{body}\r\n0\r\n\r\n", body.len());
    let chunked = flink.clone().header("transfer-encoding", "chunked");
    check(chunked.body(chunks).send(), "errors", "1 MiB");

    for (method, path, status) in [
        ("GET", "/missing", 404),
        ("PUT", "/overview", 405),
        ("GET", "/jobs/%ff", 400),
        ("GET", "/v1/sessions/a/missing", 404),
        ("PUT", "/v1/sessions", 405),
    ] {
        assert!(gateway.request(method, path).send().expect(status)["errors"].is_array());
    }
    check(
        gateway.get("/").header("x-amz-target", "a").send(),
        "__type",
        "GET",
    );
    let crowded = (0..101).fold(gateway.get("/healthz"), |it, n| {
        it.header(&format!("x-{n}"), "1")
    });
    assert_eq!(crowded.send().status, 431);
    protocols[0].0.send().expect(200);
    Ok(())
}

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

#[test]
fn a_used_connection_stays_open_until_the_idle_timeout() -> anyhow::Result<()> {
    let gateway = Gateway::with_conf(&[
        ("gateway.read_timeout_ms", "1 s"),
        ("gateway.idle_timeout_ms", "3 s"),
    ])?;
    let started = Instant::now();
    let mut stream = TcpStream::connect(&gateway.http)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    write!(
        stream,
        "GET /healthz HTTP/1.1\r\nhost: {}\r\n\r\n",
        gateway.http
    )?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(started.elapsed() >= Duration::from_secs(3));
    Ok(())
}
