//! What becomes of a record when its cluster loses the application's directory, and when another cluster recovers it.

use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::application_state::Ending;
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::restore::Kind as RestoreKind;

use super::draft::Draft;
use super::record::changes_job;
use super::world::Pass;
use super::{Decision, Effect, RecordExt as _, Refusal, layout, remainder};

pub fn check_owned(record: &v1::ApplicationRecord) -> Result<(), Refusal> {
    let owner = record.state().taken_by.clone();
    if owner.is_empty() {
        return Ok(());
    }
    Err(Refusal::OtherCluster {
        name: record.application_name().to_owned(),
        owner,
    })
}

impl Pass<'_> {
    /// Ends the jobs and touches no file.
    pub(super) fn step_disowned(mut self, record: &v1::ApplicationRecord) -> Decision {
        let reason = format!("the application belongs to {}", self.draft.state.taken_by);
        self.draft
            .cancel_all_but_deletion(&reason, self.world.now_ms);
        self.follow_job();
        self.follow_replay();
        if self.draft.state.job_active {
            self.want(Effect::Cancel {
                job_id: self.job_id(),
            });
        } else if self.draft.state.replay.is_none() {
            if record.is_remainder() || !self.draft.state.queue.is_empty() {
                return remainder::removal(record, None);
            }
            self.draft.state.set_ending(Ending::Failed);
            self.draft.state.error = reason;
        }
        self.into_decision(record)
    }
}

impl Draft {
    fn cancel_all_but_deletion(&mut self, reason: &str, now_ms: i64) {
        for progress in self.state.queue.clone() {
            if progress.kind() != Kind::Delete {
                self.cancel(progress.operation_id, reason, now_ms);
            }
        }
    }
}

/// The record with which a cluster continues after the application's jobs were lost. `job` is the one that was active. An
/// operation in progress finds its job cancelled, and completes or rolls back.
pub fn recovered(
    record: &v1::ApplicationRecord,
    job: Option<&v1::JobRecord>,
    may_run: bool,
    requested_by: &str,
    now_ms: i64,
) -> v1::ApplicationRecord {
    let mut draft = Draft::of(record);
    if let Some(first) = draft.state.queue.first_mut() {
        // The sinks have the result of this backfill, so only its start is repeated.
        if first.backfill.is_some() && first.step() == Step::Await {
            first.set_step(Step::Launch);
        }
        let id = first.operation_id;
        let note = "continuing after the loss of the cluster, which has cancelled its jobs";
        draft.note(id, note, now_ms);
    }
    if !may_run {
        let reason = "cancelled by a recovery that leaves the application stopped";
        draft.cancel_all_but_deletion(reason, now_ms);
        draft.state.set_desired_state(v1::DesiredState::Stopped);
    } else if draft.state.job_active && draft.state.desired_state() == v1::DesiredState::Running {
        let has_checkpoint = job.is_some_and(|job| !job.checkpoints.is_empty());
        repeat_launch(&mut draft, has_checkpoint);
        let state = &mut draft.state;
        let running = v1::Fallback {
            without_profile: false,
            version: state.version,
            previous_version: state.previous_version,
            parallelism: state.parallelism,
        };
        // The update would have noted this when it stopped the job.
        let mut queue = state.queue.iter_mut();
        let update = queue.find(|progress| changes_job(progress.kind()) && !progress.background);
        if let Some(update) =
            update.filter(|update| ![0, running.version].contains(&update.version))
        {
            update.fallback.get_or_insert(running);
            update.restarts_job = true;
        }
        let operation = v1::ApplicationOperation {
            started_ms: now_ms,
            requested_by: requested_by.to_owned(),
            reason: "recovered from the storage".to_owned(),
            ..Default::default()
        };
        let progress = v1::OperationProgress {
            kind: Kind::Start.into(),
            restarts_job: true,
            // Until its first checkpoint, the job still needs the permission that it started with.
            restore: state.started_from.as_ref().map(|point| v1::Restore {
                allow_non_restored_state: point.allow_non_restored_state,
                ..Default::default()
            }),
            ..Default::default()
        };
        draft.enqueue(operation, progress);
    }
    v1::ApplicationRecord {
        state: Some(draft.state),
        versions: draft.versions,
        operations: draft.operations,
        ..record.clone()
    }
}

