//! The columns of a result, and its rows as messages.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, Schema, SchemaRef};
use arrow::ipc::writer::StreamWriter;
use tonic::Status;
use weir_dataflow::types::LogicalField;
use weir_dataflow::{Batch, RowKind, uuids, variant};
use weir_expr::Zone;
use weir_proto::v1::{self, SqlValueFormat, sql_row};

use super::types;
use crate::projection::Projection;
use crate::values::{self, ValueError};

/// The columns that a client sees. Batches may have further ones.
pub struct Layout {
    columns: Vec<(String, LogicalField)>,
    /// The same columns, in types that every Arrow library can read.
    schema: SchemaRef,
    zone: Zone,
    /// Set if the client cannot sort by the columns that it sees.
    pub order: Option<Projection>,
}

impl From<ValueError> for Status {
    fn from(error: ValueError) -> Self {
        Self::internal(format!("cannot encode the result: {error}"))
    }
}

impl Layout {
    pub fn new(fields: &[FieldRef], zone: Zone) -> Result<Self, Status> {
        let mut columns = Vec::new();
        for field in fields {
            let logical_type = values::type_of(field)?;
            let logical = LogicalField::new(logical_type, field.is_nullable());
            columns.push((field.name().clone(), logical));
        }
        let fields = fields.iter();
        let fields =
            fields.map(|field| Field::new(field.name(), portable(field.data_type()), true));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields.map(uuids::labelled))));
        Ok(Self {
            columns,
            schema,
            zone,
            order: None,
        })
    }

    /// The result of SHOW and similar statements. `boolean` is the only column that is not STRING.
    pub fn of_table(
        names: &[impl AsRef<str>],
        boolean: Option<usize>,
        rows: &[Vec<Option<String>>],
    ) -> Result<(Self, Batch), Status> {
        let column = |(at, name): (usize, &str)| {
            let cells = rows
                .iter()
                .map(|row| row.get(at).and_then(Option::as_deref));
            let array: ArrayRef = if boolean == Some(at) {
                let flags = cells.map(|cell| cell.map(|text| text == "TRUE"));
                Arc::new(flags.collect::<BooleanArray>())
            } else {
                Arc::new(cells.collect::<StringArray>())
            };
            (name.to_owned(), array, true)
        };
        let columns = names.iter().map(AsRef::as_ref).enumerate().map(column);
        let data = RecordBatch::try_from_iter_with_nullable(columns);
        let data = data.map_err(|error| Status::internal(error.to_string()))?;
        let layout = Self::new(data.schema().fields(), Zone::Utc)?;
        Ok((layout, Batch::inserts(data)))
    }

    pub fn columns(&self) -> Vec<v1::SqlColumn> {
        let columns = self.columns.iter();
        columns
            .map(|(name, field)| types::column(name, field))
            .collect()
    }

    pub fn encode(
        &self,
        sink: u32,
        batch: &Batch,
        format: SqlValueFormat,
    ) -> Result<Vec<v1::SqlRow>, Status> {
        let row = |at: usize| v1::SqlRow {
            kind: row_kind(batch.kind(at)).into(),
            values: Vec::with_capacity(self.columns.len()),
            sink,
            ..Default::default()
        };
        let mut rows: Vec<_> = (0..batch.num_rows()).map(row).collect();
        for ((_, field), column) in self.columns.iter().zip(batch.data().columns()) {
            let of = &field.logical_type;
            let texts = match format {
                SqlValueFormat::Json => values::json(column, of, Zone::Utc),
                SqlValueFormat::FlinkJson => values::json(column, of, self.zone),
                _ => values::texts(column, of, self.zone),
            };
            for (row, text) in rows.iter_mut().zip(texts?) {
                row.values.push(v1::SqlValue { text });
            }
        }
        if let Some(order) = &self.order {
            let keys = order.encode(batch.data().columns());
            let keys = keys.map_err(|error| Status::internal(error.to_string()))?;
            for (row, key) in rows.iter_mut().zip(&keys) {
                row.sort_key = key.data().to_vec();
            }
        }
        Ok(rows)
    }

    /// An IPC stream with one record batch, and the kinds of its rows.
    pub fn encode_arrow<'a>(
        &self,
        batches: impl Iterator<Item = &'a Batch>,
    ) -> weir_dataflow::Result<(Vec<u8>, Vec<u8>)> {
        let mut parts = Vec::new();
        for batch in batches {
            let mut columns = Vec::new();
            for (column, field) in batch.data().columns().iter().zip(self.schema.fields()) {
                columns.push(cast(&variant::to_text(column)?, field.data_type())?);
            }
            parts.push(batch.with_data(RecordBatch::try_new(self.schema.clone(), columns)?)?);
        }
        if parts.is_empty() {
            parts.push(Batch::inserts(RecordBatch::new_empty(self.schema.clone())));
        }
        let rows = Batch::concat(&parts)?;
        let mut writer = StreamWriter::try_new(Vec::new(), &self.schema)?;
        writer.write(rows.data())?;
        Ok((writer.into_inner()?, rows.kinds_to_bytes()))
    }
}

/// pyarrow has no array of year-month intervals, and no VARIANT.
fn portable(data_type: &DataType) -> DataType {
    let field = |field: &FieldRef| {
        let field = Field::clone(field).with_data_type(portable(field.data_type()));
        Arc::new(uuids::labelled(field))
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

fn row_kind(kind: RowKind) -> sql_row::Kind {
    match kind {
        RowKind::Insert => sql_row::Kind::Insert,
        RowKind::UpdateBefore => sql_row::Kind::UpdateBefore,
        RowKind::UpdateAfter => sql_row::Kind::UpdateAfter,
        RowKind::Delete => sql_row::Kind::Delete,
    }
}
