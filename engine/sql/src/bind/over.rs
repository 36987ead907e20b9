//! Calls with OVER in a SELECT list or QUALIFY: they are collected while expressions are read, and become relations with appended columns.
//!
//! A call stands in its expression as the column `$over0`, `$over1` ..., until [`Overs::append`] has said where its result is.

use std::collections::BTreeSet;

use arrow::datatypes::DataType;
use datafusion_common::{Column as DfColumn, ScalarValue};
use datafusion_expr::Expr;
use sqlparser::ast::{
    DuplicateTreatment, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
    NamedWindowDefinition, NullTreatment, Spanned, WindowSpec, WindowType,
};
use sqlparser::tokenizer::Location;
use weir_dataflow::agg::{UNREAD_SUM, Variance};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::types::{check_order, common_type};
use weir_expr::tree;

use super::call::{check_count, gives_proctime, written_call};
use super::composite::{self, COMPOSITE, Composite, Place};
use super::expr::{self, Analyzer};
use super::over_window::{Window, may_be_empty, read_window, resolve};
use super::python::aggregate::{self, COLLECTING};
use crate::budget;
use crate::error::{Result, SqlError};
use crate::rel::expr::{column, integer, literal_expr};
use crate::rel::inputs::{as_input_ref, input_ref};
use crate::rel::over::BATCH_ONLY;
use crate::rel::{
    self, Aggregate, Column, Over, OverCall, Projection, Rel, RelOp, RelRef, TimeAttribute, text,
};

/// Functions that there are with OVER only.
const OVER_ONLY: [&str; 5] = ["ROW_NUMBER", "RANK", "DENSE_RANK", "LAG", "LEAD"];

/// Named windows of a SELECT, and its calls with OVER.
#[derive(Default)]
pub(super) struct Overs {
    named: Vec<NamedWindowDefinition>,
    calls: Vec<(Call, Location)>,
    /// The calls that are not only parts of others.
    written: BTreeSet<usize>,
}

/// A call, its parts as they are written: not yet coerced, and over whatever the SELECT's expressions are over.
#[derive(PartialEq)]
struct Call {
    /// Set when the call is collected. It comes first, so that most comparisons end here.
    digest: u64,
    function: &'static str,
    arguments: Vec<Expr>,
    offset: i64,
    distinct: bool,
    window: Window,
}

/// Names that a query can write.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    OVER_ONLY.into_iter()
}

/// Whether a call of this function needs an OVER.
pub(super) fn needs_over(name: &str) -> bool {
    let mut known = OVER_ONLY.iter().chain(&BATCH_ONLY);
    known.any(|known| known.eq_ignore_ascii_case(name))
}

/// Reads a call with OVER; it stands in the expression as a column that [`Overs::replace`] knows.
pub(super) fn collect(
    analyzer: &mut Analyzer<'_>,
    name: &str,
    function: &Function,
    window: &WindowType,
) -> Result<Expr> {
    let Some(overs) = analyzer.overs.take() else {
        return Err(SqlError::new(format!(
            "an OVER window is not allowed in {}",
            analyzer.clause
        )));
    };
    // The collector is out of the way meanwhile: a call with OVER holds no other.
    let clause = std::mem::replace(&mut analyzer.clause, "another window function");
    let read = resolve(window, &overs.named)
        .and_then(|spec| read(analyzer, name, function, &spec))
        .map(|(calls, composite)| {
            let places = calls.into_iter().map(|mut call| {
                let order: Vec<&Expr> = call.window.order.iter().map(|it| &it.0).collect();
                call.digest = expr::digest((&call.arguments, &call.window.partition, order));
                budget::charge(overs.calls.len() / 8);
                let known = overs.calls.iter().position(|(known, _)| *known == call);
                known.unwrap_or_else(|| {
                    overs.calls.push((call, function.span().start));
                    overs.calls.len() - 1
                })
            });
            let places: Vec<usize> = places.collect();
            if composite.is_none() {
                overs.written.extend(&places);
            }
            (places, composite)
        });
    analyzer.clause = clause;
    analyzer.overs = Some(overs);
    let (places, composite) = read?;
    let columns = places
        .into_iter()
        .map(|call| Expr::Column(DfColumn::new_unqualified(placeholder(call))));
    let mut results: Vec<Expr> = columns.collect();
    match composite {
        Some(composite) => (composite.result)(&results),
        None => Ok(results.swap_remove(0)),
    }
}

fn placeholder(call: usize) -> String {
    format!("$over{call}")
}

