//! Copies what a worker prints to the job's log, and keeps the end of its standard error for failure messages.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::AsyncRead;
use tokio::process::{ChildStderr, ChildStdout};
use tokio::sync::mpsc;
use weir_common::secrets::redact;

use super::Language;
use crate::user_code::output::{Allowance, Lines, parts};

const TAIL_LINES: usize = 30;
/// A listener that falls further behind misses lines.
const QUEUED_LINES: usize = 4096;

#[derive(Clone, Default)]
pub struct Output {
    tail: Arc<Mutex<VecDeque<String>>>,
    listener: Arc<Mutex<Option<mpsc::Sender<String>>>>,
}

impl Output {
    pub async fn copy(self, language: Language, stdout: ChildStdout, stderr: ChildStderr) {
        let keep = |text: &str| {
            if let Some(listener) = &*self.listener.lock()
                && let Ok(permit) = listener.try_reserve()
            {
                permit.send(text.to_owned());
            }
            let mut tail = self.tail.lock();
            if tail.len() == TAIL_LINES {
                tail.pop_front();
            }
            tail.push_back(text.to_owned());
        };
        tokio::join!(log(language, stdout, |_| ()), log(language, stderr, keep));
    }

    /// The lines of standard error from now on, until the next call.
    pub fn listen(&self) -> mpsc::Receiver<String> {
        let (sender, lines) = mpsc::channel(QUEUED_LINES);
        *self.listener.lock() = Some(sender);
        lines
    }

    /// The last lines of standard error.
    pub fn tail(&self) -> String {
        self.tail.lock().make_contiguous().join("\n")
    }
}

async fn log(language: Language, pipe: impl AsyncRead + Unpin, keep: impl Fn(&str)) {
    let (mut lines, mut allowance) = (Lines::new(pipe), Allowance::default());
    while let Some(line) = lines.next().await {
        // A secret that spans two parts would not be recognized later.
        for part in parts(&redact(String::from_utf8_lossy(line).trim_end())) {
            if allowance.admit(part) {
                match language {
                    Language::Python => tracing::info!(target: "weir::python", "{part}"),
                    Language::Java => tracing::info!(target: "weir::java", "{part}"),
                }
            }
            keep(part);
        }
    }
}
