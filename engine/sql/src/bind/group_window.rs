//! `GROUP BY TUMBLE(ts, INTERVAL ...)`, HOP and SESSION: the older form of windows. It becomes a windowing function over FROM and a grouping by its
//! window, TUMBLE_START(ts, ...) and its like become the window's columns.

use std::ops::ControlFlow;

use datafusion_common::ScalarValue;
use itertools::Itertools;
use sqlparser::ast::{self, Expr, FunctionArguments, Ident, ObjectName};
use weir_proto::v1::WindowKind;

use super::batch_time::{self, NullTime};
use super::call::is_proctime;
use super::expr::Analyzer;
use super::from::{assign, check_time_column};
use super::grouping_sets::is_no_key;
use super::literal;
use super::scope::{Naming, Scope, ScopeColumn};
use super::select_aggregate::Parts;
use super::select_list::SelectExpr;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax;
use crate::rel::inputs::as_input_ref;
use crate::rel::{Column, RelRef, TimeAttribute, Window};
use crate::visit;

/// Names that no table's columns have.
const COLUMNS: [&str; 3] = ["$window_start", "$window_end", "$window_time"];
const CLOCK: &str = "$proctime";

/// Rewrites a SELECT that groups by a window, and returns whether it does.
pub(super) fn rewrite(context: &PlanContext<'_>, parts: &mut Parts) -> Result<bool> {
    let group_by = parts.group_by.clone();
    let mut calls = group_by
        .iter()
        .filter_map(|expr| Some((expr, group_window(expr)?)));
    let Some((written, (function, kind))) = calls.next() else {
        return Ok(false);
    };
    if let Some((second, _)) = calls.next() {
        return Err(SqlError::new("GROUP BY can contain only one window").at(second));
    }
    let mut from = Computed {
        input: parts.input.clone(),
        scope: parts.scope.clone(),
        columns: Vec::new(),
    };
    let clock = arguments(function)
        .first()
        .copied()
        .filter(|time| is_proctime(time));
    let clock = clock
        .map(|time| from.add(context, time, CLOCK))
        .transpose()?;
    let named =
        read(context, &from.scope, function, kind, clock).map_err(|error| error.at(written))?;
    let mut window = named.clone();
    if batch_time::is_plain_time(context, &from.input.columns[named.time_column]) {
        window.time_column = from.input.columns.len();
        from.input =
            batch_time::with_event_time(context, from.input, named.time_column, NullTime::Dropped)?;
        let added = ScopeColumn::new(
            from.input.columns[window.time_column].clone(),
            Naming::Hidden,
        );
        from.scope.columns.push(added);
    }
    window.processing_time =
        check_time_column(context, &name_of(function), &from.input, window.time_column)
            .map_err(|error| error.at(written))?;
    let others: Vec<&Expr> = group_by.iter().filter(|expr| *expr != written).collect();
    if kind == WindowKind::Session {
        let keys = Vec::from_iter(others.iter().copied().filter(|expr| !is_no_key(expr)));
        window.partition = from.partition(context, &keys)?;
    }
    parts.input = assign(from.input.clone(), window);
    parts.scope = with_window(&from.scope, &parts.input);

    let is_grouped_by = |function: &ast::Function, own: WindowKind| {
        own == kind
            && read(context, &from.scope, function, kind, clock).is_ok_and(|window| window == named)
    };
    let mut uses_time = false;
    let items = parts.items.iter_mut().filter_map(SelectExpr::written_mut);
    for expr in items.chain(&mut parts.having) {
        *expr = properties(from.replace(expr), &is_grouped_by, &mut uses_time)?;
    }
    let bounds = &COLUMNS[..if uses_time { 3 } else { 2 }];
    let keys = others.iter().map(|expr| from.replace(expr));
    parts.group_by = keys.chain(bounds.iter().map(|name| column(name))).collect();
    Ok(true)
}

/// The names behind a window.
fn with_window(scope: &Scope, assigned: &RelRef) -> Scope {
    let mut scope = scope.clone();
    for (entry, column) in scope.columns.iter_mut().zip(&assigned.columns) {
        // The old form leaves the time attribute usable: TUMBLE_START names it again.
        entry.column.field = column.field.clone();
    }
    let width = scope.columns.len();
    for (name, column) in COLUMNS.iter().zip(&assigned.columns[width..]) {
        let mut column = column.clone();
        column.name = (*name).to_owned();
        scope.columns.push(ScopeColumn::new(column, Naming::Free));
    }
    scope
}

/// FROM with columns for what a grouping computes and a window needs as a column.
struct Computed {
    input: RelRef,
    scope: Scope,
    /// Expressions of GROUP BY, with the names of their columns.
    columns: Vec<(Expr, String)>,
}

impl Computed {
    /// One more column; gives its place.
    fn add(&mut self, context: &PlanContext<'_>, written: &Expr, name: &str) -> Result<usize> {
        let (typed, field) = Analyzer::new(context, &self.scope, "GROUP BY")?.typed(written)?;
        let place = self.input.columns.len();
        let added = Column {
            time: is_proctime(written).then_some(TimeAttribute::Proctime),
            ..crate::rel::expr::column(name, field)
        };
        self.input = crate::rel::extended(self.input.clone(), vec![(typed, added.clone())]);
        self.scope
            .columns
            .push(ScopeColumn::new(added, Naming::Free));
        Ok(place)
    }

