//! A subtask decides and stores the failing rows that its operators [hold](weir_dataflow::held) when a barrier arrives.

use weir_dataflow::held::lifecycle::{self, Agreement};
use weir_dataflow::{Barrier, Element, OperatorInfo, Result, SnapshotPart, SnapshotTarget};

use super::{Input, Phase, Subtask};
use crate::runtime::events::{EventKind, OperatorSnapshot, SubtaskSnapshot};

/// `None` if the inputs need not agree at the barrier.
pub(super) fn agreement(barrier: &Barrier, overtakes: bool) -> Option<Agreement> {
    if overtakes || !barrier.is_caught_up {
        None
    } else if barrier.stop_sources || barrier.target != SnapshotTarget::Checkpoint {
        Some(Agreement::Savepoint)
    } else {
        Some(Agreement::Barrier)
    }
}

impl Subtask {
    /// Calls a function for the source and for every operator, in the order of their snapshots.
    fn each_info(&mut self, mut call: impl FnMut(&OperatorInfo) -> Result<()>) -> Result<()> {
        if let Input::Source(source) = &self.input {
            self.chain
                .in_source(self.clock.now_ms(), |_| call(&source.info))?;
        }
        self.chain.each_info(call)
    }

    /// This call follows the snapshots of all operators, because these emit buffered rows, which can cancel held ones.
    pub(super) fn add_held_rows(
        &mut self,
        snapshots: &mut [OperatorSnapshot],
        agreement: Option<Agreement>,
    ) -> Result<()> {
        let mut snapshots = snapshots.iter_mut();
        self.each_info(|info| {
            if let Some(agreement) = agreement {
                lifecycle::decide(info, agreement)?;
            }
            if let Some(snapshot) = snapshots.next() {
                snapshot.part.states.extend(lifecycle::snapshot(info)?);
            }
            Ok(())
        })
    }

    pub(super) fn awaits_audit(&mut self) -> Result<bool> {
        let mut awaits = false;
        self.each_info(|info| {
            awaits |= lifecycle::awaits_audit(info);
            Ok(())
        })?;
        Ok(awaits)
    }

    /// Decides the held rows, forwards the barrier, and acknowledges it with the operators' findings.
    pub(super) fn audit(&mut self, barrier: Barrier, alignment_ms: u64) -> Result<()> {
        let now_ms = self.clock.now_ms();
        self.barriers.record(barrier.checkpoint);
        // Rows that follow the barrier that stops the job would be emitted again after the restore.
        if self.phase == Phase::Running && !self.barriers.has_stopped() {
            self.chain.flush(now_ms)?;
        }
        let findings = barrier.audit.as_deref().unwrap_or_default();
        let mut operators = Vec::new();
        self.each_info(|info| {
            let states = lifecycle::audit(info, findings, barrier.is_caught_up)?;
            operators.push(OperatorSnapshot {
                info: info.clone(),
                state_schema: String::new(),
                part: SnapshotPart {
                    states,
                    deferred: None,
                },
                keyed: None,
                hosted: None,
            });
            Ok(())
        })?;
        let element = Element::Barrier(barrier.clone());
        self.chain.outputs.broadcast(&element)?;
        if self.owes_end {
            self.announce_end()?;
        }
        self.tell(EventKind::Snapshot(SubtaskSnapshot {
            barrier,
            operators,
            sync_ms: 0,
            alignment_ms,
            in_flight: None,
        }))
    }
}