/// A job that was starting and cannot be rolled back starts again: from its own checkpoint, or else from the state that its
/// operation has chosen. Until it runs, `resume` still names the state that the operation replaces.
fn repeat_launch(draft: &mut Draft, has_checkpoint: bool) {
    let state = &mut draft.state;
    let first = state.queue.first_mut();
    let Some(progress) =
        first.filter(|first| first.step() == Step::Await && first.fallback.is_none())
    else {
        return;
    };
    progress.restarts_job = true;
    progress.set_step(Step::Launch);
    let restore = progress.restore.get_or_insert_default();
    if has_checkpoint {
        *restore = v1::Restore::default();
        progress.replaced_plan = None;
        return;
    }
    // The launch has used up the choice of an earlier deployment.
    let path = |point: &Option<v1::RestorePoint>| point.as_ref().map(|point| point.path.clone());
    let chosen = path(&state.started_from);
    restore.allow_non_restored_state |=
        (state.started_from.as_ref()).is_some_and(|point| point.allow_non_restored_state);
    if restore.kind() == RestoreKind::Unspecified && chosen != path(&state.resume) {
        let mut snapshots = draft.snapshots.iter();
        let snapshot = snapshots.find(|snapshot| Some(&snapshot.path) == chosen.as_ref());
        let (kind, source) = match (snapshot, chosen) {
            (Some(snapshot), _) => (RestoreKind::Snapshot, snapshot.name.clone()),
            (None, Some(path)) => (RestoreKind::Savepoint, path),
            (None, None) => (RestoreKind::None, String::new()),
        };
        restore.set_kind(kind);
        restore.source = source;
    }
}

/// Makes the locations in a backup relative to the storage in which its directory was found.
pub fn relocate(backup: &mut v1::ApplicationBackup, directory: &str) {
    let record = backup.record.get_or_insert_default();
    let state = record.state.get_or_insert_default();
    let former = std::mem::replace(&mut state.directory, directory.to_owned());
    let snapshots = record.snapshots.iter_mut();
    let mut locations = Vec::from_iter(snapshots.map(|snapshot| &mut snapshot.path));
    let points = [
        &mut state.resume,
        &mut state.started_from,
        &mut state.replaced,
    ];
    locations.extend(points.into_iter().flatten().map(|point| &mut point.path));
    let captures = state.captures.iter_mut();
    locations.extend(captures.map(|capture| &mut capture.checkpoint));
    locations.extend(state.garbage.iter_mut().map(|garbage| &mut garbage.path));
    let queued = state.queue.iter_mut().map(|progress| &mut progress.restore);
    let chosen = [&mut state.pending_restore, &mut state.requested_restore];
    for restore in queued.chain(chosen).flatten() {
        if restore.kind() == v1::restore::Kind::Savepoint {
            locations.push(&mut restore.source);
        }
        locations.push(&mut restore.resolved_path);
    }
    for job in &mut backup.jobs {
        locations.extend([
            &mut job.checkpoint_directory,
            &mut job.from_savepoint,
            &mut job.restored_from,
        ]);
        locations.extend(job.checkpoints.iter_mut().map(|taken| &mut taken.path));
    }
    let own = layout::segments(&former);
    let root = layout::segments(layout::root(&former));
    for location in locations.into_iter().filter(|path| !path.is_empty()) {
        let segments = layout::segments(location);
        let moved = |from: &[&str], to: &str| {
            Some(format!("{to}/{}", segments.strip_prefix(from)?.join("/")))
        };
        if let Some(new) = moved(&own, directory).or_else(|| moved(&root, layout::root(directory)))
        {
            *location = new;
        }
    }
}
