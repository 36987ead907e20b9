//! Columns of a result in Arrow's row format, whose bytes compare and sort like the values.

use arrow::array::ArrayRef;
use arrow::compute::SortOptions;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use arrow::row::{RowConverter, Rows, SortField};

type Result<T> = std::result::Result<T, ArrowError>;

/// Encodes some of the columns.
pub struct Projection {
    pub(crate) columns: Vec<usize>,
    pub(crate) converter: RowConverter,
}

impl Projection {
    pub fn new(schema: &Schema, keys: impl Iterator<Item = (usize, SortOptions)>) -> Result<Self> {
        let field = |(column, options): (usize, SortOptions)| {
            let data_type = schema.field(column).data_type().clone();
            (column, SortField::new_with_options(data_type, options))
        };
        let (columns, fields) = keys.map(field).unzip();
        let converter = RowConverter::new(fields)?;
        Ok(Self { columns, converter })
    }

    pub fn encode(&self, all: &[ArrayRef]) -> Result<Rows> {
        let columns: Vec<_> = self.columns.iter().map(|at| all[*at].clone()).collect();
        self.converter.convert_columns(&columns)
    }
}
