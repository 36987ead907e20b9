//! Calls with OVER as an operator.

use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::identity::meaning;
use super::rank::sort_columns;
use super::{Lowering, encode, exchange};
use crate::error::{Result, SqlError};
use crate::rel::operator::Node;
use crate::rel::over::BATCH_ONLY;
use crate::rel::{Column, FrameBound, FrameUnits, Over, Rel, SortKey, TimeAttribute};

pub(super) const IN_BATCH_MODE: &str = "on bounded input, SET 'execution.runtime-mode' = 'batch'";

impl Lowering<'_> {
    pub(super) fn over(&mut self, rel: &Rel, over: &Over) -> Result<Node> {
        if over.batch {
            return self.batch_over(rel, over);
        }
        let mut spec =
            time_spec(over, &rel.columns).map_err(|error| error.at_location(over.place))?;
        spec.state_ttl_ms = self.state_ttl_ms();
        spec.upsert_key = self.row_key(&over.input, &over.partition);
        let inputs = self.lower(&over.input)?;
        let meaning = meaning::over(over);
        let inputs = exchange(&inputs, 0, &spec.partition_columns);
        let kind = Kind::OverAggregate(spec);
        Ok(self.keyed(rel, kind, "OverAggregate", meaning, inputs))
    }
}

/// The operator for calls in the order of time. What Flink refuses on a stream is refused.
///
/// # Errors
/// If the order is not an ascending time attribute, or the frame does not end with the current row.
fn time_spec(over: &Over, out: &[Column]) -> Result<v1::OverAggregate> {
    refuse_batch_features(over)?;
    let columns = &over.input.columns;
    let first = over
        .calls
        .first()
        .map_or("OVER", |call| &call.call.function);
    let [order] = over.order.as_slice() else {
        let message = format!(
            "the OVER window of {first} requires ORDER BY on a single column in streaming mode"
        );
        return Err(SqlError::new(message).hint(other_orders(over)));
    };
    let Some(time) = columns[order.column].time else {
        return sorted_spec(over, order, out);
    };
    if order.descending {
        return Err(SqlError::new(
            "an OVER window must be ordered by its time attribute in ascending order",
        ));
    }
    if over.input.updating {
        return Err(SqlError::new(format!(
            "{first} with an OVER window ordered by time doesn't support consuming update and \
             delete changes"
        )));
    }
    if over.frame.end != FrameBound::CurrentRow {
        return Err(SqlError::new(
            "a streaming OVER window must end at CURRENT ROW; FOLLOWING is not supported",
        ));
    }
    if let Some(lead) = over.calls.iter().find(|call| call.call.function == "LEAD") {
        return Err(SqlError::new(format!(
            "{} is not supported in streaming mode, because it reads rows that have not arrived \
             yet",
            lead.call.function
        )));
    }
    let preceding = match over.frame.start {
        FrameBound::UnboundedPreceding => None,
        FrameBound::Preceding(distance) => Some(distance),
        FrameBound::CurrentRow => Some(0),
        FrameBound::Following(_) | FrameBound::UnboundedFollowing => {
            return Err(SqlError::new(
                "a streaming OVER window must start at or before CURRENT ROW",
            ));
        }
    };
    Ok(v1::OverAggregate {
        partition_columns: encode::indexes(&over.partition),
        time_column: encode::index(order.column),
        processing_time: time == TimeAttribute::Proctime,
        rows: over.frame.units == FrameUnits::Rows,
        preceding,
        calls: encoded_calls(over, out),
        ..Default::default()
    })
}

/// How to get an order that a streaming OVER lacks.
fn other_orders(over: &Over) -> &'static str {
    match over.calls.as_slice() {
        [only] if only.call.function == "ROW_NUMBER" => {
            "for a Top-N query, add an outer query with a filter such as WHERE row_num <= 10"
        }
        _ => IN_BATCH_MODE,
    }
}

fn refuse_batch_features(over: &Over) -> Result<()> {
    for call in &over.calls {
        let function = call.call.function.as_str();
        if BATCH_ONLY.contains(&function) {
            let error =
                SqlError::refusing(format!("{function} is not supported in streaming mode"));
            return Err(error.hint(IN_BATCH_MODE));
        }
        if function == "LAG" && (call.offset < 0 || call.call.arguments.len() > 2) {
            return Err(SqlError::new(
                "in streaming mode, the offset of LAG must be a non-negative integer literal",
            ));
        }
    }
    match over.frame.units {
        FrameUnits::Numbers(_) => Err(SqlError::new(
            "in streaming mode, a RANGE bound must be a day-time interval (DAY, HOUR, MINUTE or \
             SECOND)",
        )),
        FrameUnits::Rows | FrameUnits::Range => Ok(()),
    }
}

/// Calls in the order of a column that is no time attribute.
fn sorted_spec(over: &Over, order: &SortKey, out: &[Column]) -> Result<v1::OverAggregate> {
    let name = &over.input.columns[order.column].name;
    let mut shifted = over.calls.iter().map(|call| call.call.function.as_str());
    if let Some(call) = shifted.find(|call| matches!(*call, "LAG" | "LEAD")) {
        return Err(SqlError::unsupported(format!(
            "{call} with an OVER window ordered by the non-time attribute '{name}'"
        )));
    }
    if order.descending {
        let message = "an OVER window must be ordered in ascending order in streaming mode";
        return Err(SqlError::new(message).hint(other_orders(over)));
    }
    let preceding = match (over.frame.start, over.frame.end, over.frame.units) {
        (FrameBound::UnboundedPreceding, FrameBound::CurrentRow, _) => None,
        (FrameBound::Preceding(rows), FrameBound::CurrentRow, FrameUnits::Rows) => Some(rows),
        (FrameBound::CurrentRow, FrameBound::CurrentRow, FrameUnits::Rows) => Some(0),
        _ => {
            return Err(SqlError::new(format!(
                "an OVER window ordered by the non-time attribute '{name}' must end at CURRENT \
                 ROW and use ROWS or UNBOUNDED PRECEDING"
            )));
        }
    };
    Ok(v1::OverAggregate {
        partition_columns: encode::indexes(&over.partition),
        rows: over.frame.units == FrameUnits::Rows,
        preceding,
        calls: encoded_calls(over, out),
        order: sort_columns(std::slice::from_ref(order)).pop(),
        input_retracts: over.input.updating,
        emit_update_before: true,
        ..Default::default()
    })
}

pub(super) fn encoded_calls(over: &Over, out: &[Column]) -> Vec<v1::OverCall> {
    let results = &out[over.input.columns.len().min(out.len())..];
    let calls = over.calls.iter().zip(results);
    let encoded = calls.map(|(over, column)| v1::OverCall {
        call: Some(encode::call(&over.call, column)),
        offset: over.offset,
    });
    encoded.collect()
}
