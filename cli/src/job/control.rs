//! Client commands that list and control jobs.

use anyhow::Context;
use weir_common::config::Config;
use weir_common::problem::Problem;
use weir_proto::v1;
use weir_session::Cluster;

use crate::args::{ClusterCommand, JobCommand};
use crate::client::connect;
use crate::client::jobs::{absolute, state_name};
use crate::job::args::{RescaleCommand, SavepointCommand, StopCommand};
use crate::output::listing::{table, time};
use crate::output::terminal::notice;

pub async fn list(config: &Config, command: ClusterCommand) -> anyhow::Result<()> {
    let client = connect(config, &command.jobmanager)?;
    let jobs = client.list_jobs().await?;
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
    let objects = jobs.iter().map(weir_status::job::summary);
    command.format.print_each(table, objects)
}

pub async fn cancel(config: &Config, command: JobCommand) -> anyhow::Result<()> {
    let (client, id) = command.resolve(config).await?;
    let job = summary(&client, &id).await?;
    let checkpoint = client.cancel(&job.job_id).await?;
    notice(&format!("Cancelled job {} ({}).", job.job_id, job.name));
    if !checkpoint.is_empty() {
        print_path(&command, &checkpoint)?;
    }
    Ok(())
}

async fn summary(client: &Cluster, id: &str) -> anyhow::Result<v1::JobSummary> {
    let job = client.get_job(id).await?.job;
    job.with_context(|| format!("the job manager returned no status for job {id}"))
}

pub async fn savepoint(config: &Config, command: SavepointCommand) -> anyhow::Result<()> {
    let (client, id) = command.job.resolve(config).await?;
    let directory = absolute(command.directory.as_deref())?;
    print_path(&command.job, &client.savepoint(id, directory).await?)
}

pub async fn stop(config: &Config, command: StopCommand) -> anyhow::Result<()> {
    let (client, id) = command.job.resolve(config).await?;
    let directory = absolute(command.savepoint.as_deref())?;
    let path = client.stop(id, directory, command.drain).await?;
    print_path(&command.job, &path)
}

pub async fn rescale(config: &Config, command: RescaleCommand) -> anyhow::Result<()> {
    let (client, id) = command.job.resolve(config).await?;
    let job = summary(&client, &id).await?;
    let request = v1::RescaleJobRequest {
        job_id: job.job_id.clone(),
        parallelism: command.parallelism,
        operators: command.operators,
    };
    let rescaled = client.client.jobs().rescale_job(request.clone()).await;
    let rescaled = rescaled.map_err(Problem::from)?.into_inner();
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

fn print_path(command: &JobCommand, path: &str) -> anyhow::Result<()> {
    let object = serde_json::json!({ "path": path });
    command.cluster.format.print(path, object)
}
