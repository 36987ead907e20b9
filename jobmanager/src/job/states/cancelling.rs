//! CANCELLING: the request is in the log; the attempt is torn down, the end is entered, the checkpoints are deleted unless
//! the job retains them.

use weir_proto::v1;

use super::{Action, Context, Input, Kept, State};
use crate::raft::meta::command;

#[derive(Debug)]
pub struct Cancelling {
    recorded: bool,
}

impl Cancelling {
    pub(super) fn enter(context: &mut Context) -> State {
        context.record_state(v1::JobState::Cancelling);
        context.waiting.clear();
        context.kept = Kept::default();
        State::Cancelling(Self { recorded: false })
    }

    /// An earlier leader was here.
    pub(super) fn resume(context: &mut Context) -> State {
        Self { recorded: true }.tear_down(context)
    }

    fn tear_down(self, context: &mut Context) -> State {
        if context.deployed {
            context.ask(Action::TearDown);
            return State::Cancelling(self);
        }
        self.end(context)
    }

    fn end(self, context: &mut Context) -> State {
        context.ask(Action::ReleaseSlots);
        let entry = command::end(&context.job_id, v1::JobState::Canceled, "");
        context.record(v1::JobState::Canceled, entry);
        State::Cancelling(self)
    }

    pub(super) fn on(mut self, context: &mut Context, input: Input) -> State {
        match input {
            Input::Recorded(v1::JobState::Cancelling, Ok(())) if !self.recorded => {
                self.recorded = true;
                self.tear_down(context)
            }
            // One that a restart had asked for may have left subtasks alone.
            Input::TornDown(attempt)
                if attempt == context.attempt && self.recorded && context.tear_downs == 0 =>
            {
                self.end(context)
            }
            Input::Recorded(v1::JobState::Canceled, Ok(())) => context.end(),
            Input::Recorded(_, Err(_)) => context.reload(),
            _ => State::Cancelling(self),
        }
    }
}
