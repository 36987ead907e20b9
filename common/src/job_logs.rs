//! Collects this process's log lines about jobs and applications for `weir app logs`.
//!
//! A line is about a job if its event or an enclosing span has a `job` field, and about an
//! application if one has an `application` field. Task managers send the lines to the leader in
//! their heartbeats.

mod buffer;
mod layer;

use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use buffer::Buffer;
pub(crate) use layer::capture;
use weir_proto::v1;

use crate::clock::Clock;
use crate::secrets;

/// The level of a print sink's rows.
pub const OUTPUT_LEVEL: &str = "OUT";

/// The target of events that recur in a healthy job. Only the process's own log has them.
pub const ROUTINE: &str = "weir_jobmanager::job::routine";

static BUFFER: LazyLock<Mutex<Buffer>> = LazyLock::new(Mutex::default);

/// The job or application that a line is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// By ID.
    Job(String),
    /// By name.
    Application(String),
}

/// A collected line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// The job or application.
    pub subject: Subject,
    /// Wall-clock time.
    pub time_ms: i64,
    /// As in `LogLine.level`.
    pub level: &'static str,
    /// The message, followed by the event's other fields.
    pub message: String,
}

impl Line {
    /// Converts the line for the API. `origin` names this process.
    pub fn into_proto(self, origin: &str) -> v1::LogLine {
        v1::LogLine {
            time_ms: self.time_ms,
            level: self.level.to_owned(),
            origin: origin.to_owned(),
            job_id: match self.subject {
                Subject::Job(id) => id,
                Subject::Application(_) => String::new(),
            },
            message: self.message,
        }
    }
}

/// A span that attributes the events within it to a job.
pub fn span(job: &(impl std::fmt::Display + ?Sized)) -> tracing::Span {
    // The highest level, so that every filter that passes an event also passes its span.
    tracing::error_span!("task", %job)
}

/// Collects as many of a print sink's `rows` as the job's rate limit allows, and counts the others.
pub fn record_rows(job_id: &str, rows: usize, mut format_row: impl FnMut(usize) -> String) {
    let subject = Subject::Job(job_id.to_owned());
    let admitted = buffer().admit_rows(&subject, rows, Clock::System.steady_ms());
    for row in 0..admitted {
        record(subject.clone(), OUTPUT_LEVEL, &format_row(row));
    }
}

/// Removes the oldest lines, up to about `budget_bytes`, which all subjects share equally.
pub fn drain(budget_bytes: usize) -> Vec<Line> {
    let clock = Clock::System;
    buffer().drain(budget_bytes, clock.now_ms(), clock.steady_ms())
}

fn record(subject: Subject, level: &'static str, message: &str) {
    let line = Line {
        subject,
        time_ms: Clock::System.now_ms(),
        level,
        message: buffer::printable(&secrets::redact(message)),
    };
    buffer().push(line, Clock::System.steady_ms());
}

fn buffer() -> MutexGuard<'static, Buffer> {
    BUFFER.lock().unwrap_or_else(PoisonError::into_inner)
}
