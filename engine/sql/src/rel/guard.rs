//! Lets a condition that can fail filter early, without failing on rows that the query excludes.
//!
//! Such a condition `c` moves ahead as `early(c)`, which a row passes if `c` fails on it. `check(c)` stays where the query has the condition, and
//! raises the error for a row that gets there. Where the two meet again, they are `c`. In an operator's identity `early(c)` stands for `c` and
//! a check for nothing, which keeps savepoints restorable.

use std::collections::{BTreeMap, HashSet};

use datafusion_common::ScalarValue;
use datafusion_common::metadata::FieldMetadata;
use datafusion_expr::Expr;
use weir_expr::coerce::case;
use weir_expr::functions::attempt::{self, CHECK, EARLY, OR_NULL};
use weir_expr::tree::{self, is_call};

use super::expr::{conjunction, conjuncts, is_cheap, literal_expr};
use super::failure::{can_fail, rejects_values};
use super::inputs::{all_inputs, is_identity, replace_inputs};
use super::{Column, Rel, RelOp, python};

/// The metadata key that marks the ELSE value of a [`copy`].
const COPY: &str = "weir.guard";

/// Whether an operation emits something for each row of its input.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rows {
    AllPass,
    SomeDrop,
}

impl Rows {
    pub fn all_pass_if(condition: bool) -> Self {
        if condition {
            Self::AllPass
        } else {
            Self::SomeDrop
        }
    }
}

pub(crate) fn is_early(condition: &Expr) -> bool {
    is_call(condition, EARLY)
}

pub(crate) fn is_check(condition: &Expr) -> bool {
    is_call(condition, CHECK)
}

/// The condition that an early conjunct or a check is for.
pub(crate) fn written(condition: &Expr) -> &Expr {
    match condition {
        Expr::ScalarFunction(call) if is_early(condition) || is_check(condition) => {
            call.args.first().unwrap_or(condition)
        }
        _ => condition,
    }
}

/// A conjunct as one that cannot fail, and the check that raises its errors. Either is `None` if it has nothing to do.
pub(crate) fn in_two(condition: Expr, columns: &[Column]) -> (Option<Expr>, Option<Expr>) {
    if is_check(&condition) {
        (None, Some(condition))
    } else if is_early(&condition) || !can_fail(&condition, columns) {
        (Some(condition), None)
    } else {
        let check = attempt::check(condition.clone());
        (Some(attempt::early(condition)), Some(check))
    }
}

/// [`in_two`] for each conjunct.
pub(crate) fn all_in_two(conditions: Vec<Expr>, columns: &[Column]) -> (Vec<Expr>, Vec<Expr>) {
    let mut early = Vec::new();
    let mut checks = Vec::new();
    for condition in conditions {
        let (own, check) = in_two(condition, columns);
        early.extend(own);
        checks.extend(check);
    }
    (early, checks)
}

/// Joins the parts that [`in_two`] has made, where both are among the conjuncts.
pub(crate) fn joined(conditions: Vec<Expr>) -> Vec<Expr> {
    let of_kind = |test: fn(&Expr) -> bool| {
        let parts = conditions.iter().filter(move |it| test(it));
        HashSet::<Expr>::from_iter(parts.map(written).cloned())
    };
    let both = &of_kind(is_early) & &of_kind(is_check);
    if both.is_empty() {
        return conditions;
    }
    let join = |condition: Expr| {
        if !both.contains(written(&condition)) {
            return Some(condition);
        }
        (!is_check(&condition)).then(|| written(&condition).clone())
    };
    conditions.into_iter().filter_map(join).collect()
}

/// A key or a check directly in front of a regular join. It is NULL where it fails, and a second join beside that one raises the error.
pub(crate) fn beside(value: Expr) -> Expr {
    attempt::or_null(value, Some(literal_expr(false.into())))
}

/// The argument of [`beside`].
pub(crate) fn as_beside(expr: &Expr) -> Option<&Expr> {
    let Expr::ScalarFunction(call) = expr else {
        return None;
    };
    match (call.name(), call.args.as_slice()) {
        (OR_NULL, [value, needed]) if *needed == literal_expr(false.into()) => Some(value),
        _ => None,
    }
}

fn is_for_errors(condition: &Expr) -> bool {
    is_check(as_beside(condition).unwrap_or(condition))
}

