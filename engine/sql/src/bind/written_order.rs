//! Joins take the conditions of WHERE and ON out of their written order. This keeps those from failing on rows that they would not see.
//!
//! An equality that stays as it is may become a key that fails on any row of its input. For an early one, see [`crate::rel::join_keys`].

use datafusion_expr::{BinaryExpr, Expr, Operator};
use weir_expr::functions::attempt::{check, early};
use weir_expr::tree;

use crate::rel::failure::can_fail;
use crate::rel::guard::{self, in_two};
use crate::rel::inputs::{all_inputs, read_by};
use crate::rel::join_keys::reads_both;
use crate::rel::{Column, python};

/// A relation of FROM other than the first one.
pub(super) struct Joined {
    pub first_column: usize,
    /// Whether it has ON or USING.
    pub has_condition: bool,
}

/// Whether a condition equates the columns before `width` with those from there on.
fn may_be_key(condition: &Expr, width: usize) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
        return false;
    };
    let is_pair = |first: &Expr, second: &Expr| {
        all_inputs(first, |index| index < width) && all_inputs(second, |index| index >= width)
    };
    matches!(op, Operator::Eq | Operator::IsNotDistinctFrom)
        && reads_both(condition, width)
        && (is_pair(left, right) || is_pair(right, left))
}

/// An equality that follows a condition on both inputs. A side can fail as a key, where it is stored, although the comparison cannot.
fn push_later_key(conditions: &mut Vec<Expr>, equality: Expr, columns: &[Column]) {
    let sides = tree::operands(&equality);
    let is_fallible = sides.into_iter().any(|side| can_fail(side, columns));
    if is_fallible && !python::is_called(&equality) {
        conditions.extend([early(equality.clone()), check(equality)]);
    } else {
        conditions.push(equality);
    }
}

/// The conjuncts of ON, over `columns` of which the left input has `width`.
pub(super) fn of_on(written: Vec<Expr>, columns: &[Column], width: usize) -> Vec<Expr> {
    let mut conditions = Vec::with_capacity(written.len());
    let mut is_guarded = false;
    for condition in written {
        let excludes_pairs = reads_both(&condition, width);
        if is_guarded && may_be_key(&condition, width) {
            push_later_key(&mut conditions, condition, columns);
        } else {
            conditions.push(condition);
        }
        is_guarded |= excludes_pairs;
    }
    conditions
}

/// The conjuncts of WHERE, over the `columns` of FROM and then those of an outer query.
pub(super) fn of_where(written: Vec<Expr>, columns: &[Column], joins: &[Joined]) -> Vec<Expr> {
    let mut conditions = Vec::with_capacity(written.len());
    // The last join that has a condition on pairs so far.
    let mut guarded = joins.iter().rposition(|join| join.has_condition);
    for condition in written {
        let last = read_by([&condition]).last().copied().unwrap_or(0);
        if last >= columns.len() {
            conditions.push(condition);
            continue;
        }
        let join = (joins.iter().rposition(|join| join.first_column <= last))
            .filter(|join| reads_both(&condition, joins[*join].first_column));
        let is_key = join.is_some_and(|own| may_be_key(&condition, joins[own].first_column));
        if !is_key {
            let (early, check) = in_two(condition, columns);
            conditions.extend(early.into_iter().chain(check));
        } else if guarded < join {
            conditions.push(condition);
        } else {
            push_later_key(&mut conditions, condition, columns);
        }
        guarded = guarded.max(join);
    }
    conditions
}

/// Whether a join may take a conjunct of WHERE that reads only its columns. A check waits for the end of FROM, unless it may be for a key.
pub(super) fn is_for_join(condition: &Expr, width: usize) -> bool {
    !guard::is_check(condition) || may_be_key(guard::written(condition), width)
}
