//! Folds a query's changelog in Arrow's row format, which compares NULLs, NaNs and nested values by content.

use arrow::array::RecordBatch;
use arrow::compute::{SortOptions, cast};
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::row::Row;
use weir_dataflow::Batch;
use weir_sql::PlannedQuery;

use crate::projection::Projection;
use crate::result_table::ResultTable;

const BATCH_ROWS: usize = 4096;

type Result<T> = std::result::Result<T, ArrowError>;

pub struct FinalRows {
    schema: SchemaRef,
    whole: Projection,
    /// Without columns if the query has no key, or no order.
    key: Projection,
    order: Projection,
    table: ResultTable<u8>,
    limit: usize,
    /// The rows become final when the job ends.
    bounded: bool,
}

impl FinalRows {
    pub fn new(query: &PlannedQuery, limit: Option<u64>) -> Result<Self> {
        let fields = query.schema.fields().iter();
        let fields = fields.map(|field| Field::clone(field).with_nullable(true));
        let schema = Schema::new(fields.collect::<Vec<_>>());
        let unordered = |column| (column, SortOptions::default());
        Ok(Self {
            whole: Projection::new(&schema, (0..schema.fields().len()).map(unordered))?,
            key: Projection::new(&schema, query.upsert_key.iter().copied().map(unordered))?,
            order: Projection::new(&schema, query.order.keys.iter().copied())?,
            schema: schema.into(),
            table: ResultTable::updating(),
            limit: limit.map_or(usize::MAX, |rows| rows.try_into().unwrap_or(usize::MAX)),
            bounded: query.graph.bounded,
        })
    }

    /// An unbounded query has reached its limit.
    pub fn is_complete(&self) -> bool {
        !self.bounded && self.table.total() >= self.limit as u64
    }

    pub fn apply(&mut self, batch: &Batch) -> Result<()> {
        let columns = batch.data().columns().iter().zip(self.schema.fields());
        let columns = columns.map(|(column, field)| cast(column, field.data_type()));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let rows = self.whole.encode(&columns)?;
        let keys = (!self.key.columns.is_empty()).then(|| self.key.encode(&columns));
        let keys = keys.transpose()?;
        for (at, row) in rows.iter().enumerate() {
            let key = keys.as_ref().map_or(row, |keys| keys.row(at));
            self.table
                .apply_by_key(batch.kind(at), key.data(), row.data());
        }
        Ok(())
    }

    /// The rows in the order of the query, and otherwise in the order of their last change.
    pub fn finish(self) -> Result<Vec<Batch>> {
        let parser = self.whole.converter.parser();
        let mut rows: Vec<_> = self.table.rows().map(|row| parser.parse(row)).collect();
        if !self.order.columns.is_empty() {
            let columns = self.whole.converter.convert_rows(rows.iter().copied())?;
            let keys = self.order.encode(&columns)?;
            let mut sorted: Vec<_> = keys.iter().zip(rows).collect();
            sorted.sort_by_key(|(key, _)| *key);
            rows = sorted.into_iter().map(|(_, row)| row).collect();
        }
        rows.truncate(self.limit);
        let decode = |rows: &[Row<'_>]| {
            let columns = self.whole.converter.convert_rows(rows.iter().copied())?;
            RecordBatch::try_new(self.schema.clone(), columns).map(Batch::inserts)
        };
        rows.chunks(BATCH_ROWS).map(decode).collect()
    }
}
