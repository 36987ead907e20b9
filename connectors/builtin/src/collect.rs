//! `collect`: sends rows to the client that runs a bare SELECT, by way of the job manager that it is connected to. Made by the planner, not
//! by users.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arrow::datatypes::Schema;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use weir_common::limits;
use weir_connectors_api::{
    Accepts, ConnectorFactory, OptionClass, OptionReader, SinkContext, SinkDescription, SinkFactory,
};
use weir_dataflow::{Batch, Deferred, Error, Result, SinkWriter, SlotWaker};
use weir_proto::transport::Channel;
use weir_proto::v1;
use weir_proto::v1::result_service_client::ResultServiceClient;

use crate::option_classes;

/// The sink is not ready while this many commands wait. One input of a chained operator can still add several batches.
const QUEUE: usize = 16;
/// A client that takes nothing for so long is gone.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(120);

struct CollectOptions {
    /// Absent if there is one job manager only.
    address: Option<String>,
    token: String,
    sink: u32,
}

fn read(options: OptionReader<'_>) -> Result<CollectOptions> {
    let address = options.owned("collect.address");
    let address = address.filter(|address| !address.is_empty());
    let token = options.text("collect.token").unwrap_or_default().to_owned();
    let sink = options.integer("collect.sink", 0..=i64::from(u32::MAX))?;
    let sink = sink.and_then(|sink| u32::try_from(sink).ok()).unwrap_or(0);
    options.finish()?;
    Ok(CollectOptions {
        address,
        token,
        sink,
    })
}

pub(crate) struct Factory;

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        "collect"
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::COLLECT.to_vec()
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn is_listed(&self) -> bool {
        false
    }
}

impl SinkFactory for Factory {
    fn describe(
        &self,
        options: OptionReader<'_>,
        _: &Schema,
        _: &[u32],
    ) -> Result<SinkDescription> {
        read(options)?;
        Ok(SinkDescription::new(Accepts::All))
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        _: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        options.required("collect.token")?;
        let options = read(options)?;
        let managers = &context.job_managers;
        let address = options.address.as_ref().or(managers.addresses.first());
        let address =
            address.ok_or_else(|| external("no job manager address is available".to_owned()))?;
        // A channel starts a task.
        let _inside = context.runtime.enter();
        let channel = managers
            .credentials
            .for_results()
            .connect(address)
            .map_err(|error| external(error.to_string()))?;
        let client = ResultServiceClient::new(channel)
            .max_encoding_message_size(limits::EXCHANGE_MESSAGE_BYTES);
        let (commands, receiver) = mpsc::unbounded_channel();
        let queued = Arc::new(AtomicUsize::new(0));
        let failure = Arc::default();
        let sender = Sender {
            client,
            queued: Arc::clone(&queued),
            waker: context.waker.clone(),
            failure: Arc::clone(&failure),
            stream: None,
        };
        let task = context.runtime.spawn(sender.run(receiver));
        Ok(Box::new(Collect {
            token: options.token,
            sink: options.sink,
            attempt: context.info.attempt.0,
            subtask: context.info.subtask,
            commands,
            queued,
            failure,
            task,
            runtime: context.runtime.clone(),
        }))
    }
}

fn timed_out() -> String {
    format!("timed out after {CLIENT_TIMEOUT:?} waiting for the client to read rows")
}

fn external(message: String) -> Error {
    Error::external("query client", message)
}

enum Command {
    Frame(v1::ResultFrame),
    /// Answered when everything so far is on its last way to the client.
    Flush(oneshot::Sender<Result<()>>),
}

struct Collect {
    token: String,
    sink: u32,
    attempt: u64,
    subtask: u32,
    /// Frames and flushes share one queue, so rows that follow a barrier cannot overtake those before it.
    commands: mpsc::UnboundedSender<Command>,
    queued: Arc<AtomicUsize>,
    /// The first error of the task.
    failure: Arc<OnceLock<String>>,
    task: JoinHandle<()>,
    runtime: Handle,
}

