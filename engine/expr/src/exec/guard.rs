//! Short-circuit evaluation: an operand that can fail is evaluated only for the rows that need it.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, NullArray, RecordBatch, UInt32Array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::kernels::zip::zip;
use arrow::compute::{FilterBuilder, and_kleene, is_null, or_kleene, take};
use arrow::datatypes::{DataType, Field, Schema};
use datafusion_common::{Result, internal_datafusion_err};
use datafusion_expr::Operator;
use datafusion_physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, NotExpr,
};

use super::build::literal;
use super::{Expr, Failure, Kind, Node, attempt, column, failure, float, is_field};
use crate::column::batch_of;
use crate::functions::{NEGATE, without_wrapping};

/// A cheap operand is evaluated for all rows unless at most one in this many is needed.
const SPARSE: usize = 16;
/// Any other operand that can at most overflow is, unless more than one row in this many can be skipped.
const DENSE: usize = 4;

/// AND or OR in three-valued logic.
pub(super) fn connect(
    operator: Operator,
    operands: &[Expr],
    batch: &RecordBatch,
) -> Result<BooleanArray> {
    let decisive = operator == Operator::Or;
    let mut result = constant(!decisive, batch.num_rows());
    for operand in operands {
        let undecided = !&rows_with(&result, decisive);
        let Some(values) = evaluate_rows(operand, batch, undecided)? else {
            break;
        };
        result = match decisive {
            true => or_kleene(&result, booleans(&values)?)?,
            false => and_kleene(&result, booleans(&values)?)?,
        };
    }
    Ok(result)
}

/// The rows that pass all conjuncts of a filter. An error counts only for a row that no other conjunct excludes.
pub(super) fn all_true(operands: &[Expr], batch: &RecordBatch) -> Result<BooleanBuffer> {
    let mut kept = BooleanBuffer::new_set(batch.num_rows());
    let mut failed = Vec::new();
    for operand in operands {
        match passing(operand, batch, kept.clone()) {
            Ok(rows) => kept = rows,
            Err(_) => failed.push(operand),
        }
    }
    for operand in failed.iter().skip(1) {
        kept = attempt::early_among(operand, batch, &kept)?;
    }
    let narrow = |kept, operand| passing(operand, batch, kept);
    failed.into_iter().try_fold(kept, narrow)
}

/// Those of the `candidates` for which an operand is TRUE.
pub(super) fn any_true(
    operands: &[Expr],
    batch: &RecordBatch,
    candidates: &BooleanBuffer,
) -> Result<BooleanBuffer> {
    let mut undecided = candidates.clone();
    for operand in operands {
        undecided = &undecided ^ &passing(operand, batch, undecided.clone())?;
    }
    Ok(candidates ^ &undecided)
}

/// Those of the `candidates` for which a condition is TRUE. NULL ends an AND as FALSE does.
pub(super) fn passing(
    condition: &Expr,
    batch: &RecordBatch,
    candidates: BooleanBuffer,
) -> Result<BooleanBuffer> {
    match fallible_connective(condition) {
        Some((Operator::And, operands)) => {
            let narrow = |kept, operand| passing(operand, batch, kept);
            operands.iter().try_fold(candidates, narrow)
        }
        Some((_, operands)) => any_true(operands, batch, &candidates),
        None => {
            let values = evaluate_rows(condition, batch, candidates.clone())?;
            among(values, candidates)
        }
    }
}

/// Those of the `candidates` for which a WHEN is TRUE. No function sees the other rows, where it
/// could exceed a limit on work or draw a random number.
pub(super) fn true_rows(
    condition: &Expr,
    batch: &RecordBatch,
    candidates: &BooleanBuffer,
) -> Result<BooleanBuffer> {
    if fallible_connective(condition).is_none() {
        let values = evaluate_needed(condition, batch, candidates.clone())?;
        return among(values, candidates.clone());
    }
    passing(condition, batch, candidates.clone())
}

fn fallible_connective(expr: &Expr) -> Option<(Operator, &[Expr])> {
    let node = expr.downcast_ref::<Node>()?;
    match node.kind {
        Kind::Connective(operator) if node.failure != Failure::Never => {
            Some((operator, node.operands.as_slice()))
        }
        _ => None,
    }
}

fn among(values: Option<ArrayRef>, candidates: BooleanBuffer) -> Result<BooleanBuffer> {
    Ok(match values {
        Some(values) => &candidates & &rows_with(booleans(&values)?, true),
        None => candidates,
    })
}

/// Whether the expression can at most overflow, and evaluating it for a row costs no more than skipping the row.
pub(super) fn is_cheap(expr: &Expr) -> bool {
    let is_simple = match expr.downcast_ref::<Node>() {
        Some(_) if is_field(expr) => return true,
        // A large constant is counted once for each row that it is evaluated for.
        Some(node) if node.kind == Kind::Branch => {
            node.operands.iter().all(|it| literal(it).is_none())
        }
        Some(node) => match node.kind {
            Kind::Call(function) if node.data_type.is_integer() => matches!(
                without_wrapping(function.sql_name()),
                "__plus" | "__minus" | "__times" | NEGATE
            ),
            // Skipping rows means copying the texts of the others.
            Kind::Call(function) if function.sql_name() == "__like" => {
                node.operands.iter().skip(1).all(|it| literal(it).is_some())
            }
            kind => matches!(
                kind,
                Kind::Connective(_) | Kind::Float(..) | Kind::Resize(_)
            ),
        },
        None => match expr.downcast_ref::<BinaryExpr>() {
            Some(binary) => !matches!(
                binary.op(),
                Operator::Divide | Operator::Modulo | Operator::StringConcat
            ),
            None => {
                literal(expr).is_some()
                    || expr.is::<Column>()
                    || expr.is::<CastExpr>()
                    || expr.is::<InListExpr>()
                    || expr.is::<NotExpr>()
                    || expr.is::<IsNullExpr>()
                    || expr.is::<IsNotNullExpr>()
            }
        },
    };
    is_simple && expr.children().into_iter().all(is_cheap)
}

