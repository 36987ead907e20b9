//! The tables of `weir job status`. Each fits into 80 columns.

use std::collections::{BTreeMap, BTreeSet};

use comfy_table::Table;
use weir_common::units::{format_amount, format_bytes, format_duration, format_percent};
use weir_proto::v1;
use weir_status::job::subtask_state;

use crate::output::listing::{fit, lines, table, time, utc};

/// The tables that have rows.
pub fn all(answer: &v1::GetJobResponse, columns: Option<usize>) -> Vec<String> {
    let tables = [
        operators(answer, columns),
        load(answer),
        subtasks(answer),
        task_managers(answer, columns),
    ];
    let tables = tables.into_iter().filter(|table| !table.is_empty());
    let mut texts: Vec<_> = tables.map(|table| lines(table).join("\n")).collect();
    texts.extend(checkpoints(answer));
    texts
}

/// A watermark can be any time, including one before 1970.
pub fn watermark(ms: i64) -> String {
    match ms {
        i64::MIN => "-".to_owned(),
        i64::MAX => "end of input".to_owned(),
        ms => utc(ms).unwrap_or_else(|| ms.to_string()),
    }
}

/// The operators of one vertex run together and are scaled together.
fn operators(answer: &v1::GetJobResponse, columns: Option<usize>) -> Table {
    let mut table = table(&["VERTEX", "OPERATOR", "PARALLELISM", "UID"]);
    for vertex in &answer.vertices {
        let kind = match (vertex.fixed_parallelism, vertex.own_parallelism) {
            (true, _) => " (fixed)",
            (false, true) => " (its own)",
            (false, false) => "",
        };
        for (place, operator) in vertex.operators.iter().enumerate() {
            let (id, name) = match place {
                0 => (vertex.id.to_string(), operator.name.clone()),
                _ => (String::new(), format!("-> {}", operator.name)),
            };
            let parallelism = format!("{}{kind}", vertex.parallelism);
            table.add_row([id, name, parallelism, operator.uid.clone()]);
        }
    }
    fit(&mut table, 1, columns);
    table
}

/// For each vertex: the total rates, and the highest share of time among its subtasks.
fn load(answer: &v1::GetJobResponse) -> Table {
    let mut table = table(&[
        "VERTEX",
        "IN/S",
        "OUT/S",
        "BUSY",
        "BACKPRESSURE",
        "EXTERNAL WAIT",
        "SOURCE LAG",
    ]);
    let vertex = |activity: &v1::SubtaskActivity| activity.subtask.unwrap_or_default().vertex;
    for subtasks in answer.activity.chunk_by(|a, b| vertex(a) == vertex(b)) {
        type Field = fn(&v1::SubtaskActivity) -> f64;
        let total = |field: Field| format_amount(subtasks.iter().map(field).sum());
        let highest = |field: Field| format_percent(subtasks.iter().map(field).fold(0.0, f64::max));
        table.add_row([
            vertex(&subtasks[0]).to_string(),
            total(|it| it.records_in_per_second),
            total(|it| it.records_out_per_second),
            highest(|it| it.busy),
            highest(|it| it.backpressured),
            highest(|it| it.external_wait),
            source_lag(subtasks),
        ]);
    }
    table
}

fn source_lag(subtasks: &[v1::SubtaskActivity]) -> String {
    let pending = subtasks.iter().filter_map(|it| it.pending_records);
    let pending = pending.reduce(u64::saturating_add);
    let behind_ms = subtasks.iter().filter_map(|it| it.behind_ms).max();
    match (pending, behind_ms) {
        (Some(records), _) => format!("{} records", format_amount(records as f64)),
        (None, Some(ms)) => format_duration(ms),
        (None, None) => "-".to_owned(),
    }
}

fn subtasks(answer: &v1::GetJobResponse) -> Table {
    let mut table = table(&[
        "SUBTASK",
        "STATE",
        "RECORDS IN",
        "RECORDS OUT",
        "STATE SIZE",
        "WATERMARK",
    ]);
    for info in &answer.subtasks {
        let status = info.status.unwrap_or_default();
        let id = status.subtask.unwrap_or_default();
        let metrics = status.metrics.unwrap_or_default();
        table.add_row([
            format!("{}/{}", id.vertex, id.index),
            subtask_state(status.state()).to_owned(),
            records(metrics.records_in),
            records(metrics.records_out),
            format_bytes(metrics.state_bytes),
            watermark(status.metrics.map_or(i64::MIN, |it| it.watermark_ms)),
        ]);
    }
    table
}

/// Exact for as long as that fits into the column.
fn records(count: u64) -> String {
    match count {
        0..10_000_000_000 => count.to_string(),
        _ => format_amount(count as f64),
    }
}

/// Subtask `n` of every vertex runs on the same task manager.
fn task_managers(answer: &v1::GetJobResponse, columns: Option<usize>) -> Table {
    let mut hosts: BTreeMap<&str, (BTreeSet<u32>, u64)> = BTreeMap::new();
    for info in answer.subtasks.iter().filter(|it| !it.address.is_empty()) {
        let status = info.status.unwrap_or_default();
        let (indexes, memory) = hosts.entry(&info.address).or_default();
        indexes.insert(status.subtask.unwrap_or_default().index);
        *memory += status.metrics.unwrap_or_default().memory_bytes;
    }
    let mut table = table(&["TASK MANAGER", "IN MEMORY", "SUBTASKS"]);
    for (address, (indexes, memory)) in hosts {
        let indexes: Vec<_> = indexes.iter().map(|index| format!("*/{index}")).collect();
        table.add_row([address.to_owned(), format_bytes(memory), indexes.join(", ")]);
    }
    fit(&mut table, 2, columns);
    table
}

/// Each path is on a line of its own, so that it can be copied in one piece.
fn checkpoints(answer: &v1::GetJobResponse) -> Option<String> {
    if answer.checkpoints.is_empty() {
        return None;
    }
    let mut table = table(&["CHECKPOINT", "COMPLETED", "DURATION", "SIZE", "UPLOADED"]);
    for checkpoint in &answer.checkpoints {
        table.add_row([
            checkpoint.checkpoint_id.to_string(),
            time(checkpoint.completed_ms),
            format_duration(checkpoint.duration_ms),
            format_bytes(checkpoint.state_bytes),
            format_bytes(checkpoint.uploaded_bytes),
        ]);
    }
    let mut rows = lines(table).into_iter();
    let mut text = rows.next()?;
    for (row, checkpoint) in rows.zip(&answer.checkpoints) {
        text.push_str(&format!("\n{row}\n  {}", checkpoint.path));
    }
    Some(text)
}