impl Collect {
    fn check(&self) -> Result<()> {
        let failure = self.failure.get();
        failure.map_or(Ok(()), |message| Err(external(message.clone())))
    }

    fn submit(&self, command: Command) -> Result<()> {
        self.queued.fetch_add(1, Ordering::Relaxed);
        let sent = self.commands.send(command);
        sent.map_err(|_| external("disconnected".to_owned()))
    }
}

impl SinkWriter for Collect {
    fn ready(&mut self) -> Result<bool> {
        self.check()?;
        Ok(self.queued.load(Ordering::Relaxed) < QUEUE)
    }

    fn write(&mut self, batch: &Batch) -> Result<()> {
        let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema())?;
        writer.write(batch.data())?;
        let frame = v1::ResultFrame {
            token: self.token.clone(),
            sink: self.sink,
            attempt: self.attempt,
            subtask: self.subtask,
            ipc_stream: writer.into_inner()?,
            row_kinds: batch.kinds_to_bytes(),
        };
        self.submit(Command::Frame(frame))
    }

    fn prepare(&mut self, _: u64) -> Result<Deferred<Vec<Bytes>>> {
        self.check()?;
        let (done, flushed) = oneshot::channel();
        self.submit(Command::Flush(done))?;
        let runtime = self.runtime.clone();
        Ok(Box::new(move || {
            let answer =
                runtime.block_on(async { tokio::time::timeout(CLIENT_TIMEOUT, flushed).await });
            let answer = answer.map_err(|_| external(timed_out()))?;
            answer.map_err(|_| external("disconnected".to_owned()))??;
            Ok(Vec::new())
        }))
    }

    fn close(&mut self) {
        self.task.abort();
    }
}

/// A call under way: where its frames go, and its outcome.
type Push = (
    mpsc::Sender<v1::ResultFrame>,
    JoinHandle<Result<(), tonic::Status>>,
);

/// The task that owns the stream to the job manager. A stream is ended, and so acknowledged, at each flush.
struct Sender {
    client: ResultServiceClient<Channel>,
    queued: Arc<AtomicUsize>,
    waker: SlotWaker,
    /// The first error of the task.
    failure: Arc<OnceLock<String>>,
    stream: Option<Push>,
}

