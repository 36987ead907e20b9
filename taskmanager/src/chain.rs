//! The operators of one subtask, calling each other directly.

use std::time::Instant;

use weir_common::ids::CheckpointId;
use weir_dataflow::{
    Batch, Context, Deferred, KeyedState, Operator, OperatorInfo, Output, Result, SnapshotPart,
};

use crate::backend::{KeyedBackend, Upload};
use crate::output::Outputs;

/// An operator with its state.
pub struct ChainedOperator {
    /// Who it is.
    pub info: OperatorInfo,
    pub operator: Box<dyn Operator>,
    /// Its keyed state; a `NoState` if it has none.
    pub state: Box<dyn KeyedBackend>,
    /// What its last snapshot froze is not all written.
    pub writing: bool,
}

/// What an operator has at a cut, before its files are uploaded.
pub struct OperatorCut {
    /// Who it is.
    pub info: OperatorInfo,
    /// Fingerprint of the state's layout.
    pub state_schema: String,
    /// What belongs to no key.
    pub part: SnapshotPart,
    /// The keyed state's files; `None`: no keyed state.
    pub keyed: Option<Upload>,
}

/// Begins the snapshot of an operator's keyed state, if one is wanted.
pub type CutState<'a> = dyn Fn(&mut dyn KeyedBackend) -> Result<Option<Upload>> + 'a;

/// The operators behind a subtask's input (and behind its source), in order.
pub struct Chain {
    operators: Vec<ChainedOperator>,
    /// Where the last operator's rows go.
    pub outputs: Outputs,
}

/// What the head of a chain, or the operator before `rest`, emits into.
pub struct Downstream<'a> {
    rest: &'a mut [ChainedOperator],
    outputs: &'a mut Outputs,
    now_ms: i64,
}

impl Output for Downstream<'_> {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        match self.rest.split_first_mut() {
            None => self.outputs.emit(batch),
            Some((next, rest)) => {
                if rest.is_empty() {
                    self.outputs.reached_last(&batch);
                }
                next.run(rest, self.outputs, self.now_ms, |operator, context| {
                    operator.process(0, batch, context)
                })
            }
        }
    }
}

impl ChainedOperator {
    fn run<T>(
        &mut self,
        rest: &mut [Self],
        outputs: &mut Outputs,
        now_ms: i64,
        call: impl FnOnce(&mut dyn Operator, &mut Context<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut out = Downstream {
            rest,
            outputs,
            now_ms,
        };
        let state: &mut dyn KeyedState = self.state.as_mut();
        let mut context = Context {
            state,
            out: &mut out,
            now_ms,
        };
        call(self.operator.as_mut(), &mut context)
    }

    /// Writes a part of what the snapshot froze; after the last one the snapshot is sealed.
    fn write_frozen(
        &mut self,
        rest: &mut [Self],
        outputs: &mut Outputs,
        now_ms: i64,
    ) -> Result<()> {
        self.writing = self.run(rest, outputs, now_ms, |operator, context| {
            operator.write_frozen(context)
        })?;
        if self.writing {
            return Ok(());
        }
        self.state.seal()
    }
}

impl Chain {
    /// Opened operators.
    pub fn new(operators: Vec<ChainedOperator>, outputs: Outputs) -> Self {
        Self { operators, outputs }
    }

    /// The whole chain as an output, for a source.
    pub fn head(&mut self, now_ms: i64) -> Downstream<'_> {
        Downstream {
            rest: &mut self.operators,
            outputs: &mut self.outputs,
            now_ms,
        }
    }

