//! The operators of one subtask, calling each other directly.

use std::sync::Arc;
use std::time::Instant;

use weir_common::ids::CheckpointId;
use weir_dataflow::guard::guarded;
use weir_dataflow::{
    Batch, Context, Deferred, Emitted, Error, KeyedState, Operator, OperatorInfo, Output, Pipeline,
    Result, SnapshotPart,
};

use crate::network::output::Outputs;
use crate::runtime::backend::{KeyedBackend, Upload};
use crate::runtime::meter::Wait;

/// An operator with its state.
pub struct ChainedOperator {
    /// Identifies the operator and its subtask.
    pub info: OperatorInfo,
    pub operator: Box<dyn Operator>,
    /// Its keyed state; a `NoState` if it has none.
    pub state: Box<dyn KeyedBackend>,
    /// What its last snapshot froze is not all written.
    pub writing: bool,
}

/// What an operator has at a cut, before its files are uploaded.
pub struct OperatorCut {
    /// Identifies the operator and its subtask.
    pub info: OperatorInfo,
    /// Fingerprint of the state's layout.
    pub state_schema: String,
    /// What belongs to no key.
    pub part: SnapshotPart,
    /// The keyed state's files; `None`: no keyed state.
    pub keyed: Option<Upload>,
    /// Stores the blob of a hosted operator.
    pub hosted: Option<Deferred<weir_proto::v1::FileRef>>,
}

/// Begins the snapshot of an operator's keyed state, if one is wanted.
pub type CutState<'a> = dyn Fn(&mut dyn KeyedBackend) -> Result<Option<Upload>> + 'a;

/// The operators behind a subtask's input (and behind its source), in order.
pub struct Chain {
    operators: Vec<ChainedOperator>,
    /// Where the last operator's rows go.
    pub outputs: Outputs,
    running: Running,
    /// How many operators have seen the end of the data.
    ended: usize,
    /// That of the job graph.
    pub query_time_ms: Option<i64>,
}

/// Whose code is being called. An error or a panic leaves it at the innermost call.
#[derive(Debug, Clone, Copy)]
enum Running {
    Runtime,
    Source,
    /// The operator that has this many operators behind it.
    Operator(usize),
}

impl Running {
    fn call<T>(&mut self, callee: Self, call: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let caller = std::mem::replace(self, callee);
        let result = call(self)?;
        *self = caller;
        Ok(result)
    }
}

/// What the head of a chain, or the operator before `rest`, emits into.
pub struct Downstream<'a> {
    rest: &'a mut [ChainedOperator],
    outputs: &'a mut Outputs,
    running: &'a mut Running,
    now_ms: i64,
}

impl Output for Downstream<'_> {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.process(0, batch)
    }

    fn has_room(&mut self) -> Result<bool> {
        for index in 0..self.rest.len() {
            if !self.run(index, |operator, _| {
                Ok(operator.ready()? && !operator.has_more())
            })? {
                return Ok(false);
            }
        }
        Ok(!self.outputs.is_blocked())
    }
}

impl Downstream<'_> {
    fn process(&mut self, input: usize, batch: Batch) -> Result<()> {
        self.outputs.tap.offer(self.rest.len(), &batch);
        if self.rest.is_empty() {
            return self
                .running
                .call(Running::Runtime, |_| self.outputs.emit(batch));
        }
        if self.rest.len() == 1 {
            self.outputs.reached_last(&batch);
        }
        self.run(0, |operator, context| {
            operator.process(input, batch, context)
        })
    }

    /// Calls the operator at `index`, which can emit into those behind it.
    fn run<T>(
        &mut self,
        index: usize,
        call: impl FnOnce(&mut dyn Operator, &mut Context<'_>) -> Result<T>,
    ) -> Result<T> {
        let Some([own, rest @ ..]) = self.rest.get_mut(index..) else {
            return Err(Error::Internal(format!(
                "the chain has no operator {index}"
            )));
        };
        self.running.call(Running::Operator(rest.len()), |running| {
            let mut out = Downstream {
                rest,
                outputs: self.outputs,
                running,
                now_ms: self.now_ms,
            };
            let state: &mut dyn KeyedState = own.state.as_mut();
            let mut context = Context {
                state,
                out: &mut out,
                now_ms: self.now_ms,
            };
            call(own.operator.as_mut(), &mut context)
        })
    }
}

impl Chain {
    /// Opened operators.
    pub fn new(operators: Vec<ChainedOperator>, outputs: Outputs) -> Self {
        Self {
            operators,
            outputs,
            running: Running::Runtime,
            ended: 0,
            query_time_ms: None,
        }
    }

