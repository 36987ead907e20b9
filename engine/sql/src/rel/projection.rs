//! The columns that are computed in front of an operation, which reads them by position.

use datafusion_expr::Expr;

use super::inputs::input_ref;
use super::{Column, Rel, RelRef};

#[derive(Default)]
pub(crate) struct Projection {
    pub exprs: Vec<Expr>,
    pub columns: Vec<Column>,
}

impl Projection {
    /// Starts with all columns of the input.
    pub fn of(input: &Rel) -> Self {
        Self {
            exprs: (0..input.columns.len()).map(input_ref).collect(),
            columns: input.columns.clone(),
        }
    }

    /// Appends a column, and returns its position.
    pub fn push(&mut self, expr: Expr, column: Column) -> usize {
        self.exprs.push(expr);
        self.columns.push(column);
        self.exprs.len() - 1
    }

    pub fn position(&self, expr: &Expr) -> Option<usize> {
        self.exprs.iter().position(|known| known == expr)
    }

    /// The position of an expression, which is appended unless it is there already.
    pub fn add(&mut self, expr: Expr, column: Column) -> usize {
        self.position(&expr)
            .unwrap_or_else(|| self.push(expr, column))
    }

    pub fn over(self, input: RelRef) -> RelRef {
        Rel::calc(input, None, self.exprs, self.columns)
    }

    /// For a projection from [`Self::of`]: the input itself, if nothing was appended.
    pub fn extending(self, input: RelRef) -> RelRef {
        if self.columns.len() == input.columns.len() {
            return input;
        }
        self.over(input)
    }
}
