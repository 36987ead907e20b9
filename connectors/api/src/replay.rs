//! What sources share for the replay of a backfill. [`weir_proto::v1::SourceReplay`] describes what they read.

use std::fmt::Display;

use weir_common::problem::ACCEPT_INEXACT;
use weir_dataflow::Error;

/// The metadata column with which the check of a replay dates a table's records.
pub const RECORD_TIME_COLUMN: &str = "$record_time";

/// Whether a table can be read again up to the positions of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replayable {
    /// The reader gives the same rows, or fails with [`missing_input`].
    Exactly,
    /// The reader stops at the limit or ends by itself, but its rows may differ from those that were read.
    Approximately,
    /// The reader ignores the limit.
    No,
}

/// The fatal error of a replay that does not accept missing input. `cause` names the split and what it lacks.
pub fn missing_input(cause: impl Display) -> Error {
    Error::Data(format!(
        "{cause}; to replay the input that is left, {ACCEPT_INEXACT}"
    ))
}
