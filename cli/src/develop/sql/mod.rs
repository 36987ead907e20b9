//! `weir sql`: sets up the cluster and the session, then runs a script or the prompt.

mod background;
mod cells;
mod completion;
mod history;
pub mod hosted;
mod input;
mod job;
mod layout;
mod progress;
mod prompt;
mod render;
mod shell;
mod view;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use weir_common::config::Config;
use weir_common::settings::{DML_SYNC, PARALLELISM, SAVEPOINT_DIRECTORY};
use weir_connectors::CONNECTORS;
use weir_session::{CatalogCopy, Cluster};
use weir_sql::definitions::property_references;
use weir_sql::{Session, SessionDefaults};

use crate::args::{JOB_MANAGER_VARIABLE, SqlCommand, settings};
use crate::client;
use crate::client::embedded::EmbeddedCluster;
use crate::code::java;
use crate::code::python::{Packer, Resolver};
use crate::output::terminal::{is_interactive, notice, printable};
use crate::process::Interrupts;
use crate::project::{Project, root_of};
use background::BackgroundJobs;
use input::Input;
pub use job::{Job, JobRunner};
pub use render::{Display, Renderer, print_rows};
pub use shell::SqlShell;

/// The command.
pub async fn run(config: Config, command: SqlCommand) -> anyhow::Result<()> {
    let file = command
        .file
        .as_deref()
        .filter(|file| root_of(file).is_some());
    let chosen = command.environment.env.as_deref();
    let project = Project::find(file.unwrap_or(Path::new(".")), chosen)?;
    if command.jobmanager.is_empty() && !command.quiet && is_interactive() {
        mention_service();
    }
    let warns = !command.quiet;
    run_session(config, command, project, warns).await
}

/// With `warns`, the row problems of an embedded cluster's jobs are printed at the end.
pub async fn run_session(
    mut config: Config,
    mut command: SqlCommand,
    project: Option<Arc<Project>>,
    warns: bool,
) -> anyhow::Result<()> {
    let input = Input::read(&command, project.clone())?;
    // Jars and Python files are looked up beside them.
    let shared = project.iter().flat_map(|project| project.files());
    command.init.extend(shared);
    let interrupts = Interrupts::catch()?;
    let mut embedded = start_embedded(&mut config, &command).await?;
    if warns {
        embedded = embedded.map(EmbeddedCluster::reporting_row_problems);
    }
    let result = run_on(config, &command, &input, embedded.as_ref(), interrupts).await;
    if let Some(embedded) = embedded {
        embedded.shutdown().await;
    }
    result
}

/// Unlike other commands, `weir sql` does not use the variable, because scripts rely on its embedded cluster.
fn mention_service() {
    let address = std::env::var(JOB_MANAGER_VARIABLE).unwrap_or_default();
    if !address.is_empty() {
        notice(&format!(
            "This session runs locally. For the service and its catalog, run `weir sql --jobmanager {}`.",
            printable(&address)
        ));
    }
}

async fn run_on(
    config: Config,
    command: &SqlCommand,
    input: &Input,
    embedded: Option<&EmbeddedCluster>,
    mut interrupts: Interrupts,
) -> anyhow::Result<()> {
    let java = java_resolver(&config, command)?;
    if let Some(text) = input.whole_script() {
        let client = connect(&config, command, embedded)?;
        let files = script_files(command);
        let mut script = hosted::Script::of_command(&config, text, files, &command.settings)?;
        script.properties.clone_from(&input.properties);
        let venue = match embedded {
            Some(_) => hosted::Venue::Local(&config),
            None => hosted::Venue::Session(&config, &client),
        };
        let found = script.hosted(venue, Some(&java));
        let message = "interrupted while waiting for the shared catalog";
        if let Some(found) = interrupts.guard(message, found).await?? {
            anyhow::ensure!(
                input.properties.is_none() || property_references(&script.text).is_empty(),
                "{}; to use properties, pass --property or --env to `weir job run --local` instead",
                found.warning
            );
            return hosted::run(&config, command, found, client, embedded, interrupts).await;
        }
    }
    let interactive = input.script.is_none();
    let mut shell = open_shell(config, command, interactive, embedded, java, interrupts).await?;
    let ran = input.run(&mut shell).await;
    let savepoints = embedded.map(EmbeddedCluster::savepoint_directory);
    let closed = close_shell(&mut shell, savepoints.as_deref()).await;
    ran.and(closed)
}

