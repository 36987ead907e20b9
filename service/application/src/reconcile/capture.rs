//! Creates snapshots: as a savepoint of the running job, or as a copy of an ended job's checkpoint.
//!
//! A capture outlives its operation, so that a cancelled operation leaves neither a stray
//! directory nor a savepoint that the index does not list.

use super::world::failure;
use weir_common::problem::{Action, Problem};
use weir_proto::v1;
use weir_proto::v1::application_snapshot::{Status, Trigger};
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::snapshot_operation::Kind::Create;

use super::draft::{end_snapshot_operation, in_progress};
use super::world::{GRACE_MS, Pass};
use super::{Effect, Outcome, layout};
use crate::spec::SpecExt as _;

const SHOW_STATUS: &str = "`weir app status`";
const SAVEPOINT_TRIES: u32 = 3;

/// How a capture has ended: with the size of the state, or with an error.
type Ended = Result<u64, String>;

impl Pass<'_> {
    pub(super) fn begin_snapshot(&mut self, progress: &mut v1::OperationProgress) {
        if !self.draft.state.job_active {
            return self.fail(progress, &failure("the application is not running"));
        }
        let trigger = match progress.background {
            true => Trigger::Schedule,
            false => Trigger::User,
        };
        self.capture_job(progress.operation_id, &progress.snapshot, trigger);
        self.finish_after_snapshot(progress);
    }

    /// Clients of the MSF API expect a snapshot of every update, even of one that keeps the job.
    pub(super) fn capture_kept_job(&mut self, progress: &v1::OperationProgress) {
        if self.draft.state.increasing_versions
            && progress.version != self.draft.state.version
            && self.takes_automatic_snapshots()
            && self.job_state() == v1::JobState::Running
        {
            let name = self
                .draft
                .new_system_snapshot_name("update", self.world.now_ms);
            self.capture_job(progress.operation_id, &name, Trigger::Update);
        }
    }

    fn capture_job(&mut self, id: u64, name: &str, trigger: Trigger) {
        let source = v1::RestorePoint {
            job_id: self.job_id(),
            version: self.draft.state.version,
            created_ms: self.world.now_ms,
            ..Default::default()
        };
        self.add_capture(id, name, trigger, source);
    }

    fn takes_automatic_snapshots(&self) -> bool {
        let spec = self.draft.spec(self.draft.state.version);
        spec.is_none_or(|spec| spec.takes_automatic_snapshots())
    }

    /// Keeps the latest checkpoint as a snapshot, unless a snapshot has that state already.
    pub(super) fn capture_checkpoint(
        &mut self,
        progress: &v1::OperationProgress,
        trigger: Trigger,
    ) {
        let is_wanted = self.takes_automatic_snapshots() || progress.repair.is_some();
        let Some(mut point) = self.draft.state.resume.clone().filter(|_| is_wanted) else {
            return;
        };
        // A snapshot that was deleted while the job ran stays its latest state until the next checkpoint.
        let homes = layout::homes(&self.draft.state);
        let mut temporary = homes
            .iter()
            .flat_map(|home| [layout::checkpoints(home), layout::moved(home)]);
        let is_temporary = !point.job_id.is_empty()
            || temporary.any(|directory| layout::contains(&directory, &point.path))
            || self.draft.snapshots.iter().any(|snapshot| {
                layout::is_same(&snapshot.path, &point.path)
                    && snapshot.status() == Status::Deleting
            });
        if !is_temporary || self.draft.snapshot_of_latest().is_some() {
            return;
        }
        // State that was chosen by its path has no time yet, by which to recognize its copy.
        if point.created_ms == 0 {
            point.created_ms = self.world.now_ms;
            self.draft.state.resume = Some(point.clone());
        }
        let prefix = match trigger {
            Trigger::Stop => "stop",
            _ => "update",
        };
        let name = self
            .draft
            .new_system_snapshot_name(prefix, self.world.now_ms);
        self.add_capture(progress.operation_id, &name, trigger, point);
    }

    /// Writes the snapshot that a deletion keeps, unless it exists.
    pub(super) fn capture_final(&mut self, progress: &v1::OperationProgress) {
        if let Some(point) = self.draft.state.resume.clone()
            && self.draft.snapshot_mut(&progress.snapshot).is_none()
        {
            let (id, name) = (progress.operation_id, &progress.snapshot);
            self.add_capture(id, name, Trigger::Stop, point);
        }
    }

    fn add_capture(&mut self, id: u64, name: &str, trigger: Trigger, source: v1::RestorePoint) {
        // A user's snapshot is listed from the moment of the request. The profile may have changed since.
        let path = layout::snapshot(&self.draft.home(), id, name, 0);
        if let Some(listed) = self.draft.snapshot_mut(name) {
            listed.version = source.version;
            listed.path = path;
        } else {
            let snapshot = v1::ApplicationSnapshot {
                name: name.to_owned(),
                trigger: trigger.into(),
                version: source.version,
                created_ms: source.created_ms,
                state_bytes: source.state_bytes,
                standalone: trigger != Trigger::User && self.draft.has_standalone_policy(),
                ..Default::default()
            };
            self.draft.add_snapshot(snapshot, id, self.world.now_ms);
        }
        self.draft.state.captures.push(v1::SnapshotProgress {
            snapshot: name.to_owned(),
            operation_id: id,
            job_id: source.job_id,
            checkpoint: source.path,
            started_ms: self.world.now_ms,
            ..Default::default()
        });
        self.draft
            .edit(id, |operation| name.clone_into(&mut operation.snapshot));
    }

    fn capture_of(&self, progress: &v1::OperationProgress) -> Option<&v1::SnapshotProgress> {
        let mut captures = self.draft.state.captures.iter();
        captures.find(|it| it.operation_id == progress.operation_id)
    }

    pub(super) fn finish_after_snapshot(&mut self, progress: &mut v1::OperationProgress) {
        let Some(capture) = self.capture_of(progress) else {
            return self.finish(progress);
        };
        let description = format!("writing snapshot '{}'", capture.snapshot);
        self.enter(progress, Step::Snapshot, &description);
    }

    pub(super) fn is_capturing(&self, progress: &v1::OperationProgress) -> bool {
        self.capture_of(progress).is_some()
    }

    pub(super) fn advance_captures(&mut self) {
        for mut capture in std::mem::take(&mut self.draft.state.captures) {
            let snapshot = self.draft.snapshot_mut(&capture.snapshot);
            let Some(snapshot) = snapshot.cloned() else {
                continue;
            };
            let ended = match capture.checkpoint.is_empty() {
                true => self.take_savepoint(&mut capture, &snapshot.path),
                false => self.copy_checkpoint(&capture, &snapshot),
            };
            match ended {
                None => self.draft.state.captures.push(capture),
                Some(Ok(state_bytes)) => {
                    if let Some(snapshot) = self.draft.snapshot_mut(&capture.snapshot) {
                        snapshot.set_status(Status::Ready);
                        snapshot.state_bytes = state_bytes;
                        end_snapshot_operation(snapshot, Create, None, self.world.now_ms);
                    }
                }
                Some(Err(error)) => self.drop_capture(&capture, &snapshot, &error),
            }
        }
    }

    fn copy_checkpoint(
        &mut self,
        capture: &v1::SnapshotProgress,
        snapshot: &v1::ApplicationSnapshot,
    ) -> Option<Ended> {
        // The copy would compete with the next job's restore and first checkpoint.
        let first = self.draft.state.queue.first();
        let is_switching = first.is_some_and(|it| {
            it.operation_id == capture.operation_id && it.step() != Step::Snapshot
        });
        if is_switching && self.age_ms(capture.started_ms) < self.world.limits.stop_timeout_ms {
            return None;
        }
        let effect = Effect::Copy {
            from: capture.checkpoint.clone(),
            to: snapshot.path.clone(),
        };
        // A checkpoint that a later job has replaced is deleted when its capture ends.
        let is_awaited =
            first.is_some_and(|progress| progress.operation_id == capture.operation_id);
        let outcome = if snapshot.trigger() == Trigger::Update || !is_awaited {
            self.want(effect)
        } else {
            self.want_in_time(effect, capture.started_ms)
        };
        match outcome {
            Outcome::Pending(_) => None,
            Outcome::Failed(error) => Some(Err(error.to_string())),
            _ => Some(Ok(snapshot.state_bytes)),
        }
    }

    /// A requested savepoint is bounded by the job's checkpoint timeout.
    fn take_savepoint(&mut self, capture: &mut v1::SnapshotProgress, path: &str) -> Option<Ended> {
        let job = self.job().filter(|job| job.job_id == capture.job_id);
        let is_active = job.is_some() && self.draft.state.job_active;
        let mut error = "the leader changed".to_owned();
        if is_active && capture.term == self.world.term {
            let (job_id, path) = (capture.job_id.clone(), path.to_owned());
            match self.want(Effect::Savepoint { job_id, path }) {
                Outcome::Pending(_) => return None,
                Outcome::Failed(reason) => error = reason.to_string(),
                _ => {}
            }
        }
        let mut recorded = job.iter().flat_map(|job| &job.checkpoints);
        if let Some(savepoint) = recorded.find(|it| it.path == path) {
            return Some(Ok(savepoint.state_bytes));
        }
        if !is_active {
            return Some(Err("the job has ended".to_owned()));
        }
        if capture.term == 0 {
            return self.request_savepoint(capture);
        }
        if capture.tries >= SAVEPOINT_TRIES {
            return Some(Err(error));
        }
        self.discard_partial(path);
        let (directory, name) = (&self.draft.home(), &capture.snapshot);
        let next = layout::snapshot(directory, capture.operation_id, name, capture.tries);
        self.draft.snapshot_mut(name)?.path = next;
        capture.term = 0;
        capture.started_ms = self.world.now_ms;
        None
    }

    fn request_savepoint(&mut self, capture: &mut v1::SnapshotProgress) -> Option<Ended> {
        if self.job_state() == v1::JobState::Running {
            capture.term = self.world.term;
            capture.tries += 1;
            return None;
        }
        let patience_ms = match self.successor() {
            Some(_) => GRACE_MS,
            None => self.world.limits.stop_timeout_ms,
        };
        let error = format!("the job is not running; {SHOW_STATUS} shows why");
        (self.age_ms(capture.started_ms) >= patience_ms).then_some(Err(error))
    }

    /// Fails the snapshots whose operation has ended before it began to write them.
    pub(super) fn fail_abandoned_snapshots(&mut self) {
        let state = &self.draft.state;
        let is_abandoned = |snapshot: &&v1::ApplicationSnapshot| {
            snapshot.status() == Status::Creating
                && !state.captures.iter().any(|it| it.snapshot == snapshot.name)
                && !state.queue.iter().any(|it| it.snapshot == snapshot.name)
        };
        let abandoned = self.draft.snapshots.iter().filter(is_abandoned);
        for snapshot in abandoned.cloned().collect::<Vec<_>>() {
            let id = in_progress(&snapshot, Create).map(|it| it.application_operation);
            let operation = self.draft.operations.iter().find(|it| Some(it.id) == id);
            let error = operation
                .map(|it| it.error.clone())
                .filter(|it| !it.is_empty());
            self.fail_snapshot(&snapshot, error.as_deref().unwrap_or("cancelled"));
        }
    }

    fn fail_snapshot(&mut self, snapshot: &v1::ApplicationSnapshot, error: &str) {
        self.discard_partial(&snapshot.path);
        if !snapshot.keep_on_failure {
            self.draft.snapshots.retain(|it| it.name != snapshot.name);
        } else if let Some(listed) = self.draft.snapshot_mut(&snapshot.name) {
            listed.set_status(Status::Failed);
            end_snapshot_operation(listed, Create, Some(error), self.world.now_ms);
        }
    }

    fn drop_capture(
        &mut self,
        capture: &v1::SnapshotProgress,
        snapshot: &v1::ApplicationSnapshot,
        error: &str,
    ) {
        let (id, name) = (capture.operation_id, &snapshot.name);
        self.fail_snapshot(snapshot, error);
        let error: Problem = failure(format!("failed to write snapshot '{name}': {error}"))
            .marking(Action::ShowStatus.worded(SHOW_STATUS));
        match snapshot.trigger() {
            // The update itself does not depend on its snapshot.
            Trigger::Update => self.draft.note(id, &error.to_string(), self.world.now_ms),
            Trigger::Stop => {
                let error = error.wrapped(|text| {
                    format!("{text}; the application is stopped and keeps its checkpoint")
                });
                self.draft.add_error(id, &error);
            }
            _ => return self.draft.add_error(id, &error),
        }
        self.draft.edit(id, |operation| operation.snapshot.clear());
    }
}
