//! SubmitJob: from a script or graph to entries in the log. Everything that can be refused is refused before the log.

mod profile;
mod program;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tonic::Status;
use weir_access::Principal;
use weir_common::config::S3Config;
use weir_common::ids::JobId;
use weir_common::limits;
use weir_common::problem::{Action, Problem};
use weir_common::settings::{
    ALLOW_REPEATED_OUTPUT, CLAIM_MODE, Declaration, IGNORE_UNCLAIMED_STATE, PROFILE, RESTORE_PATH,
};
use weir_edits::judge;
use weir_edits::ledger::Hazard;
use weir_job::rescale::Rescale;
use weir_job::{Job, hosted};
use weir_proto::v1::meta_command::Command;
use weir_proto::v1::submit_job_request::Program;
use weir_proto::v1::{self, BatchPlan};
use weir_snapshot::Store;
use weir_snapshot::recovery::Verify;
use weir_sql::hosting::{needs_flink, script_setting, stay_hosted};
use weir_sql::{Environment, SessionDefaults, guarantee};

use super::errors::planning_status;
use super::request_id;
use super::visibility;
use crate::checkpoint::storage;
use crate::job::artifacts;
use crate::job::planning::plan_in_background;
use crate::job::profile::Profile;
use crate::job::programs::Java;
use crate::leadership::Layers;
use crate::raft::meta::Outcome;

/// Shorter than the time for which clients wait for a submission.
const WRITE_CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// Makes the jobs of a submission; a repeated request gives the same jobs. Returns their IDs and, if it starts from a savepoint, the verdict.
pub async fn submit(
    leader: &Arc<Layers>,
    caller: &Principal,
    request: v1::SubmitJobRequest,
) -> Result<(Vec<String>, Option<v1::EditVerdict>), Status> {
    let is_script = matches!(request.program, Some(Program::SqlScript(_)));
    let again = is_script.then(|| request.clone());
    let mut result = submit_with(leader, caller, BatchPlan::Final, request).await;
    for batch_plan in weir_upgrade::EARLIER_BATCH_PLANS {
        if let (Err(refusal), Some(request)) = (&result, &again)
            && Problem::from(refusal).offers(Action::PlanUpdates)
        {
            result = submit_with(leader, caller, batch_plan, request.clone()).await;
        }
    }
    result
}

async fn submit_with(
    leader: &Arc<Layers>,
    caller: &Principal,
    batch_plan: BatchPlan,
    request: v1::SubmitJobRequest,
) -> Result<(Vec<String>, Option<v1::EditVerdict>), Status> {
    request_id::check_length(&request.request_id)?;
    let (request_id, digest) = (request.request_id.clone(), request_id::digest(&request));
    let known = leader.term.view().jobs_of_request(&request_id);
    if let Some(first) = known.first() {
        visibility::check_job(caller, first)?;
        request_id::check_digest(&known, &digest)?;
        return Ok((known.iter().map(|job| job.job_id.clone()).collect(), None));
    }
    let (mut recovery, job_name) = (Recovery::of_request(&request), request.job_name.clone());
    let mut graphs = graphs(leader, caller, batch_plan, request).await?;
    if !job_name.is_empty() {
        let [graph] = graphs.as_mut_slice() else {
            return Err(Status::invalid_argument(format!(
                "a job name requires a script with one job, but this script has {}",
                graphs.len()
            )));
        };
        graph.name = job_name;
    }
    recovery.complete(&graphs);
    for graph in &mut graphs {
        if graph.replay.is_some() {
            return Err(Status::invalid_argument(
                "only the backfill of an application can run a replay",
            ));
        }
        program::fill_directories(leader, graph)?;
        let profile = profile::assign(leader, caller, graph)?;
        let job = Job::try_from(std::mem::take(graph));
        *graph = job
            .map_err(|error| Status::invalid_argument(error.to_string()))?
            .into_graph();
        check_cluster_version(leader, graph)?;
        profile.check_graph(graph).await?;
        if let Some(checkpoint) = &mut graph.checkpoint {
            let option = "'execution.checkpointing.dir'";
            profile
                .check_directory(option, &checkpoint.directory)
                .await?;
            let option = "'execution.checkpointing.savepoint-dir'";
            profile
                .check_directory(option, &checkpoint.savepoint_directory)
                .await?;
            place_checkpoints(checkpoint, &leader.env.s3)?;
        }
        let warning = guarantee::warning(graph, leader.env.connectors);
        graph.warnings.splice(..0, warning);
    }
    let verdict = check_savepoint(leader, &mut graphs, &recovery).await?;
    check_checkpoint_directories(&graphs, &leader.env.s3).await?;
    let mut jobs = recovery.new_jobs(graphs);
    for job in &mut jobs {
        artifacts::store(&leader.jobs, caller, job).await?;
    }
    Ok((enter(leader, request_id, &digest, jobs).await?, verdict))
}

