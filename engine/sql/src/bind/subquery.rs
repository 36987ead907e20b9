//! Subqueries in expressions, planned as joins with the query around them.
//!
//! A subquery becomes a relation and join conditions (`select`). IN, EXISTS, ANY and ALL as conjuncts of WHERE are semi and anti joins. Every other subquery is
//! a left join that adds its result to each outer row (`scalar`, `predicate`).

mod comparison;
mod counted;
pub(super) mod domain;
pub(super) mod no_rows;
pub(super) mod on_clause;
mod postponed;
mod predicate;
mod references;
mod scalar;
mod select;
mod summary;

use std::ops::ControlFlow;

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use sqlparser::ast::{self, Query, SetExpr, Visitor};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1::JoinKind;

use self::no_rows::NoRows;
use self::predicate::Predicate;
use super::correlation::Mixed;
use super::expr::{self, Analyzer};
use super::join;
use super::query::Binder;
use super::scope::{Naming, Scope, ScopeColumn};
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::{column, literal_expr};
use crate::rel::{Aggregate, Column, Rel, RelRef, aggregate, size};
use crate::visit::{self, Order};

/// The planning budget for planning a subquery again. Retries of nested subqueries multiply.
pub(super) const STEPS_PER_RETRY: usize = 5_000;

/// A subquery as a relation to join with.
pub(super) struct Sub {
    pub rel: RelRef,
    /// The number of leading columns that are its SELECT list.
    pub width: usize,
    /// The correlation, over the outer columns ++ the relation's.
    pub conditions: Vec<Expr>,
    /// The rest of the SELECT list of LATERAL.
    pub mixed: Vec<Mixed>,
    /// It has at most one row for each outer row.
    pub single: bool,
    /// Set for an aggregate without GROUP BY whose row for no rows can pass HAVING.
    pub no_rows: Option<NoRows>,
    /// The rows of its FROM, if it goes on to compute a result for keys that no outer row may have.
    pub rows: Option<RelRef>,
}

impl Sub {
    fn uncorrelated(rel: RelRef, single: bool) -> Self {
        Self {
            width: rel.columns.len(),
            rel,
            conditions: Vec::new(),
            mixed: Vec::new(),
            single,
            no_rows: None,
            rows: None,
        }
    }
}

/// A relation with its names.
pub(super) type Named = (RelRef, Scope);

/// Parts of a condition between ANDs.
pub(super) fn conjuncts(condition: &ast::Expr) -> Vec<&ast::Expr> {
    let (mut found, mut pending) = (Vec::new(), vec![condition]);
    while let Some(condition) = pending.pop() {
        match condition {
            ast::Expr::BinaryOp {
                left,
                op: ast::BinaryOperator::And,
                right,
            } => pending.extend([right.as_ref(), left.as_ref()]),
            ast::Expr::Nested(inner) => pending.push(inner),
            other => found.push(other),
        }
    }
    found
}

/// The inverse of [`conjuncts`].
pub(super) fn conjunction(conditions: Vec<&ast::Expr>) -> Option<ast::Expr> {
    let and = |left, right| ast::Expr::BinaryOp {
        left: Box::new(left),
        op: ast::BinaryOperator::And,
        right: Box::new(right),
    };
    conditions.into_iter().cloned().reduce(and)
}

/// The subqueries of an expression that are not inside others. A predicate follows the subqueries of its left operand.
fn subqueries(expr: &ast::Expr) -> Vec<ast::Expr> {
    // The right operands of ANY and ALL, which the parser represents as scalar subqueries.
    let mut quantified: Vec<*const Query> = Vec::new();
    let mut found = Vec::new();
    visit::outside_queries(expr, |order, expr| {
        let predicate = Predicate::of(expr);
        if order == Order::Before {
            quantified.extend(predicate.map(|predicate| std::ptr::from_ref(predicate.query)));
            return;
        }
        let is_subquery = match expr {
            ast::Expr::Subquery(query) => !quantified.contains(&std::ptr::from_ref(query.as_ref())),
            _ => predicate.is_some(),
        };
        if is_subquery && !found.contains(expr) {
            found.push(expr.clone());
        }
    });
    found
}

