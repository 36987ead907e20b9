//! Builds the nodes of expressions in their normal form. The README lists these rewrites, and why each one holds.

use std::collections::BTreeSet;

use weir_dataflow::types::LogicalType;
use weir_expr::cast::{SIZED, is_cast};
use weir_expr::coerce::types::{is_exact, is_integer, is_numeric};
use weir_expr::coerce::{KNOWN_AS, is_annotation, reads_time_text};
use weir_expr::functions::attempt::{CHECK, EARLY, FAILURE, OR_NULL, POSTPONED};
use weir_expr::functions::{NEGATE, without_wrapping};
use weir_proto::v1::expression_node::literal::Value;
use weir_proto::v1::expression_node::{Binary, Case, Unary};

use super::difference::{Retyping, is_lossless};
use super::{Definition, Op, Past, joined};

/// A wider AND or OR is not merged into another one.
const PARTS_MAX: usize = 4096;

pub(super) fn unary(operator: Unary, operands: Vec<Definition>) -> Definition {
    if operator == Unary::Negate {
        let data_type = type_at(&operands, 0);
        return function(NEGATE, operands, data_type);
    }
    let name = operator.as_str_name().trim_start_matches("UNARY_");
    Definition::call(Op::Unary(operator), name, operands).or_of_type(Some(LogicalType::Boolean))
}

pub(super) fn binary(operator: Binary, operands: Vec<Definition>) -> Option<Definition> {
    let name = match operator {
        Binary::And | Binary::Or => return Some(connective(operator, operands)),
        Binary::Plus => "__plus",
        Binary::Minus => "__minus",
        Binary::Multiply => "__times",
        Binary::Divide => "__divide",
        Binary::Modulo => "MOD",
        _ => return (operands.into_iter()).reduce(|left, right| comparison(operator, left, right)),
    };
    operands.into_iter().reduce(|left, right| {
        let data_type = left.data_type().cloned();
        function(name, vec![left, right], data_type)
    })
}

/// `a > b` is `b < a`, and the sides of an equality have no order.
fn comparison(operator: Binary, left: Definition, right: Definition) -> Definition {
    let (symbol, normal, is_reversed) = match operator {
        Binary::Less => ("<", operator, false),
        Binary::LessOrEqual => ("<=", operator, false),
        Binary::Greater => (">", Binary::Less, true),
        Binary::GreaterOrEqual => (">=", Binary::LessOrEqual, true),
        Binary::Equal => ("=", operator, left.shape() > right.shape()),
        Binary::NotEqual => ("<>", operator, left.shape() > right.shape()),
        _ => {
            let name = operator.as_str_name().trim_start_matches("BINARY_");
            (name, operator, left.shape() > right.shape())
        }
    };
    let text = format!("({} {symbol} {})", left.text(), right.text());
    let mut sides = vec![left, right];
    if is_reversed {
        sides.reverse();
    }
    Definition::new(Op::Binary(normal), sides, Some(LogicalType::Boolean), &text)
}

/// AND and OR are associative. Their operands have no order, unless one can fail and an earlier one may guard it.
fn connective(operator: Binary, operands: Vec<Definition>) -> Definition {
    let symbol = operator.as_str_name().trim_start_matches("BINARY_");
    let text = format!("({})", joined(&operands, &format!(" {symbol} ")));
    let (op, mut parts) = (Op::Binary(operator), Vec::new());
    for operand in operands {
        if *operand.op() == op && parts.len() + operand.operands().len() <= PARTS_MAX {
            parts.extend_from_slice(operand.operands());
        } else {
            parts.push(operand);
        }
    }
    if !parts.iter().any(|part| part.node.can_fail) {
        parts.sort_by_key(Definition::shape);
        parts.dedup_by_key(|part| part.exact());
    }
    match &parts[..] {
        [only] => only.clone(),
        _ => Definition::new(op, parts, Some(LogicalType::Boolean), &text),
    }
}