fn check_cluster_version(leader: &Layers, graph: &v1::JobGraph) -> Result<(), Status> {
    let storable = leader.term.view().check_storable(graph);
    storable.map_err(|error| Status::failed_precondition(format!("cannot submit the job: {error}")))
}

/// What a job starts from, and on which terms.
struct Recovery {
    /// Empty: from nothing.
    path: String,
    allow_non_restored_state: bool,
    claim_mode: v1::ClaimMode,
}

impl Recovery {
    fn of_request(request: &v1::SubmitJobRequest) -> Self {
        Self {
            path: request.from_savepoint.clone(),
            allow_non_restored_state: request.allow_non_restored_state,
            claim_mode: request.claim_mode(),
        }
    }

    fn new_jobs(&self, graphs: Vec<v1::JobGraph>) -> Vec<v1::NewJob> {
        let job = |graph| v1::NewJob {
            job_id: JobId::random().as_str().to_owned(),
            graph: Some(graph),
            from_savepoint: self.path.clone(),
            allow_non_restored_state: self.allow_non_restored_state,
            claim_mode: self.claim_mode.into(),
        };
        graphs.into_iter().map(job).collect()
    }

    /// The script's settings count where the request says nothing.
    fn complete(&mut self, graphs: &[v1::JobGraph]) {
        let option =
            |setting: &Declaration| graphs.iter().find_map(|graph| setting.text(&graph.options));
        if self.path.is_empty() {
            let flink = graphs.iter().find_map(hosted::flink_savepoint);
            self.path = flink
                .or(option(&RESTORE_PATH))
                .unwrap_or_default()
                .to_owned();
        }
        self.allow_non_restored_state |= option(&IGNORE_UNCLAIMED_STATE) == Some("true");
        if self.claim_mode == v1::ClaimMode::Unspecified {
            self.claim_mode = match option(&CLAIM_MODE) {
                Some("CLAIM") => v1::ClaimMode::Claim,
                _ => v1::ClaimMode::NoClaim,
            };
        }
    }
}

async fn enter(
    leader: &Arc<Layers>,
    request_id: String,
    digest: &[u8],
    jobs: Vec<v1::NewJob>,
) -> Result<Vec<String>, Status> {
    let command = Command::SubmitJobs(v1::SubmitJobsCommand {
        request_id: request_id.clone(),
        jobs,
        request_digest: digest.to_vec(),
    });
    let outcome = leader.term.propose(command).await?;
    let Outcome::Jobs(ids) = outcome else {
        return Err(Status::internal("the submission created no jobs"));
    };
    for id in &ids {
        let record = leader.term.view().job(id);
        if let Some(record) = record {
            tracing::info!(job = %id, name = %record.name, "job is submitted");
            leader.jobs.open(&record);
        }
    }
    // A concurrent request with the same ID may have entered the log first.
    let created = leader.term.view().jobs_of_request(&request_id);
    request_id::check_digest(&created, digest)?;
    Ok(ids)
}

