//! One operator of a chain with its keyed state, and the order in which it may be called.

use weir_common::ids::CheckpointId;
use weir_dataflow::guard::guarded;
use weir_dataflow::{OpenContext, Operator, OperatorInfo, Result};

use crate::runtime::state::backend::KeyedBackend;

/// An operator passes through these stages in order. It can be closed in any of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Created,
    Open,
    /// The operator has received the end of its data.
    Ended,
    Closed,
}

/// The kinds of calls to an open operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Call {
    /// Rows, a watermark, idleness or a tick.
    Input,
    EndOfData,
    Snapshot,
    /// Any call that is also valid after the end of the data.
    Other,
}

pub struct ChainedOperator {
    pub info: OperatorInfo,
    /// `NoState` if the operator has no keyed state.
    pub state: Box<dyn KeyedBackend>,
    pub(super) operator: Box<dyn Operator>,
    pub(super) stage: Stage,
    /// Whether the last snapshot has frozen changes that are not written yet.
    pub(super) is_writing: bool,
}

impl ChainedOperator {
    pub fn new(
        info: OperatorInfo,
        operator: Box<dyn Operator>,
        state: Box<dyn KeyedBackend>,
    ) -> Self {
        Self {
            info,
            state,
            operator,
            stage: Stage::Created,
            is_writing: false,
        }
    }

    pub fn open(&mut self, context: OpenContext) -> Result<()> {
        debug_assert_eq!(self.stage, Stage::Created, "{}", self.info.name);
        self.stage = Stage::Open;
        self.operator.open(context, self.state.as_mut())
    }

    pub fn state_schema(&mut self) -> String {
        state_schema(self.operator.as_mut())
    }

    /// Asserts that the call comes in the order that [`Operator`] promises.
    pub(super) fn begin(&mut self, call: Call) {
        let is_running = matches!(self.stage, Stage::Open | Stage::Ended);
        debug_assert!(
            match call {
                Call::Input => self.stage == Stage::Open,
                Call::EndOfData => self.stage == Stage::Open && !self.operator.has_more(),
                Call::Snapshot => is_running && !self.is_writing && !self.operator.has_more(),
                Call::Other => is_running,
            },
            "{call:?} is out of order for operator '{}' in stage {:?}",
            self.info.name,
            self.stage
        );
        if call == Call::EndOfData {
            self.stage = Stage::Ended;
        }
    }

    /// `last` is the job's last complete snapshot if the job has ended, too. A panic becomes an error.
    pub fn close(&mut self, last: Option<CheckpointId>) -> Result<()> {
        self.stage = Stage::Closed;
        guarded(|| {
            match (self.operator.external(), last) {
                (Some(external), Some(last)) => external.close_for_good(last)?,
                (Some(external), None) => external.close(),
                (None, _) => {}
            }
            Ok(())
        })
    }
}

/// The fingerprint of the operator's keyed state, or an empty string if it has none.
pub fn state_schema(operator: &mut dyn Operator) -> String {
    let stateful = operator.stateful();
    stateful.map_or_else(String::new, |stateful| stateful.state_schema())
}
