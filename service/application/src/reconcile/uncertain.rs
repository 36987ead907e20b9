//! A checkpoint of which a recovery cannot tell whether it has completed.
//!
//! Starting from it can skip aborted output, and starting before it can repeat committed output, so
//! the user must choose. It is stored as a pending savepoint without a `source`. No request can
//! produce that.

use weir_proto::v1;
use weir_proto::v1::restore::Kind;

pub fn set_uncertain_checkpoint(state: &mut v1::ApplicationState, path: &str) {
    state.pending_restore = Some(v1::Restore {
        kind: Kind::Savepoint.into(),
        resolved_path: path.to_owned(),
        ..Default::default()
    });
}

pub fn uncertain_checkpoint(state: &v1::ApplicationState) -> Option<&str> {
    let pending = state.pending_restore.as_ref()?;
    (pending.kind() == Kind::Savepoint && pending.source.is_empty())
        .then_some(&pending.resolved_path)
}

/// Makes the chosen state the latest one, so that neither a failed start nor a rollback returns to other state.
pub(super) fn settle_uncertainty(
    state: &mut v1::ApplicationState,
    chosen: Option<&v1::RestorePoint>,
) {
    if uncertain_checkpoint(state).is_some() {
        state.resume = chosen.cloned();
        state.replaced = None;
        state.pending_restore = None;
    }
}

/// What to do about `uncertain`. `earlier` is the newest state that is known to be complete.
pub fn choice_of_state(uncertain: &str, earlier: Option<&v1::RestorePoint>) -> String {
    let otherwise = earlier.map_or_else(
        || "--no-state".to_owned(),
        |point| format!("--from-savepoint {}", point.path),
    );
    format!(
        "start with `--from-savepoint {uncertain}` if the sinks have the output of that checkpoint, \
         and with `{otherwise}` if they do not"
    )
}
