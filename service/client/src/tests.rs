use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use http_body_util::Full;
use prost::Message;
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_proto::v1;

use super::*;
use crate::methods::FRAME_HEADER_BYTES;

/// How often a call is sent if its first attempt fails because of `change`.
async fn attempts(method: &str, message: &[u8], change: Option<LeaderChange>) -> u32 {
    let count = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&count);
    let client = Client::local(tower::service_fn(move |_: Request<Body>| {
        let status = Status::unavailable("try again");
        let status = match (counter.fetch_add(1, Ordering::SeqCst), change) {
            (0, Some(change)) => change.mark(status),
            (0, None) => status,
            _ => Status::not_found("the answer"),
        };
        std::future::ready(Ok::<_, Infallible>(status.into_http::<Body>()))
    }));
    let frame = Bytes::from([&[0; FRAME_HEADER_BYTES][..], message].concat());
    let call = Request::post(format!("/weir.v1.{method}")).body(Body::new(Full::new(frame)));
    client.oneshot(call.unwrap()).await.unwrap();
    count.load(Ordering::SeqCst)
}

#[tokio::test(start_paused = true)]
async fn a_call_is_repeated_only_if_it_cannot_take_effect_twice() {
    let with_id = v1::StopJobRequest {
        request_id: "a".to_owned(),
        ..Default::default()
    };
    let (with_id, empty) = (with_id.encode_to_vec(), Vec::new());
    // Attempts after: no delivery, an interruption, another failure.
    for (method, message, expected) in [
        ("JobService/GetJob", &empty, [2, 2, 2]),
        ("JobService/GetJobOperation", &empty, [2, 2, 2]),
        ("ApplicationService/ReadLogs", &empty, [2, 2, 2]),
        ("JobService/CancelJob", &empty, [2, 2, 2]),
        ("JobService/StopJob", &with_id, [2, 2, 2]),
        ("JobService/StopJob", &empty, [2, 1, 1]),
        ("JobService/TriggerJobOperation", &empty, [2, 1, 1]),
        ("SqlService/ExecuteStatement", &empty, [2, 1, 1]),
        ("ProgramService/CallProgram", &empty, [2, 1, 1]),
        ("ProgramService/UploadArtifact", &empty, [1, 1, 1]),
    ] {
        let actual = [
            attempts(method, message, Some(LeaderChange::NotDelivered)).await,
            attempts(method, message, Some(LeaderChange::Interrupted)).await,
            attempts(method, message, None).await,
        ];
        assert_eq!(actual, expected, "{method}");
    }
}

#[tokio::test]
async fn a_refused_connection_is_unreachable_and_has_a_remedy() {
    // Bound, so that no other test gets the port, but not listening.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    let client = Client::new(std::slice::from_ref(&address), Credentials::default()).unwrap();
    let mut jobs = client.waiting_for(Duration::from_millis(100)).jobs();
    // Without a request ID, it is repeated only because it was not delivered.
    let refused = jobs.stop_job(v1::StopJobRequest::default()).await;
    let problem = Problem::from(refused.unwrap_err());
    assert_eq!(problem.code, ErrorCode::Unreachable);
    assert!(problem.offers(Action::StartService), "{problem}");
    let start = format!("cannot reach a leading job manager at {address}");
    assert!(problem.message.starts_with(&start), "{problem}");
}

#[tokio::test]
async fn an_attempt_that_times_out_uses_up_the_patience() {
    let (limit, count) = (Duration::from_millis(5), AtomicU32::new(0));
    let attempt = || async {
        count.fetch_add(1, Ordering::SeqCst);
        tokio::time::sleep(limit).await;
        Err::<(), _>(retry::timed_out("slow:1", limit))
    };
    let answer = Patience::new(limit, None).repeat(true, attempt).await;
    assert!(answer.unwrap_err().message().contains("timed out"));
    assert_eq!(count.into_inner(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_storage_error_is_not_reported_as_a_missing_leader() {
    let outage = || Status::unavailable("cannot write to the storage");
    let reported = async |status: Status| {
        let (sender, mut reports) = tokio::sync::mpsc::unbounded_channel();
        let mut patience = Patience::new(Duration::from_secs(600), None);
        patience.report = Some(Arc::new(move |outage: Outage<'_>| {
            sender.send(outage.has_leader).unwrap();
        }));
        let attempt = || std::future::ready(Err::<(), _>(status.clone()));
        tokio::select! {
            _ = patience.repeat(true, attempt) => None,
            has_leader = reports.recv() => has_leader,
        }
    };
    let leaderless = LeaderChange::NotDelivered.mark(outage());
    let both = tokio::join!(reported(outage()), reported(leaderless));
    assert_eq!(both, (Some(true), Some(false)));
}
