//! `weir job`: plain jobs, which no application manages, and their savepoints.

mod args;
mod control;
mod plan;
mod run;
mod state;
mod status;

use weir_common::config::Config;

use crate::client::inspect::Subject;
pub use args::JobAction;

pub async fn run(config: Config, action: JobAction) -> anyhow::Result<()> {
    match action {
        JobAction::Run(command) => run::run(config, *command).await,
        JobAction::List(command) => control::list(&config, command).await,
        JobAction::Status(command) => status::run(&config, command).await,
        JobAction::Sample { job, args } => Subject::job(&config, job).await?.sample(args).await,
        JobAction::Stacks(job) => Subject::job(&config, job).await?.stacks().await,
        JobAction::Cancel(command) => control::cancel(&config, command).await,
        JobAction::Savepoint(command) => control::savepoint(&config, command).await,
        JobAction::Stop(command) => control::stop(&config, command).await,
        JobAction::Rescale(command) => control::rescale(&config, command).await,
        JobAction::State(command) => state::run(config, command).await,
        JobAction::Plan(command) => plan::run(config, command).await,
    }
}
