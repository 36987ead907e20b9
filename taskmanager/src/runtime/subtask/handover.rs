//! A running attempt hands over to the next one, which has another parallelism or other slots. No row is processed twice.
//!
//! 1. After a checkpoint, every subtask records its writes to keyed state in a [`Journal`].
//! 2. The next attempt is deployed beside the running one. A new subtask with the same slot and the same work as an old one is its heir.
//!    Any other successor restores the checkpoint, and reads the journals until it has caught up.
//! 3. One last aligned barrier passes through the old subtasks. An heir then takes the running operators as they are. For the other
//!    successors, the journal receives the last changes and the state that belongs to no key, and they open their operators.
//!
//! The pause therefore depends neither on the size of the state nor on the duration of a checkpoint. This is the pre-copy of Clark et al.,
//! "Live Migration of Virtual Machines", 2005. In the log and the object store, the new attempt has simply started from the checkpoint.
//! Nothing later is committed before its own first checkpoint, so a restart from the old one is correct after any failure.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use weir_common::ids::CheckpointId;
use weir_dataflow::{Barrier, BarrierRole, Batch, Element, Error, OperatorInfo, Result};
use weir_operators::source::SourceOperator;
use weir_proto::v1::SubtaskState;

use super::{Input, Phase, Subtask};
use crate::runtime::chain::ChainedOperator;
use crate::runtime::events::{Departure, EventKind};
use crate::runtime::state::handover_error;
use crate::runtime::state::journal::{Journal, JournalReader};

/// While successors read the journal, the operators write their changes this often. Only the changes of one interval delay the last barrier.
const FLUSH_INTERVAL: Duration = Duration::from_millis(50);

/// The open operators that a subtask starts with, from a deployment or from its predecessor.
#[derive(Default)]
pub struct Opened {
    pub source: Option<(OperatorInfo, Box<SourceOperator>)>,
    pub operators: VecDeque<ChainedOperator>,
    /// The in-flight batches of the restored snapshot, each with the number of its input.
    pub in_flight: Vec<(usize, Batch)>,
    /// Set if the operators are inherited.
    pub position: Option<Position>,
}

impl Opened {
    /// Runs a step of opening the operators, and closes them if it fails.
    pub fn or_closed(mut self, step: impl FnOnce(&mut Self) -> Result<()>) -> Result<Self> {
        step(&mut self).inspect_err(|_| self.close())?;
        Ok(self)
    }

    pub fn close(&mut self) {
        if let Some((_, source)) = &mut self.source {
            source.close();
        }
        for operator in &mut self.operators {
            // Only a panic makes this fail, and the panic hook has logged it.
            let _ = operator.close(None);
        }
    }
}

/// How far inherited operators are through their stream.
#[derive(Debug, Clone, Copy)]
pub struct Position {
    watermark_in: i64,
    watermark_out: i64,
    has_ended: bool,
    blocked_ms: i64,
}

/// What a subtask keeps for its successors.
#[derive(Default)]
pub(super) struct Handover {
    /// The directory for journals.
    folder: PathBuf,
    journal: Option<Arc<Journal>>,
    /// When the last flush into the journal began.
    flushed: Option<Instant>,
    is_flushing: bool,
    heir: Option<oneshot::Sender<Opened>>,
    /// The operators, if the heir has stopped waiting for them.
    unclaimed: Option<Opened>,
    /// Waits here after the last barrier, until the frozen changes are in the journal.
    departure: Option<Departure>,
}

impl Handover {
    pub fn is_under_way(&self) -> bool {
        self.journal.is_some()
    }

    /// Drops the journal of the previous snapshot, and begins a new one if the barrier asks for it.
    pub fn restart_journal(&mut self, barrier: &Barrier) -> Weak<Journal> {
        let begin = || Arc::new(Journal::begin(barrier.checkpoint, self.folder.clone()));
        self.journal = (barrier.role == BarrierRole::Journal).then(begin);
        self.journal.as_ref().map_or_else(Weak::new, Arc::downgrade)
    }

    pub fn checkpoint_aborted(&mut self, checkpoint: CheckpointId) {
        self.journal.take_if(|journal| journal.base() == checkpoint);
    }

    /// Tells the waiting successors that the subtask has failed.
    pub fn fail(&mut self, error: &Error) {
        self.heir = None;
        if let Some(journal) = &self.journal {
            journal.end(Err(error.concealed()));
        }
    }

