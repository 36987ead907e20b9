//! Calls of Python aggregate functions.
//!
//! A group without a window never ends, so it keeps the function's accumulator. Everywhere else, ARRAY_AGG collects the
//! arguments and a scalar call aggregates the array, which gives these functions all kinds of window.

use datafusion_expr::Expr;
use sqlparser::ast::{Function, FunctionArguments};
use weir_dataflow::agg::PYTHON;
use weir_dataflow::types::LogicalField;
use weir_expr::coerce::case;

use super::analyze::{cast_argument, cast_arguments, read_arguments};
use super::names;
use crate::bind::call::{is_distinct, read_filter};
use crate::bind::expr::{AggregateCall, Analyzer, coerce};
use crate::bind::scope::Scope;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::{literal_expr, scalar, text};
use crate::rel::expr_schema;
use crate::rel::python::{Callee, is_pandas};

pub(in crate::bind) const COLLECTING: &str = "ARRAY_AGG";

/// The aggregate function that a call names, if any.
pub(in crate::bind) fn find(
    context: &PlanContext<'_>,
    function: &Function,
) -> Result<Option<Callee>> {
    Ok(names::find(context, &function.name)?.filter(|callee| callee.function.is_aggregate()))
}

/// The arguments, with the function's types.
fn arguments(
    analyzer: &mut Analyzer<'_>,
    callee: &Callee,
    function: &Function,
) -> Result<Vec<Expr>> {
    let list = match &function.args {
        FunctionArguments::List(list)
            if list.clauses.is_empty()
                && function.null_treatment.is_none()
                && function.within_group.is_empty() =>
        {
            list
        }
        _ => return Err(callee.refusal(&format!("the form {function}"))),
    };
    let schema = expr_schema(&analyzer.scope.row())?;
    let values = read_arguments(analyzer, callee, &list.args)?.into_iter();
    let cast = values.enumerate().map(|(place, value)| {
        let value = cast_arguments(analyzer.context, value, &schema)?;
        cast_argument(analyzer.context, callee, place, &value, &schema)
    });
    cast.collect()
}

/// A call in a grouping. [`resolve`] must follow.
pub(in crate::bind) fn read(
    analyzer: &mut Analyzer<'_>,
    callee: Callee,
    function: &Function,
) -> Result<AggregateCall> {
    Ok(AggregateCall {
        digest: 0,
        function: PYTHON,
        arguments: arguments(analyzer, &callee, function)?,
        distinct: is_distinct(function),
        filter: read_filter(analyzer, function)?,
        argument_types: Vec::new(),
        python: Some(callee),
    })
}

/// What an OVER window collects for a call.
pub(in crate::bind) fn read_collected(
    analyzer: &mut Analyzer<'_>,
    callee: &Callee,
    function: &Function,
) -> Result<Expr> {
    collected_row(&arguments(analyzer, callee, function)?)
}

/// The first field is there because a ROW needs one.
fn collected_row(arguments: &[Expr]) -> Result<Expr> {
    scalar("ROW", [&[literal_expr(true.into())], arguments].concat())
}

/// The calls of a grouping as an operator computes them.
pub(in crate::bind) fn resolve(
    context: &PlanContext<'_>,
    calls: &[AggregateCall],
    scope: &Scope,
    is_windowed: bool,
) -> Result<Vec<AggregateCall>> {
    // A pandas function needs all rows anyway, and the others must not keep its groups from becoming a window.
    let mut callees = calls.iter().flat_map(|call| &call.python);
    let collects = is_windowed || callees.any(|callee| is_pandas(&callee.function));
    calls
        .iter()
        .map(|call| resolve_call(context, call, scope, collects))
        .collect()
}

fn resolve_call(
    context: &PlanContext<'_>,
    call: &AggregateCall,
    scope: &Scope,
    collects: bool,
) -> Result<AggregateCall> {
    let mut resolved = call.clone();
    let Some(Callee { function, .. }) = &call.python else {
        return Ok(resolved);
    };
    let row = if collects || call.distinct {
        resolved.function = COLLECTING;
        collected_row(&call.arguments)?
    } else {
        // State is matched by the argument, so another function or result type must make it another one.
        let label = text(&format!("{} {}", function.name(), function.result));
        let row = scalar("ROW", [&[label], call.arguments.as_slice()].concat())?;
        match resolved.filter.take() {
            Some(filter) => case(vec![(filter, row)], None),
            None => row,
        }
    };
    let (row, field) = coerce(context, row, &expr_schema(&scope.row())?)?;
    // An edit can add only a nullable aggregate.
    let field = LogicalField::nullable(field.logical_type);
    (resolved.arguments, resolved.argument_types) = (vec![row], vec![field]);
    Ok(resolved)
}

/// The value of a resolved call, given its column.
pub(in crate::bind) fn result(call: &AggregateCall, column: Expr) -> Expr {
    match &call.python {
        Some(callee) if call.function == COLLECTING => callee.clone().call(vec![column]),
        _ => column,
    }
}
