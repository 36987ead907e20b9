//! Notes the columns whose values may exceed their declared types, so that a written cast of one keeps its effect.

use datafusion_expr::Expr;
use weir_dataflow::agg::Variance;
use weir_expr::coerce::may_exceed;
use weir_expr::coerce::types::is_exact;

use super::inputs::as_input_ref;
use super::{Aggregate, Column, RelOp};

/// Only the binding of expressions over the column reads it, so all are equal.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Exceeds(pub bool);

impl PartialEq for Exceeds {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// Marks the columns that an operation computes. The others are copies of its input's columns.
pub(crate) fn note(op: &RelOp, columns: &mut [Column]) {
    for (index, column) in columns.iter_mut().enumerate() {
        if is_exact(&column.field.logical_type)
            && let Some(exceeds) = of_column(op, index)
        {
            column.exceeds = Exceeds(exceeds);
        }
    }
}

fn of_column(op: &RelOp, index: usize) -> Option<bool> {
    if let Some((input, keys, calls)) = op.as_aggregate() {
        return Some(match keys.get(index) {
            Some(key) => exceeds(&input.columns, *key),
            None => of_call(calls.get(index - keys.len())?, &input.columns),
        });
    }
    Some(match op {
        RelOp::Scan(scan) => of_expr(scan.projection.get(index)?, &[]),
        RelOp::Calc(input, _, projection) => of_expr(projection.get(index)?, &input.columns),
        RelOp::Union { inputs } => inputs.iter().any(|input| exceeds(&input.columns, index)),
        RelOp::Over(over) => {
            let input = &over.input.columns;
            let call = over.calls.get(index.checked_sub(input.len())?)?;
            of_call(&call.call, input)
        }
        RelOp::MatchRecognize(matching) => {
            let measure = index.checked_sub(matching.partition.len())?;
            of_expr(matching.measures.get(measure)?, &matching.value_columns)
        }
        _ => return None,
    })
}

/// Whether the result of an aggregate function can exceed the type of its arguments.
pub(crate) fn grows(function: &str) -> bool {
    function == "SUM" || Variance::of(function).is_some()
}

fn of_call(call: &Aggregate, input: &[Column]) -> bool {
    let reads_exceeding = call.arguments.iter().any(|at| exceeds(input, *at));
    grows(&call.function) || (reads_exceeding && call.function != "COUNT")
}

fn of_expr(expr: &Expr, input: &[Column]) -> bool {
    may_exceed(expr, |column| {
        as_input_ref(&Expr::Column(column.clone())).is_some_and(|at| exceeds(input, at))
    })
}

fn exceeds(columns: &[Column], index: usize) -> bool {
    columns.get(index).is_some_and(|column| column.exceeds.0)
}
