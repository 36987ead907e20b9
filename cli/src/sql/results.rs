//! Takes the rows of a bare SELECT from a job manager, to which the job's 'collect' sink sends them.

use std::io::Cursor;
use std::time::Duration;

use anyhow::Context;
use arrow::ipc::reader::StreamReader;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use weir_common::limits;
use weir_dataflow::Batch;
use weir_proto::v1;
use weir_proto::v1::receive_results_response::Part;

use crate::client::{JobClient, reason};

/// For an answer of the job manager that depends on nobody else.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The rows of one query. The job manager forgets it when this is dropped.
pub struct ResultStream {
    /// Where the sink has to send them.
    pub address: v1::ResultAddress,
    parts: Streaming<v1::ReceiveResultsResponse>,
    /// Dropped when the job has ended.
    job_runs: Option<mpsc::Sender<v1::ReceiveResultsRequest>>,
    /// The job's attempt that sent the first rows.
    first_attempt: Option<u64>,
    spans_attempts: bool,
}

impl ResultStream {
    /// From the first job manager that answers; it need not lead.
    pub async fn open(client: &mut JobClient) -> anyhow::Result<Self> {
        let open = client.call(TIMEOUT, async |client| {
            let mut client = client.max_decoding_message_size(limits::EXCHANGE_MESSAGE_BYTES);
            let (job_runs, requests) = mpsc::channel(1);
            let answer = client.receive_results(ReceiverStream::new(requests));
            let mut parts = answer.await?.into_inner();
            match parts.message().await?.and_then(|first| first.part) {
                Some(Part::Address(address)) => Ok(Self {
                    address,
                    parts,
                    job_runs: Some(job_runs),
                    first_attempt: None,
                    spans_attempts: false,
                }),
                _ => Err(Status::internal(
                    "the job manager returned no address for the query result",
                )),
            }
        });
        open.await
    }

    /// Whether rows have come from before and after a restart of the job, so that some may repeat.
    pub fn spans_attempts(&self) -> bool {
        self.spans_attempts
    }

    /// The next rows of a job that runs.
    pub async fn next(&mut self) -> anyhow::Result<Vec<Batch>> {
        let rows = self.receive().await?;
        rows.context("the job manager closed the result stream")
    }

    /// What is left of a job that has ended: to be called until there is nothing.
    pub async fn rest(&mut self) -> anyhow::Result<Option<Vec<Batch>>> {
        self.job_runs = None;
        let rows = tokio::time::timeout(TIMEOUT, self.receive()).await;
        rows.context("timed out waiting for the last rows from the job manager")?
    }

    async fn receive(&mut self) -> anyhow::Result<Option<Vec<Batch>>> {
        let received = self.parts.message().await;
        let part = received
            .map_err(|status| anyhow::anyhow!("the result is incomplete: {}", reason(&status)))?;
        match part.map(|response| response.part) {
            None => Ok(None),
            Some(Some(Part::Frame(frame))) => {
                self.spans_attempts |=
                    *self.first_attempt.get_or_insert(frame.attempt) != frame.attempt;
                Ok(Some(decode(&frame)?))
            }
            Some(_) => anyhow::bail!("invalid result batch from the job manager"),
        }
    }
}

fn decode(frame: &v1::ResultFrame) -> anyhow::Result<Vec<Batch>> {
    let mut batches = Vec::new();
    let mut offset = 0;
    for data in StreamReader::try_new(Cursor::new(&frame.ipc_stream), None)? {
        let data = data?;
        let rows = data.num_rows();
        let kinds = match frame.row_kinds.is_empty() {
            true => &[][..],
            false => frame
                .row_kinds
                .get(offset..offset + rows)
                .context("invalid result batch: row kinds are missing")?,
        };
        offset += rows;
        batches.push(Batch::from_wire(data, kinds)?);
    }
    Ok(batches)
}
