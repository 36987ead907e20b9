//! The rows of a query on their way from task managers to the client.

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use weir_proto::v1::receive_results_response::Part;
use weir_proto::v1::result_service_client::ResultServiceClient;

use super::*;

/// More than all buffers between a sink and a client that reads nothing.
const FRAMES: u32 = 64;
const FRAME_BYTES: usize = 1 << 20;

/// Sends frames of which `subtask` is the number.
async fn push(to: v1::ResultAddress, numbers: std::ops::Range<u32>) -> Result<(), Status> {
    let v1::ResultAddress { address, token } = to;
    let frames = numbers.map(move |number| v1::ResultFrame {
        token: token.clone(),
        subtask: number,
        ipc_stream: vec![0; FRAME_BYTES],
        ..Default::default()
    });
    let mut sink = ResultServiceClient::new(connect(&address, None).unwrap());
    sink.push(tokio_stream::iter(frames)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_client_holds_the_sink_back_and_gets_every_row() {
    let folder = tempfile::tempdir().unwrap();
    let manager = JobManager::start(config(folder.path(), 1, &[]), CONNECTORS).await;
    let manager = manager.unwrap();
    let address = manager.address().to_string();
    let (job_runs, requests) = mpsc::channel::<v1::ReceiveResultsRequest>(1);
    let mut client = jobs(&address);
    let answer = client.receive_results(ReceiverStream::new(requests)).await;
    let mut parts = answer.unwrap().into_inner();
    let Some(Part::Address(to)) = parts.message().await.unwrap().unwrap().part else {
        panic!("the first answer says where to send rows");
    };
    assert_eq!(to.address, address);

    let pushed = tokio::spawn(push(to.clone(), 0..FRAMES));
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(!pushed.is_finished(), "nobody has read anything");
    let mut next = async || match parts.message().await.unwrap()?.part {
        Some(Part::Frame(frame)) => Some(frame.subtask),
        other => panic!("{other:?} is no frame"),
    };
    for number in 0..FRAMES {
        assert_eq!(next().await, Some(number));
    }
    pushed.await.unwrap().unwrap();

    // The job ends when these are acknowledged, with nobody reading.
    push(to.clone(), 0..2).await.unwrap();
    drop(job_runs);
    assert_eq!(next().await, Some(0));
    assert_eq!(next().await, Some(1));
    assert_eq!(next().await, None);
    eventually("the query is forgotten", || async {
        let refused = push(to.clone(), 0..1).await.err()?;
        (refused.code() == Code::PermissionDenied).then_some(())
    })
    .await;
    manager.shutdown().await;
}
