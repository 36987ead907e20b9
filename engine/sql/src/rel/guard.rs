//! Keeps expressions that can fail behind the conditions that protect them, as in `WHERE is_number AND CAST(text AS INT) > 5`.
//!
//! When the optimizer moves such an expression ahead of its guard, a copy of the guard moves with it. The original is still checked later, so a
//! copy never changes the result. Copies are marked and left out of operator identities, which keeps savepoints restorable.

use std::collections::BTreeMap;

use datafusion_common::ScalarValue;
use datafusion_common::metadata::FieldMetadata;
use datafusion_common::tree_node::{Transformed, TreeNode};
use datafusion_expr::{BinaryExpr, Expr, Operator};
use weir_expr::cast;
use weir_expr::coerce::case;
use weir_expr::functions::rejects_rows;
use weir_expr::tree::nodes;

use super::expr::{conjunction, conjuncts, is_cheap};
use super::inputs::{all_inputs, replace_inputs};
use super::python;

/// The metadata key that marks the ELSE value of a copy.
const MARK: &str = "weir.guard";
/// Limits on the copies, which would otherwise multiply with each projection that they pass.
pub(crate) const MAX_GUARDS: usize = 16;
const MAX_GUARD_NODES: usize = 256;
/// Functions that fail on some values, besides casts and divisions.
const FALLIBLE: [&str; 9] = [
    "ELEMENT",
    "LPAD",
    "MAP_FROM_ARRAYS",
    "PARSE_JSON",
    "RAND_INTEGER",
    "REPEAT",
    "RPAD",
    "__variant_element",
    "__variant_field",
];

/// Whether some row can make an expression fail.
pub(crate) fn can_fail(expr: &Expr) -> bool {
    let varies = |divisor: &Expr| !matches!(divisor, Expr::Literal(..));
    nodes(expr).any(|node| match node {
        Expr::BinaryExpr(BinaryExpr { op, right, .. }) => {
            matches!(op, Operator::Divide | Operator::Modulo) && varies(right)
        }
        Expr::ScalarFunction(call) => match (call.func.name(), call.args.as_slice()) {
            ("__divide" | "MOD", [_, divisor, ..]) => varies(divisor),
            (name, [_, from, to, ..]) if cast::is_cast(name) => {
                names_text_type(from) && !names_text_type(to)
            }
            (name, _) => FALLIBLE.contains(&name) || python::as_call(node).is_some(),
        },
        _ => false,
    })
}

/// Whether an expression has arithmetic whose result may not fit. That is so rare that it can still serve as a guard.
pub(crate) fn can_overflow(expr: &Expr) -> bool {
    nodes(expr).any(is_arithmetic)
}

/// Whether the node itself fails by an overflow, and in no other way.
pub(super) fn is_arithmetic(node: &Expr) -> bool {
    match node {
        Expr::BinaryExpr(BinaryExpr { op, .. }) => {
            matches!(op, Operator::Plus | Operator::Minus | Operator::Multiply)
        }
        Expr::Negative(_) => true,
        Expr::ScalarFunction(call) => {
            ["__plus", "__minus", "__times", "ABS", "ROUND"].contains(&call.name())
                || (is_failing_cast(node) && !call.args.get(1).is_some_and(names_text_type))
        }
        _ => false,
    }
}

/// Whether the node is a cast that some value does not fit.
fn is_failing_cast(node: &Expr) -> bool {
    let Expr::ScalarFunction(call) = node else {
        return false;
    };
    let text = |index: usize| literal_text(call.args.get(index)?);
    cast::is_cast(call.name()) && cast::can_fail(call.name(), text(1), text(2))
}

fn names_text_type(argument: &Expr) -> bool {
    literal_text(argument).is_some_and(|name| name.contains("CHAR") || name.contains("STRING"))
}

fn literal_text(argument: &Expr) -> Option<&str> {
    argument.as_literal()?.try_as_str()?
}

/// `CASE WHEN guard THEN then ELSE otherwise END`, marked as a copy.
pub(crate) fn marked(guard: Expr, then: Expr, otherwise: bool) -> Expr {
    let mark = FieldMetadata::from(BTreeMap::from([(MARK.to_owned(), String::new())]));
    let otherwise = Expr::Literal(ScalarValue::Boolean(Some(otherwise)), Some(mark));
    case(vec![(guard, then)], Some(otherwise))
}

