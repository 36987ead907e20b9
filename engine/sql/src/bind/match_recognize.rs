//! MATCH_RECOGNIZE: what its conditions and measures read of a match is taken out of them as values, and they become expressions over these.

use std::collections::BTreeMap;

use datafusion_common::ScalarValue;
use sqlparser::ast::{
    self, AfterMatchSkip, FunctionArg, Ident, MatchRecognizePattern, MatchRecognizeSymbol,
    OrderByExpr, RepetitionQuantifier, RowsPerMatch, SymbolDefinition, TableFactor,
};
use weir_proto::v1::match_recognize::Skip;

use super::batch_time::{self, NullTime};
use super::expr::Analyzer;
use super::match_values::{Values, resolve};
use super::over_window::Direction;
use super::scope::Scope;
use super::{call, literal, signature};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::match_recognize::{QUERY, WITHIN};
use crate::rel::expr::column;
use crate::rel::inputs::as_input_ref;
use crate::rel::{
    Column, MatchRecognize, PatternVariable, Rel, RelOp, RelRef, SortKey, TimeAttribute, final_rows,
};

/// The query that stands in front of MATCH_RECOGNIZE in the place of a table.
pub(super) fn query_of(table: &TableFactor) -> Option<&ast::Query> {
    use ast::FunctionArgExpr::Expr as Value;
    match signature::call(table)? {
        (name, [FunctionArg::Unnamed(Value(ast::Expr::Subquery(query)))], _)
            if name.value == QUERY =>
        {
            Some(query.as_ref())
        }
        _ => None,
    }
}

/// The relation of the matches in `input`, whose names are `scope`'s.
pub(super) fn plan(
    context: &PlanContext<'_>,
    factor: &TableFactor,
    mut input: RelRef,
    mut scope: Scope,
) -> Result<RelRef> {
    let TableFactor::MatchRecognize {
        partition_by,
        order_by,
        measures,
        rows_per_match,
        after_match_skip,
        pattern,
        symbols,
        ..
    } = factor
    else {
        return Err(SqlError::new("internal error: expected MATCH_RECOGNIZE"));
    };
    input = final_rows::if_batch(context.options, input);
    if input.updating {
        return Err(SqlError::new(
            "MATCH_RECOGNIZE doesn't support consuming update and delete changes; its input must \
             be append-only",
        ));
    }
    if let Some(RowsPerMatch::AllRows(_)) = rows_per_match {
        return Err(SqlError::unsupported("ALL ROWS PER MATCH").hint("use ONE ROW PER MATCH"));
    }
    let partition = partition_by
        .iter()
        .map(|expr| plain_column(context, &scope, expr, "PARTITION BY"));
    let partition = partition.collect::<Result<Vec<_>>>()?;
    let (mut time, mut order) = order(context, order_by, &scope)?;
    if batch_time::is_plain_time(context, &input.columns[time]) {
        // The timestamp may have more digits than event time.
        let exact = SortKey {
            column: time,
            descending: false,
            nulls_first: true,
        };
        order.insert(0, exact);
        input = batch_time::with_event_time(context, input, time, NullTime::First)?;
        time = input.columns.len() - 1;
        let added = Scope::of_relation(None, &input.columns[time..]);
        scope.columns.extend(added.columns);
    }
    let mut variables = Vec::new();
    flatten(pattern, &mut variables)?;
    let (definitions, within_ms) = definitions(symbols, &variables)?;
    check_last(&variables)?;

    let names = variables.iter().map(|variable| variable.name.clone());
    let mut values = Values::new(names.collect(), input.columns[time].name.clone());
    let mut conditions: BTreeMap<usize, ast::Expr> = BTreeMap::new();
    for (variable, definition) in definitions {
        conditions.insert(variable, values.take_out(definition)?);
    }
    let measured: Vec<(ast::Expr, &Ident)> = measures
        .iter()
        .map(|measure| Ok((values.take_out(&measure.expr)?, &measure.alias)))
        .collect::<Result<_>>()?;

    let (input, values, value_columns) = resolve(context, values, input, &scope, time)?;
    let value_scope = Scope::of_relation(None, &value_columns);
    for (index, condition) in &conditions {
        let mut analyzer = Analyzer::new(context, &value_scope, "DEFINE")?;
        variables[*index].condition = Some(analyzer.condition(condition)?);
    }
    let mut columns: Vec<Column> = partition
        .iter()
        .map(|at| input.columns[*at].clone())
        .collect();
    let mut measures = Vec::with_capacity(measured.len());
    for (expr, name) in measured {
        let (typed, field) = Analyzer::new(context, &value_scope, "MEASURES")?.typed(&expr)?;
        let mut out = column(&name.value, field);
        out.time = match call::is_proctime(&expr) {
            true => Some(TimeAttribute::Proctime),
            false => as_input_ref(&typed).and_then(|value| value_columns[value].time),
        };
        measures.push(typed);
        columns.push(out);
    }
    let skip = skip(after_match_skip.as_ref(), &variables)?;
    let processing_time = input.columns[time].time == Some(TimeAttribute::Proctime);
    let op = RelOp::MatchRecognize(MatchRecognize {
        input,
        partition,
        time,
        processing_time,
        order,
        variables,
        values,
        value_columns,
        measures,
        skip,
        within_ms,
    });
    Ok(Rel::new(op, columns, None))
}

