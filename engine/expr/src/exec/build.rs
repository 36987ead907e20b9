//! Chooses the node for each operator. DataFusion's own is used wherever it gives Flink's result.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion_common::{Result, ScalarValue};
use datafusion_expr::Operator;
use datafusion_physical_expr::expressions::{
    BinaryExpr, CastExpr, InListExpr, Literal, NegativeExpr, NotExpr, lit,
};

use super::float::{Order, is_float};
use super::long;
use super::wide::{self, Widening, can_exceed};
use super::{Expr, Kind, Node, can_fail, function_name, is_volatile};
use crate::coerce::{AS_FLOAT, KNOWN_AS, OF_DECIMAL, arithmetic};
use crate::functions::attempt::{CHECK, EARLY, FAILURE, OR_NULL, POSTPONED};
use crate::functions::{self, Function, NEGATE};
use crate::{size, width};

/// A longer chain becomes one node, which keeps the tree shallow.
const NESTED_OPERANDS: usize = 4;
/// The copies of a smaller literal are not worth counting.
const SMALL_LITERAL_BYTES: usize = 256;

/// `first operator second operator others...`, combined from left to right.
pub(crate) fn binary(
    operator: Operator,
    [first, second]: [Expr; 2],
    others: Vec<Expr>,
    input: &Schema,
) -> Result<Expr> {
    if operator.is_logic_operator() {
        let operands = [first, second].into_iter().chain(others);
        return Ok(connective(operator, operands.collect()));
    }
    if let Ok(data_type) = first.data_type(input)
        && let Some(function) = integer_function(operator, &data_type)
    {
        let operands: Vec<Expr> = [first, second].into_iter().chain(others).collect();
        if operands.len() > NESTED_OPERANDS {
            return Ok(Node::create(Kind::Chain(operator), operands, data_type));
        }
        let step = |left, right| call(function, vec![left, right], data_type.clone());
        let first = Arc::clone(&operands[0]);
        return Ok(operands.into_iter().skip(1).fold(first, step));
    }
    let is_comparison = operator.negate().is_some();
    let head = if is_comparison && has_type(&first, input, is_float) {
        float_comparison(first, operator, second)
    } else {
        let widening = Widening::of([&first, &second]);
        let sides = [
            long::compared(&first, &second),
            long::compared(&second, &first),
        ];
        let [first, second] = sides.map(|operand| widening.widen(operand));
        Arc::new(BinaryExpr::new(first, operator, second))
    };
    if others.len() + 2 <= NESTED_OPERANDS {
        return Ok(nested(head, operator, others));
    }
    let data_type = head.data_type(input)?;
    let operands = std::iter::once(head).chain(others).collect();
    Ok(Node::create(Kind::Chain(operator), operands, data_type))
}

/// The function that replaces an operator of integers, because DataFusion's wraps around.
pub(super) fn integer_function(
    operator: Operator,
    operand: &DataType,
) -> Option<&'static Function> {
    let arithmetic = arithmetic(operator).filter(|_| operand.is_integer())?;
    functions::find(arithmetic.function())
}

pub(crate) fn negative(operand: Expr, input: &Schema) -> Expr {
    match (operand.data_type(input), functions::find(NEGATE)) {
        (Ok(result), Some(negate))
            if result.is_integer() || result.is_temporal() || can_exceed(&operand) =>
        {
            call(negate, vec![operand], result)
        }
        _ => Arc::new(NegativeExpr::new(operand)),
    }
}

/// The planner's own cast, which changes no exact number. It narrows a column that travels in a wider type than its declared one.
pub(crate) fn cast(value: Expr, to: DataType, input: &Schema) -> Expr {
    let from = value.data_type(input).ok();
    match from.as_ref().and_then(width::digits) {
        Some(from) if can_exceed(&value) || wide::narrows(from, &to) => {
            wide::resize(value, from, to)
        }
        _ => Arc::new(CastExpr::new(value, to, None)),
    }
}

/// The operand of a test for NULL.
pub(crate) fn tested(value: Expr) -> Expr {
    Widening::of([&value]).widen(value)
}

fn nested(first: Expr, operator: Operator, others: impl IntoIterator<Item = Expr>) -> Expr {
    let combine = |left, right| -> Expr { Arc::new(BinaryExpr::new(left, operator, right)) };
    others.into_iter().fold(first, combine)
}