/// IN is an OR of equalities, and NOT IN an AND of inequalities. For floats and nested values, only the order of the list is dropped.
pub(super) fn in_list(is_negated: bool, operands: Vec<Definition>) -> Option<Definition> {
    let (name, test, combination) = if is_negated {
        ("NOT_IN", Binary::NotEqual, Binary::And)
    } else {
        ("IN", Binary::Equal, Binary::Or)
    };
    let text = format!("{name}({})", joined(&operands, ", "));
    let (value, choices) = operands.split_first()?;
    let mut choices = choices.to_vec();
    if !choices.iter().any(|choice| choice.node.can_fail) {
        choices.sort_by_key(Definition::shape);
    }
    let is_plain =
        |data_type: &LogicalType| !is_float(data_type) && !data_type.to_arrow().is_nested();
    if !value.data_type().is_some_and(is_plain) {
        choices.insert(0, value.clone());
        let op = Op::Call(name.to_owned());
        let data_type = Some(LogicalType::Boolean);
        return Some(Definition::new(op, choices, data_type, &text));
    }
    let tests = choices
        .into_iter()
        .map(|choice| comparison(test, value.clone(), choice));
    Some(connective(combination, tests.collect()).shown_as(&text))
}

/// A CASE that gives NULL for a zero divisor is a guard of the division. Another fallback would also replace the NULL of `NULL / 0`.
pub(super) fn case(case: Case, operands: Vec<Definition>) -> Definition {
    let data_type = type_at(&operands, 1 + usize::from(case.has_value));
    let guards = |condition: &Definition, test: Binary, result: &Definition| {
        divisor(result).is_some_and(|divisor| compares_with_zero(condition, test, divisor))
    };
    let guarded = match &operands[..] {
        _ if case.has_value => None,
        [condition, null, result] if is_null(null) && guards(condition, Binary::Equal, result) => {
            Some(result)
        }
        [condition, result, fallback @ ..]
            if guards(condition, Binary::NotEqual, result)
                && fallback.len() < 2
                && fallback.iter().all(is_null) =>
        {
            Some(result)
        }
        _ => None,
    };
    let text = format!("CASE({})", joined(&operands, ", "));
    match guarded.cloned() {
        Some(division) => Definition::new(Op::Guard, vec![division], data_type, &text),
        None => Definition::new(Op::Case(case), operands, data_type, &text),
    }
}

/// As a filter, `CASE WHEN a THEN b ELSE FALSE END` is `a AND b`. The optimizer copies conditions in that form.
pub(super) fn as_conjunction(filter: &Definition) -> Option<&[Definition]> {
    match (filter.op(), filter.operands()) {
        (Op::Binary(Binary::And), parts) => Some(parts),
        (Op::Literal(Value::Boolean(true)) | Op::Check, _) => Some(&[]),
        (Op::Case(case), parts @ [_, _, otherwise])
            if !case.has_value && *otherwise.op() == Op::Literal(Value::Boolean(false)) =>
        {
            Some(&parts[..2])
        }
        _ => None,
    }
}

/// The conjuncts of filters that follow each other without a state between them. `checked` has the conditions of their checks.
///
/// An attempt is its condition if a later filter raises the error. Release 0.4.0 let a condition that had passed its guard `g` be
/// `CASE WHEN g THEN condition ELSE TRUE END`, which is the condition as well if `g` is among them.
pub(crate) fn settled(filters: &[Definition], checked: &[Definition]) -> Vec<Definition> {
    let raised = BTreeSet::from_iter(filters.iter().chain(checked).map(Definition::exact));
    let is_raised = |condition: &Definition| raised.contains(&condition.exact());
    let parts = |filter: &Definition| match (filter.op(), filter.operands()) {
        (Op::Attempt, [condition]) if is_raised(condition) => vec![condition.clone()],
        (Op::Case(case), [guard, condition, otherwise])
            if !case.has_value
                && *otherwise.op() == Op::Literal(Value::Boolean(true))
                && guard.conjuncts().iter().all(is_raised) =>
        {
            condition.conjuncts()
        }
        _ => vec![filter.clone()],
    };
    filters.iter().flat_map(parts).collect()
}

/// As a filter, it has the conjuncts of its condition.
fn early(condition: &Definition) -> Definition {
    let attempt = |part| wrapped(Op::Attempt, vec![part], Some(LogicalType::Boolean));
    let parts = condition.conjuncts().into_iter().map(attempt);
    connective(Binary::And, parts.collect()).shown_as(condition.text())
}

