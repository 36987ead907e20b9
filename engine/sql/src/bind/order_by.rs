//! ORDER BY, LIMIT, OFFSET and FETCH behind a query: with a number of rows a Top-N, else a sort by time or of a bounded input.

use datafusion_common::ScalarValue;
use sqlparser::ast::{
    self, Ident, LimitClause, OrderByExpr, OrderByKind, Query, SelectItem, SetExpr, Spanned,
};
use weir_expr::coerce::types::check_order;

use super::expr::Analyzer;
use super::literal;
use super::over_window::Direction;
use super::query::Binder;
use super::scope::Scope;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::item_expr;
use crate::rel::expr::{column, integer, literal_expr};
use crate::rel::{Rel, RelRef, SortKey, TimeAttribute, is_bounded, rank, sorted};

/// How many rows, and how many in front of them are left out.
pub(super) struct Limit {
    pub offset: u64,
    pub count: u64,
}

impl Binder<'_> {
    /// The body of a query with its ORDER BY and LIMIT. `outermost`: a subquery's order means nothing without a limit.
    pub(super) fn ordered(&mut self, query: &Query, outermost: bool) -> Result<RelRef> {
        let keys = sort_keys(query)?;
        let limit = limit(query)?;
        if limit.is_none() && (keys.is_empty() || !outermost) {
            return self.set_expr(&query.body);
        }
        let body = self.set_expr(&query.body)?;
        let (rel, order) = self.with_sort_columns(query, &body, keys)?;
        if limit.is_none() && self.ignores_order {
            return Ok(body);
        }
        let sorted = match limit {
            Some(limit) => {
                let place = query.span().start;
                let first = rank::limiting(rel, order.clone(), limit.offset, limit.count, place);
                let first = rank::relation(first);
                match self.context.options.is_batch() && outermost {
                    true => sorted(first, order, None),
                    false => first,
                }
            }
            None => sort(rel, order).map_err(|error| match &query.order_by {
                Some(order_by) => error.at(order_by),
                None => error,
            })?,
        };
        if sorted.columns.len() == body.columns.len() {
            return Ok(sorted);
        }
        Ok(Rel::leading(sorted, None, body.columns.clone()))
    }

    /// The body with columns to sort by, behind its own.
    fn with_sort_columns(
        &mut self,
        query: &Query,
        body: &RelRef,
        keys: &[OrderByExpr],
    ) -> Result<(RelRef, Vec<SortKey>)> {
        let mut places = Vec::with_capacity(keys.len());
        let mut hidden: Vec<&ast::Expr> = Vec::new();
        let width = body.columns.len();
        for key in keys {
            let output = output_column(body, &key.expr)?;
            places.push(match output.or_else(|| selected(query, &key.expr)) {
                Some(at) => at,
                None => {
                    hidden.push(&key.expr);
                    width + hidden.len() - 1
                }
            });
        }
        let rel = match hidden.is_empty() {
            true => body.clone(),
            false => self.with_hidden(query, body, &hidden)?,
        };
        for (key, place) in keys.iter().zip(&places) {
            check_order("ORDER BY", &rel.columns[*place].field.logical_type)
                .map_err(|error| SqlError::of(error).at(&key.expr))?;
        }
        let order = keys
            .iter()
            .zip(places)
            .map(|(key, column)| Direction::of(&key.options).by(column));
        Ok((rel, order.collect()))
    }

    /// Expressions over the result's columns or, where the body is a SELECT, over what it reads.
    fn with_hidden(
        &mut self,
        query: &Query,
        body: &RelRef,
        hidden: &[&ast::Expr],
    ) -> Result<RelRef> {
        let over_result = over_result(self.context, body, hidden);
        let SetExpr::Select(select) = query.body.as_ref() else {
            return over_result;
        };
        if over_result.is_ok() || select.distinct.is_some() {
            return over_result;
        }
        let mut select = select.clone();
        for (number, expr) in hidden.iter().enumerate() {
            select.projection.push(SelectItem::ExprWithAlias {
                expr: (*expr).clone(),
                alias: Ident::new(format!("$order{number}")),
            });
        }
        self.set_expr(&SetExpr::Select(select))
    }
}

fn over_result(context: &PlanContext<'_>, body: &RelRef, hidden: &[&ast::Expr]) -> Result<RelRef> {
    let scope = Scope::of_relation(None, &body.columns);
    let mut analyzer = Analyzer::new(context, &scope, "ORDER BY")?;
    let mut more = Vec::new();
    for (number, expr) in hidden.iter().enumerate() {
        let (typed, field) = analyzer.typed(expr)?;
        more.push((typed, column(&format!("$order{number}"), field)));
    }
    Ok(crate::rel::extended(body.clone(), more))
}

