//! A key stays a key through a cast to its declared length or more, because operators and their state depend on that.
//! Sinks and joins would take two longer values that the cast cuts to one for the same row, so such a value fails.

use datafusion_common::tree_node::{Transformed, TreeNode};
use datafusion_expr::Expr;
use weir_expr::cast::SIZED;
use weir_expr::tree;

use crate::rel::expr::text;
use crate::rel::walk::{bottom_up, with_inputs};
use crate::rel::{Rel, RelOp, RelRef, keys};

pub(super) fn check(rel: &RelRef) -> RelRef {
    bottom_up(rel, |rel| match &rel.op {
        // An aggregation finds no row by its key.
        op if let Some((input, ..)) = op.as_aggregate() => {
            let unchecked = with_checks(input, false);
            unchecked.map_or(rel.clone(), |input| with_inputs(&rel, vec![input]))
        }
        _ => with_checks(&rel, true).unwrap_or(rel),
    })
}

/// `None` unless the relation is a projection of updates with such a cast.
fn with_checks(rel: &Rel, is_checked: bool) -> Option<RelRef> {
    let RelOp::Calc(input, filter, projection) = &rel.op else {
        return None;
    };
    let has_sized = |expr: &Expr| tree::nodes(expr).any(|node| tree::is_call(node, SIZED));
    if !rel.updating || !projection.iter().any(has_sized) {
        return None;
    }
    let mut projection = projection.clone();
    for place in keys::upsert_keys(rel).into_iter().flatten() {
        let name = is_checked.then(|| text(&rel.columns[place].shown()));
        let marked = projection[place].clone().transform_up(|mut node| {
            if let Expr::ScalarFunction(call) = &mut node
                && call.name() == SIZED
            {
                call.args.splice(3.., name.clone());
            }
            Ok(Transformed::yes(node))
        });
        projection[place] = marked.ok()?.data;
    }
    let columns = rel.columns.clone();
    Some(Rel::calc(
        input.clone(),
        filter.clone(),
        projection,
        columns,
    ))
}
