//! The lines above the tables: the job's state, and whatever fails or holds it up.

use weir_common::units::{format_duration, format_percent};
use weir_proto::v1;
use weir_proto::v1::pending_checkpoint::Phase;
use weir_proto::v1::watermark_hold;

use crate::client::jobs::state_name;
use crate::output::listing::time;
use crate::output::terminal::printable;

/// Subtasks that are named in a list; the others are counted.
const NAMED_SUBTASKS: usize = 4;

pub fn lines(answer: &v1::GetJobResponse) -> Vec<String> {
    let job = answer.job.clone().unwrap_or_default();
    let state = state_name(job.state());
    let plural = if job.restarts == 1 { "" } else { "s" };
    let mut lines = vec![
        format!(
            "{}: {state}, attempt {}, {} restart{plural}",
            job.name, job.attempt, job.restarts
        ),
        format!("job ID: {}", job.job_id),
        format!("submitted: {}", moment(answer, job.submitted_ms)),
    ];
    if !job.application.is_empty() {
        lines.push(format!("application: {}", job.application));
    }
    if !answer.restored_from.is_empty() {
        lines.push(format!("restored from: {}", answer.restored_from));
    }
    if answer.fallbacks > 0 {
        let (count, latest) = (answer.fallbacks, &answer.last_fallback);
        lines.push(format!("fallbacks: {count}, most recent: {latest}"));
    }
    match answer.waiting.as_str() {
        "" => {}
        waiting if waiting.starts_with("waiting ") => lines.push(waiting.to_owned()),
        shortage => lines.push(format!("waiting for slots: {shortage}")),
    }
    if let Some(failure) = &answer.failure {
        lines.extend(last_failure(answer, failure));
    }
    lines.extend(answer.bottleneck.iter().map(bottleneck));
    lines.extend(answer.watermarks.iter().flat_map(watermark));
    lines.extend(checkpoints(answer));
    let problems = crate::output::row_problems::fields(answer).into_iter();
    lines.extend(problems.map(|(label, value)| format!("{label}: {}", printable(&value))));
    lines.extend(answer.findings.iter().flat_map(finding));
    lines
}

/// A time and its age.
fn moment(answer: &v1::GetJobResponse, ms: i64) -> String {
    let age_ms = u64::try_from(answer.now_ms.saturating_sub(ms)).unwrap_or(0);
    format!("{} ({} ago)", time(ms), format_duration(age_ms))
}

fn subtask(id: Option<v1::SubtaskId>) -> String {
    let id = id.unwrap_or_default();
    format!("subtask {}/{}", id.vertex, id.index)
}

fn last_failure(answer: &v1::GetJobResponse, failure: &v1::JobFailure) -> Vec<String> {
    let mut lines = vec![format!("last failure: {}", failure.message)];
    if let Some(index) = failure.subtask {
        lines.push(format!("  operator: {}, subtask {index}", failure.operator));
        lines.push(format!("  task manager: {}", failure.address));
    }
    if failure.time_ms > 0 {
        lines.push(format!("  time: {}", moment(answer, failure.time_ms)));
    }
    lines
}

fn bottleneck(found: &v1::Bottleneck) -> String {
    let cause = weir_application::health::wording::activity(found);
    let (place, share) = (subtask(found.subtask), format_percent(found.share));
    format!(
        "bottleneck: {} ({place}) {cause} {share} of the time",
        found.operator
    )
}

fn watermark(source: &v1::SourceWatermark) -> Vec<String> {
    let Some(hold) = &source.hold else {
        return Vec::new();
    };
    let value = hold
        .watermark_ms
        .map_or_else(|| "none yet".to_owned(), super::tables::watermark);
    let mut head = format!("watermark of {}: {value}", source.table);
    if source.stalled {
        head += &format!(", stalled for {}", format_duration(hold.stalled_ms));
    }
    let place = subtask(source.subtask);
    let silent = format_duration(hold.split_silent_ms);
    let holder = match (hold.cause(), hold.split_watermark_ms) {
        (watermark_hold::Cause::UnreadSplits, _) => format!("the unread splits of {place}"),
        (watermark_hold::Cause::Discovery, _) => format!("{place}, which is listing its splits"),
        (watermark_hold::Cause::NoSplits, _) => {
            "missing input: the source has no split to read".to_owned()
        }
        (_, None) => format!("{} ({place}), no row with a timestamp yet", hold.split),
        (_, Some(_)) => format!("{} ({place}), last row {silent} ago", hold.split),
    };
    vec![head, format!("  held back by {holder}")]
}

/// The job manager's diagnosis.
fn finding(finding: &v1::Finding) -> [String; 2] {
    [
        format!("finding: {}", finding.cause),
        format!("  next step: {}", finding.next_step),
    ]
}

fn checkpoints(answer: &v1::GetJobResponse) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(last) = answer.checkpoints.last() {
        lines.push(format!(
            "last {}: {}, completed {}, took {}",
            kind(last.savepoint),
            last.checkpoint_id,
            moment(answer, last.completed_ms),
            format_duration(last.duration_ms)
        ));
    }
    // Before it has an ID, there is nothing to tell unless that takes long.
    let pending = answer.pending_checkpoint.as_ref();
    if let Some(pending) = pending.filter(|it| it.checkpoint_id > 0 || it.elapsed_ms >= 1000) {
        lines.extend(in_progress(pending));
    }
    if !answer.last_checkpoint_failure.is_empty() {
        lines.push(format!(
            "failed checkpoints: {}, most recent cause: {}",
            answer.failed_checkpoints, answer.last_checkpoint_failure
        ));
    }
    lines
}

fn kind(is_savepoint: bool) -> &'static str {
    if is_savepoint {
        "savepoint"
    } else {
        "checkpoint"
    }
}

fn in_progress(pending: &v1::PendingCheckpoint) -> Vec<String> {
    let phase = match pending.phase() {
        Phase::Snapshotting | Phase::Unspecified => format!(
            "{} of {} subtasks acknowledged",
            pending.acknowledged_subtasks, pending.total_subtasks
        ),
        Phase::Starting | Phase::Recording => "waiting for the Raft log".to_owned(),
        Phase::WritingManifest => "writing the manifest".to_owned(),
        Phase::Committing => "waiting for sinks to commit".to_owned(),
    };
    let mut lines = vec![format!(
        "{} in progress: {}, running for {}, {phase}",
        kind(pending.savepoint),
        pending.checkpoint_id,
        format_duration(pending.elapsed_ms)
    )];
    for wait in &pending.waiting_for {
        let stages = [
            ("waiting for the barrier", &wait.awaiting_barrier),
            ("uploading state or flushing", &wait.uploading),
        ];
        for (stage, indexes) in stages.into_iter().filter(|(_, it)| !it.is_empty()) {
            let subtasks = subtask_list(wait.vertex_id, indexes);
            lines.push(format!("  {stage}: {} ({subtasks})", wait.vertex_name));
        }
    }
    lines
}

fn subtask_list(vertex: u32, indexes: &[u32]) -> String {
    let named = indexes.iter().take(NAMED_SUBTASKS);
    let named: Vec<_> = named.map(|index| format!("{vertex}/{index}")).collect();
    match indexes.len() - named.len() {
        0 if named.len() == 1 => format!("subtask {}", named[0]),
        0 => format!("subtasks {}", named.join(", ")),
        more => format!("subtasks {} and {more} more", named.join(", ")),
    }
}
