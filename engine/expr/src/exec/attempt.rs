//! Evaluates an expression whose error may not count. See [`crate::functions::attempt`].

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, StringArray, new_null_array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::concat;
use arrow::datatypes::DataType;
use datafusion_common::Result;
use weir_dataflow::row_problems::{Bisected, bisect};

use super::guard::{only_rows, passing};
use super::{Expr, column};
use crate::error::ExprError;

/// The results for the runs of rows that succeed, each with its first row, and the errors of the other rows.
type Outcomes<T> = Bisected<(usize, T), ExprError>;

fn by_rows<T>(
    batch: &RecordBatch,
    evaluate: impl Fn(&RecordBatch) -> Result<T>,
) -> Result<Outcomes<T>> {
    let attempt = |rows: Range<usize>| {
        let result = if rows.len() == batch.num_rows() {
            evaluate(batch)
        } else {
            evaluate(&batch.slice(rows.start, rows.len()))
        };
        let result = result.map_err(ExprError::from);
        result.map(|values| (rows.start, values))
    };
    // The rows of a batch share an allowance, so only a row that came alone is known to be too large.
    let blames_row = |error: &ExprError, _| match error {
        ExprError::TooLarge(_) => batch.num_rows() == 1,
        other => matches!(other, ExprError::Evaluate(_)),
    };
    Ok(bisect(batch.num_rows(), attempt, blames_row)?)
}

fn all_passing(condition: &Expr, batch: &RecordBatch) -> Result<BooleanBuffer> {
    passing(condition, batch, BooleanBuffer::new_set(batch.num_rows()))
}

/// The rows on which a condition is TRUE or fails.
pub(super) fn early(condition: &Expr, batch: &RecordBatch) -> Result<BooleanBuffer> {
    let mut outcomes = by_rows(batch, |rows| all_passing(condition, rows))?;
    if outcomes.failures.is_empty() && outcomes.results.len() == 1 {
        return Ok(outcomes.results.swap_remove(0).1);
    }
    let mut passes = vec![true; batch.num_rows()];
    for (start, rows) in outcomes.results {
        for (own, is_true) in passes[start..].iter_mut().zip(&rows) {
            *own = is_true;
        }
    }
    Ok(passes.into())
}

/// [`early`] for some of the rows.
pub(super) fn early_among(
    condition: &Expr,
    batch: &RecordBatch,
    candidates: &BooleanBuffer,
) -> Result<BooleanBuffer> {
    if candidates.count_set_bits() == 0 {
        return Ok(candidates.clone());
    }
    let own = early(condition, &only_rows(condition, batch, candidates)?)?;
    let mut passes = vec![false; batch.num_rows()];
    for (row, is_true) in candidates.set_indices().zip(&own) {
        passes[row] = is_true;
    }
    Ok(passes.into())
}

pub(super) fn check(condition: &Expr, batch: &RecordBatch) -> Result<BooleanArray> {
    all_passing(condition, batch)?;
    Ok(BooleanBuffer::new_set(batch.num_rows()).into())
}

pub(super) fn or_null(
    value: &Expr,
    needed: Option<&Expr>,
    data_type: &DataType,
    batch: &RecordBatch,
) -> Result<ArrayRef> {
    let Bisected {
        results: mut parts,
        failures,
    } = by_rows(batch, |rows| column(value, rows))?;
    if failures.is_empty() && parts.len() == 1 {
        return Ok(parts.swap_remove(0).1);
    }
    let mut failed = vec![false; batch.num_rows()];
    for (row, _) in &failures {
        failed[*row] = true;
    }
    let failed = BooleanBuffer::from(failed);
    let counted = needed.map(|needed| early_among(needed, batch, &failed));
    let counted = counted.transpose()?;
    let data_type = parts.first().map_or(data_type, |part| part.1.data_type());
    let null = new_null_array(data_type, 1);
    for (row, error) in failures {
        if counted.as_ref().is_some_and(|rows| rows.value(row)) {
            return Err(error.into());
        }
        parts.push((row, Arc::clone(&null)));
    }
    parts.sort_by_key(|(start, _)| *start);
    let parts = Vec::from_iter(parts.iter().map(|(_, part)| part.as_ref()));
    Ok(concat(&parts)?)
}

/// For each row, the error of the first value that fails on it.
pub(super) fn messages(values: &[Expr], batch: &RecordBatch) -> Result<ArrayRef> {
    let mut failures = Vec::new();
    for value in values {
        failures.extend(by_rows(batch, |rows| value.evaluate(rows))?.failures);
    }
    if failures.is_empty() {
        return Ok(new_null_array(&DataType::Utf8, batch.num_rows()));
    }
    let mut messages: Vec<Option<String>> = vec![None; batch.num_rows()];
    for (row, error) in failures {
        messages[row].get_or_insert_with(|| error.to_string());
    }
    Ok(Arc::new(StringArray::from(messages)))
}
