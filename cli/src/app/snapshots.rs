//! The commands that also work on the standalone snapshots of deleted applications.

use std::time::Duration;

use anyhow::{Context as _, bail};
use itertools::Itertools;
use serde_json::json;
use weir_common::units::format_bytes;
use weir_proto::v1;
use weir_proto::v1::application_operation::Status;
use weir_sql::string_literal as quoted;
use weir_status::application as json;

use super::api::{Api, Command, is_not_found, request_id};
use super::args::{DeleteSnapshotArgs, ExportSnapshotArgs, SavepointType};
use super::progress::Progress;
use super::text;
use crate::args::OutputFormat;
use crate::output::terminal::{confirm_deletion, notice, print, printable};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub async fn list_standalone(api: Api, format: OutputFormat) -> anyhow::Result<()> {
    let request = v1::ListStandaloneSnapshotsRequest::default();
    let snapshots = api.list_standalone_snapshots(request).await?.snapshots;
    let objects = snapshots.iter().map(json::standalone_snapshot);
    format.print_each(text::standalone_snapshots(&snapshots), objects)
}

pub async fn delete(command: Command, args: DeleteSnapshotArgs) -> anyhow::Result<()> {
    let standalone = is_left_behind(&command.api, &command.name, &args.snapshot).await?;
    if !args.yes {
        let (snapshot, name) = (printable(&args.snapshot), printable(&command.name));
        confirm_deletion(&format!("Delete snapshot '{snapshot}' of '{name}'?"))?;
    }
    let request = v1::DeleteSnapshotRequest {
        name: command.name.clone(),
        request_id: request_id(),
        snapshot: args.snapshot.clone(),
        standalone,
        ..Default::default()
    };
    let response = command.api.delete_snapshot(request).await?;
    if !standalone {
        return command.complete(response.operation, &args.wait).await;
    }
    if command.format == OutputFormat::Json {
        let snapshot = response.snapshot.as_ref().map(json::snapshot);
        return print(json!({ "name": command.name, "snapshot": snapshot }));
    }
    notice(&format!("Deleting snapshot {}.", args.snapshot));
    Ok(())
}

pub async fn export(command: Command, args: ExportSnapshotArgs) -> anyhow::Result<()> {
    let Command { api, name, format } = command;
    let standalone = is_left_behind(&api, &name, &args.snapshot).await?;
    let request = v1::ExportSnapshotRequest {
        name: name.clone(),
        request_id: request_id(),
        snapshot: args.snapshot.clone(),
        standalone,
        destination: args.destination.unwrap_or_default(),
        canonical: args.kind == Some(SavepointType::Canonical),
    };
    let mut response = api.export_snapshot(request).await?;
    let Some(mut export) = response.operation.take() else {
        return print_starts(&name, &args.snapshot, &response, format);
    };
    anyhow::ensure!(
        export.canonical || args.kind != Some(SavepointType::Canonical),
        "the job managers are too old for --type canonical, and write Weir's format to {}; upgrade them",
        export.path
    );
    let mut progress = Progress::new();
    while export.status() == Status::InProgress {
        if let Some(percent) = (100 * export.done_bytes).checked_div(export.total_bytes) {
            let size = format_bytes(export.total_bytes);
            progress.show(&format!("converted {percent}% of {size}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let snapshot = find(&api.through_outage(), &name, &args.snapshot, standalone).await?;
        let mut operations = snapshot.into_iter().flat_map(|it| it.operations);
        let found = operations.find(|it| it.id == export.id);
        export = found.context("the snapshot was deleted before its export was confirmed")?;
    }
    drop(progress);
    if export.status() != Status::Successful {
        bail!("the export failed: {}", export.error);
    }
    let fields = json!({ "name": name, "snapshot": args.snapshot, "path": export.path });
    format.print(&export.path, fields)
}

fn print_starts(
    name: &str,
    snapshot: &str,
    response: &v1::ExportSnapshotResponse,
    format: OutputFormat,
) -> anyhow::Result<()> {
    if format == OutputFormat::Json {
        let start = |start: &v1::SourceStart| json!({ "source": start.source, "options": start.options, "note": start.note });
        let fields = json!({
            "name": name,
            "snapshot": snapshot,
            "path": null,
            "sources": Vec::from_iter(response.starts.iter().map(start)),
            "unused_state": response.unused_state,
        });
        return print(fields);
    }
    notice(&text::wrapped(
        "Flink cannot use the state of native SQL, so no savepoint was written. With these table options, it continues where the snapshot's sources were.",
    ));
    if !response.unused_state.is_empty() {
        notice(&text::wrapped(&format!(
            "warning: on Flink, these operators would start empty: {}. For complete results, start earlier.",
            response.unused_state.join("; ")
        )));
    }
    for start in &response.starts {
        let comments = start.source.lines().chain(start.note.lines());
        let mut lines = Vec::from_iter(comments.map(|line| format!("-- {line}")));
        let option =
            |(key, value): (&String, &String)| format!("{} = {}", quoted(key), quoted(value));
        lines.push(start.options.iter().map(option).join(",\n"));
        print(lines.join("\n").trim_end())?;
    }
    Ok(())
}

/// Whether the name means a standalone snapshot of a deleted application. A snapshot of an existing
/// application with the same name takes precedence.
async fn is_left_behind(api: &Api, application: &str, snapshot: &str) -> anyhow::Result<bool> {
    match find(api, application, snapshot, false).await {
        Ok(Some(_)) => Ok(false),
        Err(error) if !is_not_found(&error) => Err(error),
        _ => Ok(find(api, application, snapshot, true).await?.is_some()),
    }
}

async fn find(
    api: &Api,
    application: &str,
    name: &str,
    is_standalone: bool,
) -> anyhow::Result<Option<v1::ApplicationSnapshot>> {
    if !is_standalone {
        let snapshots = api.snapshots(application).await?;
        return Ok(snapshots.into_iter().find(|it| it.name == name));
    }
    let snapshot = name.to_owned();
    let request = v1::ListStandaloneSnapshotsRequest { snapshot };
    let listed = api.list_standalone_snapshots(request).await?.snapshots;
    let found = listed
        .into_iter()
        .find(|listed| listed.application == application);
    Ok(found.and_then(|listed| listed.snapshot))
}
