//! Turns the wake-ups of a subtask's channels into messages, but only while Java waits for one.

use std::sync::Arc;

use weir_dataflow::SlotWaker;
use weir_proto::jvm::to_subtask::Kind as ToSubtask;

use super::mailbox::Mailbox;
use crate::network::channel::Waiting;

#[derive(Default)]
pub struct Signals {
    /// Read by the subtask's endpoint.
    pub mailbox: Mailbox,
    /// Raised when the gate had no input.
    pub input: Waiting,
    /// Raised when an output had no room.
    pub output: Waiting,
}

impl Signals {
    pub fn waker(self: &Arc<Self>) -> SlotWaker {
        let signals = Arc::clone(self);
        SlotWaker::calling(move || signals.wake())
    }

    /// Channels do not say whether input has arrived or room is free, so both are possible.
    pub fn wake(&self) {
        if self.input.take() {
            self.mailbox.tell_subtask(ToSubtask::InputAvailable(true));
        }
        if self.output.take() {
            self.mailbox.nudge();
        }
    }
}
