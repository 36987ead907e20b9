//! Copies what a worker prints to the job's log, and keeps the end of its standard error for failure messages.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::process::Child;
use tokio::task::JoinSet;

const LINE_BYTES: u64 = 4096;
const TAIL_LINES: usize = 30;
/// A function that prints for every row must not fill the disk.
const LINES_PER_PERIOD: usize = 1000;
const PERIOD: Duration = Duration::from_secs(10);
/// A process that the worker has detached can keep the pipes open.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

type Tail = Arc<Mutex<VecDeque<String>>>;

pub struct Output {
    readers: JoinSet<()>,
    tail: Tail,
}

impl Output {
    pub fn capture(child: &mut Child) -> Self {
        let (mut readers, tail) = (JoinSet::new(), Tail::default());
        if let Some(pipe) = child.stdout.take() {
            readers.spawn(copy(pipe, None));
        }
        if let Some(pipe) = child.stderr.take() {
            readers.spawn(copy(pipe, Some(Arc::clone(&tail))));
        }
        Self { readers, tail }
    }

    /// After the worker has exited: the last lines of its standard error.
    pub async fn finish(self) -> String {
        drop(tokio::time::timeout(FINISH_TIMEOUT, self.readers.join_all()).await);
        self.tail.lock().make_contiguous().join("\n")
    }
}

async fn copy(pipe: impl AsyncRead + Unpin, tail: Option<Tail>) {
    let (mut pipe, mut bytes) = (BufReader::new(pipe), Vec::new());
    let (mut period, mut lines) = (Instant::now(), 0);
    while let Ok(1..) = (&mut pipe)
        .take(LINE_BYTES)
        .read_until(b'\n', &mut bytes)
        .await
    {
        let line = String::from_utf8_lossy(&bytes).trim_end().to_owned();
        bytes.clear();
        if line.is_empty() {
            continue;
        }
        if period.elapsed() >= PERIOD {
            (period, lines) = (Instant::now(), 0);
        }
        lines += 1;
        if lines <= LINES_PER_PERIOD {
            tracing::info!(target: "weir::python", "{line}");
        } else if lines == LINES_PER_PERIOD + 1 {
            tracing::warn!(
                target: "weir::python",
                "dropping Python output beyond {LINES_PER_PERIOD} lines in {PERIOD:?}"
            );
        }
        if let Some(tail) = &tail {
            let mut tail = tail.lock();
            if tail.len() == TAIL_LINES {
                tail.pop_front();
            }
            tail.push_back(line);
        }
    }
}
