//! Skips files that cannot hold a row that passes the source's filter. Partition and metadata columns have one value per file, so the
//! conditions on them can be decided before the file is opened. The operator still applies the whole filter.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use arrow::datatypes::{Field, Fields, Schema, SchemaRef};
use weir_dataflow::precision;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::types::METADATA_KEY;
use weir_expr::codec::{self, demand, edit};
use weir_proto::v1;
use weir_proto::v1::expression_node::{Binary, Kind};

/// Deeper conditions are not examined.
const MAX_DEPTH: usize = 32;

/// The part of a filter that the columns of a file decide. It holds whenever the filter can.
enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Test(Box<dyn Fn(&RecordBatch) -> bool + Send>),
}

impl Condition {
    /// `None` if the expression can hold for any file.
    fn of(expr: &v1::Expr, source: &v1::Source, read: &Schema, depth: usize) -> Option<Self> {
        let depth = depth.checked_sub(1)?;
        let (root, operands) = demand::split(expr).ok()?;
        let operands = operands.iter().map(|it| Self::of(it, source, read, depth));
        if root == Kind::Binary(Binary::And.into()) {
            let known: Vec<Self> = operands.flatten().collect();
            return (!known.is_empty()).then_some(Self::All(known));
        }
        if root == Kind::Binary(Binary::Or.into()) {
            return operands.collect::<Option<_>>().map(Self::Any);
        }
        // The filter refers to the output of the projection.
        let projected = |column: usize| source.projection.get(column)?.expr.as_ref();
        let expr = edit::substitute(expr, &projected).ok()?;
        let is_per_file =
            |column: usize| read.fields().get(column).and_then(|it| key(it)).is_some();
        if !edit::columns_read(&expr).ok()?.into_iter().all(is_per_file) {
            return None;
        }
        let test = codec::decode(&expr, read).ok();
        let test = test.filter(|test| !weir_expr::is_volatile(test))?;
        Some(Self::Test(Box::new(move |row| {
            // An error is left to the operator, which raises it unless another condition guards this one.
            let result = weir_expr::eval::evaluate_predicate(test.as_ref(), row);
            !result.is_ok_and(|mask| mask.true_count() == 0)
        })))
    }

    fn holds(&self, row: &RecordBatch) -> bool {
        match self {
            Self::All(conditions) => conditions.iter().all(|it| it.holds(row)),
            Self::Any(conditions) => conditions.iter().any(|it| it.holds(row)),
            Self::Test(test) => test(row),
        }
    }
}

fn key(field: &Field) -> Option<&String> {
    field.metadata().get(METADATA_KEY)
}

pub(super) struct Pruning {
    condition: Condition,
    /// The columns that the source reads, all nullable.
    schema: SchemaRef,
    cut_fields: Fields,
}

impl Pruning {
    /// `None` if the filter says nothing about files.
    pub(super) fn of(source: &v1::Source) -> Option<Self> {
        let filter = source.filter.as_ref()?;
        let read = decode_schema(&source.read_schema).ok()?;
        let condition = Condition::of(filter, source, &read, MAX_DEPTH)?;
        let schema = weir_connectors_formats::nullable(&read);
        Some(Self {
            condition,
            schema,
            cut_fields: precision::fields_to_cut(source, &read),
        })
    }

    /// Whether a file can be skipped. `value` gives its metadata column for a key, as one row, if it is known.
    pub(super) fn excludes(&self, value: impl Fn(&str, &Field) -> Option<ArrayRef>) -> bool {
        let columns = self.schema.fields().iter().map(|field| match key(field) {
            Some(key) => value(key, field),
            None => Some(new_null_array(field.data_type(), 1)),
        });
        // A file with an invalid path is read, so that the error is reported.
        let columns = columns.collect::<Option<Vec<_>>>();
        let row = columns.and_then(|it| RecordBatch::try_new(Arc::clone(&self.schema), it).ok());
        let row = row.and_then(|row| precision::cut_rows(&row, &self.cut_fields).ok());
        row.is_some_and(|row| !self.condition.holds(&row))
    }
}
