//! Copies filters ahead of the projections that they protect from failing. See [`crate::rel::guard`].

use datafusion_expr::Expr;
use weir_expr::tree::nodes;

use crate::rel::expr::conjunction;
use crate::rel::failure::{needs_guard, rejects_values};
use crate::rel::inputs::{all_inputs, input_ref, replace_inputs};
use crate::rel::walk::with_inputs;
use crate::rel::{Rel, RelOp, RelRef, guard, python};

/// Limits on the copies, which would otherwise multiply with each projection that they pass.
const MAX_GUARDS: usize = 16;
const MAX_GUARD_NODES: usize = 256;

/// If a filter stayed above projections that can fail, they check it too. Flink merges them, and computes a column only for rows that pass.
pub(super) fn protect_projections(rel: RelRef) -> RelRef {
    let RelOp::Calc(input, Some(filter), projection) = &rel.op else {
        return rel;
    };
    match with_early_filter(input, &guard::deciding(filter)) {
        Some(input) => rel.with_op(RelOp::Calc(input, Some(filter.clone()), projection.clone())),
        None => rel,
    }
}

/// A chain of projections and aggregates that checks `conditions` before it computes a column that can fail; `None` if it has no such column.
fn with_early_filter(rel: &Rel, conditions: &[Expr]) -> Option<RelRef> {
    let (input, filter, projection) = match &rel.op {
        RelOp::Calc(input, filter, projection) => (input, filter, projection),
        op if let Some((input, keys, _)) = op.as_aggregate() => {
            // A condition on the keys drops whole groups.
            let on_keys = conditions
                .iter()
                .filter(|it| !rejects_values(it) && all_inputs(it, |index| index < keys.len()))
                .map(|it| replace_inputs(it, |index| input_ref(keys[index])));
            let input = with_early_filter(input, &on_keys.collect::<Vec<_>>())?;
            return Some(with_inputs(rel, vec![input]));
        }
        _ => return None,
    };
    let mut guards = Vec::new();
    let mut in_order = true;
    for condition in conditions.iter().take(MAX_GUARDS) {
        let inlined = replace_inputs(condition, |index| projection[index].clone());
        let is_useful = !python::is_called(&inlined) || protects_column(condition, projection);
        // A condition that can fail needs all conditions before it.
        match is_useful && can_copy(&inlined) && (in_order || !rejects_values(&inlined)) {
            true => guards.push(inlined),
            false => in_order = false,
        }
    }
    // Only a guard that cannot fail may pass this relation's own filter.
    let safe: Vec<Expr> = guards
        .iter()
        .filter(|it| !rejects_values(it))
        .cloned()
        .collect();
    if safe.is_empty() && !guards.iter().any(python::is_called) {
        return None;
    }
    let below = with_early_filter(input, &safe);
    let early = (projection.iter().any(needs_guard))
        .then(|| guard::all_in_two(guards, &input.columns).0)
        .and_then(conjunction);
    if below.is_none() && early.is_none() {
        return None;
    }
    let filter = conjunction(filter.clone().into_iter().chain(early.map(guard::copy)));
    let input = below.unwrap_or_else(|| input.clone());
    Some(rel.with_op(RelOp::Calc(input, filter, projection.clone())))
}

fn can_copy(guard: &Expr) -> bool {
    nodes(guard).count() <= MAX_GUARD_NODES && !guard.is_volatile()
}

/// Whether a projection has a column that can fail, besides those that the condition itself needs.
fn protects_column(condition: &Expr, projection: &[Expr]) -> bool {
    let mut columns = projection.iter().enumerate();
    columns.any(|(at, expr)| rejects_values(expr) && all_inputs(condition, |index| index != at))
}
