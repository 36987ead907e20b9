//! The arguments of `weir job`. Doc comments in this file are the `--help` texts.

use std::path::PathBuf;

use clap::ValueHint::FilePath;
use clap::{Args, Subcommand, ValueEnum};

use crate::args::{ClusterCommand, JobCommand, OutputFormat, RunCommand, parallelism};
use crate::client::inspect::SampleArgs;

#[derive(Debug, Clone, Subcommand)]
pub enum JobAction {
    /// Run a SQL script, a Flink jar or a PyFlink program, on a cluster or locally.
    Run(Box<RunCommand>),
    /// List the jobs of a cluster.
    List(ClusterCommand),
    /// Show a job's operators, subtasks, checkpoints and last failure.
    Status(JobCommand),
    /// Show the next rows that an operator emits or a sink receives.
    Sample {
        #[command(flatten)]
        job: JobCommand,
        #[command(flatten)]
        args: SampleArgs,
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
    #[command(subcommand)]
    State(StateAction),
    /// Check whether a script can restore the state in a savepoint.
    Plan(PlanCommand),
}

#[derive(Debug, Clone, Args)]
pub struct SavepointCommand {
    #[command(flatten)]
    pub job: JobCommand,
    /// Parent directory of the savepoint. Default: 'execution.checkpointing.savepoint-dir'.
    pub directory: Option<String>,
}

#[derive(Debug, Clone, Args)]
pub struct RescaleCommand {
    #[command(flatten)]
    pub job: JobCommand,
    /// Rescale only this operator, as shown by `weir job status`. It keeps its parallelism when the
    /// whole job is rescaled later. Can be repeated.
    #[arg(long = "operator", value_name = "NAME_OR_UID")]
    pub operators: Vec<String>,
    /// New parallelism.
    #[arg(long, value_name = "N", value_parser = parallelism())]
    pub parallelism: u32,
}

#[derive(Debug, Clone, Args)]
pub struct StopCommand {
    #[command(flatten)]
    pub job: JobCommand,
    /// Parent directory of the savepoint. Default: 'execution.checkpointing.savepoint-dir'.
    #[arg(long, value_name = "DIR", value_hint = FilePath)]
    pub savepoint: Option<String>,
    /// Fire all open windows and event-time timers first. Use it to end a job permanently.
    #[arg(long)]
    pub drain: bool,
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
