//! A running attempt hands over to the next one, which has another parallelism or other slots. No row is processed twice.
//!
//! 1. Behind a checkpoint every subtask keeps a [`journal`] of what it writes to keyed state.
//! 2. The next attempt is deployed beside the one that runs. A subtask with the slot and the work of its [`predecessor`] is that one's heir. Any
//!    other [`successor`] restores the checkpoint, and follows the journals until it has caught up.
//! 3. One last aligned barrier goes through the old channels. At it an heir takes the operators as they are: nothing of them stops. For the others the
//!    journal gets the last changes and what belongs to no key; then they open their operators.
//!
//! So the pause does not grow with the state, nor with the time that a checkpoint takes: it is the pre-copy of Clark et al., "Live Migration of Virtual
//! Machines", 2005. To the log and the object store the new attempt is one that started from the checkpoint. Nothing behind that is committed before
//! its own first one, so whatever fails on the way, a restart from the checkpoint is right.

mod changes;
pub mod journal;
pub mod predecessor;
pub mod successor;

use weir_dataflow::Error;

/// Why a handover cannot go on.
pub fn failed(message: impl Into<String>) -> Error {
    Error::External {
        system: "handover",
        message: message.into(),
    }
}
