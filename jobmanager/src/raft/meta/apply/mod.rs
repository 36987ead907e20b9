//! Applies the commands. Each is a function of the state, the command and the time in it.

mod change_application;
mod checkpoints;
mod jobs;
mod recover;

use std::sync::Arc;

use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

use super::view::{MetaState, Outcome, Refusal};

impl MetaState {
    /// Applies one entry of the log. A refused command has changed nothing.
    pub fn apply(&mut self, command: &v1::MetaCommand) -> Result<Outcome, Refusal> {
        let now_ms = command.now_ms;
        // Counting a later leader's commands would make a stale log look current.
        if let Some(tenure) = self.cluster.tenures.last_mut()
            && tenure.token == command.tenure
        {
            tenure.commands += 1;
        }
        match &command.command {
            Some(Command::SubmitJobs(c)) => return jobs::submit_jobs(self, c, now_ms),
            Some(Command::StartAttempt(c)) => jobs::start_attempt(self, c)?,
            Some(Command::SetJobState(c)) => jobs::set_job_state(self, c, now_ms)?,
            Some(Command::RescaleJob(c)) => jobs::rescale_job(self, c)?,
            Some(Command::BeginRound(c)) => jobs::begin_round(self, c)?,
            Some(Command::EndJob(c)) => jobs::end_job(self, c, now_ms)?,
            Some(Command::BeginCheckpoint(c)) => return checkpoints::begin_checkpoint(self, c),
            Some(Command::CompleteCheckpoint(c)) => checkpoints::complete_checkpoint(self, c)?,
            Some(Command::JobCleaned(c)) => checkpoints::job_cleaned(self, c),
            Some(Command::SavepointDeleted(c)) => checkpoints::savepoint_deleted(self, c),
            Some(Command::RaiseClusterVersion(c)) => {
                self.cluster_version = self.cluster_version.max(c.version)
            }
            Some(Command::ChangeApplication(c)) => change_application::apply(self, c, now_ms)?,
            Some(Command::BeginTenure(c)) => return Ok(super::tenure::begin(&mut self.cluster, c)),
            Some(Command::Recover(c)) => recover::apply(self, c, now_ms)?,
            Some(Command::UpdateCatalog(c)) => {
                super::catalog::apply(Arc::make_mut(&mut self.catalog), c)
                    .map_err(|error| Refusal(error.to_string()))?
            }
            // `read_entry` keeps such entries away from here.
            None => return Err(Refusal("the entry has no command".to_owned())),
        }
        Ok(Outcome::Done)
    }

    /// Like [`Self::active`], and refuses a command of any attempt but the current one.
    fn attempt(&mut self, job_id: &str, attempt: u64) -> Result<&mut v1::JobRecord, Refusal> {
        let job = self.active(job_id)?;
        if job.attempt != attempt {
            let refusal = format!("job {job_id} is at attempt {}, not {attempt}", job.attempt);
            return Err(Refusal(refusal));
        }
        Ok(job)
    }
}

#[cfg(test)]
mod tests;