pub(super) fn coalesce(first: &Expr, others: &[Expr], batch: &RecordBatch) -> Result<ArrayRef> {
    let mut found = column(first, batch)?;
    for operand in others {
        let missing = is_null(&found)?;
        let Some(values) = evaluate_rows(operand, batch, missing.values().clone())? else {
            break;
        };
        found = zip(&missing, &values, &found)?;
    }
    Ok(found)
}

pub(super) fn is_in(value: &Expr, items: &[Expr], batch: &RecordBatch) -> Result<BooleanArray> {
    let values = column(value, batch)?;
    let mut found = constant(false, batch.num_rows());
    for item in items {
        let Some(items) = evaluate_rows(item, batch, !&rows_with(&found, true))? else {
            break;
        };
        found = or_kleene(&found, &float::equal(&values, &items)?)?;
    }
    Ok(found)
}

/// A column that is right for the `needed` rows and arbitrary elsewhere; `None` if no row is needed.
fn evaluate_rows(
    expr: &Expr,
    batch: &RecordBatch,
    needed: BooleanBuffer,
) -> Result<Option<ArrayRef>> {
    let (count, rows) = (needed.count_set_bits(), batch.num_rows());
    if (1..rows).contains(&count)
        && (rows - count) * DENSE <= rows
        && failure(expr) <= Failure::Overflow
        && let Ok(values) = column(expr, batch)
    {
        return Ok(Some(values));
    }
    evaluate_needed(expr, batch, needed)
}

/// Like [`evaluate_rows`], but only a cheap expression is evaluated for rows that are not needed.
fn evaluate_needed(
    expr: &Expr,
    batch: &RecordBatch,
    needed: BooleanBuffer,
) -> Result<Option<ArrayRef>> {
    let (count, rows) = (needed.count_set_bits(), batch.num_rows());
    if count == 0 {
        return Ok(None);
    }
    if count == rows {
        return column(expr, batch).map(Some);
    }
    if count * SPARSE > rows
        && is_cheap(expr)
        && let Ok(values) = column(expr, batch)
    {
        return Ok(Some(values));
    }
    let values = column(expr, &only_rows(expr, batch, &needed)?)?;
    let mut places = vec![0; rows];
    for (place, row) in needed.set_indices().enumerate() {
        places[row] = place as u32;
    }
    let places = UInt32Array::new(places.into(), Some(NullBuffer::new(needed)));
    Ok(Some(take(&values, &places, None)?))
}

/// Filters the columns that the expression reads. The others keep their positions, without data.
pub(super) fn only_rows(
    expr: &Expr,
    batch: &RecordBatch,
    needed: &BooleanBuffer,
) -> Result<RecordBatch> {
    let mut is_read = vec![false; batch.num_columns()];
    mark_columns(expr, &mut is_read);
    let filter = FilterBuilder::new(&BooleanArray::new(needed.clone(), None)).build();
    let unread: ArrayRef = Arc::new(NullArray::new(filter.count()));
    let placeholder = Arc::new(Field::new("", DataType::Null, true));
    let mut fields = vec![placeholder; is_read.len()];
    let mut columns = vec![unread; is_read.len()];
    for index in (0..is_read.len()).filter(|index| is_read[*index]) {
        fields[index] = Arc::clone(&batch.schema_ref().fields()[index]);
        columns[index] = filter.filter(batch.column(index))?;
    }
    batch_of(Arc::new(Schema::new(fields)), columns, filter.count())
}

fn mark_columns(expr: &Expr, is_read: &mut [bool]) {
    let column = expr.downcast_ref::<Column>();
    if let Some(mark) = column.and_then(|column| is_read.get_mut(column.index())) {
        *mark = true;
    }
    for child in expr.children() {
        mark_columns(child, is_read);
    }
}

/// The rows that hold `value`, not its opposite or NULL.
fn rows_with(values: &BooleanArray, value: bool) -> BooleanBuffer {
    let bits = match value {
        true => values.values().clone(),
        false => !values.values(),
    };
    match values.nulls() {
        Some(valid) => &bits & valid.inner(),
        None => bits,
    }
}

fn constant(value: bool, rows: usize) -> BooleanArray {
    match value {
        true => BooleanArray::new(BooleanBuffer::new_set(rows), None),
        false => BooleanArray::new(BooleanBuffer::new_unset(rows), None),
    }
}

fn booleans(values: &ArrayRef) -> Result<&BooleanArray> {
    let wrong = || internal_datafusion_err!("a condition has the type {}", values.data_type());
    values.as_boolean_opt().ok_or_else(wrong)
}
