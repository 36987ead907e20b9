//! Moves an application's job and state into its profile.
//!
//! A task manager can access only its own profile's storage, so the job manager copies the state
//! that a job starts from. Snapshots follow once no operation can return to the former profile.

use weir_common::config::{DEFAULT_PROFILE, effective_profile};
use weir_common::storage_layout;
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::application_snapshot::Status;
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::snapshot_operation::Kind::Export;

use super::draft::{Draft, in_progress};
use super::record::start_locations;
use super::world::Pass;
use super::{Effect, Outcome, layout};
use crate::spec::SpecExt as _;

/// Requests the update after profiles were configured or removed.
pub(super) const REQUESTER: &str = "profiles";
const RETRY_MS: i64 = 300_000;
const BEGUN_MOVES_MAX: usize = 32;

impl Draft {
    /// Where new checkpoints and snapshots go.
    pub(super) fn home(&self) -> String {
        layout::home(&self.state.directory, &self.state.profile)
    }

    fn is_in_former_home(&self, path: &str) -> bool {
        let mut former = self.state.former_profiles.iter();
        former.any(|profile| layout::contains(&layout::home(&self.state.directory, profile), path))
    }

    fn redirect(&mut self, from: &str, to: &str) {
        let points = self.state.resume.iter_mut().chain(&mut self.state.replaced);
        for point in points.filter(|point| layout::is_same(&point.path, from)) {
            to.clone_into(&mut point.path);
            point.job_id.clear();
        }
        for snapshot in self.snapshots.iter_mut().filter(|known| known.path == from) {
            to.clone_into(&mut snapshot.path);
        }
    }
}

