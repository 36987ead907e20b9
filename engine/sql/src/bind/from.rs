//! FROM: tables, views, subqueries, windowing functions, and how several of them are joined.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion_expr::Expr;
use sqlparser::ast::{
    Ident, Join, JoinConstraint, JoinOperator, ObjectName, TableAlias, TableFactor, TableWithJoins,
};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1::{JoinKind, WindowKind};

use super::as_of::{self, AsOf};
use super::changelog_conversion::Conversion;
use super::expr::Analyzer;
use super::functions::is_built_in_function;
use super::lateral::Lateral;
use super::match_recognize::{self, Clauses};
use super::python::names::visible_names;
use super::python::table::{self, TableCall};
use super::query::{Binder, rename};
use super::scope::Scope;
use super::subquery::{self, Named, on_clause};
use super::tvf::{TvfInput, WindowTvf, window_tvf};
use super::unnest::{self, Unnested};
use super::using::{self, Using};
use super::{call, join, signature, values};
use crate::budget;
use crate::catalog::Relation;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::hints;
use crate::rel::expr::{self, conjuncts};
use crate::rel::inputs::{self, collect_inputs, input_ref, replace_inputs};
use crate::rel::{
    Column, Rel, RelOp, RelRef, TimeAttribute, Window, WindowColumns, constant, filter_by,
};
use crate::statement::relation_name;

/// What is joined with the relations in front of it.
enum Item<'q> {
    Relation(RelRef),
    AsOf(AsOf),
    Lateral(Lateral<'q>),
    Unnested(Unnested),
    TableCall(TableCall),
}

