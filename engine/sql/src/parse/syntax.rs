//! Reads and builds common parts of syntax trees.

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, SelectItem, TableAlias,
    Value,
};

/// The value of an argument that has no name and is not `*`.
pub(crate) fn positional(argument: &FunctionArg) -> Option<&Expr> {
    match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    }
}

/// The arguments in the parentheses of a call, if it has any.
pub(crate) fn arguments(function: &Function) -> &[FunctionArg] {
    match &function.args {
        FunctionArguments::List(list) => &list.args,
        _ => &[],
    }
}

/// The call, if the expression is one of the function with this name.
pub(crate) fn call_of<'e>(expr: &'e Expr, name: &str) -> Option<&'e Function> {
    match expr {
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case(name) => Some(call),
        _ => None,
    }
}

/// Whether the expression is a call with OVER.
pub(crate) fn is_over(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(call) if call.over.is_some())
}

/// The text of a literal in single quotes.
pub(crate) fn as_text(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Value(literal) if let Value::SingleQuotedString(text) = &literal.value => Some(text),
        _ => None,
    }
}

pub(crate) fn text(value: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(value.to_owned()))
}

/// The expression of an item of the SELECT list that is no wildcard.
pub(crate) fn item_expr(item: &SelectItem) -> Option<&Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// The column names in `AS alias (a, b)`.
pub(crate) fn column_aliases(alias: Option<&TableAlias>) -> Vec<Ident> {
    let columns = alias.into_iter().flat_map(|alias| &alias.columns);
    columns.map(|column| column.name.clone()).collect()
}
