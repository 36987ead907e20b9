//! The arguments of `weir app`. Doc comments in this file are the `--help` texts.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::ValueHint::FilePath;
use clap::{Args, Subcommand, ValueEnum};
use weir_client::{BackfillStartError, backfill_from};
use weir_common::clock::Clock;
use weir_proto::v1;
use weir_proto::v1::restore::Kind;

use crate::args::{ClusterCommand, ProgramArgs, duration, parallelism};
use crate::client::jobs::absolute;
use crate::project::Project;

#[derive(Debug, Clone, Subcommand)]
pub enum AppCommand {
    /// Create or update an application, start it and wait until it runs.
    Deploy(Box<DeployArgs>),
    /// Show how a deployment would change the code and the rows of each sink. Writes nothing.
    Diff(Box<super::diff::DiffArgs>),
    /// Show what each sink would receive. Writes nothing and needs no service.
    Preview(super::local::preview::PreviewArgs),
    /// Cancel the backfill in progress. The current version keeps running.
    CancelBackfill(NameArgs),
    /// Convert a Zeppelin note of MSF Studio (.zpln) to a Jupyter notebook.
    Import(ImportArgs),
    /// List the applications with their status and health.
    List(ClusterCommand),
    /// Show an application's status, health, checkpoints and snapshots.
    Status(NameArgs),
    /// Print an application's log, including the rows of print sinks.
    Logs(Named<LogsArgs>),
    /// Show the next rows that an operator emits or a sink receives.
    Sample(Named<crate::client::inspect::SampleArgs>),
    /// Show the stacks of an application's JVM and Python workers.
    Stacks(NameArgs),
    /// List the tables of an application's state, or query them with SQL.
    State(Named<super::state::StateArgs>),
    /// Count the records in an application's dead-letter table by reason, and show the latest.
    DeadLetters(Named<super::dead_letters::DeadLettersArgs>),
    /// List an application's versions and operations.
    History(NameArgs),
    /// Print the code of a version.
    #[command(disable_version_flag = true)]
    Show(Named<ShowArgs>),
    /// Start an application, by default from its latest state.
    Start(Named<StartArgs>),
    /// Take a snapshot and stop an application.
    Stop(Named<StopArgs>),
    /// Take a snapshot of a running application and print its name.
    Snapshot(Named<SnapshotArgs>),
    /// List an application's snapshots.
    Snapshots(NameArgs),
    /// Delete one snapshot.
    DeleteSnapshot(Named<DeleteSnapshotArgs>),
    /// List the standalone snapshots of all applications, including deleted ones.
    StandaloneSnapshots(ClusterCommand),
    /// Copy a snapshot to a savepoint in another location, and print its path.
    ExportSnapshot(Named<ExportSnapshotArgs>),
    /// Change only the parallelism, as a new version.
    Rescale(Named<RescaleArgs>),
    /// Set or remove tags, and print the application's tags.
    Tag(Named<TagArgs>),
    /// Return to an earlier version.
    Rollback(Named<RollbackArgs>),
    /// Move event time back after a future timestamp, keeping all other state.
    ResetEventTime(Named<super::repair::ResetEventTimeArgs>),
    /// Leave out one record of a source, keeping the state.
    SkipRecord(Named<super::repair::SkipRecordArgs>),
    /// Stop an application and delete it with its state and snapshots.
    Delete(Named<DeleteArgs>),
}

#[derive(Debug, Clone, Args)]
pub struct NameArgs {
    /// Name of the application.
    pub name: String,
    #[command(flatten)]
    pub cluster: ClusterCommand,
}

#[derive(Debug, Clone, Args)]
pub struct Named<T: Args> {
    #[command(flatten)]
    pub target: NameArgs,
    #[command(flatten)]
    pub args: T,
}

#[derive(Debug, Clone, Args)]
pub struct WaitArgs {
    /// Return as soon as the operation has been accepted.
    #[arg(long)]
    pub no_wait: bool,
    /// Stop waiting and fail after this time, such as 5min. The operation continues.
    #[arg(long, value_name = "DURATION", value_parser = duration, conflicts_with = "no_wait")]
    pub timeout: Option<Duration>,
}

#[derive(Debug, Clone, Args)]
pub struct RestoreArgs {
    /// Restore this snapshot of the application instead of its latest state.
    #[arg(long, value_name = "SNAPSHOT", group = "state")]
    pub from_snapshot: Option<String>,
    /// Restore a standalone snapshot of any application.
    #[arg(long, value_name = "SNAPSHOT", group = "state")]
    pub from_standalone_snapshot: Option<String>,
    /// Restore a savepoint or checkpoint of another job, or a savepoint of Flink (path or URL).
    #[arg(long, value_name = "PATH", value_hint = FilePath, group = "state")]
    pub from_savepoint: Option<String>,
    /// Start with empty state. Sources begin at their configured start position.
    #[arg(long, group = "state")]
    pub no_state: bool,
    /// Drop saved state that matches no operator, instead of failing.
    #[arg(long)]
    pub allow_non_restored_state: bool,
    /// Continue after a stop with --drain, although its windows can be emitted again.
    #[arg(long)]
    pub allow_repeated_output: bool,
    /// Start a Flink program with the plan from the last run of its main(), instead of running it
    /// again.
    #[arg(long)]
    pub stored_plan: bool,
}

