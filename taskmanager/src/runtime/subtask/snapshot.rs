//! A subtask's part in a checkpoint: the trigger, the snapshot, and the notification of the outcome.

use std::sync::Weak;
use std::time::Instant;

use weir_common::ids::CheckpointId;
use weir_dataflow::held::lifecycle::Agreement;
use weir_dataflow::{Barrier, BarrierRole, Deferred, Element, Result, SnapshotTarget};

use super::held::agreement;
use super::{Input, Phase, Subtask};
use crate::runtime::chain::SnapshotState;
use crate::runtime::events::{EventKind, OperatorSnapshot, SubtaskSnapshot, millis};

impl Subtask {
    /// Starts a checkpoint at this source. Any error ends the subtask.
    pub fn trigger(&mut self, barrier: Barrier) -> Result<()> {
        self.barriers.trigger(barrier);
        self.inject_barriers(self.clock.now_ms())
    }

    /// Takes the snapshot, forwards the barrier, and passes the rest of the work to the region.
    pub(super) fn snapshot(
        &mut self,
        mut barrier: Barrier,
        alignment_ms: u64,
        overtakes: bool,
    ) -> Result<()> {
        debug_assert!(matches!(self.phase, Phase::Running | Phase::Ended));
        if barrier.role == BarrierRole::Handover {
            return self.hand_over();
        }
        if barrier.audit.is_some() {
            return self.audit(barrier, alignment_ms);
        }
        // The snapshot has the undecided rows, and a stopped job has no further audits.
        if self.owes_end && barrier.stop_sources {
            self.broadcast_end()?;
        }
        let (started, checkpoint) = (Instant::now(), barrier.checkpoint);
        let journal = self.handover.restart_journal(&barrier);
        let agreement = agreement(&barrier, overtakes);
        let operators = self.snapshot_operators(checkpoint, agreement, &|state| {
            state.snapshot(checkpoint, &barrier.target, journal.clone())
        })?;
        let in_flight = self.barriers.pass(&mut barrier, overtakes);
        let outputs = &mut self.chain.outputs;
        outputs.broadcast(&Element::Barrier(barrier.clone()))?;
        // An unaligned barrier takes the pending elements along, even into full channels.
        outputs.flush(self.clock.steady_ms())?;
        let sync = started.elapsed();
        self.metering.meter.record_snapshot(checkpoint, sync);
        self.tell(EventKind::Snapshot(SubtaskSnapshot {
            barrier,
            operators,
            sync_ms: millis(sync),
            alignment_ms,
            in_flight,
        }))
    }

    /// Makes the sinks prepare their commits at the end of a job without checkpoints. Any error ends the subtask.
    pub fn final_snapshot(&mut self, checkpoint: CheckpointId) -> Result<Vec<OperatorSnapshot>> {
        self.snapshot_operators(checkpoint, None, &|state| {
            state.snapshot(checkpoint, &SnapshotTarget::Checkpoint, Weak::new())
        })
    }

    pub(super) fn snapshot_operators(
        &mut self,
        checkpoint: CheckpointId,
        agreement: Option<Agreement>,
        snapshot_state: &SnapshotState<'_>,
    ) -> Result<Vec<OperatorSnapshot>> {
        let now_ms = self.clock.now_ms();
        self.barriers.record(checkpoint);
        self.measure(now_ms);
        let mut operators = Vec::new();
        if let Input::Source(source) = &mut self.input {
            operators.push(OperatorSnapshot {
                info: source.info.clone(),
                state_schema: String::new(),
                part: self
                    .chain
                    .in_source(now_ms, |_| source.operator.snapshot(checkpoint.0))?,
                keyed: None,
                hosted: None,
            });
        }
        operators.extend(self.chain.snapshot(checkpoint, snapshot_state, now_ms)?);
        self.add_held_rows(&mut operators, agreement)?;
        Ok(operators)
    }

    /// Returns the commits that the checkpoint allows, to be run in the background. Any error ends the subtask.
    pub fn checkpoint_completed(&mut self, checkpoint: CheckpointId) -> Result<Vec<Deferred<()>>> {
        if let Input::Source(source) = &mut self.input {
            self.chain.in_source(self.clock.now_ms(), |_| {
                source.operator.checkpoint_completed(checkpoint.0)
            })?;
        }
        self.chain.checkpoint_completed(checkpoint)
    }

    pub fn checkpoint_aborted(&mut self, checkpoint: CheckpointId) {
        if let Input::Channels(input) = &mut self.input {
            input.gate().abort(checkpoint);
        }
        self.barriers.abort(checkpoint);
        self.handover.checkpoint_aborted(checkpoint);
        self.chain.checkpoint_aborted(checkpoint);
    }
}
