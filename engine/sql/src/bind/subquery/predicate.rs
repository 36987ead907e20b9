//! EXISTS, IN, and comparisons with ANY, SOME or ALL.
//!
//! Each of them asks whether some row of the subquery passes a test. The answer is TRUE if one does, NULL if none does but the test is NULL for one,
//! and FALSE otherwise. `x > ALL (...)` is `NOT` (some row has `NOT x > row`).

use std::collections::BTreeSet;

use datafusion_expr::{Expr, Operator};
use sqlparser::ast::{self, BinaryOperator, Query};
use weir_expr::coerce::case;
use weir_proto::v1::{BatchPlan, JoinKind};

use super::comparison::{Comparison, Test, unnested};
use super::domain::Domain;
use super::{Named, Sub, boolean, counted, joined, summary};
use crate::bind::correlation::{Correlation, List};
use crate::bind::expr::coerce;
use crate::bind::query::Binder;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::conjunction;
use crate::rel::inputs::{as_input_ref, input_ref};
use crate::rel::{expr_schema, filter_by};

/// A predicate over the rows of a subquery.
pub(super) struct Predicate<'a> {
    pub query: &'a Query,
    /// `None` for EXISTS.
    comparison: Option<Comparison<'a>>,
    /// The result is negated.
    negated: bool,
}

impl<'a> Predicate<'a> {
    /// `None` if the expression is something else.
    pub fn of(expr: &'a ast::Expr) -> Option<Self> {
        let (value, op, right, all) = match expr {
            ast::Expr::Exists { subquery, negated } => {
                return Some(Self {
                    query: subquery,
                    comparison: None,
                    negated: *negated,
                });
            }
            ast::Expr::In {
                expr,
                target: ast::InTarget::Subquery(subquery),
                negated,
                ..
            } => {
                let test = (Operator::Eq, false);
                return Some(Self::compared(expr, test, subquery, *negated));
            }
            ast::Expr::AnyOp {
                left,
                compare_op,
                right,
                ..
            } => (left, compare_op, right, false),
            ast::Expr::AllOp {
                left,
                compare_op,
                right,
            } => (left, compare_op, right, true),
            _ => return None,
        };
        let test = match (op, all) {
            (BinaryOperator::Eq, false) | (BinaryOperator::NotEq, true) => (Operator::Eq, false),
            (BinaryOperator::NotEq, false) | (BinaryOperator::Eq, true) => (Operator::NotEq, false),
            (BinaryOperator::Lt, _) => (Operator::Lt, all),
            (BinaryOperator::LtEq, _) => (Operator::LtEq, all),
            (BinaryOperator::Gt, _) => (Operator::Gt, all),
            (BinaryOperator::GtEq, _) => (Operator::GtEq, all),
            _ => return None,
        };
        match unnested(right) {
            ast::Expr::Subquery(query) => Some(Self::compared(value, test, query, all)),
            _ => None,
        }
    }

    /// Like [`Self::of`], looking through parentheses and NOT.
    pub fn of_conjunct(expr: &'a ast::Expr) -> Option<Self> {
        match unnested(expr) {
            ast::Expr::UnaryOp {
                op: ast::UnaryOperator::Not,
                expr,
            } => Self::of_conjunct(expr).map(|inner| Self {
                negated: !inner.negated,
                ..inner
            }),
            other => Self::of(other),
        }
    }

    fn compared(
        value: &'a ast::Expr,
        (op, inverted): (Operator, bool),
        query: &'a Query,
        negated: bool,
    ) -> Self {
        Self {
            query,
            comparison: Some(Comparison {
                value,
                op,
                inverted,
            }),
            negated,
        }
    }

    fn list(&self) -> List {
        match self.comparison {
            Some(_) => List::Values,
            None => List::Unread,
        }
    }

    /// EXISTS or IN.
    fn is_membership(&self) -> bool {
        self.comparison.is_none_or(|it| it.op == Operator::Eq)
    }
}

