//! The tables of calls with OVER: rows that wait for the watermark, and what later rows need of earlier ones.

use arrow::datatypes::{DataType, Field, SchemaRef};
use weir_dataflow::Result;
use weir_proto::v1;

use crate::tables::fields::{Placed, clock_text, input_field};
use crate::tables::number::{OVER_PAST, OVER_PENDING, ROWS};
use crate::tables::row_store::order_text;
use crate::tables::{
    Batches, Columns, Declaration, Describe, Groups, Rows, Shape, extended, place,
    running_aggregates, schemas,
};

/// The detail of the operator that computes OVER in batch mode.
pub const BATCH_DETAIL: &str = "all rows of a batch job";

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
    let [input] = schemas(&placed.inputs)?;
    let condition = match stored_rows_filter(&spec.calls) {
        Some(filter) => format!(" where {}", input_field(input, filter)?.name()),
        None => String::new(),
    };
    Ok(match spec.preceding {
        Some(preceding) => format!("{preceding} {unit} preceding{condition}{clock}"),
        None => format!("unbounded {unit}{clock}"),
    })
}

/// The column that says which rows are stored, if the calls are LAG with IGNORE NULLS.
pub fn stored_rows_filter(calls: &[v1::OverCall]) -> Option<usize> {
    let call = calls.first()?.call.as_ref()?;
    let filter = call.filter.filter(|_| call.function == "LAG");
    filter.map(|column| column as usize)
}

/// The tables of OVER ordered by time.
pub struct OverTables {
    pub key: Columns,
    /// The columns that the calls read.
    pub arguments: Columns,
    /// The calls, with indexes into `arguments`.
    pub calls: Vec<v1::OverCall>,
    pub frames: OverFrames,
    /// In event time, the rows that wait for the watermark.
    pub pending: Option<Batches>,
}

/// What later rows need of earlier ones.
pub enum OverFrames {
    Running(Groups),
    Bounded(Rows),
}

impl Describe for OverTables {
    fn describe(&self) -> Result<Vec<v1::StateTable>> {
        let frames = match &self.frames {
            OverFrames::Running(groups) => groups.describe()?,
            OverFrames::Bounded(past) => past.describe()?,
        };
        Ok([frames, self.pending.describe()?].concat())
    }
}

pub(crate) fn describe(
    spec: &v1::OverAggregate,
    inputs: &[SchemaRef],
) -> Result<Vec<v1::StateTable>> {
    if spec.batch.is_some() {
        batch_over(spec, inputs)?.tables.describe()
    } else if spec.order.is_some() {
        sorted_over(spec, inputs)?.tables.describe()
    } else {
        over(spec, inputs)?.tables.describe()
    }
}

pub fn batch_over(spec: &v1::OverAggregate, inputs: &[SchemaRef]) -> Result<Declaration<Batches>> {
    let [input] = schemas(inputs)?;
    let marked = extended(input, &[Field::new("$retracted", DataType::Boolean, false)]);
    Ok(Batches::new("rows", ROWS, &marked, &spec.partition_columns)?.declare("batch over"))
}

pub fn sorted_over(spec: &v1::OverAggregate, inputs: &[SchemaRef]) -> Result<Declaration<Rows>> {
    let [input] = schemas(inputs)?;
    Ok(Rows::new(Shape::List, input, &spec.partition_columns)?.declare("sorted over"))
}

pub fn over(spec: &v1::OverAggregate, inputs: &[SchemaRef]) -> Result<Declaration<OverTables>> {
    let [input] = schemas(inputs)?;
    let key = Columns::new(input, &spec.partition_columns)?;
    let (arguments, calls) = narrow(spec, input)?;
    let (kept, frames) = if spec.preceding.is_some() {
        let past = Rows {
            name: "past",
            table: OVER_PAST,
            shape: Shape::Log,
            key: key.clone(),
            rest: arguments.clone(),
        };
        (
            format!("rows ({})", past.rest.types()),
            OverFrames::Bounded(past),
        )
    } else {
        let aggregates = running_aggregates(&calls, &arguments.projected()?)?;
        (
            aggregates.fingerprint(),
            OverFrames::Running(Groups::new(key.clone(), aggregates)),
        )
    };
    let pending = Batches::new("pending", OVER_PENDING, input, &spec.partition_columns)?;
    let (keys, columns) = (key.types(), Columns::all(input).types());
    Ok(Declaration {
        fingerprint: format!("OVER, layout 1, keys ({keys}), columns ({columns}), {kept}"),
        tables: OverTables {
            key,
            arguments,
            calls,
            frames,
            pending: (!spec.processing_time).then_some(pending),
        },
    })
}

/// The columns that the calls read, and the calls with indexes into those.
pub fn narrow(spec: &v1::OverAggregate, input: &SchemaRef) -> Result<(Columns, Vec<v1::OverCall>)> {
    let (mut read, mut calls) = (Vec::new(), spec.calls.clone());
    for call in calls.iter_mut().filter_map(|over| over.call.as_mut()) {
        for column in call.arguments.iter_mut().chain(call.filter.as_mut()) {
            *column = place(&mut read, *column) as u32;
        }
    }
    Ok((Columns::new(input, &read)?, calls))
}