    /// Closes what no successor has received. Blocks.
    pub fn close(&mut self) {
        if let Some(mut unclaimed) = self.unclaimed.take() {
            unclaimed.close();
        }
        if let Some(mut source) = self.departure.take().and_then(|departure| departure.source) {
            source.close();
        }
    }
}

impl Subtask {
    /// Sets the directory in which journals are created, as unnamed files.
    pub fn keep_journals_in(&mut self, folder: &Path) {
        folder.clone_into(&mut self.handover.folder);
    }

    /// Makes the caller the heir. The result receives the operators at the last barrier.
    pub fn name_heir(&mut self) -> oneshot::Receiver<Opened> {
        let (heir, inheritance) = oneshot::channel();
        self.handover.journal = None;
        self.handover.heir = Some(heir);
        inheritance
    }

    /// Opens the journal for a successor that has restored this checkpoint. Fails if the journal does not begin there.
    pub fn journal_since(&self, checkpoint: CheckpointId) -> Result<JournalReader> {
        match &self.handover.journal {
            Some(journal) if journal.base() == checkpoint => Ok(journal.reader()),
            _ => Err(handover_error(format!(
                "subtask {} has no journal since checkpoint {checkpoint}",
                self.id
            ))),
        }
    }

    /// Prepares an heir for its first step, and tells its new channels what the old ones already knew.
    pub fn resume_at(&mut self, position: Position) -> Result<()> {
        match &mut self.input {
            Input::Source(source) => source.blocked_ms = position.blocked_ms,
            Input::Channels(input) => input.gate().resume_at(position.watermark_in),
            Input::Moved => {}
        }
        self.watermark = position.watermark_out;
        self.announce_watermark()?;
        if position.has_ended {
            self.announce_end()?;
        }
        Ok(())
    }

    /// Keeps the journal up to date while it has readers. Returns whether it has begun a flush.
    pub(super) fn serve_successors(&mut self) -> Result<bool> {
        let handover = &mut self.handover;
        let (Some(journal), false) = (&handover.journal, self.chain.is_writing()) else {
            return Ok(false);
        };
        if let Some(departure) = handover.departure.take() {
            handover.journal = None;
            return self.tell(EventKind::Departed(departure)).map(|()| false);
        }
        if std::mem::take(&mut handover.is_flushing) {
            journal.flushed();
        }
        let is_due = handover
            .flushed
            .is_none_or(|at| at.elapsed() >= FLUSH_INTERVAL);
        if !is_due || !journal.is_followed() || self.chain.has_more() {
            return Ok(false);
        }
        (handover.flushed, handover.is_flushing) = (Some(Instant::now()), true);
        self.chain
            .freeze(self.barriers.last(), self.clock.now_ms())?;
        Ok(true)
    }

    /// Handles the last barrier.
    pub(super) fn hand_over(&mut self) -> Result<()> {
        match self.handover.heir.take() {
            Some(heir) => self.handover.unclaimed = heir.send(self.bequeath()).err(),
            None => self.handover.departure = Some(self.depart()?),
        }
        self.phase = Phase::HandedOver;
        self.barriers.record(Barrier::HANDOVER.checkpoint);
        self.metering.meter.set_state(SubtaskState::Finished);
        self.chain
            .outputs
            .broadcast(&Element::Barrier(Barrier::HANDOVER))
    }

    fn bequeath(&mut self) -> Opened {
        let mut position = Position {
            watermark_in: i64::MIN,
            watermark_out: self.watermark,
            has_ended: self.phase == Phase::Ended,
            blocked_ms: 0,
        };
        let mut source = None;
        match std::mem::replace(&mut self.input, Input::Moved) {
            Input::Source(input) => {
                position.blocked_ms = input.blocked_ms;
                source = Some((input.info, input.operator));
            }
            Input::Channels(mut input) => position.watermark_in = input.gate().watermark(),
            Input::Moved => {}
        }
        Opened {
            source,
            operators: self.chain.take_operators().into(),
            in_flight: Vec::new(),
            position: Some(position),
        }
    }

    fn depart(&mut self) -> Result<Departure> {
        let Some(journal) = self.handover.journal.clone() else {
            return Err(handover_error("no successor is waiting for the handover"));
        };
        // What the sinks prepare here must not belong to a completed checkpoint.
        let next = CheckpointId(self.barriers.last().0.saturating_add(1));
        let operators = self.snapshot_operators(next, None, &|_| Ok(None))?;
        let source = match std::mem::replace(&mut self.input, Input::Moved) {
            Input::Source(input) => Some(input.operator),
            Input::Channels(_) | Input::Moved => None,
        };
        Ok(Departure {
            journal,
            operators,
            source,
        })
    }
}
