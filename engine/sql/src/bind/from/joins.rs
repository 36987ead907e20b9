//! Joins the relations of FROM, from left to right.

use std::sync::Arc;

use datafusion_expr::Expr;
use itertools::Itertools;
use sqlparser::ast::{Join, JoinConstraint, JoinOperator, TableFactor, TableWithJoins};
use weir_proto::v1::JoinKind;

use crate::bind::as_of::{self, AsOf};
use crate::bind::expr::Analyzer;
use crate::bind::lateral::Lateral;
use crate::bind::python::table::{self, TableCall};
use crate::bind::query::Binder;
use crate::bind::scope::Scope;
use crate::bind::snapshot::Snapshot;
use crate::bind::subquery::{Named, on_clause};
use crate::bind::unnest::select::SelectedElements;
use crate::bind::unnest::{self, Unnested};
use crate::bind::using::{self, Using};
use crate::bind::{call, join, written_order};
use crate::budget;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{self, conjuncts};
use crate::rel::inputs::all_inputs;
use crate::rel::{Rel, RelRef, constant, filter_by};

/// What is joined with the relations in front of it.
enum Item<'q> {
    Relation(RelRef),
    AsOf(AsOf),
    Lateral(Lateral<'q>),
    Unnested(Unnested),
    SelectedElements(SelectedElements),
    TableCall(TableCall),
}

