//! The pairs that rows of one input make with the stored rows of the others: found by join key, tested by the rest of the condition.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use arrow::array::{ArrayRef, NullArray, UInt32Array};
use arrow::compute::{take, take_arrays};
use arrow::datatypes::SchemaRef;
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::utils::collect_columns;
use weir_dataflow::{OperatorInfo, Result, RowKind};
use weir_proto::v1;

use super::chunk::Chunk;
use super::schemas::{joined_schema, only_used};
use super::search::{Probe, Search, Wanted};
use crate::failed_rows::FailedRows;
use crate::holding::Change;
use crate::page::Page;
use crate::state::{NONE, Side, rows_of};

/// The part of the join condition that the keys do not cover.
pub struct Condition {
    expr: Arc<dyn PhysicalExpr>,
    /// For each column of all inputs, whether the expression reads it. The others have the type NULL in `schema`.
    used: Vec<bool>,
    schema: SchemaRef,
    /// A failing pair is held and reported with all its columns, whether or not the job has a dead-letter table.
    whole_schema: SchemaRef,
    failed: FailedRows,
}

impl Condition {
    /// Decodes a join's condition over the columns of all `inputs`, if it has one.
    pub fn new(
        expr: Option<&v1::Expr>,
        inputs: &[SchemaRef],
        info: &OperatorInfo,
    ) -> Result<Option<Self>> {
        let Some(expr) = expr else { return Ok(None) };
        let joined = joined_schema(inputs);
        let expr = crate::calc::decode(expr, &joined)?;
        let columns = collect_columns(&expr);
        let is_used = |index| columns.iter().any(|column| column.index() == index);
        let used: Vec<bool> = (0..joined.fields().len()).map(is_used).collect();
        let schema = only_used(&joined, &used);
        Ok(Some(Self {
            expr,
            used,
            schema,
            whole_schema: joined,
            failed: FailedRows::new(info),
        }))
    }

    pub fn can_fail(&self) -> bool {
        weir_expr::can_fail(&self.expr)
    }
}

/// Some pairs of a chunk, in the order of its rows. In a join of more than two inputs, a pair has a member from each.
pub struct Pairs {
    /// By input, the members of the pairs: rows for the chunk's input, and entries for the others.
    pub members: Vec<Vec<u32>>,
    /// The rows that have more pairs to be found.
    pub rows: Range<usize>,
    /// By input, the candidates for the first of `rows` and the index of the next one.
    candidates: Vec<(Vec<u32>, usize)>,
    /// Only some pairs of the first of `rows` have been found.
    is_within_row: bool,
}

impl Pairs {
    pub fn new(inputs: usize) -> Self {
        Self {
            members: vec![Vec::new(); inputs],
            rows: 0..0,
            candidates: vec![(Vec::new(), 0); inputs],
            is_within_row: false,
        }
    }

    /// Replaces the pairs by the next ones, up to the end of the page or of an [unfinished](Search::is_unfinished) search. `span`
    /// gives the times of a row's partners, if these are limited.
    pub fn find(
        &mut self,
        chunk: &Chunk,
        sides: &mut [Side],
        page: &mut Page,
        search: &mut Search,
        span: impl Fn(usize) -> Option<RangeInclusive<i64>>,
        wanted: impl Fn(usize) -> Wanted,
    ) -> Result<()> {
        self.members.iter_mut().for_each(Vec::clear);
        for row in self.rows.clone() {
            // A sink combines the two rows of an update only if they are in one batch.
            if page.is_full()
                && (self.is_within_row || chunk.batch.kind(row) != RowKind::UpdateAfter)
            {
                return Ok(());
            }
            if !self.is_within_row && chunk.slots[row] != NONE {
                let span = span(row);
                let probe = Probe { chunk, row, span };
                self.is_within_row = self.start_row(&probe, sides, search, || wanted(row))?;
            }
            while self.is_within_row {
                self.is_within_row = self.push_next();
                page.add(1, self.bytes(self.members[0].len() - 1, chunk, sides));
                if page.is_full() && self.is_within_row {
                    return Ok(());
                }
            }
            if search.is_unfinished() {
                return Ok(());
            }
            self.rows.start += 1;
        }
        Ok(())
    }

