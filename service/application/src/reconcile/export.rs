//! Copies snapshots to directories that users name. Weir never deletes anything there. Also copies savepoints from them.

use weir_proto::v1::application_snapshot::Status;
use weir_proto::v1::snapshot_operation::Kind::{Create, Export};

use super::draft::{end_snapshot_operation, in_progress};
use super::world::Pass;
use super::{Effect, Outcome};

impl Pass<'_> {
    pub(super) fn advance_exports(&mut self) {
        for index in 0..self.draft.snapshots.len() {
            let snapshot = &self.draft.snapshots[index];
            let Some(export) = in_progress(snapshot, Export) else {
                continue;
            };
            let (from, to) = (snapshot.path.clone(), export.path.clone());
            let started_ms = export.started_ms;
            // A conversion takes as long as the state is large, and ends by itself after an error.
            let outcome = if export.canonical {
                self.want(Effect::Convert { from, to })
            } else {
                self.want_in_time(Effect::Copy { from, to }, started_ms)
            };
            let error = match outcome {
                Outcome::Pending(_) => continue,
                Outcome::Failed(error) => Some(error.to_string()),
                _ => None,
            };
            let snapshot = &mut self.draft.snapshots[index];
            end_snapshot_operation(snapshot, Export, error.as_deref(), self.world.now_ms);
        }
    }

    pub(super) fn advance_imports(&mut self) {
        for index in 0..self.draft.snapshots.len() {
            let snapshot = &self.draft.snapshots[index];
            let creation = in_progress(snapshot, Create);
            let Some(import) = creation.filter(|creation| !creation.source.is_empty()) else {
                continue;
            };
            let (from, to) = (import.source.clone(), snapshot.path.clone());
            let started_ms = import.started_ms;
            let (status, error) = match self.want_in_time(Effect::Copy { from, to }, started_ms) {
                Outcome::Pending(_) => continue,
                Outcome::Failed(error) => (Status::Failed, Some(error.to_string())),
                _ => (Status::Ready, None),
            };
            if status == Status::Failed {
                self.discard_partial(&self.draft.snapshots[index].path.clone());
            }
            let snapshot = &mut self.draft.snapshots[index];
            snapshot.set_status(status);
            end_snapshot_operation(snapshot, Create, error.as_deref(), self.world.now_ms);
        }
    }
}
