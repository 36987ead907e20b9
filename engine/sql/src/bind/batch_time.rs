//! In batch mode, any timestamp can be the time of a window or a pattern, because no row is late.

use datafusion_common::ScalarValue;
use weir_dataflow::agg::NULL_TIME_MS;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::KNOWN_AS;

use super::call::implicit_cast;
use super::expr::coerce;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::{column, exact, scalar};
use crate::rel::inputs::input_ref;
use crate::rel::{Column, Rel, RelRef, TimeAttribute, expr_schema, extended};

/// The name of the added column.
const NAME: &str = "$time";

/// What becomes of a row whose timestamp is NULL.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NullTime {
    /// It is in no window.
    Dropped,
    /// A pattern sees it before all others.
    First,
}

/// Whether a column is no time attribute, but [`with_event_time`] can make one of it.
pub(super) fn is_plain_time(context: &PlanContext<'_>, column: &Column) -> bool {
    let is_timestamp = matches!(
        column.field.logical_type,
        LogicalType::Timestamp(_) | LogicalType::TimestampLtz(_)
    );
    context.options.is_batch() && column.time.is_none() && is_timestamp
}

/// Appends the timestamp at `place` as an event-time attribute, which has at most milliseconds.
pub(super) fn with_event_time(
    context: &PlanContext<'_>,
    mut input: RelRef,
    place: usize,
    null_time: NullTime,
) -> Result<RelRef> {
    let given = input.columns[place].field.clone();
    let field = LogicalField::nullable(match given.logical_type {
        LogicalType::Timestamp(4..) => LogicalType::Timestamp(3),
        LogicalType::TimestampLtz(4..) => LogicalType::TimestampLtz(3),
        ref other => other.clone(),
    });
    let schema = expr_schema(&input.columns)?;
    let mut time = input_ref(place);
    if field.logical_type != given.logical_type {
        time = implicit_cast(context, time, &field, &schema)?;
    }
    if given.nullable && null_time == NullTime::Dropped {
        input = Rel::filter(input, input_ref(place).is_not_null());
    } else if given.nullable {
        let is_local = matches!(field.logical_type, LogicalType::TimestampLtz(_));
        let or_at = |millis: i64| {
            let default =
                ScalarValue::TimestampMillisecond(Some(millis), is_local.then(|| "UTC".into()));
            let default = exact(default, field.logical_type.clone());
            scalar("COALESCE", vec![time.clone(), default])
        };
        // Savepoints know the column by 1970, where Flink puts such a row.
        let known = scalar(KNOWN_AS, vec![or_at(0)?, or_at(NULL_TIME_MS)?])?;
        (time, _) = coerce(context, known, &schema)?;
    }
    let column = Column {
        time: Some(TimeAttribute::Rowtime),
        ..column(NAME, field)
    };
    Ok(extended(input, vec![(time, column)]))
}

/// Removes the added column at `added` from the result of a window function, and gives `window_time` the type of the timestamp at `place` if that is finer.
pub(super) fn without_event_time(
    context: &PlanContext<'_>,
    windowed: RelRef,
    added: usize,
    place: usize,
) -> Result<RelRef> {
    let mut projection = Vec::from_iter((0..windowed.columns.len()).map(input_ref));
    let mut columns = windowed.columns.clone();
    let given = &windowed.columns[place].field;
    if let (Some(time), Some(column)) = (projection.last_mut(), columns.last_mut())
        && column.field.logical_type.to_arrow() != given.logical_type.to_arrow()
    {
        let schema = expr_schema(&windowed.columns)?;
        *time = implicit_cast(context, time.clone(), given, &schema)?;
        column.field.logical_type = given.logical_type.clone();
        column.time = None;
    }
    projection.remove(added);
    columns.remove(added);
    Ok(Rel::calc(windowed, None, projection, columns))
}