impl Sender {
    async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        while let Some(command) = commands.recv().await {
            let result = match command {
                Command::Frame(frame) => self.send(frame).await,
                Command::Flush(done) => {
                    let result = self.flush().await;
                    drop(done.send(result.clone().map_err(external)));
                    result
                }
            };
            if let Err(message) = result {
                self.failure.get_or_init(|| message);
            }
            self.queued.fetch_sub(1, Ordering::Relaxed);
            self.waker.wake();
        }
    }

    async fn send(&mut self, frame: v1::ResultFrame) -> Result<(), String> {
        let (frames, _) = self.stream.get_or_insert_with(|| {
            let (frames, receiver) = mpsc::channel(1);
            let mut client = self.client.clone();
            let push = async move { client.push(ReceiverStream::new(receiver)).await.map(drop) };
            (frames, tokio::spawn(push))
        });
        if frames.send(frame).await.is_err() {
            self.flush().await?;
            return Err("the result stream was closed".to_owned());
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), String> {
        let Some((frames, push)) = self.stream.take() else {
            return Ok(());
        };
        drop(frames);
        match tokio::time::timeout(CLIENT_TIMEOUT, push).await {
            Ok(Ok(Ok(()))) => Ok(()),
            Ok(Ok(Err(status))) => Err(status.message().to_owned()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(timed_out()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use arrow::datatypes::DataType;
    use tokio_stream::StreamExt;
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::{Request, Response, Status, Streaming};
    use v1::result_service_server::{ResultService, ResultServiceServer};
    use weir_connectors_api::testing::{runtime, sink, sink_context};
    use weir_dataflow::testing::{batch, schema};

    #[derive(Clone, Default)]
    struct Client(Arc<Mutex<Vec<v1::ResultFrame>>>);

    #[tonic::async_trait]
    impl ResultService for Client {
        async fn push(
            &self,
            request: Request<Streaming<v1::ResultFrame>>,
        ) -> Result<Response<v1::PushResponse>, Status> {
            let mut frames = request.into_inner();
            while let Some(frame) = frames.next().await {
                let frame = frame?;
                if frame.token != "secret" {
                    return Err(Status::permission_denied("wrong token"));
                }
                self.0.lock().unwrap().push(frame);
            }
            Ok(Response::new(v1::PushResponse {}))
        }
    }

    fn serve() -> (String, Client) {
        let client = Client::default();
        let service = ResultServiceServer::new(client.clone());
        let listener = runtime()
            .block_on(tokio::net::TcpListener::bind(("127.0.0.1", 0)))
            .unwrap();
        let address = listener.local_addr().unwrap().to_string();
        runtime().spawn(
            tonic::transport::Server::builder()
                .add_service(service)
                .serve_with_incoming(TcpListenerStream::new(listener)),
        );
        (address, client)
    }

    #[test]
    fn a_barrier_waits_until_the_client_has_the_rows() {
        let (address, client) = serve();
        let schema = schema(&[("a", DataType::Int32)]);
        let options = [
            ("collect.address", address.as_str()),
            ("collect.token", "secret"),
        ];
        let context = sink_context(schema.clone(), 0, 1);
        let mut writer = crate::factory::CONNECTORS
            .open_sink(&sink("collect", &options), context)
            .unwrap();
        for checkpoint in 1..=2 {
            writer.write(&batch(&schema, "1\n-D 2").unwrap()).unwrap();
            writer.write(&batch(&schema, "3").unwrap()).unwrap();
            let prepared = writer.prepare(checkpoint).unwrap();
            assert!(prepared().unwrap().is_empty());
            assert_eq!(client.0.lock().unwrap().len(), checkpoint as usize * 2);
        }
        assert_eq!(client.0.lock().unwrap()[0].row_kinds, [0, 3]);
        writer.close();
    }

    #[test]
    fn a_barrier_neither_reorders_nor_drops_waiting_rows() {
        let (address, client) = serve();
        let schema = schema(&[("a", DataType::Int32)]);
        let options = [
            ("collect.address", address.as_str()),
            ("collect.token", "secret"),
        ];
        let context = sink_context(schema.clone(), 0, 1);
        let mut writer = crate::factory::CONNECTORS
            .open_sink(&sink("collect", &options), context)
            .unwrap();
        let mut barriers = Vec::new();
        for rows in 1..=30 * QUEUE {
            let deletions = vec!["-D 1"; rows].join("\n");
            writer.write(&batch(&schema, &deletions).unwrap()).unwrap();
            if rows % (10 * QUEUE) == 0 {
                barriers.push(writer.prepare(rows as u64).unwrap());
            }
        }
        // The earlier checkpoints are abandoned.
        barriers.pop().unwrap()().unwrap();
        let frames = client.0.lock().unwrap();
        let sizes = frames.iter().map(|frame| frame.row_kinds.len());
        assert!(sizes.eq(1..=30 * QUEUE));
    }

    #[test]
    fn a_refused_token_fails_the_barrier() {
        let (address, _) = serve();
        let schema = schema(&[("a", DataType::Int32)]);
        // The only job manager is found without an address.
        let options = [("collect.address", ""), ("collect.token", "guess")];
        let mut context = sink_context(schema.clone(), 0, 1);
        context.job_managers.addresses = vec![address];
        let mut writer = crate::factory::CONNECTORS
            .open_sink(&sink("collect", &options), context)
            .unwrap();
        writer.write(&batch(&schema, "1").unwrap()).unwrap();
        let error = writer.prepare(1).unwrap()().unwrap_err().to_string();
        assert!(error.contains("wrong token"), "{error}");
    }
}
