//! FAILED: the log has the reason; what is left of the attempt is torn down. The retained checkpoints stay, unless the job
//! wants none to, and nothing else.

use weir_proto::v1;

use super::{Action, Context, Input, Kept, State};
use crate::raft::meta::command;

#[derive(Debug)]
pub struct Failed {
    recorded: bool,
}

impl Failed {
    pub(super) fn enter(context: &mut Context, reason: String) -> State {
        let entry = command::end(&context.job_id, v1::JobState::Failed, &reason);
        context.record(v1::JobState::Failed, entry);
        context.waiting.clear();
        context.kept = Kept::default();
        State::Failed(Self { recorded: false })
    }

    pub(super) fn on(self, context: &mut Context, input: Input) -> State {
        match input {
            Input::Recorded(v1::JobState::Failed, Ok(())) if context.deployed => {
                context.ask(Action::TearDown);
                State::Failed(Self { recorded: true })
            }
            Input::Recorded(v1::JobState::Failed, Ok(())) => end(context),
            Input::Recorded(v1::JobState::Failed, Err(_)) => context.reload(),
            // A restart may have asked for one, too. Before the log has the reason, the job has not ended.
            Input::TornDown(attempt)
                if attempt == context.attempt && self.recorded && context.tear_downs == 0 =>
            {
                end(context)
            }
            _ => State::Failed(self),
        }
    }
}

fn end(context: &mut Context) -> State {
    context.ask(Action::ReleaseSlots);
    context.end()
}
