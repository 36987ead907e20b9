//! Keeps the ledger in step with the committed output. `weir-edits` computes its entries.
//!
//! A job's entries are staged when it is submitted. They count from its first checkpoint, because it commits nothing before.

use weir_proto::v1;

use super::world::{GRACE_MS, Pass};
use super::{Effect, Outcome};

/// Must precede the change of `job_id`.
pub(super) fn stage(state: &mut v1::ApplicationState, next: Option<v1::Ledger>) {
    if next.is_some() && state.job_id.is_empty() {
        state.ledger = Some(v1::Ledger::default());
    }
    if let Some(ledger) = &mut state.ledger {
        ledger.uncommitted = None;
    }
    state.next_ledger = next;
}

pub(super) fn advance(state: &mut v1::ApplicationState) {
    state.ledger = state.next_ledger.take().or(state.ledger.take());
}

/// The next backfill then writes whole results.
pub(super) fn doubt_sinks(state: &mut v1::ApplicationState) {
    for sink in state.ledger.iter_mut().flat_map(|ledger| &mut ledger.sinks) {
        sink.may_lack_rows = true;
    }
}

/// A replay has failed, but sinks without transactions may have a part of its result.
pub(super) fn note_partial_backfill(state: &mut v1::ApplicationState, next: Option<&v1::Ledger>) {
    if let (Some(ledger), Some(next)) = (&mut state.ledger, next) {
        ledger.backfilled_ms = next.backfilled_ms;
    }
}

impl Pass<'_> {
    /// Records which sinks have not committed the last checkpoint of an ended job. Returns whether that is known.
    pub(super) fn follow_uncommitted_output(&mut self) -> bool {
        let state = &self.draft.state;
        let own = state
            .resume
            .clone()
            .filter(|point| point.version != 0 && !state.job_active);
        let (Some(ledger), Some(point)) = (&state.ledger, own) else {
            return true;
        };
        let known = ledger.uncommitted.as_ref();
        if known.is_some_and(|output| output.checkpoint_ms == point.created_ms) {
            return true;
        }
        let is_committed =
            self.job_state() == v1::JobState::Finished && point.job_id == state.job_id;
        let outcome = if is_committed {
            Outcome::Done
        } else {
            self.want(Effect::FindUncommitted { path: point.path })
        };
        let tables = match outcome {
            Outcome::Pending(_) => return false,
            Outcome::Uncommitted(tables) => tables,
            _ => Vec::new(),
        };
        if let Some(ledger) = &mut self.draft.state.ledger {
            ledger.uncommitted = Some(v1::UncommittedOutput {
                checkpoint_ms: point.created_ms,
                tables,
            });
        }
        true
    }

    /// A stop reports uncommitted output, but must also succeed while the storage is down.
    pub(super) fn awaits_uncommitted_output(&mut self) -> bool {
        let ended_ms = self.job().map_or(0, |job| job.ended_ms);
        !self.follow_uncommitted_output() && self.age_ms(ended_ms) < GRACE_MS
    }
}
