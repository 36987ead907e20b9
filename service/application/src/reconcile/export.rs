//! Copies snapshots to directories that users name. Weir never deletes anything there.

use weir_proto::v1::snapshot_operation::Kind::Export;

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
            let error = match self.want_in_time(Effect::Copy { from, to }, started_ms) {
                Outcome::Pending(_) => continue,
                Outcome::Failed(error) => Some(error.to_string()),
                _ => None,
            };
            let snapshot = &mut self.draft.snapshots[index];
            end_snapshot_operation(snapshot, Export, error.as_deref(), self.world.now_ms);
        }
    }
}
