//! Has function workers print their stacks.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};
use weir_common::ids::JobId;
use weir_common::platform::signals::is_caught;
use weir_dataflow::OperatorInfo;
use weir_proto::v1;

use super::{Language, Output};

/// For each signal.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Nothing marks the end of the stacks.
const SILENCE: Duration = Duration::from_millis(300);
const MAX_BYTES: usize = 256 << 10;

/// The children of this process.
static WORKERS: Mutex<Vec<Weak<ListedWorker>>> = Mutex::new(Vec::new());

/// Can be asked for its stacks for as long as its supervisor keeps this.
pub struct ListedWorker {
    job: JobId,
    name: String,
    pid: Pid,
    /// Locked during a request, so that two answers do not mix.
    output: tokio::sync::Mutex<Output>,
}

#[derive(Debug, thiserror::Error)]
enum StacksError {
    #[error("the worker is starting or has ended; try again")]
    NotReady,
    #[error(
        "the worker has printed no stacks; check that its code does not handle or block SIGUSR1"
    )]
    Silent,
}

pub async fn of_job(job: &JobId) -> Vec<v1::WorkerStacks> {
    let mut workers: Vec<_> = WORKERS.lock().iter().filter_map(Weak::upgrade).collect();
    workers.retain(|worker| worker.job == *job);
    join_all(workers.into_iter().map(ListedWorker::stacks)).await
}

impl ListedWorker {
    pub(super) fn new(
        operator: &OperatorInfo,
        language: Language,
        functions: &str,
        pid: Pid,
        output: Output,
    ) -> Arc<Self> {
        let worker = Arc::new(Self {
            job: operator.job.clone(),
            name: format!(
                "{language} worker for {functions} (subtask {})",
                operator.subtask
            ),
            pid,
            output: tokio::sync::Mutex::new(output),
        });
        let mut workers = WORKERS.lock();
        workers.retain(|listed| listed.strong_count() > 0);
        workers.push(Arc::downgrade(&worker));
        worker
    }

    async fn stacks(self: Arc<Self>) -> v1::WorkerStacks {
        let mut answer = v1::WorkerStacks {
            worker: self.name.clone(),
            ..Default::default()
        };
        match self.ask().await {
            Ok(stacks) => answer.stacks = stacks,
            Err(error) => answer.error = error.to_string(),
        }
        answer
    }

    async fn ask(&self) -> Result<String, StacksError> {
        let output = self.output.lock().await;
        if let Ok(stacks) = self.ask_with(Signal::SIGURG, &output).await {
            return Ok(stacks);
        }
        // This one needs no interpreter lock, but can crash a worker whose frames are changing.
        self.ask_with(Signal::SIGUSR1, &output).await
    }

    async fn ask_with(&self, signal: Signal, output: &Output) -> Result<String, StacksError> {
        // Without a handler, SIGUSR1 would kill the worker.
        if is_caught(self.pid.as_raw(), signal as u32) != Some(true) {
            return Err(StacksError::NotReady);
        }
        let lines = output.listen();
        kill(self.pid, signal).map_err(|_| StacksError::NotReady)?;
        read(lines).await
    }
}

/// Picks the stacks out of standard error.
async fn read(mut lines: mpsc::Receiver<String>) -> Result<String, StacksError> {
    let end = Instant::now() + TIMEOUT;
    let (mut text, mut deadline) = (String::new(), end);
    while Instant::now() < end
        && let Ok(Some(line)) = timeout_at(deadline, lines.recv()).await
    {
        let is_heading = line.ends_with("(most recent call first):");
        let is_frame = !text.is_empty() && line.starts_with("  ");
        if is_heading || is_frame {
            text.extend([line.as_str(), "\n"]);
            deadline = Instant::now() + SILENCE;
        }
        if text.len() > MAX_BYTES {
            text.push_str("Further lines are omitted.\n");
            break;
        }
    }
    if text.is_empty() {
        return Err(StacksError::Silent);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn other_output_is_left_out() {
        let stacks =
            "Current thread 0x7f (most recent call first):\n  File \"f.py\", line 2 in f\n";
        let (sender, lines) = mpsc::channel(8);
        for line in format!("  before\n{stacks}after").lines() {
            sender.try_send(line.to_owned()).unwrap();
        }
        drop(sender);
        assert_eq!(read(lines).await.unwrap(), stacks);
    }
}
