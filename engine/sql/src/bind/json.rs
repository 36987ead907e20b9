//! The JSON functions' clauses (see [`crate::parse::forms`]) as arguments of the functions that compute them.

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use sqlparser::ast::{
    self, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList,
    JsonNullClause,
};
use weir_dataflow::types::LogicalType;
use weir_expr::coerce::types::{is_numeric, is_text};

use super::expr::{Analyzer, unsupported};
use crate::error::{Result, SqlError};
use crate::parse::syntax::{as_text, call_of, positional};
use crate::parse::types::parse_type_text;
use crate::rel::expr::{literal_expr, scalar, text};

/// A call of a function that has clauses; `None` if it is none of these.
pub(super) fn call(
    analyzer: &mut Analyzer<'_>,
    name: &str,
    list: &FunctionArgumentList,
    whole: &ast::Expr,
) -> Result<Option<Expr>> {
    let arguments = match name.to_ascii_uppercase().as_str() {
        "JSON_VALUE" => {
            let texts = [
                ("RETURNING", "STRING"),
                ("ON_EMPTY", "NULL"),
                ("ON_ERROR", "NULL"),
            ];
            let mut arguments = over_text(analyzer, list, &texts, whole)?;
            for default in ["DEFAULT_ON_EMPTY", "DEFAULT_ON_ERROR"] {
                arguments.push(match clause(list, default) {
                    Some(value) => analyzer.raw(value)?,
                    None => literal_expr(ScalarValue::Null),
                });
            }
            arguments
        }
        "JSON_QUERY" => {
            let texts = [
                ("RETURNING", "STRING"),
                ("WRAPPER", "WITHOUT"),
                ("ON_EMPTY", "NULL"),
                ("ON_ERROR", "NULL"),
            ];
            over_text(analyzer, list, &texts, whole)?
        }
        "JSON_EXISTS" => over_text(analyzer, list, &[("ON_ERROR", "FALSE")], whole)?,
        "JSON_OBJECT" => members(analyzer, list, whole, true)?,
        "JSON_ARRAY" => members(analyzer, list, whole, false)?,
        "JSON" => {
            return Err(SqlError::new(
                "JSON() is allowed only as a value in JSON_OBJECT or JSON_ARRAY",
            )
            .at(whole));
        }
        _ => return Ok(None),
    };
    check_returning(name, list).map_err(|error| error.at(whole))?;
    scalar(name, arguments)
        .map(Some)
        .map_err(|error| error.at(whole))
}

/// The types that Flink's functions return.
fn check_returning(name: &str, list: &FunctionArgumentList) -> Result<()> {
    let Some(written) = clause(list, "RETURNING").and_then(as_text) else {
        return Ok(());
    };
    let is_value = name.eq_ignore_ascii_case("JSON_VALUE");
    let is_supported = match parse_type_text(written)?.logical_type {
        LogicalType::Array(element) => {
            !is_value && element.nullable && is_scalar(&element.logical_type)
        }
        other => is_text(&other) || (is_value && is_scalar(&other)),
    };
    if is_supported {
        return Ok(());
    }
    let supported = if is_value {
        "STRING, BOOLEAN and numbers"
    } else {
        "STRING, and an ARRAY of STRING, BOOLEAN or numbers"
    };
    Err(
        SqlError::new(format!("{name} does not support RETURNING {written}"))
            .hint(format!("supported types: {supported}")),
    )
}

fn is_scalar(of: &LogicalType) -> bool {
    is_text(of) || is_numeric(of) || *of == LogicalType::Boolean
}

/// The text and the path, then each clause's text or what holds without it.
fn over_text(
    analyzer: &mut Analyzer<'_>,
    list: &FunctionArgumentList,
    clauses: &[(&str, &str)],
    whole: &ast::Expr,
) -> Result<Vec<Expr>> {
    let mut arguments = Vec::new();
    for argument in &list.args {
        match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => {
                arguments.push(analyzer.raw(expr)?)
            }
            FunctionArg::Named { .. } => {}
            _ => return Err(unsupported(whole)),
        }
    }
    for (name, default) in clauses {
        let written = clause(list, name).and_then(as_text);
        arguments.push(text(written.unwrap_or(default)));
    }
    Ok(arguments)
}

fn clause<'l>(list: &'l FunctionArgumentList, wanted: &str) -> Option<&'l ast::Expr> {
    list.args.iter().find_map(|argument| match argument {
        FunctionArg::Named {
            name,
            arg: FunctionArgExpr::Expr(value),
            ..
        } if name.value == wanted => Some(value),
        _ => None,
    })
}

/// The arguments of JSON_OBJECT or JSON_ARRAY.
fn members(
    analyzer: &mut Analyzer<'_>,
    list: &FunctionArgumentList,
    whole: &ast::Expr,
    is_object: bool,
) -> Result<Vec<Expr>> {
    let mut spec = on_null(list, if is_object { "NULL" } else { "ABSENT" });
    let mut arguments = Vec::new();
    for argument in &list.args {
        let value = match argument {
            FunctionArg::ExprNamed {
                name: key,
                arg: FunctionArgExpr::Expr(value),
                ..
            } if is_object => {
                arguments.push(analyzer.raw(key)?);
                value
            }
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) if !is_object => value,
            _ => return Err(unsupported(whole)),
        };
        arguments.push(part(analyzer, value, &mut spec)?);
    }
    arguments.insert(0, text(&spec));
    Ok(arguments)
}

fn on_null(list: &FunctionArgumentList, default: &str) -> String {
    let written = list.clauses.iter().find_map(|clause| match clause {
        FunctionArgumentClause::JsonNullClause(JsonNullClause::NullOnNull) => Some("NULL"),
        FunctionArgumentClause::JsonNullClause(JsonNullClause::AbsentOnNull) => Some("ABSENT"),
        _ => None,
    });
    format!("{} ", written.unwrap_or(default))
}

/// A value; the text of a nested JSON function is JSON already, any other text is a string.
fn part(analyzer: &mut Analyzer<'_>, value: &ast::Expr, spec: &mut String) -> Result<Expr> {
    if let Some(function) = call_of(value, "JSON")
        && let ast::FunctionArguments::List(list) = &function.args
    {
        let Some(inner) = list.args.as_array().and_then(|[only]| positional(only)) else {
            return Err(SqlError::new("JSON() requires one string argument").at(value));
        };
        spec.push('j');
        return analyzer.raw(inner);
    }
    let built = call_of(value, "JSON_OBJECT").or(call_of(value, "JSON_ARRAY"));
    spec.push(if built.is_some() { 'j' } else { 'v' });
    analyzer.raw(value)
}
