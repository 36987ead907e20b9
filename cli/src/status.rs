//! `weir status`: one job in detail.

use std::io::{Write, stdout};

use weir_common::config::Config;
use weir_proto::v1;

use crate::args::{JobCommand, OutputFormat};
use crate::client::JobClient;
use crate::commands::summary_json;
use crate::job_lookup::resolve;
use crate::jobs::{get_job, state_name};
use crate::listing::{table, time};

pub async fn run(config: &Config, command: JobCommand) -> anyhow::Result<()> {
    let mut client = JobClient::new(config, &command.cluster.jobmanager)?;
    let id = resolve(&mut client, &command.job).await?;
    let answer = get_job(&mut client, &id).await?;
    let job = answer.job.clone().unwrap_or_default();
    if command.cluster.format == OutputFormat::Json {
        writeln!(stdout(), "{}", status_json(&job, &answer))?;
        return Ok(());
    }
    writeln!(
        stdout(),
        "{} {} ({}), attempt {}, {} restarts",
        job.job_id,
        job.name,
        state_name(job.state()),
        job.attempt,
        job.restarts
    )?;
    if !answer.restored_from.is_empty() {
        writeln!(stdout(), "restored from: {}", answer.restored_from)?;
    }
    if !job.error.is_empty() {
        writeln!(stdout(), "last failure: {}", job.error)?;
    }
    if !answer.last_checkpoint_failure.is_empty() {
        writeln!(
            stdout(),
            "failed checkpoints: {}, most recent cause: {}",
            answer.failed_checkpoints,
            answer.last_checkpoint_failure
        )?;
    }
    print_vertices(&answer)?;
    print_subtasks(&answer)?;
    print_checkpoints(&answer)?;
    Ok(())
}

fn status_json(job: &v1::JobSummary, answer: &v1::GetJobResponse) -> serde_json::Value {
    let mut json = summary_json(job);
    json["restored_from"] = answer.restored_from.clone().into();
    json["failed_checkpoints"] = answer.failed_checkpoints.into();
    json["last_checkpoint_failure"] = answer.last_checkpoint_failure.clone().into();
    json["checkpoints"] = answer
        .checkpoints
        .iter()
        .map(|checkpoint| {
            serde_json::json!({
                "checkpoint_id": checkpoint.checkpoint_id, "path": checkpoint.path, "savepoint": checkpoint.savepoint,
                "completed_ms": checkpoint.completed_ms, "duration_ms": checkpoint.duration_ms,
                "state_bytes": checkpoint.state_bytes, "uploaded_bytes": checkpoint.uploaded_bytes,
                "in_flight_bytes": checkpoint.in_flight_bytes,
            })
        })
        .collect();
    json["vertices"] = answer.vertices.iter().map(vertex_json).collect();
    json["subtasks"] = answer
        .subtasks
        .iter()
        .map(|info| {
            let status = info.status.unwrap_or_default();
            let (id, metrics) = (status.subtask.unwrap_or_default(), status.metrics.unwrap_or_default());
            serde_json::json!({
                "vertex": info.vertex_name, "subtask": id.index, "state": subtask_state(status.state()),
                "task_manager": info.task_manager_id, "address": info.address,
                "records_in": metrics.records_in, "records_out": metrics.records_out,
                "bytes_in": metrics.bytes_in, "bytes_out": metrics.bytes_out, "busy_ms": metrics.busy_ms,
                "backpressured_ms": metrics.backpressured_ms, "idle_ms": metrics.idle_ms,
                "watermark_ms": metrics.watermark_ms, "state_bytes": metrics.state_bytes,
                "memory_bytes": metrics.memory_bytes,
            })
        })
        .collect();
    json
}

fn vertex_json(vertex: &v1::VertexInfo) -> serde_json::Value {
    let operators = vertex.operators.iter();
    let operators = operators.map(|o| serde_json::json!({ "uid": o.uid, "name": o.name }));
    serde_json::json!({
        "vertex": vertex.name, "parallelism": vertex.parallelism, "fixed": vertex.fixed_parallelism,
        "own": vertex.own_parallelism, "operators": operators.collect::<Vec<_>>(),
    })
}

fn subtask_state(state: v1::SubtaskState) -> &'static str {
    state.as_str_name().trim_start_matches("SUBTASK_STATE_")
}

/// A line an operator; those of one vertex run together and are scaled together.
fn print_vertices(answer: &v1::GetJobResponse) -> std::io::Result<()> {
    let mut table = table(&["OPERATOR", "PARALLELISM", "UID"]);
    for vertex in &answer.vertices {
        let kind = match (vertex.fixed_parallelism, vertex.own_parallelism) {
            (true, _) => " (fixed)",
            (false, true) => " (its own)",
            (false, false) => "",
        };
        for (place, operator) in vertex.operators.iter().enumerate() {
            let behind = if place > 0 { "-> " } else { "" };
            table.add_row([
                format!("{behind}{}", operator.name),
                format!("{}{kind}", vertex.parallelism),
                operator.uid.clone(),
            ]);
        }
    }
    if !answer.vertices.is_empty() {
        writeln!(stdout(), "\n{table}")?;
    }
    Ok(())
}

fn print_subtasks(answer: &v1::GetJobResponse) -> std::io::Result<()> {
    let mut table = table(&[
        "VERTEX",
        "SUBTASK",
        "STATE",
        "RECORDS IN",
        "RECORDS OUT",
        "WATERMARK",
        "STATE BYTES",
        "IN MEMORY",
        "ON",
    ]);
    for info in &answer.subtasks {
        let status = info.status.unwrap_or_default();
        let (id, metrics) = (
            status.subtask.unwrap_or_default(),
            status.metrics.unwrap_or_default(),
        );
        table.add_row([
            info.vertex_name.clone(),
            id.index.to_string(),
            subtask_state(status.state()).to_owned(),
            metrics.records_in.to_string(),
            metrics.records_out.to_string(),
            time(metrics.watermark_ms),
            metrics.state_bytes.to_string(),
            metrics.memory_bytes.to_string(),
            info.address.clone(),
        ]);
    }
    writeln!(stdout(), "\n{table}")?;
    Ok(())
}

fn print_checkpoints(answer: &v1::GetJobResponse) -> std::io::Result<()> {
    let mut table = table(&[
        "CHECKPOINT",
        "COMPLETED",
        "TOOK MS",
        "BYTES",
        "UPLOADED",
        "PATH",
    ]);
    for checkpoint in &answer.checkpoints {
        table.add_row([
            checkpoint.checkpoint_id.to_string(),
            time(checkpoint.completed_ms),
            checkpoint.duration_ms.to_string(),
            checkpoint.state_bytes.to_string(),
            checkpoint.uploaded_bytes.to_string(),
            checkpoint.path.clone(),
        ]);
    }
    writeln!(stdout(), "\n{table}")?;
    Ok(())
}
