//! What a subtask remembers about barriers between their arrival and the end of their snapshots.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::oneshot;
use weir_common::ids::CheckpointId;
use weir_dataflow::Barrier;

use crate::network::gate::InFlight;
use crate::network::input::ChannelId;
use crate::runtime::state::in_flight::Recorded;

#[derive(Default)]
pub struct Barriers {
    /// The number of the last snapshot, or 0.
    last: u64,
    has_stopped: bool,
    /// The barriers that were triggered at a source, and wait for the rest of a batch or for pending output.
    triggered: VecDeque<Barrier>,
    /// An unaligned snapshot whose barrier has not arrived on all channels, and where its overtaken rows go.
    unaligned: Option<(Barrier, oneshot::Sender<Recorded>)>,
}

impl Barriers {
    pub fn last(&self) -> CheckpointId {
        CheckpointId(self.last)
    }

    /// Records a snapshot. Triggers of this or an older checkpoint are ignored from now on.
    pub fn record(&mut self, checkpoint: CheckpointId) {
        self.last = checkpoint.0;
        self.triggered
            .retain(|barrier| barrier.checkpoint > checkpoint);
    }

    /// Whether a barrier that stops the sources has passed.
    pub fn has_stopped(&self) -> bool {
        self.has_stopped
    }

    /// Records that a barrier passes. If it `overtakes`, it is marked to overtake downstream at once, and the result receives the
    /// rows that it has overtaken.
    pub fn pass(
        &mut self,
        barrier: &mut Barrier,
        overtakes: bool,
    ) -> Option<oneshot::Receiver<Recorded>> {
        self.has_stopped |= barrier.stop_sources;
        overtakes.then(|| {
            barrier.overtakes_from_ms = Some(i64::MIN);
            let (sender, receiver) = oneshot::channel();
            self.unaligned = Some((barrier.clone(), sender));
            receiver
        })
    }

    /// Passes the overtaken rows to the upload of their snapshot.
    pub fn complete_unaligned(
        &mut self,
        checkpoint: CheckpointId,
        ids: Arc<[ChannelId]>,
        in_flight: InFlight,
        alignment_ms: u64,
    ) {
        if let Some((barrier, sender)) = self.unaligned.take()
            && barrier.checkpoint == checkpoint
        {
            // The upload is gone if the attempt is ending.
            let _ = sender.send(Recorded {
                barrier,
                alignment_ms,
                ids,
                in_flight,
            });
        }
    }

    pub fn trigger(&mut self, barrier: Barrier) {
        if barrier.checkpoint > self.last() {
            self.triggered.push_back(barrier);
        }
    }

    /// The oldest triggered barrier. It stays queued until its snapshot is [recorded](Self::record).
    pub fn next_triggered(&self) -> Option<Barrier> {
        self.triggered.front().cloned()
    }

    /// Forgets a checkpoint. An upload that waits for overtaken rows sees its channel close.
    pub fn abort(&mut self, checkpoint: CheckpointId) {
        self.triggered
            .retain(|barrier| barrier.checkpoint != checkpoint);
        self.unaligned
            .take_if(|(barrier, _)| barrier.checkpoint <= checkpoint);
    }
}
