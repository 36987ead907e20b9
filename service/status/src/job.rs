//! `weir job status --format json`.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use weir_common::ids::SubtaskId;
use weir_proto::v1;

pub fn summary(job: &v1::JobSummary) -> Value {
    json!({
        "job_id": job.job_id,
        "name": job.name,
        "state": job.state().as_str_name().trim_start_matches("JOB_STATE_"),
        "attempt": job.attempt,
        "restarts": job.restarts,
        "submitted_ms": job.submitted_ms,
        "ended_ms": job.ended_ms,
        "error": job.error,
        "application": job.application,
    })
}

pub fn status(answer: &v1::GetJobResponse) -> Value {
    let mut json = summary(&answer.job.clone().unwrap_or_default());
    json["now_ms"] = answer.now_ms.into();
    json["restored_from"] = answer.restored_from.clone().into();
    json["fallbacks"] = answer.fallbacks.into();
    json["last_fallback"] = answer.last_fallback.clone().into();
    json["waiting"] = answer.waiting.clone().into();
    json["failure"] = answer.failure.as_ref().map(failure).into();
    json["findings"] = answer.findings.iter().map(finding).collect();
    json["row_problems"] = answer.row_problems.iter().map(row_problem).collect();
    json["bottleneck"] = answer.bottleneck.as_ref().map(bottleneck).into();
    json["watermarks"] = answer.watermarks.iter().map(watermark).collect();
    json["failed_checkpoints"] = answer.failed_checkpoints.into();
    json["last_checkpoint_failure"] = answer.last_checkpoint_failure.clone().into();
    json["pending_checkpoint"] = answer.pending_checkpoint.as_ref().map(pending).into();
    json["checkpoints"] = answer.checkpoints.iter().map(checkpoint).collect();
    json["vertices"] = answer.vertices.iter().map(vertex).collect();
    let activity = answer.activity.iter();
    let activity: BTreeMap<SubtaskId, _> = activity
        .filter_map(|it| Some((it.subtask?.into(), it)))
        .collect();
    json["subtasks"] = answer
        .subtasks
        .iter()
        .map(|it| subtask(it, &activity))
        .collect();
    json
}

fn finding(finding: &v1::Finding) -> Value {
    let kind = finding.kind().as_str_name().trim_start_matches("KIND_");
    json!({ "kind": kind, "cause": finding.cause, "next_step": finding.next_step })
}

fn failure(failure: &v1::JobFailure) -> Value {
    json!({
        "message": failure.message, "operator": failure.operator, "subtask": failure.subtask,
        "address": failure.address, "time_ms": failure.time_ms, "code": failure.code,
    })
}

fn bottleneck(found: &v1::Bottleneck) -> Value {
    let id = found.subtask.unwrap_or_default();
    json!({
        "cause": found.cause().as_str_name().trim_start_matches("CAUSE_"), "share": found.share,
        "operator": found.operator, "vertex_id": id.vertex, "subtask": id.index,
    })
}

fn watermark(source: &v1::SourceWatermark) -> Value {
    let id = source.subtask.unwrap_or_default();
    let hold = source.hold.clone().unwrap_or_default();
    json!({
        "table": source.table, "vertex_id": id.vertex, "subtask": id.index,
        "watermark_ms": hold.watermark_ms, "stalled": source.stalled, "stalled_ms": hold.stalled_ms,
        "cause": hold.cause().as_str_name().trim_start_matches("CAUSE_"), "split": hold.split,
        "split_watermark_ms": hold.split_watermark_ms, "split_silent_ms": hold.split_silent_ms,
    })
}

fn pending(pending: &v1::PendingCheckpoint) -> Value {
    let wait = |wait: &v1::CheckpointWait| {
        json!({
            "vertex_id": wait.vertex_id, "vertex": wait.vertex_name,
            "awaiting_barrier": wait.awaiting_barrier, "uploading": wait.uploading,
        })
    };
    json!({
        "checkpoint_id": pending.checkpoint_id, "savepoint": pending.savepoint,
        "phase": pending.phase().as_str_name().trim_start_matches("PHASE_"),
        "elapsed_ms": pending.elapsed_ms, "acknowledged_subtasks": pending.acknowledged_subtasks,
        "total_subtasks": pending.total_subtasks,
        "waiting_for": pending.waiting_for.iter().map(wait).collect::<Value>(),
    })
}

fn checkpoint(checkpoint: &v1::CheckpointInfo) -> Value {
    json!({
        "checkpoint_id": checkpoint.checkpoint_id, "path": checkpoint.path,
        "savepoint": checkpoint.savepoint, "completed_ms": checkpoint.completed_ms,
        "duration_ms": checkpoint.duration_ms, "state_bytes": checkpoint.state_bytes,
        "uploaded_bytes": checkpoint.uploaded_bytes, "in_flight_bytes": checkpoint.in_flight_bytes,
    })
}

fn vertex(vertex: &v1::VertexInfo) -> Value {
    let operators = vertex.operators.iter();
    let operators = operators.map(|it| json!({ "uid": it.uid, "name": it.name }));
    json!({
        "vertex_id": vertex.id, "vertex": vertex.name, "parallelism": vertex.parallelism,
        "fixed": vertex.fixed_parallelism, "own": vertex.own_parallelism,
        "operators": operators.collect::<Value>(),
    })
}

fn subtask(info: &v1::SubtaskInfo, activity: &BTreeMap<SubtaskId, &v1::SubtaskActivity>) -> Value {
    let status = info.status.unwrap_or_default();
    let id = status.subtask.unwrap_or_default();
    let metrics = status.metrics.unwrap_or_default();
    let activity = activity.get(&id.into()).map(|it| {
        json!({
            "records_in_per_second": it.records_in_per_second,
            "records_out_per_second": it.records_out_per_second,
            "busy": it.busy, "backpressured": it.backpressured, "external_wait": it.external_wait,
            "external_wait_operator": it.external_wait_operator,
            "pending_records": it.pending_records, "behind_ms": it.behind_ms,
        })
    });
    json!({
        "vertex_id": id.vertex, "vertex": info.vertex_name, "subtask": id.index,
        "state": subtask_state(status.state()),
        "task_manager": info.task_manager_id, "address": info.address,
        "records_in": metrics.records_in, "records_out": metrics.records_out,
        "bytes_in": metrics.bytes_in, "bytes_out": metrics.bytes_out, "busy_ms": metrics.busy_ms,
        "backpressured_ms": metrics.backpressured_ms, "idle_ms": metrics.idle_ms,
        "watermark_ms": metrics.watermark_ms, "state_bytes": metrics.state_bytes,
        "memory_bytes": metrics.memory_bytes, "activity": activity,
    })
}

fn row_problem(problem: &v1::RowProblem) -> Value {
    let example = problem.example.as_ref();
    json!({
        "kind": problem.kind().as_str_name().trim_start_matches("KIND_"),
        "severity": problem.severity().as_str_name().trim_start_matches("SEVERITY_"),
        "operator": problem.operator, "vertex_id": problem.vertex_id, "column": problem.column,
        "count": problem.count, "per_second": problem.per_second, "age_ms": problem.age_ms,
        "event_time_ms": problem.event_time_ms, "dead_lettered": problem.dead_lettered,
        "cause": problem.cause, "next_step": problem.next_step,
        "example": example.map(|example| &example.record),
        "position": example.map(|example| &example.position),
    })
}

pub fn subtask_state(state: v1::SubtaskState) -> &'static str {
    state.as_str_name().trim_start_matches("SUBTASK_STATE_")
}
