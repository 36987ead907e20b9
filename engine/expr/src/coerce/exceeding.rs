//! Finds the numbers that can exceed their declared types. A written cast of one is no formality, even if it names that type.

use datafusion_common::{Column, DFSchema, ExprSchema};
use datafusion_expr::Expr;

use super::arithmetic;
use crate::tree;

/// Field metadata: the values of an input column can exceed its type.
pub const EXCEEDS_KEY: &str = "weir.exceeds";

const GROWING: [&str; 7] = [
    "__plus",
    "__minus",
    "__times",
    "__divide",
    "ABS",
    "ROUND",
    "TIMESTAMPDIFF",
];

/// Whether a coerced exact number may exceed its type. Unlike [`crate::can_exceed`], it errs on that side.
pub fn may_exceed(number: &Expr, is_exceeding: impl Fn(&Column) -> bool) -> bool {
    tree::nodes(number).any(|node| match node {
        Expr::Column(column) => is_exceeding(column),
        Expr::BinaryExpr(binary) => arithmetic(binary.op).is_some(),
        Expr::ScalarFunction(call) => GROWING.contains(&call.name()),
        // A variable stands for a large part of the expression.
        other => matches!(other, Expr::Negative(_) | Expr::ScalarVariable(..)),
    })
}

pub(super) fn may_exceed_in(number: &Expr, schema: &DFSchema) -> bool {
    may_exceed(number, |column| {
        let field = schema.field_from_column(column);
        field.is_ok_and(|field| field.metadata().contains_key(EXCEEDS_KEY))
    })
}
