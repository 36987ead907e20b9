//! `weir cluster recover`.

use std::io::{Write, stdout};

use serde_json::json;
use weir_common::config::Config;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::recovered_application::Action;

use super::api::Api;
use super::args::WaitArgs;
use super::wait::Command;
use crate::args::{ClusterCommand, OutputFormat};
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
    let response = Api::new(config, &args.cluster)?
        .recover_applications(request)
        .await?;
    match args.cluster.format {
        OutputFormat::Text => print_table(&response)?,
        OutputFormat::Json => print_json(&response)?,
    }
    let mut errors = weir_client::recovery_errors(&response, args.dry_run);
    for application in response
        .applications
        .into_iter()
        .filter(|application| application.operation.is_some() && !args.wait.no_wait)
    {
        notice(&format!("Resuming {}.", application.name));
        let mut command = Command::with_api(
            Api::new(config, &args.cluster)?,
            application.name,
            args.cluster.format,
            args.wait.clone(),
        );
        let ended = command
            .follow(application.operation)
            .await?
            .unwrap_or_default();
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
    Err(Problem::new(
        ErrorCode::OperationFailed,
        format!("the recovery is incomplete:\n  {}", errors.join("\n  ")),
    )
    .into())
}

fn action(application: &v1::RecoveredApplication) -> &'static str {
    match application.action() {
        Action::Resume => "resume",
        Action::StayStopped => "stay-stopped",
        Action::Skip | Action::Unspecified => "skip",
    }
}

fn print_table(response: &v1::RecoverApplicationsResponse) -> std::io::Result<()> {
    let mut table = table(&[
        "APPLICATION",
        "CLUSTER",
        "VERSION",
        "SNAPSHOTS",
        "STATE FROM",
        "ACTION",
    ]);
    for application in &response.applications {
        let separator = if application.reason.is_empty() {
            ""
        } else {
            ": "
        };
        table.add_row([
            application.name.clone(),
            application.cluster.clone(),
            application.version.to_string(),
            application.snapshots.to_string(),
            if application.state_created_ms > 0 {
                time(application.state_created_ms)
            } else {
                "-".to_owned()
            },
            format!("{}{separator}{}", action(application), application.reason),
        ]);
    }
    if response.applications.is_empty() {
        writeln!(
            stdout(),
            "{} has no applications to recover.",
            response.storage
        )?;
    } else {
        writeln!(stdout(), "{table}")?;
    }
    writeln!(
        stdout(),
        "catalog definitions: {}",
        response.catalog_entries
    )
}

fn print_json(response: &v1::RecoverApplicationsResponse) -> std::io::Result<()> {
    let applications = response.applications.iter().map(|application| {
        json!({
            "name": application.name, "action": action(application), "reason": application.reason,
            "cluster": application.cluster, "version": application.version, "snapshots": application.snapshots,
            "state_path": application.state_path, "state_created_ms": application.state_created_ms,
        })
    });
    let document = json!({
        "storage": response.storage, "applications": Vec::from_iter(applications),
        "catalog_entries": response.catalog_entries, "errors": response.errors,
    });
    writeln!(stdout(), "{document}")
}