impl RestoreArgs {
    pub fn to_proto(&self) -> anyhow::Result<v1::Restore> {
        let (kind, source) = match (&self.from_snapshot, &self.from_savepoint) {
            (Some(name), _) => (Kind::Snapshot, name.clone()),
            (_, Some(path)) => {
                // An unset shell variable must not mean the working directory.
                anyhow::ensure!(!path.is_empty(), "--from-savepoint is empty");
                (Kind::Savepoint, absolute(Some(path.as_str()))?)
            }
            _ if self.no_state => (Kind::None, String::new()),
            _ => match &self.from_standalone_snapshot {
                Some(name) => (Kind::StandaloneSnapshot, name.clone()),
                None => (Kind::Unspecified, String::new()),
            },
        };
        Ok(v1::Restore {
            kind: kind.into(),
            source,
            allow_non_restored_state: self.allow_non_restored_state,
            allow_repeated_output: self.allow_repeated_output,
            stored_plan: self.stored_plan,
            ..Default::default()
        })
    }
}

#[derive(Debug, Clone, Args)]
pub struct BackfillArgs {
    /// Rebuild the state by replaying the input while the current version keeps running, then
    /// switch and correct the keyed sinks.
    #[arg(long, conflicts_with = "state")]
    backfill: bool,
    /// Backfill even if the result cannot be exact. Replays from the oldest retained record, or
    /// from a time such as 2026-03-01T08:00:00Z, 2026-03-01 (UTC) or 3d (ago).
    #[arg(long, value_name = "oldest|TIME", value_parser = backfill_start, conflicts_with = "state")]
    backfill_from: Option<v1::Backfill>,
}

fn backfill_start(text: &str) -> Result<v1::Backfill, BackfillStartError> {
    backfill_from(text, Clock::System.now_ms())
}

impl BackfillArgs {
    pub fn to_proto(&self) -> Option<v1::Backfill> {
        let exact = self.backfill.then(v1::Backfill::default);
        self.backfill_from.or(exact)
    }
}

#[derive(Debug, Clone, Args)]
pub struct DeployArgs {
    /// Application file (YAML), SQL script, notebook (.ipynb, .zpln) or Flink program (.jar, .zip,
    /// .py). Anything but an application file replaces only the code of an existing application.
    #[arg(value_hint = FilePath)]
    pub file: PathBuf,
    /// Run a notebook's cells, and deploy the statements that they issue. Queries and shell commands
    /// do not run.
    #[arg(long)]
    pub execute: bool,
    /// Check the new version and its connections, and print its effect on state, but change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Fail unless every connection check passes, also for a topic or directory that may appear later.
    #[arg(long)]
    pub require_connections: bool,
    /// Deploy without connecting to the tables first.
    #[arg(long, conflicts_with = "require_connections")]
    pub skip_connection_checks: bool,
    /// Store the version, but do not start an application that is not running.
    #[arg(long)]
    pub no_start: bool,
    #[command(flatten)]
    pub wait: WaitArgs,
    #[command(flatten)]
    pub cluster: ClusterCommand,
    #[command(flatten, next_help_heading = "Overrides of the application file")]
    pub overrides: Overrides,
    #[command(flatten, next_help_heading = "State")]
    pub replay: BackfillArgs,
    #[command(flatten)]
    pub restore: RestoreArgs,
}

#[derive(Debug, Clone, Args)]
pub struct ImportArgs {
    /// Zeppelin note (.zpln or note.json).
    #[arg(value_hint = FilePath)]
    pub note: PathBuf,
    /// The notebook to write. Default: the note's path with the extension .ipynb.
    #[arg(short, long, value_name = "FILE", value_hint = FilePath)]
    pub output: Option<PathBuf>,
    /// Overwrite the notebook if it exists.
    #[arg(long)]
    pub force: bool,
}

#[derive(Debug, Clone, Default, Args)]
pub struct Overrides {
    /// Name of the application. Default: the field 'name', or the code's file name.
    #[arg(long)]
    pub name: Option<String>,
    /// Override the field 'profile'.
    #[arg(long, value_name = "NAME")]
    pub profile: Option<String>,
    /// Override the field 'memory'.
    #[arg(long, value_name = "SIZE")]
    pub memory: Option<String>,
    /// Override the field 'jvm_options'.
    #[arg(long, value_name = "OPTIONS", allow_hyphen_values = true)]
    pub jvm_options: Option<String>,
    /// Override the field 'log_level'.
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<String>,
    /// Override the field 'parallelism'.
    #[arg(long, value_name = "N", value_parser = parallelism())]
    pub parallelism: Option<u32>,
    /// Override a job setting, for example table.exec.state.ttl=1d. Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Override a runtime property, for example input.topic=orders. Can be repeated.
    #[arg(long, value_name = "GROUP.KEY=VALUE")]
    pub property: Vec<String>,
    #[command(flatten)]
    pub program: ProgramArgs,
    /// Its defaults and its environment apply before the flags.
    #[arg(skip)]
    pub project: Option<Arc<Project>>,
}

