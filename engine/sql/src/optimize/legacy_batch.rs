//! Batch plans as they were until release 0.3.0, whose snapshots need them: operators update their results, and a final sort collects these.

use datafusion_common::ScalarValue;
use weir_dataflow::agg::PYTHON;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1::BatchPlan;

use super::batch::{has_row_for_no_input, one_row, rewrite_one};
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::{column, literal_expr};
use crate::rel::{Rel, RelOp, RelRef, WindowAggregate, WindowSource, extended, walk};

pub(super) fn rewrite(context: &PlanContext<'_>, rel: &RelRef) -> Result<RelRef> {
    let has_streaming_over = context.options.batch_plan == BatchPlan::StreamingOver;
    walk::try_bottom_up(rel, |rel| match rel.op {
        RelOp::Over(_) | RelOp::Rank(_) if has_streaming_over => Ok(rel),
        _ => with_complete_groups(context, &rel)?.map_or_else(|| rewrite_one(context, rel), Ok),
    })
}

/// A pandas function must see only complete groups. They become one window that ends with the input.
fn with_complete_groups(context: &PlanContext<'_>, rel: &Rel) -> Result<Option<RelRef>> {
    let RelOp::GroupAggregate(group) = &rel.op else {
        return Ok(None);
    };
    let (input, aggregates) = (&group.input, &group.aggregates);
    if aggregates.iter().all(|call| call.python.is_none())
        || aggregates.iter().any(|call| call.function == PYTHON)
    {
        return Ok(None);
    }
    let bound = |name, time_ms| {
        let field = LogicalField::not_null(LogicalType::Timestamp(3));
        let time = ScalarValue::TimestampMillisecond(Some(time_ms), None);
        (literal_expr(time), column(name, field))
    };
    let start = input.columns.len();
    let op = WindowAggregate {
        input: extended(input.clone(), vec![bound("$start", 0), bound("$end", 1)]),
        window: WindowSource::Attached {
            start,
            end: start + 1,
        },
        keys: group.keys.clone(),
        aggregates: aggregates.clone(),
        properties: Vec::new(),
    };
    let complete = Rel::new(RelOp::WindowAggregate(op), rel.columns.clone(), None);
    if has_row_for_no_input(group) {
        return one_row(context, &complete, group).map(Some);
    }
    Ok(Some(complete))
}
