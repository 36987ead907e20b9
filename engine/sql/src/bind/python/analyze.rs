//! Reads a call of a user-defined function and checks its arguments.

use std::sync::Arc;

use datafusion_common::DFSchema;
use datafusion_common::tree_node::{Transformed, TreeNode};
use datafusion_expr::Expr;
use sqlparser::ast::{Function, FunctionArg, FunctionArgExpr, FunctionArguments};
use weir_common::problem::ErrorCode;
use weir_dataflow::types::LogicalType;

use super::names;
use crate::bind::expr::Analyzer;
use crate::bind::java::function;
use crate::bind::sink::fits;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::java;
use crate::python::Language;
use crate::rel::error;
use crate::rel::expr::type_of;
use crate::rel::python::{Callee, as_call, is_called};

/// The call, if its name is that of a scalar user-defined function.
pub(in crate::bind) fn scalar_call(
    analyzer: &mut Analyzer<'_>,
    function: &Function,
) -> Result<Option<Expr>> {
    let Some(callee) = names::find(analyzer.context, &function.name)? else {
        return Ok(None);
    };
    if callee.function.is_table_function() {
        return Err(outside_from(&callee).at(&function.name));
    }
    check_clause(&callee, analyzer.clause)?;
    if callee.function.is_aggregate() {
        return Ok(None);
    }
    let arguments = plain_arguments(&callee, function)?;
    let may_aggregate = callee.is_unresolved && analyzer.aggregates.is_some();
    let values = read_arguments(analyzer, &callee, arguments)?;
    let call = callee.call(values);
    // The error for a Java aggregate function would otherwise be that its argument is not grouped.
    if may_aggregate
        && let Err(error) = analyzer.coerced(call.clone())
        && error.code == ErrorCode::SqlUnsupported
    {
        return Err(error);
    }
    Ok(Some(call))
}

fn outside_from(callee: &Callee) -> SqlError {
    let name = callee.function.name();
    SqlError::new(format!("'{name}' is a table function")).hint(format!(
        "call it in FROM, as in FROM t, LATERAL TABLE({name}(...))"
    ))
}

/// These clauses are evaluated inside an operator, which cannot wait for a worker.
fn check_clause(callee: &Callee, clause: &str) -> Result<()> {
    let (place, hint) = match clause {
        "DEFINE" | "MEASURES" | "MATCH_RECOGNIZE" => (
            "MATCH_RECOGNIZE",
            "call it in a subquery or view before or after the pattern",
        ),
        "WATERMARK" => (
            "a WATERMARK expression",
            "call it in a computed column, and use that column",
        ),
        _ => return Ok(()),
    };
    Err(callee.refusal(place).hint(hint))
}

/// The arguments of a call without any of the clauses of aggregate functions.
pub(super) fn plain_arguments<'f>(
    callee: &Callee,
    function: &'f Function,
) -> Result<&'f [FunctionArg]> {
    let is_plain = function.over.is_none()
        && function.filter.is_none()
        && function.null_treatment.is_none()
        && function.within_group.is_empty();
    match &function.args {
        FunctionArguments::None if is_plain => Ok(&[]),
        FunctionArguments::List(list)
            if is_plain && list.duplicate_treatment.is_none() && list.clauses.is_empty() =>
        {
            Ok(&list.args)
        }
        _ if callee.is_unresolved => {
            let what = format!("{} as an aggregate function", callee.function.label());
            Err(java::unsupported(&what).at(&function.name))
        }
        _ => Err(SqlError::new(format!(
            "Python function '{}' is not an aggregate function",
            callee.function.name()
        ))
        .hint("remove DISTINCT, FILTER, OVER and similar clauses")
        .at(&function.name)),
    }
}

pub(super) fn read_arguments(
    analyzer: &mut Analyzer<'_>,
    callee: &Callee,
    arguments: &[FunctionArg],
) -> Result<Vec<Expr>> {
    let at_call = |error: SqlError| error.at_location(callee.site);
    callee
        .function
        .check_argument_count(arguments.len())
        .map_err(at_call)?;
    let mut values = Vec::with_capacity(arguments.len());
    for argument in arguments {
        let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument else {
            let label = callee.function.label();
            let what = format!("a named argument or * in a call of {label}");
            return Err(at_call(
                SqlError::unsupported(what).hint("list the arguments in order"),
            ));
        };
        values.push(analyzer.raw(value)?);
    }
    Ok(values)
}

