//! RaiseClusterVersion: later entries may use the commands and fields of that version.

use weir_proto::v1;

use super::{MetaState, Outcome, Refusal};

pub(super) fn apply(
    state: &mut MetaState,
    command: &v1::RaiseClusterVersionCommand,
) -> Result<Outcome, Refusal> {
    state.cluster_version = state.cluster_version.max(command.version);
    Ok(Outcome::Done)
}
