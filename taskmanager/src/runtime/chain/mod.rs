//! The operators of one subtask, which call each other directly. [`Operator`] and its optional traits describe the calls.

mod downstream;
mod operator;
mod snapshot;

use std::sync::Arc;
use std::time::Duration;

use weir_common::ids::CheckpointId;
use weir_dataflow::held::HeldRows;
use weir_dataflow::held::lifecycle::{self, Agreement};
use weir_dataflow::{
    Batch, Context, Emitted, Operator, OperatorInfo, Output, Pipeline, Result, Waves,
};

use crate::network::output::Outputs;
use crate::runtime::meter::Wait;
use downstream::{Downstream, Running, is_ready};
use operator::{Call, Stage};
pub use operator::{ChainedOperator, state_schema};
pub use snapshot::SnapshotState;

/// The operators that follow a subtask's source or input channels.
pub struct Chain {
    operators: Vec<ChainedOperator>,
    /// Receives the rows of the last operator.
    pub outputs: Outputs,
    running: Running,
    /// The value of `CURRENT_TIMESTAMP` in a batch job.
    pub query_time_ms: Option<i64>,
}

impl Chain {
    /// The operators must be open.
    pub fn new(operators: Vec<ChainedOperator>, outputs: Outputs) -> Self {
        Self {
            operators,
            outputs,
            running: Running::Runtime,
            query_time_ms: None,
        }
    }