fn connective(operator: Operator, operands: Vec<Expr>) -> Expr {
    if let [first, others @ ..] = operands.as_slice()
        && operands.len() <= NESTED_OPERANDS
        && !operands.iter().any(can_fail)
    {
        return nested(Arc::clone(first), operator, others.iter().cloned());
    }
    let mut flat = Vec::with_capacity(operands.len());
    for operand in operands {
        match connected(&operand) {
            Some((inner, parts)) if inner == operator => flat.extend(parts),
            _ => flat.push(operand),
        }
    }
    Node::create(Kind::Connective(operator), flat, DataType::Boolean)
}

/// The operator and the operands of an AND or OR.
fn connected(expr: &Expr) -> Option<(Operator, Vec<Expr>)> {
    let operator = match expr.downcast_ref::<Node>().map(|node| node.kind) {
        Some(Kind::Connective(operator)) => operator,
        _ => *expr.downcast_ref::<BinaryExpr>()?.op(),
    };
    let operands = || expr.children().into_iter().cloned().collect();
    operator.is_logic_operator().then(|| (operator, operands()))
}

/// Flink compares with `Double.compare` if one side is a DECIMAL, and its planner decides `x = x`
/// without looking at the value.
fn float_comparison(left: Expr, operator: Operator, right: Expr) -> Expr {
    let of_decimal = |operand: &Expr| function_name(operand) == Some(OF_DECIMAL);
    let is_same = left.as_ref() == right.as_ref() && !is_volatile(&left);
    let order = match is_same || of_decimal(&left) || of_decimal(&right) {
        true => Order::Total,
        false => Order::Ieee,
    };
    let kind = Kind::Float(operator, order);
    Node::create(kind, vec![left, right], DataType::Boolean)
}

/// Flink's planner rewrites `NOT (a < b)` to `a >= b`, which is not the same for NaN.
pub(crate) fn not(operand: Expr) -> Expr {
    negated(&operand).unwrap_or_else(|| Arc::new(NotExpr::new(operand)))
}

/// The negation, if it reaches a comparison of floating-point numbers.
fn negated(expr: &Expr) -> Option<Expr> {
    if let Some(node) = expr.downcast_ref::<Node>()
        && let Kind::Float(operator, order) = node.kind
    {
        let kind = Kind::Float(operator.negate()?, order);
        return Some(Node::create(kind, node.operands.clone(), DataType::Boolean));
    }
    let (operator, operands) = connected(expr)?;
    let pushed: Vec<Option<Expr>> = operands.iter().map(negated).collect();
    if pushed.iter().all(Option::is_none) {
        return None;
    }
    let operands = pushed.into_iter().zip(operands);
    let operands =
        operands.map(|(pushed, operand)| pushed.unwrap_or_else(|| Arc::new(NotExpr::new(operand))));
    let dual = match operator {
        Operator::And => Operator::Or,
        _ => Operator::And,
    };
    Some(connective(dual, operands.collect()))
}

/// DataFusion looks up a value among several constants by its bits, which differ for 0.0 and -0.0.
pub(crate) fn in_list(
    value: Expr,
    items: Vec<Expr>,
    negated: bool,
    input: &Schema,
) -> Result<Expr> {
    let widening = Widening::of(items.iter().chain([&value]));
    let value = widening.widen(value);
    let items = Vec::from_iter(items.into_iter().map(|item| widening.widen(item)));
    let is_key = |item: &Expr| match literal(item) {
        Some(ScalarValue::Float64(Some(number))) => *number != 0.0,
        Some(ScalarValue::Float32(Some(number))) => *number != 0.0,
        constant => constant.is_some(),
    };
    let is_lookup = items.len() > 1 && items.iter().all(is_key);
    let is_guarded = items.iter().any(can_fail) && !has_type(&value, input, DataType::is_nested);
    if is_lookup || !(is_guarded || has_type(&value, input, is_float)) {
        return Ok(Arc::new(InListExpr::try_new(value, items, negated, input)?));
    }
    let operands = std::iter::once(value).chain(items).collect();
    let found = Node::create(Kind::In, operands, DataType::Boolean);
    Ok(if negated { not(found) } else { found })
}

/// A THEN or ELSE value.
pub(crate) fn branch(value: Expr, input: &Schema) -> Expr {
    let may_be_large = match literal(&value) {
        Some(constant) => constant.size() > SMALL_LITERAL_BYTES,
        None => !value.children().is_empty(),
    };
    match value.data_type(input) {
        Ok(data_type) if may_be_large && size::varies(&data_type) => {
            Node::create(Kind::Branch, vec![value], data_type)
        }
        _ => value,
    }
}

