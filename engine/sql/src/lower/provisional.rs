//! Finds the Calcs that divide by the count of a correlated subquery, which is 0 until its first match arrives. See `Calc.provisional`.

use std::collections::BTreeSet;

use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::{BinaryExpr, Expr, Operator};
use weir_expr::functions::attempt::{FAILURE_COLUMN, POSTPONED};
use weir_expr::tree;
use weir_proto::v1::JoinKind;

use crate::budget;
use crate::error::Result;
use crate::rel::expr::{conjuncts, exact, is_true, unchecked};
use crate::rel::fold::fold;
use crate::rel::inputs::{input_ref, read_by, replace_inputs};
use crate::rel::{Column, Rel, RelOp, expr_schema};

/// For each column, the literal that it is while the aggregate subqueries below have no match.
type Unmatched = Vec<Option<Expr>>;

/// The condition for such rows, if a Calc with these expressions would divide by zero in them.
pub(super) fn condition(
    input: &Rel,
    filter: Option<&Expr>,
    projection: &[Expr],
) -> Result<Option<Expr>> {
    let divides = |expr: &&Expr| tree::nodes(expr).any(|node| divisor(node).is_some());
    let dividing = Vec::from_iter(filter.into_iter().chain(projection).filter(divides));
    if dividing.is_empty() || !input.updating {
        return Ok(None);
    }
    let (values, schema) = (unmatched(input)?, expr_schema(&input.columns)?);
    let mut guards = Vec::from_iter(filter.into_iter().flat_map(conjuncts));
    guards.retain(|test| is_never_true(&evaluated(test, &values, &schema)));
    let fails = |expr: &&Expr| divides_by_zero(&evaluated(expr, &values, &schema));
    let (guarded, read) = (
        read_by(&guards),
        read_by(dividing.into_iter().filter(fails)),
    );
    let read = BTreeSet::from_iter(
        read.into_iter()
            .filter(|at| input.columns[*at].name != FAILURE_COLUMN),
    );
    let tests = read.difference(&guarded).filter_map(|column| {
        Some(match values[*column].clone()? {
            Expr::Literal(value, _) if value.is_null() => input_ref(*column).is_null(),
            value => input_ref(*column).eq(value),
        })
    });
    Ok(tests.reduce(Expr::or))
}

fn unmatched(rel: &Rel) -> Result<Unmatched> {
    budget::spend(rel.columns.len())?;
    let mut values = match &rel.op {
        _ if !rel.updating => Vec::new(),
        RelOp::Join(join) if join.kind == JoinKind::Left && is_aggregate(&join.right) => {
            let padding = join.right.columns.iter().map(null_of);
            unmatched(&join.left)?.into_iter().chain(padding).collect()
        }
        RelOp::Join(join) => [unmatched(&join.left)?, unmatched(&join.right)?].concat(),
        RelOp::Calc(input, _, projection) => {
            let (below, schema) = (unmatched(input)?, expr_schema(&input.columns)?);
            let value = |expr: &Expr| {
                let value = evaluated(expr, &below, &schema);
                (value.as_literal().is_some() && expr.any_column_refs()).then_some(value)
            };
            projection.iter().map(value).collect()
        }
        RelOp::Python(python) => unmatched(&python.input)?,
        RelOp::Unnest(unnest) => unmatched(&unnest.input)?,
        RelOp::Rank(rank) => unmatched(&rank.input)?,
        RelOp::Over(over) => unmatched(&over.input)?,
        _ => Vec::new(),
    };
    values.resize(rel.columns.len(), None);
    Ok(values)
}

fn is_aggregate(rel: &Rel) -> bool {
    match &rel.op {
        RelOp::Calc(input, ..) => is_aggregate(input),
        op => matches!(op, RelOp::GroupAggregate(_) | RelOp::WindowAggregate(_)),
    }
}

fn null_of(column: &Column) -> Option<Expr> {
    let logical_type = column.field.logical_type.clone();
    let null = ScalarValue::try_from(logical_type.to_arrow()).ok()?;
    Some(exact(null, logical_type))
}

fn evaluated(expr: &Expr, values: &Unmatched, schema: &DFSchema) -> Expr {
    let value = |column: usize| values[column].clone().unwrap_or_else(|| input_ref(column));
    let plain = tree::replace(expr.clone(), |node| {
        tree::is_call(node, POSTPONED).then(|| unchecked(node).clone())
    });
    fold(replace_inputs(&plain, value), schema)
}

pub(super) fn divisor(node: &Expr) -> Option<&Expr> {
    match node {
        Expr::BinaryExpr(BinaryExpr {
            op: Operator::Divide | Operator::Modulo,
            right,
            ..
        }) => Some(right),
        Expr::ScalarFunction(call) if matches!(call.name(), "__divide" | "MOD") => call.args.get(1),
        _ => None,
    }
}

fn is_never_true(condition: &Expr) -> bool {
    let value = condition.as_literal();
    value.is_some_and(|value| value.is_null() || *value == ScalarValue::from(false))
}

/// Leaves out the operands that a constant condition skips.
fn divides_by_zero(expr: &Expr) -> bool {
    match expr {
        Expr::Case(case) if case.expr.is_none() => {
            for (when, then) in &case.when_then_expr {
                if divides_by_zero(when) || (!is_never_true(when) && divides_by_zero(then)) {
                    return true;
                }
                if is_true(when) {
                    return false;
                }
            }
            case.else_expr.as_deref().is_some_and(divides_by_zero)
        }
        Expr::BinaryExpr(or) if or.op == Operator::Or && is_true(&or.left) => false,
        Expr::BinaryExpr(and) if and.op == Operator::And && is_never_true(&and.left) => false,
        _ => {
            let is_zero = divisor(expr)
                .and_then(Expr::as_literal)
                .is_some_and(|value| {
                    let zero = ScalarValue::new_zero(&value.data_type());
                    !value.data_type().is_floating() && zero.is_ok_and(|zero| zero == *value)
                });
            is_zero || tree::operands(expr).into_iter().any(divides_by_zero)
        }
    }
}
