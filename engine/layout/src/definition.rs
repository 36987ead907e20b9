//! A column as an expression over source columns, with all aliases resolved.
//!
//! Definitions are stored in snapshots and compared as text, so their form must not change. They
//! do not depend on which operator computes which part, nor on casts that only widen a value.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use weir_common::key_group::hash_key;
use weir_dataflow::schema::decode_schema;
use weir_proto::v1;
use weir_proto::v1::expression_node::literal::Value;
use weir_proto::v1::expression_node::{Binary, Kind, Literal, Unary};

/// Longer texts end in a hash, because resolving aliases can double the length at each operator.
const CHARACTERS_MAX: usize = 200;

/// `None` if it is unknown, as for the expressions of job graph version 1.
pub(crate) type Definition = Option<Arc<str>>;

/// A definition with this text.
pub(crate) fn named(text: &str) -> Definition {
    Some(match text.char_indices().nth(CHARACTERS_MAX) {
        None => text.into(),
        Some((end, _)) => format!("{}...#{:016x}", &text[..end], hash_key(text.as_bytes())).into(),
    })
}

/// `function(arguments)`
pub(crate) fn call(function: &str, arguments: impl IntoIterator<Item = Definition>) -> Definition {
    let arguments: Vec<Arc<str>> = arguments.into_iter().collect::<Option<_>>()?;
    named(&format!("{function}({})", arguments.join(", ")))
}

/// The definition of an expression, given those of its input columns by position.
pub(crate) fn of_expression(expr: &v1::Expr, input: &dyn Fn(u32) -> Definition) -> Definition {
    let expression = expr.expression.as_ref()?;
    let types = match expression.types.is_empty() {
        true => None,
        false => Some(decode_schema(&expression.types).ok()?),
    };
    let mut stack: Vec<Definition> = Vec::new();
    for node in &expression.nodes {
        let first = stack.len().checked_sub(node.operands as usize)?;
        let mut operands = stack.split_off(first);
        stack.push(match node.kind.as_ref()? {
            Kind::Column(column) => input(column.index),
            Kind::Literal(literal) => named(&literal_text(literal, types.as_deref()?)?),
            Kind::Cast(_) => operands.pop()?,
            Kind::Unary(operator) => {
                let name = Unary::try_from(*operator).ok()?.as_str_name();
                call(name.trim_start_matches("UNARY_"), operands)
            }
            Kind::Binary(operator) => infix(symbol(Binary::try_from(*operator).ok()?), operands),
            Kind::Case(_) => call("CASE", operands),
            Kind::InList(list) if list.negated => call("NOT_IN", operands),
            Kind::InList(_) => call("IN", operands),
            Kind::Call(function) => function_call(&function.function, operands),
        });
    }
    stack.pop()?
}

fn function_call(function: &str, operands: Vec<Definition>) -> Definition {
    match function {
        "__plus" => infix("+", operands),
        "__minus" => infix("-", operands),
        "__times" => infix("*", operands),
        "__divide" => infix("/", operands),
        "__concat" => infix("||", operands),
        _ => call(&function.trim_start_matches('_').to_uppercase(), operands),
    }
}

/// Combines the operands from left to right, so a flattened chain equals a nested one.
fn infix(symbol: &str, operands: Vec<Definition>) -> Definition {
    let combine =
        |left: Definition, right: Definition| named(&format!("({} {symbol} {})", left?, right?));
    operands.into_iter().reduce(combine)?
}

fn symbol(operator: Binary) -> &'static str {
    match operator {
        Binary::Equal => "=",
        Binary::NotEqual => "<>",
        Binary::Less => "<",
        Binary::LessOrEqual => "<=",
        Binary::Greater => ">",
        Binary::GreaterOrEqual => ">=",
        Binary::Plus => "+",
        Binary::Minus => "-",
        Binary::Multiply => "*",
        Binary::Divide => "/",
        other => other.as_str_name().trim_start_matches("BINARY_"),
    }
}

/// A number has the same text in every numeric type, because its type follows the other operand's.
fn literal_text(literal: &Literal, types: &Schema) -> Option<String> {
    let data_type = types.fields().get(literal.r#type as usize)?.data_type();
    Some(match (&literal.value, data_type) {
        (None, _) => "NULL".to_owned(),
        (Some(Value::Boolean(value)), _) => value.to_string().to_uppercase(),
        (Some(Value::Integer(value)), _) => value.to_string(),
        (Some(Value::FloatBits(bits)), DataType::Float32) => {
            f32::from_bits(u32::try_from(*bits).ok()?).to_string()
        }
        (Some(Value::FloatBits(bits)), _) => f64::from_bits(*bits).to_string(),
        (Some(Value::Decimal(bytes)), DataType::Decimal128(_, scale)) => {
            decimal(i128::from_be_bytes(bytes[..].try_into().ok()?), *scale)
        }
        (Some(Value::Text(text)), _) => format!("'{}'", text.replace('\'', "''")),
        (Some(Value::Binary(bytes) | Value::Decimal(bytes)), _) => {
            format!("#{:016x}", hash_key(bytes))
        }
        (Some(Value::Arrow(stream)), _) => collection(stream)?,
    })
}

/// The value as text, because the bytes of an Arrow stream depend on the library's version.
fn collection(stream: &[u8]) -> Option<String> {
    let mut batches = arrow::ipc::reader::StreamReader::try_new(stream, None).ok()?;
    let batch = batches.next()?.ok()?;
    let column = batch.columns().first().filter(|_| batch.num_rows() > 0)?;
    arrow::util::display::array_value_to_string(column, 0).ok()
}

fn decimal(unscaled: i128, scale: i8) -> String {
    let scale = usize::from(scale.unsigned_abs());
    let digits = format!("{:0>width$}", unscaled.unsigned_abs(), width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let sign = if unscaled < 0 { "-" } else { "" };
    match fraction.trim_end_matches('0') {
        "" => format!("{sign}{whole}"),
        fraction => format!("{sign}{whole}.{fraction}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_do_not_depend_on_their_scale() {
        assert_eq!(decimal(200, 2), "2");
        assert_eq!(decimal(-1500, 3), "-1.5");
        assert_eq!(decimal(5, 2), "0.05");
    }

    #[test]
    fn repeated_doubling_stays_short_and_keeps_differences() {
        let doubled = |leaf: &str| {
            let start = infix("+", vec![named(&"a".repeat(300)), named(leaf)]);
            (0..100).fold(start, |x, _| infix("+", vec![x.clone(), x]))
        };
        assert!(doubled("x").unwrap().len() < 2 * CHARACTERS_MAX);
        assert_eq!(doubled("x"), doubled("x"));
        assert_ne!(doubled("x"), doubled("y"));
    }
}