impl Binder<'_> {
    /// All tables of FROM, joined; and the conditions that no join has taken.
    pub(super) fn joined(
        &mut self,
        tables: &[TableWithJoins],
        selection: &[&sqlparser::ast::Expr],
        outer: Option<Arc<Scope>>,
        ttls: &[(String, u64)],
    ) -> Result<(Named, Vec<Expr>)> {
        let Some(first) = tables.first() else {
            let mut nothing = Scope::of_relation(None, &[]);
            nothing.outer = outer;
            let conditions = where_conditions(self.context, selection, &nothing)?;
            nothing.outer = None;
            return Ok(((constant::one_row(), nothing), conditions));
        };
        let explained =
            |factor, error| unnest::explained(self.context, factor, outer.as_deref(), error);
        let mut joined = self
            .kept(&first.relation, ttls)
            .map_err(|error| explained(&first.relation, error))?;
        // Names of WHERE are known when all of FROM is, but a comma's join needs its conditions before.
        let mut later: Vec<(&TableFactor, Option<&JoinOperator>)> = Vec::new();
        for (number, table) in tables.iter().enumerate() {
            later.extend((number > 0).then_some((&table.relation, None)));
            let joins = table.joins.iter();
            later.extend(joins.map(|join| (&join.relation, Some(&join.join_operator))));
        }
        refuse_global(tables)?;
        let mut planned = Vec::with_capacity(later.len());
        let mut whole = joined.1.clone();
        let mut joins = Vec::with_capacity(later.len());
        for (factor, operator) in later {
            budget::spend(whole.columns.len())?;
            let (kind, constraint) = join_kind(operator).map_err(|error| error.at(factor))?;
            let (item, scope) = self
                .item((factor, kind), (&joined.0, &whole), ttls)
                .map_err(|error| explained(factor, error))?;
            if !ttls.is_empty() && !matches!(item, Item::Relation(_)) {
                let mut hinted = scope.clone();
                hinted.keep_for(ttls);
                hinted.refuse_ttl().map_err(|error| error.at(factor))?;
            }
            let width = whole.columns.len();
            append(&mut whole, &scope).map_err(|error| error.at(factor))?;
            if let Some(constraint) = constraint {
                using::apply(self.context, kind, constraint, &mut whole, width)
                    .map_err(|error| error.at(factor))?;
            }
            planned.push((item, scope, operator, factor));
            joins.push(written_order::Joined {
                first_column: width,
                has_condition: !matches!(constraint, None | Some(JoinConstraint::None)),
            });
        }
        whole.outer = outer;
        let mut conditions = where_conditions(self.context, selection, &whole)?;
        if !joins.is_empty() {
            conditions = written_order::of_where(conditions, &whole.row(), &joins);
        }
        // WHERE must see the rows that a RIGHT or FULL join pads, so no join in front of one may evaluate it.
        let pads_left = |(kind, _)| matches!(kind, JoinKind::Right | JoinKind::Full);
        let last_padding = planned
            .iter()
            .rposition(|(_, _, operator, _)| join_kind(*operator).is_ok_and(pads_left));
        for (number, (item, scope, operator, factor)) in planned.into_iter().enumerate() {
            budget::spend(whole.columns.len())?;
            let selection = match last_padding.is_some_and(|last| number < last) {
                true => &mut Vec::new(),
                false => &mut conditions,
            };
            let next = match on_clause::on_with_subqueries(operator) {
                Some(on) => {
                    self.join_on_subqueries(joined, (item, scope), (operator, on), selection)
                }
                None => self.join_item(joined, (item, scope), operator, selection),
            };
            joined = next.map_err(|error| error.at(factor))?;
        }
        Ok((joined, conditions))
    }

    /// One join. It removes the conditions that it evaluates from `selection`.
    fn join_item(
        &mut self,
        mut left: Named,
        (item, scope): (Item<'_>, Scope),
        operator: Option<&JoinOperator>,
        selection: &mut Vec<Expr>,
    ) -> Result<Named> {
        match item {
            Item::Relation(rel) => {
                let ttls = [left.1.state_ttl_ms.take(), scope.state_ttl_ms];
                let join = |kind, left, conditions| {
                    join::join(self.context, kind, left, rel, conditions, ttls)
                };
                joined_by(self.context, left, &scope, operator, selection, join)
            }
            Item::AsOf(as_of) => {
                let context = self.context;
                let join = |kind, left, conditions| as_of.join(context, kind, left, conditions);
                joined_by(self.context, left, &scope, operator, selection, join)
            }
            Item::Lateral(lateral) => self.join_lateral(left, lateral, operator),
            Item::Unnested(unnested) => {
                let apply = |left, outer, on| unnest::apply(left, unnested, outer, on);
                expanding_join(self.context, left, &scope, operator, "UNNEST", apply)
            }
            Item::SelectedElements(elements) => {
                let apply = |left, outer, on: Vec<_>| elements.join(self.context, left, outer, &on);
                expanding_join(self.context, left, &scope, operator, "LATERAL", apply)
            }
            Item::TableCall(call) => {
                let apply = |left, outer, on: Vec<_>| {
                    if outer && !on.iter().all(expr::is_true) {
                        let what = "LEFT JOIN LATERAL TABLE(...) with a join condition";
                        return Err(SqlError::unsupported(what).hint("use ON TRUE"));
                    }
                    Ok(filter_by(call.apply(left, outer)?, on))
                };
                expanding_join(self.context, left, &scope, operator, "LATERAL TABLE", apply)
            }
        }
    }

    /// Like [`Self::join_item`], for a condition `on` with subqueries.
    fn join_on_subqueries(
        &mut self,
        left: Named,
        (item, scope): (Item<'_>, Scope),
        (operator, on): (Option<&JoinOperator>, &sqlparser::ast::Expr),
        selection: &mut Vec<Expr>,
    ) -> Result<Named> {
        if join_kind(operator)?.0 == JoinKind::Inner {
            let plain = on_clause::without_subqueries(on);
            let joined = self.join_item(left, (item, scope), Some(&plain), selection)?;
            return self.filter_inner_join(joined, on);
        }
        let (rel, is_fixed) = match &item {
            Item::Relation(rel) => (rel.clone(), false),
            Item::AsOf(as_of) => (as_of.rel.clone(), true),
            Item::Lateral(_)
            | Item::Unnested(_)
            | Item::SelectedElements(_)
            | Item::TableCall(_) => {
                let what = "a subquery in the condition of an outer join with LATERAL or UNNEST";
                return Err(SqlError::unsupported(what).at(on));
            }
        };
        let join = |binder: &mut Self, left, (rel, scope)| {
            let item = if is_fixed { item } else { Item::Relation(rel) };
            binder.join_item(left, (item, scope), operator, selection)
        };
        self.outer_join_with_subqueries((left, (rel, scope)), (on, is_fixed), join)
    }

    /// One more relation of FROM; `front`: those in front of it, which begin with `first`.
    fn item<'q>(
        &mut self,
        (factor, kind): (&'q TableFactor, JoinKind),
        (first, front): (&Rel, &Scope),
        ttls: &[(String, u64)],
    ) -> Result<(Item<'q>, Scope)> {
        if let Some(unnested) = unnest::unnest(self.context, factor, front) {
            let (unnested, scope) = unnested?;
            return Ok((Item::Unnested(unnested), scope));
        }
        if let Some((call, scope)) = table::read(self.context, factor, front)? {
            return Ok((Item::TableCall(call), scope));
        }
        if let TableFactor::Derived {
            lateral: true,
            subquery,
            alias,
            sample: None,
        } = factor
        {
            let query = (subquery.as_ref(), alias.as_ref());
            if let Some((elements, scope)) = unnest::select::read(self.context, query, front)? {
                return Ok((Item::SelectedElements(elements), scope));
            }
            let (lateral, scope) = self
                .lateral(query, kind, front)
                .map_err(|error| error.at(factor))?;
            return Ok((Item::Lateral(lateral), scope));
        }
        if let Some(call) = Snapshot::of(factor) {
            let located = |error: SqlError| error.at(factor);
            let (rel, scope) = self.snapshot(&call, kind).map_err(located)?;
            // In a batch, the table's current rows are its final ones.
            let item = if self.context.options.is_batch() {
                Item::Relation(rel)
            } else {
                Item::AsOf(self.current_rows(rel, &scope).map_err(located)?)
            };
            return Ok((item, scope));
        }
        if let Some((table, time)) = as_of::version(factor) {
            let (as_of, scope) = self.as_of((&table, time), (first, front))?;
            return Ok((Item::AsOf(as_of), scope));
        }
        let (rel, scope) = self.kept(factor, ttls)?;
        Ok((Item::Relation(rel), scope))
    }
}

/// One join. Of the WHERE's conditions an inner join takes those that speak of its columns only.
fn joined_by(
    context: &PlanContext<'_>,
    (left, mut scope): Named,
    right_scope: &Scope,
    operator: Option<&JoinOperator>,
    selection: &mut Vec<Expr>,
    join: impl FnOnce(JoinKind, RelRef, Vec<Expr>) -> Result<RelRef>,
) -> Result<Named> {
    let (kind, constraint) = join_kind(operator)?;
    let width = scope.columns.len();
    append(&mut scope, right_scope)?;
    let mut using = match constraint {
        Some(constraint) => using::apply(context, kind, constraint, &mut scope, width)?,
        None => Using::default(),
    };
    let mut conditions = match constraint {
        Some(JoinConstraint::On(on)) => {
            let on = Analyzer::new(context, &scope, "ON")?.condition(on)?;
            written_order::of_on(conjuncts(&on), &scope.row(), width)
        }
        _ => std::mem::take(&mut using.conditions),
    };
    if kind == JoinKind::Inner {
        let is_mine = |condition: &Expr| {
            all_inputs(condition, |index| index < scope.columns.len())
                && written_order::is_for_join(condition, width)
        };
        let (mine, others) = std::mem::take(selection).into_iter().partition(is_mine);
        conditions.extend::<Vec<Expr>>(mine);
        *selection = others;
    }
    if conditions.iter().any(call::reads_watermark) {
        return Err(SqlError::unsupported(
            "CURRENT_WATERMARK in the condition of a join",
        ));
    }
    let rel = using.complete(context, join(kind, left, conditions)?)?;
    if matches!(kind, JoinKind::Semi | JoinKind::Anti) {
        scope.columns.truncate(rel.columns.len());
    }
    scope.describe(&rel);
    Ok((rel, scope))
}

/// A join with rows that are computed from each row of the relations in front. `apply` is told whether it is an outer join,
/// and gets its conditions.
fn expanding_join(
    context: &PlanContext<'_>,
    (left, mut scope): Named,
    more: &Scope,
    operator: Option<&JoinOperator>,
    what: &str,
    apply: impl FnOnce(RelRef, bool, Vec<Expr>) -> Result<RelRef>,
) -> Result<Named> {
    let (kind, constraint) = join_kind(operator)?;
    append(&mut scope, more)?;
    let conditions = match constraint {
        Some(JoinConstraint::On(on)) => {
            conjuncts(&Analyzer::new(context, &scope, "ON")?.condition(on)?)
        }
        None | Some(JoinConstraint::None) => Vec::new(),
        Some(_) => return Err(SqlError::unsupported(format!("USING with {what}"))),
    };
    let outer = match kind {
        JoinKind::Inner => false,
        JoinKind::Left => true,
        _ => {
            return Err(SqlError::unsupported(format!(
                "RIGHT or FULL JOIN of {what}(...)"
            )));
        }
    };
    let rel = apply(left, outer, conditions)?;
    scope.describe(&rel);
    Ok((rel, scope))
}

fn refuse_global(tables: &[TableWithJoins]) -> Result<()> {
    let joins: Vec<&Join> = tables.iter().flat_map(|table| &table.joins).collect();
    match joins.iter().find(|join| join.global) {
        Some(join) => Err(SqlError::new("GLOBAL JOIN is not part of Flink SQL").at(&join.relation)),
        None => Ok(()),
    }
}

fn where_conditions(
    context: &PlanContext<'_>,
    selection: &[&sqlparser::ast::Expr],
    scope: &Scope,
) -> Result<Vec<Expr>> {
    let mut conditions = Vec::new();
    for condition in selection {
        let condition = Analyzer::new(context, scope, "WHERE")?.condition(condition)?;
        conditions.extend(conjuncts(&condition));
    }
    Ok(conditions)
}

/// Adds the columns of a joined relation.
pub(in crate::bind) fn append(scope: &mut Scope, more: &Scope) -> Result<()> {
    let mut qualifiers = scope.columns.iter().flat_map(|entry| &entry.qualifier);
    if let Some(name) = more.columns.first().and_then(|c| c.qualifier.clone())
        && qualifiers.contains(&name)
    {
        return Err(
            SqlError::new(format!("duplicate table name or alias '{name}' in FROM"))
                .hint("give each table a unique alias"),
        );
    }
    scope.columns.extend(more.columns.iter().cloned());
    Ok(())
}

pub(in crate::bind) fn join_kind(
    operator: Option<&JoinOperator>,
) -> Result<(JoinKind, Option<&JoinConstraint>)> {
    let (kind, constraint) = match operator {
        None => (JoinKind::Inner, None),
        Some(JoinOperator::Join(on) | JoinOperator::Inner(on)) => (JoinKind::Inner, Some(on)),
        Some(JoinOperator::CrossJoin(on)) => (JoinKind::Inner, Some(on)),
        Some(JoinOperator::Left(on) | JoinOperator::LeftOuter(on)) => (JoinKind::Left, Some(on)),
        Some(JoinOperator::Right(on) | JoinOperator::RightOuter(on)) => (JoinKind::Right, Some(on)),
        Some(JoinOperator::FullOuter(on)) => (JoinKind::Full, Some(on)),
        Some(_) => return Err(SqlError::unsupported("this join type")),
    };
    let is_cross = matches!(operator, Some(JoinOperator::CrossJoin(_)));
    if !is_cross && matches!(constraint, Some(JoinConstraint::None)) {
        return Err(
            SqlError::new("JOIN requires a condition").hint("add an ON clause, or use CROSS JOIN")
        );
    }
    Ok((kind, constraint))
}
