//! `weir cluster` and `weir serve`: the server processes, and their administration.

mod args;
mod backend;
mod gateway;
mod members;
mod operator;
mod provisioned;
mod roles;
pub mod serve;
mod shared_host;
pub mod worker;

use weir_common::config::Config;

use crate::process::Interrupts;
pub use args::ClusterAction;
use args::TaskManagerAction;

pub async fn run(config: Config, action: ClusterAction) -> anyhow::Result<()> {
    match action {
        ClusterAction::Jobmanager(command) => match command.change {
            None => roles::job_manager(config, None, "", Interrupts::catch()?).await,
            Some(change) => members::run(&config, change).await,
        },
        ClusterAction::Taskmanager(command) => match command.action {
            None => roles::task_manager(config).await,
            Some(TaskManagerAction::List(cluster)) => {
                members::list_task_managers(&config, cluster).await
            }
        },
        ClusterAction::Operator(args) => operator::run(config, args).await,
        ClusterAction::Recover(args) => crate::app::recover(&config, args).await,
    }
}
