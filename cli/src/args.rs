//! The arguments that commands of several groups share. Doc comments in this file are the `--help` texts.

mod program;
mod properties;
pub mod settings;

use std::fmt::Display;
use std::ops::Deref;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::ValueHint::FilePath;
use clap::builder::RangedI64ValueParser;
use clap::{Args, ValueEnum};
use weir_application::spec::Environment;
use weir_common::units::parse_duration_ms;
use weir_proto::v1;

use crate::output::terminal::print;
pub use program::{PlanProgramArgs, ProgramArgs};
pub use properties::{check_used, set_property};

/// The version with the commit that `build.rs` found.
pub const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    " (",
    env!("WEIR_BUILD_COMMIT"),
    env!("WEIR_BUILD_KIND"),
    ")"
);

pub const JOB_MANAGER_VARIABLE: &str = "WEIR_JOBMANAGER_ADDRESS";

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

/// Splits the KEY=VALUE arguments of a flag.
pub fn key_values(flag: &str, items: &[String]) -> anyhow::Result<Vec<(String, String)>> {
    let split = |item: &String| {
        let pair = item.split_once('=');
        let (key, value) = pair.with_context(|| format!("{flag} {item}: expected KEY=VALUE"))?;
        Ok((key.trim().to_owned(), value.trim().to_owned()))
    };
    items.iter().map(split).collect()
}

pub fn parallelism() -> RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..=i64::from(weir_common::limits::PARALLELISM_MAX))
}

#[derive(Debug, Clone, Default, Args)]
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
    #[command(flatten)]
    pub environment: EnvironmentArg,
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

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum ResultMode {
    /// The resulting rows, updated in place on a terminal.
    #[default]
    Table,
    /// Every change with its row kind: +I, -U, +U or -D.
    Changelog,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum RowFormat {
    /// A table.
    #[default]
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

impl OutputFormat {
    /// Writes a result to standard output, in this one of its two forms.
    pub fn print(self, text: impl Display, json: impl Display) -> anyhow::Result<()> {
        match self {
            Self::Text => print(text),
            Self::Json => print(json),
        }
    }

    /// Likewise for a list, which has one line of JSON for each item.
    pub fn print_each(
        self,
        text: impl Display,
        objects: impl IntoIterator<Item = serde_json::Value>,
    ) -> anyhow::Result<()> {
        match self {
            Self::Text => print(text),
            Self::Json => objects.into_iter().try_for_each(print),
        }
    }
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
pub struct JobManagers {
    /// Comma-separated job managers. Default: WEIR_JOBMANAGER_ADDRESS, the configuration or 127.0.0.1:6123.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub jobmanager: Vec<String>,
    #[arg(skip = addresses(&std::env::var(JOB_MANAGER_VARIABLE).unwrap_or_default()))]
    default: Vec<String>,
}

impl JobManagers {
    /// An environment's job managers take precedence over the variable, but not over the flag.
    pub fn in_environment(&self, environment: Option<&Environment>) -> Vec<String> {
        let listed = environment.and_then(|environment| environment.jobmanager.as_deref());
        let listed = listed.filter(|_| self.jobmanager.is_empty());
        listed.map_or_else(|| self.to_vec(), addresses)
    }
}

fn addresses(list: &str) -> Vec<String> {
    let all = list.split_terminator(',');
    all.map(|address| address.trim().to_owned()).collect()
}

impl Deref for JobManagers {
    type Target = [String];

    fn deref(&self) -> &[String] {
        if self.jobmanager.is_empty() {
            &self.default
        } else {
            &self.jobmanager
        }
    }
}

#[derive(Debug, Clone, Default, Args)]
pub struct EnvironmentArg {
    /// Environment of the project, as weir-project.yaml names it.
    #[arg(long, value_name = "NAME", global = true)]
    pub env: Option<String>,
}

#[derive(Debug, Clone, Args)]
pub struct ClusterCommand {
    #[command(flatten)]
    pub jobmanager: JobManagers,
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
    /// With --local: run it as an application of its project, in this environment.
    #[arg(long, value_name = "NAME", requires = "local")]
    pub env: Option<String>,
    /// Restore state from this savepoint or checkpoint (path or URL). A program also takes Flink's savepoints.
    #[arg(long, value_name = "PATH", value_hint = FilePath)]
    pub from_savepoint: Option<String>,
    /// Drop saved state that matches no operator, instead of failing.
    #[arg(long)]
    pub allow_non_restored_state: bool,
    /// Restore the savepoint of a stop with --drain, although its windows can be emitted again.
    #[arg(long)]
    pub allow_repeated_output: bool,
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

/// For a request, in which 0 means the default.
pub fn millis(duration: Option<Duration>) -> u64 {
    duration.map_or(0, |duration| duration.as_millis().max(1) as u64)
}

/// A number without a unit means seconds.
pub fn duration(text: &str) -> anyhow::Result<Duration> {
    let seconds = text.parse::<u32>().map(|it| u64::from(it) * 1000);
    let millis = seconds.or_else(|_| parse_duration_ms(text));
    let millis = millis.map_err(|expected| anyhow::anyhow!("expected {expected}"))?;
    Ok(Duration::from_millis(millis))
}