impl Binder<'_> {
    /// The outer rows for which a predicate is TRUE.
    pub(super) fn filter_by_predicate(
        &mut self,
        mut outer: Named,
        predicate: &Predicate<'_>,
    ) -> Result<Named> {
        if let Some(comparison) = &predicate.comparison {
            outer = self.join_subqueries(outer, comparison.value)?;
        }
        let correlation = match predicate.is_membership() {
            true => Correlation::Any,
            false => Correlation::ByKey,
        };
        let mut sub = self.subquery(predicate.query, &outer, predicate.list(), correlation)?;
        if let (Some(comparison), false) = (&predicate.comparison, predicate.negated)
            && let test = Test::new(self.context, comparison, &outer, &sub)?
            && test.rejects_missing_row(self.context, &outer, &sub)?
        {
            sub.no_rows = None;
        }
        let has_only_row = match predicate.comparison {
            Some(_) => sub.missing_row().is_some(),
            None => sub.no_rows.is_some(),
        };
        let mut is_join = predicate.is_membership() && !has_only_row;
        if let (Some(comparison), None) = (&predicate.comparison, &sub.no_rows)
            && let test = Test::new(self.context, comparison, &outer, &sub)?
            && test.is_decided_by_extremes(self.context, &outer, &sub)?
            && avoids_counts(self.context)
        {
            sub = summary::extremes(&outer, sub, &test)?;
            is_join = true;
        }
        if !is_join {
            let ((rel, scope), value) = evaluate(self.context, outer, predicate, sub)?;
            let (condition, _) = coerce(self.context, value, &expr_schema(&rel.columns)?)?;
            return Ok((filter_by(rel, vec![condition]), scope));
        }
        if let Some(comparison) = &predicate.comparison {
            let test = Test::new(self.context, comparison, &outer, &sub)?;
            let (tests, nullable) = test.typed(self.context, &outer, &sub)?;
            match predicate.negated && nullable {
                // NOT IN and ALL are not TRUE either if a row may pass.
                true => sub
                    .conditions
                    .extend(conjunction(tests).map(Expr::is_not_false)),
                false => sub.conditions.extend(tests),
            }
        }
        match predicate.negated {
            true => joined(self.context, JoinKind::Anti, outer, sub),
            false => joined(self.context, JoinKind::Semi, outer, sub),
        }
    }

    /// A predicate inside an expression, and what stands for it.
    pub(super) fn predicate(
        &mut self,
        outer: Named,
        predicate: &Predicate<'_>,
    ) -> Result<(Named, Expr)> {
        let correlation = match predicate.comparison {
            Some(comparison) if comparison.op == Operator::Eq => Correlation::Any,
            None if may_avoid_counts(self.context) => Correlation::Any,
            _ => Correlation::ByKey,
        };
        let sub = self.subquery(predicate.query, &outer, predicate.list(), correlation)?;
        evaluate(self.context, outer, predicate, sub)
    }
}

/// False if the job is planned for a snapshot that has the state of [`counted`] subqueries.
fn may_avoid_counts(context: &PlanContext<'_>) -> bool {
    context.options.batch_plan == BatchPlan::Final
}

/// Answers as [`may_avoid_counts`] does, and records that the caller's subquery gets other operators.
fn avoids_counts(context: &PlanContext<'_>) -> bool {
    let avoids = may_avoid_counts(context);
    context.has_uncounted_subquery.set(avoids);
    avoids
}

/// Joins what is needed to compute a predicate for each outer row. The result is not coerced yet.
fn evaluate(
    context: &PlanContext<'_>,
    outer: Named,
    predicate: &Predicate<'_>,
    sub: Sub,
) -> Result<(Named, Expr)> {
    let negated = predicate.negated;
    let Some(comparison) = &predicate.comparison else {
        return match &sub.no_rows {
            Some(row) if row.has_having() => {
                let (named, row) = sub.join_row(context, outer)?;
                let found = row.exists.unwrap_or_else(|| boolean(Some(true)));
                Ok((named, if negated { !found } else { found }))
            }
            Some(_) => Ok((outer, boolean(Some(!negated)))),
            None if avoids_counts(context) => summary::exists(context, outer, sub, negated),
            None => counted::exists(context, outer, sub, negated),
        };
    };
    let test = Test::new(context, comparison, &outer, &sub)?;
    if test.op == Operator::Eq && sub.width == 1 && sub.conditions.is_empty() {
        return if sub.no_rows.is_none() && avoids_counts(context) {
            summary::uncorrelated_in(context, outer, &sub, &test, negated)
        } else {
            counted::uncorrelated_in(context, outer, sub, &test, negated)
        };
    }
    let (named, found) = if sub.no_rows.is_some() {
        by_only_row(context, outer, sub, &test)?
    } else if test.is_decided_by_extremes(context, &outer, &sub)? {
        // A search would compute any other value also for the rows that a CASE excludes.
        if as_input_ref(&test.values[0]).is_some() && avoids_counts(context) {
            let extremes = summary::extremes(&outer, sub, &test)?;
            by_search(context, outer, &extremes, &test)?
        } else {
            counted::by_extremes(context, outer, sub, &test)?
        }
    } else {
        by_search(context, outer, &sub, &test)?
    };
    Ok((named, if negated { !found } else { found }))
}

/// Tests the row of an aggregate without GROUP BY.
fn by_only_row(
    context: &PlanContext<'_>,
    outer: Named,
    sub: Sub,
    test: &Test,
) -> Result<(Named, Expr)> {
    test.typed(context, &outer, &sub)?;
    let (named, row) = sub.join_row(context, outer)?;
    let tests = row.exists.into_iter().chain(test.parts(row.values));
    let passes = conjunction(tests).unwrap_or_else(|| boolean(Some(true)));
    Ok((named, passes))
}

/// Searches the subquery for a row that passes, and for one that may pass.
fn by_search(
    context: &PlanContext<'_>,
    outer: Named,
    sub: &Sub,
    test: &Test,
) -> Result<(Named, Expr)> {
    let (tests, nullable) = test.typed(context, &outer, sub)?;
    let passes = [sub.conditions.clone(), tests.clone()].concat();
    let domain = Domain::new(&outer.0, &passes, BTreeSet::new());
    let (mut named, found) = domain.mark(context, outer, &sub.rel, &passes)?;
    let mut branches = vec![(input_ref(found).is_not_null(), boolean(Some(true)))];
    if nullable {
        let mut may_pass = sub.conditions.clone();
        may_pass.extend(conjunction(tests).map(Expr::is_not_false));
        let possible;
        (named, possible) = domain.mark(context, named, &sub.rel, &may_pass)?;
        branches.push((input_ref(possible).is_not_null(), boolean(None)));
    }
    Ok((named, case(branches, Some(boolean(Some(false))))))
}
