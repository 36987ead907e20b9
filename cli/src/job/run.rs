//! `weir job run`: submits a SQL script, or passes a Flink program on.

use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use uuid::Uuid;
use weir_common::config::Config;
use weir_common::settings::ALLOW_REPEATED_OUTPUT;
use weir_proto::v1;
use weir_session::Cluster;
use weir_session::running::JobWatch;

use crate::app::{self, local_settings};
use crate::args::settings::{self, Preamble};
use crate::args::{RunCommand, SqlCommand};
use crate::client::connect;
use crate::client::jobs::{absolute, has_ended, state_name};
use crate::code::java::Resolver;
use crate::code::program;
use crate::code::python::Packer;
use crate::develop::sql;
use crate::develop::sql::hosted::{Script, Venue};
use crate::output::errors::asks_for_hosting;
use crate::output::terminal::notice;
use crate::output::verdict;

pub async fn run(config: Config, mut command: RunCommand) -> anyhow::Result<()> {
    if command.allow_repeated_output {
        let setting = format!("{ALLOW_REPEATED_OUTPUT}=true");
        command.settings.push(setting);
    }
    // --local does override a cluster that the environment names.
    ensure!(
        !command.local || command.cluster.jobmanager.jobmanager.is_empty(),
        "--local runs without a cluster; remove either it or --jobmanager"
    );
    let is_program = program::kind_of(&command.file).is_some();
    let has_properties =
        !command.property.is_empty() || (command.program.properties.is_some() && !is_program);
    if app::is_application_file(&command.file) || has_properties || command.env.is_some() {
        ensure!(
            command.local,
            "{}: an application runs with --local, or on a cluster with `weir app deploy`",
            command.file.display()
        );
        return app::run_locally(&config, command).await;
    }
    if is_program {
        return program::run_file(&config, command).await;
    }
    let script = weir_common::text::read(&command.file)
        .with_context(|| format!("cannot read the script {}", command.file.display()))?;
    if let Some(option) = command.program.first_given() {
        bail!(
            "{option} applies only to Flink programs, but {} is read as a SQL script, because its \
             name does not end in .jar, .zip or .py",
            command.file.display()
        );
    }
    if command.local {
        return sql::run_session(config, as_sql_command(command)?, None, true).await;
    }
    let client = connect(&config, &command.cluster.jobmanager)?;
    let flink_version = command.program.flink.clone().unwrap_or_default();
    let files = vec![command.file.clone()];
    let java = Resolver::new(&config, &flink_version).beside(files.clone());
    let java = Arc::new(java.on_cluster(&client));
    let script = Script::of_command(&config, script, files, &command.settings)?;
    let mut hosted = match script.hosted(Venue::Cluster(&client), Some(&java)).await? {
        Some(hosted) => hosted,
        None => match submit_script(&config, &client, &command, &script, &java).await {
            Err(refusal) if asks_for_hosting(&refusal) => {
                let found = script.hosted(Venue::ClusterWithHostedState, None).await?;
                found.ok_or(refusal)?
            }
            submitted => return submitted,
        },
    };
    notice(&format!("warning: {}", hosted.warning));
    hosted.program.program.flink_version = flink_version;
    program::run_loaded(&config, command, hosted.program).await
}

/// `weir sql` is what runs a script in this process.
fn as_sql_command(command: RunCommand) -> anyhow::Result<SqlCommand> {
    let settings = local_settings(&command)?;
    Ok(SqlCommand {
        file: Some(command.file),
        format: command.cluster.format.into(),
        parallelism: command.parallelism,
        settings,
        flink: command.program.flink,
        ..SqlCommand::default()
    })
}

async fn submit_script(
    config: &Config,
    client: &Cluster,
    command: &RunCommand,
    script: &Script,
    java: &Resolver,
) -> anyhow::Result<()> {
    let (jars, packer) = (script.jars(), Packer::new(config, &script.files));
    let preamble = Preamble::new(&settings::parse(&command.settings)?);
    let script = preamble.prepend_to(&script.text);
    let python = packer.bundle(&script, Default::default(), None);
    let python = python.map_err(|error| preamble.relocate(error))?;
    let may_be_retry = command.request_id.is_some();
    let request = v1::SubmitJobRequest {
        claim_mode: command.claim_mode().into(),
        request_id: command
            .request_id
            .clone()
            .unwrap_or_else(|| Uuid::new_v4().to_string()),
        program: Some(v1::submit_job_request::Program::SqlScript(script)),
        parallelism: command.parallelism.unwrap_or(0),
        from_savepoint: absolute(command.from_savepoint.as_deref())?,
        allow_non_restored_state: command.allow_non_restored_state,
        job_name: command.name.clone().unwrap_or_default(),
        python,
        java: java.bundle(&jars).await,
    };
    let answer = client.submit(request).await;
    let answer = answer.map_err(|error| preamble.relocate(error.into()))?;
    for warning in &answer.warnings {
        notice(&format!("warning: {warning}"));
    }
    verdict::announce(answer.verdict.as_ref());
    for job in &answer.job_ids {
        let mut fields = serde_json::json!({ "job_id": job });
        if answer.verdict.is_some() {
            fields = verdict::with_fields(fields, answer.verdict.as_ref());
        }
        command.cluster.format.print(job, fields)?;
    }
    for job in &answer.job_ids {
        if command.wait {
            wait_for_end(client, job).await?;
        } else if may_be_retry {
            warn_if_ended(client, job).await;
        }
    }
    Ok(())
}

/// A repeated request returns its original job, which may have ended since.
async fn warn_if_ended(client: &Cluster, job: &str) {
    let summary = client.get_job(job).await.ok().and_then(|found| found.job);
    if let Some(summary) = summary.filter(has_ended) {
        notice(&format!(
            "warning: job {job} of this request ID is already {}; use a new request ID to run the \
             script again",
            state_name(summary.state())
        ));
    }
}

/// Waits until a job is in a final state; an error if that is not FINISHED.
async fn wait_for_end(client: &Cluster, job: &str) -> anyhow::Result<()> {
    let summary = JobWatch::new(client, job).until_end(|_| {}).await?;
    let Some(mut failure) = weir_session::jobs::failure(&summary) else {
        return Ok(());
    };
    let state = state_name(summary.state());
    failure.message = format!("job {job} ({}) is {state}", summary.name);
    if !summary.error.is_empty() {
        failure.message += &format!(": {}", summary.error);
    }
    Err(crate::output::errors::of_job(job, failure))
}
