//! The command line. Doc comments in this file are the `--help` texts.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Context;
use clap::ValueHint::FilePath;
use clap::builder::RangedI64ValueParser;
use clap::{Args, Parser, Subcommand, ValueEnum};
use weir_common::config::Config;
use weir_proto::v1;
use weir_sql::SessionOptions;

use crate::app::AppCommand;
use crate::flink::FlinkCommand;
use crate::operator::OperatorArgs;
use crate::program::{PlanProgramArgs, ProgramArgs};
use crate::serve::ServeArgs;
use crate::session::SessionArgs;
use crate::studio::StudioArgs;

/// The version with the commit that `build.rs` found.
pub const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    " (",
    env!("WEIR_BUILD_COMMIT"),
    env!("WEIR_BUILD_KIND"),
    ")"
);

/// Weir runs Flink applications (SQL, jars and PyFlink), locally or on a cluster.
#[derive(Debug, Parser)]
#[command(name = "weir", version = VERSION, propagate_version = true)]
pub struct Cli {
    #[command(flatten)]
    pub shared: Shared,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Global options")]
pub struct Shared {
    /// YAML configuration file.
    #[arg(long, value_name = "FILE", value_hint = FilePath, global = true, env = "WEIR_CONFIG")]
    pub config: Option<PathBuf>,
    /// Override a configuration key, for example taskmanager.slots=4. Can be repeated.
    #[arg(long = "conf", value_name = "KEY=VALUE", global = true)]
    pub overrides: Vec<String>,
    /// Log filter, for example "debug" or "warn,weir_jobmanager=debug".
    #[arg(long, value_name = "FILTER", global = true)]
    pub log: Option<String>,
    /// Print errors as JSON, with their codes.
    #[arg(long, global = true)]
    pub json_errors: bool,
}

impl Cli {
    pub fn load_config(&self) -> anyhow::Result<Config> {
        if let Command::Taskmanager(TaskManagerCommand { action: None }) = self.command
            && let Some(config) = weir_provisioner::process::inherited_config()?
        {
            return Ok(config);
        }
        let check = |key: &str, value: &str| SessionOptions::default().set(key, value);
        let flags = key_values("--conf", &self.shared.overrides)?;
        let file = self.shared.config.as_deref();
        // A mistake in `job_defaults` must not keep anyone from listing or stopping jobs.
        let mut config = match self.command {
            Command::Serve(_) => crate::serve::defaults().overridden(file, &flags, check)?,
            Command::Sql(_)
            | Command::Run(RunCommand { local: true, .. })
            | Command::Session(_)
            | Command::Plan(_)
            | Command::Test(_)
            | Command::App(AppCommand::Preview(_))
            | Command::Jobmanager(JobManagerCommand { change: None, .. })
            | Command::Taskmanager(TaskManagerCommand { action: None }) => {
                Config::load_checked(file, &flags, check)?
            }
            _ => Config::load(file, &flags)?,
        };
        if let Command::Jobmanager(command) = &self.command {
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

/// Splits the KEY=VALUE arguments of a flag.
pub fn key_values(flag: &str, items: &[String]) -> anyhow::Result<Vec<(String, String)>> {
    let split = |item: &String| {
        let (key, value) = item
            .split_once('=')
            .with_context(|| format!("{flag} {item}: expected KEY=VALUE"))?;
        Ok((key.trim().to_owned(), value.trim().to_owned()))
    };
    items.iter().map(split).collect()
}

pub fn parallelism() -> RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..=i64::from(weir_common::limits::PARALLELISM_MAX))
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the whole service on this machine.
    Serve(ServeArgs),
    /// Deploy and manage applications.
    #[command(subcommand)]
    App(AppCommand),
    /// Test SQL applications with given and expected rows. Needs no service.
    Test(crate::app::TestArgs),
    /// Take over the applications and the catalog of a lost cluster from the storage.
    Recover(crate::app::RecoverArgs),
    /// Run SQL from a script or an interactive prompt.
    Sql(SqlCommand),
    /// Sample files, a Kafka topic or a Kinesis stream, and print a CREATE TABLE statement.
    Infer(crate::infer::InferArgs),
    /// Start JupyterLab, connected to a service.
    Studio(StudioArgs),
    /// Start a job manager, or list, add and remove job managers.
    Jobmanager(JobManagerCommand),
    /// Start a task manager, or list task managers.
    Taskmanager(TaskManagerCommand),
    /// Start the Kubernetes operator.
    Operator(OperatorArgs),
    /// Run a SQL script, a Flink jar or a PyFlink program, on a cluster or locally.
    Run(RunCommand),
    /// List the jobs of a cluster.
    List(ClusterCommand),
    /// Show a job's operators, subtasks, checkpoints and last failure.
    Status(JobCommand),
    /// Show the next rows that an operator emits or a sink receives.
    Sample {
        #[command(flatten)]
        job: JobCommand,
        #[command(flatten)]
        args: crate::inspect::SampleArgs,
    },
    /// Show the stacks of a job's JVM and Python workers.
    Stacks(JobCommand),
    /// Cancel a job without a savepoint. Deletes its checkpoints unless they are retained.
    Cancel(JobCommand),
    /// Take a savepoint of a running job and print its path.
    Savepoint(SavepointCommand),
    /// Take a savepoint, stop the job and print the savepoint's path.
    Stop(StopCommand),
    /// Change the parallelism of a running job.
    Rescale(RescaleCommand),
    /// Inspect or export the state in a savepoint or checkpoint.
    State(StateCommand),
    /// Check whether a script can restore the state in a savepoint.
    Plan(PlanCommand),
    /// Install and list the runtime libraries for Flink programs.
    #[command(subcommand)]
    Flink(FlinkCommand),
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
    /// Print a shell completion script.
    Completions {
        /// Shell to generate completions for.
        shell: Shell,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    Bash,
    Zsh,
    Fish,
}

#[derive(Debug, Clone, Args)]
pub struct JobManagerCommand {
    /// Address for the dashboard and the HTTP APIs [default: gateway.bind, or a loopback port].
    #[arg(long, value_name = "HOST:PORT", value_parser = crate::serve::addresses::parse)]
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
        /// ID of the job manager, as shown by `weir jobmanager list`.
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
    let port = address
        .rsplit_once(':')
        .map(|(_, port)| port.parse::<u16>());
    match port {
        Some(Ok(_)) => Ok((id, address.trim().to_owned())),
        _ => Err(expected()),
    }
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

#[derive(Debug, Clone, Args)]
pub struct SqlCommand {
    /// Script to run. Default: standard input, or a prompt on a terminal.
    pub file: Option<PathBuf>,
    /// Run these statements instead of a script.
    #[arg(
        short = 'e',
        long = "execute",
        value_name = "STATEMENTS",
        allow_hyphen_values = true,
        conflicts_with = "file"
    )]
    pub execute: Option<String>,
    /// Run this file first, for example to create tables. Can be repeated.
    #[arg(short = 'i', long, value_name = "FILE", value_hint = FilePath)]
    pub init: Vec<PathBuf>,
    /// How to show the result of a query.
    #[arg(long, value_enum, default_value_t = ResultMode::Table)]
    pub result: ResultMode,
    /// Output format.
    #[arg(long, value_enum, default_value_t = RowFormat::Text)]
    pub format: RowFormat,
    /// Default parallelism of jobs. SET 'parallelism.default' overrides it.
    #[arg(long, value_name = "N", value_parser = parallelism())]
    pub parallelism: Option<u32>,
    /// Apply a setting as SET does, for example "pipeline.name=orders". Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Define a runtime property, for example input.topic=orders. Can be repeated.
    #[arg(long, value_name = "GROUP.KEY=VALUE")]
    pub property: Vec<String>,
    /// Comma-separated job managers of the cluster to use. Default: an embedded cluster.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub jobmanager: Vec<String>,
    /// Flink version for a script that needs Java. Default: that of its jars, else the newest.
    #[arg(long, value_name = "VERSION")]
    pub flink: Option<String>,
    /// Hide the progress line, the summary and warnings.
    #[arg(long)]
    pub quiet: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ResultMode {
    /// The resulting rows, updated in place on a terminal.
    Table,
    /// Every change with its row kind: +I, -U, +U or -D.
    Changelog,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum RowFormat {
    /// A table.
    Text,
    /// One JSON object per row.
    Json,
    /// Comma-separated values with a header.
    Csv,
    /// One line per column, for wide rows.
    Vertical,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    Text,
    Json,
}

impl From<OutputFormat> for RowFormat {
    fn from(format: OutputFormat) -> Self {
        match format {
            OutputFormat::Text => Self::Text,
            OutputFormat::Json => Self::Json,
        }
    }
}

#[derive(Debug, Clone, Args)]
pub struct ClusterCommand {
    /// Comma-separated job managers. Default: from the configuration, else 127.0.0.1:6123.
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "WEIR_JOBMANAGER_ADDRESS",
        value_delimiter = ','
    )]
    pub jobmanager: Vec<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    pub format: OutputFormat,
}

#[derive(Debug, Clone, Args)]
pub struct RunCommand {
    /// A .jar, a PyFlink .zip or .py, or a SQL script, where each INSERT or STATEMENT SET becomes one job.
    /// With --local, also an application file.
    pub file: PathBuf,
    /// Run in this process instead of on a cluster. Implies --wait.
    #[arg(long)]
    pub local: bool,
    #[command(flatten)]
    pub cluster: ClusterCommand,
    /// Default parallelism of the jobs. The setting 'parallelism.default' and the program override it.
    #[arg(long, value_name = "N", value_parser = parallelism())]
    pub parallelism: Option<u32>,
    /// Apply a setting, as a SET at the start of a script does. Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// With --local: set a runtime property, for example input.topic=orders. Can be repeated.
    #[arg(long, value_name = "GROUP.KEY=VALUE")]
    pub property: Vec<String>,
    /// Restore state from this savepoint or checkpoint (path or URL). A program also takes Flink's savepoints.
    #[arg(long, value_name = "PATH", value_hint = FilePath)]
    pub from_savepoint: Option<String>,
    /// Drop saved state that matches no operator, instead of failing.
    #[arg(long)]
    pub allow_non_restored_state: bool,
    /// Whether the job takes ownership of the savepoint.
    #[arg(long, value_enum, requires = "from_savepoint")]
    pub claim_mode: Option<ClaimMode>,
    /// Job name. A script must define exactly one job.
    #[arg(long)]
    pub name: Option<String>,
    /// Idempotency key: repeating the same request with this ID starts no new jobs.
    #[arg(long, value_name = "ID")]
    pub request_id: Option<String>,
    /// Wait for the jobs to end, and fail unless all of them finish successfully.
    #[arg(long)]
    pub wait: bool,
    #[command(flatten)]
    pub program: ProgramArgs,
}

impl RunCommand {
    pub fn claim_mode(&self) -> v1::ClaimMode {
        match self.claim_mode {
            None => v1::ClaimMode::Unspecified,
            Some(ClaimMode::NoClaim) => v1::ClaimMode::NoClaim,
            Some(ClaimMode::Claim) => v1::ClaimMode::Claim,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ClaimMode {
    /// The job never deletes the savepoint.
    NoClaim,
    /// The job deletes the savepoint when it no longer needs it.
    Claim,
}

#[derive(Debug, Clone, Args)]
pub struct JobCommand {
    /// Job ID, unique ID prefix or job name.
    pub job: String,
    #[command(flatten)]
    pub cluster: ClusterCommand,
}

#[derive(Debug, Clone, Args)]
pub struct SavepointCommand {
    /// Job ID, unique ID prefix or job name.
    pub job: String,
    /// Parent directory of the savepoint. Default: 'execution.checkpointing.savepoint-dir'.
    pub directory: Option<String>,
    #[command(flatten)]
    pub cluster: ClusterCommand,
}

#[derive(Debug, Clone, Args)]
pub struct RescaleCommand {
    /// Job ID, unique ID prefix or job name.
    pub job: String,
    /// Rescale only this operator, as shown by `weir status`. It keeps its parallelism when the
    /// whole job is rescaled later. Can be repeated.
    #[arg(long = "operator", value_name = "NAME_OR_UID")]
    pub operators: Vec<String>,
    /// New parallelism.
    #[arg(long, value_name = "N", value_parser = parallelism())]
    pub parallelism: u32,
    #[command(flatten)]
    pub cluster: ClusterCommand,
}

#[derive(Debug, Clone, Args)]
pub struct StopCommand {
    /// Job ID, unique ID prefix or job name.
    pub job: String,
    /// Parent directory of the savepoint. Default: 'execution.checkpointing.savepoint-dir'.
    #[arg(long, value_name = "DIR", value_hint = FilePath)]
    pub savepoint: Option<String>,
    /// Fire all open windows and event-time timers first. Use it to end a job permanently.
    #[arg(long)]
    pub drain: bool,
    #[command(flatten)]
    pub cluster: ClusterCommand,
}

#[derive(Debug, Clone, Args)]
pub struct PlanCommand {
    /// SQL script.
    pub file: PathBuf,
    /// Savepoint or checkpoint to compare the script with (path or URL).
    #[arg(long, value_name = "SAVEPOINT", value_hint = FilePath)]
    pub diff: String,
    /// Accept saved state that matches no operator.
    #[arg(long)]
    pub allow_non_restored_state: bool,
    /// Apply a setting as SET does. Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Comma-separated job managers of a cluster whose shared catalog the script uses.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub jobmanager: Vec<String>,
    /// Output format. JSON has one object per operator.
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    pub format: OutputFormat,
}

#[derive(Debug, Clone, Args)]
pub struct StateCommand {
    #[command(subcommand)]
    pub action: StateAction,
}

#[derive(Debug, Clone, Subcommand)]
pub enum StateAction {
    /// List the operators and their state tables, with sizes and columns.
    Ls(StateLsCommand),
    /// Print the first rows of state tables.
    Show(StateShowCommand),
    /// Export an operator's state tables to files.
    Export(StateExportCommand),
}

#[derive(Debug, Clone, Args)]
pub struct StateLsCommand {
    /// Path or URL of a savepoint or a checkpoint (.../JOB_ID/chk-N).
    pub path: String,
    /// Read only the manifest and skip counting rows.
    #[arg(long)]
    pub no_count: bool,
    /// Output format. JSON has one object per operator.
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    pub format: OutputFormat,
}

#[derive(Debug, Clone, Args)]
pub struct StateShowCommand {
    /// Path or URL of a savepoint or a checkpoint (.../JOB_ID/chk-N).
    pub path: String,
    /// Operator ID, ID prefix or name. Default: all operators.
    #[arg(long)]
    pub operator: Option<String>,
    /// State table of the operator. Default: all tables.
    #[arg(long, requires = "operator")]
    pub table: Option<String>,
    /// Maximum number of rows per table.
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub limit: usize,
    /// Output format. JSON has one object per row.
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    pub format: OutputFormat,
}

#[derive(Debug, Clone, Args)]
pub struct StateExportCommand {
    /// Path or URL of a savepoint or a checkpoint (.../JOB_ID/chk-N).
    pub path: String,
    /// Operator ID, ID prefix or name.
    #[arg(long)]
    pub operator: String,
    /// State table of the operator. Default: all tables, one file each.
    #[arg(long)]
    pub table: Option<String>,
    /// File format: JSON Lines or Parquet.
    #[arg(long, value_enum, default_value_t = ExportFormat::Json)]
    pub format: ExportFormat,
    /// Output directory (path or URL), or a file name that ends in .json or .parquet.
    #[arg(long, value_name = "DIR|FILE", value_hint = FilePath)]
    pub output: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ExportFormat {
    Json,
    Parquet,
}
