//! Turns left rows and the table's rows of their keys into the result.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int8Array, RecordBatch, UInt32Array, new_null_array};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{Int8Type, SchemaRef};
use datafusion_physical_expr::PhysicalExpr;
use weir_dataflow::{Batch, OpenContext, Result};
use weir_proto::v1;
use weir_proto::v1::JoinKind;

use crate::calc::decode_optional;
use crate::failed_rows::FailedRows;
use crate::holding::Change;
use crate::input::{check_kinds, invalid_spec, schemas};
use crate::join::probe::take_all;
use crate::join::schemas::joined_schema;
use crate::state::{RowId, RowTable, rows_of};

/// The join's keys and kind, if they are valid.
pub fn join_of(spec: &v1::TemporalJoin) -> Result<&v1::Join> {
    let is_valid = |join: &&v1::Join| {
        let keys = join.left_keys.len();
        matches!(join.kind(), JoinKind::Inner | JoinKind::Left)
            && keys > 0
            && keys == join.right_keys.len()
    };
    let join = spec.join.as_ref().filter(is_valid);
    join.ok_or_else(|| invalid_spec("temporal join"))
}

pub struct Pairing {
    is_left: bool,
    /// Whether the left input is updating.
    pub retracts: bool,
    /// The numbers of columns of the two inputs.
    widths: [usize; 2],
    /// The key columns in which NULL equals nothing. A view can have NULL there.
    strict_keys: Vec<usize>,
    condition: Option<Arc<dyn PhysicalExpr>>,
    failed: FailedRows,
    joined: SchemaRef,
    output: SchemaRef,
}

impl Pairing {
    pub fn new(join: &v1::Join, context: &OpenContext) -> Result<Self> {
        let inputs = schemas::<2>(context)?;
        let joined = joined_schema(inputs);
        Ok(Self {
            is_left: join.kind() == JoinKind::Left,
            retracts: join.left_retracts,
            widths: [0, 1].map(|input| inputs[input].fields().len()),
            strict_keys: (join.left_keys.iter().enumerate())
                .filter(|(place, _)| join.null_safe.get(*place) != Some(&true))
                .map(|(_, column)| *column as usize)
                .collect(),
            condition: decode_optional(join.condition.as_ref(), &joined)?,
            failed: FailedRows::new(&context.info),
            joined,
            output: Arc::clone(&context.output_schema),
        })
    }

    /// The columns with which left rows wait in state. Those of an updating input are followed by their kinds.
    pub fn stored_columns(&self, left: &Batch) -> Result<Vec<ArrayRef>> {
        check_kinds(left, self.retracts, "a temporal join")?;
        let mut columns = left.data().columns().to_vec();
        if self.retracts {
            let kinds = (0..left.num_rows()).map(|row| left.kind(row) as i8);
            columns.push(Arc::new(Int8Array::from_iter_values(kinds)));
        }
        Ok(columns)
    }

    /// The left rows again, from rows that begin with [`Self::stored_columns`].
    pub fn left_rows(&self, stored: &RecordBatch) -> Result<Batch> {
        let left = stored.project(&Vec::from_iter(0..self.widths[0]))?;
        if !self.retracts {
            return Ok(Batch::inserts(left));
        }
        let kinds = stored.column(self.widths[0]).as_primitive::<Int8Type>();
        Batch::from_wire(left, kinds.values().inner())
    }

    /// Marks the left rows whose key equals no other one.
    pub fn null_keys(&self, left: &RecordBatch) -> Option<NullBuffer> {
        let keys = self.strict_keys.iter();
        keys.fold(None, |all, key| {
            NullBuffer::union(all.as_ref(), left.column(*key).nulls())
        })
    }

    /// The result for left rows, and the row of `table` that each has found.
    pub fn result(&self, left: &Batch, found: &[Option<RowId>], table: &RowTable) -> Result<Batch> {
        let (mut rows, mut partners) = self.partners(left, found, table)?;
        let count = left.num_rows();
        if self.is_left && rows.len() < count {
            partners = padded(&partners, &rows, count)?;
            rows = UInt32Array::from_iter_values(0..count as u32);
        }
        let kept = if rows.len() == count {
            left.clone()
        } else {
            left.take(&rows)?
        };
        let columns = [kept.data().columns(), &partners[..]].concat();
        kept.with_data(rows_of(&self.output, columns, rows.len())?)
    }

    /// The left rows that have a partner, and the columns of these partners.
    fn partners(
        &self,
        left: &Batch,
        found: &[Option<RowId>],
        table: &RowTable,
    ) -> Result<(UInt32Array, Vec<ArrayRef>)> {
        let nulls = self.null_keys(left.data());
        let matches = (0..).zip(found).filter_map(|(row, id): (u32, _)| {
            let has_key = nulls
                .as_ref()
                .is_none_or(|keys| keys.is_valid(row as usize));
            Some((row, id.filter(|_| has_key)?))
        });
        let (rows, ids): (Vec<u32>, Vec<RowId>) = matches.unzip();
        let (mut rows, mut columns) = (UInt32Array::from(rows), table.columns(&ids)?);
        columns.truncate(self.widths[1]);
        if let Some(condition) = &self.condition {
            let both = [take_all(left.data().columns(), &rows)?, columns.clone()].concat();
            let pairs = rows_of(&self.joined, both, rows.len())?;
            let mask = if self.retracts {
                let change = |pair| Change::of(left.kind(rows.value(pair) as usize));
                self.failed
                    .test_changes(condition.as_ref(), &pairs, change)?
            } else {
                self.failed.test(condition.as_ref(), &pairs)?
            };
            for column in &mut columns {
                *column = arrow::compute::filter(column, &mask)?;
            }
            let kept = arrow::compute::filter(&rows, &mask)?;
            rows = kept.as_primitive().clone();
        }
        Ok((rows, columns))
    }
}

/// Spreads the partners of some `rows` over `count` rows, with NULLs for the others.
fn padded(partners: &[ArrayRef], rows: &UInt32Array, count: usize) -> Result<Vec<ArrayRef>> {
    if rows.is_empty() {
        let nulls = |column: &ArrayRef| new_null_array(column.data_type(), count);
        return Ok(partners.iter().map(nulls).collect());
    }
    let mut places: Vec<Option<u32>> = vec![None; count];
    for (place, row) in (0..).zip(rows.values()) {
        places[*row as usize] = Some(place);
    }
    take_all(partners, &UInt32Array::from(places))
}
