//! The arguments of `weir cluster`. Doc comments in this file are the `--help` texts.

use std::net::SocketAddr;

use clap::{Args, Subcommand};

use super::operator::OperatorArgs;
use crate::app::RecoverArgs;
use crate::args::ClusterCommand;

#[derive(Debug, Subcommand)]
pub enum ClusterAction {
    /// Start a job manager, or list, add and remove job managers.
    Jobmanager(JobManagerCommand),
    /// Start a task manager, or list task managers.
    Taskmanager(TaskManagerCommand),
    /// Start the Kubernetes operator.
    Operator(OperatorArgs),
    /// Take over the applications and the catalog of a lost cluster from the storage.
    Recover(RecoverArgs),
}

#[derive(Debug, Clone, Args)]
pub struct JobManagerCommand {
    /// Address for the dashboard and the HTTP APIs [default: gateway.bind, or a loopback port].
    #[arg(long, value_name = "HOST:PORT", value_parser = super::serve::addresses::parse)]
    pub http: Option<SocketAddr>,
    #[command(subcommand)]
    pub change: Option<MembersCommand>,
}

#[derive(Debug, Clone, Subcommand)]
pub enum MembersCommand {
    /// Add a running job manager with an empty data directory, and wait until it is a voter.
    Add {
        /// ID and address of the new job manager.
        #[arg(value_name = "ID=HOST:PORT", value_parser = new_member)]
        member: (u64, String),
        #[command(flatten)]
        cluster: ClusterCommand,
    },
    /// Remove a job manager from the cluster.
    Remove {
        /// ID of the job manager, as shown by `weir cluster jobmanager list`.
        id: u64,
        #[command(flatten)]
        cluster: ClusterCommand,
    },
    /// Make this stopped job manager the only voter, after the data of most job managers was lost.
    RebuildQuorum,
    /// List the job managers with their roles and versions.
    List(ClusterCommand),
}

fn new_member(text: &str) -> Result<(u64, String), String> {
    let expected = || "expected ID=HOST:PORT, for example 4=10.0.0.4:6123".to_owned();
    let (id, address) = text.split_once('=').ok_or_else(expected)?;
    let id = id.trim().parse().map_err(|_| expected())?;
    let (_, port) = address.rsplit_once(':').ok_or_else(expected)?;
    port.parse::<u16>().map_err(|_| expected())?;
    Ok((id, address.trim().to_owned()))
}

#[derive(Debug, Clone, Args)]
pub struct TaskManagerCommand {
    #[command(subcommand)]
    pub action: Option<TaskManagerAction>,
}

#[derive(Debug, Clone, Subcommand)]
pub enum TaskManagerAction {
    /// List the registered task managers with their slots and versions.
    List(ClusterCommand),
}
