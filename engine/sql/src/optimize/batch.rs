//! Rewrites for batch jobs: an aggregation without GROUP BY returns a row even for empty input, and OVER sees complete partitions.

use std::sync::Arc;

use arrow::array::{AsArray, MapArray, new_null_array};
use datafusion_common::ScalarValue;
use datafusion_common::metadata::FieldMetadata;
use datafusion_expr::Expr;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1::JoinKind;

use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::{coerce_built_in, column, literal_expr, scalar};
use crate::rel::inputs::input_ref;
use crate::rel::join::{self, Sides};
use crate::rel::python::aggregates_no_rows;
use crate::rel::{
    Aggregate, Frame, FrameBound, FrameUnits, GroupAggregate, JoinShape, Over, OverCall, Rank,
    RankEnd, Rel, RelOp, RelRef, constant, expr_schema, walk,
};

/// The relation with batch semantics.
pub(super) fn rewrite(context: &PlanContext<'_>, rel: &RelRef) -> Result<RelRef> {
    walk::try_bottom_up(rel, |rel| rewrite_one(context, rel))
}

pub(super) fn rewrite_one(context: &PlanContext<'_>, rel: RelRef) -> Result<RelRef> {
    match &rel.op {
        RelOp::GroupAggregate(group) if has_row_for_no_input(group) => {
            one_row(context, &rel, group)
        }
        RelOp::Over(over) => Ok(Arc::new(Rel {
            op: RelOp::Over(Over {
                batch: true,
                ..over.clone()
            }),
            updating: false,
            ..Rel::clone(&rel)
        })),
        RelOp::Rank(rank) if !is_top_n(rank) => Ok(filtered_over(&rel, rank)),
        _ => Ok(rel),
    }
}

pub(super) fn has_row_for_no_input(group: &GroupAggregate) -> bool {
    group.keys.is_empty() && aggregates_no_rows(&group.aggregates)
}

/// Whether a streaming operator can compute a rank.
fn is_top_n(rank: &Rank) -> bool {
    rank.function == "ROW_NUMBER"
        && match rank.end {
            RankEnd::Constant(_) => true,
            RankEnd::Column(column) => rank.partition.contains(&column),
        }
}

/// A rank as an OVER window followed by a filter.
fn filtered_over(rel: &Rel, rank: &Rank) -> RelRef {
    let place = rank.input.columns.len();
    let mut columns = rank.input.columns.clone();
    columns.push(column("rank", LogicalField::not_null(LogicalType::BigInt)));
    let call = Aggregate::plain(&rank.function, Vec::new());
    let over = Over {
        input: rank.input.clone(),
        partition: rank.partition.clone(),
        order: rank.order.clone(),
        frame: Frame {
            units: FrameUnits::Range,
            start: FrameBound::UnboundedPreceding,
            end: FrameBound::CurrentRow,
        },
        calls: vec![OverCall { call, offset: 0 }],
        batch: true,
        place: rank.place,
    };
    let ranked = Rel::new(RelOp::Over(over), columns, rel.window);
    let number = |value: u64| {
        let value = i64::try_from(value).unwrap_or(i64::MAX);
        literal_expr(ScalarValue::Int64(Some(value)))
    };
    let end = match rank.end {
        RankEnd::Constant(end) => number(end),
        RankEnd::Column(column) => input_ref(column),
    };
    let in_range = input_ref(place).gt_eq(number(rank.start));
    let in_range = in_range.and(input_ref(place).lt_eq(end));
    Rel::leading(ranked, Some(in_range), rel.columns.clone())
}

/// Of no rows the count is 0, a multiset is empty, and all else is NULL.
pub(super) fn one_row(
    context: &PlanContext<'_>,
    result: &RelRef,
    group: &GroupAggregate,
) -> Result<RelRef> {
    let always = constant::one_row();
    let width = always.columns.len();
    let (kind, shape) = (JoinKind::Left, JoinShape::Regular);
    let joined = join::build(kind, shape, always, result.clone(), Sides::default())?;
    let schema = expr_schema(&joined.columns)?;
    let mut projection = Vec::with_capacity(group.aggregates.len());
    for (place, aggregate) in group.aggregates.iter().enumerate() {
        let value = input_ref(width + place);
        projection.push(match aggregate.function.as_str() {
            "COUNT" => {
                let zero = literal_expr(ScalarValue::Int64(Some(0)));
                coerce_built_in(context, scalar("COALESCE", vec![value, zero])?, &schema)?.0
            }
            "COLLECT" => {
                let empty = empty_multiset(&result.columns[place].field);
                coerce_built_in(context, scalar("COALESCE", vec![value, empty])?, &schema)?.0
            }
            _ => value,
        });
    }
    Ok(Rel::calc(joined, None, projection, result.columns.clone()))
}

fn empty_multiset(multiset: &LogicalField) -> Expr {
    let field = multiset.to_field("");
    let null = new_null_array(field.data_type(), 1);
    let (entry, offsets, entries, _, is_sorted) = null.as_map().clone().into_parts();
    let empty = MapArray::new(entry, offsets, entries, None, is_sorted);
    // Without its metadata, it would be a MAP.
    let metadata = FieldMetadata::new_from_field(&field);
    Expr::Literal(ScalarValue::Map(Arc::new(empty)), Some(metadata))
}
