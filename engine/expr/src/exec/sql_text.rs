//! Decoded expressions as SQL, for error messages.

use datafusion_common::ScalarValue;
use datafusion_expr::Operator;
use datafusion_physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, NegativeExpr, NotExpr,
};

use super::build::{literal, literal_text};
use super::{Expr, Kind, Node, resized_operand};
use crate::cast::{SIZED, is_cast};
use crate::error::{SHOWN_CHARS, shortened};
use crate::functions::{NEGATE, without_wrapping};

/// Longer strings are cut off, so that the other operands still fit into the message.
const LITERAL_CHARS: usize = 60;

pub(super) fn of_node(kind: Kind, operands: &[Expr]) -> String {
    let text = match (kind, operands) {
        (Kind::Call(function), _) => call(function.sql_name(), operands),
        (Kind::Connective(operator) | Kind::Float(operator, _) | Kind::Chain(operator), _) => {
            infix(&symbol(operator), operands)
        }
        (Kind::Coalesce, _) => call("COALESCE", operands),
        (Kind::In, [value, items @ ..]) => format!("{} IN ({})", operand(value), list(items)),
        (Kind::Postponed | Kind::OrNull, [value, ..]) => text(value),
        (Kind::In | Kind::Branch | Kind::Postponed | Kind::Resize(_), _) => list(operands),
        (Kind::Early | Kind::Check | Kind::OrNull | Kind::Failure, _) => list(operands),
        (Kind::Saturated, _) => list(operands),
    };
    shortened(&text).into_owned()
}

fn call(name: &str, arguments: &[Expr]) -> String {
    let name = without_wrapping(name);
    if let Some(symbol) = operator_of(name) {
        let count = if name == "__concat" { usize::MAX } else { 2 };
        return infix(symbol, &arguments[..count.min(arguments.len())]);
    }
    let name_of = |argument| literal_text(argument).unwrap_or_default();
    match (name, arguments) {
        (_, [value, _, to, ..]) if is_cast(name) || matches!(name, "__legacy_cast" | SIZED) => {
            format!("CAST({} AS {})", text(value), name_of(to))
        }
        ("__try_cast", [value, _, to, ..]) => {
            format!("TRY_CAST({} AS {})", text(value), name_of(to))
        }
        (NEGATE, [value]) => format!("-{}", operand(value)),
        ("__field", [row, path @ ..]) => {
            let path: Vec<&str> = path.iter().map(name_of).collect();
            format!("{}.{}", operand(row), path.join("."))
        }
        ("ITEM" | "__variant_field" | "__variant_element", [collection, index]) => {
            format!("{}[{}]", operand(collection), text(index))
        }
        ("ARRAY" | "MAP", _) => format!("{name}[{}]", list(arguments)),
        // The other arguments stand for clauses.
        ("JSON_VALUE" | "JSON_QUERY" | "JSON_EXISTS", [_, _, _, ..]) => {
            format!("{name}({})", list(&arguments[..2]))
        }
        ("JSON_OBJECT" | "JSON_ARRAY", [_, parts @ ..]) => format!("{name}({})", list(parts)),
        _ if crate::coerce::is_annotation(name) => list(arguments),
        _ => {
            let name = name.trim_start_matches('_').to_uppercase();
            format!("{name}({})", list(arguments))
        }
    }
}

fn operator_of(function: &str) -> Option<&'static str> {
    Some(match without_wrapping(function) {
        "__plus" => "+",
        "__minus" => "-",
        "__times" => "*",
        "__divide" => "/",
        "__concat" => "||",
        "__like" => "LIKE",
        "__similar" => "SIMILAR TO",
        _ => return None,
    })
}

fn symbol(operator: Operator) -> String {
    match operator {
        Operator::NotEq => "<>".to_owned(),
        other => other.to_string(),
    }
}

