//! Takes the rows of a bare SELECT from a job manager, to which the job's 'collect' sink sends them.

use std::io::Cursor;
use std::time::Duration;

use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use tokio::sync::mpsc;
use tokio::time::error::Elapsed;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};
use weir_dataflow::Batch;
use weir_proto::v1;
use weir_proto::v1::receive_results_response::Part;

/// For an answer of the job manager that depends on nobody else.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Why a query's rows cannot be received.
#[derive(Debug, thiserror::Error)]
pub enum ResultError {
    #[error("the query plan has no sink")]
    NoSink,
    #[error("the result is incomplete: {}", .0.message())]
    Interrupted(Status),
    #[error("the job manager closed the result stream")]
    Closed,
    #[error("timed out waiting for the last rows from the job manager")]
    TimedOut(#[from] Elapsed),
    /// For a receiver that cannot take rows back; see [`ResultStream::spans_attempts`].
    #[error(
        "the query's job was restarted after it had returned rows, so rows could repeat; run the query again"
    )]
    Restarted,
    #[error("invalid result batch from the job manager")]
    Invalid,
    #[error(transparent)]
    Arrow(#[from] ArrowError),
    #[error(transparent)]
    Batch(#[from] weir_dataflow::Error),
}

/// The rows of one query. The job manager forgets it when this is dropped.
pub struct ResultStream {
    address: v1::ResultAddress,
    parts: Streaming<v1::ReceiveResultsResponse>,
    /// Dropped when the job has ended.
    job_runs: Option<mpsc::Sender<v1::ReceiveResultsRequest>>,
    /// The job's attempt that sent the first rows.
    first_attempt: Option<u64>,
    spans_attempts: bool,
}

impl ResultStream {
    /// `call` calls `ReceiveResults` on any job manager.
    pub async fn open<F>(
        call: impl FnOnce(ReceiverStream<v1::ReceiveResultsRequest>) -> F,
    ) -> Result<Self, Status>
    where
        F: Future<Output = Result<Response<Streaming<v1::ReceiveResultsResponse>>, Status>>,
    {
        let (job_runs, requests) = mpsc::channel(1);
        let mut parts = call(ReceiverStream::new(requests)).await?.into_inner();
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
    }

    /// Tells the query's 'collect' sink to send its rows here.
    pub fn direct(&self, mut graph: v1::JobGraph) -> Result<v1::JobGraph, ResultError> {
        let mut found = false;
        for operator in graph
            .vertices
            .iter_mut()
            .flat_map(|vertex| &mut vertex.chain)
        {
            if let Some(v1::operator::Kind::Sink(sink)) = &mut operator.kind
                && sink.connector == "collect"
            {
                let v1::ResultAddress { address, token } = self.address.clone();
                sink.options.insert("collect.address".to_owned(), address);
                sink.options.insert("collect.token".to_owned(), token);
                found = true;
            }
        }
        found.then_some(graph).ok_or(ResultError::NoSink)
    }

    /// Whether rows have come from before and after a restart of the job, so that some may repeat.
    pub fn spans_attempts(&self) -> bool {
        self.spans_attempts
    }

    /// The next rows of a job that runs.
    pub async fn next(&mut self) -> Result<Vec<Batch>, ResultError> {
        self.receive().await?.ok_or(ResultError::Closed)
    }

    /// What is left of a job that has ended: to be called until there is nothing.
    pub async fn rest(&mut self) -> Result<Option<Vec<Batch>>, ResultError> {
        self.job_runs = None;
        tokio::time::timeout(TIMEOUT, self.receive()).await?
    }

    async fn receive(&mut self) -> Result<Option<Vec<Batch>>, ResultError> {
        let received = self.parts.message().await;
        match received
            .map_err(ResultError::Interrupted)?
            .map(|it| it.part)
        {
            None => Ok(None),
            Some(Some(Part::Frame(frame))) => {
                self.spans_attempts |=
                    *self.first_attempt.get_or_insert(frame.attempt) != frame.attempt;
                Ok(Some(decode(&frame)?))
            }
            Some(_) => Err(ResultError::Invalid),
        }
    }
}

fn decode(frame: &v1::ResultFrame) -> Result<Vec<Batch>, ResultError> {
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
                .ok_or(ResultError::Invalid)?,
        };
        offset += rows;
        batches.push(Batch::from_wire(data, kinds)?);
    }
    Ok(batches)
}
