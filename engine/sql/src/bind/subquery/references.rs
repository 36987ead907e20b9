//! What the clauses of a subquery mention: outer columns, aggregates and OVER windows.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use sqlparser::ast::{self, Ident, Query, Visit};
use weir_common::problem::ErrorCode;

use crate::bind::expr::name_in_front;
use crate::bind::scope::Scope;
use crate::bind::subqueries_of_groups::is_aggregate;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::is_over;
use crate::visit::{self, Order};

/// The dotted name that an expression consists of or starts with.
fn name(expr: &ast::Expr) -> Option<Vec<Ident>> {
    match expr {
        ast::Expr::Identifier(name) => Some(vec![name.clone()]),
        ast::Expr::CompoundIdentifier(names) => Some(names.clone()),
        ast::Expr::CompoundFieldAccess { root, access_chain } => name_in_front(root, access_chain),
        _ => None,
    }
}

/// The outer columns that `clause` can mean, because the subquery has none of that name. A nested subquery may have one, however.
pub(super) fn outer_columns(clause: &impl Visit, inner: &Scope, outer: &Scope) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    let _ = visit::expressions(clause, |expr| {
        if let Some(names) = name(expr)
            && inner.resolve(&names).is_err()
            && !is_ambiguous(&names, inner)
            && let Ok((column, _)) = outer.resolve(&names)
        {
            found.insert(column);
        }
        ControlFlow::<()>::Continue(())
    });
    found
}

fn is_ambiguous(names: &[Ident], scope: &Scope) -> bool {
    let [name] = names else { return false };
    let mut columns = scope.columns.iter();
    columns.any(|entry| entry.qualifier.is_some() && entry.column.name == name.value)
}

/// The outer column in `clause` that an error calls unknown, as it is written.
pub(super) fn unknown_outer_column(
    error: &SqlError,
    clause: &impl Visit,
    outer: &Scope,
) -> Option<String> {
    if error.code != ErrorCode::SqlUnknownName {
        return None;
    }
    let is_there =
        |name: &Ident| error.position == Some((name.span.start.line, name.span.start.column));
    let found = visit::expressions(clause, |expr| match name(expr) {
        Some(names) if names.iter().any(is_there) && outer.resolve(&names).is_ok() => {
            ControlFlow::Break(expr.to_string())
        }
        _ => ControlFlow::Continue(()),
    });
    found.break_value()
}

/// Replaces the error about an unknown name, if that name is an outer column in a place where those are not supported.
pub(super) fn explain_unknown_name(error: SqlError, query: &Query, outer: &Scope) -> SqlError {
    let Some(name) = unknown_outer_column(&error, query, outer) else {
        return error;
    };
    let what = format!("the outer column {name} in the FROM, WITH or set operation of a subquery");
    SqlError {
        position: error.position,
        ..SqlError::unsupported(what).hint("compare it in the WHERE clause of the subquery itself")
    }
}

/// The calls of aggregates and OVER windows in an expression, outside its subqueries.
#[derive(Default)]
pub(super) struct Calls {
    pub aggregates: Vec<ast::Expr>,
    pub has_over: bool,
}

impl Calls {
    pub fn add(&mut self, context: &PlanContext<'_>, clause: &impl Visit) {
        visit::outside_queries(clause, |order, expr| {
            if order == Order::Before {
                self.has_over |= is_over(expr);
                if is_aggregate(context, expr) {
                    self.aggregates.push(expr.clone());
                }
            }
        });
    }

    /// SQL assigns an aggregate over outer columns to the outer query.
    pub fn refuse_outer_aggregates(&self, inner: &Scope, outer: &Scope) -> Result<()> {
        for call in &self.aggregates {
            let is_inner = |expr: &_| name(expr).is_some_and(|names| inner.resolve(&names).is_ok());
            if !visit::any(call, is_inner) && !outer_columns(call, inner, outer).is_empty() {
                let what = "an aggregate in a subquery that reads only columns of the outer query";
                return Err(SqlError::unsupported(what)
                    .at(call)
                    .hint("compute it in the outer query"));
            }
        }
        Ok(())
    }
}

/// A column of FROM as it can be written.
pub(super) fn name_of(scope: &Scope, index: usize) -> ast::Expr {
    let entry = &scope.columns[index];
    let name = Ident::with_quote('`', &entry.column.name);
    match &entry.qualifier {
        Some(qualifier) => {
            ast::Expr::CompoundIdentifier(vec![Ident::with_quote('`', qualifier), name])
        }
        None => ast::Expr::Identifier(name),
    }
}

/// Adds the columns `keys` to the PARTITION BY of a window. A window that extends a named one inherits them.
pub(super) fn partition_by(window: &mut ast::WindowSpec, keys: &[usize], scope: &Scope) {
    if window.window_name.is_some() {
        return;
    }
    for key in keys {
        let is_key = |expr: &ast::Expr| {
            name(expr)
                .is_some_and(|names| matches!(scope.resolve(&names), Ok((at, [])) if at == *key))
        };
        if !window.partition_by.iter().any(is_key) {
            window.partition_by.push(name_of(scope, *key));
        }
    }
}
