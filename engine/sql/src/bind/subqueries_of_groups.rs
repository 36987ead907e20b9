//! Subqueries beside aggregates, in SELECT and HAVING: they are joined with the relation of the groups. What else stands there is columns of that.

use std::ops::ControlFlow;

use sqlparser::ast::{self, GroupByExpr, Ident, Query, Select, SelectItem, VisitorMut};

use super::aggregate;
use super::query::{Binder, project, qualify, rename, with_distinct};
use super::scope::{Scope, ScopeColumn};
use super::select_list::{SelectExpr, expand};
use super::subquery::{conjunction, conjuncts, has_subquery};
use crate::context::PlanContext;
use crate::error::Result;
use crate::parse::syntax::is_over;
use crate::rel::RelRef;
use crate::visit;

impl Binder<'_> {
    /// The SELECT, if it groups rows and has subqueries that are no arguments of its aggregates.
    pub(super) fn subqueries_of_groups(&mut self, select: &Select) -> Result<Option<RelRef>> {
        let GroupByExpr::Expressions(keys, _) = &select.group_by else {
            return Ok(None);
        };
        // A wildcard is refused elsewhere.
        let Ok(mut items) = expand(&select.projection, &Scope::default()) else {
            return Ok(None);
        };
        // What rows are grouped by is found before.
        if keys.iter().any(has_subquery) {
            return Ok(None);
        }
        let mut groups = Groups {
            context: self.context,
            parts: Vec::new(),
            has_aggregates: false,
            depth: 0,
        };
        // Calls with OVER see the groups that HAVING has left.
        let mut last = select.clone();
        last.qualify = qualify(select, &items);
        let _ = visit::nodes_mut(&mut last.qualify, &mut groups);
        let _ = visit::nodes_mut(&mut last.named_window, &mut groups);
        for written in items.iter_mut().filter_map(SelectExpr::written_mut) {
            let _ = visit::nodes_mut(written, &mut groups);
        }
        let having = select.having.iter().flat_map(conjuncts);
        let (conditions, plain): (Vec<_>, Vec<_>) = having.partition(|part| has_subquery(part));
        let mut conditions: Vec<ast::Expr> = conditions.into_iter().cloned().collect();
        for condition in &mut conditions {
            let _ = visit::nodes_mut(condition, &mut groups);
        }
        let written = || items.iter().filter_map(SelectExpr::written);
        let left = written().any(has_subquery);
        let is_grouped = (!keys.is_empty() || groups.has_aggregates) && !groups.parts.is_empty();
        let has_subqueries = left || !conditions.is_empty();
        if !is_grouped || !has_subqueries {
            return Ok(None);
        }
        let mut grouped = select.clone();
        grouped.having = conjunction(plain);
        let mut named = self.groups(grouped, keys, groups.parts)?;
        for condition in &conditions {
            named = self.filter_with_subqueries(named, condition)?;
        }
        for item in written() {
            named = self.join_subqueries(named, item)?;
        }
        let rel = project(self.context, named.0, &named.1, &items, Some(&last))?;
        Ok(Some(with_distinct(rel, select)))
    }

    /// The groups of a SELECT with `parts` as columns. Behind them is what rows are grouped by, under its names in FROM: subqueries may speak of it.
    fn groups(
        &mut self,
        mut select: Select,
        keys: &[ast::Expr],
        mut parts: Vec<ast::Expr>,
    ) -> Result<(RelRef, Scope)> {
        let (input, from) = self.plan_from(&select)?;
        let width = parts.len();
        let mut names: Vec<Ident> = (0..width).map(|part| Ident::new(name_of(part))).collect();
        let mut named = Vec::with_capacity(keys.len());
        for key in keys {
            if let Some(found) = column_of(&from, key) {
                parts.push(key.clone());
                names.push(Ident::new(&found.column.name));
                named.push(found);
            }
        }
        let parts = parts.into_iter().enumerate();
        let parts = parts.map(|(number, expr)| SelectItem::ExprWithAlias {
            expr,
            alias: Ident::new(name_of(number)),
        });
        select.projection = parts.collect();
        select.distinct = None;
        select.qualify = None;
        select.named_window = Vec::new();
        let rel = self.select_from(&select, (input, from))?;
        let rel = rename(rel, &names)?;
        let mut scope = Scope::of_relation(None, &rel.columns);
        for (entry, found) in scope.columns.iter_mut().skip(width).zip(named) {
            entry.qualifier = found.qualifier;
            entry.naming = found.naming;
        }
        Ok((rel, scope))
    }
}

/// The column of FROM that an expression is.
fn column_of(from: &Scope, expr: &ast::Expr) -> Option<ScopeColumn> {
    let names = match expr {
        ast::Expr::Identifier(name) => std::slice::from_ref(name),
        ast::Expr::CompoundIdentifier(names) => names.as_slice(),
        _ => return None,
    };
    match from.resolve(names) {
        Ok((column, [])) => from.columns.get(column).cloned(),
        _ => None,
    }
}

fn name_of(part: usize) -> String {
    format!("$group{part}")
}

/// Takes the largest parts without subqueries and calls with OVER out of expressions, and all calls of aggregates; in their place stand names.
struct Groups<'a> {
    context: &'a PlanContext<'a>,
    parts: Vec<ast::Expr>,
    has_aggregates: bool,
    /// Inside so many subqueries.
    depth: usize,
}

impl VisitorMut for Groups<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        if self.depth > 0 || stays(self.context, expr) {
            return ControlFlow::Continue(());
        }
        self.has_aggregates |= visit::any(expr, |part| is_aggregate(self.context, part));
        let name = ast::Expr::Identifier(Ident::new(name_of(self.parts.len())));
        self.parts.push(std::mem::replace(expr, name));
        ControlFlow::Continue(())
    }
}

/// Whether an expression is not a part by itself; what it consists of may be.
fn stays(context: &PlanContext<'_>, expr: &ast::Expr) -> bool {
    use ast::Expr as E;
    match expr {
        // Some functions want their arguments written there, and IN as many values as the subquery has columns.
        E::Value(_) | E::Interval(_) | E::TypedString(_) | E::Tuple(_) => true,
        _ => !is_aggregate(context, expr) && (has_subquery(expr) || visit::any(expr, is_over)),
    }
}

pub(super) fn is_aggregate(context: &PlanContext<'_>, expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Function(function) if function.over.is_none()
        && (aggregate::find(&function.name.to_string()).is_ok_and(|found| found.is_some())
            || super::python::aggregate::find(context, function).is_ok_and(|found| found.is_some())))
}