#[derive(Debug, Clone, Args)]
pub struct LogsArgs {
    /// Keep printing new lines until Ctrl-C.
    #[arg(short, long)]
    pub follow: bool,
    /// Begin with the last N lines. Default: all that are kept.
    #[arg(short = 'n', long, value_name = "N")]
    pub tail: Option<u32>,
}

#[derive(Debug, Clone, Args)]
pub struct ShowArgs {
    /// The version. Default: the current one.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub version: Option<u64>,
}

#[derive(Debug, Clone, Args)]
pub struct StartArgs {
    #[command(flatten)]
    pub restore: RestoreArgs,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[derive(Debug, Clone, Args)]
pub struct StopArgs {
    /// Take no snapshot, and cancel the operation in progress. The latest checkpoint is kept.
    #[arg(long)]
    pub force: bool,
    /// Fire all open windows and event-time timers first. Use it to end a job permanently.
    #[arg(long, conflicts_with = "force")]
    pub drain: bool,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[derive(Debug, Clone, Args)]
pub struct SnapshotArgs {
    /// Name of the new snapshot. Default: generated.
    pub snapshot: Option<String>,
    /// Let the snapshot outlive the application, and let other applications start from it.
    #[arg(long)]
    pub standalone: bool,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[derive(Debug, Clone, Args)]
pub struct DeleteSnapshotArgs {
    /// Name of the snapshot.
    pub snapshot: String,
    /// Do not ask for confirmation on a terminal.
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[derive(Debug, Clone, Args)]
pub struct ExportSnapshotArgs {
    /// Name of the snapshot.
    pub snapshot: String,
    /// An s3:// URL or a directory of the job manager, in which the savepoint is created.
    #[arg(required_unless_present = "kind")]
    pub destination: Option<String>,
    /// The format of the savepoint. Default: weir.
    #[arg(long = "type", value_name = "TYPE")]
    pub kind: Option<SavepointType>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SavepointType {
    /// For Weir only.
    Weir,
    /// For Flink and Weir. For native SQL, print the sources' positions as Flink's options instead.
    Canonical,
}

#[derive(Debug, Clone, Args)]
pub struct RescaleArgs {
    /// The new parallelism.
    #[arg(long, value_name = "N", value_parser = parallelism())]
    pub parallelism: u32,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[derive(Debug, Clone, Args)]
pub struct TagArgs {
    /// Tags to set.
    #[arg(value_name = "KEY=VALUE", value_parser = tag)]
    pub tags: Vec<(String, String)>,
    /// Remove this tag. Can be repeated.
    #[arg(long, value_name = "KEY")]
    pub remove: Vec<String>,
}

fn tag(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

#[derive(Debug, Clone, Args)]
pub struct RollbackArgs {
    /// Version to return to. Default: the last one with different code that worked.
    #[arg(long, value_name = "VERSION", value_parser = clap::value_parser!(u64).range(1..))]
    pub to: Option<u64>,
    /// If the current state does not fit that version, restore its last snapshot. The output
    /// written since then is repeated.
    #[arg(long, group = "state")]
    pub allow_repeated_output: bool,
    /// Start a Flink program with the plan from the last run of its main(), instead of running it
    /// again.
    #[arg(long)]
    pub stored_plan: bool,
    #[command(flatten)]
    pub replay: BackfillArgs,
    /// Check the rollback and print its effect on state, but change nothing.
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[derive(Debug, Clone, Args)]
pub struct DeleteArgs {
    /// Do not ask for confirmation on a terminal.
    #[arg(short, long)]
    pub yes: bool,
    /// Leave the files of the snapshots in storage.
    #[arg(long)]
    pub keep_snapshots: bool,
    /// Delete it even if its sinks have not committed the output of the last checkpoint.
    #[arg(long)]
    pub discard_uncommitted_output: bool,
    /// Also drop the replication slots of its PostgreSQL CDC sources. Default: ask on a terminal, unless --yes is given.
    #[arg(long, conflicts_with_all = ["keep_snapshots", "no_wait"])]
    pub drop_replication_slots: bool,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn a_savepoint_is_accepted_as_flink_prints_it() {
        let command = RestoreArgs::augment_args(clap::Command::new("deploy"));
        let matches =
            command.get_matches_from(["deploy", "--from-savepoint", "file:/dir/savepoint-1"]);
        let restore = RestoreArgs::from_arg_matches(&matches)
            .unwrap()
            .to_proto()
            .unwrap();
        assert_eq!(restore.source, "file:///dir/savepoint-1");
    }
}