    /// The columns by which rows have sessions of their own.
    fn partition(&mut self, context: &PlanContext<'_>, others: &[&Expr]) -> Result<Vec<usize>> {
        let mut partition = Vec::with_capacity(others.len());
        for expr in others {
            let (typed, _) = Analyzer::new(context, &self.scope, "GROUP BY")?.typed(expr)?;
            partition.push(match as_input_ref(&typed) {
                Some(column) => column,
                None => {
                    let name = format!("$key{}", self.columns.len());
                    self.columns.push(((*expr).clone(), name.clone()));
                    self.add(context, expr, &name)?
                }
            });
        }
        Ok(partition)
    }

    /// An expression that names the columns where it computed them.
    fn replace(&self, expr: &Expr) -> Expr {
        let mut expr = expr.clone();
        let _ = visit::expressions_mut(&mut expr, |part| {
            if let Some((_, name)) = self.columns.iter().find(|(written, _)| *written == *part) {
                *part = column(name);
            }
            ControlFlow::<()>::Continue(())
        });
        expr
    }
}

fn name_of(function: &ast::Function) -> String {
    function.name.to_string().to_uppercase()
}

fn group_window(expr: &Expr) -> Option<(&ast::Function, WindowKind)> {
    let Expr::Function(function) = expr else {
        return None;
    };
    Some((function, kind_of(&name_of(function))?))
}

fn kind_of(name: &str) -> Option<WindowKind> {
    match name {
        "TUMBLE" => Some(WindowKind::Tumble),
        "HOP" => Some(WindowKind::Hop),
        "SESSION" => Some(WindowKind::Session),
        _ => None,
    }
}

/// The arguments of a call, or none if one of them has a name or is `*`.
fn arguments(function: &ast::Function) -> Vec<&Expr> {
    let arguments = syntax::arguments(function).iter().map(syntax::positional);
    arguments.collect::<Option<_>>().unwrap_or_default()
}

/// TUMBLE(time, size), HOP(time, slide, size), SESSION(time, gap), each with an offset behind it. `clock`: the column of PROCTIME().
fn read(
    context: &PlanContext<'_>,
    scope: &Scope,
    function: &ast::Function,
    kind: WindowKind,
    clock: Option<usize>,
) -> Result<Window> {
    let name = name_of(function);
    let arguments = arguments(function);
    let two = kind == WindowKind::Hop;
    let (time, intervals) = arguments.split_first().ok_or_else(|| {
        SqlError::new(format!("{name} requires a time attribute and an interval"))
    })?;
    let wanted = 1 + usize::from(two);
    if intervals.len() < wanted || intervals.len() > wanted + 1 {
        return Err(SqlError::new(format!(
            "{name} requires a time attribute and {wanted} interval(s), but got {} arguments",
            arguments.len()
        )));
    }
    if kind == WindowKind::Session && intervals.len() > 1 {
        return Err(SqlError::new("SESSION does not support an offset"));
    }
    let time_column = match clock.filter(|_| is_proctime(time)) {
        Some(clock) => clock,
        None => {
            let (typed, _) = Analyzer::new(context, scope, "GROUP BY")?.typed(time)?;
            as_input_ref(&typed).ok_or_else(|| {
                SqlError::new(format!(
                    "the first argument of {name} must be a time attribute column"
                ))
                .at(*time)
            })?
        }
    };
    let lengths: Vec<i64> = intervals.iter().map(|expr| length(expr)).try_collect()?;
    let size_ms = lengths[usize::from(two)];
    let slide_ms = if two { lengths[0] } else { 0 };
    if size_ms <= 0 || (two && slide_ms <= 0) {
        return Err(SqlError::new(format!(
            "the intervals of {name} must be positive"
        )));
    }
    Ok(Window {
        kind,
        size_ms,
        slide_ms,
        offset_ms: lengths.get(wanted).copied().unwrap_or_default(),
        time_column,
        processing_time: false,
        partition: Vec::new(),
    })
}

fn length(expr: &Expr) -> Result<i64> {
    let value = match expr {
        Expr::Interval(interval) => literal::interval(interval).map_err(|error| error.at(expr))?,
        _ => return Err(SqlError::new("the window size must be an INTERVAL literal").at(expr)),
    };
    match value {
        ScalarValue::DurationMillisecond(Some(ms)) => Ok(ms),
        _ => Err(SqlError::new(
            "the window size must be a day-time interval (DAY, HOUR, MINUTE or SECOND)",
        )
        .at(expr)),
    }
}

fn column(name: &str) -> Expr {
    Expr::Identifier(Ident::with_quote('`', name))
}

/// `TUMBLE_START(ts, ...)` is the start of the window if its arguments are those of the grouping.
fn properties(
    mut expr: Expr,
    is_grouped_by: &dyn Fn(&ast::Function, WindowKind) -> bool,
    uses_time: &mut bool,
) -> Result<Expr> {
    let walk = visit::expressions_mut(&mut expr, |part| {
        let Expr::Function(function) = part else {
            return ControlFlow::Continue(());
        };
        let name = name_of(function);
        let (kind, property) = name.split_once('_').unwrap_or_default();
        let Some(kind) = kind_of(kind) else {
            return ControlFlow::Continue(());
        };
        let place = match property {
            "START" => COLUMNS[0],
            "END" => COLUMNS[1],
            "ROWTIME" => COLUMNS[2],
            "PROCTIME" => {
                function.name = ObjectName::from(vec![Ident::new("PROCTIME")]);
                if let FunctionArguments::List(list) = &mut function.args {
                    list.args.clear();
                }
                return ControlFlow::Continue(());
            }
            _ => return ControlFlow::Continue(()),
        };
        if !is_grouped_by(function, kind) {
            let error = SqlError::new(format!("{name} has no matching group window in GROUP BY"));
            return ControlFlow::Break(error.at(&*part));
        }
        *uses_time |= place == COLUMNS[2];
        *part = column(place);
        ControlFlow::Continue(())
    });
    walk.continue_ok().map(|()| expr)
}
