//! Searching and rewriting expression trees. Unlike DataFusion's traversals, these cannot fail.

use datafusion_common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion_expr::Expr;

/// The expression and all its parts, each before its operands.
pub fn nodes(expr: &Expr) -> impl Iterator<Item = &Expr> {
    nodes_within(expr, |_| true)
}

/// Like [`nodes`], but only with the operands of the nodes that `enters` accepts.
pub fn nodes_within(expr: &Expr, enters: impl Fn(&Expr) -> bool) -> impl Iterator<Item = &Expr> {
    let (mut next, mut pending) = (Some(expr), Vec::new());
    std::iter::from_fn(move || {
        let node = next.take().or_else(|| pending.pop())?;
        if enters(node) {
            pending.extend(operands(node).into_iter().rev());
        }
        Some(node)
    })
}

/// The direct operands of a node, in order.
pub fn operands(node: &Expr) -> Vec<&Expr> {
    let mut found = Vec::new();
    // The closure cannot fail.
    let _ = node.apply_children(|operand| {
        found.push(operand);
        Ok(TreeNodeRecursion::Continue)
    });
    found
}

/// Whether the node is a call of this function.
pub fn is_call(node: &Expr, function: &str) -> bool {
    matches!(node, Expr::ScalarFunction(call) if call.name() == function)
}

/// Replaces the outermost parts for which `replacement` has a result. That result is not searched.
pub fn replace(expr: Expr, mut replacement: impl FnMut(&Expr) -> Option<Expr>) -> Expr {
    let replaced = expr.transform_down(|node| {
        Ok(match replacement(&node) {
            Some(new) => Transformed::new(new, true, TreeNodeRecursion::Jump),
            None => Transformed::no(node),
        })
    });
    replaced.map(|replaced| replaced.data).unwrap_or_default()
}

/// Replaces each direct operand of a node.
pub fn map_operands(node: Expr, mut map: impl FnMut(Expr) -> Expr) -> Expr {
    let mapped = node.map_children(|operand| Ok(Transformed::yes(map(operand))));
    mapped.map(|mapped| mapped.data).unwrap_or_default()
}