fn plain_column(
    context: &PlanContext<'_>,
    scope: &Scope,
    expr: &ast::Expr,
    clause: &'static str,
) -> Result<usize> {
    let (typed, _) = Analyzer::new(context, scope, clause)?.typed(expr)?;
    as_input_ref(&typed).ok_or_else(|| {
        SqlError::new(format!(
            "{clause} of MATCH_RECOGNIZE accepts only column names"
        ))
        .at(expr)
    })
}

/// The time attribute, and the columns behind it.
fn order(
    context: &PlanContext<'_>,
    order_by: &[OrderByExpr],
    scope: &Scope,
) -> Result<(usize, Vec<SortKey>)> {
    let key = |by: &OrderByExpr| {
        let column = plain_column(context, scope, &by.expr, "ORDER BY")?;
        Ok(Direction::of(&by.options).by(column))
    };
    let keys = order_by.iter().map(key).collect::<Result<Vec<_>>>()?;
    let Some((first, others)) = keys.split_first() else {
        return Err(SqlError::new(
            "You must specify either rowtime or proctime for order by.",
        ));
    };
    let place = &order_by[0];
    let column = &scope.columns[first.column].column;
    let plain = batch_time::is_plain_time(context, column).then_some(TimeAttribute::Rowtime);
    match column.time.or(plain) {
        None => Err(SqlError::new(
            "You must specify either rowtime or proctime for order by as the first one.",
        )
        .at(&place.expr)),
        Some(_) if first.descending => Err(SqlError::new(
            "Primary sort order of a streaming table must be ascending on time.",
        )
        .at(&place.expr)),
        Some(TimeAttribute::Proctime) if !others.is_empty() => Err(SqlError::unsupported(
            "MATCH_RECOGNIZE ordered by processing time and another column",
        )
        .at(&order_by[1].expr)),
        Some(_) => Ok((first.column, others.to_vec())),
    }
}

/// A pattern is a row of variables with quantifiers; what else there is, Flink does not have either.
fn flatten(pattern: &MatchRecognizePattern, out: &mut Vec<PatternVariable>) -> Result<()> {
    use MatchRecognizePattern as P;
    match pattern {
        P::Concat(parts) => parts.iter().try_for_each(|part| flatten(part, out)),
        P::Repetition(inner, quantifier) => add(repeated(inner, quantifier)?, out),
        P::Symbol(_) => add(PatternVariable::once(symbol(pattern)?), out),
        P::Group(inner) if !matches!(inner.as_ref(), P::Concat(_) | P::Alternation(_)) => {
            flatten(inner, out)
        }
        P::Group(_) => Err(SqlError::unsupported("a group in a PATTERN")),
        P::Alternation(_) => Err(SqlError::unsupported("an alternation (|) in a PATTERN")),
        P::Permute(_) => Err(SqlError::unsupported("PERMUTE in a PATTERN")),
        P::Exclude(_) => Err(SqlError::unsupported("an exclusion in a PATTERN")),
    }
}

fn add(variable: PatternVariable, out: &mut Vec<PatternVariable>) -> Result<()> {
    if out.iter().any(|known| known.name == variable.name) {
        return Err(SqlError::unsupported(format!(
            "repeating the variable '{}' in a PATTERN",
            variable.name
        )));
    }
    out.push(variable);
    Ok(())
}

