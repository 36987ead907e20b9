//! LATERAL (SELECT ...) in FROM: a subquery that may speak of the relations in front of it becomes a join with them, by what its WHERE says of them.
//! Its LIMIT is one for each of their rows, so it ranks the rows of each value that the join is by.

use datafusion_expr::Expr;
use sqlparser::ast::{
    self, Ident, JoinConstraint, JoinOperator, OrderByExpr, Query, SelectItem, SetExpr, Spanned,
    TableAlias,
};
use weir_proto::v1::JoinKind;

use super::correlation::{List, key_columns, reads};
use super::expr::Analyzer;
use super::from::{append, join_kind};
use super::order_by::{self, Limit};
use super::over_window::Direction;
use super::query::{Planner, distinct};
use super::rel::{
    Column, Rank, RankEnd, Rel, RelRef, SortKey, as_input_ref, conjuncts, input_ref, replace_inputs,
};
use super::scope::Scope;
use super::subquery::{Sub, is_distinct};
use super::{join, rank};
use crate::error::{Result, SqlError};

/// The relation to join with.
pub(super) struct Lateral {
    pub rel: RelRef,
    /// The SELECT list, over the columns of the relations in front ++ those of `rel`.
    pub list: Vec<Expr>,
    /// Over the same.
    pub conditions: Vec<Expr>,
}

impl Planner<'_> {
    /// Plans a subquery in sight of the relations in front of it.
    pub(super) fn lateral(
        &mut self,
        query: &Query,
        alias: Option<&TableAlias>,
        front: &Scope,
    ) -> Result<(Lateral, Scope)> {
        let order = order_by::sort_keys(query)?;
        let limit = order_by::limit(query)?;
        let mut plain = query.clone();
        // Without a limit the order means nothing.
        plain.order_by = None;
        let sub = match (limit, query.body.as_ref()) {
            (Some(limit), SetExpr::Select(_)) => self.limited(plain, order, &limit, front)?,
            (Some(_), _) => self.subquery(query, front, List::Lateral)?,
            (None, _) => self.each_once(&plain, front)?,
        };
        let (lateral, mut columns) = listed(sub, front.columns.len());
        let name = alias.map(|alias| alias.name.value.as_str());
        rename(&mut columns, alias)?;
        Ok((lateral, Scope::of_relation(name, &columns)))
    }

    /// The subquery; its DISTINCT is one for each row in front.
    fn each_once(&mut self, query: &Query, front: &Scope) -> Result<Sub> {
        let mut sub = self.subquery(query, front, List::Lateral)?;
        if is_distinct(query) {
            partition(&sub, front.columns.len())?;
            sub.rel = distinct(sub.rel);
        }
        Ok(sub)
    }

    fn limited(
        &mut self,
        mut plain: Query,
        order: &[OrderByExpr],
        limit: &Limit,
        front: &Scope,
    ) -> Result<Sub> {
        let place = plain.span().start;
        (plain.limit_clause, plain.fetch) = (None, None);
        if let SetExpr::Select(select) = plain.body.as_mut() {
            let sorted = order
                .iter()
                .map(|key| written(&key.expr, &select.projection));
            let sorted: Vec<ast::Expr> = sorted.collect::<Result<_>>()?;
            let sorted = sorted.into_iter().enumerate();
            select.projection.extend(sorted.map(|(number, expr)| {
                let alias = Ident::new(format!("$order{number}"));
                SelectItem::ExprWithAlias { expr, alias }
            }));
        }
        let mut sub = self.each_once(&plain, front)?;
        let all = sub.width + sub.mixed.len();
        if let Some(key) = order.first()
            && sub.mixed.iter().any(|it| it.place + order.len() >= all)
        {
            return Err(SqlError::unsupported(
                "ORDER BY on a correlated column in a LATERAL subquery",
            )
            .at(&key.expr));
        }
        let width = sub.width - order.len();
        let keys = order.iter().enumerate().map(|(number, key)| {
            let direction = Direction::of(&key.options);
            SortKey {
                column: width + number,
                descending: direction.descending,
                nulls_first: direction.nulls_first,
            }
        });
        sub.rel = rank::relation(Rank {
            partition: partition(&sub, front.columns.len())?,
            order: keys.collect(),
            function: "ROW_NUMBER".to_owned(),
            start: limit.offset.saturating_add(1),
            end: RankEnd::Constant(limit.offset.saturating_add(limit.count)),
            with_rank: false,
            place,
            input: sub.rel.clone(),
        });
        sub.width = width;
        Ok(sub)
    }
}

