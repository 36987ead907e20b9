//! Client commands that submit, list and control jobs.

use std::io::{Write, stdout};
use std::time::Duration;

use anyhow::Context;
use weir_common::config::Config;
use weir_proto::v1;

use crate::args::{
    ClaimMode, ClusterCommand, JobCommand, OutputFormat, RescaleCommand, RunCommand,
    SavepointCommand, StopCommand,
};
use crate::client::JobClient;
use crate::job_lookup::resolve;
use crate::jobs::{
    SAVEPOINT_TIMEOUT, cancel_job, get_job, has_ended, list_jobs, state_name, stop_job, submit_job,
};
use crate::listing::{table, time};
use crate::python::Packer;
use crate::settings::{self, Preamble};
use crate::terminal::notice;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub async fn run(config: &Config, command: RunCommand) -> anyhow::Result<()> {
    let script = weir_common::text::read(&command.file)
        .with_context(|| format!("cannot read the script {}", command.file.display()))?;
    let preamble = Preamble::new(&settings::parse(&command.settings)?);
    let script = preamble.prepend_to(&script);
    let packer = Packer::new(config, [command.file.as_path()]);
    let python = packer.bundle(&script, Default::default(), None);
    let python = python.map_err(|error| preamble.relocate(error))?;
    let mut client = JobClient::new(config, &command.cluster.jobmanager)?;
    let may_be_retry = command.request_id.is_some();
    let request = v1::SubmitJobRequest {
        request_id: command
            .request_id
            .unwrap_or_else(|| uuid::Uuid::new_v4().to_string()),
        program: Some(v1::submit_job_request::Program::SqlScript(script)),
        parallelism: command.parallelism.unwrap_or(0),
        from_savepoint: absolute(command.from_savepoint)?,
        allow_non_restored_state: command.allow_non_restored_state,
        claim_mode: match command.claim_mode {
            None => v1::ClaimMode::Unspecified,
            Some(ClaimMode::NoClaim) => v1::ClaimMode::NoClaim,
            Some(ClaimMode::Claim) => v1::ClaimMode::Claim,
        }
        .into(),
        job_name: command.name.unwrap_or_default(),
        python,
    };
    let answer = submit_job(&mut client, request).await;
    let answer = answer.map_err(|error| preamble.relocate(error))?;
    for warning in &answer.warnings {
        notice(&format!("warning: {warning}"));
    }
    for job in &answer.job_ids {
        match command.cluster.format {
            OutputFormat::Text => writeln!(stdout(), "{job}")?,
            OutputFormat::Json => writeln!(stdout(), "{}", serde_json::json!({ "job_id": job }))?,
        }
    }
    for job in &answer.job_ids {
        if command.wait {
            wait_for_end(&mut client, job).await?;
        } else if may_be_retry {
            warn_if_ended(&mut client, job).await;
        }
    }
    Ok(())
}

/// A repeated request returns its original job, which may have ended since.
async fn warn_if_ended(client: &mut JobClient, job: &str) {
    let summary = get_job(client, job).await.ok().and_then(|found| found.job);
    if let Some(summary) = summary.filter(has_ended) {
        notice(&format!(
            "warning: job {job} of this request ID is already {}; use a new request ID to run the \
             script again",
            state_name(summary.state())
        ));
    }
}

