//! The commands that start an operation on an existing application.

use std::io::{Write, stdout};

use serde_json::json;
use weir_common::config::Config;
use weir_proto::v1;

use super::api::request_id;
use super::args::{
    DeleteArgs, DeleteSnapshotArgs, RollbackArgs, SnapshotArgs, StartArgs, StopArgs,
};
use super::wait::{Command, has_succeeded};
use super::{json, text};
use crate::args::OutputFormat;
use crate::terminal::notice;

pub async fn start(config: &Config, args: StartArgs) -> anyhow::Result<()> {
    let mut command = Command::new(config, args.target, args.wait)?;
    let request = v1::StartApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        restore: Some(args.restore.to_proto()?),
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
    };
    let response = command.api.stop_application(request).await?;
    if response.operation.is_none() {
        notice(&format!("{} is not running.", command.name));
    }
    command.complete(response.operation).await
}

pub async fn rollback(config: &Config, args: RollbackArgs) -> anyhow::Result<()> {
    let mut command = Command::new(config, args.target, args.wait)?;
    let request = v1::RollbackApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        to_version: args.to.unwrap_or(0),
        allow_repeated_output: args.allow_repeated_output,
    };
    let response = command.api.rollback_application(request).await?;
    text::warn(&response.warnings);
    command.complete(response.operation).await
}

pub async fn delete(config: &Config, args: DeleteArgs) -> anyhow::Result<()> {
    let mut command = Command::new(config, args.target, args.wait)?;
    let request = v1::DeleteApplicationRequest {
        name: command.name.clone(),
        request_id: request_id(),
        keep_snapshots: args.keep_snapshots,
    };
    let response = command.api.delete_application(request).await?;
    command.complete(response.operation).await
}

pub async fn delete_snapshot(config: &Config, args: DeleteSnapshotArgs) -> anyhow::Result<()> {
    let mut command = Command::new(config, args.target, args.wait)?;
    let request = v1::DeleteSnapshotRequest {
        name: command.name.clone(),
        request_id: request_id(),
        snapshot: args.snapshot,
    };
    let response = command.api.delete_snapshot(request).await?;
    command.complete(response.operation).await
}

pub async fn snapshot(config: &Config, args: SnapshotArgs) -> anyhow::Result<()> {
    let format = args.target.cluster.format;
    let mut command = Command::new(config, args.target, args.wait)?;
    let request = v1::CreateSnapshotRequest {
        name: command.name.clone(),
        request_id: request_id(),
        snapshot: args.snapshot.unwrap_or_default(),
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
