//! The Python calls on which a source's watermark depends. One batch is in flight.

use weir_common::metric_names::FAILED_RECORDS;
use weir_dataflow::row_problems::{ProblemKind, Reporter};
use weir_dataflow::schema::decode_schema;
use weir_dataflow::{Batch, OperatorInfo, Result};
use weir_expr::eval::Projector;
use weir_proto::v1::{self, operator::Kind};

use super::calls::{self, Calls};
use super::failures::Failures;
use super::{StartWorker, Worker};
use crate::calc::{decode_projection, expression_error};

enum Step {
    Project(Projector),
    Call {
        calls: Calls,
        worker: Box<dyn Worker>,
    },
}

struct InFlight {
    split: u32,
    batch: Batch,
    step: usize,
}

/// Runs [`v1::Source::python_steps`].
#[derive(Default)]
pub struct SourceCalls {
    steps: Vec<Step>,
    in_flight: Option<InFlight>,
    failed: Reporter,
}

impl SourceCalls {
    /// # Errors
    /// If a step is invalid, or a worker does not start.
    pub fn new(source: &v1::Source, info: &OperatorInfo, start: &StartWorker<'_>) -> Result<Self> {
        let (mut steps, mut input) = (Vec::new(), decode_schema(&source.read_schema)?);
        for step in &source.python_steps {
            let output = decode_schema(&step.output_schema)?;
            steps.push(match &step.kind {
                Some(Kind::Calc(calc)) if calc.filter.is_none() => {
                    Step::Project(decode_projection(&calc.projection, &input, &output)?)
                }
                Some(kind @ Kind::PythonCalc(_)) => {
                    let calls = Calls::new(kind, &input, &output)?;
                    let worker = start(calls.bound())?;
                    Step::Call { calls, worker }
                }
                _ => return Err(calls::invalid()),
            });
            input = output;
        }
        Ok(Self {
            steps,
            in_flight: None,
            failed: Reporter::with_metric(info, ProblemKind::Failed, FAILED_RECORDS),
        })
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Returns the batch at once if it needs no worker.
    pub(crate) fn submit(&mut self, split: u32, batch: Batch) -> Result<Option<(u32, Batch)>> {
        debug_assert!(!self.is_waiting());
        self.advance(InFlight {
            split,
            batch,
            step: 0,
        })
    }

    /// The batch with its split, once it has passed all steps.
    pub(crate) fn try_receive(&mut self) -> Result<Option<(u32, Batch)>> {
        let Some(mut flight) = self.in_flight.take() else {
            return Ok(None);
        };
        if let Step::Call { calls, worker } = &mut self.steps[flight.step]
            && let Some(response) = worker.try_receive()
        {
            let failures = Failures::report(&response, &flight.batch, &self.failed)?;
            let results =
                failures.append(&flight.batch, response.columns.columns(), &calls.output)?;
            flight.batch = calls.cut_times(results)?;
            flight.step += 1;
            return self.advance(flight);
        }
        self.in_flight = Some(flight);
        Ok(None)
    }

    fn advance(&mut self, mut flight: InFlight) -> Result<Option<(u32, Batch)>> {
        for step in &mut self.steps[flight.step..] {
            match step {
                Step::Project(projector) => {
                    let project = |rows: &Batch| {
                        rows.with_data(projector.apply(rows.data()).map_err(expression_error)?)
                    };
                    let reason = "an expression failed";
                    flight.batch = self.failed.bisect_map(&flight.batch, reason, project)?;
                    flight.step += 1;
                }
                Step::Call { calls, worker } => {
                    worker.submit(calls.arguments(flight.batch.data())?);
                    self.in_flight = Some(flight);
                    return Ok(None);
                }
            }
        }
        Ok(Some((flight.split, flight.batch)))
    }

    pub(crate) fn check(&mut self) -> Result<()> {
        self.workers().try_for_each(|worker| worker.check())
    }

    pub(crate) fn stop(&mut self) {
        self.workers().for_each(|worker| worker.stop());
    }

    fn workers(&mut self) -> impl Iterator<Item = &mut Box<dyn Worker>> {
        self.steps.iter_mut().filter_map(|step| match step {
            Step::Project(_) => None,
            Step::Call { worker, .. } => Some(worker),
        })
    }
}
