//! Turns the batches of a query into replies.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use serde_json::json;
use weir_dataflow::{Batch, variant};
use weir_sql::PlannedQuery;

use super::final_rows::FinalRows;
use super::wire::Replies;

/// Final rows per reply.
const BATCH_ROWS: usize = 4096;

pub struct Output {
    encoder: Encoder,
    /// Holds back an updating result until the end. Without it, batches are sent as they arrive.
    table: Option<FinalRows>,
    /// The number of rows that the client still wants.
    wanted: usize,
    /// The rows of `table` become final when the job ends.
    bounded: bool,
}

impl Output {
    pub fn new(query: &PlannedQuery, is_final: bool, limit: Option<u64>) -> anyhow::Result<Self> {
        let bounded = query.graph.bounded;
        let table = || FinalRows::new(query.schema.clone(), &query.upsert_key, &query.order.keys);
        Ok(Self {
            encoder: Encoder::new(query),
            table: (is_final && query.changelog).then(table).transpose()?,
            wanted: limit
                .and_then(|rows| usize::try_from(rows).ok())
                .unwrap_or(usize::MAX),
            bounded,
        })
    }

    pub fn is_complete(&self) -> bool {
        let has_enough = |table: &FinalRows| !self.bounded && table.len() >= self.wanted;
        self.wanted == 0 || self.table.as_ref().is_some_and(has_enough)
    }

    pub async fn add(&mut self, batch: &Batch, replies: &mut Replies) -> anyhow::Result<()> {
        if let Some(table) = &mut self.table {
            return Ok(table.apply(batch)?);
        }
        let batch = batch.slice(0, batch.num_rows().min(self.wanted));
        self.wanted -= batch.num_rows();
        if batch.num_rows() > 0 {
            self.encoder
                .send(batch.data().columns(), &batch.kinds_to_bytes(), replies)
                .await?;
        }
        Ok(())
    }

    pub async fn finish(self, replies: &mut Replies) -> anyhow::Result<()> {
        let Some(table) = self.table else {
            return Ok(());
        };
        let mut rows = table.ordered()?;
        rows.truncate(self.wanted);
        for rows in rows.chunks(BATCH_ROWS) {
            self.encoder
                .send(&table.decode(rows)?, &[], replies)
                .await?;
        }
        Ok(())
    }
}

/// Writes the selected columns in types that pyarrow can read.
pub struct Encoder {
    schema: SchemaRef,
}

impl Encoder {
    pub fn new(query: &PlannedQuery) -> Self {
        let visible = query.visible_fields().iter();
        let fields =
            visible.map(|field| Field::new(field.name(), portable(field.data_type()), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        Self { schema }
    }

    pub fn schema_only(&self) -> Result<Vec<u8>, ArrowError> {
        StreamWriter::try_new(Vec::new(), &self.schema)?.into_inner()
    }

    /// The payload is an IPC stream followed by a byte per row kind, or by nothing for inserts.
    async fn send(
        &self,
        columns: &[ArrayRef],
        kinds: &[u8],
        replies: &mut Replies,
    ) -> anyhow::Result<()> {
        let columns = columns.iter().zip(self.schema.fields());
        let columns = columns.map(|(column, field)| {
            anyhow::Ok(cast(&variant::to_text(column)?, field.data_type())?)
        });
        let batch = RecordBatch::try_new(self.schema.clone(), columns.collect::<Result<_, _>>()?)?;
        let mut writer = StreamWriter::try_new(Vec::new(), &self.schema)?;
        writer.write(&batch)?;
        let mut payload = writer.into_inner()?;
        let header = json!({ "type": "rows", "arrow_bytes": payload.len() });
        payload.extend_from_slice(kinds);
        replies.send(&header, &payload).await
    }
}

/// pyarrow has no array of year-month intervals, and no VARIANT.
fn portable(data_type: &DataType) -> DataType {
    let field = |field: &FieldRef| {
        Arc::new(Field::clone(field).with_data_type(portable(field.data_type())))
    };
    match data_type {
        _ if variant::is_variant(data_type) => DataType::Utf8,
        DataType::Interval(IntervalUnit::YearMonth) => {
            DataType::Interval(IntervalUnit::MonthDayNano)
        }
        DataType::List(element) => DataType::List(field(element)),
        DataType::Map(entries, sorted) => DataType::Map(field(entries), *sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        other => other.clone(),
    }
}
