//! Words the refusal of a state: one sentence with one command, then the details.

use weir_common::problem::{Action, ErrorCode, Problem, Remedy};
use weir_edits::ledger::Hazard;

/// Why a plan cannot start from a state: one line for each reason.
#[derive(Debug)]
pub struct Incompatible {
    problem: Problem,
    /// The state fits, but the job would repeat rows.
    pub(crate) repeats_rows: bool,
}

impl Incompatible {
    pub(crate) fn of_state(problem: Problem) -> Self {
        Self {
            problem,
            repeats_rows: false,
        }
    }

    pub(crate) fn of_hazards(hazards: &[&Hazard]) -> Self {
        let lines = Vec::from_iter(hazards.iter().map(ToString::to_string));
        Self {
            repeats_rows: true,
            ..Self::because(lines.join("\n"))
        }
    }

    pub(crate) fn because(reasons: String) -> Self {
        Self::of_state(Problem::new(ErrorCode::IncompatibleState, reasons))
    }

    /// The sentence offers `backfill` if there is one, and otherwise the flag of `weir app COMMAND` that accepts the loss.
    pub(crate) fn explain(
        self,
        headline: &str,
        command: &str,
        backfill: Option<Remedy>,
    ) -> Problem {
        let dropping = (Action::DropState, "--allow-non-restored-state");
        let skipping = (Action::SkipState, "--no-state");
        let (purpose, (action, flag)) = if self.repeats_rows {
            ("to accept repeated rows", dropping)
        } else if self.problem.offers(Action::DropState) {
            ("to drop the state that does not fit", dropping)
        } else {
            ("to start without any state", skipping)
        };
        let remedy = action.worded(format!("run `weir app {command} {flag}`"));
        let problem = self.reasons().wrapped(|reasons| match &backfill {
            Some(backfill) => format!("{headline}; for exact results, {backfill}\n{reasons}\n  {purpose} instead, {remedy}"),
            None => format!("{headline}; {purpose}, {remedy}\n{reasons}"),
        });
        backfill
            .into_iter()
            .fold(problem.marking(remedy), Problem::marking)
    }

    /// An indented line for each reason, with remedies for an application file.
    pub(crate) fn reasons(self) -> Problem {
        let problem = self.problem.reworded(|remedy| match remedy.action {
            Action::DropState => Some(String::new()),
            Action::AllowChange => {
                let key = &remedy.subject;
                Some(format!(
                    "add `{key}: true` under `settings:`, or deploy with `--set {key}=true`"
                ))
            }
            _ => None,
        });
        problem.wrapped(|reasons| format!("  {}", reasons.replace('\n', "\n  ")))
    }
}
