//! The calls in a stored plan that today's planner would refuse, or give another type. They still run as they were planned.

use arrow::array::new_empty_array;
use arrow::datatypes::{DataType, Schema};
use datafusion_expr::ColumnarValue;

use super::build::literal;
use super::risks::parts;
use super::{Expr, Kind, Node, function_name};
use crate::coerce::types::Arithmetic;
use crate::functions::Function;

/// Describes a known fault of a decoded expression, as a clause.
pub fn stored_fault(expr: &Expr, input: &Schema) -> Option<String> {
    parts(expr).find_map(|part| {
        let node = part.downcast_ref::<Node>()?;
        let Kind::Call(function) = node.kind else {
            return None;
        };
        dropped_digits(function, node, input).or_else(|| refused_constant(function, node, input))
    })
}

fn dropped_digits(function: &Function, node: &Node, input: &Schema) -> Option<String> {
    Arithmetic::of_function(function.sql_name())?;
    let DataType::Decimal128(_, kept) = node.data_type else {
        return None;
    };
    // The digits that a division has added need not be kept.
    let is_declared = |operand: &&Expr| {
        function_name(operand)
            .and_then(Arithmetic::of_function)
            .is_none()
    };
    let is_finer = |operand: &Expr| matches!(operand.data_type(input), Ok(DataType::Decimal128(_, scale)) if scale > kept);
    let has_finer = node.operands.iter().filter(is_declared).any(is_finer);
    has_finer.then(|| format!("{} keeps only {kept} digits after the point", node.text))
}

fn refused_constant(function: &Function, node: &Node, input: &Schema) -> Option<String> {
    let argument = |operand: &Expr| {
        Some(match literal(operand) {
            Some(value) => ColumnarValue::Scalar(value.clone()),
            None => ColumnarValue::Array(new_empty_array(&operand.data_type(input).ok()?)),
        })
    };
    let arguments = node.operands.iter().map(argument).collect::<Option<_>>();
    let arguments = arguments.filter(|_| function.parses())?;
    let error = function.dry_run(arguments, &node.data_type).err()?;
    Some(crate::ExprError::from(error).to_string())
}
