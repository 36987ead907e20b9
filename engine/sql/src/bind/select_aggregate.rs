//! SELECT with GROUP BY or aggregates: a projection that computes keys and arguments, the aggregate, a projection for the SELECT list.

use std::sync::Arc;

use datafusion_expr::Expr;
use itertools::Itertools;
use sqlparser::ast;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::{KNOWN_AS, case};
use weir_expr::functions::attempt::or_null;
use weir_expr::tree;

use super::call::gives_proctime;
use super::expr::{AggregateCall, Analyzer, check_condition, coerce, index_of};
use super::grouping_sets::{self, Grouping};
use super::over::Overs;
use super::python::{self, aggregate};
use super::query;
use super::scope::Scope;
use super::select_list::SelectExpr;
use crate::budget;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{column, conjunction, conjuncts, literal_expr, scalar, type_of};
use crate::rel::failure::can_fail;
use crate::rel::inputs::{as_input_ref, input_ref};
use crate::rel::python::aggregates_no_rows;
use crate::rel::{
    Aggregate, Column, GroupAggregate, Projection, Rel, RelOp, RelRef, TimeAttribute,
    WindowAggregate, WindowColumns, WindowProperty, WindowSource, expr_schema, text,
};

/// The SELECT as an aggregate; `None` if it is none.
pub(super) fn plan(
    context: &PlanContext<'_>,
    parts: &Parts,
    select: &ast::Select,
) -> Result<Option<RelRef>> {
    let (input, scope, items) = (&parts.input, &parts.scope, &parts.items);
    let (group_by, having) = (&parts.group_by, parts.having.as_ref());
    let grouping = Grouping::of(group_by)?;
    let key = |expr| group_key(context, scope, expr);
    let keys = grouping.keys.iter().map(key).collect::<Result<_>>()?;
    let mut calls = Vec::new();
    let mut overs = Overs::new(&select.named_window);
    let mut analyzer = Analyzer::new(context, scope, "SELECT")?;
    (analyzer.aggregates, analyzer.has_updates) = (Some(&mut calls), input.updating);
    analyzer.overs = Some(&mut overs);
    let raw_items = analyzer.raw_items(items)?;
    analyzer.clause = "HAVING";
    let windows = analyzer.overs.take();
    let raw_having = having.map(|having| analyzer.raw(having)).transpose()?;
    (analyzer.clause, analyzer.overs) = ("QUALIFY", windows);
    let qualify = query::qualify(select, items);
    let raw_qualify = qualify
        .as_ref()
        .map(|expr| analyzer.raw(expr))
        .transpose()?;
    if group_by.is_empty() && calls.is_empty() {
        return Ok(None);
    }
    let sets = grouping.sets.as_deref();
    let (grouped, keys) = group_sets(context, input, scope, keys, &calls, sets)?;
    let finish = Finish {
        context,
        scope,
        keys: &keys,
        grouped: &grouped,
    };
    let having = match (raw_having, having) {
        (Some(raw), Some(written)) => {
            let (expr, field) = finish.typed(raw).map_err(|error| error.at(written))?;
            check_condition("HAVING", &field).map_err(|error| error.at(written))?;
            Some(expr)
        }
        _ => None,
    };
    // Calls with OVER see the groups that HAVING has left.
    let (rel, having) = match having {
        Some(having) if !overs.is_empty() => (Rel::filter(grouped.rel.clone(), having), None),
        having => (grouped.rel.clone(), having),
    };
    let (rel, places) = overs.append(rel, &|raw| finish.typed(raw.clone()))?;
    let schema = expr_schema(&rel.columns)?;
    let typed = |raw: Expr| {
        let moved = Overs::replace(finish.move_behind(raw)?, &places);
        coerce(context, moved, &schema)
    };
    let filter = match (raw_qualify, &qualify) {
        (Some(raw), Some(written)) => {
            let (expr, field) = typed(raw).map_err(|error| error.at(written))?;
            query::check_qualify(&overs, written, &field)?;
            Some(expr)
        }
        _ => having,
    };
    let mut projection = Projection::default();
    for (item, raw) in items.iter().zip(raw_items) {
        let (expr, field) = typed(raw).map_err(|error| match item.written() {
            Some(written) => error.at(written),
            None => error,
        })?;
        let mut out = column(&item.name, field);
        out.time = match as_input_ref(&expr) {
            Some(index) => rel.columns[index].time,
            None => gives_proctime(&expr).then_some(TimeAttribute::Proctime),
        };
        projection.push(expr, out);
    }
    Ok(Some(Rel::calc(
        rel,
        filter,
        projection.exprs,
        projection.columns,
    )))
}

/// A GROUP BY expression.
struct Key {
    raw: Expr,
    typed: Expr,
    column: Column,
}