impl Binder<'_> {
    /// All of FROM with the WHERE on it.
    pub(super) fn from(
        &mut self,
        tables: &[TableWithJoins],
        selection: Option<&sqlparser::ast::Expr>,
    ) -> Result<Named> {
        let outer = self.outer.take().map(Arc::new);
        let ttls = std::mem::take(&mut self.state_ttl_ms);
        let (with_subqueries, plain): (Vec<_>, Vec<_>) = selection
            .into_iter()
            .flat_map(subquery::conjuncts)
            .partition(|condition| subquery::has_subquery(condition));
        let (mut named, conditions) = self.joined(tables, &plain, outer, &ttls)?;
        check_names("STATE_TTL", &ttls, &named.1)?;
        // Conditions that speak of the query around are the subquery's to join by.
        let width = named.1.columns.len();
        let (mine, mut correlated): (Vec<_>, Vec<_>) = conditions
            .into_iter()
            .partition(|condition| reads_below(condition, width));
        named.0 = filter_by(named.0, mine);
        for condition in with_subqueries {
            named = self.filter_with_subqueries(named, condition)?;
        }
        let more = named.1.columns.len() - width;
        for condition in &mut correlated {
            *condition = replace_inputs(condition, |index| match index < width {
                true => input_ref(index),
                false => input_ref(index + more),
            });
        }
        self.correlated = correlated;
        Ok(named)
    }

    /// All tables of FROM, joined; and the conditions that no join has taken.
    fn joined(
        &mut self,
        tables: &[TableWithJoins],
        selection: &[&sqlparser::ast::Expr],
        outer: Option<Arc<Scope>>,
        ttls: &[(String, u64)],
    ) -> Result<(Named, Vec<Expr>)> {
        let Some((first, others)) = tables.split_first() else {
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
        later.extend(
            first
                .joins
                .iter()
                .map(|join| (&join.relation, Some(&join.join_operator))),
        );
        for other in others {
            later.push((&other.relation, None));
            let joins = other.joins.iter();
            later.extend(joins.map(|join| (&join.relation, Some(&join.join_operator))));
        }
        refuse_global(tables)?;
        let mut planned = Vec::with_capacity(later.len());
        let mut whole = joined.1.clone();
        for (factor, operator) in later {
            budget::spend(whole.columns.len())?;
            let (kind, constraint) = join_kind(operator).map_err(|error| error.at(factor))?;
            let (item, scope) = self
                .item((factor, kind), &whole, ttls)
                .map_err(|error| explained(factor, error))?;
            let width = whole.columns.len();
            append(&mut whole, &scope).map_err(|error| error.at(factor))?;
            if let Some(constraint) = constraint {
                using::apply(self.context, kind, constraint, &mut whole, width)
                    .map_err(|error| error.at(factor))?;
            }
            planned.push((item, scope, operator, factor));
        }
        whole.outer = outer;
        let mut conditions = where_conditions(self.context, selection, &whole)?;
        // WHERE must see the rows that a RIGHT or FULL join pads, so no join in front of one may evaluate it.
        let pads_left = |operator| {
            matches!(
                join_kind(operator),
                Ok((JoinKind::Right | JoinKind::Full, _))
            )
        };
        let last_padding = planned
            .iter()
            .rposition(|(_, _, operator, _)| pads_left(*operator));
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
                let join = |kind, left, conditions| as_of.join(kind, left, conditions);
                joined_by(self.context, left, &scope, operator, selection, join)
            }
            Item::Lateral(lateral) => self.join_lateral(left, lateral, operator),
            Item::Unnested(unnested) => {
                let apply = |left, outer| unnest::apply(left, unnested, outer);
                expanding_join(self.context, left, &scope, operator, "UNNEST", apply)
            }
            Item::TableCall(call) => {
                let apply = |left, outer| call.apply(left, outer);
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
        match item {
            Item::Relation(rel) => {
                let ttls = [left.1.state_ttl_ms, scope.state_ttl_ms];
                let inputs = (left, (rel, scope));
                self.outer_join_with_subqueries(inputs, (on, false), |left, (rel, scope)| {
                    let join = |kind, left, conditions| {
                        join::join(self.context, kind, left, rel, conditions, ttls)
                    };
                    joined_by(self.context, left, &scope, operator, selection, join)
                })
            }
            Item::AsOf(as_of) => {
                let inputs = (left, (as_of.rel.clone(), scope));
                self.outer_join_with_subqueries(inputs, (on, true), |left, (_, scope)| {
                    let join = |kind, left, conditions| as_of.join(kind, left, conditions);
                    joined_by(self.context, left, &scope, operator, selection, join)
                })
            }
            Item::Lateral(_) | Item::Unnested(_) | Item::TableCall(_) => {
                Err(SqlError::unsupported(
                    "a subquery in the condition of an outer join with LATERAL or UNNEST",
                )
                .at(on))
            }
        }
    }

    /// One more relation of FROM; `front`: those in front of it.
    fn item<'q>(
        &mut self,
        (factor, kind): (&'q TableFactor, JoinKind),
        front: &Scope,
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
            let (lateral, scope) = self
                .lateral((subquery, alias.as_ref()), kind, front)
                .map_err(|error| error.at(factor))?;
            return Ok((Item::Lateral(lateral), scope));
        }
        if let Some((table, time)) = as_of::version(factor) {
            let (as_of, scope) = self.as_of((&table, time), front)?;
            return Ok((Item::AsOf(as_of), scope));
        }
        let (rel, scope) = self.kept(factor, ttls)?;
        Ok((Item::Relation(rel), scope))
    }

    /// A relation with what the hint STATE_TTL says of it, or of those that are joined in its parentheses.
    fn kept(&mut self, factor: &TableFactor, ttls: &[(String, u64)]) -> Result<Named> {
        if let TableFactor::NestedJoin {
            table_with_joins,
            alias: None,
        } = factor
        {
            let tables = std::slice::from_ref(table_with_joins.as_ref());
            return Ok(self.joined(tables, &[], None, ttls)?.0);
        }
        let (rel, mut scope) = self.relation(factor)?;
        scope.keep_for(ttls);
        Ok((rel, scope))
    }

    pub(super) fn relation(&mut self, factor: &TableFactor) -> Result<Named> {
        if let Some(elements) = unnest::alone(self.context, factor) {
            return elements;
        }
        if let Some(rows) = table::alone(self.context, factor)? {
            return Ok(rows);
        }
        if let Some(tvf) = window_tvf(factor) {
            return self.window_function(&tvf?).map_err(|e| e.at(factor));
        }
        if let Some(conversion) = Conversion::of(factor) {
            return self
                .conversion(conversion?, factor)
                .map_err(|e| e.at(factor));
        }
        if let Some((table, clauses, alias)) = Clauses::of(factor) {
            let (input, scope) = match match_recognize::query_of(table) {
                Some(query) => aliased(self.query(query)?, None, None)?,
                None => self.relation(table)?,
            };
            let matches = match_recognize::plan(self.context, &clauses, input, &scope);
            return aliased(matches.map_err(|e| e.at(factor))?, None, alias);
        }
        match factor {
            TableFactor::Table {
                name,
                alias,
                args: None,
                version: None,
                sample: None,
                with_hints,
                ..
            } => {
                let rel = match hints::table_options(with_hints) {
                    options if options.is_empty() => self.named(name)?,
                    options => self.with_options(name, &options)?,
                };
                let own = relation_name(name)?.value.clone();
                aliased(rel, Some(&own), alias.as_ref())
            }
            TableFactor::Derived {
                lateral: false,
                subquery,
                alias,
                sample: None,
            } => {
                let rel = values::named_like(self.query(subquery)?, subquery, alias.as_ref())?;
                aliased(rel, None, alias.as_ref())
            }
            TableFactor::NestedJoin { alias: None, .. } => self.kept(factor, &[]),
            other => Err(refused(self.context, other).at(other)),
        }
    }

    /// A table with the options of its hint.
    fn with_options(&self, name: &ObjectName, options: &[(String, String)]) -> Result<RelRef> {
        match self.catalog.resolve(name)? {
            Relation::Table(table) => self.read(&table.with_options(options), name),
            Relation::View(view) => Err(SqlError::new(format!(
                "the OPTIONS hint applies only to tables, but '{}' is a view",
                view.name
            ))
            .at(name)),
        }
    }

    /// A common table expression, table or view.
    fn named(&mut self, name: &ObjectName) -> Result<RelRef> {
        if let [part] = name.0.as_slice()
            && let Some(rel) = part.as_ident().and_then(|ident| self.cte(&ident.value))
        {
            return Ok(rel.clone());
        }
        match self.catalog.resolve(name)? {
            Relation::Table(table) => self.read(table, name),
            Relation::View(view) => {
                let in_view = |mut error: SqlError| {
                    error.message = format!("view '{}': {}", view.name, error.message);
                    error.position = None;
                    error.at(name)
                };
                let rel = self.view(view).map_err(in_view)?;
                let names: Vec<_> = view.columns.iter().map(Ident::new).collect();
                rename(rel, &names).map_err(in_view)
            }
        }
    }

    fn conversion(&mut self, conversion: Conversion, factor: &TableFactor) -> Result<Named> {
        let input = match &conversion.input {
            TvfInput::Table(table) => self.named(table)?,
            TvfInput::Query(query) => self.query(query)?,
        };
        let alias = signature::call(factor).and_then(|(_, _, alias)| alias);
        aliased(conversion.plan(input)?, None, alias)
    }

    fn window_function(&mut self, tvf: &WindowTvf) -> Result<Named> {
        let name = match tvf.kind {
            WindowKind::Tumble => "TUMBLE",
            WindowKind::Hop => "HOP",
            WindowKind::Cumulate => "CUMULATE",
            WindowKind::Session => "SESSION",
            WindowKind::Unspecified => return Err(SqlError::unsupported("this window type")),
        };
        let (input, own) = match &tvf.input {
            TvfInput::Table(table) => (
                self.named(table)?,
                Some(relation_name(table)?.value.clone()),
            ),
            TvfInput::Query(query) => (self.query(query)?, None),
        };
        let scope = Scope::of_relation(own.as_deref(), &input.columns);
        let (time_column, _) = scope.resolve(std::slice::from_ref(&tvf.time_column))?;
        let processing_time = check_time_column(name, &input, time_column)
            .map_err(|error| error.at_location(tvf.time_column.span.start))?;
        let mut partition = Vec::with_capacity(tvf.partition_by.len());
        for expr in &tvf.partition_by {
            let (column, _) = Analyzer::new(self.context, &scope, "PARTITION BY")?.typed(expr)?;
            partition.push(inputs::as_input_ref(&column).ok_or_else(|| {
                SqlError::new(format!("PARTITION BY of {name} accepts only column names")).at(expr)
            })?);
        }
        let rel = assign(
            input,
            Window {
                kind: tvf.kind,
                size_ms: tvf.size_ms,
                slide_ms: tvf.slide_ms,
                offset_ms: tvf.offset_ms,
                time_column,
                processing_time,
                partition,
            },
        );
        aliased(rel, own.as_deref(), tvf.alias.as_ref())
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
            conjuncts(&Analyzer::new(context, &scope, "ON")?.condition(on)?)
        }
        _ => std::mem::take(&mut using.conditions),
    };
    if kind == JoinKind::Inner {
        let width = scope.columns.len();
        let (mine, others) = std::mem::take(selection)
            .into_iter()
            .partition(|condition| reads_below(condition, width));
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
    for (entry, column) in scope.columns.iter_mut().zip(&rel.columns) {
        entry.column = column.clone();
    }
    Ok((rel, scope))
}

