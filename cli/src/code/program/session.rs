//! The connection to a program's `main()`, which runs on a thread of the JVM in this process.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use anyhow::{Context, anyhow};
use tokio::sync::{mpsc, oneshot};
use weir_flink::Runtime;
use weir_jvm::{Endpoint, Frame, Jvm, JvmError};
use weir_proto::jvm::program_request::Kind as Request;
use weir_proto::jvm::{ExitStatus, Launch, ProgramReply, ProgramRequest};

use crate::output::errors;

const QUEUED_CALLS: usize = 64;
static HAS_RUN_A_PROGRAM: AtomicBool = AtomicBool::new(false);

/// A request from Java, whose thread waits for the reply.
pub struct Call {
    pub request: Request,
    pub replier: Replier,
}

pub struct Replier(oneshot::Sender<ProgramReply>);

impl Replier {
    pub fn send(self, result: anyhow::Result<ProgramReply>) {
        let reply = result.unwrap_or_else(|error| refusal(errors::message(&error)));
        // Java's thread waits until it has a reply.
        self.0.send(reply).ok();
    }
}

fn refusal(message: String) -> ProgramReply {
    ProgramReply {
        refused: Some(message),
        ..Default::default()
    }
}

/// Dropping it fails Java's pending and later calls.
pub struct Session {
    calls: mpsc::Receiver<Call>,
    returned: oneshot::Receiver<Result<(), JvmError>>,
    is_closed: Arc<OnceLock<()>>,
}

struct Port {
    /// The reply to the first request.
    launch: ProgramReply,
    calls: mpsc::Sender<Call>,
    is_closed: Arc<OnceLock<()>>,
}

impl Session {
    /// Starts the JVM if necessary, and calls `main()`.
    pub async fn start(runtime: Arc<Runtime>, launch: Launch) -> anyhow::Result<Self> {
        let start = move || Jvm::start(runtime.libjvm(), &runtime.options);
        let jvm = match tokio::task::spawn_blocking(start).await? {
            Err(JvmError::AlreadyStarted) => anyhow::bail!(
                "this process has already loaded another Flink version; start a new command"
            ),
            started => started?,
        };
        HAS_RUN_A_PROGRAM.store(true, Ordering::Relaxed);
        let (sender, calls) = mpsc::channel(QUEUED_CALLS);
        let is_closed = Arc::new(OnceLock::new());
        let port = Arc::new(Port {
            launch: ProgramReply {
                launch: Some(launch),
                ..Default::default()
            },
            calls: sender,
            is_closed: is_closed.clone(),
        });
        let (report, returned) = oneshot::channel();
        let main = move || report.send(jvm.run("weir.host.client.Launcher", port)).ok();
        // Not a task of the runtime, whose shutdown would wait for a main() that never returns.
        let thread = std::thread::Builder::new().name("weir-program".to_owned());
        thread.spawn(main).context("cannot start a thread")?;
        Ok(Self {
            calls,
            returned,
            is_closed,
        })
    }

    /// Cancel-safe. Must not be called again after an error.
    pub async fn next(&mut self) -> anyhow::Result<Call> {
        tokio::select! {
            Some(call) = self.calls.recv() => Ok(call),
            returned = &mut self.returned => Err(match returned {
                Ok(Err(error)) => error.into(),
                _ => anyhow!("the program's thread has ended unexpectedly"),
            }),
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.is_closed.get_or_init(|| ());
    }
}

impl Endpoint for Port {
    fn next(&self) -> Option<Frame> {
        self.is_closed.wait();
        None
    }

    fn call(&self, frame: Frame) -> weir_dataflow::Result<Frame> {
        let request = match frame.parse::<ProgramRequest>()?.kind {
            Some(Request::Launch(_)) | None => return Ok(Frame::new(&self.launch)),
            Some(request) => request,
        };
        let (replier, replied) = oneshot::channel();
        let replier = Replier(replier);
        let sent = self.calls.blocking_send(Call { request, replier }).ok();
        let reply = sent.and_then(|()| replied.blocking_recv().ok());
        let reply = reply.unwrap_or_else(|| refusal("the weir command is ending".to_owned()));
        Ok(Frame::new(&reply))
    }
}

/// If this process has run a program, ends it through the JVM, which runs the shutdown hooks. Otherwise returns.
pub fn exit_through_jvm(code: u8) {
    struct ExitCode(u8);

    impl Endpoint for ExitCode {
        fn next(&self) -> Option<Frame> {
            let code = self.0.into();
            Some(Frame::new(&ExitStatus { code }))
        }
    }

    if let Some(jvm) = Jvm::current().filter(|_| HAS_RUN_A_PROGRAM.load(Ordering::Relaxed))
        && let Err(error) = jvm.run("weir.host.client.JvmExit", Arc::new(ExitCode(code)))
    {
        tracing::warn!("the JVM's shutdown hooks did not run: {error}");
    }
}