async fn graphs(
    leader: &Arc<Layers>,
    caller: &Principal,
    batch_plan: BatchPlan,
    request: v1::SubmitJobRequest,
) -> Result<Vec<v1::JobGraph>, Status> {
    let parallelism = request.parallelism;
    match request.program {
        None => Err(Status::invalid_argument(
            "the submission has neither a script nor a graph",
        )),
        Some(Program::Graph(mut graph)) => {
            weir_upgrade::graph(&mut graph);
            hosted::normalize(&mut graph);
            if parallelism > 0 {
                Rescale::whole(parallelism).apply(&mut graph);
                if let Some(scheduler) = &mut graph.adaptive {
                    scheduler.upper_bound = parallelism;
                }
            }
            Ok(vec![graph])
        }
        Some(Program::SqlScript(script)) => {
            if script.len() > limits::SQL_SCRIPT_BYTES {
                return Err(Status::invalid_argument(format!(
                    "the script is too large: {} bytes, and the limit is {}",
                    script.len(),
                    limits::SQL_SCRIPT_BYTES
                )));
            }
            let defaults = SessionDefaults {
                connectors: leader.env.connectors,
                default_parallelism: parallelism,
                options: leader.env.config.job_defaults.clone(),
            };
            let (text, settings) = (script.clone(), defaults.clone());
            let find_profile =
                move |_| Ok(script_setting(&text, &settings, PROFILE.key).unwrap_or_default());
            let profile: String =
                plan_in_background(&leader.jobs, &caller.profiles, find_profile).await?;
            let python = request.python.unwrap_or_default();
            let java = request.java.unwrap_or_default();
            let java = Java::of_caller(&leader.jobs, caller, &profile, java);
            let plan = move |environment: Environment| {
                let environment = Environment {
                    python,
                    batch_plan,
                    ..environment
                };
                Ok(match needs_flink(&script, &defaults, None, &environment)? {
                    Some(hosted) => Err(program::refuse_script(&hosted)),
                    None => Ok(weir_sql::plan_script_in(&script, defaults, environment)?),
                })
            };
            let mut graphs: Vec<v1::JobGraph> = java
                .plan(&caller.profiles, plan)
                .await
                .map_err(planning_status)??;
            graphs.iter_mut().for_each(hosted::normalize);
            Ok(graphs)
        }
    }
}

/// Refuses a folder that no task manager could open. A relative path is taken from here: each process may have a working folder of its own, and
/// the files of one checkpoint would lie in several.
fn place_checkpoints(checkpoint: &mut v1::CheckpointConfig, s3: &S3Config) -> Result<(), Status> {
    let directory = checkpoint.directory.as_str();
    if directory.is_empty() {
        return Ok(());
    }
    let store = Store::open(directory, s3).map_err(|error| {
        Status::invalid_argument(format!("'execution.checkpointing.dir': {error}"))
    })?;
    let is_absolute = directory.trim_start_matches("file://").starts_with('/');
    if store.local_folder().is_some() && !is_absolute {
        checkpoint.directory = store.url().to_owned();
    }
    Ok(())
}

/// The job manager writes each checkpoint's manifest, so no checkpoint can complete in a directory
/// that it cannot write to.
async fn check_checkpoint_directories(
    graphs: &[v1::JobGraph],
    s3: &S3Config,
) -> Result<(), Status> {
    let directories: BTreeSet<&str> = graphs
        .iter()
        .filter_map(|graph| Some(graph.checkpoint.as_ref()?.directory.as_str()))
        .filter(|directory| !directory.is_empty())
        .collect();
    for directory in directories {
        let write = async { Store::open(directory, s3)?.check_writable().await };
        let reason = match tokio::time::timeout(WRITE_CHECK_TIMEOUT, write).await {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {} s", WRITE_CHECK_TIMEOUT.as_secs()),
        };
        return Err(Status::invalid_argument(format!(
            "the checkpoint directory {directory} is not writable: {reason}; set \
             'execution.checkpointing.dir' to a directory that all job managers and task managers \
             can write to"
        )));
    }
    Ok(())
}

