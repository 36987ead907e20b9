//! Rows as the model knows them.

use arrow::array::{Array, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use weir_dataflow::{Batch, RowKind};

/// A cell. NULL sorts below everything, as in Flink.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Null,
    Int(i64),
    Text(String),
}

pub type Row = Vec<Value>;

/// What a column holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    Int,
    Text,
}

impl Value {
    pub fn int(&self) -> Option<i64> {
        match self {
            Self::Int(value) => Some(*value),
            _ => None,
        }
    }

    /// As it is written in SQL.
    pub fn sql(&self) -> String {
        match self {
            Self::Null => "NULL".to_owned(),
            Self::Int(value) => value.to_string(),
            Self::Text(text) => format!("'{text}'"),
        }
    }
}

/// The rows of a batch with their kinds.
pub fn rows(batch: &Batch) -> Vec<(RowKind, Row)> {
    let mut rows: Vec<_> = (0..batch.num_rows())
        .map(|row| (batch.kind(row), Row::new()))
        .collect();
    for column in batch.data().columns() {
        if column.data_type().is_integer() {
            let column = cast(column, &DataType::Int64).unwrap();
            let column = column.as_primitive::<Int64Type>();
            for (place, (_, row)) in rows.iter_mut().enumerate() {
                row.push(match column.is_null(place) {
                    true => Value::Null,
                    false => Value::Int(column.value(place)),
                });
            }
        } else {
            let column = cast(column, &DataType::Utf8).unwrap();
            let column = column.as_string::<i32>();
            for (place, (_, row)) in rows.iter_mut().enumerate() {
                row.push(match column.is_null(place) {
                    true => Value::Null,
                    false => Value::Text(column.value(place).to_owned()),
                });
            }
        }
    }
    rows
}
