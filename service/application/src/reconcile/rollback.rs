//! Chooses the version that a rollback returns to.

use weir_common::settings::PARALLELISM;
use weir_proto::v1;

use super::draft::Draft;
use super::{RecordExt as _, VersionExt as _};

/// The last earlier version that worked, preferably with different code. Failing that, the last earlier one that has run.
///
/// `always_new_version` marks a client of the MSF API, which expects the version that ran before, whatever it was.
pub fn rollback_default(record: &v1::ApplicationRecord, always_new_version: bool) -> Option<u64> {
    let (state, current) = (record.state(), record.current_version()?);
    if record.target_version()?.number != current.number {
        return Some(current.number);
    }
    if always_new_version {
        return Some(state.previous_version).filter(|number| *number > 0);
    }
    let has_worked = |version: &v1::ApplicationVersion| {
        let mut bad = state
            .bad_versions
            .iter()
            .filter_map(|number| record.version(*number));
        !bad.any(|later| later.number >= version.number && has_same_code(later, version))
    };
    let earlier = record.versions.iter().filter(|version| {
        version.origin() < current.origin() && record.was_deployed(version.number)
    });
    let best = earlier.max_by_key(|version| {
        (
            version.has_code(),
            has_worked(version),
            !has_same_code(version, current),
            version.number,
        )
    });
    best.map(|version| version.number)
}

/// Returns to the state that matches the committed output, because other state was chosen for the version that a rollback leaves.
pub fn undo_choice_of_state(state: &mut v1::ApplicationState) {
    if let Some(point) = state.replaced.take() {
        // A permission to drop parts of it was given for another version.
        state.resume = Some(v1::RestorePoint {
            allow_non_restored_state: false,
            ..point
        });
    }
    if state.resume.is_some() && super::uncertain_checkpoint(state).is_none() {
        state.pending_restore = None;
    }
}

/// Properties, settings and arguments count as code, because they change what it does.
fn has_same_code(left: &v1::ApplicationVersion, right: &v1::ApplicationVersion) -> bool {
    let inputs = |version: &v1::ApplicationVersion| {
        let mut spec = version.spec.clone().unwrap_or_default();
        spec.settings.remove(PARALLELISM.key);
        (
            spec.properties,
            spec.settings,
            spec.main_class,
            spec.arguments,
            spec.flink_version,
            spec.profile,
            spec.memory,
            spec.jvm_options,
            version.code.clone().unwrap_or_default().jars,
        )
    };
    left.code_sha256 == right.code_sha256
        && left.python_sha256() == right.python_sha256()
        && left.java_sha256() == right.java_sha256()
        && inputs(left) == inputs(right)
}

impl Draft {
    pub(super) fn rate_current_version(&mut self, has_worked: bool) {
        let (state, versions) = (&mut self.state, &self.versions);
        state.bad_versions.retain(|number| {
            *number != state.version && versions.iter().any(|version| version.number == *number)
        });
        if !has_worked {
            state.bad_versions.push(state.version);
        }
    }
}
