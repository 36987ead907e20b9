//! `weir app`: deploys, inspects and controls applications.

mod api;
mod args;
mod backfill;
mod control;
mod dead_letters;
mod definition;
mod deploy;
mod diff;
mod inspect;
mod local;
mod notebook;
mod program;
mod progress;
mod recover;
mod repair;
mod rollback;
mod snapshots;
mod state;
mod text;
mod wait;

use weir_common::config::Config;

use crate::client::inspect::Subject;
pub use args::AppCommand;
pub use definition::is_application_file;
pub use local::run::{local_settings, run as run_locally};
pub use local::test::{TestArgs, run as run_tests};
pub use recover::{RecoverArgs, recover};

pub async fn run(config: &Config, command: AppCommand) -> anyhow::Result<()> {
    match command {
        AppCommand::Deploy(args) => deploy::run(config, *args).await,
        AppCommand::Diff(args) => diff::run(config, *args).await,
        AppCommand::Preview(args) => local::preview::run(config, args).await,
        AppCommand::CancelBackfill(args) => backfill::cancel(config, args).await,
        AppCommand::Import(args) => notebook::import(config, args),
        AppCommand::List(args) => inspect::list(config, args).await,
        AppCommand::Status(args) => inspect::status(config, args).await,
        AppCommand::Logs(args) => inspect::logs(config, args).await,
        AppCommand::Sample { application, args } => {
            Subject::application(config, application)?
                .sample(args)
                .await
        }
        AppCommand::Stacks(args) => Subject::application(config, args)?.stacks().await,
        AppCommand::State(args) => state::run(config, args).await,
        AppCommand::DeadLetters(args) => dead_letters::run(config, args).await,
        AppCommand::History(args) => inspect::history(config, args).await,
        AppCommand::Show(args) => inspect::show(config, args).await,
        AppCommand::Start(args) => control::start(config, args).await,
        AppCommand::Stop(args) => control::stop(config, args).await,
        AppCommand::Snapshot(args) => control::snapshot(config, args).await,
        AppCommand::Snapshots(args) => inspect::snapshots(config, args).await,
        AppCommand::DeleteSnapshot(args) => snapshots::delete(config, args).await,
        AppCommand::StandaloneSnapshots(args) => snapshots::list_standalone(config, args).await,
        AppCommand::ExportSnapshot(args) => snapshots::export(config, args).await,
        AppCommand::Rescale(args) => control::rescale(config, args).await,
        AppCommand::Tag(args) => control::tag(config, args).await,
        AppCommand::Rollback(args) => rollback::run(config, args).await,
        AppCommand::ResetEventTime(args) => repair::reset_event_time(config, args).await,
        AppCommand::SkipRecord(args) => repair::skip_record(config, args).await,
        AppCommand::Delete(args) => control::delete(config, args).await,
    }
}
