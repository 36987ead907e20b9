//! Checks and conversions that most operators need for their inputs.

use std::borrow::Borrow;

use arrow::datatypes::{DataType, Schema, SchemaRef};
use weir_dataflow::{Batch, Error, OpenContext, Result};

/// The schemas of an operator with `N` inputs.
pub fn schemas<const N: usize>(context: &OpenContext) -> Result<&[SchemaRef; N]> {
    context.input_schemas.as_slice().try_into().map_err(|_| {
        let (name, found) = (&context.info.name, context.input_schemas.len());
        Error::Config(format!(
            "operator '{name}' has {found} inputs instead of {N}"
        ))
    })
}

/// Column indexes of the job graph.
pub fn indexes(columns: &[u32]) -> Vec<usize> {
    columns.iter().map(|column| *column as usize).collect()
}

/// Rejects an updating batch unless the plan allows it. `operator` starts the message.
pub fn check_kinds(batch: &Batch, may_update: bool, operator: &str) -> Result<()> {
    match may_update || batch.kinds().is_none() {
        true => Ok(()),
        false => Err(Error::Config(format!(
            "{operator} planned for an insert-only input got an updating one"
        ))),
    }
}

/// Types as they appear in fingerprints.
pub fn type_list(types: impl IntoIterator<Item = impl Borrow<DataType>>) -> String {
    let names = types.into_iter().map(|it| it.borrow().to_string());
    names.collect::<Vec<_>>().join(", ")
}

/// The [`type_list`] of a schema.
pub fn column_types(schema: &Schema) -> String {
    type_list(schema.fields().iter().map(|field| field.data_type()))
}