/// The arguments of [`marked`].
fn unmarked(expr: &Expr) -> Option<(&Expr, &Expr, bool)> {
    let Expr::Case(case) = expr else { return None };
    match (case.when_then_expr.as_slice(), case.else_expr.as_deref()?) {
        ([(guard, then)], Expr::Literal(ScalarValue::Boolean(Some(otherwise)), Some(mark)))
            if mark.inner().contains_key(MARK) =>
        {
            Some((guard, then, *otherwise))
        }
        _ => None,
    }
}

/// One conjunct without the guards that moved with it.
pub(crate) fn unguarded(condition: &Expr) -> &Expr {
    match unmarked(condition) {
        Some((_, condition, true)) => condition,
        _ => condition,
    }
}

/// A filter without any copies of guards.
pub(crate) fn as_written(filter: &Expr) -> Option<Expr> {
    let is_copy = |condition: &Expr| matches!(unmarked(condition), Some((_, _, false)));
    let mut conditions = conjuncts(filter);
    let all = conditions.len();
    conditions.retain(|condition| !is_copy(condition));
    // Rebuilding a conjunction can change its nesting, and with that its text.
    let filter = match conditions.len() == all {
        true => filter.clone(),
        false => conjunction(conditions)?,
    };
    let stripped = filter.transform_up(|node| {
        Ok(match unmarked(&node) {
            Some((_, condition, true)) => Transformed::yes(condition.clone()),
            _ => Transformed::no(node),
        })
    });
    stripped.ok().map(|stripped| stripped.data)
}

/// Splits conditions into those that move to an input and those that stay, both in their order.
///
/// `rewrite` gives a condition over the input's columns, if the input has them. A moved condition that can fail lets the rows pass that its
/// guards will drop. Skipping them instead would be wrong below an operator that needs whole partitions.
pub(crate) fn split(
    conditions: Vec<Expr>,
    moves: impl Fn(&Expr) -> bool,
    rewrite: impl Fn(&Expr) -> Option<Expr>,
) -> (Vec<Expr>, Vec<Expr>) {
    let (mut moved, mut kept) = (Vec::new(), Vec::new());
    let mut passed: Vec<Expr> = Vec::new();
    // A Python call is too expensive to copy, so what it may guard stays behind it.
    let mut behind_python = false;
    for condition in conditions {
        let plain = unguarded(&condition);
        let may_move = moves(plain) && !(behind_python && can_fail(plain));
        let Some(rewritten) = may_move.then(|| rewrite(plain)).flatten() else {
            behind_python |= python::is_called(plain);
            if passed.len() < MAX_GUARDS && !can_fail(plain) {
                passed.push(plain.clone());
            }
            kept.push(condition);
            continue;
        };
        if !needs_guard(plain) && !can_overflow(plain) {
            moved.push(rewritten);
            continue;
        }
        let own = unmarked(&condition).map_or_else(Vec::new, |(guards, ..)| conjuncts(guards));
        let guards = own.iter().chain(&passed).filter_map(&rewrite);
        let guards = guards
            .filter(|it| can_copy(it) && !python::is_called(it))
            .take(MAX_GUARDS);
        moved.push(match conjunction(guards) {
            Some(guards) => marked(guards, rewritten, true),
            None => rewritten,
        });
    }
    (moved, kept)
}

/// Whether guards are copied to an expression. Unlike [`can_fail`], this does not affect the shape of a plan.
pub(crate) fn needs_guard(expr: &Expr) -> bool {
    let rejects = |node: &Expr| matches!(node, Expr::ScalarFunction(call) if rejects_rows(call));
    can_fail(expr) || nodes(expr).any(|node| is_failing_cast(node) || rejects(node))
}

/// [`split`] for a projection. A condition on a computed column stays, so that the column is not computed twice.
pub(crate) fn split_at_projection(
    conditions: Vec<Expr>,
    projection: &[Expr],
) -> (Vec<Expr>, Vec<Expr>) {
    split(
        conditions,
        |condition| all_inputs(condition, |index| is_cheap(&projection[index])),
        |condition| Some(replace_inputs(condition, |index| projection[index].clone())),
    )
}

pub(crate) fn can_copy(guard: &Expr) -> bool {
    nodes(guard).count() <= MAX_GUARD_NODES && !guard.is_volatile()
}