impl Pass<'_> {
    pub(super) fn profile_of(&self, version: u64) -> String {
        let named = self.draft.spec(version).map_or("", |spec| &spec.profile);
        effective_profile(named, self.world.has_profiles).to_owned()
    }

    pub(super) fn target_profile(&self, progress: &v1::OperationProgress) -> String {
        if progress.without_profile {
            return String::new();
        }
        self.profile_of(progress.version)
    }

    pub(super) fn is_automatic_move(&self, progress: &v1::OperationProgress) -> bool {
        let mut operations = self.draft.operations.iter();
        progress.restarts_job
            && operations.any(|operation| {
                operation.id == progress.operation_id && operation.requested_by == REQUESTER
            })
    }

    /// A rollback needs its slots in the former profile.
    pub(super) fn hold_former_slots(&mut self, progress: &v1::OperationProgress) {
        let Some(fallback) = progress.fallback else {
            return;
        };
        let profile = if fallback.without_profile {
            String::new()
        } else {
            self.profile_of(fallback.version)
        };
        if profile != self.target_profile(progress) {
            let spec = self.draft.spec(fallback.version);
            let dedicated =
                self.draft.state.dedicated || spec.is_some_and(|spec| spec.is_dedicated());
            self.want(Effect::Reserve {
                operation: progress.operation_id,
                slots: fallback.parallelism,
                slot_bytes: None,
                dedicated,
                profile,
            });
        }
    }

    /// The code that is copied into another profile is deleted unless the application enters that profile.
    pub(super) fn expect_code_in(&mut self, profile: &str) {
        if profile != self.draft.state.profile {
            let home = layout::home(&self.draft.state.directory, profile);
            self.discard_once(&layout::code(&home));
        }
    }

    pub(super) fn enter_profile(&mut self, profile: &str) {
        if self.draft.state.profile == profile {
            return;
        }
        // They move in this order, one at a time, and only failed copies are passed over.
        let paths = self.draft.snapshots.iter().map(|snapshot| &snapshot.path);
        let unmoved = paths.filter(|path| self.draft.is_in_former_home(path));
        for path in Vec::from_iter(unmoved.take(BEGUN_MOVES_MAX).cloned()) {
            self.abandon_move(&path);
        }
        let former_code = layout::code(&self.draft.home());
        let state = &mut self.draft.state;
        let former = std::mem::replace(&mut state.profile, profile.to_owned());
        state.former_profiles.retain(|other| other != profile);
        state.former_profiles.push(former);
        state.profile_changes += 1;
        let code = layout::code(&self.draft.home());
        self.draft
            .state
            .garbage
            .retain(|garbage| garbage.path != code);
        self.discard(former_code, 0);
    }

    /// Deletes what may have been copied of a snapshot that was to move into the current profile.
    pub(super) fn abandon_move(&mut self, snapshot: &str) {
        if self.draft.is_in_former_home(snapshot) {
            let changes = self.draft.state.profile_changes;
            let copy = layout::moved_snapshot(&self.draft.home(), snapshot, changes);
            self.discard_late(copy);
        }
    }

    /// The path from which a job of the profile reads the state at `path`. Fails with the progress of the copy until that is complete.
    pub(super) fn readable_copy(
        &mut self,
        progress: &v1::OperationProgress,
        profile: &str,
        path: &str,
    ) -> Result<String, Box<Outcome>> {
        let directory = &self.draft.state.directory;
        let root = layout::root(directory);
        let segments = layout::segments(path);
        let inside = segments.strip_prefix(layout::segments(root).as_slice());
        if !inside.is_some_and(storage_layout::is_reserved)
            || layout::contains(&storage_layout::of_profile(root, profile), path)
        {
            return Ok(path.to_owned());
        }
        // An operation can launch several jobs.
        let moved = layout::moved(&layout::home(directory, profile));
        let to = format!(
            "{moved}/{}-{}-{}",
            progress.operation_id, progress.step_started_ms, self.draft.state.job_id
        );
        self.discard_once(&to);
        // As for the preparation, an application that was running outlasts a storage outage.
        let may_time_out = !progress.restarts_job || progress.fallback.is_some();
        let is_overdue = may_time_out && self.is_overdue(progress.step_started_ms);
        match self.want(Effect::Copy {
            from: path.to_owned(),
            to: to.clone(),
        }) {
            Outcome::Done => Ok(to),
            Outcome::Pending(cause) if is_overdue && !cause.is_empty() => {
                Err(Box::new(Outcome::failed(self.timed_out(&cause))))
            }
            outcome => Err(Box::new(outcome)),
        }
    }

    /// Whether an operation or a starting job may need this copy of code or state.
    pub(super) fn needs_copy(&self, path: &str) -> bool {
        let state = &self.draft.state;
        let is_launching = state
            .queue
            .first()
            .is_some_and(|first| first.step() != Step::Remove);
        let is_copy =
            path.ends_with(&layout::code("")) || layout::root(path).ends_with(&layout::moved(""));
        is_copy && (is_launching || state.started_from.is_some())
    }

    /// The copy is deleted as soon as nothing starts from it.
    fn discard_once(&mut self, path: &str) {
        if !(self.draft.state.garbage.iter()).any(|garbage| garbage.path == path) {
            self.discard(path.to_owned(), 0);
        }
    }

    pub(super) fn follow_profile(&mut self) {
        let state = &self.draft.state;
        // Standalone snapshots without an application have no version.
        let spec = self.draft.spec(state.version);
        let named = spec.map_or(&state.profile, |spec| &spec.profile);
        let profile = effective_profile(named, self.world.has_profiles).to_owned();
        if !state.queue.is_empty() || !state.captures.is_empty() {
            return;
        }
        if state.job_active && state.profile != profile {
            return self.enqueue_move();
        }
        if profile != DEFAULT_PROFILE || self.world.has_default_profile {
            self.enter_profile(&profile);
        }
        let state = &self.draft.state;
        if !state.former_profiles.is_empty() && state.started_from.is_none() {
            self.move_state();
            self.remove_former_checkpoints();
        }
    }

    fn enqueue_move(&mut self) {
        let (version, now_ms) = (self.draft.state.version, self.world.now_ms);
        // A new leader may have a corrected configuration.
        let is_recent = |operation: &v1::ApplicationOperation| {
            operation.requested_by == REQUESTER
                && now_ms - operation.ended_ms <= RETRY_MS.min(self.world.leading_ms)
        };
        // Such a job would start from the beginning.
        let program = self
            .job()
            .and_then(|job| job.graph.as_ref()?.hosted.as_ref());
        let is_batch = program.is_some_and(|program| program.batch);
        if is_batch || self.draft.operations.iter().any(is_recent) {
            return;
        }
        let operation = v1::ApplicationOperation {
            started_ms: now_ms,
            requested_by: REQUESTER.to_owned(),
            reason: "the cluster's profiles have changed".to_owned(),
            from_version: version,
            to_version: version,
            ..Default::default()
        };
        let progress = v1::OperationProgress {
            kind: Kind::Update.into(),
            restarts_job: true,
            no_start: true,
            ..Default::default()
        };
        self.draft.enqueue(operation, progress);
    }

    /// Those of the last job would otherwise stay until the next start.
    fn remove_former_checkpoints(&mut self) {
        let Some(job) = self.job() else { return };
        let path = format!("{}/{}", job.checkpoint_directory, job.job_id);
        let is_needed = start_locations(&self.draft.state, &self.draft.snapshots)
            .any(|location| layout::contains(&path, location));
        if self.draft.is_in_former_home(&path) && !is_needed {
            self.want(Effect::Remove { path });
        }
    }

    /// Copies one directory at a time. One that cannot be read stays where it is.
    fn move_state(&mut self) {
        let (home, state) = (self.draft.home(), &self.draft.state);
        let (changes, mut moves) = (state.profile_changes, Vec::new());
        for snapshot in &self.draft.snapshots {
            if snapshot.status() == Status::Ready && in_progress(snapshot, Export).is_none() {
                let to = layout::moved_snapshot(&home, &snapshot.path, changes);
                moves.push((snapshot.path.clone(), to, true));
            }
        }
        let is_listed = |path: &str| {
            self.draft
                .snapshots
                .iter()
                .any(|snapshot| layout::is_same(&snapshot.path, path))
        };
        if let Some(point) = &state.resume
            && !state.job_active
            && !is_listed(&point.path)
        {
            let to = format!("{}/p{changes}.{}", layout::moved(&home), point.created_ms);
            moves.push((point.path.clone(), to, false));
        }
        moves.retain(|(from, ..)| self.draft.is_in_former_home(from));
        for (from, to, is_snapshot) in moves {
            match self.want(Effect::Copy {
                from: from.clone(),
                to: to.clone(),
            }) {
                Outcome::Pending(_) => return,
                Outcome::Failed(_) => {}
                _ => {
                    self.draft.redirect(&from, &to);
                    // The copy of a checkpoint is kept only while it is the latest state.
                    return self.discard_once(if is_snapshot { &from } else { &to });
                }
            }
        }
    }
}
