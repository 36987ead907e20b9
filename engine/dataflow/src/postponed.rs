//! The last column of a Calc that postpones failures; see `Calc.postponed` in `graph.proto`.
//!
//! It is no part of an operator's identity or description, so stored rows may have it or not.

use std::sync::Arc;

use arrow::array::{RecordBatch, new_null_array};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};

use crate::error::Result;
use crate::schema::rows_of;

const NAME: &str = "$failures";

/// NULL for a row without failures.
pub fn field() -> Field {
    Field::new(NAME, DataType::Binary, true)
}

/// The number of the other columns.
pub fn width(schema: &Schema) -> usize {
    let last = schema.fields().last();
    schema.fields().len() - usize::from(last.is_some_and(|last| **last == field()))
}

/// The schema without the column.
pub fn schema_without(schema: &Schema) -> SchemaRef {
    let fields = &schema.fields()[..width(schema)];
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

/// The rows without the column.
///
/// # Errors
/// Never in practice: the other columns stay as they are.
pub fn without(rows: &RecordBatch) -> Result<RecordBatch> {
    Ok(rows.project(&Vec::from_iter(0..width(rows.schema_ref())))?)
}

/// Stored rows under the names of `schema`, with the column if that has it.
///
/// # Errors
/// If the other columns differ in their number or types.
pub fn restored(rows: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    let mut columns = rows.columns().to_vec();
    let own = width(rows.schema_ref());
    if width(schema) == schema.fields().len() {
        columns.truncate(own);
    } else if own == columns.len() {
        columns.push(new_null_array(&DataType::Binary, rows.num_rows()));
    }
    rows_of(schema, columns, rows.num_rows())
}
