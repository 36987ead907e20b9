//! An aggregation without GROUP BY over an input that is known to be empty.
//!
//! As in Flink, its row is emitted at once, even to a sink, for which an aggregation otherwise waits for a first row or the end
//! of its input.

use super::batch;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::constant::is_empty;
use crate::rel::{RelOp, RelRef, walk};

/// Makes each such aggregation emit its row.
pub(super) fn rewrite(context: &PlanContext<'_>, rel: &RelRef) -> Result<RelRef> {
    walk::try_bottom_up(rel, |rel| match &rel.op {
        RelOp::GroupAggregate(group) if group.keys.is_empty() && is_empty(&group.input) => {
            batch::one_row(context, &rel, group)
        }
        _ => Ok(rel),
    })
}
