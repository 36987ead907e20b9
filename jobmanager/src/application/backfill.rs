//! The I/O of a backfill: reads the application's positions, and gives the replay job its rounds.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use weir_application::reconcile::{Outcome, RecordExt as _, Round};
use weir_common::limits::CONTROL_MESSAGE_BYTES;
use weir_edits::backfill::Backfill;
use weir_edits::ledger::History;
use weir_job::Job;
use weir_job::rescale::Rescale;
use weir_planning::backfill::{plan, previous_version, was_interrupted};
use weir_planning::context::Cluster as _;
use weir_proto::v1;

use super::effects::Setback;
use super::planning::context;
use super::prepare;
use crate::job::Input;
use crate::job::driver::Message;
use crate::leadership::Leadership;
use crate::storage::files::StorageError;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A deployment also has the restored positions, which are as large as those in the graph.
const GRAPH_BYTES_MAX: usize = CONTROL_MESSAGE_BYTES / 4;

pub fn replay_job(
    leader: &Leadership,
    record: &v1::ApplicationRecord,
) -> Option<Arc<v1::JobRecord>> {
    let replay = record.state().replay.as_ref()?;
    leader.raft.view().read().job(&replay.job_id)
}

/// See `Observation::follows_interruption`. Looked up only during a backfill.
pub fn follows_interruption(
    leader: &Leadership,
    record: &v1::ApplicationRecord,
    job: Option<&v1::JobRecord>,
) -> bool {
    let is_backfilling = record
        .state()
        .queue
        .iter()
        .any(|progress| progress.backfill.is_some());
    let graph = job.and_then(|job| job.graph.as_ref());
    is_backfilling && graph.is_some_and(|graph| was_interrupted(leader, record, graph))
}

/// The reconciler abandons this when the job has begun the round, or after the step timeout.
pub(super) async fn begin_round(
    leader: &Leadership,
    name: &str,
    round: &Round,
) -> Result<Outcome, Setback> {
    let record = prepare::read(leader, name)
        .0
        .ok_or_else(|| prepare::no_version(round.version))?;
    let graph = Arc::new(graph(leader, &record, round).await?);
    let Some(replay) = record.state().replay.as_ref().filter(|_| round.number > 1) else {
        return Ok(Outcome::Prepared {
            graph,
            contents: v1::SinkContents::Unknown,
            ledger: None,
        });
    };
    // A job that restarts or changes its leader meanwhile ignores the graph.
    while let Some(job) = leader
        .job(&replay.job_id)
        .filter(|_| replay.operation_id == round.operation)
    {
        let sent = job
            .send(Message::Input(Input::NextRound(Arc::clone(&graph))))
            .await;
        sent.map_err(|error| Setback::Transient(error.to_string()))?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Setback::Transient(
        "the replay job is not available".to_owned(),
    ))
}

/// See `Effect::PrepareLedger`.
pub(super) async fn next_ledger(
    leader: &Leadership,
    name: &str,
    round: &Round,
) -> Result<Outcome, Setback> {
    if !leader.keeps_ledgers() {
        return Ok(Outcome::Ledger(None));
    }
    let record = prepare::read(leader, name)
        .0
        .ok_or_else(|| prepare::no_version(round.version))?;
    let inputs = inputs(leader, &record, round).await?;
    let ledger = inputs
        .plan(leader, &record, round)?
        .ledger(round.version, &inputs.manifest, leader.clock.now_ms())
        .map_err(|error| Setback::Final(error.into()))?;
    Ok(Outcome::Ledger(Some(ledger)))
}

/// What a round is planned from.
struct Inputs {
    previous: v1::JobGraph,
    new: v1::JobGraph,
    /// The newest checkpoint of the previous version.
    manifest: v1::Manifest,
    history: History,
}

impl Inputs {
    fn plan(
        &self,
        leader: &Leadership,
        record: &v1::ApplicationRecord,
        round: &Round,
    ) -> Result<Backfill<'_>, Setback> {
        let (context, plans) = (context(leader, Some(record)), (&self.previous, &self.new));
        plan(context, record, plans, &self.history, round.options).map_err(Setback::Final)
    }
}

async fn inputs(
    leader: &Leadership,
    record: &v1::ApplicationRecord,
    round: &Round,
) -> Result<Inputs, Setback> {
    let version = previous_version(record).map_err(Setback::Final)?;
    let new = prepare::graph(
        leader,
        record,
        round.version,
        round.parallelism,
        &record.state().profile,
    )
    .await?;
    let mut previous = prepare::graph(
        leader,
        record,
        version.number,
        version.parallelism,
        &record.state().profile,
    )
    .await?;
    // Its key groups and sinks do not limit the replay, whose graph is validated as a whole.
    if round.parallelism != version.parallelism {
        Rescale::whole(round.parallelism).apply(&mut previous);
    }
    Ok(Inputs {
        previous,
        new,
        manifest: newest_checkpoint(leader, record).await?,
        history: weir_planning::ledger::history(context(leader, Some(record))).await?,
    })
}

async fn graph(
    leader: &Leadership,
    record: &v1::ApplicationRecord,
    round: &Round,
) -> Result<v1::JobGraph, Setback> {
    let inputs = inputs(leader, record, round).await?;
    let graph = inputs
        .plan(leader, record, round)?
        .graph(round.number, round.is_last, &inputs.manifest)
        .map_err(|error| Setback::Final(error.into()))?;
    let job = Job::try_from(graph).map_err(|reason| {
        Setback::failed(format!("cannot replay both versions in one job: {reason}"))
    })?;
    let graph = job.into_graph();
    if graph.encoded_len() > GRAPH_BYTES_MAX {
        let limit_mib = GRAPH_BYTES_MAX >> 20;
        return Err(Setback::failed(format!(
            "the source positions, such as the names of the files read, exceed {limit_mib} MiB"
        )));
    }
    Ok(graph)
}

async fn newest_checkpoint(
    leader: &Leadership,
    record: &v1::ApplicationRecord,
) -> Result<v1::Manifest, Setback> {
    let state = record.state();
    if !state.job_active {
        let path = state.resume.as_ref().map_or("", |point| &point.path);
        return Ok(read_manifest(leader, path).await?);
    }
    let path = take_checkpoint(leader, &state.job_id).await?;
    // The job may have replaced the checkpoint meanwhile.
    read_manifest(leader, &path)
        .await
        .map_err(|error| Setback::Transient(error.to_string()))
}

async fn read_manifest(leader: &Leadership, path: &str) -> Result<v1::Manifest, StorageError> {
    Ok(weir_snapshot::locate::manifest_with_status(path, &leader.s3).await?)
}

/// Returns the path of a checkpoint that has begun after this call.
async fn take_checkpoint(leader: &Leadership, job_id: &str) -> Result<String, Setback> {
    let running = || {
        let record = leader.raft.view().read().job(job_id);
        let found = record
            .filter(|record| record.state() == v1::JobState::Running)
            .zip(leader.job(job_id));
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
        let sent = handle.send(Message::Input(Input::CheckpointNow)).await;
        sent.map_err(|error| Setback::Transient(error.to_string()))?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
