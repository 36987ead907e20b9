//! Builds a physical expression from its stored form.

use std::sync::Arc;

use arrow::datatypes::{DataType, Fields, Schema};
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::{CaseExpr, Column, IsNotNullExpr, IsNullExpr, Literal};
use weir_dataflow::schema::decode_schema;
use weir_proto::v1::Expression;
use weir_proto::v1::expression_node::{self as node, Kind, Unary};

use super::{MAX_DEPTH, literal, malformed, operators, too_deep};
use crate::error::Result;
use crate::exec::wide::Widening;
use crate::exec::{build, case};
use crate::functions;

type Expr = Arc<dyn PhysicalExpr>;

/// The types that the nodes refer to by index.
pub(super) fn types(expression: &Expression) -> Result<Fields> {
    if expression.types.is_empty() {
        return Ok(Fields::empty());
    }
    let schema = decode_schema(&expression.types).map_err(malformed)?;
    Ok(schema.fields().clone())
}

pub(super) fn read(expression: &Expression, input: &Schema) -> Result<Expr> {
    let types = types(expression)?;
    let reader = Reader { types, input };
    // Subtrees that have no parent yet, with their depths.
    let mut stack: Vec<(Expr, usize)> = Vec::new();
    for node in &expression.nodes {
        let first = stack.len().checked_sub(node.operands as usize);
        let first = first.ok_or_else(|| malformed("a node lacks operands"))?;
        let (operands, depths): (Vec<Expr>, Vec<usize>) = stack.drain(first..).unzip();
        let depth = depths.into_iter().max().unwrap_or(0) + 1;
        if depth > MAX_DEPTH {
            return Err(malformed(too_deep()));
        }
        let kind = node.kind.as_ref();
        let kind = kind.ok_or_else(|| malformed("unknown kind of node"))?;
        stack.push((reader.node(kind, operands)?, depth));
    }
    match stack.pop() {
        Some((root, _)) if stack.is_empty() => Ok(root),
        _ => Err(malformed("an expression must have exactly one root")),
    }
}

struct Reader<'a> {
    types: Fields,
    input: &'a Schema,
}

impl Reader<'_> {
    fn node(&self, kind: &Kind, operands: Vec<Expr>) -> Result<Expr> {
        Ok(match kind {
            Kind::Column(column) => {
                let [] = exactly(operands)?;
                Arc::new(Column::new(&column.name, column.index as usize))
            }
            Kind::Literal(stored) => {
                let [] = exactly(operands)?;
                let value = literal::read(stored.value.as_ref(), self.data_type(stored.r#type)?)?;
                Arc::new(Literal::new(value))
            }
            Kind::Unary(operator) => unary(*operator, operands, self.input)?,
            Kind::Binary(operator) => binary(*operator, operands, self.input)?,
            Kind::Case(stored) => case(stored, operands, self.input)?,
            Kind::InList(node::InList { negated }) => {
                let mut operands = operands.into_iter();
                let value = operands.next();
                let value = value.ok_or_else(|| malformed("IN lacks its value"))?;
                build::in_list(value, operands.collect(), *negated, self.input)
                    .map_err(malformed)?
            }
            Kind::Cast(cast) => {
                let [value] = exactly(operands)?;
                let target = self.data_type(cast.r#type)?.clone();
                build::cast(value, target, self.input)
            }
            Kind::Call(call) => self.call(call, operands)?,
        })
    }

    fn call(&self, call: &node::Call, arguments: Vec<Expr>) -> Result<Expr> {
        let name = &call.function;
        let result = self.data_type(call.r#type)?.clone();
        let function = if call.reads_iso {
            functions::find_reading_iso(name)
        } else {
            functions::find(name)
        };
        let function = function.ok_or_else(|| malformed(format!("unknown function '{name}'")))?;
        Ok(build::call(function, arguments, result))
    }

    fn data_type(&self, index: u32) -> Result<&DataType> {
        let field = self.types.get(index as usize);
        let field = field.ok_or_else(|| malformed(format!("unknown type {index}")))?;
        Ok(field.data_type())
    }
}

fn exactly<const N: usize>(operands: Vec<Expr>) -> Result<[Expr; N]> {
    let found = operands.len();
    let wrong = |_| malformed(format!("a node has {found} operands instead of {N}"));
    operands.try_into().map_err(wrong)
}

fn unary(operator: i32, operands: Vec<Expr>, input: &Schema) -> Result<Expr> {
    let [operand] = exactly(operands)?;
    Ok(match Unary::try_from(operator) {
        Ok(Unary::Not) => build::not(operand),
        Ok(Unary::Negate) => build::negative(operand, input),
        Ok(Unary::IsNull) => Arc::new(IsNullExpr::new(build::tested(operand))),
        Ok(Unary::IsNotNull) => Arc::new(IsNotNullExpr::new(build::tested(operand))),
        Ok(Unary::Unspecified) | Err(_) => {
            return Err(malformed(format!("unknown unary operator {operator}")));
        }
    })
}

fn binary(stored: i32, operands: Vec<Expr>, input: &Schema) -> Result<Expr> {
    let operator = operators::from_stored(stored);
    let operator =
        operator.ok_or_else(|| malformed(format!("unknown binary operator {stored}")))?;
    let mut operands = operands.into_iter();
    let (Some(first), Some(second)) = (operands.next(), operands.next()) else {
        return Err(malformed(format!("the operator {operator} lacks operands")));
    };
    build::binary(operator, [first, second], operands.collect(), input).map_err(malformed)
}

fn case(stored: &node::Case, operands: Vec<Expr>, input: &Schema) -> Result<Expr> {
    let mut operands = operands.into_iter();
    let value = stored.has_value.then(|| operands.next()).flatten();
    let otherwise = stored.has_else.then(|| operands.next_back()).flatten();
    let otherwise = otherwise.map(|value| build::branch(value, input));
    let mut branches = Vec::new();
    while let Some(when) = operands.next() {
        let then = operands.next().map(|value| build::branch(value, input));
        branches.push((when, then.ok_or_else(|| malformed("WHEN lacks its THEN"))?));
    }
    let widening = Widening::of(branches.iter().map(|(_, then)| then).chain(&otherwise));
    let branches = branches.into_iter();
    let branches = branches.map(|(when, then)| (when, widening.widen(then)));
    let otherwise = otherwise.map(|value| widening.widen(value));
    let case = CaseExpr::try_new(value, branches.collect(), otherwise);
    Ok(widening.narrow(case::node(case.map_err(malformed)?, input)))
}
