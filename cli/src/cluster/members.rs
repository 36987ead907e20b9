//! Cluster membership: `weir cluster jobmanager add | remove | list` and `weir cluster taskmanager list`.

use comfy_table::Table;
use serde_json::{Value, json};
use weir_application::spec::nonzero;
use weir_common::config::Config;
use weir_common::problem::Problem;
use weir_proto::v1;

use crate::args::ClusterCommand;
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
        }
        MembersCommand::Remove { id, cluster } => {
            let client = connect(config, &cluster.jobmanager)?;
            let request = v1::RemoveJobManagerRequest { id };
            let removed = client.client.jobs().remove_job_manager(request).await;
            removed.map_err(Problem::from)?;
            notice(&format!("Removed job manager {id}."));
        }
        MembersCommand::RebuildQuorum => {
            let state = weir_jobmanager::rebuild_quorum(config)?;
            notice(&format!(
                "Job manager {} is now the only voter (applications: {}). Start it, then start the others with empty data directories.",
                config.jobmanager.id,
                state.applications().count()
            ));
        }
        MembersCommand::List(cluster) => list_job_managers(config, cluster).await?,
    }
    Ok(())
}

async fn list_job_managers(config: &Config, command: ClusterCommand) -> anyhow::Result<()> {
    let cluster = connect(config, &command.jobmanager)?.describe().await?;
    let cluster_version = cluster.cluster_version;
    let mut objects = Vec::new();
    for member in &cluster.job_manager_infos {
        let role = match (member.voter, member.address == cluster.leader) {
            (_, true) => "leader",
            (true, false) => "voter",
            (false, false) => "learner",
        };
        let state = if member.active { "up" } else { "silent" };
        objects.push(json!({
            "id": member.id, "address": member.address, "role": role, "state": state,
            "version": nonzero(&*member.version), "cluster_version": cluster_version,
            "max_cluster_version": nonzero(member.max_cluster_version),
        }));
    }
    let table = table_of(
        &objects,
        "id address role state version max_cluster_version",
    );
    let text = format!("{table}\ncluster version: {cluster_version}");
    command.format.print_each(text, objects)
}

pub async fn list_task_managers(config: &Config, command: ClusterCommand) -> anyhow::Result<()> {
    let cluster = connect(config, &command.jobmanager)?.describe().await?;
    let objects = Vec::from_iter(cluster.task_managers.iter().map(|member| {
        let state = if member.draining { "draining" } else { "up" };
        json!({
            "id": member.task_manager_id, "address": member.address, "slots": member.slots,
            "free_slots": member.free_slots, "state": state, "version": nonzero(&*member.version),
            "max_job_graph_version": member.max_job_graph_version, "pool": nonzero(&*member.pool),
            "instance": nonzero(&*member.instance), "profile": nonzero(&*member.profile),
        })
    }));
    let keys =
        "id address slots free_slots state version max_job_graph_version pool instance profile";
    command.format.print_each(table_of(&objects, keys), objects)
}

/// With a column for each of the keys, which are separated by spaces.
fn table_of(objects: &[Value], keys: &str) -> Table {
    let title = |key: &str| {
        key.trim_end_matches("_slots")
            .replace('_', " ")
            .to_uppercase()
    };
    let mut table = table(&[]);
    table.set_header(keys.split(' ').map(title));
    for object in objects {
        table.add_row(keys.split(' ').map(|key| match &object[key] {
            Value::Null => "-".to_owned(),
            Value::String(text) => text.clone(),
            number => number.to_string(),
        }));
    }
    table
}
