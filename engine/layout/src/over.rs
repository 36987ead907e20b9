//! The tables of calls with OVER: rows that wait for the watermark, and what later rows need of earlier ones. `weir-operators`' over writes them.

use arrow::datatypes::{DataType, Field, Schema};
use weir_dataflow::Result;
use weir_proto::v1::{self, StateEncoding};

use crate::aggregate::running_tables;
use crate::describe::{
    Placed, VALUE_VERSION, all_fields, clock_text, constant, field, input_fields, schema_of,
    stream_table, time_field,
};
use crate::row_store::{all_rows, order_text};

const PAST: u32 = 3;
const PENDING: u32 = 4;

/// The detail of the operator that computes OVER in batch mode.
pub(crate) const BATCH_DETAIL: &str = "all rows of a batch job";

/// What must stay the same: how far frames reach.
pub(crate) fn over_detail(spec: &v1::OverAggregate, placed: &Placed<'_>) -> Result<String> {
    if spec.batch.is_some() {
        return Ok(BATCH_DETAIL.to_owned());
    }
    if let Some(order) = spec.order {
        return Ok(format!("all rows by {}", order_text(&[order], placed)?));
    }
    let unit = if spec.rows { "rows" } else { "ms" };
    let clock = clock_text(spec.processing_time);
    Ok(match spec.preceding {
        Some(preceding) => format!("{preceding} {unit} preceding{clock}"),
        None => format!("unbounded {unit}{clock}"),
    })
}

/// Accumulators or past rows, and in event time the rows that wait.
pub(crate) fn over_tables(
    spec: &v1::OverAggregate,
    placed: &Placed<'_>,
) -> Result<Vec<v1::StateTable>> {
    let input = placed.input("an OVER without input")?;
    let (mut columns, keys) = (all_fields(input), &spec.partition_columns);
    if spec.batch.is_some() {
        columns.push(Field::new("$retracted", DataType::Boolean, false));
        return Ok(vec![stream_table("rows", 0, columns, keys)]);
    }
    if spec.order.is_some() {
        return all_rows(keys, placed);
    }
    let mut tables = match spec.preceding {
        None => running_tables(spec, placed)?,
        Some(_) => vec![past_table(spec, input)?],
    };
    if !spec.processing_time {
        tables.push(stream_table("pending", PENDING, columns, keys));
    }
    Ok(tables)
}

/// The partition, the time, and the columns that the calls read.
fn past_table(spec: &v1::OverAggregate, input: &Schema) -> Result<v1::StateTable> {
    let mut columns = input_fields(input, &spec.partition_columns)?;
    columns.push(time_field("time"));
    let mut read: Vec<u32> = Vec::new();
    for call in spec.calls.iter().filter_map(|over| over.call.as_ref()) {
        for column in call.arguments.iter().chain(&call.filter) {
            if !read.contains(column) {
                read.push(*column);
            }
        }
    }
    columns.extend(input_fields(input, &read)?);
    let keys = spec.partition_columns.len();
    Ok(v1::StateTable {
        name: "past".to_owned(),
        number: PAST,
        schema: schema_of(columns),
        key: vec![
            field(StateEncoding::SizedRowKey, keys),
            field(StateEncoding::OrderedTime, 1),
            field(StateEncoding::Ignored, 0),
        ],
        value: vec![
            constant(VALUE_VERSION),
            field(StateEncoding::RowKey, read.len()),
        ],
        key_columns: (0..keys as u32).collect(),
    })
}
