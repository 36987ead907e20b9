//! RescaleJob: the graph changes between two attempts, of which the first cannot hand over to the second.

use weir_job::rescale::Rescale;
use weir_proto::v1;

use super::{MetaState, Outcome, Refusal, check_attempt};
use crate::raft::meta::view::state_name;

pub(super) fn apply(
    state: &mut MetaState,
    command: &v1::RescaleJobCommand,
) -> Result<Outcome, Refusal> {
    let job = state.active(&command.job_id)?;
    check_attempt(job, command.attempt)?;
    if job.state() != v1::JobState::Running {
        return Err(Refusal(format!(
            "job {} is {}; only a running job can be rescaled",
            job.job_id,
            state_name(job.state())
        )));
    }
    if let Some(graph) = &mut job.graph {
        let rescale = Rescale {
            parallelism: command.parallelism,
            vertices: command.vertices.clone(),
        };
        rescale.apply(graph);
    }
    job.set_state(v1::JobState::Restarting);
    Ok(Outcome::Done)
}