/// A name or number of a column of the result.
fn output_column(body: &Rel, expr: &ast::Expr) -> Result<Option<usize>> {
    match expr {
        ast::Expr::Identifier(name) => {
            let mut columns = body.columns.iter();
            Ok(columns.position(|column| column.name == name.value))
        }
        ast::Expr::Value(value) => {
            let number = match literal::value(&value.value) {
                Ok(ScalarValue::Int32(Some(number))) => usize::try_from(number).ok(),
                _ => return Ok(None),
            };
            let at = number.and_then(|number| number.checked_sub(1));
            match at.filter(|at| *at < body.columns.len()) {
                Some(at) => Ok(Some(at)),
                None => Err(SqlError::new(format!(
                    "ORDER BY {value} is out of range: the SELECT list has {} columns",
                    body.columns.len()
                ))
                .at(expr)),
            }
        }
        _ => Ok(None),
    }
}

/// The place of an expression that the SELECT list has, too: nothing else is left to sort by behind DISTINCT.
fn selected(query: &Query, expr: &ast::Expr) -> Option<usize> {
    let SetExpr::Select(select) = query.body.as_ref() else {
        return None;
    };
    let mut items = select.projection.iter();
    let at = items.position(|item| item_expr(item) == Some(expr))?;
    // A wildcard is any number of columns.
    let is_wildcard = |item: &SelectItem| {
        matches!(
            item,
            SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)
        )
    };
    (!select.projection[..at].iter().any(is_wildcard)).then_some(at)
}

/// What ORDER BY sorts by.
pub(super) fn sort_keys(query: &Query) -> Result<&[OrderByExpr]> {
    let Some(order_by) = &query.order_by else {
        return Ok(&[]);
    };
    match &order_by.kind {
        OrderByKind::Expressions(keys) => {
            if let Some(key) = keys.iter().find(|key| key.with_fill.is_some()) {
                return Err(SqlError::new("WITH FILL is not part of Flink SQL").at(key));
            }
            Ok(keys)
        }
        OrderByKind::All(_) => {
            Err(SqlError::new("ORDER BY ALL is not part of Flink SQL").at(order_by))
        }
    }
}

/// LIMIT, OFFSET and FETCH.
pub(super) fn limit(query: &Query) -> Result<Option<Limit>> {
    let (mut count, mut offset) = (None, 0);
    match &query.limit_clause {
        None => {}
        Some(LimitClause::LimitOffset {
            limit,
            offset: skipped,
            limit_by,
        }) if limit_by.is_empty() => {
            count = limit.as_ref().map(rows).transpose()?;
            if let Some(skipped) = skipped {
                offset = rows(&skipped.value)?;
            }
        }
        Some(LimitClause::OffsetCommaLimit {
            offset: skipped,
            limit,
        }) => {
            offset = rows(skipped)?;
            count = Some(rows(limit)?);
        }
        Some(_) => return Err(SqlError::new("LIMIT BY is not part of Flink SQL").at(query)),
    }
    if let Some(fetch) = &query.fetch {
        if fetch.with_ties || fetch.percent {
            return Err(
                SqlError::new("FETCH with PERCENT or WITH TIES is not part of Flink SQL").at(query),
            );
        }
        if count.is_some() {
            return Err(SqlError::new("a query cannot have both LIMIT and FETCH").at(query));
        }
        count = Some(match &fetch.quantity {
            Some(quantity) => rows(quantity)?,
            None => 1,
        });
    }
    match count {
        Some(count) => Ok(Some(Limit { offset, count })),
        None if offset == 0 => Ok(None),
        None => Err(SqlError::new(
            "OFFSET without LIMIT or FETCH is not supported on a streaming table",
        )
        .at(query)
        .hint("add a LIMIT clause")),
    }
}

fn rows(expr: &ast::Expr) -> Result<u64> {
    let value = match expr {
        ast::Expr::Value(value) => literal::value(&value.value).ok(),
        _ => None,
    };
    let rows = value.and_then(|value| integer(&literal_expr(value)));
    let rows = rows.and_then(|rows| u64::try_from(rows).ok());
    rows.ok_or_else(|| {
        SqlError::new("LIMIT, OFFSET and FETCH require a non-negative integer literal").at(expr)
    })
}

/// All rows, in order.
fn sort(input: RelRef, order: Vec<SortKey>) -> Result<RelRef> {
    let is_bounded = is_bounded(&input);
    if input.updating && !is_bounded {
        return Err(SqlError::unsupported(
            "ORDER BY without LIMIT on an unbounded updating input",
        ));
    }
    let by_time = order.first();
    let by_time = by_time.filter(|key| !key.descending && !input.updating);
    let by_time = by_time.and_then(|key| Some((key.column, input.columns[key.column].time?)));
    let time = match by_time {
        // That is how they come.
        Some((_, TimeAttribute::Proctime)) => return Ok(input),
        Some((column, TimeAttribute::Rowtime)) => Some(column),
        None if is_bounded => None,
        None => {
            return Err(
                SqlError::refusing("Sort on a non-time-attribute field is not supported.")
                    .hint("sort by a time attribute in ascending order, or add a LIMIT clause"),
            );
        }
    };
    Ok(sorted(input, order, time))
}