/// Waits until a job is in a final state; an error if that is not FINISHED.
async fn wait_for_end(client: &mut JobClient, job: &str) -> anyhow::Result<()> {
    loop {
        let answer = get_job(client, job).await?;
        let summary = answer.job.unwrap_or_default();
        match summary.state() {
            v1::JobState::Finished => return Ok(()),
            state @ (v1::JobState::Failed | v1::JobState::Canceled) => {
                let reason = if summary.error.is_empty() {
                    String::new()
                } else {
                    format!(": {}", summary.error)
                };
                anyhow::bail!(
                    "job {job} ({}) is {}{reason}",
                    summary.name,
                    state_name(state)
                );
            }
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

pub fn summary_json(job: &v1::JobSummary) -> serde_json::Value {
    serde_json::json!({
        "job_id": job.job_id,
        "name": job.name,
        "state": state_name(job.state()),
        "attempt": job.attempt,
        "restarts": job.restarts,
        "submitted_ms": job.submitted_ms,
        "ended_ms": job.ended_ms,
        "error": job.error,
        "application": job.application,
    })
}

pub async fn list(config: &Config, command: ClusterCommand) -> anyhow::Result<()> {
    let mut client = JobClient::new(config, &command.jobmanager)?;
    let jobs = list_jobs(&mut client).await?;
    if command.format == OutputFormat::Json {
        for job in &jobs {
            writeln!(stdout(), "{}", summary_json(job))?;
        }
        return Ok(());
    }
    // The column appears only with applications, so the output for plain jobs stays as it is.
    let has_applications = jobs.iter().any(|job| !job.application.is_empty());
    let mut header = vec!["JOB", "STATE", "RESTARTS", "SUBMITTED", "NAME"];
    header.extend(has_applications.then_some("APPLICATION"));
    let mut table = table(&header);
    for job in &jobs {
        let mut row = vec![
            job.job_id.clone(),
            state_name(job.state()).to_owned(),
            job.restarts.to_string(),
            time(job.submitted_ms),
            job.name.clone(),
        ];
        row.extend(has_applications.then(|| job.application.clone()));
        table.add_row(row);
    }
    writeln!(stdout(), "{table}")?;
    Ok(())
}

pub async fn cancel(config: &Config, command: JobCommand) -> anyhow::Result<()> {
    let mut client = JobClient::new(config, &command.cluster.jobmanager)?;
    let job = find(&mut client, &command.job).await?;
    let checkpoint = cancel_job(&mut client, &job.job_id).await?;
    notice(&format!("Cancelled job {} ({}).", job.job_id, job.name));
    if !checkpoint.is_empty() {
        print_path(command.cluster.format, &checkpoint)?;
    }
    Ok(())
}

async fn find(client: &mut JobClient, wanted: &str) -> anyhow::Result<v1::JobSummary> {
    let id = resolve(client, wanted).await?;
    let job = get_job(client, &id).await?.job;
    job.with_context(|| format!("the job manager returned no status for job {id}"))
}

pub async fn savepoint(config: &Config, command: SavepointCommand) -> anyhow::Result<()> {
    let mut client = JobClient::new(config, &command.cluster.jobmanager)?;
    let request = v1::TriggerSavepointRequest {
        job_id: resolve(&mut client, &command.job).await?,
        directory: absolute(command.directory)?,
        request_id: uuid::Uuid::new_v4().to_string(),
    };
    let answer = client
        .call(SAVEPOINT_TIMEOUT, async |mut client| {
            Ok(client
                .trigger_savepoint(request.clone())
                .await?
                .into_inner())
        })
        .await?;
    print_path(command.cluster.format, &answer.path)?;
    Ok(())
}

pub async fn stop(config: &Config, command: StopCommand) -> anyhow::Result<()> {
    let mut client = JobClient::new(config, &command.cluster.jobmanager)?;
    let directory = absolute(command.savepoint)?;
    let id = resolve(&mut client, &command.job).await?;
    let path = stop_job(&mut client, id, directory).await?;
    print_path(command.cluster.format, &path)?;
    Ok(())
}

pub async fn rescale(config: &Config, command: RescaleCommand) -> anyhow::Result<()> {
    let mut client = JobClient::new(config, &command.cluster.jobmanager)?;
    let job = find(&mut client, &command.job).await?;
    let request = v1::RescaleJobRequest {
        job_id: job.job_id.clone(),
        parallelism: command.parallelism,
        operators: command.operators,
    };
    let rescaled = client
        .call(SAVEPOINT_TIMEOUT, async |mut client| {
            Ok(client.rescale_job(request.clone()).await?.into_inner())
        })
        .await?;
    let why = rescaled.restarted_because;
    if !why.is_empty() {
        notice(&format!(
            "warning: live rescaling failed, so the job was restarted from a checkpoint: {why}"
        ));
    }
    let scope = match request.operators.is_empty() {
        true => String::new(),
        false => format!("{} of ", request.operators.join(", ")),
    };
    notice(&format!(
        "Rescaled {scope}job {} ({}) to parallelism {}.",
        job.job_id, job.name, request.parallelism
    ));
    Ok(())
}

fn print_path(format: OutputFormat, path: &str) -> std::io::Result<()> {
    match format {
        OutputFormat::Text => writeln!(stdout(), "{path}")?,
        OutputFormat::Json => writeln!(stdout(), "{}", serde_json::json!({ "path": path }))?,
    }
    Ok(())
}

/// A relative path means the caller's folder, not the job manager's.
fn absolute(directory: Option<String>) -> anyhow::Result<String> {
    match directory {
        None => Ok(String::new()),
        Some(url) if url.contains("://") => Ok(url),
        Some(path) => Ok(std::path::absolute(path)?.to_string_lossy().into_owned()),
    }
}