/// The clauses of a SELECT after FROM and WHERE are planned.
pub(super) struct Parts {
    pub input: RelRef,
    pub scope: Scope,
    pub items: Vec<SelectExpr>,
    pub group_by: Vec<ast::Expr>,
    pub having: Option<ast::Expr>,
}

fn group_key(context: &PlanContext<'_>, scope: &Scope, expr: &ast::Expr) -> Result<Key> {
    if matches!(expr, ast::Expr::Tuple(_)) {
        return Err(SqlError::unsupported("a tuple in GROUP BY").at(expr));
    }
    let mut analyzer = Analyzer::new(context, scope, "GROUP BY")?;
    let raw = analyzer.raw(expr)?;
    let (typed, field) = analyzer.typed(expr)?;
    if matches!(
        field.logical_type,
        LogicalType::Map(..) | LogicalType::Multiset(_)
    ) {
        return Err(SqlError::new(format!(
            "cannot GROUP BY a value of type {}",
            field.logical_type
        ))
        .at(expr));
    }
    let column = named(&typed, scope, field);
    Ok(Key { raw, typed, column })
}

/// An aggregate, and where its keys and calls are among its columns.
struct Grouped {
    rel: RelRef,
    key_positions: Vec<usize>,
    /// The value of each call.
    results: Vec<Expr>,
}

/// The aggregate over all grouping sets, with the calls of GROUPING behind it.
fn group_sets(
    context: &PlanContext<'_>,
    input: &RelRef,
    scope: &Scope,
    mut keys: Vec<Key>,
    calls: &[AggregateCall],
    sets: Option<&[Vec<usize>]>,
) -> Result<(Grouped, Vec<Key>)> {
    let originals: Vec<Expr> = keys.iter().map(|key| key.typed.clone()).collect();
    let expanded = match sets {
        Some(sets) => {
            let typed: Vec<_> = keys.iter().map(|key| (&key.typed, &key.column)).collect();
            Some(grouping_sets::expand(context, input, &typed, sets)?)
        }
        None => None,
    };
    let input = expanded.as_ref().map_or(input, |expanded| &expanded.rel);
    if let Some(expanded) = &expanded {
        for (key, place) in keys.iter_mut().zip(&expanded.keys) {
            if let Some(place) = place {
                key.typed = input_ref(*place);
                key.column = input.columns[*place].clone();
            }
        }
        keys.push(Key {
            // No expression of a query is this.
            raw: input_ref(usize::MAX),
            typed: input_ref(expanded.set),
            column: input.columns[expanded.set].clone(),
        });
    }
    let is_grouping = |call: &&AggregateCall| matches!(call.function, "GROUPING" | "GROUP_ID");
    let counted: Vec<AggregateCall> = calls.iter().filter(|c| !is_grouping(c)).cloned().collect();
    let empty_sets = grouping_sets::empty_sets(sets);
    let mut grouped = group(context, input, scope, &keys, &counted, empty_sets)?;
    if counted.len() == calls.len() {
        return Ok((grouped, keys));
    }
    let set = input_ref(grouped.key_positions.last().copied().unwrap_or_default());
    let mut projection = Projection::of(&grouped.rel);
    let mut counted = grouped.results.into_iter();
    let mut results = Vec::with_capacity(calls.len());
    for call in calls {
        if !is_grouping(&call) {
            results.push(counted.next().unwrap_or_default());
            continue;
        }
        let mut arguments = Vec::with_capacity(call.arguments.len());
        for argument in &call.arguments {
            let place = originals.iter().position(|key| key == argument);
            arguments.push(place.ok_or_else(|| {
                SqlError::new("the arguments of GROUPING must be GROUP BY expressions")
            })?);
        }
        let field = LogicalField::not_null(LogicalType::BigInt);
        let value = match call.function {
            "GROUP_ID" => grouping_sets::group_id(sets, &set),
            _ => grouping_sets::grouping(&arguments, sets, &set),
        };
        results.push(input_ref(projection.push(value, column("GROUPING", field))));
    }
    grouped.results = results;
    grouped.rel = projection.over(grouped.rel);
    Ok((grouped, keys))
}

