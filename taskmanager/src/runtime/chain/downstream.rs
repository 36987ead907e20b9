//! Passes the rows that an operator emits to the next operator, or to the subtask's outputs.

use weir_dataflow::{Batch, Context, Error, KeyedState, Operator, Output, Result};

use super::operator::{Call, ChainedOperator};
use crate::network::output::Outputs;

/// Whose code is running. After an error or a panic, this still names the innermost call.
#[derive(Debug, Clone, Copy)]
pub enum Running {
    Runtime,
    Source,
    /// The operator that is followed by this many others.
    Operator(usize),
}

impl Running {
    pub fn call<T>(
        &mut self,
        callee: Self,
        call: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let caller = std::mem::replace(self, callee);
        let result = call(self)?;
        *self = caller;
        Ok(result)
    }
}

/// The part of a chain that follows its input or one of its operators.
pub(super) struct Downstream<'a> {
    pub operators: &'a mut [ChainedOperator],
    pub outputs: &'a mut Outputs,
    pub running: &'a mut Running,
    pub now_ms: i64,
}

impl Output for Downstream<'_> {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.process(0, batch)
    }

    fn has_room(&mut self) -> Result<bool> {
        for index in 0..self.operators.len() {
            if !self.run(index, Call::Other, |operator, _| {
                Ok(is_ready(operator)? && !operator.has_more())
            })? {
                return Ok(false);
            }
        }
        Ok(!self.outputs.is_blocked())
    }
}

impl Downstream<'_> {
    pub fn process(&mut self, input: usize, batch: Batch) -> Result<()> {
        self.outputs.tap.offer(self.operators.len(), &batch);
        if self.operators.is_empty() {
            return self
                .running
                .call(Running::Runtime, |_| self.outputs.emit(batch));
        }
        if self.operators.len() == 1 {
            self.outputs.reached_last(&batch);
        }
        self.run(0, Call::Input, |operator, context| {
            operator.process(input, batch, context)
        })
    }

    /// Calls the operator at `index` with a context that emits into the operators after it.
    pub fn run<T>(
        &mut self,
        index: usize,
        kind: Call,
        call: impl FnOnce(&mut dyn Operator, &mut Context<'_>) -> Result<T>,
    ) -> Result<T> {
        let Some([chained, rest @ ..]) = self.operators.get_mut(index..) else {
            return Err(Error::Internal(format!(
                "the chain has no operator {index}"
            )));
        };
        self.running.call(Running::Operator(rest.len()), |running| {
            chained.begin(kind);
            let mut out = Downstream {
                operators: rest,
                outputs: self.outputs,
                running,
                now_ms: self.now_ms,
            };
            let state: &mut dyn KeyedState = chained.state.as_mut();
            let mut context = Context {
                state,
                out: &mut out,
                now_ms: self.now_ms,
            };
            call(chained.operator.as_mut(), &mut context)
        })
    }
}

/// Whether the operator can take a batch now.
pub fn is_ready(operator: &mut dyn Operator) -> Result<bool> {
    let external = operator.external();
    external.map_or(Ok(true), |external| external.ready())
}