    fn head(&mut self, now_ms: i64) -> Downstream<'_> {
        weir_operators::set_query_time(self.query_time_ms);
        Downstream {
            rest: &mut self.operators,
            outputs: &mut self.outputs,
            running: &mut self.running,
            now_ms,
        }
    }

    /// Calls the subtask's source, which can emit into the chain.
    pub fn in_source<T>(
        &mut self,
        now_ms: i64,
        call: impl FnOnce(&mut dyn Output) -> Result<T>,
    ) -> Result<T> {
        self.running = Running::Source;
        let result = call(&mut self.head(now_ms))?;
        self.running = Running::Runtime;
        Ok(result)
    }

    /// The operator whose call has failed or panicked.
    pub fn interrupted<'a>(&'a self, source: Option<&'a OperatorInfo>) -> Option<&'a OperatorInfo> {
        match self.running {
            Running::Runtime => None,
            Running::Source => source,
            Running::Operator(behind) => self.operators.iter().nth_back(behind).map(|it| &it.info),
        }
    }

    /// Calls every operator in order, each able to emit into those behind it.
    fn each(
        &mut self,
        now_ms: i64,
        mut call: impl FnMut(&mut dyn Operator, &mut Context<'_>) -> Result<()>,
    ) -> Result<()> {
        (0..self.operators.len()).try_for_each(|index| self.head(now_ms).run(index, &mut call))
    }

    /// Calls the operator at `index` or its state, for something that emits no rows.
    fn visit<T>(
        &mut self,
        index: usize,
        call: impl FnOnce(&mut ChainedOperator) -> Result<T>,
    ) -> Result<T> {
        let callee = Running::Operator(self.operators.len() - 1 - index);
        self.running
            .call(callee, |_| call(&mut self.operators[index]))
    }

    /// Why the chain cannot take a batch. `None` if it can.
    pub fn blocked_by(&mut self) -> Result<Option<Wait>> {
        if self.outputs.is_blocked() {
            return Ok(Some(Wait::Downstream));
        }
        for index in 0..self.operators.len() {
            if !self.visit(index, |own| own.operator.ready())? {
                let name = Arc::clone(&self.operators[index].info.name);
                return Ok(Some(Wait::External(name)));
            }
        }
        Ok(None)
    }

    /// Every operator can be cut, whether or not it can take a batch.
    pub fn can_be_cut(&mut self) -> Result<bool> {
        for index in 0..self.operators.len() {
            let has_more = self.operators[index].operator.has_more();
            if has_more || !self.visit(index, |own| own.operator.can_be_cut())? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Rows for an input of the first operator.
    pub fn process(&mut self, input: usize, batch: Batch, now_ms: i64) -> Result<()> {
        self.head(now_ms).process(input, batch)
    }

    /// Whether the first operator has keyed state.
    pub fn starts_keyed(&self) -> bool {
        self.operators
            .first()
            .is_some_and(|own| own.state.is_keyed())
    }

    /// See [`Operator::is_complete`].
    pub fn is_complete(&self) -> bool {
        self.operators
            .first()
            .is_some_and(|own| own.operator.is_complete())
    }

    /// The first operator, if it keeps batches in flight.
    pub fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        self.operators.first_mut()?.operator.pipeline()
    }

    /// See [`Pipeline::check`].
    pub fn check_pipeline(&mut self) -> Result<()> {
        if self.operators.is_empty() {
            return Ok(());
        }
        self.visit(0, |own| {
            own.operator.pipeline().map_or(Ok(()), |it| it.check())
        })
    }

    /// See [`Pipeline::emit_next`].
    pub fn emit_pipelined(&mut self, now_ms: i64) -> Result<Emitted> {
        self.head(now_ms)
            .run(0, |operator, context| match operator.pipeline() {
                Some(pipeline) => pipeline.emit_next(context),
                None => Ok(Emitted::Nothing),
            })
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

    /// See [`Operator::before_barrier`]. Returns whether the barrier has to wait.
    pub fn delays_barrier(&mut self) -> bool {
        if let Some(first) = self.operators.first_mut() {
            first.operator.before_barrier();
        }
        self.has_more()
    }

    /// See [`Operator::has_more`].
    pub fn has_more(&self) -> bool {
        self.operators.iter().any(|it| it.operator.has_more())
    }

    /// A part of it, of the last such operator: that takes no rows of those in front until it is done.
    pub fn emit_more(&mut self, now_ms: i64) -> Result<()> {
        let last = self.operators.iter().rposition(|it| it.operator.has_more());
        last.map_or(Ok(()), |index| {
            self.head(now_ms)
                .run(index, |operator, context| operator.emit_more(context))
        })
    }

    /// What was completed beside the stream.
    pub fn advance(&mut self, now_ms: i64) -> Result<()> {
        self.each(now_ms, |operator, context| operator.advance(context))
    }

    /// See [`Operator::release_memory`].
    pub fn release_memory(&mut self, now_ms: i64) -> Result<()> {
        self.each(now_ms, |operator, context| operator.release_memory(context))
    }

    /// Processing time.
    pub fn tick(&mut self, now_ms: i64) -> Result<()> {
        self.each(now_ms, |operator, context| operator.tick(context))
    }

    /// See [`Operator::can_sleep`].
    pub fn can_sleep(&self) -> bool {
        self.operators.iter().all(|own| own.operator.can_sleep())
    }

    /// The inputs are idle.
    pub fn idle(&mut self, now_ms: i64) -> Result<()> {
        self.each(now_ms, |operator, context| operator.idle(context))
    }

    /// Ends the operators in order, up to one that [has more](Self::has_more). Returns whether all have ended and emitted everything.
    pub fn end_of_data(&mut self, now_ms: i64) -> Result<bool> {
        while !self.has_more() && self.ended < self.operators.len() {
            let index = self.ended;
            self.ended += 1;
            self.head(now_ms)
                .run(index, |operator, context| operator.end_of_data(context))?;
        }
        Ok(!self.has_more())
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
        for index in 0..self.operators.len() {
            let part = self.snapshot_one(index, checkpoint, now_ms)?;
            let keyed = self.visit(index, |own| cut_state(own.state.as_mut()))?;
            self.write_part(index, now_ms)?;
            let own = &self.operators[index];
            cuts.push(OperatorCut {
                hosted: None,
                info: own.info.clone(),
                state_schema: own.operator.state_schema(),
                part,
                keyed,
            });
        }
        Ok(cuts)
    }

    fn snapshot_one(
        &mut self,
        index: usize,
        checkpoint: CheckpointId,
        now_ms: i64,
    ) -> Result<SnapshotPart> {
        self.head(now_ms).run(index, |operator, context| {
            operator.snapshot(checkpoint, context)
        })
    }

    /// Writes a part of what an operator's snapshot froze, and seals the snapshot after the last one.
    fn write_part(&mut self, index: usize, now_ms: i64) -> Result<()> {
        let has_more = self
            .head(now_ms)
            .run(index, |operator, context| operator.write_frozen(context))?;
        self.operators[index].writing = has_more;
        if has_more {
            return Ok(());
        }
        self.visit(index, |own| own.state.seal())
    }

    /// Has the operators with keyed state freeze what has changed, as if for a snapshot. Only when nothing is being written.
    pub fn freeze(&mut self, checkpoint: CheckpointId, now_ms: i64) -> Result<()> {
        for index in 0..self.operators.len() {
            if self.operators[index].state.is_keyed() {
                self.snapshot_one(index, checkpoint, now_ms)?;
                self.operators[index].writing = true;
            }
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
        for index in 0..self.operators.len() {
            while self.operators[index].writing && self.operators[index].state.has_room() {
                if wrote && Instant::now() >= deadline {
                    return Ok(true);
                }
                self.write_part(index, now_ms)?;
                wrote = true;
            }
        }
        Ok(wrote)
    }

    fn write_all_frozen(&mut self, now_ms: i64) -> Result<()> {
        for index in 0..self.operators.len() {
            while self.operators[index].writing {
                self.write_part(index, now_ms)?;
            }
        }
        Ok(())
    }

    /// The checkpoint is complete; gives the commits.
    pub fn checkpoint_completed(&mut self, checkpoint: CheckpointId) -> Result<Vec<Deferred<()>>> {
        let mut commits = Vec::new();
        for index in 0..self.operators.len() {
            commits.extend(self.visit(index, |own| {
                own.state.checkpoint_completed(checkpoint);
                own.operator.checkpoint_completed(checkpoint)
            })?);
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
        let closed = self.operators.iter_mut().map(|operator| {
            guarded(|| match last {
                Some(last) => operator.operator.close_for_good(last),
                None => {
                    operator.operator.close();
                    Ok(())
                }
            })
        });
        closed.fold(Ok(()), Result::and)
    }
}
