//! The I/O of a backfill: reads the application's positions, and gives the replay job its rounds.

use std::sync::Arc;
use std::time::Duration;

use weir_application::reconcile::{Outcome, RecordExt as _, Round};
use weir_planning::backfill::{self, previous_version, was_interrupted};
use weir_proto::v1;
use weir_snapshot::locate::manifest_with_status;

use super::effects::Setback;
use super::planning::context;
use super::prepare;
use crate::application::Applications;
use crate::storage::files::StorageError;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub fn replay_job(
    applications: &Applications,
    record: &v1::ApplicationRecord,
) -> Option<Arc<v1::JobRecord>> {
    let replay = record.state().replay.as_ref()?;
    applications.term.view().job(&replay.job_id)
}

/// See `Observation::follows_interruption`. Looked up only during a backfill.
pub fn follows_interruption(
    applications: &Applications,
    record: &v1::ApplicationRecord,
    job: Option<&v1::JobRecord>,
) -> bool {
    let is_backfilling = record
        .state()
        .queue
        .iter()
        .any(|progress| progress.backfill.is_some());
    let graph = job.and_then(|job| job.graph.as_ref());
    is_backfilling && graph.is_some_and(|graph| was_interrupted(applications, record, graph))
}

/// The reconciler abandons this when the job has begun the round, or after the step timeout.
pub(super) async fn begin_round(
    applications: &Applications,
    name: &str,
    round: &Round,
) -> Result<Outcome, Setback> {
    let record = prepare::read(applications, name)
        .0
        .ok_or_else(|| prepare::no_version(round.version))?;
    let graph = Arc::new(graph(applications, &record, round).await?);
    let Some(replay) = record.state().replay.as_ref().filter(|_| round.number > 1) else {
        return Ok(Outcome::Prepared {
            graph,
            ledgers: None,
        });
    };
    // A job that restarts or changes its leader meanwhile ignores the graph.
    while let Some(job) = applications
        .jobs
        .get(&replay.job_id)
        .filter(|_| replay.operation_id == round.operation)
    {
        job.next_round(Arc::clone(&graph)).await?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Setback::Transient(
        "the replay job is not available".to_owned(),
    ))
}

async fn graph(
    applications: &Applications,
    record: &v1::ApplicationRecord,
    round: &Round,
) -> Result<v1::JobGraph, Setback> {
    let version = previous_version(record).map_err(Setback::Final)?;
    let profile = &record.state().profile;
    let plan =
        |number, parallelism| prepare::graph(applications, record, number, parallelism, profile);
    let plans = (
        plan(version.number, version.parallelism).await?,
        plan(round.version, round.parallelism).await?,
    );
    let manifest = newest_checkpoint(applications, record).await?;
    let context = context(applications, Some(record));
    let graph = backfill::graph(context, record, plans, &manifest, round).await?;
    // It waits for the end of a rolling upgrade.
    let storable = applications.term.view().check_storable(&graph);
    storable.map_err(|error| Setback::Transient(error.to_string()))?;
    Ok(graph)
}

pub(super) async fn newest_checkpoint(
    applications: &Applications,
    record: &v1::ApplicationRecord,
) -> Result<v1::Manifest, Setback> {
    let state = record.state();
    if !state.job_active {
        let path = state.resume.as_ref().map_or("", |point| &point.path);
        let manifest = manifest_with_status(path, &applications.env.s3).await;
        return Ok(manifest.map_err(StorageError::from)?);
    }
    let path = take_checkpoint(applications, &state.job_id).await?;
    // The job may have replaced the checkpoint meanwhile.
    manifest_with_status(&path, &applications.env.s3)
        .await
        .map_err(|error| Setback::Transient(error.to_string()))
}

/// Returns the path of a checkpoint that has begun after this call.
async fn take_checkpoint(applications: &Applications, job_id: &str) -> Result<String, Setback> {
    let running = || {
        let record = applications.term.view().job(job_id);
        let found = record
            .filter(|record| record.state() == v1::JobState::Running)
            .zip(applications.jobs.get(job_id));
        found.ok_or_else(|| Setback::Transient("waiting for the current version to run".to_owned()))
    };
    let first_id = running()?.0.next_checkpoint_id;
    loop {
        let (record, handle) = running()?;
        if let Some(checkpoint) = record
            .checkpoints
            .last()
            .filter(|last| last.checkpoint_id >= first_id)
        {
            return Ok(checkpoint.path.clone());
        }
        handle.checkpoint_now().await?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