fn group(
    context: &PlanContext<'_>,
    input: &RelRef,
    scope: &Scope,
    keys: &[Key],
    calls: &[AggregateCall],
    mut empty_sets: Vec<i32>,
) -> Result<Grouped> {
    let properties = window_properties(input, keys);
    let key_of = |wanted| {
        let place = properties.iter().position(|own| *own == Some(wanted));
        place.map(|place| &keys[place])
    };
    let bounds = key_of(WindowProperty::Start).zip(key_of(WindowProperty::End));
    let windowed = bounds.is_some();
    let mut before = Projection::default();
    let mut key_columns = Vec::new();
    let mut key_positions = Vec::with_capacity(keys.len());
    for (key, property) in keys.iter().zip(&properties) {
        if windowed && property.is_some() {
            // Its place among the properties is found when they are there.
            key_positions.push(usize::MAX);
            continue;
        }
        let at = before.add(key.typed.clone(), key.column.clone());
        key_positions.push(index_of(&mut key_columns, at));
    }
    // A relation needs a column, even for GROUP BY () without an aggregate.
    let count = [AggregateCall::new("COUNT", Vec::new(), false, None)];
    let calls = if keys.is_empty() && calls.is_empty() {
        &count
    } else {
        calls
    };
    let calls = &aggregate::resolve(context, calls, scope, windowed)?;
    let aggregates = aggregates(scope, calls, &mut before)?;
    if !aggregates_no_rows(&aggregates) {
        empty_sets.clear();
    }
    let has_total = key_columns.is_empty() || !empty_sets.is_empty();
    let mut out = Vec::from_iter(
        key_columns
            .iter()
            .map(|at| before.columns[*at].without_time()),
    );
    for (call, aggregate) in calls.iter().zip(&aggregates) {
        let may_be_empty = call.filter.is_some() || (has_total && call.function != "COUNT");
        let field = call.result_type(may_be_empty)?;
        out.push(column(&text::aggregate(aggregate, &before.columns), field));
    }
    let results = calls
        .iter()
        .zip(key_columns.len()..)
        .map(|(call, place)| aggregate::result(call, input_ref(place)))
        .collect();
    let rel = if let Some((start, end)) = bounds {
        let [start, end] =
            [start, end].map(|key| before.add(key.typed.clone(), key.column.clone()));
        let (properties, columns) = property_columns(input, &key_of, &mut out);
        let aggregate = WindowAggregate {
            input: before.over(input.clone()),
            window: WindowSource::Attached { start, end },
            keys: key_columns,
            aggregates,
            properties,
        };
        Rel::new(RelOp::WindowAggregate(aggregate), out, Some(columns))
    } else {
        // Rows without columns cannot be counted.
        if before.exprs.is_empty() {
            let field = LogicalField::not_null(LogicalType::Boolean);
            before.push(literal_expr(true.into()), column("$row", field));
        }
        let group = GroupAggregate {
            input: before.over(input.clone()),
            keys: key_columns,
            aggregates,
            state_ttl_ms: scope.state_ttl_ms,
            empty_sets,
        };
        Rel::new(RelOp::GroupAggregate(group), out, None)
    };
    for (position, property) in key_positions.iter_mut().zip(&properties) {
        if let (true, Some(property)) = (*position == usize::MAX, property) {
            let name = property.name();
            let at = rel.columns.iter().rposition(|column| column.name == name);
            *position = at.unwrap_or_default();
        }
    }
    Ok(Grouped {
        rel,
        key_positions,
        results,
    })
}

/// The rows that need an argument which can fail, if all calls that share it have a FILTER.
fn needing(argument: &Expr, calls: &[AggregateCall], row: &[Column]) -> Option<Expr> {
    // The aggregate evaluates the filter again, and must get the same answer.
    let stable = |filter: &Expr| {
        let conditions = conjuncts(filter).into_iter();
        conjunction(conditions.filter(|condition| !condition.is_volatile()))
    };
    if !can_fail(argument, row) {
        return None;
    }
    budget::charge_search(calls.len());
    let readers = calls
        .iter()
        .filter(|call| call.arguments.contains(argument));
    let filters = readers.map(|call| stable(call.filter.as_ref()?));
    let filters: Vec<Expr> = filters.collect::<Option<_>>()?;
    filters.into_iter().unique().reduce(Expr::or)
}

/// A FILTER as a column. As a value, AND goes on after NULL, which already excludes the row.
fn filter_column(filter: &Expr, row: &[Column]) -> Expr {
    let has_parts = matches!(filter, Expr::BinaryExpr(parts) if parts.op.is_logic_operator());
    if has_parts && !filter.is_volatile() && can_fail(filter, row) {
        or_null(filter.clone(), Some(filter.clone()))
    } else {
        filter.clone()
    }
}

