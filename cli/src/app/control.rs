//! The commands that start an operation on an existing application.

use serde_json::json;
use weir_common::problem::ErrorCode;
use weir_proto::v1;
use weir_status::application as json;

use super::api::{Command, request_id};
use super::args::{DeleteArgs, RescaleArgs, SnapshotArgs, StartArgs, StopArgs, TagArgs};
use super::text;
use super::wait::has_succeeded;
use crate::args::OutputFormat;
use crate::output::errors::code_of;
use crate::output::terminal::{confirm, confirm_deletion, notice, print, printable};

pub async fn start(command: Command, args: StartArgs) -> anyhow::Result<()> {
    let request = v1::StartApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        restore: Some(args.restore.to_proto()?),
        ..Default::default()
    };
    let response = command.api.start_application(request).await?;
    if response.operation.is_none() {
        notice(&format!("{} has already been started.", command.name));
    }
    command.complete(response.operation, &args.wait).await
}

pub async fn stop(command: Command, args: StopArgs) -> anyhow::Result<()> {
    let request = v1::StopApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        force: args.force,
        drain: args.drain,
        precondition: None,
    };
    let response = command.api.stop_application(request).await?;
    if response.operation.is_none() {
        notice(&format!("{} is not running.", command.name));
    }
    command.complete(response.operation, &args.wait).await
}

pub async fn delete(command: Command, args: DeleteArgs) -> anyhow::Result<()> {
    let may_ask = !args.yes && !args.keep_snapshots && !args.wait.no_wait;
    // The deletion reports any error.
    let details = command.api.application_with_slots(&command.name).await;
    let is_missing = details.as_ref().err().and_then(code_of) == Some(ErrorCode::NoApplication);
    if !args.yes && !is_missing {
        let lost = if args.keep_snapshots {
            "its versions"
        } else {
            "its versions, state and snapshots"
        };
        let name = printable(&command.name);
        confirm_deletion(&format!("Delete application '{name}' with {lost}?"))?;
    }
    let slots = details.map_or_default(|details| details.replication_slots);
    let names = Vec::from_iter(slots.iter().map(|slot| printable(&slot.name)));
    let question = format!(
        "Also drop the replication slots {}? No application or snapshot that uses them can resume afterwards.",
        names.join(", ")
    );
    let drops_slots =
        args.drop_replication_slots || (may_ask && !slots.is_empty() && confirm(&question)?);
    let request = v1::DeleteApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        keep_snapshots: args.keep_snapshots,
        discard_uncommitted_output: args.discard_uncommitted_output,
        drop_replication_slots: drops_slots,
        precondition: None,
    };
    let response = match command.api.delete_application(request.clone()).await {
        // The server checks this last, so no other refusal follows the stop.
        Err(error) if drops_slots && code_of(&error) == Some(ErrorCode::WrongStatus) => {
            let stop = v1::StopApplicationRequest {
                name: command.name.clone(),
                request_id: request_id(),
                force: true,
                ..Default::default()
            };
            let operation = command.api.stop_application(stop).await?.operation;
            command.follow(operation, &args.wait).await?;
            command.api.delete_application(request).await?
        }
        response => response?,
    };
    command.complete(response.operation, &args.wait).await?;
    for name in names.iter().filter(|_| !drops_slots) {
        notice(&format!(
            "PostgreSQL keeps its log for replication slot {name} until you run: SELECT pg_drop_replication_slot('{name}');"
        ));
    }
    Ok(())
}

pub async fn rescale(command: Command, args: RescaleArgs) -> anyhow::Result<()> {
    let request = v1::RescaleApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        parallelism: args.parallelism,
        precondition: None,
    };
    let response = command.api.rescale_application(request).await?;
    text::warn(&response.warnings);
    if response.operation.is_none() {
        notice(&format!("{} already has this parallelism.", command.name));
    }
    command.complete(response.operation, &args.wait).await
}

pub async fn tag(command: Command, args: TagArgs) -> anyhow::Result<()> {
    let Command { api, name, format } = command;
    if !args.tags.is_empty() || !args.remove.is_empty() {
        let request = v1::UpdateMetadataRequest {
            name: name.clone(),
            set_tags: args.tags.into_iter().collect(),
            remove_tags: args.remove,
            ..Default::default()
        };
        api.update_metadata(request).await?;
    }
    let summary = api.application(&name).await?.application;
    let tags = summary.unwrap_or_default().tags;
    if format == OutputFormat::Json {
        return print(json!({ "name": name, "tags": tags }));
    }
    tags.iter()
        .try_for_each(|(key, value)| print(format!("{key}={value}")))
}

pub async fn snapshot(command: Command, args: SnapshotArgs) -> anyhow::Result<()> {
    let request = v1::CreateSnapshotRequest {
        name: command.name.clone(),
        request_id: request_id(),
        snapshot: args.snapshot.unwrap_or_default(),
        standalone: args.standalone,
        ..Default::default()
    };
    let response = command.api.create_snapshot(request).await?;
    let operation = command.follow(response.operation, &args.wait).await?;
    let mut snapshot = None;
    if let Some(operation) = operation.as_ref().filter(|it| has_succeeded(it)) {
        if command.format == OutputFormat::Text {
            return print(&operation.snapshot);
        }
        let all = command.api.snapshots(&command.name).await?;
        snapshot = all.into_iter().find(|it| it.name == operation.snapshot);
    }
    let fields = json!({ "snapshot": snapshot.as_ref().map(json::snapshot) });
    command.report(operation, fields).await
}
