//! The building blocks of a table's description.

use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use weir_dataflow::schema::encode_schema;
use weir_dataflow::{Error, Result};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

/// An operator of a graph with the schemas of its inputs.
pub struct Placed<'a> {
    pub operator: &'a v1::Operator,
    /// The operator's. A GLOBAL aggregation has the keys of its LOCAL phase.
    pub kind: &'a Kind,
    pub inputs: Vec<SchemaRef>,
}

/// A piece of a key or value.
pub(crate) fn field(encoding: v1::StateEncoding, columns: usize) -> v1::StateField {
    v1::StateField {
        encoding: encoding.into(),
        columns: columns as u32,
        constant: 0,
    }
}

/// A byte that is always the same.
pub(crate) fn constant(byte: u8) -> v1::StateField {
    v1::StateField {
        encoding: v1::StateEncoding::Constant.into(),
        columns: 0,
        constant: u32::from(byte),
    }
}

/// A schema of columns, of which no two have the same name.
pub fn schema_of(columns: Vec<Field>) -> Vec<u8> {
    let mut named: Vec<Field> = Vec::with_capacity(columns.len());
    for column in columns {
        let name = column.name().clone();
        let mut unique = name.clone();
        let mut number = 1;
        while named.iter().any(|other| *other.name() == unique) {
            number += 1;
            unique = format!("{name} #{number}");
        }
        named.push(column.with_name(unique));
    }
    encode_schema(&Schema::new(named))
}

/// A column of an operator's input.
pub(crate) fn input_field(schema: &Schema, column: usize) -> Result<&Field> {
    match schema.fields().get(column) {
        Some(field) => Ok(field),
        None => Err(Error::Config(format!(
            "column index {column} is out of range for {} columns",
            schema.fields().len()
        ))),
    }
}

pub fn all_fields(schema: &Schema) -> Vec<Field> {
    schema.fields().iter().map(|f| f.as_ref().clone()).collect()
}

pub(crate) fn time_field(name: &str) -> Field {
    let data_type = DataType::Timestamp(TimeUnit::Millisecond, None);
    Field::new(name, data_type, false)
}

/// What an operator's detail says about its clock.
pub(crate) fn clock_text(processing_time: bool) -> &'static str {
    match processing_time {
        true => ", processing time",
        false => "",
    }
}
