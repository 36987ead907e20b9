//! Calls Python or Java functions in a worker process, with several batches in flight.
//!
//! Only the argument columns travel to the worker. The input batch stays here and is joined with the
//! results, which arrive in order. The task manager starts and supervises the process.

mod aggregate;
mod calls;
mod failures;
pub(crate) mod relabel;
mod source;
mod window;

use std::collections::VecDeque;
use std::time::Instant;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, UInt32Array};
use arrow::datatypes::{SchemaRef, UInt32Type};
use weir_common::metric_names::FAILED_RECORDS;
use weir_dataflow::row_problems::{ProblemKind, Reporter};
use weir_dataflow::{
    Batch, Context, Emitted, Error, External, KeyedState, OpenContext, Operator, Pipeline, Result,
};

use crate::join::probe::take_all;
use crate::state::rows_of;
pub use aggregate::PythonAggregate;
use calls::Shape;
pub use calls::{BoundCall, Calls};
use failures::Failures;
use relabel::relabel;
pub use source::SourceCalls;
use window::{Load, Window};

/// A worker process. Only [`Self::stop`] may block.
pub trait Worker: Send {
    /// Queues the arguments of one batch.
    fn submit(&mut self, arguments: RecordBatch);

    /// The next response, if it has arrived.
    fn try_receive(&mut self) -> Option<Response>;

    /// Fails if a function or the process has failed.
    fn check(&mut self) -> Result<()>;

    /// Ends the process and waits for it.
    fn stop(&mut self);
}

/// Starts the worker for some calls.
pub type StartWorker<'a> = dyn Fn(&[BoundCall]) -> Result<Box<dyn Worker>> + 'a;

/// Results for the oldest unanswered batch.
pub struct Response {
    /// One column per scalar call. For a table function: the index of the input row, then the function's columns.
    pub columns: RecordBatch,
    /// A table function can answer a batch in several parts.
    pub is_last: bool,
}

/// Runs a `PythonCalc` or a `PythonCorrelate`.
pub struct PythonOperator {
    calls: Calls,
    worker: Box<dyn Worker>,
    in_flight: VecDeque<InFlight>,
    failed: Reporter,
    load: Load,
    window: Window,
    /// When the worker began the oldest batch.
    started: Instant,
}

struct InFlight {
    batch: Batch,
    bytes: usize,
    /// Earlier rows have appeared in a table function's output, or have none.
    next_row: u32,
}

impl PythonOperator {
    /// `worker` has been started for `calls`.
    pub fn new(calls: Calls, worker: Box<dyn Worker>) -> Self {
        Self {
            window: Window::new(calls.is_async()),
            calls,
            worker,
            in_flight: VecDeque::new(),
            failed: Reporter::default(),
            load: Load::default(),
            started: Instant::now(),
        }
    }

    fn complete_oldest(&mut self) {
        if let Some(done) = self.in_flight.pop_front() {
            let now = Instant::now();
            let rows = done.batch.num_rows();
            self.window.observe(rows, now - self.started);
            self.started = now;
            self.load.batches -= 1;
            self.load.rows -= rows;
            self.load.bytes -= done.bytes;
        }
    }
}

impl Operator for PythonOperator {
    fn open(&mut self, context: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        self.failed = Reporter::with_metric(&context.info, ProblemKind::Failed, FAILED_RECORDS);
        Ok(())
    }

    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        Some(self)
    }

    fn process(&mut self, _: usize, batch: Batch, _: &mut Context<'_>) -> Result<()> {
        self.worker.submit(self.calls.arguments(batch.data())?);
        if self.in_flight.is_empty() {
            self.started = Instant::now();
        }
        let bytes = batch.data_bytes();
        self.load.batches += 1;
        self.load.rows += batch.num_rows();
        self.load.bytes += bytes;
        self.in_flight.push_back(InFlight {
            batch,
            bytes,
            next_row: 0,
        });
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.load.bytes
    }

    fn external(&mut self) -> Option<&mut dyn External> {
        Some(self)
    }
}

impl External for PythonOperator {
    fn can_snapshot(&mut self) -> Result<bool> {
        Ok(self.in_flight.is_empty())
    }

    fn close(&mut self) {
        self.worker.stop();
    }
}

impl Pipeline for PythonOperator {
    fn has_capacity(&self) -> bool {
        self.window.admits(self.load)
    }

    /// An asynchronous function that could take more rows waits for another system, and more subtasks would not help.
    fn is_busy(&self) -> bool {
        match self.calls.is_async() {
            true => !self.has_capacity(),
            false => !self.in_flight.is_empty(),
        }
    }

    fn check(&mut self) -> Result<()> {
        self.worker.check()
    }

    fn emit_next(&mut self, context: &mut Context<'_>) -> Result<Emitted> {
        let Some(response) = self.worker.try_receive() else {
            return Ok(Emitted::Nothing);
        };
        let oldest = self.in_flight.front_mut();
        let oldest = oldest.ok_or_else(|| invalid("there is no request for it"))?;
        let output = &self.calls.output;
        let failures = Failures::report(&response, &oldest.batch, &self.failed)?;
        let results = match self.calls.shape {
            Shape::Scalar if !response.is_last => return Err(invalid("it has several parts")),
            Shape::Scalar => failures.append(&oldest.batch, response.columns.columns(), output)?,
            Shape::Table { outer } => correlate(oldest, &response, &failures, outer, output)?,
        };
        let results = self.calls.cut_times(results)?;
        context.out.emit(results)?;
        if !response.is_last {
            return Ok(Emitted::Part);
        }
        self.complete_oldest();
        Ok(Emitted::Last)
    }
}

fn append(batch: &Batch, results: &[ArrayRef], output: &SchemaRef) -> Result<Batch> {
    let mut columns = batch.data().columns().to_vec();
    let fields = output.fields().get(columns.len()..).unwrap_or_default();
    if results.len() != fields.len() || results.iter().any(|it| it.len() != batch.num_rows()) {
        return Err(invalid("it has the wrong number of rows or columns"));
    }
    for (result, field) in results.iter().zip(fields) {
        columns.push(relabel(result, field.data_type())?);
    }
    batch.with_data(rows_of(output, columns, batch.num_rows())?)
}

fn correlate(
    input: &mut InFlight,
    response: &Response,
    failures: &Failures,
    outer: bool,
    output: &SchemaRef,
) -> Result<Batch> {
    let count = input.batch.num_rows() as u32;
    let (rows, results) = match response.columns.columns() {
        [rows, results @ ..] => (rows.as_primitive_opt::<UInt32Type>(), results),
        [] => (None, &[][..]),
    };
    let rows = rows
        .filter(|rows| rows.null_count() == 0 && rows.values().iter().all(|row| *row < count))
        .ok_or_else(|| invalid("its row numbers are out of range"))?;
    if !outer {
        return append(&input.batch.take(rows)?, results, output);
    }
    let (mut all_rows, mut places) = (Vec::new(), Vec::new());
    for (place, row) in (0u32..).zip(rows.values()) {
        all_rows.extend(failures.others(input.next_row..*row));
        places.resize(all_rows.len(), None);
        all_rows.push(*row);
        places.push(Some(place));
        input.next_row = row + 1;
    }
    if response.is_last {
        all_rows.extend(failures.others(input.next_row..count));
        places.resize(all_rows.len(), None);
    }
    let results = take_all(results, &UInt32Array::from(places))?;
    append(&input.batch.take(&all_rows.into())?, &results, output)
}

fn invalid(reason: &str) -> Error {
    Error::external(
        "user-defined function",
        format!("the worker sent an invalid response: {reason}"),
    )
}
