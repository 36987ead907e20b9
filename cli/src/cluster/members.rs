//! Cluster membership: `weir cluster jobmanager add | remove | list` and `weir cluster taskmanager list`.

use std::io::{Write, stdout};

use serde_json::json;
use weir_common::config::Config;
use weir_common::problem::Problem;
use weir_proto::v1;

use crate::args::{ClusterCommand, OutputFormat};
use crate::client::connect;
use crate::cluster::args::MembersCommand;
use crate::output::listing::table;
use crate::output::terminal::notice;

pub async fn run(config: &Config, command: MembersCommand) -> anyhow::Result<()> {
    match command {
        MembersCommand::Add {
            member: (id, address),
            cluster,
        } => {
            let client = connect(config, &cluster.jobmanager)?;
            let request = v1::AddJobManagerRequest { id, address };
            let added = client.client.jobs().add_job_manager(request.clone()).await;
            added.map_err(Problem::from)?;
            notice(&format!("Added job manager {id} at {}.", request.address));
            Ok(())
        }
        MembersCommand::Remove { id, cluster } => {
            let client = connect(config, &cluster.jobmanager)?;
            let request = v1::RemoveJobManagerRequest { id };
            let removed = client.client.jobs().remove_job_manager(request).await;
            removed.map_err(Problem::from)?;
            notice(&format!("Removed job manager {id}."));
            Ok(())
        }
        MembersCommand::RebuildQuorum => {
            let state = weir_jobmanager::rebuild_quorum(config)?;
            notice(&format!(
                "Job manager {} is now the only voter (applications: {}). Start it, then start the others with empty data directories.",
                config.jobmanager.id,
                state.applications().count()
            ));
            Ok(())
        }
        MembersCommand::List(cluster) => list_job_managers(config, cluster).await,
    }
}

async fn describe(config: &Config, addresses: &[String]) -> anyhow::Result<v1::GetClusterResponse> {
    Ok(connect(config, addresses)?.describe().await?)
}

async fn list_job_managers(config: &Config, command: ClusterCommand) -> anyhow::Result<()> {
    let cluster = describe(config, &command.jobmanager).await?;
    let cluster_version = cluster.cluster_version;
    let mut table = table(&[
        "ID",
        "ADDRESS",
        "ROLE",
        "STATE",
        "VERSION",
        "MAX CLUSTER VERSION",
    ]);
    for member in &cluster.job_manager_infos {
        let role = match (member.voter, member.address == cluster.leader) {
            (_, true) => "leader",
            (true, false) => "voter",
            (false, false) => "learner",
        };
        let state = if member.active { "up" } else { "silent" };
        let version = reported(&member.version);
        let supported = reported(&member.max_cluster_version);
        if command.format == OutputFormat::Json {
            let line = json!({
                "id": member.id, "address": member.address, "role": role, "state": state,
                "version": version, "max_cluster_version": supported,
                "cluster_version": cluster_version,
            });
            writeln!(stdout(), "{line}")?;
        }
        table.add_row([
            member.id.to_string(),
            member.address.clone(),
            role.to_owned(),
            state.to_owned(),
            cell(version),
            cell(supported),
        ]);
    }
    if command.format == OutputFormat::Text {
        writeln!(stdout(), "{table}\ncluster version: {cluster_version}")?;
    }
    Ok(())
}

pub async fn list_task_managers(config: &Config, command: ClusterCommand) -> anyhow::Result<()> {
    let cluster = describe(config, &command.jobmanager).await?;
    let mut table = table(&[
        "ID",
        "ADDRESS",
        "SLOTS",
        "FREE",
        "STATE",
        "VERSION",
        "MAX JOB GRAPH VERSION",
        "POOL",
        "INSTANCE",
        "PROFILE",
    ]);
    for member in &cluster.task_managers {
        let state = if member.draining { "draining" } else { "up" };
        let version = reported(&member.version);
        let supported = member.max_job_graph_version;
        if command.format == OutputFormat::Json {
            let line = json!({
                "id": member.task_manager_id, "address": member.address, "slots": member.slots,
                "free_slots": member.free_slots, "state": state, "version": version,
                "max_job_graph_version": supported, "pool": reported(&member.pool),
                "instance": reported(&member.instance), "profile": reported(&member.profile),
            });
            writeln!(stdout(), "{line}")?;
        }
        table.add_row([
            member.task_manager_id.clone(),
            member.address.clone(),
            member.slots.to_string(),
            member.free_slots.to_string(),
            state.to_owned(),
            cell(version),
            supported.to_string(),
            cell(reported(&member.pool)),
            cell(reported(&member.instance)),
            cell(reported(&member.profile)),
        ]);
    }
    if command.format == OutputFormat::Text {
        writeln!(stdout(), "{table}")?;
    }
    Ok(())
}

/// `None` for a protobuf field that the sender did not set.
fn reported<T: Default + PartialEq>(value: &T) -> Option<&T> {
    (*value != T::default()).then_some(value)
}

fn cell(value: Option<&impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), ToString::to_string)
}
