//! Calls from a task manager to its worker.

use std::error::Error as _;

use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Response, Status, Streaming};
use weir_common::limits::CONTROL_MESSAGE_BYTES;
use weir_proto::transport::Channel;
use weir_proto::v1;
use weir_proto::v1::task_manager_control_client::TaskManagerControlClient;

use super::splice::{Credit, splice};
use super::supervisor::{REPORT_HEAD_START, Worker};
use crate::network::loopback;

pub type ControlClient = TaskManagerControlClient<Channel>;

pub fn control_client(channel: Channel) -> ControlClient {
    TaskManagerControlClient::new(channel)
        .max_decoding_message_size(CONTROL_MESSAGE_BYTES)
        .max_encoding_message_size(CONTROL_MESSAGE_BYTES)
}

impl Worker {
    /// Makes a call once the worker is ready. If the worker dies, the error says why.
    pub async fn forward<T, R>(&self, call: impl FnOnce(ControlClient) -> R) -> Result<T, Status>
    where
        R: Future<Output = Result<Response<T>, Status>>,
    {
        let (_, channel) = self.ready().await?;
        let answer = tokio::select! {
            answer = call(control_client(channel)) => answer,
            status = self.ended() => return Err(status),
        };
        match answer {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => Err(self.explain(status).await),
        }
    }

    /// Passes a stream from another task manager on to the worker.
    pub async fn accept_stream(
        &self,
        header: v1::ExchangeHeader,
        frames: Streaming<v1::ExchangeFrame>,
        stopped: CancellationToken,
    ) -> Result<ReceiverStream<Credit>, Status> {
        // Each stream has a connection of its own, as between task managers.
        let (address, _) = self.ready().await?;
        let channel = loopback::connect(&self.credentials()?, &address);
        let channel = channel.map_err(|error| Status::internal(error.to_string()))?;
        match splice(header, frames, channel, stopped).await {
            Ok(credits) => Ok(credits),
            Err(status) => Err(self.explain(status).await),
        }
    }

    /// Only the errors of the transport have a source. They usually mean that the worker has died.
    async fn explain(&self, status: Status) -> Status {
        if status.source().is_none() {
            return Status::new(status.code(), status.message());
        }
        let ended = timeout(2 * REPORT_HEAD_START, self.ended()).await;
        ended.unwrap_or_else(|_| {
            let reason = status.message();
            Status::aborted(format!("cannot call the job's worker process: {reason}"))
        })
    }
}