fn text(expr: &Expr) -> String {
    if let Some(node) = expr.downcast_ref::<Node>() {
        node.text.to_string()
    } else if let Some(column) = expr.downcast_ref::<Column>() {
        column.name().to_owned()
    } else if let Some(value) = literal(expr) {
        constant(value)
    } else if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
        let (left, right) = (operand(binary.left()), operand(binary.right()));
        format!("{left} {} {right}", symbol(*binary.op()))
    } else if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        // Mostly an implicit widening that the user did not write.
        operand(cast.expr())
    } else if let Some(not) = expr.downcast_ref::<NotExpr>() {
        format!("NOT {}", operand(not.arg()))
    } else if let Some(negative) = expr.downcast_ref::<NegativeExpr>() {
        format!("-{}", operand(negative.arg()))
    } else if let Some(test) = expr.downcast_ref::<IsNullExpr>() {
        format!("{} IS NULL", operand(test.arg()))
    } else if let Some(test) = expr.downcast_ref::<IsNotNullExpr>() {
        format!("{} IS NOT NULL", operand(test.arg()))
    } else if let Some(test) = expr.downcast_ref::<InListExpr>() {
        let not = if test.negated() { "NOT " } else { "" };
        format!("{} {not}IN ({})", operand(test.expr()), list(test.list()))
    } else if let Some(case) = super::case::definition(expr) {
        let branches = case.when_then_expr().iter();
        // The planner makes a column of VALUES of a CASE on the row's number.
        if branches
            .clone()
            .all(|(when, _)| text(when).starts_with("#row = "))
        {
            let values = branches.map(|(_, then)| then).chain(case.else_expr());
            return format!("(VALUES {})", joined(values.map(text), ", "));
        }
        let branches =
            branches.map(|(when, then)| format!("WHEN {} THEN {}", text(when), text(then)));
        let otherwise = case.else_expr().into_iter();
        let otherwise = otherwise.map(|value| format!("ELSE {}", text(value)));
        format!("CASE {} END", joined(branches.chain(otherwise), " "))
    } else {
        expr.to_string()
    }
}

/// In parentheses if it has an operator.
fn operand(expr: &Expr) -> String {
    let expr = resized_operand(expr).unwrap_or(expr);
    let has_operator = match expr.downcast_ref::<Node>().map(|node| node.kind) {
        Some(Kind::Call(function)) => operator_of(function.sql_name()).is_some(),
        Some(kind) => kind != Kind::Coalesce,
        None => expr.downcast_ref::<BinaryExpr>().is_some(),
    };
    match has_operator {
        true => format!("({})", text(expr)),
        false => text(expr),
    }
}

fn constant(value: &ScalarValue) -> String {
    match value {
        ScalarValue::Utf8(Some(text)) => {
            let start: String = text.chars().take(LITERAL_CHARS).collect();
            let rest = if start.len() < text.len() { "..." } else { "" };
            format!("'{}{rest}'", start.replace('\'', "''"))
        }
        ScalarValue::Decimal128(Some(unscaled), _, scale) => {
            let mut text = String::new();
            crate::value::decimal::write(&mut text, *unscaled, *scale);
            text
        }
        ScalarValue::DurationMillisecond(Some(millis)) => {
            format!("INTERVAL '{}' SECOND", *millis as f64 / 1000.0)
        }
        ScalarValue::IntervalYearMonth(Some(months)) => format!("INTERVAL '{months}' MONTH"),
        other => other.to_string(),
    }
}

fn list(exprs: &[Expr]) -> String {
    joined(exprs.iter().map(text), ", ")
}

fn infix(symbol: &str, operands: &[Expr]) -> String {
    joined(operands.iter().map(operand), &format!(" {symbol} "))
}

/// Stops when the text is too long to be shown.
fn joined(parts: impl Iterator<Item = String>, separator: &str) -> String {
    let mut text = String::new();
    for (index, part) in parts.enumerate() {
        if index > 0 {
            text.push_str(separator);
        }
        text.push_str(&part);
        if text.chars().count() > SHOWN_CHARS {
            break;
        }
    }
    text
}