pub(crate) fn call(
    function: &'static Function,
    mut arguments: Vec<Expr>,
    result: DataType,
) -> Expr {
    let widening = Widening::of(&arguments);
    match (function.sql_name(), arguments.as_slice()) {
        ("COALESCE" | "IFNULL" | "GREATEST" | "LEAST", _)
            if let Some(wide) = widening.data_type() =>
        {
            let choices = arguments.into_iter().map(|choice| widening.widen(choice));
            return widening.narrow(call(function, choices.collect(), wide));
        }
        ("__times" | "__divide", _) if result.is_temporal() => {
            arguments = arguments.into_iter().map(wide::as_bigint).collect();
        }
        ("COALESCE" | "IFNULL", [_, others @ ..]) if others.iter().any(can_fail) => {
            return Node::create(Kind::Coalesce, arguments, result);
        }
        (EARLY, [_]) => return Node::create(Kind::Early, arguments, result),
        (CHECK, [_]) => return Node::create(Kind::Check, arguments, result),
        (OR_NULL, [_, ..]) => return Node::create(Kind::OrNull, arguments, result),
        (FAILURE, [_, ..]) => {
            let values = arguments.into_iter().map(tested).collect();
            return Node::create(Kind::Failure, values, result);
        }
        (POSTPONED, [value, message]) => {
            let operands = vec![widening.widen(Arc::clone(value)), Arc::clone(message)];
            let data_type = widening.data_type().unwrap_or(result);
            return widening.narrow(Node::create(Kind::Postponed, operands, data_type));
        }
        (AS_FLOAT, [value]) => {
            if let Some(ScalarValue::Float64(Some(value))) = literal(value) {
                return lit(f64::from(*value as f32));
            }
        }
        (KNOWN_AS, [_, value]) => return Arc::clone(value),
        (KNOWN_AS, [_]) => {
            if let Ok(zero) = ScalarValue::new_zero(&result) {
                return lit(zero);
            }
        }
        ("JSON_STRING", [value]) if builds_json(value) => return Arc::clone(value),
        ("JSON_OBJECT", [_, ..]) => embed_json(&mut arguments, 2),
        ("JSON_ARRAY", [_, ..]) => embed_json(&mut arguments, 1),
        _ => {}
    }
    Node::create(Kind::Call(function), arguments, result)
}

/// As in Flink, such a result is embedded as JSON instead of as a string. This is decided here
/// because the call may come from a view.
fn builds_json(expr: &Expr) -> bool {
    matches!(function_name(expr), Some("JSON_OBJECT" | "JSON_ARRAY"))
}

/// Updates the flags in the first argument (see `json_build.rs`); every `step`th argument is a value.
fn embed_json(arguments: &mut [Expr], step: usize) {
    let Some((on_null, flags)) = literal_text(&arguments[0]).and_then(|spec| spec.split_once(' '))
    else {
        return;
    };
    let values = arguments.iter().skip(step).step_by(step);
    let flags = flags.chars().zip(values);
    let flags = flags.map(|(flag, value)| if builds_json(value) { 'j' } else { flag });
    arguments[0] = lit(format!("{on_null} {}", flags.collect::<String>()));
}

fn has_type(expr: &Expr, input: &Schema, test: fn(&DataType) -> bool) -> bool {
    expr.data_type(input).is_ok_and(|found| test(&found))
}

pub(super) fn literal(expr: &Expr) -> Option<&ScalarValue> {
    expr.downcast_ref::<Literal>().map(Literal::value)
}

pub(super) fn literal_text(expr: &Expr) -> Option<&str> {
    literal(expr)?.try_as_str().flatten()
}

#[cfg(test)]
mod tests {
    use crate::functions::lookup;
    use crate::testing::*;

    #[test]
    fn a_stored_call_with_an_invalid_constant_fails_its_rows() {
        let time = || ts("2025-12-30 00:00:00");
        for (name, arguments, expected) in [
            ("REGEXP", args!["a(", lit("a(")], "a("),
            ("REGEXP_EXTRACT", args!["a(", lit("a(")], "a("),
            ("JSON_EXISTS", args!["[1]", lit("$["), lit("TRUE")], "$["),
            ("DATE_FORMAT", args![time(), lit("YYYY-MM-dd")], "'yyyy'"),
        ] {
            let operands = (0..arguments.len()).map(|index| operand(&arguments, index, true));
            let call = lookup(name).unwrap().call(operands.collect());
            let error = run_unchecked(call, &arguments).unwrap_err();
            assert!(error.contains(expected), "{name}: {error}");
        }
    }
}