/// Whether an expression has a subquery.
pub(super) fn has_subquery(expr: &ast::Expr) -> bool {
    struct Search;
    impl Visitor for Search {
        type Break = ();
        fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
            ControlFlow::Break(())
        }
    }
    visit::nodes(expr, &mut Search).is_break()
}

/// SELECT DISTINCT
pub(super) fn is_distinct(query: &Query) -> bool {
    matches!(query.body.as_ref(), SetExpr::Select(select)
        if matches!(select.distinct, Some(ast::Distinct::Distinct)))
}

impl Binder<'_> {
    /// The rows that satisfy a condition with subqueries.
    pub(super) fn filter_with_subqueries(
        &mut self,
        named: Named,
        condition: &ast::Expr,
    ) -> Result<Named> {
        if let Some(predicate) = Predicate::of_conjunct(condition) {
            let filtered = self.filter_by_predicate(aligned(named), &predicate);
            return filtered.map_err(|error| error.at(condition));
        }
        let (rel, scope) = self.join_subqueries(named, condition)?;
        let condition = Analyzer::new(self.context, &scope, "WHERE")?.condition(condition)?;
        Ok((Rel::filter(rel, condition), scope))
    }

    /// Joins with the subqueries of an expression, and records in the scope what stands for each.
    pub(super) fn join_subqueries(&mut self, mut named: Named, expr: &ast::Expr) -> Result<Named> {
        for found in subqueries(expr) {
            if named.1.subqueries.iter().any(|(known, _)| *known == found) {
                continue;
            }
            let joined = match (&found, Predicate::of(&found)) {
                (_, Some(predicate)) => self.predicate(aligned(named), &predicate),
                (ast::Expr::Subquery(query), _) => self.scalar(aligned(named), query),
                _ => Err(expr::unsupported(&found)),
            };
            let value;
            (named, value) = joined.map_err(|error| error.at(&found))?;
            named.1.subqueries.push((found, value));
        }
        Ok(named)
    }
}

/// Makes the scope describe all columns of the relation. Columns that it lacks get no names.
fn aligned((rel, mut scope): Named) -> Named {
    scope.describe(&rel);
    for column in rel.columns.iter().skip(scope.columns.len()) {
        scope
            .columns
            .push(ScopeColumn::new(column.clone(), Naming::Hidden));
    }
    (rel, scope)
}

/// Joins with a subquery, whose columns get no names.
fn joined(
    context: &PlanContext<'_>,
    kind: JoinKind,
    (rel, scope): Named,
    sub: Sub,
) -> Result<Named> {
    let rel = join::join(context, kind, rel, sub.rel, sub.conditions, [None; 2])?;
    // A correlation can read the outer relation a second time.
    size::spend_on(&rel)?;
    Ok(aligned((rel, scope)))
}

/// A column that is always TRUE, and therefore NULL only where an outer join found no match.
fn marker(name: &str) -> (Expr, Column) {
    let field = LogicalField::not_null(LogicalType::Boolean);
    (boolean(Some(true)), column(name, field))
}

fn boolean(value: Option<bool>) -> Expr {
    literal_expr(ScalarValue::Boolean(value))
}

/// GROUP BY the columns at `keys`, with calls of aggregates of at most one column.
fn aggregated(rel: &RelRef, keys: &[usize], calls: &[(&str, Option<usize>)]) -> Result<RelRef> {
    let mut columns = Vec::from_iter(keys.iter().map(|key| rel.columns[*key].without_time()));
    for (function, argument) in calls {
        let argument = argument.map(|at| rel.columns[at].field.clone());
        let field = aggregate::result_type(function, argument.as_slice(), true)?;
        columns.push(column(&format!("${}", function.to_lowercase()), field));
    }
    let aggregates = calls
        .iter()
        .map(|(function, argument)| Aggregate::plain(function, argument.iter().copied().collect()));
    let calls = aggregates.collect();
    Ok(Rel::grouped(rel.clone(), keys.to_vec(), calls, columns))
}