fn read(
    analyzer: &mut Analyzer<'_>,
    name: &str,
    function: &Function,
    spec: &WindowSpec,
) -> Result<(Vec<Call>, Option<Composite>)> {
    let only = |names: &[&'static str]| {
        let mut names = names.iter();
        names
            .find(|known| known.eq_ignore_ascii_case(name))
            .copied()
    };
    let callee = aggregate::find(analyzer.context, function)?;
    let function_name = match only(&OVER_ONLY).or_else(|| only(&BATCH_ONLY)) {
        _ if callee.is_some() => COLLECTING,
        Some(name) => name,
        None => super::aggregate::find(name)?.ok_or_else(|| {
            match written_call(analyzer.context, name, Vec::new()) {
                Ok(_) => SqlError::new(format!(
                    "OVER requires an aggregate or window function, but {name} is not one"
                )),
                Err(unknown) => unknown,
            }
        })?,
    };
    if let Some(filter) = &function.filter {
        return Err(SqlError::refusing("FILTER is not supported with OVER")
            .at(filter.as_ref())
            .hint("use a CASE expression in the argument instead"));
    }
    if let Some(callee) = callee {
        let argument = aggregate::read_collected(analyzer, &callee, function)?;
        let result = move |part| Ok(callee.clone().call(vec![part]));
        let composite = Composite::of_one(function_name, argument, result);
        return calls_of(analyzer, function_name, composite, function, spec);
    }
    if let Some(name) = COMPOSITE.iter().find(|name| **name == function_name) {
        let arguments = composite::arguments(name, function)?;
        let composite =
            composite::compose(name, arguments.typed(analyzer)?, &arguments, Place::Over)?;
        return calls_of(analyzer, name, composite, function, spec);
    }
    let is_shift = matches!(function_name, "LAG" | "LEAD");
    if (function.null_treatment.is_some() && !is_shift) || !function.within_group.is_empty() {
        return Err(SqlError::unsupported(format!("{function}")));
    }
    let FunctionArguments::List(list) = &function.args else {
        return Err(SqlError::new(format!(
            "{name} requires an argument list in parentheses"
        )));
    };
    if !list.clauses.is_empty() {
        return Err(SqlError::unsupported(format!("{function}")));
    }
    check_count(function_name, list)?;
    let mut arguments = Vec::with_capacity(list.args.len());
    for argument in &list.args {
        match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Wildcard) if function_name == "COUNT" => {}
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => {
                arguments.push(analyzer.raw(expr)?);
            }
            _ => return Err(SqlError::unsupported(format!("{function}"))),
        }
    }
    let offset = match function_name {
        "LAG" | "LEAD" => take_offset(function_name, &mut arguments)?,
        "NTILE" => take_buckets(&mut arguments)?,
        _ => 0,
    };
    let mut window = read_window(analyzer, function_name, offset, spec)?;
    if function.null_treatment == Some(NullTreatment::IgnoreNulls) {
        window.filter = arguments.first().cloned().map(Expr::is_not_null);
    }
    let call = Call {
        digest: 0,
        function: function_name,
        arguments,
        offset,
        distinct: list.duplicate_treatment == Some(DuplicateTreatment::Distinct)
            && !matches!(function_name, "MIN" | "MAX"),
        window,
    };
    Ok((vec![call], None))
}

fn calls_of(
    analyzer: &mut Analyzer<'_>,
    name: &'static str,
    composite: Composite,
    function: &Function,
    spec: &WindowSpec,
) -> Result<(Vec<Call>, Option<Composite>)> {
    let window = read_window(analyzer, name, 0, spec)?;
    let distinct = super::call::is_distinct(function);
    let calls = composite.parts.iter().map(|part| Call {
        digest: 0,
        function: part.function,
        arguments: match Variance::of(part.function) {
            Some(_) => vec![part.argument.clone(), composite.parts[0].argument.clone()],
            None => vec![part.argument.clone()],
        },
        offset: 0,
        distinct,
        window: window.clone(),
    });
    Ok((calls.collect(), Some(composite)))
}

/// NTILE(buckets)
fn take_buckets(arguments: &mut Vec<Expr>) -> Result<i64> {
    let buckets = arguments.pop().filter(|_| arguments.is_empty());
    let buckets = buckets.as_ref().and_then(integer);
    buckets.filter(|buckets| *buckets > 0).ok_or_else(|| {
        SqlError::new("NTILE requires one argument, which must be a positive integer literal")
    })
}

/// LAG(value [, offset [, default]]). A literal offset is removed from the arguments; any other becomes the third.
fn take_offset(function: &str, arguments: &mut Vec<Expr>) -> Result<i64> {
    if !(1..=3).contains(&arguments.len()) {
        return Err(SqlError::new(format!(
            "{function} takes a value, an offset and a default, not {} arguments",
            arguments.len()
        )));
    }
    if arguments.len() == 1 {
        return Ok(1);
    }
    let offset = arguments.remove(1);
    if let Some(offset) = integer(&offset) {
        return Ok(offset);
    }
    arguments.resize(2, literal_expr(ScalarValue::Null));
    arguments.push(offset);
    Ok(0)
}