/// What the planner means by `value` in place of `known`: the argument of an aggregate with FILTER, or a value of a subquery that
/// postpones its failures. Both are `CASE WHEN condition THEN known END`.
fn chosen(known: &Definition, value: &Definition) -> Option<Op> {
    let is_failure = |tested: &Definition| matches!(tested.op(), Op::Call(name) if name == FAILURE);
    let (op, result) = match (value.op(), value.operands()) {
        (Op::Case(_), [test, result, ..]) if test.operands().iter().any(is_failure) => {
            (Op::Attempt, result)
        }
        (Op::Case(_), [_, result]) | (Op::Guard, [result]) => (Op::Filtered, result),
        _ => return None,
    };
    (result.exact() == known.exact()).then_some(op)
}

pub(super) fn convert(value: Definition, to: Option<LogicalType>) -> Definition {
    if Retyping::of(value.data_type(), to.as_ref()) == Retyping::Same {
        return value;
    }
    wrapped(Op::Convert, vec![value], to)
}

/// A field of `ROW(a, b)` is `a` or `b`.
pub(crate) fn field(row: &Definition, name: &str, data_type: Option<LogicalType>) -> Definition {
    let position = name.strip_prefix("EXPR$").filter(|_| row.is_row());
    let position = position.and_then(|digits| digits.parse::<usize>().ok());
    let given = position.and_then(|at| row.operands().get(at)).cloned();
    given.unwrap_or_else(|| {
        let (op, text) = (Op::Part(name.to_owned()), format!("{}.{name}", row.text()));
        Definition::new(op, vec![row.clone()], data_type, &text)
    })
}

/// A cast that fails has given no value for the strings that are now read.
pub(super) fn mark_earlier_reading(
    function: &str,
    operands: &mut [Definition],
    result: Option<&LogicalType>,
) {
    if let [text, ..] = operands
        && let Some((own, result)) = text.data_type().zip(result)
        && reads_time_text(function, own, result)
        && !is_cast(function)
    {
        let own = Some(own.clone());
        *text = wrapped(Op::EarlierReading, vec![text.clone()], own);
    }
}

/// Whether arithmetic wraps around is left to the comparison of settings.
pub(super) fn function(
    name: &str,
    mut operands: Vec<Definition>,
    data_type: Option<LogicalType>,
) -> Definition {
    let (is_wrapping, name) = (without_wrapping(name) != name, without_wrapping(name));
    let infix = |symbol: &str| format!("({})", joined(&operands, symbol));
    let text = match name {
        "__plus" => infix(" + "),
        "__minus" => infix(" - "),
        "__times" => infix(" * "),
        "__divide" => infix(" / "),
        "__concat" => infix(" || "),
        _ => {
            let shown = name.trim_start_matches('_').to_uppercase();
            format!("{shown}({})", joined(&operands, ", "))
        }
    };
    let normal = match (name, &operands[..]) {
        ("IFNULL", _) => "COALESCE",
        ("__plus" | "__times", [_, _]) => {
            operands.sort_by_key(Definition::shape);
            name
        }
        ("__divide" | "MOD", [_, _]) => return division(name, operands, data_type, &text),
        ("__field", [row, selector]) => match selector.op() {
            Op::Literal(Value::Text(selected)) => return field(row, selected, data_type),
            _ => name,
        },
        (_, [_, _, _, ..]) if is_cast(name) || ["__try_cast", "__legacy_cast"].contains(&name) => {
            return cast(name, is_wrapping, operands, data_type);
        }
        (EARLY, [condition]) => return early(condition),
        (CHECK, _) => return Definition::new(Op::Check, operands, data_type, &text),
        // It drops the rows that fail, which are an error only for the join beside it.
        (OR_NULL, [check, ..]) if *check.op() == Op::Check => {
            return Definition::new(Op::Check, Vec::new(), data_type, &text);
        }
        (OR_NULL, [value, ..]) => return wrapped(Op::Attempt, vec![value.clone()], data_type),
        (POSTPONED, [value, _]) => return value.clone(),
        (FAILURE, _) => {
            let mut messages =
                Definition::new(Op::Call(name.to_owned()), Vec::new(), data_type, &text);
            messages.past = Past::Null;
            return messages;
        }
        // It only decides where a number that exceeds its type fails.
        (SIZED, [number, ..]) if data_type.as_ref().is_some_and(is_exact) => return number.clone(),
        (KNOWN_AS, [known, value]) if known.exact() == value.exact() => return known.clone(),
        (KNOWN_AS, [known, value]) if let Some(op) = chosen(known, value) => {
            return wrapped(op, vec![known.clone()], data_type);
        }
        (_, [_, ..]) if is_annotation(name) || name == SIZED => {
            return wrapped(Op::Annotation(name.to_owned()), operands, data_type);
        }
        _ => name,
    };
    Definition::new(Op::Call(normal.to_owned()), operands, data_type, &text)
}

