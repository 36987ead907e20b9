//! Calls: scalar and aggregate functions, and the special syntax that stands for functions (EXTRACT, SUBSTRING ... FROM).

use datafusion_expr::Expr;
use itertools::chain;
use sqlparser::ast::{
    self, CeilFloorKind, DuplicateTreatment, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentList, FunctionArguments, TrimWhereField,
};
use weir_expr::tree;

use super::composite::{self, COMPOSITE, Composite, Place};
use super::expr::{self, AggregateCall, Analyzer, check_condition, coerce, escape, unsupported};
use super::python::analyze::scalar_call;
use super::python::names::visible_names;
use super::{aggregate, json, over};
use crate::budget;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax;
use crate::rel::expr::{scalar, text};
use crate::rel::inputs::{as_input_ref, input_ref};
use crate::rel::{self, TimeAttribute};

/// Functions that may be written without parentheses.
const NULLARY: [&str; 7] = [
    "CURRENT_DATE",
    "CURRENT_TIME",
    "CURRENT_TIMESTAMP",
    "CURRENT_ROW_TIMESTAMP",
    "LOCALTIME",
    "LOCALTIMESTAMP",
    "PI",
];

/// Functions of Flink that are not built.
const UNBUILT: [&str; 12] = [
    "BITMAP_AND",
    "BITMAP_ANDNOT",
    "BITMAP_BUILD",
    "BITMAP_CARDINALITY",
    "BITMAP_FROM_BYTES",
    "BITMAP_OR",
    "BITMAP_TO_ARRAY",
    "BITMAP_TO_BYTES",
    "BITMAP_TO_STRING",
    "BITMAP_XOR",
    "OBJECT_OF",
    "OBJECT_UPDATE",
];

/// Functions of other databases, and how Flink says the same.
const ELSEWHERE: [(&str, &str); 16] = [
    ("CHARINDEX", "LOCATE(part, text)"),
    ("DATEADD", "ts + INTERVAL '1' DAY"),
    ("DATEDIFF", "TIMESTAMPDIFF(DAY, first, last)"),
    ("DATE_ADD", "ts + INTERVAL '1' DAY"),
    ("DATE_PART", "EXTRACT(YEAR FROM ts)"),
    ("DATE_TRUNC", "FLOOR(ts TO DAY)"),
    ("GETDATE", "CURRENT_TIMESTAMP"),
    ("GROUP_CONCAT", "LISTAGG(text, ',')"),
    ("ISNULL", "x IS NULL, or COALESCE(x, y)"),
    ("LEN", "CHAR_LENGTH(text)"),
    ("LENGTH", "CHAR_LENGTH(text)"),
    ("NVL", "COALESCE(x, y)"),
    ("STRING_AGG", "LISTAGG(text, ',')"),
    ("STRPOS", "LOCATE(part, text)"),
    ("SYSDATE", "CURRENT_TIMESTAMP"),
    ("TO_CHAR", "DATE_FORMAT(ts, 'yyyy-MM-dd')"),
];

const CURRENT_WATERMARK: &str = "CURRENT_WATERMARK";

/// A name that is a function without parentheses.
pub(super) fn nullary(name: &str) -> Option<Expr> {
    let known = NULLARY
        .iter()
        .find(|known| known.eq_ignore_ascii_case(name))?;
    scalar(known, Vec::new()).ok()
}

/// A call of a function that the user has named.
pub(super) fn written_call(
    context: &PlanContext<'_>,
    name: &str,
    arguments: Vec<Expr>,
) -> Result<Expr> {
    let unbuilt = UNBUILT
        .iter()
        .find(|unbuilt| unbuilt.eq_ignore_ascii_case(name));
    if let Some(unbuilt) = unbuilt {
        return Err(SqlError::unsupported(*unbuilt));
    }
    scalar(name, arguments).map_err(|_| unknown(context, name))
}

fn unknown(context: &PlanContext<'_>, name: &str) -> SqlError {
    let error = SqlError::unknown_name(format!("unknown function '{name}'"));
    let mut elsewhere = ELSEWHERE.iter();
    if let Some((_, own)) = elsewhere.find(|(known, _)| known.eq_ignore_ascii_case(name)) {
        return error.hint(format!("use {own}"));
    }
    let all = weir_expr::functions::all();
    let known: Vec<String> = all
        .iter()
        .map(|function| function.name().to_uppercase())
        .chain(aggregate::names().chain(over::names()).map(str::to_owned))
        .chain(visible_names(context))
        .collect();
    error.did_you_mean(name, known.iter().map(String::as_str))
}

