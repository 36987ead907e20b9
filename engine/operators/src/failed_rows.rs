//! Finds the rows on which an expression fails, and holds them or sends them to the dead-letter table.

use std::ops::Range;

use arrow::array::{BooleanArray, BooleanBufferBuilder, RecordBatch};
use arrow::compute::filter_record_batch;
use datafusion_physical_expr::PhysicalExpr;
use weir_common::metric_names::FAILED_RECORDS;
use weir_dataflow::held::HeldRows;
use weir_dataflow::row_problems::{Bisected, ProblemKind, Reporter, bisect};
use weir_dataflow::{Batch, Error, OperatorInfo, Result};
use weir_expr::ExprError;
use weir_expr::eval::evaluate_predicate;

use crate::accumulator::Overflows;
use crate::holding::{Change, Failing};

const NOT_DIVERTED: &str = "The dead-letter table does not apply to updating input, or to a result that an \
                            outer join or a subquery would replace with NULL";

/// The default lets every error through.
#[derive(Default)]
pub struct FailedRows {
    reporter: Reporter,
    held: Option<HeldRows>,
}

impl FailedRows {
    pub fn new(info: &OperatorInfo) -> Self {
        let kind = ProblemKind::Failed;
        let held = info.row_problems.held();
        let reporter = if info.row_problems.diverts_errors() || held.is_some_and(HeldRows::diverts)
        {
            Reporter::with_metric(info, kind, FAILED_RECORDS)
        } else {
            Reporter::new(info, kind, None)
        };
        Self {
            reporter,
            held: held.cloned(),
        }
    }

    /// `Some` if the operator's rows or results can be retracted.
    pub fn held(&self) -> Option<&HeldRows> {
        self.held.as_ref()
    }

    /// Evaluates all `rows`, and after an error their halves, down to single rows. Returns the successful results in order.
    /// It reports nothing if it returns an error, so the caller can try again with fewer rows.
    pub fn isolate<T>(
        &self,
        rows: &RecordBatch,
        evaluate: impl Fn(Range<usize>) -> weir_expr::Result<T>,
    ) -> weir_expr::Result<Vec<T>> {
        let Bisected { results, failures } = self.split(rows.num_rows(), evaluate)?;
        self.report(rows, &failures);
        Ok(results)
    }

    /// As [`Self::isolate`], with one result that `join` makes of those of the parts. Without a dead-letter table, it allocates nothing.
    pub fn isolate_joined<T>(
        &self,
        batch: &Batch,
        evaluate: impl Fn(&Batch) -> weir_expr::Result<T>,
        join: impl FnOnce(Vec<T>) -> T,
    ) -> weir_expr::Result<T> {
        if !self.diverts_errors() {
            return evaluate(batch).map_err(|error| self.explained(error));
        }
        let part = |rows: Range<usize>| evaluate(&batch.slice(rows.start, rows.len()));
        self.isolate(batch.data(), part).map(join)
    }

    /// As [`Self::isolate`], but the caller reports the failures.
    pub fn split<T>(
        &self,
        rows: usize,
        evaluate: impl Fn(Range<usize>) -> weir_expr::Result<T>,
    ) -> weir_expr::Result<Bisected<T, ExprError>> {
        self.split_if(self.diverts_errors(), rows, evaluate)
    }

    /// As [`Self::split`], for rows that may be retracted. The caller [sets the failures aside](Self::set_aside).
    pub fn split_changes<T>(
        &self,
        rows: usize,
        evaluate: impl Fn(Range<usize>) -> weir_expr::Result<T>,
    ) -> weir_expr::Result<Bisected<T, ExprError>> {
        self.split_if(self.held.is_some() || self.diverts_errors(), rows, evaluate)
    }

    fn split_if<T>(
        &self,
        tolerates: bool,
        rows: usize,
        evaluate: impl Fn(Range<usize>) -> weir_expr::Result<T>,
    ) -> weir_expr::Result<Bisected<T, ExprError>> {
        let blames_row = |error: &ExprError, attempted: usize| {
            let is_too_large = attempted == 1 && matches!(error, ExprError::TooLarge(_));
            tolerates && (is_too_large || matches!(error, ExprError::Evaluate(_)))
        };
        bisect(rows, evaluate, blames_row).map_err(|error| self.explained(error))
    }

    /// Holds or cancels the failing rows. If the operator holds none, they are reported.
    pub fn set_aside(
        &self,
        rows: &RecordBatch,
        failures: &[(usize, impl ToString)],
        change: impl Fn(usize) -> Change,
    ) -> Result<()> {
        let Some(held) = &self.held else {
            self.report(rows, failures);
            return Ok(());
        };
        Failing::new(rows, failures).hold_by_row(held, change)
    }

