//! The stacks of this process's JVM.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use weir_jvm::{Endpoint, Frame, Jvm};
use weir_proto::{jvm, v1};

const THREAD_DUMP: &str = "weir.host.observe.ThreadDump";
const TIMEOUT: Duration = Duration::from_secs(10);

/// A JVM that reaches no safepoint would otherwise block one more thread with each request.
static TURN: Semaphore = Semaphore::const_new(1);

/// `None` if the process has no JVM.
pub async fn stacks() -> Option<v1::WorkerStacks> {
    let jvm = Jvm::current()?;
    let dump = Arc::new(Dump::default());
    let endpoint = Arc::clone(&dump);
    let dumping = async move {
        let turn = TURN.acquire().await;
        let run = move || {
            let _turn = turn;
            jvm.run(THREAD_DUMP, endpoint)
        };
        tokio::task::spawn_blocking(run).await
    };
    let error = match tokio::time::timeout(TIMEOUT, dumping).await {
        Ok(Ok(Ok(()))) => String::new(),
        Ok(Ok(Err(error))) => error.to_string(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("the JVM has not answered within {TIMEOUT:?}; it may be short of memory"),
    };
    let stacks = std::mem::take(&mut *dump.text.lock());
    Some(v1::WorkerStacks {
        worker: "JVM".to_owned(),
        stacks,
        error,
        ..Default::default()
    })
}

#[derive(Default)]
struct Dump {
    text: Mutex<String>,
}

impl Endpoint for Dump {
    fn call(&self, frame: Frame) -> weir_dataflow::Result<Frame> {
        *self.text.lock() = frame.parse::<jvm::Stacks>()?.text;
        Ok(Frame::default())
    }
}
