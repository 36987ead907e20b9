//! Converts physical expressions to and from the messages that job graphs store.
//!
//! The format is Weir's own (`expression.proto`), because job graphs outlive the DataFusion version
//! that planned them.
//!
//! A function is stored by name, so it must keep its parameters (a pattern, a target type) in its
//! arguments. Top-level field metadata is not stored, so a function must not depend on it.

pub mod demand;
pub mod edit;
mod literal;
mod operators;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion_physical_expr::PhysicalExpr;
use weir_proto::v1;

use crate::error::{ExprError, Result};
pub use literal::only_value;
pub use writer::Writer;

/// Evaluation is recursive, so nesting is limited. A chain of one binary operator is one level.
const MAX_DEPTH: usize = 128;

/// Encodes an expression for a job graph. `text` is its SQL, for EXPLAIN and error messages.
///
/// # Errors
/// If the expression is nested too deeply, or has a node that the format cannot represent.
pub fn encode(expr: &Arc<dyn PhysicalExpr>, text: impl Into<String>) -> Result<v1::Expr> {
    let mut writer = writer::Writer::default();
    writer.expression(expr, 1)?;
    Ok(edit::finish(writer, text.into()))
}

/// Decodes an expression. `schema` is the input that it was planned for.
///
/// # Errors
/// If the message is malformed, or names an unknown function.
pub fn decode(expr: &v1::Expr, schema: &Schema) -> Result<Arc<dyn PhysicalExpr>> {
    reader::read(edit::stored(expr)?, schema)
}

fn malformed(reason: impl std::fmt::Display) -> ExprError {
    ExprError::Decode(reason.to_string())
}

fn too_deep() -> String {
    format!(
        "the expression is nested more than {MAX_DEPTH} levels deep; split it into several columns"
    )
}
