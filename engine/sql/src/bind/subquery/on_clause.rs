//! Subqueries in the condition of a join.
//!
//! After an inner join they are an ordinary filter. An outer join needs their values to decide which rows to pad, so each subquery is first joined
//! with the input whose columns it reads.

use sqlparser::ast::{self, JoinConstraint, JoinOperator, Value};

use super::domain::stand_in;
use super::{Named, STEPS_PER_RETRY, conjunction, conjuncts, has_subquery, subqueries};
use crate::bind::from::{append, join_kind};
use crate::bind::query::Binder;
use crate::bind::scope::Scope;
use crate::budget;
use crate::error::{Result, SqlError};
use crate::rel::Rel;
use crate::rel::inputs::{input_ref, replace_inputs};

/// The ON condition of a join, if it has a subquery.
pub(in crate::bind) fn on_with_subqueries(operator: Option<&JoinOperator>) -> Option<&ast::Expr> {
    match join_kind(operator) {
        Ok((_, Some(JoinConstraint::On(on)))) if has_subquery(on) => Some(on),
        _ => None,
    }
}

/// An inner join on the conjuncts of `on` that have no subquery.
pub(in crate::bind) fn without_subqueries(on: &ast::Expr) -> JoinOperator {
    let mut plain = conjuncts(on);
    plain.retain(|condition| !has_subquery(condition));
    let on = conjunction(plain).unwrap_or_else(|| ast::Expr::value(Value::Boolean(true)));
    JoinOperator::Inner(JoinConstraint::On(on))
}

impl Binder<'_> {
    /// Applies the conjuncts of `on` that [`without_subqueries`] left out to the result of the join.
    pub(in crate::bind) fn filter_inner_join(
        &mut self,
        mut joined: Named,
        on: &ast::Expr,
    ) -> Result<Named> {
        let columns = (0..joined.1.columns.len()).collect();
        for condition in conjuncts(on).into_iter().filter(|it| has_subquery(it)) {
            joined = self.filter_with_subqueries(joined, condition)?;
        }
        Ok(narrowed(joined, columns))
    }

    /// Plans an outer join by `join`, after joining its inputs with the subqueries of `on`. With `right_is_fixed`, the right input must stay as it is.
    pub(in crate::bind) fn outer_join_with_subqueries(
        &mut self,
        (mut left, mut right): (Named, Named),
        (on, right_is_fixed): (&ast::Expr, bool),
        join: impl FnOnce(&mut Self, Named, Named) -> Result<Named>,
    ) -> Result<Named> {
        let (left_width, right_width) = (left.1.columns.len(), right.1.columns.len());
        // With the names of both inputs in sight, unknown and ambiguous names get the usual errors.
        let mut both = left.1.clone();
        append(&mut both, &right.1)?;
        budget::spend(STEPS_PER_RETRY)?;
        self.join_subqueries((stand_in(both.row())?, both), on)?;
        for found in subqueries(on) {
            if !right_is_fixed && let Ok(extended) = self.join_subqueries(right.clone(), &found) {
                right = extended;
                continue;
            }
            left = self.join_subqueries(left, &found).map_err(|_| {
                let what = match right_is_fixed {
                    true => "a subquery in the condition of LEFT JOIN ... FOR SYSTEM_TIME AS OF that reads the right table",
                    false => "a subquery in the condition of an outer join that reads both inputs",
                };
                SqlError::unsupported(what).at(&found)
            })?;
        }
        let first_right = left.1.columns.len();
        for (written, value) in std::mem::take(&mut right.1.subqueries) {
            let moved = replace_inputs(&value, |index| input_ref(first_right + index));
            left.1.subqueries.push((written, moved));
        }
        let columns = (0..left_width).chain(first_right..first_right + right_width);
        Ok(narrowed(join(self, left, right)?, columns.collect()))
    }
}

/// Drops the columns that subqueries added, because the rest of FROM and WHERE is already resolved against the original ones.
fn narrowed((rel, scope): Named, columns: Vec<usize>) -> Named {
    let scope = Scope {
        columns: columns
            .iter()
            .map(|at| scope.columns[*at].clone())
            .collect(),
        ..Scope::default()
    };
    let projection = columns.into_iter().map(input_ref).collect();
    (Rel::calc(rel, None, projection, scope.row()), scope)
}