/// Types a raw expression over a relation's columns.
pub(super) type Typed<'t> = dyn Fn(&Expr) -> Result<(Expr, LogicalField)> + 't;

impl Overs {
    /// For a SELECT with this WINDOW clause.
    pub fn new(named: &[NamedWindowDefinition]) -> Self {
        Self {
            named: named.to_vec(),
            ..Self::default()
        }
    }

    /// No call was found.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// `rel` with columns for the results of all calls, and where they are. Its own columns stay where they are.
    pub fn append(&self, rel: RelRef, typed: &Typed<'_>) -> Result<(RelRef, Vec<usize>)> {
        let mut places = vec![usize::MAX; self.calls.len()];
        let mut rel = rel;
        for first in 0..self.calls.len() {
            if places[first] != usize::MAX {
                continue;
            }
            let window = &self.calls[first].0.window;
            let same: Vec<usize> = (first..self.calls.len())
                .filter(|call| self.calls[*call].0.window == *window)
                .collect();
            rel = self.append_window(rel, &same, typed)?;
            let start = rel.columns.len() - same.len();
            for (offset, call) in same.into_iter().enumerate() {
                places[call] = start + offset;
            }
        }
        Ok((rel, places))
    }

    /// One relation for calls over the same window.
    fn append_window(&self, rel: RelRef, calls: &[usize], typed: &Typed<'_>) -> Result<RelRef> {
        let Some((first, place)) = calls.first().map(|call| &self.calls[*call]) else {
            return Ok(rel);
        };
        let mut before = Projection::of(&rel);
        let located = |error: SqlError| error.at_location(*place);
        let window = &first.window;
        let mut partition = Vec::with_capacity(window.partition.len());
        for expr in &window.partition {
            let at = position(&mut before, typed(expr).map_err(located)?);
            if !partition.contains(&at) {
                partition.push(at);
            }
        }
        let mut order = Vec::with_capacity(window.order.len());
        for (expr, direction) in &window.order {
            let key = typed(expr).map_err(located)?;
            check_order("ORDER BY", &key.1.logical_type)
                .map_err(|error| located(SqlError::of(error)))?;
            order.push(direction.by(position(&mut before, key)));
        }
        let mut over_calls = Vec::with_capacity(calls.len());
        let mut results = Vec::with_capacity(calls.len());
        for number in calls {
            let (call, place) = &self.calls[*number];
            let (mut call, result) =
                type_call(call, &mut before, typed).map_err(|error| error.at_location(*place))?;
            if call.call.function == "SUM" && !self.written.contains(number) {
                UNREAD_SUM.clone_into(&mut call.call.function);
            }
            over_calls.push(call);
            results.push(result);
        }
        let input = before.extending(rel);
        let mut columns = input.columns.clone();
        columns.extend(results);
        let window_columns = input.window;
        let over = Over {
            batch: false,
            partition,
            order,
            frame: window.frame,
            calls: over_calls,
            place: *place,
            input,
        };
        Ok(Rel::new(RelOp::Over(over), columns, window_columns))
    }

    /// An expression with the calls' columns in it.
    pub fn replace(expr: Expr, places: &[usize]) -> Expr {
        if places.is_empty() {
            return expr;
        }
        tree::replace(expr, |node| {
            let call: usize = node
                .try_as_col()?
                .name
                .strip_prefix("$over")?
                .parse()
                .ok()?;
            places.get(call).copied().map(input_ref)
        })
    }
}

fn type_call(
    call: &Call,
    before: &mut Projection,
    typed: &Typed<'_>,
) -> Result<(OverCall, Column)> {
    let mut arguments = Vec::with_capacity(call.arguments.len());
    let mut types: Vec<LogicalField> = Vec::with_capacity(call.arguments.len());
    let shared = match (call.function, call.arguments.as_slice()) {
        ("LAG" | "LEAD", [value, default, ..]) => shared_type(value, default, typed)?,
        _ => None,
    };
    for argument in &call.arguments {
        let (mut expr, mut field) = typed(argument)?;
        if let Some(shared) = shared.as_ref().filter(|_| types.len() < 2)
            && field.logical_type != *shared
        {
            (expr, field) = typed(&converted(argument, shared))?;
        }
        types.push(field.clone());
        arguments.push(position(before, (expr, field)));
    }
    if Variance::of(call.function).is_some() {
        types.truncate(1);
    }
    let field = result_type(call, &types)?;
    // COUNT of what is never NULL counts rows.
    if call.function == "COUNT" && !call.distinct && types.iter().all(|field| !field.nullable) {
        arguments.clear();
    }
    let filter = call.window.filter.as_ref().map(typed).transpose()?;
    let result = column(&format!("{} OVER", call.function), field);
    let call = OverCall {
        call: Aggregate {
            function: call.function.to_owned(),
            arguments,
            distinct: call.distinct,
            filter: filter.map(|condition| position(before, condition)),
            python: None,
        },
        offset: call.offset,
    };
    Ok((call, result))
}

