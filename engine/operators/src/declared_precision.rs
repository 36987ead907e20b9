//! Cuts the times and timestamps that a connector delivers to their declared precision, which can be below that of their Arrow type.

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use weir_dataflow::types::LogicalType;
use weir_expr::cast::{OnError, cast_array};
use weir_expr::coerce::types::with_scalars;
use weir_proto::v1;
use weir_proto::v1::expression_node::Kind;

/// The place, the stored type and the declared type of each column in which the two differ.
#[derive(Default)]
pub(crate) struct DeclaredPrecision(Vec<(usize, LogicalType, LogicalType)>);

impl DeclaredPrecision {
    /// Event time keeps its milliseconds. Without them, rows would lose their order, and a watermark would make the rest of its second late.
    pub fn new(source: &v1::Source, read: &Schema) -> Self {
        let fields = read.fields().iter().enumerate();
        let columns = fields.filter_map(|(place, field)| {
            let declared = LogicalType::from_field(field)?;
            let stored = with_scalars(&declared, stored_type);
            (stored != declared && !feeds_event_time(source, place))
                .then_some((place, stored, declared))
        });
        Self(columns.collect())
    }

    pub fn apply(&self, rows: RecordBatch) -> weir_expr::Result<RecordBatch> {
        if self.0.is_empty() {
            return Ok(rows);
        }
        let (schema, mut columns, _) = rows.into_parts();
        for (place, stored, declared) in &self.0 {
            if let Some(column) = columns.get_mut(*place) {
                *column = cast_array(column, stored, declared, OnError::Fail)?;
            }
        }
        Ok(RecordBatch::try_new(schema, columns)?)
    }
}

fn stored_type(declared: &LogicalType) -> LogicalType {
    let stored = |precision: u8| precision.max(1).next_multiple_of(3);
    match *declared {
        LogicalType::Time(precision) => LogicalType::Time(precision.max(3)),
        LogicalType::Timestamp(precision) => LogicalType::Timestamp(stored(precision)),
        LogicalType::TimestampLtz(precision) => LogicalType::TimestampLtz(stored(precision)),
        _ => declared.clone(),
    }
}

fn feeds_event_time(source: &v1::Source, place: usize) -> bool {
    let Some(time) = source
        .watermark
        .as_ref()
        .map(|watermark| watermark.time_column as usize)
    else {
        return false;
    };
    let Some(computed) = source.projection.get(time) else {
        return place == time;
    };
    let expressions = computed.expr.iter().flat_map(|expr| &expr.expression);
    let mut nodes = expressions.flat_map(|expression| &expression.nodes);
    nodes.any(
        |node| matches!(&node.kind, Some(Kind::Column(column)) if column.index as usize == place),
    )
}