/// A join with rows that are computed from each row of the relations in front. `apply` is told whether it is an outer join.
fn expanding_join(
    context: &PlanContext<'_>,
    (left, mut scope): Named,
    more: &Scope,
    operator: Option<&JoinOperator>,
    what: &str,
    apply: impl FnOnce(RelRef, bool) -> Result<RelRef>,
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
        JoinKind::Left if conditions.iter().all(expr::is_true) => true,
        JoinKind::Left => {
            return Err(SqlError::unsupported(format!(
                "LEFT JOIN {what}(...) with a join condition"
            ))
            .hint("use ON TRUE"));
        }
        _ => {
            return Err(SqlError::unsupported(format!(
                "RIGHT or FULL JOIN of {what}(...)"
            )));
        }
    };
    let rel = apply(left, outer)?;
    for (entry, column) in scope.columns.iter_mut().zip(&rel.columns) {
        entry.column = column.clone();
    }
    Ok((filter_by(rel, conditions), scope))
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
        conditions.extend(conjuncts(
            &Analyzer::new(context, scope, "WHERE")?.condition(condition)?,
        ));
    }
    Ok(conditions)
}

fn reads_below(expr: &Expr, width: usize) -> bool {
    let mut used = std::collections::BTreeSet::new();
    collect_inputs(expr, &mut used);
    used.last().is_none_or(|last| *last < width)
}

