//! Rows of a database, which come as texts, as columns.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::SchemaRef;
use weir_connectors_formats::column::{Column, Values};
use weir_connectors_formats::scalar::{self, Scalar, ScalarRules, Tolerance};
use weir_dataflow::Result;

use super::changes::Cell;
use super::database::{Failure, Outcome};

/// MySQL can have this in a column of times, for none.
const NO_DATE: &str = "0000-00-00";

/// Rows that are being read.
pub(super) struct Rows {
    schema: SchemaRef,
    /// For errors.
    table: String,
    rules: ScalarRules,
    columns: Vec<Column>,
    len: usize,
}

impl Rows {
    pub(super) fn new(schema: &SchemaRef, table: &str, tolerance: Tolerance) -> Result<Self> {
        let columns = schema.fields().iter().map(Column::new);
        Ok(Self {
            columns: columns.collect::<Result<_>>()?,
            schema: Arc::clone(schema),
            table: table.to_owned(),
            rules: ScalarRules {
                tolerance,
                ..ScalarRules::default()
            },
            len: 0,
        })
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn append(&mut self, cells: &[Cell<'_>]) -> Outcome<()> {
        for (column, cell) in self.columns.iter_mut().zip(cells) {
            let bad = |column: &Column, reason: &str| {
                let (name, table) = (column.name(), &self.table);
                Failure::data(format!("column '{name}' of table '{table}' {reason}"))
            };
            let is_time = matches!(column.values, Values::Date(_) | Values::Timestamp(..));
            match cell.filter(|text| !(is_time && text.starts_with(NO_DATE))) {
                None if column.is_nullable() => column.append_null(),
                None => return Err(bad(column, "is NULL but is declared NOT NULL")),
                Some(text) => {
                    if let Err(cause) = scalar::append(column, Scalar::Text(text), self.rules) {
                        let advice = cause.advice().unwrap_or("change the column's type");
                        let reason = format!(
                            "has a value that is not a valid {}; {advice}",
                            column.type_name()
                        );
                        return Err(bad(column, &reason));
                    }
                }
            }
        }
        self.len += 1;
        Ok(())
    }

    /// The rows, of which none is left.
    pub(super) fn take(&mut self) -> Result<RecordBatch> {
        let columns = self.columns.iter_mut().map(Column::finish);
        let options = RecordBatchOptions::new().with_row_count(Some(self.len));
        let schema = Arc::clone(&self.schema);
        let columns = columns.collect::<Result<_>>()?;
        self.len = 0;
        Ok(RecordBatch::try_new_with_options(
            schema, columns, &options,
        )?)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::Array;
    use arrow::datatypes::{DataType, TimeUnit};
    use weir_dataflow::testing::{format_rows, schema};
    use weir_dataflow::{Batch, Error};

    use super::*;

    #[test]
    fn a_value_is_read_right_or_refused() {
        use Tolerance::{Fractions, Nothing, Rounding};
        let money = DataType::Decimal128(5, 2);
        for (data_type, tolerance, text, expected) in [
            (DataType::Boolean, Rounding, "1", Ok("+I true")),
            (
                DataType::Boolean,
                Fractions,
                "2",
                Err("not a valid BOOLEAN"),
            ),
            (DataType::Int32, Rounding, "19.00", Ok("+I 19")),
            (DataType::Int32, Rounding, "19.99", Err("'lossless'")),
            (DataType::Int32, Fractions, "19.99", Ok("+I 19")),
            (money.clone(), Rounding, "19.999", Ok("+I 20.00")),
            (
                money.clone(),
                Nothing,
                "19.999",
                Err("digits would be lost"),
            ),
            (money, Fractions, "123456.78", Err("out of range")),
        ] {
            let mut rows = Rows::new(&schema(&[("a", data_type)]), "t", tolerance).unwrap();
            let read = rows.append(&[Some(text)]).map_err(Error::from);
            match expected {
                Ok(row) => {
                    let batch = Batch::inserts(rows.take().unwrap());
                    assert_eq!(format_rows(&batch).unwrap(), [row]);
                }
                Err(cause) => assert!(read.unwrap_err().to_string().contains(cause), "{text}"),
            }
        }
    }

    #[test]
    fn a_date_that_is_none_is_null() {
        let schema = schema(&[
            ("a", DataType::Date32),
            ("b", DataType::Timestamp(TimeUnit::Millisecond, None)),
            ("c", DataType::Utf8),
        ]);
        let mut rows = Rows::new(&schema, "t", Tolerance::default()).unwrap();
        let cells = ["0000-00-00", "0000-00-00 00:00:00", "0000-00-00"];
        rows.append(&cells.map(Some)).unwrap();
        let read = rows.take().unwrap();
        let is_null = read.columns().iter().map(|column| column.is_null(0));
        assert_eq!(is_null.collect::<Vec<_>>(), [true, true, false]);
    }
}
