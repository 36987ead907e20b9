//! Reads the expressions of a job graph.

use std::collections::BTreeSet;

use weir_dataflow::schema::decode_schema;
use weir_dataflow::types::LogicalType;
use weir_proto::v1;
use weir_proto::v1::expression_node::literal::Value;
use weir_proto::v1::expression_node::{Binary, InList, Kind, Unary};

use super::{Definition, Op, rewrites};

/// The definition of an expression, given those of its input columns by position.
pub(crate) fn of_expression(expr: Option<&v1::Expr>, input: &[Definition]) -> Definition {
    let expression = expr.and_then(|expr| expr.expression.as_ref());
    expression
        .and_then(|expression| evaluate(expression, input))
        .unwrap_or_default()
}

pub(crate) fn columns_read(expr: &v1::Expr) -> BTreeSet<usize> {
    let nodes = expr.expression.iter().flat_map(|whole| &whole.nodes);
    let read = nodes.filter_map(|node| match &node.kind {
        Some(Kind::Column(column)) => Some(column.index as usize),
        _ => None,
    });
    read.collect()
}

/// `None` if it is malformed, so that no job can run it.
fn evaluate(expression: &v1::Expression, input: &[Definition]) -> Option<Definition> {
    let mut types = Vec::new();
    if !expression.types.is_empty() {
        let schema = decode_schema(&expression.types).ok()?;
        let fields = schema.fields().iter();
        types.extend(fields.map(|field| LogicalType::from_field(field)));
    }
    let type_at = |at: u32| types.get(at as usize).cloned().flatten();
    let mut stack: Vec<Definition> = Vec::new();
    for node in &expression.nodes {
        let first = stack.len().checked_sub(node.operands as usize)?;
        let mut operands = stack.split_off(first);
        stack.push(match node.kind.as_ref()? {
            Kind::Column(column) => input.get(column.index as usize)?.clone(),
            Kind::Literal(literal) => constant(literal.value.as_ref(), type_at(literal.r#type))?,
            Kind::Cast(cast) => rewrites::convert(operands.pop()?, type_at(cast.r#type)),
            Kind::Unary(operator) => rewrites::unary(Unary::try_from(*operator).ok()?, operands),
            Kind::Binary(operator) => {
                rewrites::binary(Binary::try_from(*operator).ok()?, operands)?
            }
            Kind::Case(case) => rewrites::case(*case, operands),
            Kind::InList(InList { negated }) => rewrites::in_list(*negated, operands)?,
            Kind::Call(call) => {
                let result = type_at(call.r#type);
                if !call.reads_iso {
                    rewrites::mark_earlier_reading(&call.function, &mut operands, result.as_ref());
                }
                rewrites::function(&call.function, operands, result)
            }
        });
    }
    stack.pop()
}

fn constant(value: Option<&Value>, data_type: Option<LogicalType>) -> Option<Definition> {
    let number = |digits: String| (Op::Number(digits.clone()), digits);
    let (op, text) = match (value, &data_type) {
        (None, _) => (Op::Null, "NULL".to_owned()),
        (Some(Value::Integer(value)), _) => number(value.to_string()),
        (Some(Value::FloatBits(bits)), Some(LogicalType::Float)) => {
            number(f32::from_bits(u32::try_from(*bits).ok()?).to_string())
        }
        (Some(Value::FloatBits(bits)), _) => number(f64::from_bits(*bits).to_string()),
        (Some(Value::Decimal(bytes)), Some(LogicalType::Decimal(_, scale))) => {
            let unscaled = i128::from_be_bytes(bytes[..].try_into().ok()?);
            number(decimal(unscaled, *scale))
        }
        (Some(value), _) => {
            let text = match value {
                Value::Boolean(value) => value.to_string().to_uppercase(),
                Value::Text(text) => format!("'{}'", text.replace('\'', "''")),
                _ => "a constant".to_owned(),
            };
            (Op::Literal(value.clone()), text)
        }
    };
    Some(Definition::new(op, Vec::new(), data_type, &text))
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
}
