//! A group aggregation with Python aggregate functions.
//!
//! The worker keeps no state: a request has the rows and their groups' accumulators, and the response has the new ones. They replace
//! the calls' argument columns, and the ordinary operator stores them. The next request needs them, so one batch is in flight.

mod steps;

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, Int8Array, RecordBatch, UInt32Array,
};
use arrow::datatypes::{FieldRef, Schema};
use weir_common::ids::CheckpointId;
use weir_dataflow::{
    Batch, Context, Emitted, External, KeyedState, OpenContext, Operator, Pipeline, Result,
    SnapshotPart, Stateful,
};
use weir_proto::v1;

use super::calls::{self, BoundCall, logical};
use super::failures::Failures;
use super::relabel::{relabel, wire_type};
use super::{StartWorker, Worker, invalid};
use crate::accumulator::python::pack;
use crate::failed_rows::FailedRows;
use crate::group_aggregate::GroupAggregateOperator;
use crate::state::{Cost, Paging};
use steps::{Start, steps};

/// A request begins with each row's group, its sign, and whether it emits. Each call adds its arguments and its accumulators.
const SHARED_COLUMNS: usize = 3;

struct Call {
    argument: usize,
    result: FieldRef,
}

/// See the module.
pub struct PythonAggregate {
    inner: GroupAggregateOperator,
    calls: Vec<Call>,
    /// Set if the changes of a key must not be merged.
    every_change: bool,
    worker: Box<dyn Worker>,
    /// The first is in flight. The subtask can deliver several before it asks for capacity.
    batches: VecDeque<Batch>,
    /// The first batch is applied as of this time, so that none of its groups expires in flight.
    submitted_ms: i64,
    failed: FailedRows,
}

impl PythonAggregate {
    /// # Errors
    /// If the calls do not fit the schemas, or the worker does not start.
    pub fn new(
        spec: &v1::GroupAggregate,
        every_change: bool,
        input: &Schema,
        output: &Schema,
        start: &StartWorker<'_>,
    ) -> Result<Self> {
        let (mut bound, mut calls) = (Vec::new(), Vec::new());
        let results = output.fields().iter().skip(spec.key_columns.len());
        for (call, result) in spec.aggregates.iter().zip(results) {
            let (Some(function), [argument]) = (&call.python, call.arguments.as_slice()) else {
                continue;
            };
            let (argument, column) = (*argument as usize, SHARED_COLUMNS + 2 * calls.len());
            let field = input.fields().get(argument).ok_or_else(calls::invalid)?;
            bound.push(BoundCall {
                function: function.clone(),
                arguments: vec![(column, logical(field)?)],
                condition: None,
                accumulator: Some(column + 1),
                result: logical(result)?,
            });
            calls.push(Call {
                argument,
                result: Arc::clone(result),
            });
        }
        // Only some rows of a batch carry accumulators, so it cannot be divided by size.
        let paging = Paging {
            keys: vec![spec.key_columns.clone()],
            cost: Cost::None,
            every_change,
        };
        Ok(Self {
            inner: GroupAggregateOperator::new(spec)?.with_paging(paging),
            calls,
            every_change,
            worker: start(&bound)?,
            batches: VecDeque::new(),
            submitted_ms: 0,
            failed: FailedRows::default(),
        })
    }

    fn submit_first(&mut self, context: &mut Context<'_>) -> Result<()> {
        let Some(batch) = self.batches.front_mut() else {
            return Ok(());
        };
        self.submitted_ms = context.now_ms;
        let preview = (self.inner).run(context, |operator, context| {
            // The worker must not count rows that the operator leaves out.
            *batch = operator.admit(batch.clone(), &mut context.state)?;
            operator.preview(batch, &mut context.state)
        })?;
        let groups = || preview.groups.iter().map(|group| *group as usize);
        let rows = groups().zip((0..).map(|row| batch.kind(row)));
        let steps = steps(rows, preview.row_counts, self.every_change);
        let signs = Int8Array::from_iter_values(steps.iter().map(|step| step.sign));
        let emits = BooleanArray::from_iter(steps.iter().map(|step| Some(step.emits)));
        let numbers = UInt32Array::from(preview.groups.clone());
        let mut columns: Vec<ArrayRef> = vec![Arc::new(numbers), Arc::new(signs), Arc::new(emits)];
        for (call, stored) in self.calls.iter().zip(&preview.accumulators) {
            let arguments = batch.data().column(call.argument);
            let stored = stored.as_binary::<i32>();
            let grouped = steps.iter().zip(groups());
            let accumulators = grouped.map(|(step, group)| match step.start {
                Start::Stored if stored.is_valid(group) => Some(stored.value(group)),
                Start::Stored | Start::New => Some(&[][..]),
                Start::Previous => None,
            });
            columns.push(relabel(arguments, &wire_type(arguments.data_type()))?);
            columns.push(Arc::new(BinaryArray::from_iter(accumulators)));
        }
        self.worker.submit(numbered(columns)?);
        Ok(())
    }

