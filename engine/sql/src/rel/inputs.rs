//! References from an expression to the columns of its input.

use std::collections::BTreeSet;

use datafusion_common::{Column as DfColumn, ScalarValue};
use datafusion_expr::Expr;
use weir_expr::tree;

use crate::budget;

/// Input column `index`.
pub(crate) fn input_ref(index: usize) -> Expr {
    Expr::Column(DfColumn::new_unqualified(format!("#{index}")))
}

/// The input column that an expression is, if it is nothing else.
pub(crate) fn as_input_ref(expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Column(column) if column.relation.is_none() => {
            column.name.strip_prefix('#')?.parse().ok()
        }
        _ => None,
    }
}

/// The input columns that any of the expressions reads.
pub(crate) fn read_by<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> BTreeSet<usize> {
    exprs.into_iter().flat_map(references).collect()
}

/// Whether all input columns that an expression reads pass a test. True if it reads none.
pub(crate) fn all_inputs(expr: &Expr, test: impl Fn(usize) -> bool) -> bool {
    references(expr).all(test)
}

/// The input column of each reference, with repetitions.
pub(crate) fn references(expr: &Expr) -> impl Iterator<Item = usize> {
    let nodes = tree::nodes(expr).inspect(|_| budget::charge(1));
    nodes.filter_map(as_input_ref)
}

/// Replaces each reference to an input column.
pub(crate) fn replace_inputs(expr: &Expr, mut with: impl FnMut(usize) -> Expr) -> Expr {
    tree::replace(expr.clone(), |node| {
        budget::charge(1);
        let index = as_input_ref(node)?;
        if budget::is_exhausted() {
            // The plan will be discarded. Until then it must not grow, and its columns must exist.
            return Some(Expr::Literal(ScalarValue::Null, None));
        }
        Some(with(index)).inspect(budget::charge_for)
    })
}

/// Whether the projection passes on all `width` columns of its input, in their order.
pub(crate) fn is_identity(projection: &[Expr], width: usize) -> bool {
    projection.iter().map(as_input_ref).eq((0..width).map(Some))
}
