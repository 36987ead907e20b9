//! The top-level commands, and the configuration that each one loads. Doc comments in this file are the `--help` texts.

pub mod completions;
mod help;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod names;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use weir_common::config::Config;
use weir_sql::SessionOptions;

use crate::app::{AppCommand, ProjectCommand, TestArgs};
use crate::args::{EnvironmentArg, PlanProgramArgs, Shared, SqlCommand, VERSION, key_values};
use crate::cluster::ClusterAction;
use crate::cluster::serve::{self, ServeArgs};
use crate::code::flink::FlinkCommand;
use crate::develop::infer::InferArgs;
use crate::develop::session::SessionArgs;
use crate::develop::studio::StudioArgs;
use crate::job::JobAction;
use completions::Shell;

/// Weir runs Flink applications (SQL, jars and PyFlink), locally or on a cluster.
#[derive(Debug, Parser)]
#[command(name = "weir", version = VERSION, propagate_version = true)]
pub struct Cli {
    #[command(flatten)]
    pub shared: Shared,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the whole service on this machine.
    Serve(ServeArgs),
    /// Deploy and manage applications.
    App {
        #[command(flatten)]
        environment: EnvironmentArg,
        #[command(subcommand)]
        command: AppCommand,
    },
    /// Plan and deploy all applications of a directory, with shared definitions and environments.
    #[command(subcommand)]
    Project(ProjectCommand),
    /// Test SQL applications with given and expected rows. Needs no service.
    Test(TestArgs),
    /// Run SQL from a script or an interactive prompt.
    Sql(SqlCommand),
    /// Sample files, a Kafka topic or a Kinesis stream, and print a CREATE TABLE statement.
    Infer(InferArgs),
    /// Start JupyterLab, connected to a service.
    Studio(StudioArgs),
    /// Install and list the runtime libraries for Flink programs.
    #[command(subcommand)]
    Flink(FlinkCommand),
    /// Run and manage plain jobs, which have no versions, autoscaling or backups.
    #[command(subcommand)]
    Job(JobAction),
    /// Start and administer job managers and task managers, or recover a lost cluster.
    #[command(subcommand)]
    Cluster(ClusterAction),
    /// Print a shell completion script.
    Completions {
        /// Shell to generate completions for.
        shell: Shell,
    },
    /// Run the operators of one Flink program for a task manager.
    #[command(hide = true)]
    Worker {
        /// Only for process listings.
        job: Option<String>,
    },
    /// Write the graph of a Flink program's job.
    #[command(hide = true)]
    PlanProgram(PlanProgramArgs),
    /// Serve the SQL session of the Python client.
    #[command(hide = true)]
    Session(SessionArgs),
}

impl Command {
    fn starts_task_manager(&self) -> bool {
        matches!(self, Self::Cluster(ClusterAction::Taskmanager(role)) if role.action.is_none())
    }

    /// Whether this process plans or runs jobs itself.
    fn uses_job_defaults(&self) -> bool {
        match self {
            Self::Sql(_) | Self::Session(_) | Self::Test(_) | Self::Job(JobAction::Plan(_)) => true,
            Self::App { command, .. } => matches!(command, AppCommand::Preview(_)),
            Self::Job(JobAction::Run(command)) => command.local,
            Self::Cluster(ClusterAction::Jobmanager(role)) => role.change.is_none(),
            _ => self.starts_task_manager(),
        }
    }

    /// Whether the engine runs in this process while a prompt or a result is on the screen.
    pub fn shows_results(&self) -> bool {
        match self {
            Self::Job(JobAction::Run(command)) => {
                command.local || crate::code::program::kind_of(&command.file).is_some()
            }
            Self::App { command, .. } => matches!(command, AppCommand::Preview(_)),
            Self::Infer(_) | Self::Test(_) | Self::Sql(_) | Self::Session(_) => true,
            _ => false,
        }
    }
}

impl Cli {
    /// Exits after the help, or if the arguments are invalid.
    pub fn from_arguments() -> Self {
        // Only a message needs the groups and examples, which take time to render.
        let matches = Self::command()
            .try_get_matches()
            .or_else(|_| help::command().try_get_matches());
        let cli = matches.and_then(|mut matches| Self::from_arg_matches_mut(&mut matches));
        cli.unwrap_or_else(|error| help::with_group_hint(error, std::env::args_os()).exit())
    }

    pub fn load_config(&self) -> anyhow::Result<Config> {
        if self.command.starts_task_manager()
            && let Some(config) = weir_provisioner::process::inherited_config()?
        {
            return Ok(config);
        }
        let check = |key: &str, value: &str| SessionOptions::default().set(key, value);
        let flags = key_values("--conf", &self.shared.overrides)?;
        let file = self.shared.config.as_deref();
        // A mistake in `job_defaults` must not keep anyone from listing or stopping jobs.
        let mut config = match &self.command {
            Command::Serve(_) => serve::defaults().overridden(file, &flags, check)?,
            command if command.uses_job_defaults() => Config::load_checked(file, &flags, check)?,
            _ => Config::load(file, &flags)?,
        };
        if let Command::Cluster(ClusterAction::Jobmanager(command)) = &self.command {
            anyhow::ensure!(
                command.http.is_none() || command.change.is_none(),
                "--http applies only when starting a job manager"
            );
            config.gateway.bind = command.http.or(config.gateway.bind);
        }
        if let Some(filter) = &self.shared.log {
            config.log.filter.clone_from(filter);
        }
        Ok(config)
    }
}
