//! Causes and next steps in words, for the health of applications and the diagnosis of jobs.

use weir_common::settings::{IDLE_TIMEOUT, UNALIGNED_CHECKPOINTS};
use weir_proto::v1;
use weir_proto::v1::{bottleneck, watermark_hold};

/// Rates are averages, so they stay above zero for about this long after the last row.
pub const RATE_WINDOW_MS: u64 = 15_000;

/// What a job waits for while it is rescaled or moved. It has its slots and processes rows.
pub const HANDOVER: &str = "the job keeps running during the handover to its next attempt";

/// Whether a job that is not running gives a shortage as the reason.
pub fn names_shortage(job: &v1::GetJobResponse) -> bool {
    !job.waiting.is_empty() && job.waiting != HANDOVER
}

/// How a job was started, which decides how a user changes it.
#[derive(Debug, Clone, Copy)]
pub enum Deployment<'a> {
    /// By the application with this name.
    Application(&'a str),
    /// As the plain job with this ID.
    Job(&'a str),
}

impl Deployment<'_> {
    fn set(self, key: &str, value: &str) -> String {
        match self {
            Self::Application(_) => format!(
                "add `{key}: {value}` under `settings:`, or deploy with `--set '{key}={value}'`"
            ),
            Self::Job(_) => format!("start the job with `SET '{key}' = '{value}'`"),
        }
    }
}

/// Such as "1m 30s".
pub(super) fn duration(millis: u64) -> impl std::fmt::Display {
    humantime::format_duration(std::time::Duration::from_secs(millis / 1000))
}

/// " in OPERATOR (subtask N): MESSAGE", or ": MESSAGE".
pub fn failure(failure: &v1::JobFailure) -> String {
    match failure.subtask.filter(|_| !failure.operator.is_empty()) {
        Some(subtask) => format!(
            " in '{}' (subtask {subtask}): {}",
            failure.operator, failure.message
        ),
        None => format!(": {}", failure.message),
    }
}

/// What the bottleneck does, such as "is busy".
pub fn activity(slow: &v1::Bottleneck) -> &'static str {
    match slow.cause() {
        bottleneck::Cause::ExternalWait => "waits for its external system or rate limit",
        _ => "is busy",
    }
}

/// Names the bottleneck and what it does.
pub fn bottleneck(slow: &v1::Bottleneck) -> String {
    format!(
        "'{}' (subtask {}) {} {:.0}% of the time",
        slow.operator,
        slow.subtask.unwrap_or_default().index,
        activity(slow),
        slow.share * 100.0
    )
}

/// The next step for a bottleneck that waits for an external system.
pub fn external_wait_remedy(slow: &v1::Bottleneck) -> String {
    format!(
        "check the capacity of the system behind '{}' and the table's rate limit and \
         concurrency options, or raise `parallelism`",
        slow.operator
    )
}

/// The next step for a bottleneck that is busy.
pub fn busy_remedy(deployment: Deployment<'_>) -> String {
    match deployment {
        Deployment::Application(name) => format!(
            "raise `parallelism`, or the `max` of `autoscaling`; `weir app status {name}` shows \
             the autoscaler's latest decision"
        ),
        Deployment::Job(id) => {
            format!("raise the parallelism with `weir job rescale {id} --parallelism N`")
        }
    }
}

/// Describes `count` consecutive checkpoint failures.
pub fn failed_checkpoints(count: u64, job: &v1::GetJobResponse) -> String {
    let reason = &job.last_checkpoint_failure;
    match count {
        1 => format!("the latest checkpoint has failed: {reason}"),
        _ => format!("{count} checkpoints have failed in a row; last failure: {reason}"),
    }
}

/// The next step for checkpoints that fail or do not complete.
pub fn checkpoint_remedy(job: &v1::GetJobResponse, deployment: Deployment<'_>) -> String {
    let storage = match deployment {
        Deployment::Application(_) => "the application's storage",
        Deployment::Job(_) => "the checkpoint directory",
    };
    let is_program = job
        .vertices
        .iter()
        .any(|vertex| !vertex.flink_id.is_empty());
    match &job.bottleneck {
        // Flink programs have no unaligned checkpoints.
        Some(slow) if is_program => format!(
            "checkpoints may be queued behind the rows for '{}'; remove that bottleneck, or raise \
             the checkpoint timeout",
            slow.operator
        ),
        Some(slow) => format!(
            "checkpoints may be queued behind the rows for '{}'; remove that bottleneck, or {}",
            slow.operator,
            deployment.set(UNALIGNED_CHECKPOINTS.key, "true")
        ),
        None => format!(
            "check that {storage} is reachable, writable and not full, and that the sinks' systems \
             respond; exactly-once sinks commit nothing until a checkpoint completes"
        ),
    }
}

/// The cause of a stalled watermark, and the next step.
pub fn stall(
    table: &str,
    hold: &v1::WatermarkHold,
    deployment: Deployment<'_>,
) -> (String, String) {
    let idle_timeout = deployment.set(IDLE_TIMEOUT.key, "1 min");
    let idle_timeout = if hold.advance_when_quiet_ms.is_some() {
        "it follows the clock only while it is read to its end; check that its system responds, and \
         that no producer keeps a transaction open"
            .to_owned()
    } else if hold.has_idle_timeout {
        "it is ignored once it is read to its end and the idle timeout has passed; check that its \
         system responds, or lower the timeout"
            .to_owned()
    } else {
        format!("to ignore input that has no rows, {idle_timeout}; the next row then advances it")
    };
    let is_silent = hold.split_silent_ms.saturating_mul(2) >= hold.stalled_ms;
    let (holder, next_step) = match hold.cause() {
        watermark_hold::Cause::UnreadSplits => (
            "splits that have not been read yet",
            "wait until the source has opened all its splits, or raise `parallelism`",
        ),
        watermark_hold::Cause::Discovery => (
            "the discovery of its splits",
            "check that the source's system responds",
        ),
        watermark_hold::Cause::NoSplits => ("missing input", idle_timeout.as_str()),
        _ if is_silent => (hold.split.as_str(), idle_timeout.as_str()),
        _ => (
            hold.split.as_str(),
            "its rows do not advance the watermark; check their timestamps and the WATERMARK \
             expression",
        ),
    };
    let cause = format!(
        "the watermark of '{table}' has not advanced for {} and is held back by {holder}",
        duration(hold.stalled_ms)
    );
    (cause, next_step.to_owned())
}

/// Why results wait although nothing is wrong, and how to get them.
pub fn quiet_source(table: &str, operator: &str, silent_ms: u64) -> (String, String) {
    let cause = format!(
        "source '{table}' has been quiet for {}, so the last windows or rows of '{operator}' are \
         waiting for its watermark",
        duration(silent_ms)
    );
    let next_step = format!(
        "newer rows release them; if the timestamps are current, add \
         `'scan.watermark.advance-when-quiet' = '10 s'` to table '{table}' to let the clock do that"
    );
    (cause, next_step)
}

/// Completes the commands in advice from code that does not know the application, so that they can be pasted.
pub fn with_application(text: &str, application: &str) -> String {
    if application.is_empty() {
        return text.to_owned();
    }
    let commands = ["skip-record", "reset-event-time"].into_iter();
    commands.fold(text.to_owned(), |text, command| {
        let start = format!("weir app {command} ");
        text.replace(&format!("{start}NAME"), &format!("{start}{application}"))
    })
}