fn symbol(pattern: &MatchRecognizePattern) -> Result<&Ident> {
    match pattern {
        MatchRecognizePattern::Symbol(MatchRecognizeSymbol::Named(name)) => Ok(name),
        MatchRecognizePattern::Symbol(_) => Err(SqlError::unsupported("^ or $ in a PATTERN")),
        _ => Err(SqlError::unsupported("a group in a PATTERN")),
    }
}

/// `?` behind a quantifier makes it reluctant.
fn repeated(
    inner: &MatchRecognizePattern,
    quantifier: &RepetitionQuantifier,
) -> Result<PatternVariable> {
    use RepetitionQuantifier as Q;
    let mut variable = PatternVariable::once(symbol(inner)?);
    (variable.min, variable.max) = match quantifier {
        Q::ZeroOrMore => (0, None),
        Q::OneOrMore => (1, None),
        Q::AtMostOne => (0, Some(1)),
        Q::Exactly(count) => (*count, Some(*count)),
        Q::AtLeast(min) => (*min, None),
        Q::AtMost(max) => (0, Some(*max)),
        Q::Range(min, max) => (*min, Some(*max)),
        Q::Reluctant(own) => {
            variable = repeated(inner, own)?;
            if variable.min == 0 && variable.max == Some(1) {
                return Err(SqlError::unsupported("a reluctant optional variable (??)"));
            }
            variable.greedy = false;
            return Ok(variable);
        }
    };
    if variable.max.is_some_and(|max| max < variable.min.max(1)) {
        return Err(SqlError::new(format!(
            "invalid quantifier for pattern variable '{}': the maximum must be at least 1 and not \
             less than the minimum",
            variable.name
        )));
    }
    // Of one row that may be absent both ways are tried, as in Flink.
    variable.greedy = variable.max != Some(variable.min) && variable.max != Some(1);
    Ok(variable)
}

fn check_last(variables: &[PatternVariable]) -> Result<()> {
    match variables.last() {
        Some(last) if last.greedy => Err(SqlError::new(
            "Greedy quantifiers are not allowed as the last element of a Pattern yet. Finish your pattern with either a simple \
             variable or reluctant quantifier.",
        )),
        _ => Ok(()),
    }
}

type Definitions<'a> = Vec<(usize, &'a ast::Expr)>;

/// The variables' conditions, and WITHIN, which the parser has put among them.
fn definitions<'a>(
    symbols: &'a [SymbolDefinition],
    variables: &[PatternVariable],
) -> Result<(Definitions<'a>, i64)> {
    let mut found = Vec::new();
    let mut within_ms = 0;
    for SymbolDefinition { symbol, definition } in symbols {
        if symbol.value == WITHIN {
            within_ms = within(definition)?;
            continue;
        }
        let index = place_of(symbol, variables)?;
        if found.iter().any(|(known, _)| *known == index) {
            return Err(SqlError::new(format!(
                "pattern variable '{}' is defined more than once",
                symbol.value
            ))
            .at_location(symbol.span.start));
        }
        found.push((index, definition));
    }
    Ok((found, within_ms))
}

fn within(expr: &ast::Expr) -> Result<i64> {
    let interval = match expr {
        ast::Expr::Interval(interval) => {
            literal::interval(interval).map_err(|error| error.at(expr))?
        }
        _ => ScalarValue::Null,
    };
    match interval {
        ScalarValue::DurationMillisecond(Some(ms)) if ms > 0 => Ok(ms),
        _ => Err(
            SqlError::new("WITHIN requires an interval of days, hours, minutes or seconds")
                .hint("for example, WITHIN INTERVAL '1' HOUR")
                .at(expr),
        ),
    }
}

fn place_of(name: &Ident, variables: &[PatternVariable]) -> Result<usize> {
    let place = variables.iter().position(|known| known.name == name.value);
    let known = variables.iter().map(|known| known.name.as_str());
    place.ok_or_else(|| SqlError::unknown("pattern variable", name, known))
}

fn skip(after: Option<&AfterMatchSkip>, variables: &[PatternVariable]) -> Result<(Skip, usize)> {
    let place = |name| place_of(name, variables);
    Ok(match after {
        None | Some(AfterMatchSkip::ToNextRow) => (Skip::ToNextRow, 0),
        Some(AfterMatchSkip::PastLastRow) => (Skip::PastLastRow, 0),
        Some(AfterMatchSkip::ToFirst(name)) => (Skip::ToFirst, place(name)?),
        Some(AfterMatchSkip::ToLast(name)) => (Skip::ToLast, place(name)?),
    })
}
