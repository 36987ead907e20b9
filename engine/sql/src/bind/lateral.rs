//! LATERAL (SELECT ...) in FROM: a subquery that may speak of the relations in front of it becomes a join with them, by what its WHERE says of them.
//! Its LIMIT is one for each of their rows, so it ranks the rows of each value that the join is by.

use std::sync::Arc;

use datafusion_expr::Expr;
use sqlparser::ast::{
    self, Ident, JoinConstraint, JoinOperator, OrderByExpr, Query, SelectItem, SetExpr, Spanned,
    TableAlias,
};
use weir_expr::coerce::case;
use weir_proto::v1::JoinKind;

use super::correlation::{Correlation, List, key_columns, needs_outer_rows};
use super::expr::{Analyzer, coerce};
use super::from::{append, join_kind};
use super::over_window::Direction;
use super::query::{Binder, distinct};
use super::scope::{Scope, name_columns};
use super::subquery::domain::stand_in;
use super::subquery::no_rows::NoRows;
use super::subquery::{Named, STEPS_PER_RETRY, Sub, is_distinct};
use super::{join, order_by};
use crate::budget;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::{column_aliases, item_expr};
use crate::rel::expr::{conjunction, conjuncts, is_true};
use crate::rel::inputs::{as_input_ref, input_ref, replace_inputs};
use crate::rel::{Column, Rank, Rel, RelRef, SortKey, expr_schema, rank, walk};

/// A LATERAL subquery that is planned, but not joined yet.
pub(super) struct Lateral<'q> {
    query: &'q Query,
    alias: Option<&'q TableAlias>,
    kind: JoinKind,
    sub: Sub,
    /// `sub` reads the rows in front, for which it has only a stand-in.
    is_provisional: bool,
}

