//! In batch mode, a relation that would update its rows is followed by a sort without keys, which stands for the rows that remain.
//!
//! An aggregation, a rank or a join needs no operator for that, because it can hold its own output. The changes of a table do.

use super::walk::{self, with_inputs};
use super::{JoinShape, Rel, RelOp, RelRef, sorted};
use crate::options::SessionOptions;

/// Whether no operator of the job receives updates from another one.
pub(crate) fn is_required(options: &SessionOptions) -> bool {
    options.is_batch() && !options.batch_plan.updates_results()
}

/// The rows that remain of a bounded relation.
pub(crate) fn of(rel: RelRef) -> RelRef {
    if rel.updating {
        sorted(rel, Vec::new(), None)
    } else {
        rel
    }
}

/// For an operation that takes no updates.
pub(crate) fn if_batch(options: &SessionOptions, rel: RelRef) -> RelRef {
    if options.is_batch() { of(rel) } else { rel }
}

/// The relation whose final rows these are.
pub(crate) fn origin(rel: &Rel) -> Option<&RelRef> {
    match &rel.op {
        RelOp::Sort(sort) if sort.order.is_empty() => Some(&sort.input),
        _ => None,
    }
}

/// Whether a relation's own operator can hold its output until its input ends.
pub(crate) fn can_hold(rel: &Rel) -> bool {
    let is_stateful = match &rel.op {
        RelOp::GroupAggregate(_) | RelOp::Rank(_) => true,
        RelOp::Join(join) => join.shape == JoinShape::Regular,
        _ => false,
    };
    is_stateful && rel.updating && rel.inputs().iter().all(|input| !input.updating)
}

/// Ends all updates where they begin. A rewrite can move that place, so this is repeated afterwards.
pub(crate) fn everywhere(rel: &RelRef) -> RelRef {
    walk::bottom_up(rel, |rel| {
        of(match (&rel.op, origin(&rel)) {
            (_, Some(origin)) => origin.clone(),
            (RelOp::ChangelogNormalize(input, ..), _) => with_inputs(&rel, vec![changes(input)]),
            (RelOp::ChangelogConversion(conversion), _) if conversion.from.is_none() => {
                with_inputs(&rel, vec![changes(&conversion.input)])
            }
            (RelOp::Join(join), _) if matches!(join.shape, JoinShape::Temporal { .. }) => {
                with_inputs(&rel, vec![changes(&join.left), changes(&join.right)])
            }
            _ => rel,
        })
    })
}

/// For an operation that reads the history of a table.
fn changes(rel: &RelRef) -> RelRef {
    match (&rel.op, origin(rel)) {
        (_, Some(origin)) if !can_hold(origin) => origin.clone(),
        (RelOp::Calc(input, ..), _) => with_inputs(rel, vec![changes(input)]),
        _ => rel.clone(),
    }
}
