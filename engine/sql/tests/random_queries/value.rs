//! Rows as the model knows them.

use arrow::array::{Array, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use arrow::util::display::array_value_to_string;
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

/// Equal numbers and times give equal values, whatever their types.
fn value(column: &dyn Array, row: usize) -> Value {
    let number = |text: String| text.parse().map_or(Value::Text(text), Value::Int);
    let all = |array: &dyn Array| Vec::from_iter((0..array.len()).map(|at| value(array, at).sql()));
    match column.data_type() {
        _ if column.is_null(row) => Value::Null,
        DataType::Null => Value::Null,
        DataType::Float32 | DataType::Float64 => {
            let wide = cast(&column.slice(row, 1), &DataType::Float64).unwrap();
            number(wide.as_primitive::<Float64Type>().value(0).to_string())
        }
        DataType::List(_) => Value::Text(format!(
            "[{}]",
            all(&column.as_list::<i32>().value(row)).join(", ")
        )),
        DataType::Map(..) => {
            let mut entries = all(&column.as_map().value(row));
            entries.sort();
            Value::Text(format!("{{{}}}", entries.join(", ")))
        }
        DataType::Struct(fields) => {
            let members = fields.iter().zip(column.as_struct().columns());
            let members = members.map(|(field, member)| (field.name(), value(member, row)));
            let members = members.filter(|(_, member)| *member != Value::Null);
            let mut members =
                Vec::from_iter(members.map(|(name, member)| format!("{name}: {}", member.sql())));
            members.sort();
            Value::Text(format!("({})", members.join(", ")))
        }
        data_type => {
            let text = array_value_to_string(column, row).unwrap();
            match data_type {
                DataType::Decimal128(_, 1..) => {
                    number(text.trim_end_matches('0').trim_end_matches('.').to_owned())
                }
                _ if data_type.is_numeric() => number(text),
                _ => Value::Text(text),
            }
        }
    }
}

/// The rows of a batch with their kinds.
pub fn rows(batch: &Batch) -> Vec<(RowKind, Row)> {
    let cells = |row| {
        batch
            .data()
            .columns()
            .iter()
            .map(|column| value(column, row))
            .collect()
    };
    (0..batch.num_rows())
        .map(|row| (batch.kind(row), cells(row)))
        .collect()
}
