//! Changes the Arrow type of a column without changing its buffers.
//!
//! pyarrow cannot represent year-month intervals, so they travel as their number of months. A VARIANT
//! travels as JSON text. Results also lack the names, nullability and metadata of nested fields.

use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, make_array};
use arrow::datatypes::{DataType, FieldRef, IntervalUnit};
use weir_dataflow::{Error, Result, variant};

/// The type in which a column travels to and from the worker.
pub(super) fn wire_type(data_type: &DataType) -> DataType {
    let field = |field: &FieldRef| {
        let data_type = wire_type(field.data_type());
        Arc::new(field.as_ref().clone().with_data_type(data_type))
    };
    match data_type {
        DataType::Interval(IntervalUnit::YearMonth) => DataType::Int32,
        _ if variant::is_variant(data_type) => DataType::Utf8,
        DataType::List(element) => DataType::List(field(element)),
        DataType::Map(entries, sorted) => DataType::Map(field(entries), *sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        other => other.clone(),
    }
}

/// # Errors
/// If the two types have different layouts, or the text of a VARIANT is invalid.
pub(crate) fn relabel(column: &ArrayRef, data_type: &DataType) -> Result<ArrayRef> {
    if column.data_type() == data_type {
        return Ok(Arc::clone(column));
    }
    let data = variant::to_text(column)?.to_data();
    let data = relabel_data(data, &variant::text_type(data_type))?;
    variant::from_text(&make_array(data), data_type)
}

fn relabel_data(data: ArrayData, target: &DataType) -> Result<ArrayData> {
    let fields: Vec<&FieldRef> = match (data.data_type(), target) {
        (from, to) if from == to => return Ok(data),
        (DataType::List(_), DataType::List(child))
        | (DataType::Map(..), DataType::Map(child, _)) => {
            vec![child]
        }
        (DataType::Struct(from), DataType::Struct(to)) if from.len() == to.len() => {
            to.iter().collect()
        }
        (from, to) if wire_type(from) == wire_type(to) => Vec::new(),
        (from, to) => {
            return Err(Error::Internal(format!(
                "a column from user code has the type {from} instead of {to}"
            )));
        }
    };
    let children = data.child_data().iter().zip(fields);
    let children = children.map(|(child, field)| relabel_data(child.clone(), field.data_type()));
    let children = children.collect::<Result<_>>()?;
    let builder = data.into_builder().data_type(target.clone());
    Ok(builder.child_data(children).build()?)
}
