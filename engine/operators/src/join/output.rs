//! Turns pairs and padded rows into batches of bounded size.

use std::collections::VecDeque;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::datatypes::SchemaRef;
use weir_dataflow::{Batch, Result, RowKind};

use super::chunk::Chunk;
use super::probe::{Pairs, decode, take_all};
use crate::page::Page;
use crate::state::{NONE, Side, rows_of};

/// A row of the result.
#[derive(Clone, Copy)]
struct Change {
    kind: RowKind,
    /// The row of the chunk; [`NONE`] if its input is padded.
    row: u32,
    /// The number of the pair; [`NONE`] if the other inputs are padded.
    pair: u32,
}

/// The rows of the result that the current pairs have produced, each with its number of copies.
#[derive(Default)]
pub struct Changes(VecDeque<(Change, u64)>);

impl Changes {
    /// Only a change with a pair can have several copies.
    #[inline]
    pub fn put(&mut self, copies: u64, kind: RowKind, row: u32, pair: u32) {
        self.0.push_back((Change { kind, row, pair }, copies));
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the first rows. The size of the pairs is already bounded, so only additional copies can leave some behind.
    pub fn take(
        &mut self,
        chunk: &Chunk,
        pairs: &Pairs,
        sides: &[Side],
        output: &SchemaRef,
        mut page: Page,
    ) -> Result<Option<Batch>> {
        let mut taken = Vec::with_capacity(self.0.len());
        while let Some((change, copies)) = self.0.front_mut().filter(|_| !page.is_full()) {
            taken.push(*change);
            *copies -= 1;
            if *copies > 0 {
                page.add(1, pairs.bytes(change.pair as usize, chunk, sides));
            } else {
                self.0.pop_front();
            }
        }
        if taken.is_empty() {
            return Ok(None);
        }
        let mut columns = Vec::new();
        for (input, (side, members)) in sides.iter().zip(&pairs.members).enumerate() {
            let entry = |change: &Change| members.get(change.pair as usize).map_or(NONE, |it| *it);
            columns.extend(match input == chunk.input {
                // A semi or anti join has only the left columns.
                _ if columns.len() == output.fields().len() => break,
                true => own_columns(chunk.batch.data(), &taken)?,
                false => decode(side, taken.iter().map(entry))?,
            });
        }
        let kinds = taken.iter().map(|change| change.kind).collect();
        Batch::with_kinds(rows_of(output, columns, taken.len())?, kinds).map(Some)
    }
}

fn own_columns(batch: &RecordBatch, changes: &[Change]) -> Result<Vec<ArrayRef>> {
    let rows = changes.iter().map(|change| change.row);
    if rows.clone().eq(0..batch.num_rows() as u32) {
        return Ok(batch.columns().to_vec());
    }
    let rows = match rows.clone().any(|row| row == NONE) {
        true => rows.map(|row| (row != NONE).then_some(row)).collect(),
        false => UInt32Array::from_iter_values(rows),
    };
    take_all(batch.columns(), &rows)
}