/// A call that no function of this name takes, or that is of no function at all.
fn refused(context: &PlanContext<'_>, name: &str, whole: &ast::Expr) -> SqlError {
    match written_call(context, name, Vec::new()) {
        Ok(_) => unsupported(whole),
        Err(error) => error.at(whole),
    }
}

/// COUNT() is not COUNT(*).
pub(super) fn check_count(name: &str, list: &FunctionArgumentList) -> Result<()> {
    match name == "COUNT" && list.args.is_empty() {
        true => Err(SqlError::new("COUNT requires an argument").hint("use COUNT(*) to count rows")),
        false => Ok(()),
    }
}

/// Syntax that stands for a function.
pub(super) fn special_form(analyzer: &mut Analyzer<'_>, expr: &ast::Expr) -> Result<Expr> {
    use ast::Expr as E;
    let (name, arguments) = match expr {
        E::Function(function) => return call(analyzer, function, expr),
        E::SimilarTo {
            negated,
            expr: operand,
            pattern,
            escape_char,
        } => {
            let mut arguments = raws(analyzer, [operand, pattern])?;
            let escape = escape(escape_char.as_deref()).map_err(|error| error.at(expr))?;
            arguments.extend(escape.map(|escape| text(&escape.to_string())));
            let similar = scalar("SIMILAR", arguments).map_err(|_| unsupported(expr))?;
            let negation = |similar| Expr::Not(Box::new(similar));
            return Ok(if *negated { negation(similar) } else { similar });
        }
        E::Extract { field, expr, .. } => (
            "EXTRACT",
            vec![text(&field.to_string()), analyzer.raw(expr)?],
        ),
        E::Position { expr: part, r#in } => ("POSITION", raws(analyzer, [part, r#in])?),
        E::Substring {
            expr,
            substring_from,
            substring_for,
            ..
        } => {
            let operands = chain!([expr], substring_from, substring_for);
            ("SUBSTRING", raws(analyzer, operands)?)
        }
        E::Overlay {
            expr,
            overlay_what,
            overlay_from,
            overlay_for,
        } => {
            let operands = chain!([expr, overlay_what, overlay_from], overlay_for);
            ("OVERLAY", raws(analyzer, operands)?)
        }
        E::Trim {
            trim_where,
            trim_what,
            expr,
            ..
        } => {
            let name = match trim_where {
                None | Some(TrimWhereField::Both) => "BTRIM",
                Some(TrimWhereField::Leading) => "LTRIM",
                Some(TrimWhereField::Trailing) => "RTRIM",
            };
            (name, raws(analyzer, chain!([expr], trim_what))?)
        }
        E::Ceil { expr, field } => ("CEIL", round(analyzer, expr, field)?),
        E::Floor { expr, field } => ("FLOOR", round(analyzer, expr, field)?),
        E::Array(array) => ("ARRAY", raws(analyzer, &array.elem)?),
        E::Tuple(items) => ("ROW", raws(analyzer, items)?),
        other => return Err(unsupported(other)),
    };
    scalar(name, arguments).map_err(|_| unsupported(expr))
}

/// Several expressions in order.
fn raws<'e, E: std::borrow::Borrow<ast::Expr> + 'e>(
    analyzer: &mut Analyzer<'_>,
    exprs: impl IntoIterator<Item = &'e E>,
) -> Result<Vec<Expr>> {
    exprs
        .into_iter()
        .map(|expr| analyzer.raw(expr.borrow()))
        .collect()
}

/// CEIL(x), CEIL(x TO HOUR)
fn round(
    analyzer: &mut Analyzer<'_>,
    operand: &ast::Expr,
    field: &CeilFloorKind,
) -> Result<Vec<Expr>> {
    let mut arguments = vec![analyzer.raw(operand)?];
    match field {
        CeilFloorKind::DateTimeField(ast::DateTimeField::NoDateTime) => {}
        CeilFloorKind::DateTimeField(unit) => arguments.push(text(&unit.to_string())),
        CeilFloorKind::Scale(_) => return Err(unsupported(operand)),
    }
    Ok(arguments)
}

fn call(analyzer: &mut Analyzer<'_>, function: &Function, whole: &ast::Expr) -> Result<Expr> {
    if let Some(call) = scalar_call(analyzer, function)? {
        return Ok(call);
    }
    let name = function.name.to_string().replace('`', "");
    if name.eq_ignore_ascii_case(aggregate::APPROX_COUNT_DISTINCT)
        && super::python::aggregate::find(analyzer.context, function)?.is_none()
    {
        let count = aggregate::exact_count(analyzer.context, function);
        return call(analyzer, &count.map_err(|error| error.at(whole))?, whole);
    }
    if let Some(variance) = composite::variance_of_sums(analyzer, &name, function)? {
        return Ok(variance);
    }
    if let Some(window) = &function.over {
        return over::collect(analyzer, &name, function, window).map_err(|error| error.at(whole));
    }
    if !function.within_group.is_empty() {
        return Err(SqlError::unsupported("WITHIN GROUP").at(whole));
    }
    if function.null_treatment.is_some() && !name.eq_ignore_ascii_case("ARRAY_AGG") {
        return Err(SqlError::unsupported("IGNORE NULLS").at(whole));
    }
    if over::needs_over(&name) {
        return Err(SqlError::new(format!("{name} requires an OVER clause")).at(whole));
    }
    if let Some(callee) = super::python::aggregate::find(analyzer.context, function)? {
        return aggregate_call(analyzer, &name, whole, |analyzer| {
            let call = super::python::aggregate::read(analyzer, callee, function)?;
            Ok((vec![call], None))
        });
    }
    if let Some(known) = aggregate::find(&name).map_err(|error| error.at(whole))? {
        return aggregate_call(analyzer, known, whole, |analyzer| {
            if COMPOSITE.contains(&known) {
                return read_composite(analyzer, known, function, whole);
            }
            let call = read_aggregate(analyzer, known, function, whole)?;
            Ok((vec![call], None))
        });
    }
    if function.filter.is_some() {
        return Err(SqlError::new(format!(
            "FILTER requires an aggregate function, but {name} is not one"
        ))
        .at(whole));
    }
    let arguments = match &function.args {
        FunctionArguments::None => Vec::new(),
        FunctionArguments::Subquery(_) => return Err(unsupported(whole)),
        FunctionArguments::List(list) => {
            if list.duplicate_treatment.is_some() {
                return Err(refused(analyzer.context, &name, whole));
            }
            if name.eq_ignore_ascii_case("CURRENT_DATABASE") && list.args.is_empty() {
                return Ok(text(&analyzer.context.catalog.space().database));
            }
            if let Some(call) = json::call(analyzer, &name, list, whole)? {
                return Ok(call);
            }
            let arguments = list.args.iter().map(syntax::positional).enumerate();
            let arguments = arguments.map(|(index, argument)| match argument {
                Some(ast::Expr::Identifier(unit)) if index == 0 && takes_unit(&name) => {
                    Ok(text(&unit.value))
                }
                Some(expr) => analyzer.raw(expr),
                _ => Err(refused(analyzer.context, &name, whole)),
            });
            arguments.collect::<Result<_>>()?
        }
    };
    if name.eq_ignore_ascii_case(CURRENT_WATERMARK) {
        check_rowtime(analyzer, &arguments).map_err(|error| error.at(whole))?;
    }
    written_call(analyzer.context, &name, arguments).map_err(|error| error.at(whole))
}

fn check_rowtime(analyzer: &Analyzer<'_>, arguments: &[Expr]) -> Result<()> {
    let column = match arguments {
        [argument] => as_input_ref(argument).and_then(|at| analyzer.scope.columns.get(at)),
        _ => None,
    };
    match column {
        Some(entry) if entry.column.time == Some(TimeAttribute::Rowtime) => Ok(()),
        _ => Err(SqlError::new(
            "CURRENT_WATERMARK requires one argument, which must be an event-time attribute",
        )),
    }
}

/// Whether an expression asks for the watermark: only SELECT and WHERE know it.
pub(super) fn reads_watermark(expr: &Expr) -> bool {
    tree::nodes(expr).any(|node| tree::is_call(node, CURRENT_WATERMARK))
}

/// TIMESTAMPDIFF(SECOND, a, b): the unit is a word, no column.
pub(super) fn takes_unit(function: &str) -> bool {
    ["TIMESTAMPADD", "TIMESTAMPDIFF"]
        .iter()
        .any(|known| known.eq_ignore_ascii_case(function))
}

fn aggregate_call(
    analyzer: &mut Analyzer<'_>,
    name: &str,
    whole: &ast::Expr,
    read: impl FnOnce(&mut Analyzer<'_>) -> Result<(Vec<AggregateCall>, Option<Composite>)>,
) -> Result<Expr> {
    let Some(aggregates) = analyzer.aggregates.take() else {
        return Err(SqlError::new(format!(
            "aggregate function {name} is not allowed in {}",
            analyzer.clause
        ))
        .at(whole));
    };
    // Arguments and filter can't hold an aggregate: the collector is out of the way while they are read.
    let clause = std::mem::replace(&mut analyzer.clause, "another aggregate function");
    let read = read(analyzer);
    analyzer.clause = clause;
    let read = read.map(|(calls, result)| {
        let places = calls.into_iter().map(|mut call| {
            call.digest = expr::digest((&call.arguments, &call.filter));
            budget::charge(aggregates.len() / 8);
            expr::index_of(aggregates, call)
        });
        (places.collect::<Vec<_>>(), result)
    });
    analyzer.aggregates = Some(aggregates);
    let (places, result) = read?;
    let width = analyzer.scope.columns.len();
    let mut results: Vec<Expr> = places.iter().map(|call| input_ref(width + call)).collect();
    match result {
        Some(composite) => (composite.result)(&results).map_err(|error| error.at(whole)),
        None => Ok(results.swap_remove(0)),
    }
}

/// A call of a function that is made of others.
fn read_composite(
    analyzer: &mut Analyzer<'_>,
    name: &'static str,
    function: &Function,
    whole: &ast::Expr,
) -> Result<(Vec<AggregateCall>, Option<Composite>)> {
    let arguments = composite::arguments(name, function).map_err(|error| error.at(whole))?;
    let typed = arguments.typed(analyzer)?;
    let filter = read_filter(analyzer, function)?;
    let place = if analyzer.has_updates {
        Place::Retracting
    } else {
        Place::Grouped
    };
    let composite =
        composite::compose(name, typed, &arguments, place).map_err(|error| error.at(whole))?;
    let mut calls = Vec::with_capacity(composite.parts.len());
    for part in &composite.parts {
        let argument = analyzer.coerced(part.argument.clone());
        let arguments = vec![argument.map_err(|error| error.at(whole))?];
        let call = AggregateCall::new(
            part.function,
            arguments,
            is_distinct(function),
            filter.clone(),
        );
        rel::aggregate::result_type(call.function, &call.argument_types, false)
            .map_err(|error| error.at(whole))?;
        calls.push(call);
    }
    Ok((calls, Some(composite)))
}

pub(super) fn is_distinct(function: &Function) -> bool {
    matches!(&function.args, FunctionArguments::List(list)
        if list.duplicate_treatment == Some(DuplicateTreatment::Distinct))
}

pub(super) fn read_filter(
    analyzer: &mut Analyzer<'_>,
    function: &Function,
) -> Result<Option<Expr>> {
    let Some(filter) = &function.filter else {
        return Ok(None);
    };
    let (typed, field) = analyzer.typed(filter)?;
    check_condition("FILTER", &field).map_err(|error| error.at(filter.as_ref()))?;
    Ok(Some(typed))
}

fn read_aggregate(
    analyzer: &mut Analyzer<'_>,
    name: &'static str,
    function: &Function,
    whole: &ast::Expr,
) -> Result<AggregateCall> {
    let FunctionArguments::List(list) = &function.args else {
        return Err(unsupported(whole));
    };
    if !list.clauses.is_empty() {
        return Err(unsupported(whole));
    }
    check_count(name, list).map_err(|error| error.at(whole))?;
    let distinct = is_distinct(function);
    let mut arguments = Vec::new();
    for argument in &list.args {
        match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Wildcard)
                if name == "COUNT" && !distinct && list.args.len() == 1 => {}
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => {
                arguments.push(analyzer.typed(expr)?);
            }
            _ => return Err(unsupported(whole)),
        }
    }
    let types = Vec::from_iter(arguments.iter().map(|(_, field)| field.clone()));
    rel::aggregate::result_type(name, &types, false).map_err(|error| error.at(whole))?;
    let filter = read_filter(analyzer, function)?;
    Ok(AggregateCall::new(name, arguments, distinct, filter))
}

/// PROCTIME() as a whole expression: a processing-time attribute.
pub(super) fn is_proctime(expr: &ast::Expr) -> bool {
    syntax::call_of(expr, "PROCTIME").is_some()
}

/// As [`is_proctime`], of an expression that has been read.
pub(super) fn gives_proctime(expr: &Expr) -> bool {
    tree::is_call(expr, "PROCTIME")
}

/// A cast that Flink does by itself when a value goes into a column of another type. It cuts nothing.
pub(super) fn implicit_cast(
    context: &PlanContext<'_>,
    expr: Expr,
    target: &weir_dataflow::types::LogicalField,
    schema: &datafusion_common::DFSchema,
) -> Result<Expr> {
    let cast = weir_expr::coerce::implicit(expr, target);
    coerce(context, cast, schema).map(|(expr, _)| expr)
}