    /// `failures` has indexes of `rows`, and their errors.
    pub fn report(&self, rows: &RecordBatch, failures: &[(usize, impl ToString)]) {
        self.reporter.report_failures(rows, "", failures);
    }

    /// Fails if an aggregate has overflowed, unless there is a dead-letter table for that.
    pub fn permit(&self, overflows: &Overflows) -> Result<()> {
        match overflows.values().next() {
            Some(error) if !self.diverts_final_rows() => {
                let message = if self.reporter.has_dead_letter_table() {
                    format!("{error}. {NOT_DIVERTED}")
                } else {
                    error.clone()
                };
                Err(Error::Expression(message))
            }
            _ => Ok(()),
        }
    }

    /// As [`Self::permit`], and reports those of `rows`.
    pub fn divert(&self, rows: &RecordBatch, overflows: &Overflows) -> Result<()> {
        self.permit(overflows)?;
        let failures = overflows.iter().map(|(row, error)| (*row, error));
        self.report(rows, &failures.collect::<Vec<_>>());
        Ok(())
    }

    /// The rows whose aggregates fit. The others are [diverted](Self::divert), without the columns of the `results`.
    pub fn fitting(
        &self,
        rows: RecordBatch,
        results: Range<usize>,
        overflows: &Overflows,
    ) -> Result<RecordBatch> {
        if overflows.is_empty() {
            return Ok(rows);
        }
        let shown = Vec::from_iter((0..results.start).chain(results.end..rows.num_columns()));
        self.divert(&rows.project(&shown)?, overflows)?;
        let fits = (0..rows.num_rows()).map(|row| !overflows.contains_key(&row));
        Ok(filter_record_batch(&rows, &Vec::from_iter(fits).into())?)
    }

    pub fn diverts_errors(&self) -> bool {
        self.reporter.diverts_errors()
    }

    /// Whether a failing row that nothing can retract is a dead letter, such as the result of a window over updating input.
    pub fn diverts_final_rows(&self) -> bool {
        self.diverts_errors() || self.held.as_ref().is_some_and(HeldRows::diverts)
    }

    pub fn reporter(&self) -> &Reporter {
        &self.reporter
    }

    fn explained(&self, error: ExprError) -> ExprError {
        if self.reporter.has_dead_letter_table() && !self.reporter.diverts_errors() {
            return error.with_note(NOT_DIVERTED);
        }
        error
    }

    /// A join condition does not hold for a pair on which it fails. Nothing may retract these pairs.
    pub fn test(&self, condition: &dyn PhysicalExpr, pairs: &RecordBatch) -> Result<BooleanArray> {
        let (mask, failures) = self.test_if(self.diverts_final_rows(), condition, pairs)?;
        self.report(pairs, &failures);
        Ok(mask)
    }

    /// As [`Self::test`], for pairs that come and go.
    pub fn test_changes(
        &self,
        condition: &dyn PhysicalExpr,
        pairs: &RecordBatch,
        change: impl Fn(usize) -> Change,
    ) -> Result<BooleanArray> {
        let (mask, failures) = self.try_changes(condition, pairs)?;
        self.set_aside(pairs, &failures, change)?;
        Ok(mask)
    }

    /// Tests pairs as [`Self::test_changes`] does, but the caller [sets the failures aside](Self::set_aside).
    pub fn try_changes(
        &self,
        condition: &dyn PhysicalExpr,
        pairs: &RecordBatch,
    ) -> Result<(BooleanArray, Vec<(usize, ExprError)>)> {
        let tolerates = self.held.is_some() || self.diverts_errors();
        self.test_if(tolerates, condition, pairs)
    }

    fn test_if(
        &self,
        tolerates: bool,
        condition: &dyn PhysicalExpr,
        pairs: &RecordBatch,
    ) -> Result<(BooleanArray, Vec<(usize, ExprError)>)> {
        match evaluate_predicate(condition, pairs) {
            Ok(mask) => return Ok((mask, Vec::new())),
            Err(error) if !tolerates => return Err(self.explained(error).into()),
            Err(_) => {}
        }
        let parts = self.split_if(true, pairs.num_rows(), |range| {
            let part = evaluate_predicate(condition, &pairs.slice(range.start, range.len()))?;
            Ok((range.start, part))
        })?;
        let mut mask = BooleanBufferBuilder::new(pairs.num_rows());
        for (start, part) in parts.results {
            mask.resize(start);
            mask.append_buffer(part.values());
        }
        mask.resize(pairs.num_rows());
        Ok((mask.finish().into(), parts.failures))
    }
}
