//! Table functions in FROM: `LATERAL TABLE(f(x)) AS t(a, b)`.

use std::sync::Arc;

use datafusion_expr::Expr;
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, TableAlias, TableFactor};
use weir_dataflow::types::{LogicalField, LogicalType};

use super::analyze::{plain_arguments, read_arguments, resolve};
use super::names;
use crate::bind::expr::Analyzer;
use crate::bind::scope::{Scope, name_columns};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::syntax::column_aliases;
use crate::python::Signature;
use crate::rel::expr::{column, type_of};
use crate::rel::inputs::as_input_ref;
use crate::rel::python::{Callee, Calls, ColumnCall, PythonOp, as_call};
use crate::rel::{Column, Projection, Rel, RelOp, RelRef, constant, expr_schema, text};

/// A call that is not yet applied to the relations in front of it.
pub(in crate::bind) struct TableCall {
    function: Arc<Signature>,
    arguments: Vec<Expr>,
    columns: Vec<Column>,
}

type Written<'f> = (Callee, &'f [FunctionArg], Option<&'f TableAlias>);

/// Reads a call over the columns of `left`; `None` if the factor is something else.
pub(in crate::bind) fn read(
    context: &PlanContext<'_>,
    factor: &TableFactor,
    left: &Scope,
) -> Result<Option<(TableCall, Scope)>> {
    let Some((callee, arguments, alias)) = written(context, factor)? else {
        return Ok(None);
    };
    let mut analyzer = Analyzer::new(context, left, "the arguments of a table function")?;
    let values = read_arguments(&mut analyzer, &callee, arguments)?;
    let site = callee.site;
    let located = |error: SqlError| error.at_location(site);
    let schema = expr_schema(&left.row_in_sight())?;
    let callee = resolve(context, &callee, &values, &schema).map_err(located)?;
    let function = callee.function.clone();
    if !function.is_table_function() {
        return Err(
            SqlError::new(format!("'{}' is not a table function", function.name()))
                .hint("call it in SELECT, or use UNNEST if it returns an array")
                .at_location(callee.site),
        );
    }
    if let TableFactor::Function {
        with_ordinality: true,
        ..
    }
    | TableFactor::Table {
        with_ordinality: true,
        ..
    } = factor
    {
        return Err(
            SqlError::unsupported("a table function WITH ORDINALITY").at_location(callee.site)
        );
    }
    let (call, _) = analyzer.coerced(callee.call(values)).map_err(located)?;
    let columns = columns(&function, alias).map_err(located)?;
    let scope = Scope::of_relation(alias.map(|alias| alias.name.value.as_str()), &columns);
    let call = TableCall {
        function,
        arguments: as_call(&call).map_or_else(Vec::new, |(_, arguments)| arguments.to_vec()),
        columns,
    };
    Ok(Some((call, scope)))
}

/// A call with nothing in front of it; `None` if the factor is something else.
pub(in crate::bind) fn alone(
    context: &PlanContext<'_>,
    factor: &TableFactor,
) -> Result<Option<(RelRef, Scope)>> {
    let Some((call, scope)) = read(context, factor, &Scope::default())? else {
        return Ok(None);
    };
    let row = constant::one_row();
    let width = row.columns.len();
    Ok(Some((without(call.apply(row, false)?, 0..width), scope)))
}

/// The function in `LATERAL TABLE(...)`.
pub(in crate::bind) fn lateral_function(factor: &TableFactor) -> Option<&ast::Function> {
    let TableFactor::Function { name, args, .. } = factor else {
        return None;
    };
    match args.as_slice() {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(ast::Expr::Function(function)))]
            if name.to_string().eq_ignore_ascii_case("TABLE") =>
        {
            Some(function)
        }
        _ => None,
    }
}

/// `[LATERAL] TABLE(f(...))` or `[LATERAL] f(...)`, where `f` is a user-defined function.
fn written<'f>(context: &PlanContext<'_>, factor: &'f TableFactor) -> Result<Option<Written<'f>>> {
    let (function, alias) = match (factor, lateral_function(factor)) {
        (TableFactor::Function { alias, .. }, Some(function))
        | (
            TableFactor::TableFunction {
                expr: ast::Expr::Function(function),
                alias,
            },
            _,
        ) => (function, alias),
        (
            TableFactor::Function {
                name, args, alias, ..
            },
            None,
        )
        | (
            TableFactor::Table {
                name,
                args: Some(ast::TableFunctionArgs { args, .. }),
                alias,
                ..
            },
            _,
        ) => {
            return Ok(
                names::find(context, name)?.map(|callee| (callee, args.as_slice(), alias.as_ref()))
            );
        }
        _ => return Ok(None),
    };
    let Some(callee) = names::find(context, &function.name)? else {
        return Ok(None);
    };
    let arguments = plain_arguments(&callee, function)?;
    Ok(Some((callee, arguments, alias.as_ref())))
}

fn columns(function: &Signature, alias: Option<&TableAlias>) -> Result<Vec<Column>> {
    let nullable = |name: &str, field: &LogicalField| {
        column(name, LogicalField::nullable(field.logical_type.clone()))
    };
    let mut columns: Vec<Column> = match &function.result.logical_type {
        LogicalType::Row(fields) => fields.iter().map(|(name, it)| nullable(name, it)).collect(),
        _ => vec![nullable("f0", &function.result)],
    };
    let owner = format!("'{}' returns", function.name());
    name_columns(&mut columns, &column_aliases(alias), &owner)?;
    Ok(columns)
}

impl TableCall {
    /// Each row of `left` with each of its results. With `outer`, a row without results is kept.
    pub fn apply(self, left: RelRef, outer: bool) -> Result<RelRef> {
        let width = left.columns.len();
        let schema = expr_schema(&left.columns)?;
        let mut projection = Projection::of(&left);
        let mut arguments = Vec::with_capacity(self.arguments.len());
        for argument in self.arguments {
            arguments.push(as_input_ref(&argument).unwrap_or(projection.exprs.len()));
            if as_input_ref(&argument).is_none() {
                let name = text::expr(&argument, &left.columns);
                let field = type_of(&argument, &schema)?;
                projection.push(argument, column(&name, field));
            }
        }
        let computed = width..projection.exprs.len();
        let input = projection.over(left);
        let columns = [input.columns.clone(), self.columns].concat();
        let call = ColumnCall {
            function: self.function,
            arguments,
            condition: None,
        };
        let (window, calls) = (input.window, Calls::Table { call, outer });
        let rel = Rel::new(RelOp::Python(PythonOp { input, calls }), columns, window);
        Ok(without(rel, computed))
    }
}

fn without(rel: RelRef, dropped: std::ops::Range<usize>) -> RelRef {
    let kept = (0..rel.columns.len()).filter(|index| !dropped.contains(index));
    Rel::select(rel, kept)
}
