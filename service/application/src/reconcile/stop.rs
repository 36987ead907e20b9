//! Ends the job for a stop, an update or a deletion, and removes a deleted application's files.

use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::application_snapshot::{Status as SnapshotStatus, Trigger};
use weir_proto::v1::application_state::Ending;
use weir_proto::v1::operation_progress::Step;

use super::operation::EndStep;
use super::world::{GRACE_MS, Pass, failure};
use super::{Effect, Outcome, layout};

/// Whether the state at `path` is what a drain of this job has left.
pub fn ends_with_drain(job: &v1::JobRecord, path: &str) -> bool {
    let is_last = job.checkpoints.last().is_some_and(|last| last.path == path);
    job.stop_drains && job.state() == v1::JobState::Finished && is_last
}

impl Pass<'_> {
    /// Returns whether the job has ended.
    pub(super) fn end_job(&mut self, progress: &mut v1::OperationProgress, step: EndStep) -> bool {
        if !self.draft.state.job_active {
            return true;
        }
        match step {
            EndStep::Begin if progress.force => {
                self.enter(progress, Step::Cancel, "cancelling the job");
            }
            EndStep::Begin => self.enter_suspend(progress),
            EndStep::Suspend => self.suspend(progress),
            // Needs no timeout: a job's cancellation does not wait for unresponsive task managers.
            EndStep::Cancel => {
                let job_id = self.job_id();
                self.want(Effect::Cancel { job_id });
            }
        }
        false
    }

    pub(super) fn enter_suspend(&mut self, progress: &mut v1::OperationProgress) {
        self.enter_stop(progress, Step::Suspend);
    }

    /// Enters a step that stops the job, and notes what runs again if the operation fails.
    pub(super) fn enter_stop(&mut self, progress: &mut v1::OperationProgress, step: Step) {
        let state = &self.draft.state;
        progress.fallback = Some(v1::Fallback {
            without_profile: self.world.has_profiles && state.profile.is_empty(),
            version: state.version,
            previous_version: state.previous_version,
            parallelism: state.parallelism,
        });
        progress.restarts_job = !matches!(progress.kind(), Kind::Stop | Kind::Delete);
        let description = format!("stopping version {}", state.version);
        self.enter(progress, step, &description);
    }

    /// Stops at a final checkpoint, which is incremental and so shortens the pause. The snapshot is
    /// copied from it afterwards.
    fn suspend(&mut self, progress: &mut v1::OperationProgress) {
        let age_ms = self.age_ms(progress.step_started_ms);
        let is_down = match self.job_state() {
            v1::JobState::Running | v1::JobState::Stopping => false,
            v1::JobState::Restarting | v1::JobState::Cancelling => true,
            _ => self.world.job_waits || age_ms >= GRACE_MS,
        };
        let why = if is_down || self.job_restarts() > progress.restarts {
            "it is not running"
        } else if age_ms >= self.world.limits.stop_timeout_ms {
            "its final checkpoint timed out ('applications.stop_timeout_ms')"
        } else {
            let job_id = self.job_id();
            self.want(Effect::Suspend {
                job_id,
                drain: progress.drain,
            });
            return;
        };
        let mut description = format!("cancelling the job at its last checkpoint, because {why}");
        if progress.kind() == Kind::Stop {
            description.push_str(
                "; any output of that checkpoint that is not committed yet needs another start",
            );
        }
        self.enter(progress, Step::Cancel, &description);
    }

    pub(super) fn record_stop(&mut self) {
        let state = &mut self.draft.state;
        assert!(!state.job_active);
        state.set_ending(Ending::Stopped);
        state.error.clear();
    }

    pub(super) fn complete_stop(&mut self, progress: &mut v1::OperationProgress) {
        if self.awaits_uncommitted_output() {
            return;
        }
        if progress.drain && self.draft.state.ending() != Ending::Finished {
            let error = failure(
                "the job has ended without completing the drain; the application is stopped at its latest checkpoint",
            );
            self.draft.add_error(progress.operation_id, &error);
        }
        self.record_stop();
        if progress.force {
            return self.finish(progress);
        }
        self.capture_checkpoint(progress, Trigger::Stop);
        self.finish_after_snapshot(progress);
    }

    pub(super) fn continue_deletion(&mut self, progress: &mut v1::OperationProgress) {
        self.record_stop();
        if progress.snapshot.is_empty() || self.draft.state.resume.is_none() {
            return self.enter_remove(progress);
        }
        self.capture_final(progress);
        let description = format!("keeping the state as snapshot '{}'", progress.snapshot);
        self.enter(progress, Step::Snapshot, &description);
    }

    pub(super) fn await_final_snapshot(&mut self, progress: &mut v1::OperationProgress) {
        let snapshot = self.draft.snapshot_mut(&progress.snapshot);
        match snapshot.map(|snapshot| snapshot.status()) {
            Some(SnapshotStatus::Ready) => self.enter_remove(progress),
            Some(SnapshotStatus::Creating) if !self.is_overdue(progress.step_started_ms) => {}
            _ => self.fail(
                progress,
                &failure("nothing was deleted, because the final snapshot was not written"),
            ),
        }
    }

    fn enter_remove(&mut self, progress: &mut v1::OperationProgress) {
        self.draft.state.captures.clear();
        self.enter(progress, Step::Remove, "deleting the files");
    }

    /// After the timeout the record is removed in any case, so that lost storage cannot keep an
    /// application from being deleted.
    pub(super) fn remove(&mut self, progress: &v1::OperationProgress) {
        let state = &self.draft.state;
        let homes = layout::homes(state);
        let garbage = state.garbage.iter().map(|garbage| garbage.path.clone());
        // A start that has failed can leave a copy in a profile that the application never entered.
        let strays = garbage
            .clone()
            .filter(|path| !homes.iter().any(|home| layout::contains(home, path)));
        let mut paths = Vec::from_iter(strays.chain(homes.clone()));
        if progress.keep_snapshots || self.draft.snapshots.iter().any(|it| it.standalone) {
            paths = vec![layout::versions(&state.directory)];
            for home in &homes {
                paths.push(layout::checkpoints(home));
                paths.extend((*home != state.directory).then(|| layout::code(home)));
            }
            if state.profile_changes > 0 {
                paths.extend(homes.iter().map(|home| layout::moved(home)));
            }
            paths.extend(garbage);
            let is_kept = |it: &v1::ApplicationSnapshot| match it.status() {
                SnapshotStatus::Ready => it.standalone || progress.keep_snapshots,
                // An export or another application may still need it.
                SnapshotStatus::Deleting => it.standalone,
                _ => false,
            };
            let dropped = self.draft.snapshots.iter().filter(|it| !is_kept(it));
            paths.extend(dropped.map(|it| it.path.clone()));
        }
        let mut is_done = true;
        for path in paths {
            if !is_done && path == self.draft.state.directory {
                break;
            }
            let outcome = self.want_in_time(Effect::Remove { path }, progress.step_started_ms);
            is_done &= !matches!(outcome, Outcome::Pending(_));
        }
        self.is_deleted = is_done;
    }
}
