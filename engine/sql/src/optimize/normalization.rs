//! Removes the normalization of a table that is only copied into a sink with the same key.

use std::collections::BTreeSet;

use weir_dataflow::placeholder;

use super::merge;
use crate::rel::failure::rejects_values;
use crate::rel::inputs::read_by;
use crate::rel::sink::SinkPlan;
use crate::rel::table::has_placeholders;
use crate::rel::walk::{scans, with_inputs};
use crate::rel::{KeyedChanges, RelOp, RelRef, keys};

/// Such a sink takes a repeated change without harm, and needs only the key of a deletion.
pub(crate) fn remove_if_needless(plan: &mut SinkPlan) {
    if !plan.is_keyed() || !keys::is_unique_on(&plan.rel, &plan.primary_key) {
        return;
    }
    let is_required =
        |at: &usize| plan.primary_key.contains(at) || !plan.columns[*at].0.field.nullable;
    let required = (0..plan.columns.len()).filter(is_required).collect();
    if let Some(rel) = without(&plan.rel, &required) {
        plan.rel = merge(&rel);
    }
}

/// `required` are the columns that must have their values in a deletion.
fn without(rel: &RelRef, required: &BTreeSet<usize>) -> Option<RelRef> {
    match &rel.op {
        RelOp::Calc(input, filter, projection) => {
            let computed = projection.iter().enumerate();
            let computed =
                computed.filter(|(at, expr)| required.contains(at) || rejects_values(expr));
            let below = read_by(computed.map(|(_, expr)| expr).chain(filter));
            Some(with_inputs(rel, vec![without(input, &below)?]))
        }
        RelOp::ChangelogNormalize(input, key, KeyedChanges::Events) => {
            let tables = scans(vec![input]);
            let is_debezium = tables.iter().any(|scan| has_placeholders(&scan.table));
            let needs_stored_value = |at: usize| {
                let field = &rel.columns[at].field;
                required.contains(&at)
                    || !field.nullable
                    || (is_debezium && placeholder::can_occur(&field.logical_type.to_arrow()))
            };
            let mut others = (0..rel.columns.len()).filter(|at| !key.contains(at));
            (!others.any(needs_stored_value)).then(|| input.clone())
        }
        _ => None,
    }
}
