//! What a replay does about records that no longer exist.

use std::fmt::Display;

use weir_connectors_api::replay::missing_input;
use weir_dataflow::Result;
use weir_proto::v1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingInput {
    Refused,
    Accepted,
}

impl MissingInput {
    pub fn of(replay: &v1::SourceReplay) -> Self {
        if replay.accepts_missing_input {
            Self::Accepted
        } else {
            Self::Refused
        }
    }

    /// Fails the replay, or logs that it continues. `cause` names the split and what it lacks.
    pub fn report(self, cause: impl Display) -> Result<()> {
        if self == Self::Refused {
            return Err(missing_input(cause));
        }
        tracing::warn!("{cause}; replaying the input that is left");
        Ok(())
    }
}