    /// Collects the next candidates of a row. Returns whether every input has some.
    #[inline]
    fn start_row(
        &mut self,
        probe: &Probe<'_>,
        sides: &mut [Side],
        search: &mut Search,
        wanted: impl Fn() -> Wanted,
    ) -> Result<bool> {
        for (input, ((candidates, _), side)) in self.candidates.iter_mut().zip(sides).enumerate() {
            candidates.clear();
            if input == probe.chunk.input {
                candidates.push(probe.row as u32);
                continue;
            }
            search.find(probe, side, &wanted, candidates)?;
            if candidates.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Adds the next combination of candidates; the last input's change first. Returns whether more are left.
    #[inline]
    fn push_next(&mut self) -> bool {
        let mut carries = true;
        for (members, (candidates, at)) in self.members.iter_mut().zip(&mut self.candidates).rev() {
            members.push(candidates[*at]);
            if carries {
                carries = *at + 1 == candidates.len();
                *at = if carries { 0 } else { *at + 1 };
            }
        }
        !carries
    }

    /// The size of a pair's rows.
    #[inline]
    pub fn bytes(&self, pair: usize, chunk: &Chunk, sides: &[Side]) -> usize {
        let members = self.members.iter().zip(sides).enumerate();
        let bytes = members.map(|(input, (members, side))| match input == chunk.input {
            true => chunk.encoded.get(members[pair] as usize).len(),
            false => side.row(members[pair]).len(),
        });
        bytes.sum()
    }

    /// A stored row can stand for several equal ones.
    fn change(&self, pair: usize, chunk: &Chunk, sides: &[Side]) -> Change {
        let row = self.members[chunk.input][pair] as usize;
        let mut change = Change::of(chunk.batch.kind(row));
        for (input, (members, side)) in self.members.iter().zip(sides).enumerate() {
            if input != chunk.input && side.spec.counted {
                change.copies = change
                    .copies
                    .saturating_mul(side.count(members[pair]).into());
            }
        }
        change
    }

    /// Decodes the `used` columns of the pairs. The others have the type NULL.
    fn columns(&self, used: &[bool], chunk: &Chunk, sides: &[Side]) -> Result<Vec<ArrayRef>> {
        let count = self.members[0].len();
        let mut columns: Vec<ArrayRef> = Vec::new();
        for (input, (members, side)) in self.members.iter().zip(sides).enumerate() {
            let used = &used[columns.len()..][..side.encoder.types().len()];
            if input != chunk.input {
                let rows: Vec<&[u8]> = members.iter().map(|entry| side.row(*entry)).collect();
                columns.extend(side.encoder.decode_only(&rows, used)?);
                continue;
            }
            let rows = UInt32Array::from(members.clone());
            for (column, used) in chunk.batch.data().columns().iter().zip(used) {
                columns.push(match used {
                    true => take(column, &rows, None)?,
                    false => Arc::new(NullArray::new(count)),
                });
            }
        }
        Ok(columns)
    }

    /// Keeps the pairs that fulfil the condition.
    pub fn test(&mut self, condition: &Condition, chunk: &Chunk, sides: &[Side]) -> Result<()> {
        let count = self.members[0].len();
        if count == 0 {
            return Ok(());
        }
        let columns = self.columns(&condition.used, chunk, sides)?;
        let joined = rows_of(&condition.schema, columns, count)?;
        let failed = &condition.failed;
        let (mask, failures) = failed.try_changes(condition.expr.as_ref(), &joined)?;
        if !failures.is_empty() {
            let columns = self.columns(&vec![true; condition.used.len()], chunk, sides)?;
            let whole = rows_of(&condition.whole_schema, columns, count)?;
            failed.set_aside(&whole, &failures, |pair| self.change(pair, chunk, sides))?;
        }
        for members in &mut self.members {
            let mut holds = mask.values().iter();
            members.retain(|_| holds.next() == Some(true));
        }
        Ok(())
    }
}

/// The rows of entries as columns; NULLs for [`NONE`].
pub fn decode(side: &Side, entries: impl Iterator<Item = u32>) -> Result<Vec<ArrayRef>> {
    let nulls = side.encoder.nulls();
    let rows = entries.map(|entry| match entry {
        NONE => &nulls,
        entry => side.row(entry),
    });
    side.encoder.decode(&rows.collect::<Vec<_>>())
}

/// Rows of columns; NULL where `rows` is.
pub fn take_all(columns: &[ArrayRef], rows: &UInt32Array) -> Result<Vec<ArrayRef>> {
    Ok(take_arrays(columns, rows, None)?)
}
