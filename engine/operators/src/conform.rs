//! Gives the rows of two versions of a query one schema, so that a [sink gate](crate::sink_gate) can compare them.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Schema, SchemaRef};
use weir_dataflow::schema::{decode_schema, rows_of};
use weir_dataflow::{Batch, Context, Error, KeyedState, OpenContext, Operator, Result};
use weir_proto::v1;

use crate::placeholders::placeholders;
use crate::sink_constraints::Constraints;

/// See [`v1::Conform`].
pub struct Conform {
    constraints: Option<Constraints>,
    columns: Vec<v1::conform::Column>,
    output: SchemaRef,
}

impl Conform {
    pub fn new(spec: &v1::Conform) -> Result<Self> {
        let constraints = match &spec.constraints {
            Some(sink) => Some(Constraints::new(sink, &decode_schema(&sink.schema)?)),
            None => None,
        };
        Ok(Self {
            constraints,
            columns: spec.columns.clone(),
            output: Arc::new(Schema::empty()),
        })
    }
}

impl Operator for Conform {
    fn open(&mut self, context: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        if let Some(constraints) = &mut self.constraints
            && context.info.row_problems.has_dead_letter_table()
        {
            constraints.open(&context.info);
        }
        self.output = context.output_schema;
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let batch = match &self.constraints {
            Some(constraints) => constraints.apply(batch)?,
            None => batch,
        };
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let columns = self.columns.iter().zip(self.output.fields());
        let columns = columns.map(|(column, field)| values(column, field.data_type(), &batch));
        let columns = columns.collect::<Result<_>>()?;
        let rows = rows_of(&self.output, columns, batch.num_rows())?;
        context.out.emit(batch.with_data(rows)?)
    }

    fn can_sleep(&self) -> bool {
        true
    }
}

fn values(column: &v1::conform::Column, wanted: &DataType, batch: &Batch) -> Result<ArrayRef> {
    let Some(index) = column.input else {
        return placeholders(wanted, !column.not_null, batch.num_rows());
    };
    let input = batch.data().columns().get(index as usize);
    let input = input.ok_or_else(|| Error::Config(format!("the input has no column {index}")))?;
    let options = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    Ok(cast_with_options(input, wanted, &options)?)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Array, Int32Array, RecordBatch};
    use arrow::datatypes::Field;

    use super::*;

    #[test]
    fn a_placeholder_of_a_not_null_column_has_no_null_at_any_depth() {
        let ids: ArrayRef = Arc::new(Int32Array::from(vec![1, 2]));
        let batch = Batch::inserts(RecordBatch::try_from_iter([("id", ids)]).unwrap());
        let fields = vec![
            Field::new("text", DataType::Utf8, false),
            Field::new("list", DataType::new_list(DataType::Int64, false), false),
        ];
        let column = v1::conform::Column {
            input: None,
            not_null: true,
        };
        let rows = values(&column, &DataType::Struct(fields.into()), &batch).unwrap();
        assert_eq!((rows.len(), rows.null_count()), (2, 0));
        assert!(
            rows.to_data()
                .child_data()
                .iter()
                .all(|child| child.null_count() == 0)
        );
    }
}