/// The calls over columns that `before` computes.
fn aggregates(
    scope: &Scope,
    calls: &[AggregateCall],
    before: &mut Projection,
) -> Result<Vec<Aggregate>> {
    let row = scope.row();
    let schema = expr_schema(&row)?;
    let mut aggregates = Vec::with_capacity(calls.len());
    for call in calls {
        let arguments = call.arguments.iter().zip(&call.argument_types);
        let arguments = arguments
            .map(|(expr, field)| {
                let (expr, field) = python::guarded(expr, field, call.filter.as_ref());
                let guard = (call.filter.as_ref()).and_then(|_| needing(&expr, calls, &row));
                let (expr, field) = match guard {
                    Some(guard) => {
                        let guarded = case(vec![(guard, expr.clone())], None);
                        let field = LogicalField::nullable(field.logical_type);
                        (scalar(KNOWN_AS, vec![expr, guarded])?, field)
                    }
                    None => (expr, field),
                };
                Ok(before.add(expr.clone(), named(&expr, scope, field)))
            })
            .collect::<Result<_>>()?;
        let filter = match &call.filter {
            Some(filter) => {
                let value = filter_column(filter, &row);
                let field = type_of(&value, &schema)?;
                Some(before.add(value, column(&text::expr(filter, &row), field)))
            }
            None => None,
        };
        aggregates.push(Aggregate {
            function: call.function.to_owned(),
            arguments,
            distinct: call.distinct,
            filter,
            python: call
                .python
                .as_ref()
                .map(|callee| Arc::clone(&callee.function)),
        });
    }
    Ok(aggregates)
}

/// Which of the keys are columns of the input's window.
fn window_properties(input: &Rel, keys: &[Key]) -> Vec<Option<WindowProperty>> {
    // An aggregate can close windows of processing time that it fills itself; what comes out of another one is grouped like any rows.
    let known = |window: &WindowColumns| !window.by_clock || assigns_windows(input);
    let Some(window) = input.window.filter(known) else {
        return vec![None; keys.len()];
    };
    let property = |key: &Key| {
        let index = as_input_ref(&key.typed)?;
        [
            (window.start, WindowProperty::Start),
            (window.end, WindowProperty::End),
            (window.time, WindowProperty::Time),
        ]
        .into_iter()
        .find_map(|(column, property)| (column == Some(index)).then_some(property))
    };
    keys.iter().map(property).collect()
}

fn assigns_windows(rel: &Rel) -> bool {
    match &rel.op {
        RelOp::WindowAssign { .. } => true,
        RelOp::Calc(input, ..) => assigns_windows(input),
        _ => false,
    }
}

/// Appends the window's properties that are keys to the columns of a window aggregation.
fn property_columns<'k>(
    input: &Rel,
    key_of: &dyn Fn(WindowProperty) -> Option<&'k Key>,
    out: &mut Vec<Column>,
) -> (Vec<WindowProperty>, WindowColumns) {
    let by_clock = input.window.is_some_and(|window| window.by_clock);
    let time = match by_clock {
        true => TimeAttribute::Proctime,
        false => TimeAttribute::Rowtime,
    };
    let mut asked = Vec::new();
    let mut place = |property: WindowProperty| {
        let mut column = key_of(property)?.column.clone();
        column.name = property.name().to_owned();
        column.field.nullable = false;
        column.time = (property == WindowProperty::Time).then_some(time);
        asked.push(property);
        out.push(column);
        Some(out.len() - 1)
    };
    let columns = WindowColumns {
        local: input.window.is_some_and(|window| window.local),
        by_clock,
        row_time: None,
        start: place(WindowProperty::Start),
        end: place(WindowProperty::End),
        time: place(WindowProperty::Time),
    };
    (asked, columns)
}

fn named(expr: &Expr, scope: &Scope, field: LogicalField) -> Column {
    match as_input_ref(expr) {
        Some(index) => scope.columns[index].column.clone(),
        None => column(&text::expr(expr, &scope.row()), field),
    }
}

/// Moves expressions from the scope behind the aggregate.
struct Finish<'a> {
    context: &'a PlanContext<'a>,
    scope: &'a Scope,
    keys: &'a [Key],
    grouped: &'a Grouped,
}

impl Finish<'_> {
    fn typed(&self, raw: Expr) -> Result<(Expr, LogicalField)> {
        let moved = self.move_behind(raw)?;
        coerce(
            self.context,
            moved,
            &expr_schema(&self.grouped.rel.columns)?,
        )
    }

    fn move_behind(&self, raw: Expr) -> Result<Expr> {
        let width = self.scope.columns.len();
        let mut stray = None;
        let moved = tree::replace(raw, |node| {
            budget::charge_search(self.keys.len());
            if let Some(key) = self.keys.iter().position(|key| key.raw == *node) {
                return Some(input_ref(self.grouped.key_positions[key]));
            }
            let index = as_input_ref(node)?;
            if index < width {
                stray.get_or_insert(index);
            }
            Some(self.grouped.results[index.checked_sub(width)?].clone())
        });
        if let Some(index) = stray {
            let name = &self.scope.columns[index].column.name;
            return Err(SqlError::new(format!(
                "column '{name}' must appear in GROUP BY or be used in an aggregate function"
            )));
        }
        Ok(moved)
    }
}
