//! Relays an exchange stream between a worker and another task manager.
//!
//! Frames and credits pass through unchanged, so flow control works between the two subtasks and
//! the queues here never hold more than the consumer has granted.

use std::time::Duration;

use futures::StreamExt as _;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};
use weir_common::limits::{CHANNEL_ELEMENTS, EXCHANGE_MESSAGE_BYTES};
use weir_proto::transport::Channel;
use weir_proto::v1;
use weir_proto::v1::exchange_client::ExchangeClient;

use super::supervisor::REPORT_HEAD_START;

/// How long a producer may take to say which stream it opens.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
const CREDIT_MESSAGES: usize = 256;

pub type Credit = Result<v1::ExchangeCredit, Status>;

/// Reads the first frame of a stream.
pub async fn read_header(
    frames: &mut Streaming<v1::ExchangeFrame>,
) -> Result<v1::ExchangeHeader, Status> {
    let first = timeout(HEADER_TIMEOUT, frames.message()).await;
    let first = first
        .map_err(|_| Status::deadline_exceeded("timed out waiting for the stream header"))??;
    match first.and_then(|first| first.frame) {
        Some(v1::exchange_frame::Frame::Header(header)) => Ok(header),
        _ => Err(Status::invalid_argument("the first frame is not a header")),
    }
}

/// Opens the stream at `consumer` and copies both directions until one ends or `stopped` is
/// cancelled. Returns the credits for the producer.
pub async fn splice(
    header: v1::ExchangeHeader,
    mut frames: Streaming<v1::ExchangeFrame>,
    consumer: Channel,
    stopped: CancellationToken,
) -> Result<ReceiverStream<Credit>, Status> {
    let mut client = ExchangeClient::new(consumer)
        .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
        .max_encoding_message_size(EXCHANGE_MESSAGE_BYTES);
    let first = v1::ExchangeFrame {
        frame: Some(v1::exchange_frame::Frame::Header(header)),
    };
    let (to_consumer, queued) = mpsc::channel(CHANNEL_ELEMENTS);
    let outbound = futures::stream::iter([first]).chain(ReceiverStream::new(queued));
    let mut credits = client.open(outbound).await?.into_inner();
    let (to_producer, granted) = mpsc::channel(CREDIT_MESSAGES);
    tokio::spawn(stopped.run_until_cancelled_owned(async move {
        tokio::select! {
            () = copy(&mut frames, &to_consumer, |frame| frame) => {}
            () = copy(&mut credits, &to_producer, Ok) => {}
        }
        // The other half stays open while the cause of the interruption is reported.
        tokio::time::sleep(REPORT_HEAD_START).await;
    }));
    Ok(ReceiverStream::new(granted))
}

async fn copy<T, U>(from: &mut Streaming<T>, to: &mpsc::Sender<U>, wrap: fn(T) -> U) {
    while let Ok(Some(message)) = from.message().await {
        if to.send(wrap(message)).await.is_err() {
            return;
        }
    }
}