/// A condition that only repeats a later one, and so is no part of an identity.
pub(crate) fn copy(condition: Expr) -> Expr {
    let mark = FieldMetadata::from(BTreeMap::from([(COPY.to_owned(), String::new())]));
    let otherwise = Expr::Literal(ScalarValue::Boolean(Some(false)), Some(mark));
    case(
        vec![(condition, literal_expr(true.into()))],
        Some(otherwise),
    )
}

fn is_copy(condition: &Expr) -> bool {
    let Expr::Case(case) = condition else {
        return false;
    };
    matches!(case.else_expr.as_deref(), Some(Expr::Literal(_, Some(mark))) if mark.inner().contains_key(COPY))
}

/// The conjuncts of a filter that decide which rows pass.
pub(crate) fn deciding(filter: &Expr) -> Vec<Expr> {
    let mut conditions = conjuncts(filter);
    conditions.retain(|condition| !is_copy(condition) && !is_for_errors(condition));
    conditions
}

/// A filter as it is for rows on which nothing fails.
pub(crate) fn as_written(filter: &Expr) -> Option<Expr> {
    let conditions = deciding(filter);
    // Rebuilding a conjunction can change its nesting, and with that its text.
    let filter = if conditions.len() == conjuncts(filter).len() {
        filter.clone()
    } else {
        conjunction(conditions)?
    };
    let plain = |node: &Expr| is_early(node).then(|| written(node).clone());
    Some(tree::replace(filter, plain))
}

/// Whether a relation does nothing but raise errors. The rest of the plan is what it would be without it.
pub(crate) fn only_checks(rel: &Rel) -> bool {
    matches!(&rel.op, RelOp::Calc(input, Some(filter), projection)
        if conjuncts(filter).iter().all(is_for_errors)
            && is_identity(projection, input.columns.len())
            && input.columns == rel.columns)
}

/// Splits conditions over `columns` into those that move ahead of an operation and those that stay behind it.
///
/// `rewrite` gives a condition over the input's columns, if the input has them. A moved condition leaves a check behind if the operation or a
/// condition that stays may exclude a row on which it fails.
pub(crate) fn split(
    conditions: Vec<Expr>,
    (columns, rows): (&[Column], Rows),
    moves: impl Fn(&Expr) -> bool,
    rewrite: impl Fn(&Expr) -> Option<Expr>,
) -> (Vec<Expr>, Vec<Expr>) {
    let mut moving = Vec::new();
    let mut kept: Vec<Expr> = Vec::new();
    let mut behind_python = false;
    for condition in conditions {
        let is_called = python::is_called(&condition);
        // A Python call has no early form, so it stays behind the conditions on its input.
        let stays = (behind_python && rejects_values(&condition))
            || (is_called && (kept.iter()).any(|it| !is_check(it) && rewrite(it).is_some()));
        if !stays
            && moves(written(&condition))
            && let Some(rewritten) = rewrite(&condition)
        {
            moving.push((condition, rewritten, behind_python));
        } else {
            behind_python |= is_called;
            kept.push(condition);
        }
    }
    let may_exclude = |it: &Expr| !is_check(it) && !python::is_called(it);
    let is_overtaking = rows == Rows::SomeDrop || kept.iter().any(may_exclude);
    let mut moved = Vec::new();
    for (condition, rewritten, behind_python) in moving {
        if !is_overtaking && !behind_python {
            moved.push(rewritten);
            continue;
        }
        match in_two(condition, columns) {
            (None, check) => kept.extend(check),
            (Some(_), None) => moved.push(rewritten),
            (Some(_), Some(check)) => {
                moved.push(attempt::early(rewritten));
                kept.push(check);
            }
        }
    }
    (moved, kept)
}

/// [`split`] for a projection with these `columns`. A condition on a computed column stays, so that the column is not computed twice.
pub(crate) fn split_at_projection(
    conditions: Vec<Expr>,
    projection: &[Expr],
    columns: &[Column],
) -> (Vec<Expr>, Vec<Expr>) {
    split(
        conditions,
        (columns, Rows::AllPass),
        |condition| all_inputs(condition, |index| is_cheap(&projection[index])),
        |condition| Some(replace_inputs(condition, |index| projection[index].clone())),
    )
}

/// Splits conditions into those that can be checked before any Python call, and the others.
pub(crate) fn split_at_python(conditions: Vec<Expr>, columns: &[Column]) -> (Vec<Expr>, Vec<Expr>) {
    split(
        conditions,
        (columns, Rows::AllPass),
        |condition| !python::is_called(condition),
        |condition| Some(condition.clone()),
    )
}