    /// Calls every operator in order, each able to emit into those behind it.
    fn each(
        &mut self,
        now_ms: i64,
        mut call: impl FnMut(&mut dyn Operator, &mut Context<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut rest = self.operators.as_mut_slice();
        while let Some((operator, behind)) = rest.split_first_mut() {
            operator.run(behind, &mut self.outputs, now_ms, &mut call)?;
            rest = behind;
        }
        Ok(())
    }

    /// Every operator can take a batch.
    pub fn ready(&mut self) -> Result<bool> {
        for operator in &mut self.operators {
            if !operator.operator.ready()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Every operator can be cut, whether or not it can take a batch.
    pub fn can_be_cut(&mut self) -> Result<bool> {
        for operator in &mut self.operators {
            if operator.operator.has_more() || !operator.operator.can_be_cut()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Rows for an input of the first operator.
    pub fn process(&mut self, input: usize, batch: Batch, now_ms: i64) -> Result<()> {
        match self.operators.split_first_mut() {
            None => self.outputs.emit(batch),
            Some((first, rest)) => {
                if rest.is_empty() {
                    self.outputs.reached_last(&batch);
                }
                first.run(rest, &mut self.outputs, now_ms, |operator, context| {
                    operator.process(input, batch, context)
                })
            }
        }
    }

    /// Event time through all operators; gives what the last one forwards. `None`: it has come as far as one that [has more](Self::has_more).
    pub fn watermark(&mut self, watermark: i64, now_ms: i64) -> Result<Option<i64>> {
        let mut current = Some(watermark);
        self.each(now_ms, |operator, context| {
            if let Some(watermark) = current {
                let forwarded = operator.watermark(watermark, context)?;
                current = (!operator.has_more()).then_some(forwarded);
            }
            Ok(())
        })?;
        Ok(current)
    }

    /// See [`Operator::has_more`].
    pub fn has_more(&self) -> bool {
        self.operators.iter().any(|it| it.operator.has_more())
    }

    /// A part of it, of the last such operator: that takes no rows of those in front until it is done.
    pub fn emit_more(&mut self, now_ms: i64) -> Result<()> {
        let last = self.operators.iter().rposition(|it| it.operator.has_more());
        match last.and_then(|at| self.operators[at..].split_first_mut()) {
            Some((operator, behind)) => {
                operator.run(behind, &mut self.outputs, now_ms, |operator, context| {
                    operator.emit_more(context)
                })
            }
            None => Ok(()),
        }
    }

    /// What was completed beside the stream.
    pub fn advance(&mut self, now_ms: i64) -> Result<()> {
        self.each(now_ms, |operator, context| operator.advance(context))
    }

    /// Processing time.
    pub fn tick(&mut self, now_ms: i64) -> Result<()> {
        self.each(now_ms, |operator, context| operator.tick(context))
    }

    /// The inputs are idle.
    pub fn idle(&mut self, now_ms: i64) -> Result<()> {
        self.each(now_ms, |operator, context| operator.idle(context))
    }

    /// Nothing more comes.
    pub fn end_of_data(&mut self, now_ms: i64) -> Result<()> {
        self.each(now_ms, |operator, context| operator.end_of_data(context))
    }

    /// The cut through all operators, the synchronous part of it. If the one before is not all written, that is waited for.
    pub fn snapshot(
        &mut self,
        checkpoint: CheckpointId,
        cut_state: &CutState<'_>,
        now_ms: i64,
    ) -> Result<Vec<OperatorCut>> {
        self.write_all_frozen(now_ms)?;
        let mut cuts = Vec::with_capacity(self.operators.len());
        let mut rest = self.operators.as_mut_slice();
        while let Some((operator, behind)) = rest.split_first_mut() {
            let part = operator.run(behind, &mut self.outputs, now_ms, |operator, context| {
                operator.snapshot(checkpoint, context)
            })?;
            let keyed = cut_state(operator.state.as_mut())?;
            operator.write_frozen(behind, &mut self.outputs, now_ms)?;
            cuts.push(OperatorCut {
                info: operator.info.clone(),
                state_schema: operator.operator.state_schema(),
                part,
                keyed,
            });
            rest = behind;
        }
        Ok(cuts)
    }

    /// Has the operators with keyed state freeze what has changed, as if for a snapshot. Only when nothing is being written.
    pub fn freeze(&mut self, checkpoint: CheckpointId, now_ms: i64) -> Result<()> {
        let mut rest = self.operators.as_mut_slice();
        while let Some((operator, behind)) = rest.split_first_mut() {
            if operator.state.is_keyed() {
                operator.run(behind, &mut self.outputs, now_ms, |operator, context| {
                    operator.snapshot(checkpoint, context)
                })?;
                operator.writing = true;
            }
            rest = behind;
        }
        Ok(())
    }

    /// Leaves nothing but the outputs.
    pub fn take_operators(&mut self) -> Vec<ChainedOperator> {
        std::mem::take(&mut self.operators)
    }

    /// What the last snapshot froze is not all written.
    pub fn is_writing(&self) -> bool {
        self.operators.iter().any(|operator| operator.writing)
    }

    /// Writes of what the last snapshot froze as much as can be done until `deadline` without waiting; whether that was anything.
    pub fn write_frozen(&mut self, now_ms: i64, deadline: Instant) -> Result<bool> {
        let mut wrote = false;
        let mut rest = self.operators.as_mut_slice();
        while let Some((operator, behind)) = rest.split_first_mut() {
            while operator.writing && operator.state.has_room() {
                if wrote && Instant::now() >= deadline {
                    return Ok(true);
                }
                operator.write_frozen(behind, &mut self.outputs, now_ms)?;
                wrote = true;
            }
            rest = behind;
        }
        Ok(wrote)
    }

    fn write_all_frozen(&mut self, now_ms: i64) -> Result<()> {
        let mut rest = self.operators.as_mut_slice();
        while let Some((operator, behind)) = rest.split_first_mut() {
            while operator.writing {
                operator.write_frozen(behind, &mut self.outputs, now_ms)?;
            }
            rest = behind;
        }
        Ok(())
    }

    /// The checkpoint is complete; gives the commits.
    pub fn checkpoint_completed(&mut self, checkpoint: CheckpointId) -> Result<Vec<Deferred<()>>> {
        let mut commits = Vec::new();
        for operator in &mut self.operators {
            operator.state.checkpoint_completed(checkpoint);
            commits.extend(operator.operator.checkpoint_completed(checkpoint)?);
        }
        Ok(commits)
    }

    /// The checkpoint will never be complete.
    pub fn checkpoint_aborted(&mut self, checkpoint: CheckpointId) {
        for operator in &mut self.operators {
            operator.state.checkpoint_aborted(checkpoint);
        }
    }

    /// Bytes of keyed state of all operators.
    pub fn state_bytes(&self) -> u64 {
        self.operators.iter().map(|o| o.state.size_bytes()).sum()
    }

    /// Bytes of all operators' working sets.
    pub fn memory_bytes(&self) -> u64 {
        let operators = self.operators.iter();
        operators.map(|o| o.operator.memory_bytes() as u64).sum()
    }

    /// The end of the attempt, and of the job if there is a `last` snapshot. All are closed; the first error is given.
    pub fn close(&mut self, last: Option<CheckpointId>) -> Result<()> {
        let closed = self.operators.iter_mut().map(|operator| match last {
            Some(last) => operator.operator.close_for_good(last),
            None => {
                operator.operator.close();
                Ok(())
            }
        });
        closed.fold(Ok(()), Result::and)
    }
}