fn script_files(command: &SqlCommand) -> Vec<PathBuf> {
    command.file.iter().chain(&command.init).cloned().collect()
}

pub fn java_resolver(config: &Config, command: &SqlCommand) -> anyhow::Result<Arc<java::Resolver>> {
    let mut resolver = java::Resolver::new(config, command.flink.as_deref().unwrap_or_default());
    if !command.jobmanager.is_empty() {
        resolver = resolver.on_cluster(&client::connect(config, &command.jobmanager)?);
    }
    let resolver = resolver.beside(script_files(command));
    Ok(Arc::new(resolver.interruptible()))
}

fn connect(
    config: &Config,
    command: &SqlCommand,
    embedded: Option<&EmbeddedCluster>,
) -> anyhow::Result<Cluster> {
    match embedded {
        Some(cluster) => Ok(cluster.client.clone()),
        None => client::connect(config, &command.jobmanager),
    }
}

/// Starts the embedded cluster, unless the command names job managers.
pub async fn start_embedded(
    config: &mut Config,
    command: &SqlCommand,
) -> anyhow::Result<Option<EmbeddedCluster>> {
    if !command.jobmanager.is_empty() {
        return Ok(None);
    }
    let slots = command.parallelism.unwrap_or(1);
    EmbeddedCluster::start(config, slots).await.map(Some)
}

pub async fn open_shell(
    config: Config,
    command: &SqlCommand,
    interactive: bool,
    embedded: Option<&EmbeddedCluster>,
    java: Arc<java::Resolver>,
    interrupts: Interrupts,
) -> anyhow::Result<SqlShell> {
    let flags = settings::parse(&command.settings)?;
    let mut runner = JobRunner {
        client: connect(&config, command, embedded)?,
        interrupts,
        quiet: command.quiet,
    };
    runner.client.jars = Some(java.clone());
    let packer = Packer::new(&config, &script_files(command));
    let mut of_cluster = runner.cluster_defaults().await?;
    if command.parallelism.is_some() {
        of_cluster.remove(PARALLELISM.key);
    } else {
        let parallelism = of_cluster.entry(PARALLELISM.key.to_owned());
        parallelism.or_insert_with(|| "1".to_owned());
    }
    let mut options = settings::merged(of_cluster, config.job_defaults);
    if !interactive {
        // A shared configuration file must not make existing scripts skip waiting for their jobs.
        options.retain(|key, value| key != DML_SYNC.key || value.eq_ignore_ascii_case("true"));
    }
    let mut session = Session::new(SessionDefaults {
        connectors: CONNECTORS,
        default_parallelism: command.parallelism.unwrap_or(0),
        options: settings::merged(options, flags),
    })?;
    session.set_python_resolver(Arc::new(Resolver::new(packer)));
    session.use_java(java.clone());
    session.expose_result_order();
    Ok(SqlShell {
        session,
        java,
        catalog: embedded.is_none().then(CatalogCopy::default),
        runner,
        format: command.format,
        result: command.result,
        interactive,
        properties: None,
        detached: BackgroundJobs::default(),
        attached: BackgroundJobs::default(),
    })
}

/// Ends or leaves every job that the session has started, and says which. Only the embedded cluster has `temporary_savepoints`.
pub async fn close_shell(
    shell: &mut SqlShell,
    temporary_savepoints: Option<&str>,
) -> anyhow::Result<()> {
    // Attached jobs remain only after a failure.
    shell.attached.cancel(&mut shell.runner).await;
    let Some(temporary) = temporary_savepoints else {
        shell.detached.leave_running(&mut shell.runner).await;
        return Ok(());
    };
    let chosen = shell.session.options().get(SAVEPOINT_DIRECTORY.key);
    let directory = chosen.unwrap_or(temporary).to_owned();
    let keep = chosen.is_some();
    shell
        .detached
        .shut_down(&mut shell.runner, &directory, keep)
        .await
}
