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
mod project;
mod recover;
mod repair;
mod rollback;
mod snapshots;
mod state;
mod tags;
mod text;
mod wait;

use std::path::Path;

use weir_common::config::Config;
use weir_proto::v1;

use crate::args::ClusterCommand;
use crate::project::Project;
use api::{Api, Command};
pub use args::AppCommand;
use args::{DeployArgs, NameArgs, Named};
pub use definition::is_application_file;
pub use local::run::{local_settings, run as run_locally};
pub use local::test::{TestArgs, run as run_tests};
pub use project::{HasChanges, ProjectCommand, run as run_project};
pub use recover::{RecoverArgs, recover};

pub async fn run(config: &Config, env: Option<&str>, command: AppCommand) -> anyhow::Result<()> {
    let scope = Scope {
        config,
        env,
        // Removing the project's tag is how an application is taken over.
        checks_owner: !matches!(command, AppCommand::Tag(_)),
    };
    match command {
        AppCommand::Deploy(args) => deploy::run(config, in_project(*args, env)?).await,
        AppCommand::Diff(mut args) => {
            args.deploy = in_project(args.deploy, env)?;
            diff::run(config, *args).await
        }
        AppCommand::Preview(args) => local::preview::run(config, env, args).await,
        AppCommand::CancelBackfill(target) => backfill::cancel(scope.open(target).await?).await,
        AppCommand::Import(args) => notebook::import(config, args),
        AppCommand::List(cluster) => {
            let (api, project) = scope.connect(&cluster)?;
            let is_shown = |application: &v1::ApplicationSummary| {
                project.as_ref().is_none_or(|project| {
                    (application.name).starts_with(&project.environment.full_name(""))
                        && tags::check_owner(project, application).is_ok()
                })
            };
            inspect::list(api, cluster.format, is_shown).await
        }
        AppCommand::Status(target) => inspect::status(scope.open(target).await?).await,
        AppCommand::Logs(named) => scope.run(named, inspect::logs).await,
        AppCommand::Sample(Named { target, args }) => {
            scope.open(target).await?.subject().sample(args).await
        }
        AppCommand::Stacks(target) => scope.open(target).await?.subject().stacks().await,
        AppCommand::State(Named { target, args }) => {
            state::run(config, scope.open(target).await?, args).await
        }
        AppCommand::DeadLetters(named) => scope.run(named, dead_letters::run).await,
        AppCommand::History(target) => inspect::history(scope.open(target).await?).await,
        AppCommand::Show(named) => scope.run(named, inspect::show).await,
        AppCommand::Start(named) => scope.run(named, control::start).await,
        AppCommand::Stop(named) => scope.run(named, control::stop).await,
        AppCommand::Snapshot(named) => scope.run(named, control::snapshot).await,
        AppCommand::Snapshots(target) => inspect::snapshots(scope.open(target).await?).await,
        AppCommand::DeleteSnapshot(named) => scope.run(named, snapshots::delete).await,
        AppCommand::StandaloneSnapshots(cluster) => {
            snapshots::list_standalone(scope.connect(&cluster)?.0, cluster.format).await
        }
        AppCommand::ExportSnapshot(named) => scope.run(named, snapshots::export).await,
        AppCommand::Rescale(named) => scope.run(named, control::rescale).await,
        AppCommand::Tag(named) => scope.run(named, control::tag).await,
        AppCommand::Rollback(named) => scope.run(named, rollback::run).await,
        AppCommand::ResetEventTime(named) => scope.run(named, repair::reset_event_time).await,
        AppCommand::SkipRecord(named) => scope.run(named, repair::skip_record).await,
        AppCommand::Delete(named) => scope.run(named, control::delete).await,
    }
}

/// Where a command that takes no file finds its cluster and its application.
struct Scope<'a> {
    config: &'a Config,
    env: Option<&'a str>,
    checks_owner: bool,
}

impl Scope<'_> {
    fn connect(&self, cluster: &ClusterCommand) -> anyhow::Result<(Api, Option<Project>)> {
        let project = self
            .env
            .map(|_| Project::find_file(Path::new("."), self.env));
        let project = project.transpose()?.flatten();
        let api = Api::new(self.config, &cluster.jobmanager, project.as_ref())?;
        Ok((api, project))
    }

    async fn open(&self, NameArgs { mut name, cluster }: NameArgs) -> anyhow::Result<Command> {
        let (api, project) = self.connect(&cluster)?;
        if let Some(project) = project
            && let Some(application) = resolve(&project, &mut name, &api).await?
            && self.checks_owner
        {
            tags::check_owner(&project, &application)?;
        }
        Ok(api.command(name, cluster.format))
    }

    async fn run<T: clap::Args>(
        &self,
        named: Named<T>,
        action: impl AsyncFnOnce(Command, T) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        action(self.open(named.target).await?, named.args).await
    }
}

/// Adds the environment's prefix, unless only the name as it is given is one of the environment's applications.
async fn resolve(
    project: &Project,
    name: &mut String,
    api: &Api,
) -> anyhow::Result<Option<v1::ApplicationSummary>> {
    let (given, id) = (name.clone(), project.id());
    *name = project.environment.full_name(&given);
    let mut found = api.find(name).await?.application;
    if found.is_none() && given.starts_with(&project.environment.full_name("")) {
        found = api.find(&given).await?.application;
        found.take_if(|application| tags::project_of(application) != Some(&id));
        *name = found.as_ref().map_or(name.clone(), |_| given);
    }
    Ok(found)
}

fn in_project(mut args: DeployArgs, env: Option<&str>) -> anyhow::Result<DeployArgs> {
    args.overrides.project = Project::find(&args.file, env)?;
    Ok(args)
}
