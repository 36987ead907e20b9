//! Values for the columns that a deletion by key lacks.

use std::sync::Arc;

use arrow::array::{ArrayData, ArrayRef, StringArray, make_array};
use arrow::datatypes::DataType;
use weir_dataflow::{Result, variant};

/// NULLs, or zeros and empty values if the column is not nullable.
pub fn placeholders(data_type: &DataType, is_nullable: bool, rows: usize) -> Result<ArrayRef> {
    let nulls = ArrayData::new_null(data_type, rows);
    if is_nullable {
        return Ok(make_array(nulls));
    }
    without_nulls(nulls).map(make_array)
}

/// Exposes the zeros and empty values behind the NULLs.
fn without_nulls(data: ArrayData) -> Result<ArrayData> {
    if variant::is_variant(data.data_type()) {
        // An empty text is not JSON.
        let objects = StringArray::from(vec!["{}"; data.len()]);
        return Ok(variant::from_canonical(Arc::new(objects))?.to_data());
    }
    let children = data.child_data().iter().cloned().map(without_nulls);
    let children = children.collect::<Result<_>>()?;
    let builder = data.into_builder().nulls(None);
    Ok(builder.child_data(children).build()?)
}
