//! The first or last row of each partition by processing time, over changes without a key.
//!
//! A Top-N would look for a retracted row with the time of the retraction. An aggregation keeps the rows in their order of arrival instead.

use weir_dataflow::agg::LAST_ROW;

use super::materialize::one_a_key;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::{coerce_built_in, scalar};
use crate::rel::{Projection, RankEnd, RelOp, RelRef, TimeAttribute, expr_schema, keys};

/// Any other relation stays as it is.
pub(super) fn rewrite(context: &PlanContext<'_>, rel: RelRef) -> Result<RelRef> {
    let RelOp::Rank(rank) = &rel.op else {
        return Ok(rel);
    };
    let input = &rank.input;
    let is_clock = |column: usize| input.columns[column].time == Some(TimeAttribute::Proctime);
    let is_first = rank.start == 1 && rank.end == RankEnd::Constant(1) && !rank.with_rank;
    let is_unkeyed = input.updating && keys::upsert_key(input).is_none();
    let function = match rank.order.as_slice() {
        _ if !is_first || !is_unkeyed || rank.function != "ROW_NUMBER" => return Ok(rel),
        [key] if is_clock(key.column) && !rank.partition.is_empty() => {
            if key.descending {
                LAST_ROW
            } else {
                "FIRST_VALUE"
            }
        }
        _ => return Ok(rel),
    };
    // The aggregation leaves out the columns that it sees come from the clock, and reads the clock again.
    let schema = expr_schema(&input.columns)?;
    let (now, _) = coerce_built_in(context, scalar("PROCTIME", Vec::new())?, &schema)?;
    let mut projection = Projection::of(input);
    for (column, expr) in projection.exprs.iter_mut().enumerate() {
        if is_clock(column) {
            expr.clone_from(&now);
        }
    }
    let rows = projection.over(input.clone());
    one_a_key(context, &rows, &rank.partition, function)
}
