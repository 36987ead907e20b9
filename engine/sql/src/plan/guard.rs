//! Keeps expressions that can fail behind the conditions that protect them, as in `WHERE is_number AND CAST(text AS INT) > 5`.
//!
//! When the optimizer moves such an expression ahead of its guard, a copy of the guard moves with it. The original is still checked later, so a
//! copy never changes the result. Copies are marked and left out of operator identities, which keeps savepoints restorable.

use std::collections::BTreeMap;

use datafusion_common::ScalarValue;
use datafusion_common::metadata::FieldMetadata;
use datafusion_common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion_expr::{BinaryExpr, Case, Expr, Operator};

use super::expr::literal_expr;
use super::optimize::{is_cheap, with_inputs};
use super::python;
use super::rel::{
    Rel, RelOp, RelRef, all_inputs, conjunction, conjuncts, input_ref, replace_inputs,
};

/// The metadata key that marks the ELSE value of a copy.
const MARK: &str = "weir.guard";
/// Limits on the copies, which would otherwise multiply with each projection that they pass.
const MAX_GUARDS: usize = 16;
const MAX_GUARD_NODES: usize = 256;

/// Functions that fail on some values, besides casts and divisions.
const FALLIBLE: [&str; 6] = [
    "ELEMENT",
    "LPAD",
    "MAP_FROM_ARRAYS",
    "RAND_INTEGER",
    "REPEAT",
    "RPAD",
];

/// Whether some row can make an expression fail.
pub(super) fn can_fail(expr: &Expr) -> bool {
    let varies = |divisor: &Expr| !matches!(divisor, Expr::Literal(..));
    let found = expr.exists(|node| {
        Ok(match node {
            Expr::BinaryExpr(BinaryExpr { op, right, .. }) => {
                matches!(op, Operator::Divide | Operator::Modulo) && varies(right)
            }
            Expr::ScalarFunction(call) => match (call.func.name(), call.args.as_slice()) {
                ("__divide" | "MOD", [_, divisor, ..]) => varies(divisor),
                ("__cast", [_, from, to, ..]) => names_text_type(from) && !names_text_type(to),
                (name, _) => FALLIBLE.contains(&name) || python::as_call(node).is_some(),
            },
            _ => false,
        })
    });
    found.unwrap_or(true)
}

fn names_text_type(argument: &Expr) -> bool {
    matches!(argument, Expr::Literal(ScalarValue::Utf8(Some(name)), _)
        if name.contains("CHAR") || name.contains("STRING"))
}

/// `CASE WHEN guard THEN then ELSE otherwise END`, marked as a copy.
fn marked(guard: Expr, then: Expr, otherwise: bool) -> Expr {
    let mark = FieldMetadata::from(BTreeMap::from([(MARK.to_owned(), String::new())]));
    let otherwise = Expr::Literal(ScalarValue::Boolean(Some(otherwise)), Some(mark));
    let branch = (Box::new(guard), Box::new(then));
    Expr::Case(Case::new(None, vec![branch], Some(Box::new(otherwise))))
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
pub(super) fn unguarded(condition: &Expr) -> &Expr {
    match unmarked(condition) {
        Some((_, condition, true)) => condition,
        _ => condition,
    }
}

/// A filter without any copies of guards.
pub(super) fn as_written(filter: &Expr) -> Option<Expr> {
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
pub(super) fn split(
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
        if !can_fail(plain) {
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

/// [`split`] for a projection. A condition on a computed column stays, so that the column is not computed twice.
pub(super) fn split_at_projection(
    conditions: Vec<Expr>,
    projection: &[Expr],
) -> (Vec<Expr>, Vec<Expr>) {
    split(
        conditions,
        |condition| all_inputs(condition, |index| is_cheap(&projection[index])),
        |condition| Some(replace_inputs(condition, |index| projection[index].clone())),
    )
}

fn can_copy(guard: &Expr) -> bool {
    let mut nodes = 0;
    let walked = guard.apply(|_| {
        nodes += 1;
        Ok(TreeNodeRecursion::Continue)
    });
    walked.is_ok() && nodes <= MAX_GUARD_NODES && !guard.is_volatile()
}

/// If a filter stayed above projections that can fail, they check it too. Flink merges them, and computes a column only for rows that pass.
pub(super) fn protect_projections(rel: RelRef) -> RelRef {
    let RelOp::Calc {
        input,
        filter: Some(filter),
        projection,
    } = &rel.op
    else {
        return rel;
    };
    let conditions = as_written(filter).map_or_else(Vec::new, |filter| conjuncts(&filter));
    match with_early_filter(input, &conditions) {
        Some(input) => with_calc(&rel, input, Some(filter.clone()), projection),
        None => rel,
    }
}

/// A chain of projections and aggregates that checks `conditions` before it computes a column that can fail; `None` if it has no such column.
fn with_early_filter(rel: &Rel, conditions: &[Expr]) -> Option<RelRef> {
    let (input, filter, projection) = match &rel.op {
        RelOp::Calc {
            input,
            filter,
            projection,
        } => (input, filter, projection),
        RelOp::GroupAggregate { input, keys, .. } | RelOp::WindowAggregate { input, keys, .. } => {
            // A condition on the keys drops whole groups.
            let on_keys = conditions
                .iter()
                .filter(|it| !can_fail(it) && all_inputs(it, |index| index < keys.len()))
                .map(|it| replace_inputs(it, |index| input_ref(keys[index])));
            let input = with_early_filter(input, &on_keys.collect::<Vec<_>>())?;
            return Some(with_inputs(rel, vec![input]));
        }
        _ => return None,
    };
    let mut guards = Vec::new();
    let mut in_order = true;
    for condition in conditions.iter().take(MAX_GUARDS) {
        let inlined = replace_inputs(condition, |index| projection[index].clone());
        let is_useful = !python::is_called(&inlined) || protects_column(condition, projection);
        // A condition that can fail needs all conditions before it.
        match is_useful && can_copy(&inlined) && (in_order || !can_fail(&inlined)) {
            true => guards.push(inlined),
            false => in_order = false,
        }
    }
    // Only a guard that cannot fail may pass this relation's own filter.
    let safe: Vec<Expr> = guards.iter().filter(|it| !can_fail(it)).cloned().collect();
    if safe.is_empty() && !guards.iter().any(python::is_called) {
        return None;
    }
    let below = with_early_filter(input, &safe);
    let early = conjunction(guards).filter(|_| projection.iter().any(can_fail));
    if below.is_none() && early.is_none() {
        return None;
    }
    let passes = literal_expr(ScalarValue::Boolean(Some(true)));
    let early = early.map(|guards| marked(guards, passes, false));
    let filter = conjunction(filter.clone().into_iter().chain(early));
    let input = below.unwrap_or_else(|| input.clone());
    Some(with_calc(rel, input, filter, projection))
}

/// Whether a projection has a column that can fail, besides those that the condition itself needs.
fn protects_column(condition: &Expr, projection: &[Expr]) -> bool {
    let mut columns = projection.iter().enumerate();
    columns.any(|(at, expr)| can_fail(expr) && all_inputs(condition, |index| index != at))
}

fn with_calc(rel: &Rel, input: RelRef, filter: Option<Expr>, projection: &[Expr]) -> RelRef {
    RelRef::new(Rel {
        op: RelOp::Calc {
            input,
            filter,
            projection: projection.to_vec(),
        },
        columns: rel.columns.clone(),
        window: rel.window,
        updating: rel.updating,
    })
}