impl Binder<'_> {
    /// Plans a subquery in sight of the names in front of it.
    pub(super) fn lateral<'q>(
        &mut self,
        (query, alias): (&'q Query, Option<&'q TableAlias>),
        kind: JoinKind,
        front: &Scope,
    ) -> Result<(Lateral<'q>, Scope)> {
        if !matches!(kind, JoinKind::Inner | JoinKind::Left) {
            return Err(SqlError::unsupported("RIGHT or FULL JOIN of LATERAL (...)"));
        }
        let front = (stand_in(front.row())?, front.clone());
        let sub = self.lateral_subquery(query, kind, &front)?;
        let mut read = walk::distinct(&sub.rel).into_iter();
        let is_provisional = read.any(|rel| Arc::ptr_eq(rel, &front.0));
        let lateral = Lateral {
            query,
            alias,
            kind,
            sub,
            is_provisional,
        };
        let scope = lateral.scope()?;
        Ok((lateral, scope))
    }

    fn lateral_subquery(&mut self, query: &Query, kind: JoinKind, front: &Named) -> Result<Sub> {
        // It is cheapest to compute expressions with outer columns after the join. That does not work if they are padded, grouped or sorted.
        if kind == JoinKind::Inner {
            match self.limited(query, front, List::Lateral) {
                Err(error) if error == needs_outer_rows() => budget::spend(STEPS_PER_RETRY)?,
                planned => return planned,
            }
        }
        self.limited(query, front, List::Values)
    }

    /// A correlated subquery whose DISTINCT and LIMIT apply to the rows of each outer row.
    pub(super) fn limited(&mut self, query: &Query, outer: &Named, list: List) -> Result<Sub> {
        let order = order_by::sort_keys(query)?;
        let limit = order_by::limit(query)?;
        let mut plain = query.clone();
        let SetExpr::Select(select) = plain.body.as_mut() else {
            return self.subquery(query, outer, list, Correlation::Any);
        };
        (plain.order_by, plain.limit_clause, plain.fetch) = (None, None, None);
        // Without a limit the order means nothing.
        let Some(limit) = limit else {
            return self.each_once(&plain, outer, list, Correlation::Any);
        };
        let sorted = order
            .iter()
            .map(|key| written(&key.expr, &select.projection));
        let sorted: Vec<ast::Expr> = sorted.collect::<Result<_>>()?;
        let sorted = sorted.into_iter().enumerate();
        select.projection.extend(sorted.map(|(number, expr)| {
            let alias = Ident::new(format!("$order{number}"));
            SelectItem::ExprWithAlias { expr, alias }
        }));
        let list = match list {
            List::Unread => List::Values,
            other => other,
        };
        let mut sub = self.each_once(&plain, outer, list, Correlation::ByKey)?;
        let all = sub.width + sub.mixed.len();
        if sub.mixed.iter().any(|it| it.place + order.len() >= all) {
            return Err(needs_outer_rows());
        }
        sub.width -= order.len();
        sub.single |= limit.count <= 1;
        if limit.offset > 0 || limit.count == 0 {
            sub.no_rows = None;
        }
        let (order, place) = (sort_keys(order, sub.width), query.span().start);
        sub.rel = rank::relation(Rank {
            partition: key_columns(&sub.conditions, outer.0.columns.len())?,
            ..rank::limiting(sub.rel.clone(), order, limit.offset, limit.count, place)
        });
        Ok(sub)
    }

    fn each_once(
        &mut self,
        query: &Query,
        outer: &Named,
        list: List,
        correlation: Correlation,
    ) -> Result<Sub> {
        if !is_distinct(query) {
            return self.subquery(query, outer, list, correlation);
        }
        let mut sub = self.subquery(query, outer, list, Correlation::ByKey)?;
        sub.rel = distinct(sub.rel);
        Ok(sub)
    }

    /// The join with the relations in front.
    pub(super) fn join_lateral(
        &mut self,
        front: Named,
        mut lateral: Lateral<'_>,
        operator: Option<&JoinOperator>,
    ) -> Result<Named> {
        if lateral.is_provisional {
            budget::spend(STEPS_PER_RETRY)?;
            lateral.sub = self.lateral_subquery(lateral.query, lateral.kind, &front)?;
        }
        let mut scope = front.1.clone();
        let width = scope.columns.len();
        append(&mut scope, &lateral.scope()?)?;
        let on = match join_kind(operator)?.1 {
            Some(JoinConstraint::On(on)) => {
                conjuncts(&Analyzer::new(self.context, &scope, "ON")?.condition(on)?)
            }
            None | Some(JoinConstraint::None) => Vec::new(),
            Some(_) => return Err(SqlError::unsupported("USING with LATERAL")),
        };
        let is_padded = lateral.kind == JoinKind::Left;
        let (rel, list) = lateral.join(self.context, front, &on)?;
        // What only the conditions read is not for others.
        let projection: Vec<Expr> = (0..width).map(input_ref).chain(list).collect();
        for (entry, expr) in scope.columns.iter_mut().zip(&projection) {
            match as_input_ref(expr).map(|at| &rel.columns[at]) {
                Some(column) => {
                    entry.column.field = column.field.clone();
                    entry.column.time = column.time;
                }
                None => entry.column.field.nullable |= is_padded,
            }
        }
        let columns = scope.row();
        Ok((Rel::calc(rel, None, projection, columns), scope))
    }
}

