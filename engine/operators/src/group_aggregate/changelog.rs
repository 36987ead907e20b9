//! What a batch changed, as rows: for each group that it touched the old result against the new one.

use std::collections::BTreeSet;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, UInt32Array, make_comparator};
use arrow::compute::kernels::cmp::not_distinct;
use arrow::compute::{SortOptions, and, interleave, take_arrays};
use arrow::datatypes::SchemaRef;
use weir_dataflow::held::{Failure, Identity};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Batch, Result, RowKind, nested};

use crate::accumulator::Overflows;
use crate::failed_rows::FailedRows;
use crate::state::rows_of;

/// The groups of a batch, in the order of their first rows.
pub struct Touched {
    /// First row of each group.
    pub rows: UInt32Array,
    /// Whether it existed before and does now.
    pub existence: Vec<(bool, bool)>,
    /// Results before and after, a row a group.
    pub before: Vec<ArrayRef>,
    pub after: Vec<ArrayRef>,
    /// The groups whose results do not fit, before and after.
    pub overflows: [Overflows; 2],
}

/// Which changes are emitted.
#[derive(Debug, Clone, Copy)]
pub struct Emission {
    pub update_before: bool,
    /// Also of groups whose results are the same as before.
    pub unchanged: bool,
}

impl Touched {
    /// A group has no row while its result overflows, and is held meanwhile. `window` tells apart the groups that have the same key.
    pub fn set_overflows_aside(
        &mut self,
        keys: &RecordBatch,
        window: &[u8],
        failed: &FailedRows,
    ) -> Result<()> {
        let [mut before, mut after] = std::mem::take(&mut self.overflows);
        before.retain(|group, _| std::mem::take(&mut self.existence[*group].0));
        after.retain(|group, _| std::mem::take(&mut self.existence[*group].1));
        if before.is_empty() && after.is_empty() {
            return Ok(());
        }
        let row_of = |group: usize| self.rows.value(group) as usize;
        let Some(held) = failed.held() else {
            failed.permit(&before)?;
            let errors = after
                .into_iter()
                .map(|(group, error)| (row_of(group), error));
            return failed.divert(keys, &errors.collect());
        };
        let encoded = KeyEncoder::whole(keys.schema_ref())?.encode_batch(keys)?;
        for group in BTreeSet::from_iter(before.keys().chain(after.keys())) {
            let row = row_of(*group);
            let key = [window, encoded.get(row)].concat();
            held.cancel(Identity::Key(&key), 1);
            if let Some(error) = after.get(group) {
                let failure = Failure {
                    rows: keys,
                    row,
                    error: error.clone(),
                    is_rejected: false,
                };
                held.hold(Identity::Key(&key), 1, failure);
            }
        }
        Ok(())
    }

    /// The changelog; `keys` are the key columns of the batch.
    pub fn changelog(
        &self,
        keys: &[ArrayRef],
        schema: &SchemaRef,
        emission: Emission,
    ) -> Result<Batch> {
        let same = if emission.unchanged {
            None
        } else {
            self.unchanged()?
        };
        let stays = |group| {
            same.as_ref()
                .map_or(self.after.is_empty(), |same| same.value(group))
        };
        let (mut kinds, mut picks) = (Vec::new(), Vec::new());
        for (group, existence) in self.existence.iter().enumerate() {
            let mut put = |kind, side| {
                kinds.push(kind);
                picks.push((side, group));
            };
            match existence {
                (false, true) => put(RowKind::Insert, 1),
                (true, false) => put(RowKind::Delete, 0),
                (true, true) if !stays(group) => {
                    if emission.update_before {
                        put(RowKind::UpdateBefore, 0);
                    }
                    put(RowKind::UpdateAfter, 1);
                }
                _ => {}
            }
        }
        let rows =
            UInt32Array::from_iter_values(picks.iter().map(|(_, group)| self.rows.value(*group)));
        let mut columns = take_arrays(keys, &rows, None)?;
        for (before, after) in self.before.iter().zip(&self.after) {
            let is_all_new = picks.len() == after.len() && picks.iter().all(|(side, _)| *side == 1);
            columns.push(match is_all_new {
                true => after.clone(),
                false => interleave(&[before.as_ref(), after.as_ref()], &picks)?,
            });
        }
        Batch::with_kinds(rows_of(schema, columns, kinds.len())?, kinds)
    }

    /// Groups whose results are all the same as before; `None` if there are no results.
    fn unchanged(&self) -> Result<Option<BooleanArray>> {
        let mut all: Option<BooleanArray> = None;
        for (before, after) in self.before.iter().zip(&self.after) {
            let same = same_values(before, after)?;
            all = Some(match all {
                None => same,
                Some(all) => and(&all, &same)?,
            });
        }
        Ok(all)
    }
}

/// Row by row: the values are the same, or both are NULL.
fn same_values(before: &ArrayRef, after: &ArrayRef) -> Result<BooleanArray> {
    if !nested::is_nested(before.data_type()) {
        return Ok(not_distinct(before, after)?);
    }
    let order = make_comparator(before, after, SortOptions::default())?;
    let same = (0..before.len()).map(|row| Some(order(row, row).is_eq()));
    Ok(same.collect())
}