impl Lateral {
    /// The join with the relations in front; `more` names the SELECT list.
    pub fn join(
        self,
        (left, mut scope): (RelRef, Scope),
        more: &Scope,
        operator: Option<&JoinOperator>,
    ) -> Result<(RelRef, Scope)> {
        let (kind, constraint) = join_kind(operator)?;
        if !matches!(kind, JoinKind::Inner | JoinKind::Left) {
            return Err(SqlError::unsupported("RIGHT or FULL JOIN of LATERAL (...)"));
        }
        let width = scope.columns.len();
        let is_in_front = |index: usize| index < width;
        // Without a partner they would have to be NULL.
        if kind == JoinKind::Left && self.list.iter().any(|expr| reads(expr, &is_in_front)) {
            return Err(SqlError::unsupported(
                "LEFT JOIN of a LATERAL subquery with correlated columns in its SELECT list",
            ));
        }
        append(&mut scope, more)?;
        let mut conditions = self.conditions;
        match constraint {
            Some(JoinConstraint::On(on)) => {
                let on = Analyzer::new(&scope, "ON")?.condition(on)?;
                let on = replace_inputs(&on, |index| match index.checked_sub(width) {
                    Some(place) => self.list[place].clone(),
                    None => input_ref(index),
                });
                conditions.extend(conjuncts(&on));
            }
            None | Some(JoinConstraint::None) => {}
            Some(_) => return Err(SqlError::unsupported("USING with LATERAL")),
        }
        let rel = join::join(kind, left, self.rel, conditions, [None; 2])?;
        // What only the conditions read is not for others.
        let projection: Vec<Expr> = (0..width).map(input_ref).chain(self.list).collect();
        for (entry, expr) in scope.columns.iter_mut().zip(&projection) {
            if let Some(column) = as_input_ref(expr).map(|at| &rel.columns[at]) {
                entry.column.field = column.field.clone();
                entry.column.time = column.time;
            }
        }
        let columns = scope.row();
        Ok((Rel::calc(rel, None, projection, columns), scope))
    }
}

/// With the columns of the SELECT list; `outside`: how many those in front have.
fn listed(sub: Sub, outside: usize) -> (Lateral, Vec<Column>) {
    let mut columns = sub.rel.columns[..sub.width].to_vec();
    let mut list: Vec<Expr> = (outside..outside + sub.width).map(input_ref).collect();
    // They are in order, so all that stands in front of one is there.
    for item in sub.mixed {
        columns.insert(item.place, item.column);
        list.insert(item.place, item.expr);
    }
    let lateral = Lateral {
        rel: sub.rel,
        list,
        conditions: sub.conditions,
    };
    (lateral, columns)
}

/// The columns whose values decide for which rows in front a row is.
fn partition(sub: &Sub, outside: usize) -> Result<Vec<usize>> {
    key_columns(&sub.conditions, outside).ok_or_else(|| {
        SqlError::unsupported(
            "LIMIT or DISTINCT in a correlated LATERAL subquery with a non-equality predicate",
        )
    })
}

/// What ORDER BY names: an expression of the SELECT list by its name or number, or one of its own.
fn written(key: &ast::Expr, projection: &[SelectItem]) -> Result<ast::Expr> {
    let number = match key {
        ast::Expr::Value(value) => value.to_string().parse::<usize>().ok(),
        _ => None,
    };
    if let Some(number) = number {
        let item = number.checked_sub(1).and_then(|at| projection.get(at));
        return match item {
            Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) => {
                Ok(expr.clone())
            }
            _ => Err(SqlError::new(format!(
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

fn rename(columns: &mut [Column], alias: Option<&TableAlias>) -> Result<()> {
    let names = alias.map_or(&[][..], |alias| &alias.columns);
    if !names.is_empty() && names.len() != columns.len() {
        return Err(SqlError::new(format!(
            "the column alias list has {} names, but the query has {} columns",
            names.len(),
            columns.len()
        )));
    }
    for (column, name) in columns.iter_mut().zip(names) {
        column.name = name.name.value.clone();
    }
    Ok(())
}
