//! The calls of a Python operator, resolved against its schemas.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Field, Schema, SchemaRef};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{Batch, Error, Result, precision};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::relabel::{relabel, wire_type};
use crate::input::invalid_spec;
use crate::state::rows_of;

#[derive(Debug, Clone, Copy)]
pub(super) enum Shape {
    Scalar,
    Table { outer: bool },
}

/// A call as the worker needs it. Column numbers refer to the batches that the worker receives.
#[derive(Debug, Clone)]
pub struct BoundCall {
    /// What is called.
    pub function: v1::PythonFunction,
    /// The column and type of each argument.
    pub arguments: Vec<(usize, LogicalField)>,
    /// The function is called only for rows where this column is TRUE.
    pub condition: Option<usize>,
    /// For an incremental aggregate: the column of its pickled accumulators.
    pub accumulator: Option<usize>,
    /// For a table function, a ROW of its columns.
    pub result: LogicalField,
}

/// What an operator calls, and which of its input columns the worker needs.
pub struct Calls {
    pub(super) shape: Shape,
    pub(super) output: SchemaRef,
    /// The column of the first result, if times are cut to their precision.
    cut_from: Option<usize>,
    bound: Vec<BoundCall>,
    columns: Vec<usize>,
    request: SchemaRef,
}

impl Calls {
    /// # Errors
    /// If `kind` is not a Python operator that fits the schemas.
    pub fn new(kind: &Kind, input: &Schema, output: &SchemaRef) -> Result<Self> {
        let added = output.fields().iter().skip(input.fields().len());
        let added = added.map(|field| Ok((field.name().clone(), logical(field)?)));
        let added = added.collect::<Result<Vec<_>>>()?;
        let mut columns = Vec::new();
        let cuts_times;
        let (shape, bound) = match kind {
            Kind::PythonCalc(calc) if calc.calls.len() == added.len() => {
                cuts_times = calc.calls.iter().any(|call| call.cuts_times);
                let calls = calc.calls.iter().zip(added);
                let bound =
                    calls.map(|(call, (_, result))| bind(call, result, input, &mut columns));
                (Shape::Scalar, bound.collect::<Result<_>>()?)
            }
            Kind::PythonCorrelate(correlate) => {
                let call = correlate.call.as_ref().ok_or_else(invalid)?;
                cuts_times = call.cuts_times;
                let result = LogicalField::nullable(LogicalType::Row(added));
                let outer = correlate.outer;
                let bound = bind(call, result, input, &mut columns)?;
                (Shape::Table { outer }, vec![bound])
            }
            _ => return Err(invalid()),
        };
        let fields = columns.iter().map(|column| {
            let data_type = wire_type(input.field(*column).data_type());
            Field::new(column.to_string(), data_type, true)
        });
        Ok(Self {
            shape,
            output: Arc::clone(output),
            cut_from: cuts_times.then_some(input.fields().len()),
            bound,
            request: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
            columns,
        })
    }

    /// In the order of their results.
    pub fn bound(&self) -> &[BoundCall] {
        &self.bound
    }

    pub(super) fn is_async(&self) -> bool {
        let mut kinds = self.bound.iter().map(|call| call.function.kind());
        kinds.any(|kind| kind == v1::python_function::Kind::Async)
    }

    /// Output rows whose results have only the fractional seconds of their types.
    pub(super) fn cut_times(&self, batch: Batch) -> Result<Batch> {
        let Some(first) = self.cut_from else {
            return Ok(batch);
        };
        let mut columns = batch.data().columns().to_vec();
        for (column, field) in columns.iter_mut().zip(self.output.fields()).skip(first) {
            *column = precision::cut(column, field)?;
        }
        batch.with_data(rows_of(&self.output, columns, batch.num_rows())?)
    }

    /// The batch that the worker receives for `input`.
    pub(super) fn arguments(&self, input: &RecordBatch) -> Result<RecordBatch> {
        let chosen = input.project(&self.columns)?;
        let columns = chosen.columns().iter().zip(self.request.fields());
        let columns = columns.map(|(column, field)| relabel(column, field.data_type()));
        let columns = columns.collect::<Result<_>>()?;
        rows_of(&self.request, columns, input.num_rows())
    }
}

/// Adds the input columns that `call` needs to `columns`.
fn bind(
    call: &v1::PythonCall,
    result: LogicalField,
    input: &Schema,
    columns: &mut Vec<usize>,
) -> Result<BoundCall> {
    let mut send = |column: u32| -> Result<(usize, LogicalField)> {
        let column = column as usize;
        let field = logical(input.fields().get(column).ok_or_else(invalid)?)?;
        let known = columns.iter().position(|it| *it == column);
        let place = known.unwrap_or_else(|| {
            columns.push(column);
            columns.len() - 1
        });
        Ok((place, field))
    };
    let arguments = call.arguments.iter().map(|column| send(*column));
    let arguments = arguments.collect::<Result<_>>()?;
    let condition = call.condition.map(send).transpose()?;
    Ok(BoundCall {
        function: call.function.clone().ok_or_else(invalid)?,
        arguments,
        condition: condition.map(|(place, _)| place),
        accumulator: None,
        result,
    })
}

pub(super) fn logical(field: &Field) -> Result<LogicalField> {
    LogicalField::from_field(field).ok_or_else(invalid)
}

pub(super) fn invalid() -> Error {
    invalid_spec("call of a user-defined function")
}
