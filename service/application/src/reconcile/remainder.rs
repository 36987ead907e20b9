//! The record that keeps the standalone snapshots of a deleted application, or an imported one.
//!
//! It has no versions, operations or job, and is removed with its last snapshot.

use weir_proto::v1;

use super::world::Pass;
use super::{Decision, Effect, Outcome, change, layout};

impl Pass<'_> {
    /// What is left of the application when its deletion ends.
    pub(super) fn remainder(&self) -> Option<v1::ApplicationRecord> {
        let (draft, state) = (&self.draft, &self.draft.state);
        let standalone = draft.snapshots.iter().filter(|it| it.standalone);
        let snapshots: Vec<_> = standalone.cloned().collect();
        (!snapshots.is_empty()).then(|| v1::ApplicationRecord {
            name: format!("{}/{}", draft.name, layout::id(&state.directory)),
            revision: 1,
            state: Some(v1::ApplicationState {
                directory: state.directory.clone(),
                profile: state.profile.clone(),
                former_profiles: state.former_profiles.clone(),
                profile_changes: state.profile_changes,
                created_ms: state.created_ms,
                owner: state.owner.clone(),
                updated_ms: self.world.now_ms,
                last_snapshot_operation: state.last_snapshot_operation,
                keeps_files: state.queue.iter().any(|it| it.keep_snapshots),
                ..Default::default()
            }),
            snapshots,
            ..Default::default()
        })
    }

    pub(super) fn step_remainder(mut self, record: &v1::ApplicationRecord) -> Decision {
        self.advance_imports();
        self.follow_profile();
        self.remove_snapshots();
        self.remove_garbage();
        if self.draft.snapshots.is_empty() && record.snapshots.is_empty() {
            let mut homes = layout::homes(&self.draft.state).into_iter();
            if self.draft.state.keeps_files
                || homes
                    .all(|path| !matches!(self.want(Effect::Remove { path }), Outcome::Pending(_)))
            {
                return removal(record, None);
            }
        }
        self.into_decision(record)
    }
}

pub(super) fn removal(
    record: &v1::ApplicationRecord,
    remainder: Option<v1::ApplicationRecord>,
) -> Decision {
    Decision::Write(Box::new(v1::ChangeApplicationCommand {
        change: Some(v1::ApplicationChange {
            remainder,
            ..change::removal(record)
        }),
        ..Default::default()
    }))
}