/// Adds the columns of a joined relation.
pub(super) fn append(scope: &mut Scope, more: &Scope) -> Result<()> {
    let first = |scope: &Scope| scope.columns.first().and_then(|c| c.qualifier.clone());
    if let Some(name) = first(more)
        && scope
            .columns
            .iter()
            .any(|c| c.qualifier.as_ref() == Some(&name))
    {
        return Err(
            SqlError::new(format!("duplicate table name or alias '{name}' in FROM"))
                .hint("give each table a unique alias"),
        );
    }
    scope.columns.extend(more.columns.iter().cloned());
    Ok(())
}

/// A hint speaks of tables that there are.
fn check_names(hint: &str, named: &[(String, u64)], scope: &Scope) -> Result<()> {
    let known: BTreeSet<&str> = scope
        .columns
        .iter()
        .filter_map(|column| column.qualifier.as_deref())
        .collect();
    match named
        .iter()
        .find(|(name, _)| !known.contains(name.as_str()))
    {
        None => Ok(()),
        Some((name, _)) => Err(SqlError::new(format!(
            "the {hint} hint references '{name}', which is not a table or alias in the FROM clause"
        ))
        .did_you_mean(name, known)),
    }
}

pub(super) fn join_kind(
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

fn refused(context: &PlanContext<'_>, factor: &TableFactor) -> SqlError {
    let what = match factor {
        TableFactor::Function { name, .. } => {
            let function = table::lateral_function(factor);
            return unknown_lateral(context, function.map_or(name, |function| &function.name));
        }
        TableFactor::Table {
            version: Some(_), ..
        } => "FOR SYSTEM_TIME AS OF outside the right side of a join",
        TableFactor::Table {
            sample: Some(_), ..
        }
        | TableFactor::Derived {
            sample: Some(_), ..
        } => "TABLESAMPLE",
        TableFactor::Derived { lateral: true, .. } => "LATERAL",
        TableFactor::NestedJoin { .. } => "an alias on a parenthesized join",
        TableFactor::Pivot { .. } => "PIVOT",
        TableFactor::Unpivot { .. } => "UNPIVOT",
        TableFactor::TableFunction { .. } | TableFactor::Table { args: Some(_), .. } => {
            "a table function other than TUMBLE, HOP, CUMULATE and SESSION"
        }
        _ => "this kind of table reference",
    };
    let error = SqlError::unsupported(what);
    match signature::call(factor) {
        Some((name, ..)) => {
            error.did_you_mean(&name.value, ["TUMBLE", "HOP", "CUMULATE", "SESSION"])
        }
        None => error,
    }
}

fn unknown_lateral(context: &PlanContext<'_>, name: &ObjectName) -> SqlError {
    let text = name.to_string();
    if is_built_in_function(&text) {
        return SqlError::unsupported(format!("LATERAL TABLE({text}(...))")).at(name);
    }
    let known = visible_names(context);
    SqlError::unknown_name(format!("unknown table function '{text}'"))
        .did_you_mean(&text, known.iter().map(String::as_str))
        .hint("define it with CREATE FUNCTION, or expand a collection with CROSS JOIN UNNEST(...)")
        .at(name)
}

/// Under its alias, or its own name.
fn aliased(rel: RelRef, own: Option<&str>, alias: Option<&TableAlias>) -> Result<Named> {
    let Some(alias) = alias else {
        let scope = Scope::of_relation(own, &rel.columns);
        return Ok((rel, scope));
    };
    let names: Vec<_> = alias
        .columns
        .iter()
        .map(|column| column.name.clone())
        .collect();
    let rel = rename(rel, &names)?;
    let scope = Scope::of_relation(Some(&alias.name.value), &rel.columns);
    Ok((rel, scope))
}

/// Whether the column is processing time.
///
/// # Errors
/// If it is no time attribute, or a row that is taken back would not be found in its window.
pub(super) fn check_time_column(function: &str, input: &Rel, index: usize) -> Result<bool> {
    let column = &input.columns[index];
    match column.time {
        Some(TimeAttribute::Proctime) if input.updating => Err(SqlError::unsupported(format!(
            "{function} on processing time over an updating input"
        ))),
        Some(time) => Ok(time == TimeAttribute::Proctime),
        None => Err(SqlError::new(format!(
            "{function} requires a time attribute, but '{}' is a {} without a watermark",
            column.name, column.field.logical_type
        ))
        .hint(match join::takes_time(input, index) {
            true => {
                "a regular join drops time attributes: use an interval join or a window join, or look up \
                 the other table with FOR SYSTEM_TIME AS OF"
            }
            false => "declare a WATERMARK for the column in CREATE TABLE, and select the column unchanged",
        })),
    }
}

/// Each row with the window it belongs to, once for each window.
pub(super) fn assign(input: RelRef, window: Window) -> RelRef {
    let width = input.columns.len();
    let time_type = input.columns[window.time_column].field.logical_type.clone();
    let time = input.columns[window.time_column].time;
    let local = matches!(time_type, LogicalType::TimestampLtz(_));
    let by_clock = window.processing_time;
    let row_time = Some(window.time_column).filter(|_| !by_clock);
    let mut columns = input.columns.clone();
    // Behind a window its time attribute is window_time.
    columns[window.time_column].time = None;
    for (name, logical_type, time) in [
        ("window_start", LogicalType::Timestamp(3), None),
        ("window_end", LogicalType::Timestamp(3), None),
        ("window_time", time_type, time),
    ] {
        columns.push(Column {
            name: name.to_owned(),
            field: LogicalField {
                logical_type,
                nullable: false,
            },
            time,
        });
    }
    Arc::new(Rel {
        updating: input.updating,
        op: RelOp::WindowAssign { input, window },
        columns,
        window: Some(WindowColumns {
            start: Some(width),
            end: Some(width + 1),
            time: Some(width + 2),
            row_time,
            local,
            by_clock,
        }),
    })
}
