//! The parts of a submission that only Flink programs need.

use tonic::Status;
use weir_common::settings::{CHECKPOINT_DIRECTORY, PLANNER, SAVEPOINT_DIRECTORY};
use weir_job::hosted;
use weir_proto::v1;
use weir_sql::hosting::HostedScript;
use weir_sql::java::requires_native;

use super::{Recovery, unreadable};
use crate::leadership::Layers;
use crate::storage::files;

/// No application's directory has this name, because those end with an ID.
const CHECKPOINTS: &str = weir_common::storage_layout::JOB_CHECKPOINTS;

/// Programs written for a managed service leave these directories to the cluster.
pub fn fill_directories(leader: &Layers, graph: &mut v1::JobGraph) -> Result<(), Status> {
    // A table program that has chosen Weir's planner.
    let planner = graph.options.get(PLANNER.key);
    let is_native_program = planner.is_some_and(|planner| requires_native(planner));
    // A mixed job has an interval by default.
    let checkpoint = graph.checkpoint.as_ref();
    let is_periodic = checkpoint.is_some_and(|checkpoint| checkpoint.interval_ms > 0);
    let needs_directory = is_periodic && (is_native_program || graph.is_mixed());
    if !(graph.hosted.is_some() || needs_directory) || hosted::is_batch(graph) {
        return Ok(());
    }
    let checkpoint = graph.checkpoint.get_or_insert_default();
    if checkpoint.savepoint_directory.is_empty() {
        checkpoint.savepoint_directory = default_savepoint_directory(leader);
    }
    if checkpoint.directory.is_empty() {
        checkpoint.directory = default_checkpoint_directory(leader)?;
    }
    Ok(())
}

pub fn default_checkpoint_directory(leader: &Layers) -> Result<String, Status> {
    let configured = CHECKPOINT_DIRECTORY
        .get(&leader.env.config.job_defaults)
        .unwrap_or_default();
    if configured.is_empty() {
        return Ok(format!("{}/{CHECKPOINTS}", files::root(&leader.storage)?));
    }
    Ok(configured)
}

/// Can be empty.
pub fn default_savepoint_directory(leader: &Layers) -> String {
    SAVEPOINT_DIRECTORY
        .get(&leader.env.config.job_defaults)
        .unwrap_or_default()
}

/// If Flink wrote the snapshot, makes a hosted job start from it and returns true. Whether its state
/// fits the job is checked in the JVM.
pub async fn restore_flink_savepoint(
    leader: &Layers,
    graph: &mut v1::JobGraph,
    recovery: &Recovery,
) -> Result<bool, Status> {
    let Some(job) = &mut graph.hosted else {
        return Ok(false);
    };
    let (given, path) = (job.flink_savepoint.take(), recovery.path.clone());
    let id = weir_snapshot::flink::checkpoint_id(&path, &leader.env.s3).await;
    let Some(checkpoint_id) = id.map_err(|error| unreadable(&path, &error))? else {
        return Ok(false);
    };
    let refused = |why| {
        Err(Status::invalid_argument(format!(
            "cannot start from {path}: {why}"
        )))
    };
    if job.batch {
        return refused("a job in BATCH mode cannot restore state");
    }
    if recovery.claim_mode == v1::ClaimMode::Claim {
        return refused("a savepoint of Flink cannot be claimed; use the claim mode NO_CLAIM");
    }
    let savepoint = v1::FlinkSavepoint {
        path,
        checkpoint_id,
        allow_non_restored_state: recovery.allow_non_restored_state
            || given.is_some_and(|it| it.allow_non_restored_state),
    };
    hosted::start_from(job, savepoint);
    Ok(true)
}

pub fn refuse_script(script: &HostedScript) -> Status {
    Status::invalid_argument(format!(
        "the script needs Flink's planner ({}), which does not run in a job manager; submit it \
         with `weir job run SCRIPT`, or deploy it with `weir app deploy SCRIPT`",
        script.reason
    ))
}
