//! The columns of a result, and its rows as messages.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, StringArray};
use arrow::datatypes::{FieldRef, Schema};
use tonic::Status;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{Batch, RowKind};
use weir_expr::Zone;
use weir_proto::v1::{self, SqlValueFormat, sql_row};

use super::types;
use crate::values::{self, ValueError};

/// The columns that a client sees. Batches may have further ones.
pub struct Layout {
    columns: Vec<(String, LogicalField)>,
    zone: Zone,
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
            let nullable = field.is_nullable();
            columns.push((
                field.name().clone(),
                LogicalField {
                    logical_type,
                    nullable,
                },
            ));
        }
        Ok(Self { columns, zone })
    }

    /// The result of SHOW and similar statements. `boolean` is the only column that is not STRING.
    pub fn of_table(
        names: &[impl AsRef<str>],
        boolean: Option<usize>,
        rows: &[Vec<Option<String>>],
    ) -> Result<(Self, Batch), Status> {
        let (mut columns, mut arrays) = (Vec::new(), Vec::<ArrayRef>::new());
        for (at, name) in names.iter().enumerate() {
            let cells = rows
                .iter()
                .map(|row| row.get(at).and_then(Option::as_deref));
            let logical_type = if boolean == Some(at) {
                let flags = cells.map(|cell| cell.map(|it| it == "TRUE"));
                arrays.push(Arc::new(flags.collect::<BooleanArray>()));
                LogicalType::Boolean
            } else {
                arrays.push(Arc::new(cells.collect::<StringArray>()));
                LogicalType::VarChar(u32::MAX)
            };
            columns.push((
                name.as_ref().to_owned(),
                LogicalField::nullable(logical_type),
            ));
        }
        let fields: Vec<_> = columns.iter().map(|(name, it)| it.to_field(name)).collect();
        let data = RecordBatch::try_new(Arc::new(Schema::new(fields)), arrays);
        let data = data.map_err(|error| Status::internal(error.to_string()))?;
        let zone = Zone::Utc;
        Ok((Self { columns, zone }, Batch::inserts(data)))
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
        };
        let mut rows: Vec<_> = (0..batch.num_rows()).map(row).collect();
        for ((_, field), column) in self.columns.iter().zip(batch.data().columns()) {
            let of = &field.logical_type;
            let texts = match format {
                SqlValueFormat::Unspecified | SqlValueFormat::Text => {
                    values::texts(column, of, self.zone)
                }
                SqlValueFormat::Json => values::json(column, of, Zone::Utc),
                SqlValueFormat::FlinkJson => values::json(column, of, self.zone),
            };
            for (row, text) in rows.iter_mut().zip(texts?) {
                row.values.push(v1::SqlValue { text });
            }
        }
        Ok(rows)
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
