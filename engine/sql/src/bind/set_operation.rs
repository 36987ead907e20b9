//! INTERSECT and EXCEPT: rows of both sides are counted, and what the counts say decides, with ALL also how often a row is there.

use datafusion_common::ScalarValue;
use datafusion_expr::{Expr, Operator, binary_expr};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::case;

use crate::rel::expr::{column, literal_expr};
use crate::rel::inputs::input_ref;
use crate::rel::{Aggregate, Column, Rel, RelOp, RelRef, Unnest, extended};

/// Which rows are left.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SetOperation {
    Intersect,
    Except,
}

fn number(value: i64) -> Expr {
    literal_expr(ScalarValue::Int64(Some(value)))
}

/// The rows of the left side that are, or are not, in the right one: each once, or with `all` as often as it is in both, or more often in the
/// left one. `columns` are those of both.
pub(super) fn plan(
    operation: SetOperation,
    all: bool,
    [left, right]: [RelRef; 2],
    mut columns: Vec<Column>,
) -> RelRef {
    let width = columns.len();
    let sides = [marked(left, 1, 0), marked(right, 0, 1)];
    columns.iter_mut().for_each(|column| column.time = None);
    columns.extend_from_slice(&sides[0].columns[width..]);
    let inputs = sides.to_vec();
    let union = Rel::new(RelOp::Union { inputs }, columns.clone(), None);
    let sum = |at: usize| Aggregate::plain("SUM", vec![at]);
    let sums = vec![sum(width), sum(width + 1)];
    let counted = Rel::grouped(union, (0..width).collect(), sums, columns.clone());
    columns.truncate(width);
    match all {
        true => repeated(operation, counted, columns),
        false => once(operation, counted, columns),
    }
}

fn once(operation: SetOperation, counted: RelRef, columns: Vec<Column>) -> RelRef {
    let width = columns.len();
    let (left, right) = (input_ref(width), input_ref(width + 1));
    let kept = match operation {
        SetOperation::Intersect => right.gt(number(0)),
        SetOperation::Except => right.eq(number(0)),
    };
    Rel::leading(counted, Some(left.gt(number(0)).and(kept)), columns)
}

fn repeated(operation: SetOperation, counted: RelRef, columns: Vec<Column>) -> RelRef {
    let width = columns.len();
    let (left, right) = (input_ref(width), input_ref(width + 1));
    let times = match operation {
        SetOperation::Intersect => case(
            vec![(left.clone().lt(right.clone()), left.clone())],
            Some(right.clone()),
        ),
        SetOperation::Except => binary_expr(left.clone(), Operator::Minus, right.clone()),
    };
    let kept = match operation {
        SetOperation::Intersect => left.gt(number(0)).and(right.gt(number(0))),
        SetOperation::Except => left.gt(right),
    };
    let mut with_times = columns.clone();
    with_times.push(column("$times", counted.columns[width].field.clone()));
    let mut projection: Vec<Expr> = (0..width).map(input_ref).collect();
    projection.push(times);
    let input = Rel::calc(counted, Some(kept), projection, with_times.clone());
    let repeated = Rel::new(RelOp::Unnest(Unnest::plain(input, width)), with_times, None);
    Rel::leading(repeated, None, columns)
}

/// With two columns that say on which side a row is.
fn marked(rel: RelRef, left: i64, right: i64) -> RelRef {
    let field = LogicalField::not_null(LogicalType::BigInt);
    let mark = |name, value| (number(value), column(name, field.clone()));
    extended(rel, vec![mark("$left", left), mark("$right", right)])
}