/// The operands are the value, the names of both types, and perhaps a time zone. TRY_CAST is a guard of CAST, and a
/// cast that wraps around is another one.
fn cast(
    name: &str,
    is_wrapping: bool,
    mut operands: Vec<Definition>,
    to: Option<LogicalType>,
) -> Definition {
    let from = operands[0].data_type();
    let is_number = from.is_some_and(is_numeric) && to.as_ref().is_some_and(is_numeric);
    if is_number && (is_lossless(from, to.as_ref()) || to.as_ref().is_some_and(is_float)) {
        return convert(operands.swap_remove(0), to);
    }
    // The value has its own type.
    operands.remove(1);
    let is_missing = operands[0].past == Past::Null;
    let mut cast =
        Definition::call(Op::Call("CAST".to_owned()), "CAST", operands).or_of_type(to.clone());
    if is_missing {
        cast.past = Past::Null;
    }
    match name {
        _ if is_wrapping => {
            let fallback = Definition::own("WRAP", Vec::new(), Vec::new());
            wrapped(Op::Guard, vec![cast, fallback], to)
        }
        "__cast" => cast,
        "__try_cast" => wrapped(Op::Guard, vec![cast], to),
        _ => wrapped(Op::Annotation(name.to_owned()), vec![cast], to),
    }
}

/// `a / NULLIF(b, 0)` is a guard of `a / b`, unless that is a float and so cannot fail.
fn division(
    name: &str,
    mut operands: Vec<Definition>,
    data_type: Option<LogicalType>,
    text: &str,
) -> Definition {
    let is_truncated = name == "__divide" && data_type.as_ref().is_some_and(is_integer);
    let op = Op::Call(if is_truncated { "DIV" } else { name }.to_owned());
    let unguarded = without_null_if_zero(&operands[1]);
    match unguarded.filter(|_| data_type.as_ref().is_some_and(is_exact)) {
        Some(divisor) => {
            operands[1] = divisor;
            let division = Definition::new(op, operands, data_type.clone(), text);
            wrapped(Op::Guard, vec![division], data_type)
        }
        None => Definition::new(op, operands, data_type, text),
    }
}

fn without_null_if_zero(divisor: &Definition) -> Option<Definition> {
    match (divisor.op(), divisor.operands()) {
        (Op::Convert, [inner]) => Some(convert(
            without_null_if_zero(inner)?,
            divisor.data_type().cloned(),
        )),
        (Op::Case(case), [condition, null, value])
            if !case.has_value
                && is_null(null)
                && compares_with_zero(condition, Binary::Equal, value) =>
        {
            Some(value.clone())
        }
        _ => None,
    }
}

/// Of a division that fails on zero.
fn divisor(value: &Definition) -> Option<&Definition> {
    let value = value.bare();
    let is_division =
        matches!(value.op(), Op::Call(name) if ["__divide", "DIV", "MOD"].contains(&name.as_str()));
    let can_fail = is_division && value.data_type().is_some_and(is_exact);
    value.operands().get(1).filter(|_| can_fail)
}

fn compares_with_zero(condition: &Definition, test: Binary, value: &Definition) -> bool {
    let is_pair = |first: &Definition, second: &Definition| {
        first.shape() == value.shape()
            && matches!(second.bare().op(), Op::Number(digits) if digits == "0")
    };
    *condition.op() == Op::Binary(test)
        && matches!(condition.operands(), [left, right] if is_pair(left, right) || is_pair(right, left))
}

/// Messages show the first operand in its place.
fn wrapped(op: Op, operands: Vec<Definition>, data_type: Option<LogicalType>) -> Definition {
    let text = operands.first().map_or("", Definition::text).to_owned();
    Definition::new(op, operands, data_type, &text)
}

fn type_at(operands: &[Definition], at: usize) -> Option<LogicalType> {
    operands.get(at)?.data_type().cloned()
}

fn is_null(value: &Definition) -> bool {
    *value.bare().op() == Op::Null
}

fn is_float(data_type: &LogicalType) -> bool {
    matches!(data_type, LogicalType::Float | LogicalType::Double)
}