    fn head(&mut self, now_ms: i64) -> Downstream<'_> {
        weir_operators::set_query_time(self.query_time_ms);
        Downstream {
            operators: &mut self.operators,
            outputs: &mut self.outputs,
            running: &mut self.running,
            now_ms,
        }
    }

    /// Calls the subtask's source with an output that emits into the chain.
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

    /// Calls every operator in order.
    fn each(
        &mut self,
        kind: Call,
        now_ms: i64,
        mut call: impl FnMut(&mut dyn Operator, &mut Context<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut head = self.head(now_ms);
        (0..head.operators.len()).try_for_each(|index| head.run(index, kind, &mut call))
    }

    /// Makes a call that emits no rows to the operator at `index`, or to its state.
    fn visit<T>(
        &mut self,
        index: usize,
        call: impl FnOnce(&mut ChainedOperator) -> Result<T>,
    ) -> Result<T> {
        let callee = Running::Operator(self.operators.len() - 1 - index);
        let chained = &mut self.operators[index];
        chained.begin(Call::Other);
        self.running.call(callee, |_| call(chained))
    }

    /// The operator whose call has failed or panicked.
    pub fn interrupted<'a>(&'a self, source: Option<&'a OperatorInfo>) -> Option<&'a OperatorInfo> {
        match self.running {
            Running::Runtime => None,
            Running::Source => source,
            Running::Operator(following) => Some(&self.operators.iter().nth_back(following)?.info),
        }
    }

    /// What keeps the chain from taking a batch, if anything does.
    pub fn blocked_by(&mut self) -> Result<Option<Wait>> {
        if self.outputs.is_blocked() {
            return Ok(Some(Wait::Downstream));
        }
        for index in 0..self.operators.len() {
            if !self.visit(index, |chained| is_ready(chained.operator.as_mut()))? {
                let name = Arc::clone(&self.operators[index].info.name);
                return Ok(Some(Wait::External(name)));
            }
        }
        Ok(None)
    }

    /// Passes rows to an input of the first operator.
    pub fn process(&mut self, input: usize, batch: Batch, now_ms: i64) -> Result<()> {
        self.head(now_ms).process(input, batch)
    }

    /// Whether the first operator has keyed state.
    pub fn starts_keyed(&self) -> bool {
        let first = self.operators.first();
        first.is_some_and(|first| first.state.is_keyed())
    }

    /// Whether no further input can change the first operator's output.
    pub fn is_complete(&mut self) -> bool {
        let first = self.operators.first_mut();
        let stateful = first.and_then(|first| first.operator.stateful());
        stateful.is_some_and(|stateful| stateful.is_complete())
    }

    /// The first operator, if it keeps batches in flight.
    pub fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        self.operators.first_mut()?.operator.pipeline()
    }

    /// Fails if the pipeline's worker process has failed.
    pub fn check_pipeline(&mut self) -> Result<()> {
        if self.operators.is_empty() {
            return Ok(());
        }
        self.visit(0, |first| {
            let pipeline = first.operator.pipeline();
            pipeline.map_or(Ok(()), |pipeline| pipeline.check())
        })
    }

    /// Emits the next result of the pipeline's oldest batch.
    pub fn emit_pipelined(&mut self, now_ms: i64) -> Result<Emitted> {
        self.head(now_ms).run(0, Call::Other, |operator, context| {
            let pipeline = operator.pipeline();
            pipeline.map_or(Ok(Emitted::Nothing), |pipeline| pipeline.emit_next(context))
        })
    }

    /// Passes a watermark through the operators, and returns the one to forward.
    /// Returns `None` if it has stopped at an operator with [pending output](Self::has_more).
    pub fn watermark(&mut self, watermark: i64, now_ms: i64) -> Result<Option<i64>> {
        let mut current = watermark;
        for index in 0..self.operators.len() {
            let mut head = self.head(now_ms);
            let forwarded = head.run(index, Call::Input, |operator, context| {
                let forwarded = operator.watermark(current, context)?;
                Ok((!operator.has_more()).then_some(forwarded))
            })?;
            let Some(forwarded) = forwarded else {
                return Ok(None);
            };
            // Later operators emit their final results at this watermark, which must not lack a row.
            if forwarded == i64::MAX {
                self.visit(index, |chained| {
                    lifecycle::decide(&chained.info, Agreement::End)
                })?;
            }
            current = forwarded;
        }
        Ok(Some(current))
    }

    /// Calls a function for every operator, which is then named in its error.
    pub fn each_info(&mut self, mut call: impl FnMut(&OperatorInfo) -> Result<()>) -> Result<()> {
        (0..self.operators.len())
            .try_for_each(|index| self.visit(index, |chained| call(&chained.info)))
    }

    /// Whether any operator has pending output.
    pub fn has_more(&self) -> bool {
        let mut operators = self.operators.iter();
        operators.any(|chained| chained.operator.has_more())
    }

    /// Emits a page of pending output. The last operator that has any goes first, so that it receives no more rows meanwhile.
    pub fn emit_more(&mut self, now_ms: i64) -> Result<()> {
        let mut operators = self.operators.iter();
        let Some(index) = operators.rposition(|chained| chained.operator.has_more()) else {
            return Ok(());
        };
        self.head(now_ms)
            .run(index, Call::Other, |operator, context| {
                operator.emit_more(context)
            })
    }

    /// Lets the operators collect the results of their background work.
    pub fn advance(&mut self, now_ms: i64) -> Result<()> {
        self.each(Call::Other, now_ms, |operator, context| {
            let external = operator.external();
            external.map_or(Ok(()), |external| external.advance(context))
        })
    }

    /// Lets the operators return the memory that others need.
    pub fn release_memory(&mut self, now_ms: i64) -> Result<()> {
        self.each(Call::Other, now_ms, |operator, context| {
            let stateful = operator.stateful();
            stateful.map_or(Ok(()), |stateful| stateful.release_memory(context))
        })
    }

    /// Sends the rows that the operators and the outputs have gathered. Returns how soon an operator needs another call.
    pub fn release(&mut self) -> Result<Option<Duration>> {
        let mut pause = None;
        for index in 0..self.operators.len() {
            let requested = self.visit(index, |chained| {
                let external = chained.operator.external();
                external.map_or(Ok(None), |external| external.release())
            })?;
            pause = requested.into_iter().chain(pause).min();
        }
        self.outputs.release()?;
        Ok(pause)
    }

    /// Advances processing time.
    pub fn tick(&mut self, now_ms: i64) -> Result<()> {
        self.each(Call::Input, now_ms, |operator, context| {
            operator.tick(context)
        })
    }

    /// Makes each operator emit all that it buffers for throughput, without regard to room.
    pub fn flush(&mut self, now_ms: i64) -> Result<()> {
        for index in 0..self.operators.len() {
            let mut head = self.head(now_ms);
            head.run(index, Call::Input, |operator, context| {
                operator.flush(context)
            })?;
            while self.has_more() {
                self.emit_more(now_ms)?;
            }
        }
        Ok(())
    }

    /// Whether no operator needs a tick before its next input.
    pub fn can_sleep(&self) -> bool {
        let mut operators = self.operators.iter();
        operators.all(|chained| chained.operator.can_sleep())
    }

    /// Tells the operators that all inputs are idle.
    pub fn idle(&mut self, now_ms: i64) -> Result<()> {
        self.each(Call::Input, now_ms, |operator, context| {
            operator.idle(context)
        })
    }

    /// Tells the operators which waves are passing.
    pub fn waves(&mut self, waves: Waves, now_ms: i64) -> Result<()> {
        self.each(Call::Input, now_ms, |operator, context| {
            operator.waves(waves, context)
        })
    }

    /// Tells the first operator that its table is loaded.
    pub fn table_loaded(&mut self, now_ms: i64) -> Result<()> {
        self.head(now_ms).run(0, Call::Input, |operator, context| {
            operator.table_loaded(context)
        })
    }

    /// Whether rows wait in the first operator for something other than a watermark.
    pub fn is_waiting(&self) -> bool {
        let first = self.operators.first();
        first.is_some_and(|first| first.operator.is_waiting())
    }

    /// Makes the first operator emit these rows, because all inputs have ended.
    pub fn give_up_waiting(&mut self, now_ms: i64) -> Result<()> {
        self.head(now_ms)
            .run(0, Call::Input, |operator, context| operator.idle(context))
    }

    /// Ends the operators in order, until one has pending output. Returns whether all have ended and emitted everything.
    pub fn end_of_data(&mut self, now_ms: i64) -> Result<bool> {
        for index in 0..self.operators.len() {
            if self.operators[index].stage == Stage::Open && !self.has_more() {
                self.head(now_ms)
                    .run(index, Call::EndOfData, |operator, context| {
                        operator.end_of_data(context)
                    })?;
            }
        }
        Ok(!self.has_more())
    }

    /// Removes the operators, for an heir. The outputs remain.
    pub fn take_operators(&mut self) -> Vec<ChainedOperator> {
        std::mem::take(&mut self.operators)
    }

    /// The size of all keyed state.
    pub fn state_bytes(&self) -> u64 {
        let operators = self.operators.iter();
        operators.map(|chained| chained.state.size_bytes()).sum()
    }

    /// The size of all working sets.
    pub fn memory_bytes(&self) -> u64 {
        let operators = self.operators.iter();
        let sizes = operators.map(|chained| {
            let held = chained.info.row_problems.held();
            (chained.operator.memory_bytes() + held.map_or(0, HeldRows::memory_bytes)) as u64
        });
        sizes.sum()
    }

    /// Closes all operators, and returns the first error. See [`ChainedOperator::close`].
    pub fn close(&mut self, last: Option<CheckpointId>) -> Result<()> {
        let closed = self.operators.iter_mut().map(|chained| chained.close(last));
        closed.fold(Ok(()), Result::and)
    }
}
