//! The operator's handle to a worker process and its supervising thread.

use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::thread::JoinHandle;
use std::time::Duration;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use weir_dataflow::guard::guarded;
use weir_dataflow::{Error, Result, SlotWaker};
use weir_operators::python::{Response, Worker};

use super::supervisor::{Launch, Link, supervise};

/// Beyond this, the worker blocks until the subtask has emitted a response.
const QUEUED_RESPONSES: usize = 8;

pub struct WorkerProcess {
    /// Bounded by the operator's window.
    requests: mpsc::UnboundedSender<RecordBatch>,
    responses: mpsc::Receiver<Response>,
    failure: Arc<Mutex<Option<Error>>>,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl WorkerProcess {
    /// A Python worker dies with the thread that started it (`PR_SET_PDEATHSIG`), so that thread is its own.
    /// Blocks until the functions are loaded, but at most for `wait`.
    pub fn start(launch: Launch, waker: SlotWaker, wait: Duration) -> Result<Self> {
        let (requests, requested) = mpsc::unbounded_channel();
        let (responded, responses) = mpsc::channel(QUEUED_RESPONSES);
        let (ready, started) = sync_channel(1);
        let (failure, stop) = (Arc::new(Mutex::new(None)), CancellationToken::new());
        let link = Link {
            requests: requested,
            responses: responded,
            ready: ready.clone(),
            waker: waker.clone(),
            stop: stop.clone(),
        };
        let (span, failed) = (tracing::Span::current(), Arc::clone(&failure));
        let thread = std::thread::Builder::new().name(launch.program.language.key().to_owned());
        let thread = thread.spawn(move || {
            let _job = span.entered();
            *failed.lock() = guarded(|| run(launch, link)).err();
            drop(ready);
            waker.wake();
        });
        let mut worker = Self {
            requests,
            responses,
            failure,
            stop,
            thread: Some(thread.map_err(no_thread)?),
        };
        let _ = started.recv_timeout(wait);
        worker.check().map(|()| worker)
    }
}

fn run(launch: Launch, link: Link) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime
        .map_err(no_thread)?
        .block_on(supervise(launch, link))
}

fn no_thread(error: std::io::Error) -> Error {
    Error::io("cannot supervise a function worker", error)
}

impl Worker for WorkerProcess {
    fn submit(&mut self, arguments: RecordBatch) {
        // If the supervisor has ended, `check` reports why.
        drop(self.requests.send(arguments));
    }

    fn try_receive(&mut self) -> Option<Response> {
        self.responses.try_recv().ok()
    }

    fn check(&mut self) -> Result<()> {
        self.failure.lock().take().map_or(Ok(()), Err)
    }

    fn stop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}
