//! The commands, as their proposers write them.

use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

/// Builds the entry's content.
pub fn at(now_ms: i64, command: Command) -> v1::MetaCommand {
    v1::MetaCommand {
        now_ms,
        command: Some(command),
        // Set when the entry is proposed.
        cluster_version: 0,
        tenure: 0,
    }
}

/// The entry that raises the cluster version.
pub fn raise_version(version: u32) -> v1::MetaCommand {
    let raise = v1::RaiseClusterVersionCommand { version };
    at(0, Command::RaiseClusterVersion(raise))
}

/// A change of state without an error.
pub fn set_state(job_id: &str, state: v1::JobState) -> Command {
    Command::SetJobState(v1::SetJobStateCommand {
        job_id: job_id.to_owned(),
        state: state.into(),
        ..Default::default()
    })
}

/// The job failed and is to be restarted.
pub fn restarting(job_id: &str, error: &str) -> Command {
    Command::SetJobState(v1::SetJobStateCommand {
        job_id: job_id.to_owned(),
        state: v1::JobState::Restarting.into(),
        error: error.to_owned(),
        restart: true,
        ..Default::default()
    })
}

/// The job is to stop behind a savepoint.
pub fn stopping(job_id: &str, directory: &str, request_id: &str, drain: bool) -> Command {
    Command::SetJobState(v1::SetJobStateCommand {
        job_id: job_id.to_owned(),
        state: v1::JobState::Stopping.into(),
        stop_drains: drain,
        stop_directory: directory.to_owned(),
        stop_request_id: request_id.to_owned(),
        ..Default::default()
    })
}

/// The next attempt runs at another parallelism.
pub fn rescale(job_id: &str, attempt: u64, rescale: &Rescale) -> Command {
    Command::RescaleJob(v1::RescaleJobCommand {
        job_id: job_id.to_owned(),
        attempt,
        parallelism: rescale.parallelism,
        vertices: rescale.vertices.clone(),
    })
}

/// The next attempt of a replay runs this graph.
pub fn begin_round(job_id: &str, attempt: u64, graph: &v1::JobGraph) -> Command {
    Command::BeginRound(v1::BeginRoundCommand {
        job_id: job_id.to_owned(),
        attempt,
        graph: Some(graph.clone()),
    })
}

/// The job has ended before its data.
pub fn end(job_id: &str, state: v1::JobState, error: &str) -> Command {
    Command::EndJob(v1::EndJobCommand {
        job_id: job_id.to_owned(),
        state: state.into(),
        error: error.to_owned(),
        subtasks: Vec::new(),
    })
}

/// The job has done all its work.
pub fn finished(job_id: &str, subtasks: Vec<v1::SubtaskInfo>) -> Command {
    Command::EndJob(v1::EndJobCommand {
        job_id: job_id.to_owned(),
        state: v1::JobState::Finished.into(),
        error: String::new(),
        subtasks,
    })
}
