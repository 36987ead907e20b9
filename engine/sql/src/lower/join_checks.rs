//! Raises the errors that a join's input sets aside: those of a key that follows another condition on both inputs, as in
//! `a.k = b.k AND CAST(a.s AS INT) = b.n`, and those of some conditions on that input. See [`guard::beside`].
//!
//! The join never brings such a row to the partners that make its failure an error. A semi join beside it does: it gets only those
//! rows, and the columns of the other input that the rest of the condition reads. It emits nothing, and has no consumer.

use datafusion_expr::Expr;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::types::STRING;
use weir_expr::functions::attempt::{FAILURE_COLUMN, check, failure, or_null, postponed};
use weir_proto::v1::JoinKind;

use crate::rel::expr::{column, conjunction, conjuncts, literal_expr};
use crate::rel::inputs::{input_ref, replace_inputs};
use crate::rel::{Join, JoinShape, Projection, Rel, RelOp, RelRef, guard};

/// The semi joins that a join needs.
pub(super) fn of(join: &Join) -> Vec<RelRef> {
    let mut checks = Vec::new();
    if join.shape != JoinShape::Regular {
        return checks;
    }
    for input in 0..2 {
        let (rel, keys) = input_of(join, input);
        let RelOp::Calc(_, filter, _) = &rel.op else {
            continue;
        };
        let conditions = filter.as_ref().map_or_else(Vec::new, conjuncts);
        let set_aside = Vec::from_iter(conditions.iter().filter_map(guard::as_beside).cloned());
        if !set_aside.is_empty() {
            let others = conditions
                .iter()
                .filter(|it| guard::as_beside(it).is_none());
            let failing = failing_rows(rel, others.cloned().collect(), set_aside);
            checks.extend(failing.map(|rows| semi_join(join, input, rows, None)));
        }
        for key in 0..keys.len() {
            let Some(value) = unchecked_key(join, input, key) else {
                continue;
            };
            // The key fails where it exceeds its type, although a wide number would not.
            let narrow = or_null(value.clone(), Some(literal_expr(true.into())));
            let failing = failing_rows(rel, conditions.clone(), vec![narrow]);
            checks.extend(failing.map(|rows| semi_join(join, input, rows, Some(key))));
        }
    }
    checks
}

fn input_of(join: &Join, input: usize) -> (&RelRef, &[usize]) {
    if input == 0 {
        (&join.left, &join.left_keys)
    } else {
        (&join.right, &join.right_keys)
    }
}

fn unchecked_key(join: &Join, input: usize, key: usize) -> Option<&Expr> {
    let (rel, keys) = input_of(join, input);
    match &rel.op {
        RelOp::Calc(_, _, projection) => guard::as_beside(&projection[keys[key]]),
        _ => None,
    }
}

/// Joins the `failing` rows of an input with the other one. `failed_key` is `None` if a condition has failed.
fn semi_join(join: &Join, input: usize, failing: RelRef, failed_key: Option<usize>) -> RelRef {
    let (own, own_keys) = input_of(join, input);
    let (other, other_keys) = input_of(join, 1 - input);
    // A later key that has failed too must not hide this failure.
    let is_reliable = |key: &usize| {
        Some(*key) < failed_key || (0..2).all(|input| unchecked_key(join, input, *key).is_none())
    };
    let keys = Vec::from_iter((0..own_keys.len()).filter(is_reliable));

    let width = join.left.columns.len();
    let in_input = |index: usize| match index.checked_sub(width) {
        Some(at) => (1, at),
        None => (0, index),
    };
    let mut partners = Projection::default();
    let mut place_of = |at: usize| partners.add(input_ref(at), other.columns[at].clone());
    let right_keys = keys.iter().map(|at| place_of(other_keys[*at])).collect();
    let rest = join.condition.as_ref().map(|condition| {
        replace_inputs(condition, |index| match in_input(index) {
            (of, at) if of == input => input_ref(at),
            (_, at) => input_ref(failing.columns.len() + place_of(at)),
        })
    });
    // Rows without columns cannot be counted.
    if partners.exprs.is_empty() {
        let field = LogicalField::not_null(LogicalType::Boolean);
        partners.push(literal_expr(true.into()), column("$row", field));
    }
    let raised = postponed(literal_expr(true.into()), input_ref(own.columns.len()));
    let mut state_ttl_ms = join.state_ttl_ms;
    state_ttl_ms.rotate_left(input);
    let columns = failing.columns.clone();
    let semi = Join {
        kind: JoinKind::Semi,
        shape: join.shape.clone(),
        left: failing,
        right: partners.over(with_failing_rows(other)),
        left_keys: keys.iter().map(|at| own_keys[*at]).collect(),
        right_keys,
        null_safe: keys.iter().map(|at| join.null_safe[*at]).collect(),
        condition: conjunction(rest.into_iter().chain([check(raised)])),
        state_ttl_ms,
    };
    Rel::new(RelOp::Join(semi), columns, None)
}

/// An input with the rows that it sets aside. They are partners too, or failures on both inputs would hide each other.
fn with_failing_rows(rel: &RelRef) -> RelRef {
    let RelOp::Calc(input, Some(filter), projection) = &rel.op else {
        return rel.clone();
    };
    let mut conditions = conjuncts(filter);
    if conditions.iter().all(|it| guard::as_beside(it).is_none()) {
        return rel.clone();
    }
    conditions.retain(|it| guard::as_beside(it).is_none());
    let calc = RelOp::Calc(input.clone(), conjunction(conditions), projection.clone());
    Rel::new(calc, rel.columns.clone(), None)
}

/// The rows of a projection that pass `conditions` and on which one of the `values` fails, with the message in a last column.
fn failing_rows(rel: &Rel, mut conditions: Vec<Expr>, values: Vec<Expr>) -> Option<RelRef> {
    let RelOp::Calc(input, _, projection) = &rel.op else {
        return None;
    };
    let message = failure(values);
    conditions.push(message.clone().is_not_null());
    let projection = projection.iter().cloned().chain([message]).collect();
    let mut columns = rel.columns.clone();
    columns.push(column(FAILURE_COLUMN, LogicalField::nullable(STRING)));
    let calc = RelOp::Calc(input.clone(), conjunction(conditions), projection);
    Some(Rel::new(calc, columns, None))
}