impl Lateral<'_> {
    /// The names of the SELECT list.
    fn scope(&self) -> Result<Scope> {
        let mut columns = self.sub.rel.columns[..self.sub.width].to_vec();
        if let Some(row) = self.sub.missing_row() {
            for (place, column) in columns.iter_mut().enumerate() {
                column.field.nullable |= row.is_null(place);
            }
        }
        // They are in order, so all that stands in front of one is there.
        for item in &self.sub.mixed {
            columns.insert(item.place, item.column.clone());
        }
        rename(&mut columns, self.alias)?;
        let name = self.alias.map(|alias| alias.name.value.as_str());
        Ok(Scope::of_relation(name, &columns))
    }

    /// The joined rows, and the SELECT list over them. `on` is over the columns in front ++ the SELECT list.
    fn join(
        self,
        context: &PlanContext<'_>,
        front: Named,
        on: &[Expr],
    ) -> Result<(RelRef, Vec<Expr>)> {
        let (outside, mut sub) = (front.0.columns.len(), self.sub);
        let mixed = std::mem::take(&mut sub.mixed);
        let with_mixed = |mut list: Vec<Expr>| {
            for item in mixed {
                list.insert(item.place, item.expr);
            }
            list
        };
        let conditions = |list: &[Expr]| -> Vec<Expr> {
            let place = |index: usize| match index.checked_sub(outside) {
                Some(place) => list[place].clone(),
                None => input_ref(index),
            };
            let moved = on.iter().map(|condition| replace_inputs(condition, place));
            moved.flat_map(|condition| conjuncts(&condition)).collect()
        };
        // A row of NULLs is what a left join adds anyway.
        let is_padding = |row: &NoRows| {
            self.kind == JoinKind::Left
                && !row.has_having()
                && (0..sub.width).all(|place| row.is_null(place))
        };
        if sub.missing_row().is_none_or(is_padding) {
            let list = with_mixed((outside..outside + sub.width).map(input_ref).collect());
            sub.conditions.extend(conditions(&list));
            let (right, on) = (sub.rel, sub.conditions);
            let rel = join::join(context, self.kind, front.0, right, on, [None; 2])?;
            return Ok((rel, list));
        }
        let ((rel, _), row) = sub.join_row(context, front)?;
        let schema = expr_schema(&rel.columns)?;
        let typed = |value| Ok(coerce(context, value, &schema)?.0);
        let list = with_mixed(row.values.into_iter().map(typed).collect::<Result<_>>()?);
        let mut matches: Vec<Expr> = row.exists.into_iter().chain(conditions(&list)).collect();
        matches.retain(|condition| !is_true(condition));
        Ok(match (conjunction(matches), self.kind) {
            (None, _) => (rel, list),
            (Some(matches), JoinKind::Left) => {
                let padded = |value| case(vec![(matches.clone(), value)], None);
                (rel, list.into_iter().map(padded).collect())
            }
            (Some(matches), _) => (Rel::filter(rel, matches), list),
        })
    }
}

/// The keys of ORDER BY, whose values are the columns from `first` on.
fn sort_keys(order: &[OrderByExpr], first: usize) -> Vec<SortKey> {
    let keys = order
        .iter()
        .zip(first..)
        .map(|(key, column)| Direction::of(&key.options).by(column));
    keys.collect()
}

/// What ORDER BY names: an expression of the SELECT list by its name or number, or one of its own.
fn written(key: &ast::Expr, projection: &[SelectItem]) -> Result<ast::Expr> {
    let number = match key {
        ast::Expr::Value(value) => value.to_string().parse::<usize>().ok(),
        _ => None,
    };
    if let Some(number) = number {
        let item = number.checked_sub(1).and_then(|at| projection.get(at));
        return match item.and_then(item_expr) {
            Some(expr) => Ok(expr.clone()),
            None => Err(SqlError::new(format!(
                "ORDER BY {number} does not refer to an expression in the SELECT list"
            ))
            .at(key)),
        };
    }
    let named = projection.iter().find_map(|item| match (item, key) {
        (SelectItem::ExprWithAlias { expr, alias }, ast::Expr::Identifier(name))
            if alias.value == name.value =>
        {
            Some(expr.clone())
        }
        _ => None,
    });
    Ok(named.unwrap_or_else(|| key.clone()))
}

pub(super) fn rename(columns: &mut [Column], alias: Option<&TableAlias>) -> Result<()> {
    name_columns(columns, &column_aliases(alias), "the query has")
}
