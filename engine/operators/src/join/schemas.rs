//! The schemas over which a join's condition is evaluated.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};

/// The schema with the type NULL for the columns that are not `used`.
pub fn only_used(schema: &Schema, used: &[bool]) -> SchemaRef {
    let fields = schema.fields().iter().zip(used);
    let fields = fields.map(|(field, used)| match used {
        true => Arc::clone(field),
        false => Arc::new(Field::new(field.name(), DataType::Null, true)),
    });
    Arc::new(Schema::new(fields.collect::<Fields>()))
}

/// The columns of all inputs.
pub fn joined_schema(inputs: &[SchemaRef]) -> SchemaRef {
    let fields = inputs.iter().flat_map(|input| input.fields());
    Arc::new(Schema::new(Fields::from_iter(fields.cloned())))
}
