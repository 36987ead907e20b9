//! The life cycle of an application, as pure functions over its record.
//!
//! [`accept`] queues an operation. [`step`] compares the record with the world and returns either a
//! change for the Raft log or the effects that should be running. It remembers nothing between
//! calls, so a new leader continues an operation by calling it again.
//!
//! Output stays exact because of three rules:
//!
//! 1. A job is submitted in the log entry that records it, and only after the job before it ended.
//!    The replay of a backfill starts earlier, but writes only from then on.
//! 2. Sinks commit only checkpoints that are in the log, and a cancelled job completes no more. The
//!    last checkpoint of an ended job therefore matches the committed output.
//! 3. An update is rolled back only if its job has ended without a checkpoint.

mod accept;
mod advance;
mod backfill;
mod capture;
pub mod change;
mod draft;
mod export;
mod launch;
pub mod layout;
mod ledger;
mod metadata;
mod operation;
mod ownership;
mod profile;
mod record;
mod remainder;
mod repair;
mod request;
mod retention;
mod rollback;
mod schedule;
mod stop;
mod stored_plan;
mod switch;
mod uncertain;
mod versions;
mod world;

use weir_proto::v1;
use weir_proto::v1::application_state::Ending;

pub use accept::{Accepted, accept, check_no_backfill, check_precondition};
pub use backfill::was_interrupted;
use draft::Draft;
pub use metadata::{MetadataChange, check_tags, check_version_annotations};
pub use ownership::{check_owned, recovered, relocate};
pub use record::{RecordExt, VersionExt, is_latest};
pub use request::{Command, Deploy, Refusal, Request};
pub use rollback::{rollback_default, undo_choice_of_state};
pub use stop::ends_with_drain;
pub use stored_plan::stored_plan_refusal;
pub use uncertain::{choice_of_state, set_uncertain_checkpoint, uncertain_checkpoint};
use world::Pass;
pub use world::{Decision, Effect, Limits, Observation, Outcome, PlannedVersion, Round};

/// Steps that one log entry may combine. Any further ones follow in the next entry.
const STEPS_PER_ENTRY: usize = 32;

/// Decides what to do next about an application.
pub fn step(record: &v1::ApplicationRecord, observation: &Observation<'_>) -> Decision {
    let mut pass = Pass::new(Draft::of(record), observation);
    if let Some(owner) = observation.taken_by {
        owner.clone_into(&mut pass.draft.state.taken_by);
    }
    if !pass.draft.state.taken_by.is_empty() {
        return pass.step_disowned(record);
    }
    pass.advance_exports();
    if record.is_remainder() {
        return pass.step_remainder(record);
    }
    pass.follow_job();
    pass.follow_replay();
    pass.advance_captures();
    pass.follow_profile();
    pass.follow_schedule();
    for _ in 0..STEPS_PER_ENTRY {
        // After a submission, the observed job is no longer the application's.
        if pass.submission.is_some()
            || pass.is_deleted
            || pass.has_stray_replay()
            || !pass.advance_queue()
        {
            break;
        }
    }
    pass.fail_abandoned_snapshots();
    if pass.is_deleted {
        return remainder::removal(record, pass.remainder());
    }
    pass.draft.keep_versions_increasing(observation.now_ms);
    if pass.draft.state.queue.is_empty() {
        pass.follow_uncommitted_output();
    }
    pass.settle();
    pass.enforce_retention();
    pass.into_decision(record)
}

impl Pass<'_> {
    /// Records the end of the job, and releases the restore points that it has replaced.
    fn follow_job(&mut self) {
        if !self.draft.state.job_active {
            return;
        }
        let job = self.job();
        let state = &mut self.draft.state;
        let latest = job.and_then(|job| record::latest_of_job(job, state.version));
        if latest.is_some() {
            state.replaced = None;
            ledger::advance(state);
        }
        let (ending, error) = match job.map(|job| (job.state(), &job.error)) {
            Some((v1::JobState::Finished, _)) => (Ending::Finished, String::new()),
            Some((v1::JobState::Canceled, _)) => (Ending::Stopped, String::new()),
            Some((v1::JobState::Failed, error)) => (Ending::Failed, draft::shortened(error)),
            None => (Ending::Failed, "the job's record is missing".to_owned()),
            Some(_) => {
                if latest.is_some() {
                    state.resume = None;
                    state.started_from = None;
                }
                return;
            }
        };
        state.resume = latest.or(state.resume.take());
        state.started_from = None;
        state.job_active = false;
        state.next_ledger = None;
        state.set_ending(ending);
        state.error = error;
        if ending == Ending::Failed {
            self.draft.rate_current_version(false);
        }
    }

    /// Advances the first operation by one step. Returns whether it has moved.
    fn advance_queue(&mut self) -> bool {
        let Some(mut progress) = self.draft.state.queue.first().cloned() else {
            return false;
        };
        let before = progress.step();
        self.advance(&mut progress);
        match self.draft.state.queue.first_mut() {
            Some(first) if first.operation_id == progress.operation_id => {
                first.clone_from(&progress);
                self.hold_slots(&progress);
                progress.step() != before
            }
            _ => true,
        }
    }

    /// With no operation left, the desired state and the parallelism follow the facts.
    fn settle(&mut self) {
        let observed = self.job_parallelism();
        let state = &mut self.draft.state;
        if !state.queue.is_empty() {
            return;
        }
        state.set_desired_state(match state.job_active || state.ending() == Ending::Failed {
            true => v1::DesiredState::Running,
            false => v1::DesiredState::Stopped,
        });
        state.parallelism = observed.unwrap_or(state.parallelism);
    }
}