fn converted(expr: &Expr, to: &LogicalType) -> Expr {
    weir_expr::coerce::implicit(expr.clone(), &LogicalField::nullable(to.clone()))
}

/// The type to which LAG and LEAD convert their value and their default: that of the value, unless it would round the default.
fn shared_type(value: &Expr, default: &Expr, typed: &Typed<'_>) -> Result<Option<LogicalType>> {
    use LogicalType as T;
    let (own, (constant, field)) = (typed(value)?.1.logical_type, typed(default)?);
    let other = field.logical_type;
    if !converts_to(&other, &own) {
        return Ok(None);
    }
    // A conversion to an integer is exact or fails.
    let digits = |of: &T| match of {
        T::Decimal(_, scale) => Some(i32::from(*scale)),
        T::Time(digits) | T::Timestamp(digits) | T::TimestampLtz(digits) => {
            Some(i32::from(*digits))
        }
        T::Float | T::Double => Some(i32::MAX),
        _ => None,
    };
    let survives = || {
        let back = typed(&converted(&converted(default, &own), &other));
        back.is_ok_and(|(back, _)| {
            back.as_literal()
                .is_some_and(|back| Some(back) == constant.as_literal())
        })
    };
    if digits(&own).is_some() && digits(&other) > digits(&own) && !survives() {
        return Ok(common_type(&[own, other]));
    }
    Ok(Some(own))
}

/// Whether the default of LAG or LEAD is cast implicitly to the type of the value.
fn converts_to(default: &LogicalType, value: &LogicalType) -> bool {
    let (from, to) = (default.to_arrow(), value.to_arrow());
    let is_timestamp = |of: &DataType| matches!(of, DataType::Timestamp(..));
    default != value
        && (from == to
            || from.is_null()
            || (from.is_numeric() && to.is_numeric())
            || (is_timestamp(&from) && is_timestamp(&to)))
}

fn result_type(call: &Call, arguments: &[LogicalField]) -> Result<LogicalField> {
    match call.function {
        "ROW_NUMBER" | "RANK" | "DENSE_RANK" | "NTILE" | "PERCENT_RANK" | "CUME_DIST" => {
            if !arguments.is_empty() {
                return Err(SqlError::new(format!(
                    "{} takes no arguments",
                    call.function
                )));
            }
            Ok(LogicalField::not_null(match call.function {
                "PERCENT_RANK" | "CUME_DIST" => LogicalType::Double,
                _ => LogicalType::BigInt,
            }))
        }
        "LAG" | "LEAD" => match arguments {
            [value] => Ok(LogicalField::nullable(value.logical_type.clone())),
            [_, _, offset] if !offset.logical_type.to_arrow().is_integer() => {
                Err(SqlError::new(format!(
                    "the offset of {} must be an integer, not {}",
                    call.function, offset.logical_type
                )))
            }
            [value, default, ..] if value.logical_type == default.logical_type => {
                Ok(LogicalField::new(
                    value.logical_type.clone(),
                    value.nullable || default.nullable,
                ))
            }
            [value, default, ..] => Err(SqlError::new(format!(
                "the default value of {} has type {}, which does not match the argument type {}",
                call.function, default.logical_type, value.logical_type
            ))
            .hint("CAST the default value")),
            [] => Err(SqlError::new(format!(
                "{} requires an argument",
                call.function
            ))),
        },
        function => {
            rel::aggregate::result_type(function, arguments, may_be_empty(call.window.frame))
        }
    }
}

/// The position of a value among the columns in front of a call with OVER. It is computed there unless it is a column.
fn position(before: &mut Projection, (expr, field): (Expr, LogicalField)) -> usize {
    if let Some(known) = as_input_ref(&expr).or_else(|| before.position(&expr)) {
        return known;
    }
    let mut computed = column(&text::expr(&expr, &before.columns), field);
    // PROCTIME() is a time attribute wherever it is computed.
    computed.time = gives_proctime(&expr).then_some(TimeAttribute::Proctime);
    before.push(expr, computed)
}
