//! Bounds the histories, and deletes the files of what is dropped.

use std::collections::BTreeSet;

use super::world::failure;
use weir_proto::v1;
use weir_proto::v1::application_operation::Status as OperationStatus;
use weir_proto::v1::application_snapshot::{Status, Trigger};
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::snapshot_operation::Kind::Export;

use super::draft::in_progress;
use super::world::Pass;
use super::{Effect, Outcome, VersionExt as _, layout};
use crate::spec::SpecExt as _;

const VERSIONS_KEPT: usize = 20;
/// Counted separately for users' operations and Weir's own, so that neither displaces the other.
const OPERATIONS_KEPT: usize = 50;
/// Snapshots taken on stop and update.
const AUTOMATIC_SNAPSHOTS_KEPT: usize = 5;
/// Reached only if the storage refuses deletions for a long time.
const GARBAGE_MAX: usize = 256;
/// A write that was under way may still take effect this long after it was abandoned.
const LATE_WRITES_MS: i64 = 120_000;

impl Pass<'_> {
    pub(super) fn enforce_retention(&mut self) {
        self.prune_versions();
        self.prune_operations(true);
        self.prune_operations(false);
        // A version that may still be rolled back does not decide.
        let state = &self.draft.state;
        let is_settled = state.queue.iter().all(|queued| queued.fallback.is_none());
        let spec = self.draft.spec(state.version).filter(|_| is_settled);
        if let Some(kept) = spec.map(|spec| spec.snapshots_kept() as usize) {
            self.prune_snapshots(&[Trigger::Schedule], kept);
        }
        // Until an update has ended, it is not known which version is the previous one.
        if self.draft.state.queue.is_empty() {
            self.prune_snapshots(&[Trigger::Stop, Trigger::Update], AUTOMATIC_SNAPSHOTS_KEPT);
        }
        self.remove_snapshots();
        self.remove_garbage();
    }

    fn prune_versions(&mut self) {
        let state = &self.draft.state;
        let mut needed = vec![state.version, state.previous_version];
        for progress in &state.queue {
            let fallback = progress.fallback.unwrap_or_default();
            needed.extend([
                progress.version,
                fallback.version,
                fallback.previous_version,
            ]);
        }
        let surplus = self.draft.versions.len().saturating_sub(VERSIONS_KEPT);
        let numbers = self.draft.versions.iter().map(|it| it.number);
        let unneeded = numbers.filter(|it| !needed.contains(it));
        let dropped: Vec<u64> = unneeded.take(surplus).collect();
        let versions = &mut self.draft.versions;
        let removed = versions.extract_if(.., |it| dropped.contains(&it.number));
        let mut unused: BTreeSet<u64> = removed.map(|it| it.origin()).collect();
        unused.retain(|origin| !versions.iter().any(|it| it.origin() == *origin));
        for number in unused {
            let path = layout::version(&self.draft.state.directory, number);
            self.discard(path, 0);
        }
    }

    fn prune_operations(&mut self, by_weir: bool) {
        let counts = |it: &v1::ApplicationOperation| {
            let is_own = matches!(
                it.requested_by.as_str(),
                "autoscaler" | "schedule" | super::profile::REQUESTER
            );
            is_own == by_weir && it.status() != OperationStatus::InProgress
        };
        let operations = &mut self.draft.operations;
        let ended = operations.iter().filter(|it| counts(it)).count();
        let mut surplus = ended.saturating_sub(OPERATIONS_KEPT);
        operations.retain(|operation| {
            let is_dropped = surplus > 0 && counts(operation);
            surplus -= usize::from(is_dropped);
            !is_dropped
        });
    }

    fn prune_snapshots(&mut self, triggers: &[Trigger], kept: usize) {
        let snapshots = self.draft.snapshots.iter().rev();
        let ready = snapshots.filter(|it| it.status() == Status::Ready);
        let previous = self.draft.state.previous_version;
        let for_rollback = ready.clone().find(|it| it.version == previous);
        let surplus = ready.filter(|it| triggers.contains(&it.trigger()));
        let dropped: Vec<String> = surplus
            .skip(kept)
            // The last snapshot of the previous version may be the only way back to it.
            .filter(|it| it.trigger() == Trigger::Schedule || Some(*it) != for_rollback)
            .filter(|it| !self.is_in_use(&it.path))
            .map(|it| it.name.clone())
            .collect();
        for name in dropped {
            self.draft.mark_for_deletion(&name, self.world.now_ms);
        }
    }

    /// A savepoint is also the running job's restore point until its next checkpoint.
    fn is_in_use(&self, path: &str) -> bool {
        let latest = self.job().and_then(|job| job.checkpoints.last());
        self.draft.starts_from(path)
            || self.needs_copy(path)
            || latest.is_some_and(|it| it.path == path)
    }

    fn is_removed(&mut self, path: &str) -> bool {
        if let Some((origin, sha256)) = layout::parse_replaced_plan(path) {
            return self.is_plan_settled(origin, sha256);
        }
        let effect = Effect::Remove {
            path: path.to_owned(),
        };
        !self.is_in_use(path) && !matches!(self.want(effect), Outcome::Pending(_))
    }

    /// Whether the plan is deleted, or has become a version's.
    fn is_plan_settled(&mut self, origin: u64, sha256: &str) -> bool {
        // An operation that has planned may return to this plan.
        let first = self.draft.state.queue.first();
        if first.is_some_and(|progress| {
            progress.step() != Step::Plan || self.is_overdue(progress.step_started_ms)
        }) {
            return false;
        }
        let mut versions = self.draft.versions.iter();
        if versions.any(|version| version.origin() == origin && version.plan_sha256 == sha256) {
            return true;
        }
        let sha256 = sha256.to_owned();
        let outcome = self.want(Effect::RemovePlan { origin, sha256 });
        !matches!(outcome, Outcome::Pending(_))
    }

    /// Planning waits for such a deletion, because main() can produce the same files again.
    pub(super) fn is_removing_plan(&self) -> bool {
        self.draft.state.garbage.iter().any(|garbage| {
            garbage.not_before_ms <= self.world.now_ms
                && layout::parse_replaced_plan(&garbage.path).is_some()
        })
    }

    /// Deletes whichever of a version's old and new plan it does not keep.
    pub(super) fn discard_either_plan(&mut self, origin: u64, plans: [&str; 2]) {
        for sha256 in plans {
            let path = layout::replaced_plan(&self.draft.state.directory, origin, sha256);
            let garbage = &mut self.draft.state.garbage;
            garbage.retain(|garbage| garbage.path != path);
            self.discard_late(path);
        }
    }

    pub(super) fn remove_snapshots(&mut self) {
        let snapshots = self.draft.snapshots.iter();
        let deleting = snapshots.filter(|it| it.status() == Status::Deleting);
        let unneeded = deleting.filter(|it| in_progress(it, Export).is_none());
        let paths: Vec<String> = unneeded.map(|it| it.path.clone()).collect();
        for path in paths {
            if self.is_removed(&path) {
                self.abandon_move(&path);
                self.draft.snapshots.retain(|it| it.path != path);
            }
        }
    }

    pub(super) fn remove_garbage(&mut self) {
        let mut garbage = std::mem::take(&mut self.draft.state.garbage);
        garbage.retain(|it| it.not_before_ms > self.world.now_ms || !self.is_removed(&it.path));
        self.draft.state.garbage = garbage;
    }

    pub(super) fn discard(&mut self, path: String, not_before_ms: i64) {
        let garbage = &mut self.draft.state.garbage;
        if garbage.len() >= GARBAGE_MAX {
            garbage.remove(0);
        }
        garbage.push(v1::Garbage {
            path,
            not_before_ms,
        });
    }

    /// Deletes the directory of a failed snapshot now, and again when no writer can be left.
    pub(super) fn discard_partial(&mut self, path: &str) {
        self.discard(path.to_owned(), 0);
        self.discard_late(path.to_owned());
    }

    /// Deletes a directory when no writer can be left.
    pub(super) fn discard_late(&mut self, path: String) {
        self.discard(path, self.world.now_ms + LATE_WRITES_MS);
    }

    /// The request has marked the snapshot, and [`Self::remove_snapshots`] deletes it.
    pub(super) fn delete_snapshot(&mut self, progress: &mut v1::OperationProgress) {
        let name = progress.snapshot.clone();
        if self.draft.snapshot_mut(&name).is_none() {
            return self.finish(progress);
        }
        if progress.step() == Step::Unspecified {
            let description = format!("deleting snapshot '{name}'");
            return self.enter(progress, Step::Remove, &description);
        }
        if self.is_overdue(progress.step_started_ms) || self.gives_way_to(progress).is_some() {
            let error = format!("snapshot '{name}' is not deleted yet; Weir keeps trying");
            self.fail(progress, &failure(error));
        }
    }
}
