//! The calls that a warning can name as failing on some rows. [`super::can_fail`] must err on the safe side, and this must not.

use datafusion_common::ScalarValue;
use datafusion_physical_expr::expressions::{BinaryExpr, CastExpr, Column};

use super::build::{literal, literal_text};
use super::{Expr, Kind, Node, can_fail, case, fallible, function_name, resized_operand};
use crate::cast::is_cast;
use crate::coerce::is_annotation;

/// Why a call can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Risk {
    /// Text is converted to another type.
    Conversion,
    Division,
    /// ERROR ON ERROR or ERROR ON EMPTY.
    ErrorClause,
    /// A NULL or duplicate key in JSON_OBJECTAGG.
    ObjectKeys,
    Argument,
}

/// A part of an expression that fails on some rows.
#[derive(Debug)]
pub struct RiskyCall {
    /// As SQL.
    pub text: String,
    pub risk: Risk,
    /// For each argument, the input column that it is, apart from casts.
    pub columns: Vec<Option<usize>>,
}

/// The risky calls of a decoded expression, which is evaluated only for rows that pass `filter`.
pub fn risky_calls(expr: &Expr, filter: Option<&Expr>) -> Vec<RiskyCall> {
    let guards = || parts(expr).chain(filter.into_iter().flat_map(parts));
    let risky = parts_within(expr, raises).filter_map(|part| {
        let node = part.downcast_ref::<Node>()?;
        let risk = risk(node)?;
        if risk == Risk::Division && excludes_zero(node.operands.get(1)?, guards()) {
            return None;
        }
        let column = |operand| Some(plain(operand).downcast_ref::<Column>()?.index());
        Some(RiskyCall {
            text: node.text.to_string(),
            risk,
            columns: node.operands.iter().map(column).collect(),
        })
    });
    if can_fail(expr) {
        risky.collect()
    } else {
        Vec::new()
    }
}

/// Whether the errors of the operands are those of the node.
fn raises(expr: &Expr) -> bool {
    let node = expr.downcast_ref::<Node>();
    !node.is_some_and(|node| {
        matches!(
            (node.kind, node.operands.len()),
            (Kind::Early | Kind::OrNull, 1)
        )
    })
}

pub(super) fn parts(expr: &Expr) -> impl Iterator<Item = &Expr> {
    parts_within(expr, |_| true)
}

fn parts_within(expr: &Expr, enters: fn(&Expr) -> bool) -> impl Iterator<Item = &Expr> {
    let mut pending = vec![expr];
    std::iter::from_fn(move || {
        let part = pending.pop()?;
        if enters(part) {
            pending.extend(part.children().into_iter().rev());
        }
        Some(part)
    })
}

fn risk(node: &Node) -> Option<Risk> {
    let (Kind::Call(function), arguments) = (node.kind, &node.operands) else {
        return None;
    };
    if !fallible::call(function, arguments, &node.data_type) {
        return None;
    }
    let text = |index: usize| arguments.get(index).and_then(literal_text);
    let says_error = (2..arguments.len()).any(|index| text(index) == Some("ERROR"));
    let varies = |first: usize, step: usize| {
        let mut chosen = arguments.iter().skip(first).step_by(step);
        chosen.any(|argument| literal(argument).is_none())
    };
    let is_risky = match function.sql_name() {
        name if is_cast(name) => {
            return (strings(text(1)?) > strings(text(2)?)).then_some(Risk::Conversion);
        }
        "__divide" | "MOD" => return Some(Risk::Division),
        "__json_objectagg" => return Some(Risk::ObjectKeys),
        "JSON_VALUE" | "JSON_QUERY" | "JSON_EXISTS" if says_error => {
            return Some(Risk::ErrorClause);
        }
        // These fail only far outside the range of ordinary values.
        "TIMESTAMPADD" | "TIMESTAMPDIFF" | "__difference" | "TO_TIMESTAMP_LTZ" => false,
        "JSON_ARRAY" | "__percentile" => false,
        "MAP" => varies(0, 2),
        "JSON_OBJECT" => varies(1, 2),
        "LPAD" | "RPAD" | "REPEAT" => varies(1, usize::MAX),
        "RAND_INTEGER" => varies(arguments.len().saturating_sub(1), 1),
        "STR_TO_MAP" => varies(1, 1),
        "__like" => varies(2, 1),
        _ => true,
    };
    is_risky.then_some(Risk::Argument)
}

/// How many character or binary strings a type contains.
fn strings(sql_type: &str) -> usize {
    let names = ["CHAR", "STRING", "BINARY", "BYTES"].into_iter();
    names.map(|name| sql_type.matches(name).count()).sum()
}

/// Without the conversions around it.
fn plain(mut expr: &Expr) -> &Expr {
    while (expr.downcast_ref::<CastExpr>().is_some()
        || resized_operand(expr).is_some()
        || function_name(expr)
            .is_some_and(|name| is_cast(name) || is_annotation(name) || name == crate::cast::SIZED))
        && let Some(inner) = expr.children().first()
    {
        expr = inner;
    }
    expr
}

/// Whether the divisor is `NULLIF(value, 0)`, or some condition compares it with 0.
fn excludes_zero<'a>(divisor: &Expr, mut conditions: impl Iterator<Item = &'a Expr>) -> bool {
    let is_zero = |expr: &Expr| {
        literal(plain(expr)).is_some_and(|value| {
            ScalarValue::new_zero(&value.data_type()).is_ok_and(|zero| zero == *value)
        })
    };
    let divisor = plain(divisor);
    if function_name(divisor) == Some("__nullif") {
        return divisor.children().into_iter().any(is_zero);
    }
    // A short NULLIF has become a CASE.
    let otherwise = case::definition(divisor).and_then(|case| case.else_expr());
    let divisor = otherwise.map_or(divisor, plain);
    conditions.any(|condition| {
        let binary = condition.downcast_ref::<BinaryExpr>();
        binary.is_some_and(|binary| {
            let (left, right) = (binary.left(), binary.right());
            let compares = |value, zero| **plain(value) == **divisor && is_zero(zero);
            binary.op().negate().is_some() && (compares(left, right) || compares(right, left))
        })
    })
}
