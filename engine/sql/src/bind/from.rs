//! FROM: tables, views, subqueries and windowing functions.

mod joins;
mod sample;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sqlparser::ast::{Ident, ObjectName, TableAlias, TableFactor, TableWithJoins};
use weir_dataflow::types::{LogicalField, LogicalType};

pub(super) use self::joins::{append, join_kind};
use super::batch_time::{self, NullTime};
use super::changelog_conversion::Conversion;
use super::expr::Analyzer;
use super::functions::is_built_in_function;
use super::match_recognize;
use super::python::names::visible_names;
use super::python::table;
use super::query::{Binder, rename};
use super::scope::Scope;
use super::subquery::{self, Named};
use super::tvf::{TvfInput, WindowTvf, window_tvf};
use super::{join, signature, snapshot, unnest, values};
use crate::catalog::Relation;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::hints;
use crate::parse::syntax::column_aliases;
use crate::rel::expr::column;
use crate::rel::inputs::{self, all_inputs, input_ref, replace_inputs};
use crate::rel::{
    Column, Rel, RelOp, RelRef, TimeAttribute, Window, WindowColumns, filter_by, guard,
};
use crate::statement::relation_name;

impl Binder<'_> {
    /// All of FROM with the WHERE on it.
    pub(super) fn from(
        &mut self,
        tables: &[TableWithJoins],
        selection: Option<&sqlparser::ast::Expr>,
    ) -> Result<Named> {
        let outer = self.outer.take().map(Arc::new);
        let mut ttls = std::mem::take(&mut self.state_ttl_ms);
        if !ttls.is_empty() {
            let own_names = self.own_names(tables);
            for (name, _) in &mut ttls {
                if let Some(own) = own_names.get(name.as_str()) {
                    name.clone_from(own);
                }
            }
        }
        let (with_subqueries, plain): (Vec<_>, Vec<_>) = selection
            .into_iter()
            .flat_map(subquery::conjuncts)
            .partition(|condition| subquery::has_subquery(condition));
        let is_subquery = outer.is_some();
        let (mut named, conditions) = self.joined(tables, &plain, outer, &ttls)?;
        check_names("STATE_TTL", &ttls, &named.1)?;
        // Conditions that speak of the query around are the subquery's to join by.
        let width = named.1.columns.len();
        let (mine, mut correlated): (Vec<_>, Vec<_>) = conditions
            .into_iter()
            .partition(|condition| all_inputs(condition, |index| index < width));
        // The correlation and the conditions with subqueries come last, wherever they are written.
        let (mine, checks) = if with_subqueries.is_empty() && !is_subquery {
            (mine, Vec::new())
        } else {
            guard::all_in_two(mine, &named.0.columns)
        };
        named.0 = filter_by(named.0, mine);
        for condition in with_subqueries {
            named = self.filter_with_subqueries(named, condition)?;
        }
        if is_subquery {
            correlated.extend(checks);
        } else {
            named.0 = filter_by(named.0, checks);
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

    /// The names of the tables and views that have no alias, by their qualified names.
    fn own_names(&self, tables: &[TableWithJoins]) -> BTreeMap<String, String> {
        let mut names = BTreeMap::new();
        let mut pending = Vec::from_iter(tables);
        while let Some(table) = pending.pop() {
            let joined = table.joins.iter().map(|join| &join.relation);
            for factor in joined.chain([&table.relation]) {
                if let TableFactor::NestedJoin {
                    table_with_joins, ..
                } = factor
                {
                    pending.push(table_with_joins.as_ref());
                } else if let TableFactor::Table {
                    name, alias: None, ..
                } = factor
                    && self.named_cte(name).is_none()
                    && let Ok(path) = self.catalog.path(name)
                {
                    for qualified in path.qualified_names() {
                        names.insert(qualified, path.name.clone());
                    }
                }
            }
        }
        names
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
        let (rel, mut scope) = self.factor(factor)?;
        self.exclude_from_wildcard(factor, &mut scope);
        let rel = sample::apply(self.context, rel, factor).map_err(|error| error.at(factor))?;
        Ok((rel, scope))
    }

    fn factor(&mut self, factor: &TableFactor) -> Result<Named> {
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
        if let TableFactor::MatchRecognize { table, alias, .. } = factor {
            let (input, scope) = match match_recognize::query_of(table) {
                Some(query) => aliased(self.query(query)?, None, None)?,
                None => self.relation(table)?,
            };
            let matches = match_recognize::plan(self.context, factor, input, scope);
            return aliased(matches.map_err(|e| e.at(factor))?, None, alias.as_ref());
        }
        match factor {
            TableFactor::Table {
                name,
                alias,
                args: None,
                version: None,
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
                ..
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

    pub(super) fn named_cte(&self, name: &ObjectName) -> Option<&RelRef> {
        match name.0.as_slice() {
            [only] => self.cte(&only.as_ident()?.value),
            _ => None,
        }
    }

    /// A common table expression, table or view.
    pub(super) fn named(&mut self, name: &ObjectName) -> Result<RelRef> {
        if let Some(rel) = self.named_cte(name) {
            return Ok(rel.clone());
        }
        match self.catalog.resolve(name)? {
            Relation::Table(table) => self.read(table, name),
            Relation::View(view) => {
                let subject = format!("view '{}'", view.name);
                let in_view = |error: SqlError| error.unlocated().about(&subject).at(name);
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
        aliased(conversion.plan(self.context, input)?, None, alias)
    }

    fn window_function(&mut self, tvf: &WindowTvf) -> Result<Named> {
        let name = tvf.name;
        let (mut input, own) = match &tvf.input {
            TvfInput::Table(table) => (
                self.named(table)?,
                Some(relation_name(table)?.value.clone()),
            ),
            TvfInput::Query(query) => (self.query(query)?, None),
        };
        let scope = Scope::of_relation(own.as_deref(), &input.columns);
        let (described, _) = scope.resolve(std::slice::from_ref(&tvf.time_column))?;
        let mut time_column = described;
        if batch_time::is_plain_time(self.context, &input.columns[described]) {
            time_column = input.columns.len();
            input = batch_time::with_event_time(self.context, input, described, NullTime::Dropped)?;
        }
        let processing_time = check_time_column(self.context, name, &input, time_column)
            .map_err(|error| error.at_location(tvf.time_column.span.start))?;
        let mut partition = Vec::with_capacity(tvf.partition_by.len());
        for expr in &tvf.partition_by {
            let (column, _) = Analyzer::new(self.context, &scope, "PARTITION BY")?.typed(expr)?;
            partition.push(inputs::as_input_ref(&column).ok_or_else(|| {
                SqlError::new(format!("PARTITION BY of {name} accepts only column names")).at(expr)
            })?);
        }
        let window = Window {
            kind: tvf.kind,
            size_ms: tvf.size_ms,
            slide_ms: tvf.slide_ms,
            offset_ms: tvf.offset_ms,
            time_column,
            processing_time,
            partition,
        };
        let mut rel = assign(input, window);
        if time_column != described {
            rel = batch_time::without_event_time(self.context, rel, time_column, described)?;
        }
        aliased(rel, own.as_deref(), tvf.alias.as_ref())
    }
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

fn refused(context: &PlanContext<'_>, factor: &TableFactor) -> SqlError {
    if let Some(error) = snapshot::misplaced(factor) {
        return error;
    }
    let what = match factor {
        TableFactor::Function { name, .. } => {
            let function = table::lateral_function(factor);
            return unknown_lateral(context, function.map_or(name, |function| &function.name));
        }
        TableFactor::Table {
            version: Some(_), ..
        } => "FOR SYSTEM_TIME AS OF outside the right side of a join",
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
pub(super) fn aliased(rel: RelRef, own: Option<&str>, alias: Option<&TableAlias>) -> Result<Named> {
    let rel = rename(rel, &column_aliases(alias))?;
    let qualifier = alias.map(|alias| alias.name.value.as_str()).or(own);
    let scope = Scope::of_relation(qualifier, &rel.columns);
    Ok((rel, scope))
}

/// Whether the column is processing time.
///
/// # Errors
/// If it is no time attribute, or a row that is taken back would not be found in its window.
pub(super) fn check_time_column(
    context: &PlanContext<'_>,
    function: &str,
    input: &Rel,
    index: usize,
) -> Result<bool> {
    let column = &input.columns[index];
    match column.time {
        Some(TimeAttribute::Proctime) if context.options.is_batch() => Err(SqlError::refusing(format!(
            "{function} on processing time is not supported in batch mode"
        ))
        .hint("use a timestamp column of the table, or GROUP BY without a window")),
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
    // `window_time` is the window's last millisecond, whatever precision the rows' time has.
    let time_type = match &input.columns[window.time_column].field.logical_type {
        LogicalType::Timestamp(0..3) => LogicalType::Timestamp(3),
        LogicalType::TimestampLtz(0..3) => LogicalType::TimestampLtz(3),
        other => other.clone(),
    };
    let time = input.columns[window.time_column].time;
    let local = matches!(time_type, LogicalType::TimestampLtz(_));
    let by_clock = window.processing_time;
    let row_time = (!by_clock).then_some(window.time_column);
    let mut columns = input.columns.clone();
    // Behind a window its time attribute is window_time.
    columns[window.time_column].time = None;
    for (name, logical_type, time) in [
        ("window_start", LogicalType::Timestamp(3), None),
        ("window_end", LogicalType::Timestamp(3), None),
        ("window_time", time_type, time),
    ] {
        let field = LogicalField::not_null(logical_type);
        columns.push(Column {
            time,
            ..column(name, field)
        });
    }
    let bounds = WindowColumns {
        start: Some(width),
        end: Some(width + 1),
        time: Some(width + 2),
        row_time,
        local,
        by_clock,
    };
    Rel::new(RelOp::WindowAssign { input, window }, columns, Some(bounds))
}
