//! The commands that start an operation on an existing application.

use std::io::{Write, stdout};

use serde_json::json;
use weir_common::config::Config;
use weir_proto::v1;
use weir_status::application as json;

use super::api::{Api, request_id};
use super::args::{DeleteArgs, NameArgs, RescaleArgs, SnapshotArgs, StartArgs, StopArgs, TagArgs};
use super::text;
use super::wait::{Command, has_succeeded};
use crate::args::OutputFormat;
use crate::terminal::notice;

pub async fn start(config: &Config, args: StartArgs) -> anyhow::Result<()> {
    let mut command = Command::new(config, args.target, args.wait)?;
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
    command.complete(response.operation).await
}

pub async fn stop(config: &Config, args: StopArgs) -> anyhow::Result<()> {
    let mut command = Command::new(config, args.target, args.wait)?;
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
    command.complete(response.operation).await
}

pub async fn delete(config: &Config, args: DeleteArgs) -> anyhow::Result<()> {
    let mut command = Command::new(config, args.target, args.wait)?;
    let request = v1::DeleteApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        keep_snapshots: args.keep_snapshots,
        discard_uncommitted_output: args.discard_uncommitted_output,
        precondition: None,
    };
    let response = command.api.delete_application(request).await?;
    command.complete(response.operation).await
}

pub async fn rescale(config: &Config, args: RescaleArgs) -> anyhow::Result<()> {
    let mut command = Command::new(config, args.target, args.wait)?;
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
    command.complete(response.operation).await
}

pub async fn tag(config: &Config, args: TagArgs) -> anyhow::Result<()> {
    let NameArgs { name, cluster } = args.target;
    let mut api = Api::new(config, &cluster)?;
    if !args.tags.is_empty() || !args.remove.is_empty() {
        let request = v1::UpdateMetadataRequest {
            name: name.clone(),
            set_tags: args.tags.into_iter().collect(),
            remove_tags: args.remove,
            ..Default::default()
        };
        api.update_metadata(request).await?;
    }
    let tags = api
        .application(&name)
        .await?
        .application
        .unwrap_or_default()
        .tags;
    if cluster.format == OutputFormat::Json {
        return Ok(writeln!(
            stdout(),
            "{}",
            json!({ "name": name, "tags": tags })
        )?);
    }
    for (key, value) in tags {
        writeln!(stdout(), "{key}={value}")?;
    }
    Ok(())
}

pub async fn snapshot(config: &Config, args: SnapshotArgs) -> anyhow::Result<()> {
    let format = args.target.cluster.format;
    let mut command = Command::new(config, args.target, args.wait)?;
    let request = v1::CreateSnapshotRequest {
        name: command.name.clone(),
        request_id: request_id(),
        snapshot: args.snapshot.unwrap_or_default(),
        standalone: args.standalone,
        ..Default::default()
    };
    let response = command.api.create_snapshot(request).await?;
    let operation = command.follow(response.operation).await?;
    let mut snapshot = None;
    if let Some(operation) = operation.as_ref().filter(|it| has_succeeded(it)) {
        if format == OutputFormat::Text {
            return Ok(writeln!(stdout(), "{}", operation.snapshot)?);
        }
        let all = command.api.snapshots(&command.name).await?;
        snapshot = all.into_iter().find(|it| it.name == operation.snapshot);
    }
    let fields = json!({ "snapshot": snapshot.as_ref().map(json::snapshot) });
    command.report(operation, fields).await
}
