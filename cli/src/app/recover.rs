//! `weir cluster recover`.

use serde_json::json;
use weir_common::config::Config;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::recovered_application::Action;

use super::api::Api;
use super::args::WaitArgs;
use crate::args::ClusterCommand;
use crate::output::listing::{table, time};
use crate::output::terminal::notice;

#[derive(Debug, Clone, clap::Args)]
pub struct RecoverArgs {
    /// List what the storage has, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// The cluster to recover, if the storage has several or this cluster has applications.
    #[arg(long, value_name = "ID")]
    from_cluster: Option<String>,
    /// Leave the recovered applications stopped.
    #[arg(long)]
    no_start: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    cluster: ClusterCommand,
}

pub async fn recover(config: &Config, args: RecoverArgs) -> anyhow::Result<()> {
    let request = v1::RecoverApplicationsRequest {
        dry_run: args.dry_run,
        no_start: args.no_start,
        from_cluster: args.from_cluster.unwrap_or_default(),
    };
    let api = Api::new(config, &args.cluster.jobmanager, None)?;
    let response = api.recover_applications(request).await?;
    args.cluster
        .format
        .print(text(&response), json(&response))?;
    let mut errors = weir_client::recovery_errors(&response, args.dry_run);
    for application in response.applications {
        if application.operation.is_none() || args.wait.no_wait {
            continue;
        }
        notice(&format!("Resuming {}.", application.name));
        let command = api.command(application.name, args.cluster.format);
        let ended = command.follow(application.operation, &args.wait).await?;
        let ended = ended.unwrap_or_default();
        if !ended.error.is_empty() && !ended.rolled_back {
            errors.push(format!("{}: {}", command.name, ended.error));
        }
    }
    if args.dry_run {
        notice("Nothing was changed.");
    }
    if errors.is_empty() {
        return Ok(());
    }
    let message = format!("the recovery is incomplete:\n  {}", errors.join("\n  "));
    Err(Problem::new(ErrorCode::OperationFailed, message).into())
}

fn action(application: &v1::RecoveredApplication) -> &'static str {
    match application.action() {
        Action::Resume => "resume",
        Action::StayStopped => "stay-stopped",
        Action::Skip | Action::Unspecified => "skip",
    }
}

fn text(response: &v1::RecoverApplicationsResponse) -> String {
    let mut table = table(&[
        "APPLICATION",
        "CLUSTER",
        "VERSION",
        "SNAPSHOTS",
        "STATE FROM",
        "ACTION",
    ]);
    for application in &response.applications {
        let outcome = format!("{}: {}", action(application), application.reason);
        table.add_row([
            application.name.clone(),
            application.cluster.clone(),
            application.version.to_string(),
            application.snapshots.to_string(),
            time(application.state_created_ms),
            outcome.trim_end_matches(": ").to_owned(),
        ]);
    }
    let (storage, entries) = (&response.storage, response.catalog_entries);
    if response.applications.is_empty() {
        format!("{storage} has no applications to recover.\ncatalog definitions: {entries}")
    } else {
        format!("{table}\ncatalog definitions: {entries}")
    }
}

fn json(response: &v1::RecoverApplicationsResponse) -> serde_json::Value {
    let applications = response.applications.iter().map(|application| {
        json!({
            "name": application.name, "action": action(application), "reason": application.reason,
            "cluster": application.cluster, "version": application.version, "snapshots": application.snapshots,
            "state_path": application.state_path, "state_created_ms": application.state_created_ms,
        })
    });
    json!({
        "storage": response.storage, "applications": Vec::from_iter(applications),
        "catalog_entries": response.catalog_entries, "errors": response.errors,
    })
}