/// Coerces the arguments of all Python calls in an expression and casts them to the declared types.
pub(in crate::bind) fn cast_arguments(
    context: &PlanContext<'_>,
    expr: Expr,
    schema: &DFSchema,
) -> Result<Expr> {
    if !is_called(&expr) {
        return Ok(expr);
    }
    let mut failure = None;
    let cast = expr.transform_up(|node| {
        let (Some((callee, arguments)), None) = (as_call(&node), &failure) else {
            return Ok(Transformed::no(node));
        };
        // Its arguments were cast before they were collected.
        if callee.function.is_aggregate() {
            return Ok(Transformed::no(node));
        }
        match cast_call(context, callee, arguments, schema) {
            Ok(call) => Ok(Transformed::yes(call)),
            Err(error) => {
                failure = Some(error);
                Ok(Transformed::no(node))
            }
        }
    });
    match (failure, cast) {
        (Some(error), _) => Err(error),
        (None, cast) => cast
            .map(|it| it.data)
            .map_err(|error| error::translate(&error)),
    }
}

fn cast_call(
    context: &PlanContext<'_>,
    written: &Callee,
    arguments: &[Expr],
    schema: &DFSchema,
) -> Result<Expr> {
    let callee = resolve(context, written, arguments, schema)?;
    if written.is_unresolved && callee.function.is_table_function() {
        return Err(callee.locate(outside_from(&callee)));
    }
    let numbered = arguments.iter().enumerate();
    let cast = numbered.map(|(at, value)| cast_argument(context, &callee, at, value, schema));
    let cast = cast.collect::<Result<Vec<_>>>()?;
    Ok(callee.call(cast))
}

/// The callee with the signature that it has for these arguments.
pub(super) fn resolve(
    context: &PlanContext<'_>,
    callee: &Callee,
    arguments: &[Expr],
    schema: &DFSchema,
) -> Result<Callee> {
    if !callee.is_unresolved {
        return Ok(callee.clone());
    }
    let arguments = arguments
        .iter()
        .map(|value| function::argument(context, value, schema));
    let arguments = arguments.collect::<Result<Vec<_>>>()?;
    let signature = function::resolve(&context.class_path, &callee.function, arguments)
        .map_err(|error| callee.locate(error))?;
    Ok(Callee::new(
        Arc::new(signature),
        callee.site,
        callee.in_statement,
    ))
}

pub(super) fn cast_argument(
    context: &PlanContext<'_>,
    callee: &Callee,
    at: usize,
    value: &Expr,
    schema: &DFSchema,
) -> Result<Expr> {
    let coercer = &context.coercer;
    let value = coercer.expr(value.clone(), schema).map_err(SqlError::of)?;
    let given = type_of(&value, schema)?.logical_type;
    if given.contains(&LogicalType::Uuid) {
        let label = callee.function.label();
        let error = SqlError::refusing(format!("{label} cannot take an argument of type UUID"));
        return Err(callee.locate(error.hint("CAST it to STRING")));
    }
    let wanted = match callee.function.arguments.get(at) {
        Some(Some(declared)) => declared.clone(),
        // A column needs a type, even if it holds only NULL.
        _ if given == LogicalType::Null => LogicalType::VarChar(u32::MAX),
        _ => return Ok(value),
    };
    // Flink's type inference has checked a Java call.
    if callee.function.language() == Language::Python && !fits(&given, &wanted) {
        let error = SqlError::new(format!(
            "argument {} of Python function '{}' must be {wanted}, not {given}",
            at + 1,
            callee.function.name()
        ));
        return Err(callee.locate(error.hint("add a CAST")));
    }
    coercer
        .cast_to(value, &wanted, schema)
        .map_err(SqlError::of)
}