    /// `response` has the accumulators and the results of each call.
    fn with_accumulators(&self, batch: &Batch, response: &RecordBatch) -> Result<Batch> {
        if (response.num_rows(), response.num_columns()) != (batch.num_rows(), 2 * self.calls.len())
        {
            return Err(invalid("it has the wrong number of rows or columns"));
        }
        let mut columns = batch.data().columns().to_vec();
        for (call, pair) in self.calls.iter().zip(response.columns().chunks(2)) {
            // Every plan cuts these times, because a retraction has the stored result.
            let results = relabel(&pair[1], call.result.data_type())?;
            let results = weir_dataflow::precision::cut(&results, &call.result)?;
            columns[call.argument] = pack(pair[0].clone(), results)?;
        }
        batch.with_data(numbered(columns)?)
    }
}

fn numbered(columns: Vec<ArrayRef>) -> Result<RecordBatch> {
    let columns = columns.into_iter().enumerate();
    let named = columns.map(|(place, column)| (place.to_string(), column, true));
    Ok(RecordBatch::try_from_iter_with_nullable(named)?)
}

impl Pipeline for PythonAggregate {
    fn has_capacity(&self) -> bool {
        self.batches.is_empty()
    }

    fn is_busy(&self) -> bool {
        !self.batches.is_empty()
    }

    fn check(&mut self) -> Result<()> {
        self.worker.check()
    }

    fn emit_next(&mut self, context: &mut Context<'_>) -> Result<Emitted> {
        let Some(response) = self.worker.try_receive() else {
            return Ok(Emitted::Nothing);
        };
        let batch = self.batches.pop_front();
        let batch = batch.ok_or_else(|| invalid("there is no request for it"))?;
        let failures = Failures::report(&response, &batch, self.failed.reporter())?;
        let others = UInt32Array::from_iter_values(failures.others(0..batch.num_rows() as u32));
        if others.len() < batch.num_rows() {
            // No call may count a failed row, so all start again without it.
            self.batches.push_front(batch.take(&others)?);
            self.submit_first(context)?;
            return Ok(Emitted::Part);
        }
        let batch = self.with_accumulators(&batch, &response.columns)?;
        let now_ms = std::mem::replace(&mut context.now_ms, self.submitted_ms);
        self.inner.process(0, batch, context)?;
        self.inner.finish_input(context)?;
        context.now_ms = now_ms;
        self.submit_first(context)?;
        Ok(Emitted::Last)
    }
}

impl Operator for PythonAggregate {
    fn open(&mut self, context: OpenContext, state: &mut dyn KeyedState) -> Result<()> {
        self.failed = FailedRows::new(&context.info);
        self.inner.open(context, state)
    }

    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        Some(self)
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        self.batches.push_back(batch);
        if self.batches.len() == 1 {
            self.submit_first(context)?;
        }
        Ok(())
    }

    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        self.inner.watermark(watermark_ms, context)
    }

    fn has_more(&self) -> bool {
        self.inner.has_more()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.inner.emit_more(context)
    }

    fn tick(&mut self, context: &mut Context<'_>) -> Result<()> {
        let now_ms = if self.batches.is_empty() {
            context.now_ms
        } else {
            self.submitted_ms
        };
        self.inner.tick(&mut Context {
            state: &mut *context.state,
            out: &mut *context.out,
            now_ms,
        })
    }

    fn end_of_data(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.inner.end_of_data(context)
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.inner.flush(context)
    }

    fn snapshot(&mut self, id: CheckpointId, context: &mut Context<'_>) -> Result<SnapshotPart> {
        self.inner.snapshot(id, context)
    }

    fn stateful(&mut self) -> Option<&mut dyn Stateful> {
        self.inner.stateful()
    }

    fn memory_bytes(&self) -> usize {
        self.inner.memory_bytes() + self.batches.iter().map(Batch::data_bytes).sum::<usize>()
    }

    fn external(&mut self) -> Option<&mut dyn External> {
        Some(self)
    }
}

impl External for PythonAggregate {
    fn can_snapshot(&mut self) -> Result<bool> {
        Ok(self.batches.is_empty())
    }

    fn close(&mut self) {
        self.worker.stop();
    }
}
