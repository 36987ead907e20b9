//! Oversized, slow and malformed requests, over connections in memory and in virtual time.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::StreamExt as _;
use serde_json::Value;
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, ReadBuf,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use weir_common::config::GatewayConfig;
use weir_proto::transport::{Connection, Peer};

use super::{ADMIN, dispatcher};
use crate::connections::Connections;

const MSF: &str = "content-type: application/x-amz-json-1.1\r\nx-amz-target: KinesisAnalytics_20180523.ListApplications\r\n";
const JSON: &str = "content-type: application/json\r\n";
const SAVEPOINTS: &str = "POST /jobs/00000000000000000000000000000000/savepoints";
/// A request of each protocol, its headers, the field of its errors, and the MiB that its body may have.
const PROTOCOLS: [(&str, &str, &str, usize); 4] = [
    ("POST /api/weir.v1.JobService/ListJobs", JSON, "code", 64),
    ("POST /", MSF, "__type", 72),
    (SAVEPOINTS, JSON, "errors", 1),
    ("POST /v1/sessions", JSON, "errors", 8),
];

struct Socket(DuplexStream);

impl Connection for Socket {
    fn peer(&self) -> Peer {
        Peer::default()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// Sends all bytes, and then returns what a gateway with default settings writes until it closes the connection.
async fn exchange(sent: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    let connections = Connections::new(
        dispatcher(directory.path()),
        &GatewayConfig::default(),
        CancellationToken::new(),
    );
    let (mut client, server) = tokio::io::duplex(64 << 10);
    let socket: Box<dyn Connection> = Box::new(Socket(server));
    let incoming = futures::stream::iter([Ok(socket)]).chain(futures::stream::pending());
    let serving = tokio::spawn(connections.run(incoming.boxed()));
    client.write_all(sent.as_bytes()).await.unwrap();
    let mut received = String::new();
    client.read_to_string(&mut received).await.unwrap();
    serving.abort();
    received
}

/// The status and the body of the response to an admin.
async fn send(line: &str, headers: &str, body: &str) -> (u16, String) {
    let request = format!(
        "{line} HTTP/1.1\r\nhost: weir.test\r\nauthorization: Bearer {ADMIN}\r\n{headers}\r\n{body}"
    );
    let response = exchange(&request).await;
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (
        head.split(' ').nth(1).unwrap().parse().unwrap(),
        body.to_owned(),
    )
}

#[track_caller]
fn assert_refused((status, body): (u16, String), field: &str, reason: &str) {
    assert!(
        (400..500).contains(&status) && body.contains(reason),
        "{status} {body}"
    );
    let error: Value = serde_json::from_str(&body).unwrap();
    assert!(error.get(field).is_some(), "{body}");
}

#[tokio::test(start_paused = true)]
async fn each_protocol_refuses_a_large_a_slow_and_a_malformed_body_in_its_own_format() {
    for (line, headers, field, mebibytes) in PROTOCOLS {
        let announcing = async |length: usize, body: &str| {
            send(
                line,
                &format!("{headers}content-length: {length}\r\n"),
                body,
            )
            .await
        };
        assert_refused(
            announcing((mebibytes << 20) + 1, "").await,
            field,
            &format!("{mebibytes} MiB"),
        );
        assert_refused(announcing(100, "").await, field, "too slowly");
        assert_refused(announcing(1, "{").await, field, "");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_sends_everything_before_it_reads_gets_the_refusal() {
    let body = " ".repeat(2 << 20);
    let length = format!("{JSON}content-length: {}\r\n", body.len());
    assert_refused(send(SAVEPOINTS, &length, &body).await, "errors", "1 MiB");
    let chunks = format!("{:x}\r\n{body}\r\n0\r\n\r\n", body.len());
    let chunked = format!("{JSON}transfer-encoding: chunked\r\n");
    assert_refused(send(SAVEPOINTS, &chunked, &chunks).await, "errors", "1 MiB");
}

#[tokio::test(start_paused = true)]
async fn unknown_paths_wrong_methods_and_too_many_headers_are_refused() {
    for (line, status) in [
        ("GET /missing", 404),
        ("PUT /overview", 405),
        ("GET /jobs/%ff", 400),
        ("GET /v1/sessions/a/missing", 404),
        ("PUT /v1/sessions", 405),
    ] {
        let response = send(line, "", "").await;
        assert_eq!(response.0, status, "{line}");
        assert_refused(response, "errors", "");
    }
    assert_refused(send("GET /", MSF, "").await, "__type", "GET");
    let headers = String::from_iter((0..101).map(|number| format!("x-{number}: 1\r\n")));
    assert_eq!(send("GET /healthz", &headers, "").await.0, 431);
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_ends_after_the_read_timeout_and_a_used_one_after_the_idle_timeout() {
    let config = GatewayConfig::default();
    let (line, started) = ("GET /healthz HTTP/1.1\r\n", Instant::now());
    assert_eq!(exchange(line).await, "");
    assert_eq!(
        started.elapsed().as_secs(),
        Duration::from_millis(config.read_timeout_ms).as_secs()
    );

    let started = Instant::now();
    let response = exchange(&format!("{line}host: weir.test\r\n\r\n")).await;
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert_eq!(
        started.elapsed().as_secs(),
        Duration::from_millis(config.idle_timeout_ms).as_secs()
    );
}