/// Refuses a savepoint that is not there, is damaged, or does not fit the job.
async fn check_savepoint(
    leader: &Layers,
    graphs: &mut [v1::JobGraph],
    recovery: &Recovery,
) -> Result<Option<v1::EditVerdict>, Status> {
    let path = recovery.path.as_str();
    if path.is_empty() {
        return Ok(None);
    }
    let [graph] = graphs else {
        return Err(Status::invalid_argument(format!(
            "restoring from a savepoint requires a script with one job, but this script has {}; \
             put its INSERTs into a STATEMENT SET",
            graphs.len()
        )));
    };
    Profile::recorded(&leader.storage, &graph.profile)?
        .check_snapshot(path)
        .await?;
    if program::restore_flink_savepoint(leader, graph, recovery).await? {
        return Ok(None);
    }
    let opened = storage::open_savepoint(&leader.env.s3, path, Verify::Checksums).await;
    let from = opened.map_err(|error| unreadable(path, &error))?;
    let manifest = from.manifest.unwrap_or_default();
    if manifest.drained && !ALLOW_REPEATED_OUTPUT.get(&graph.options) {
        let mut refusal = weir_planning::state::drained_refusal(path);
        refusal.message += &format!(", or set '{ALLOW_REPEATED_OUTPUT}' to 'true'");
        // Front ends word it for applications.
        refusal.remedies.clear();
        return Err(refusal.into());
    }
    weir_edits::adopt(graph, &manifest);
    graph.query_time_ms = manifest.query_time_ms;
    let needs_hosting = graph.hosted.is_none() && weir_layout::hosted::is_hosted(&manifest);
    let is_latest = is_latest_state(leader.term.view().jobs().map(Arc::as_ref), &manifest, path);
    let mut edit = judge(
        graph,
        manifest,
        recovery.allow_non_restored_state,
        leader.env.connectors,
    )
    .map_err(|mut refusal| {
        if needs_hosting {
            refusal = refusal.with_remedy(stay_hosted());
        }
        let refusal = refusal.wrapped(|text| format!("cannot start from {path}: {text}"));
        Status::from(refusal.with_status(tonic::Code::InvalidArgument))
    })?;
    edit.record_in(graph);
    check_cluster_version(leader, graph)?;
    edit.limit((!is_latest).then(|| Hazard::LaterRows.to_string()));
    Ok(edit.verdict)
}

/// Whether the savepoint has stopped its job, and no job has continued from it. Plain jobs have no ledger that could tell more.
fn is_latest_state<'a>(
    jobs: impl Iterator<Item = &'a v1::JobRecord>,
    manifest: &v1::Manifest,
    path: &str,
) -> bool {
    let mut has_stopped = false;
    for job in jobs {
        if job.restored_from == path {
            return false;
        }
        has_stopped |= job.job_id == manifest.job_id
            && job.ended_ms > 0
            && !job.stop_directory.is_empty()
            && job
                .checkpoints
                .last()
                .is_some_and(|last| last.checkpoint_id == manifest.checkpoint_id);
    }
    has_stopped
}

fn unreadable(path: &str, error: &weir_snapshot::SnapshotError) -> Status {
    let message = format!("cannot start from {path}: {error}");
    let status = if error.is_damage() {
        Status::invalid_argument(message)
    } else {
        Status::failed_precondition(message)
    };
    if error.is_flink_snapshot() {
        return Problem::from(status).with_remedy(stay_hosted()).into();
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placed(directory: &str) -> Result<String, Status> {
        let mut checkpoint = v1::CheckpointConfig {
            directory: directory.to_owned(),
            ..Default::default()
        };
        place_checkpoints(&mut checkpoint, &S3Config::default())?;
        Ok(checkpoint.directory)
    }

    #[test]
    fn checkpoints_lie_in_one_place_for_all_processes() {
        for whole in ["", "/tmp/c", "file:///tmp/c"] {
            assert_eq!(placed(whole).unwrap(), whole);
        }
        let here = std::env::current_dir().unwrap();
        let expected = format!("file://{}/c", here.display());
        for relative in ["c", "./c", "file:c", "file://c"] {
            assert_eq!(placed(relative).unwrap(), expected, "{relative}");
        }
    }

    #[test]
    fn a_folder_that_cannot_be_opened_is_refused_before_the_job_runs() {
        for (directory, words) in [("s3://", "bucket name"), ("http://host/c", "'http'")] {
            let refused = placed(directory).unwrap_err();
            let text = refused.message();
            assert!(
                text.contains(words) && text.contains("checkpointing.dir"),
                "{text}"
            );
        }
    }
}
