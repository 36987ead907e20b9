//! Joins two complete sets of rows in steps: by hashing the keys, and then testing the rest of the condition on the pairs.
//!
//! Each page of the right rows meets each page of the left ones, so neither a key nor its results have to fit in memory.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BooleanArray, BooleanBufferBuilder, RecordBatch, UInt32Array, new_null_array,
};
use arrow::compute::{filter_record_batch, take_arrays};
use arrow::datatypes::SchemaRef;
use datafusion_physical_expr::PhysicalExpr;
use weir_common::key_group::hash_key;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Batch, OpenContext, Output, Result};
use weir_expr::row_bytes;
use weir_proto::v1;
use weir_proto::v1::JoinKind;

use crate::calc::decode_optional;
use crate::failed_rows::FailedRows;
use crate::input::{indexes, null_rows, schemas};
use crate::join::schemas::joined_schema;
use crate::key_table::KeyTable;
use crate::page::Page;
use crate::state::{RowPage, rows_of};

const NO_ROW: u32 = u32::MAX;
const FIRST_ROUND: usize = 32;

/// Joins two batches.
pub struct PairJoiner {
    kind: JoinKind,
    encoders: [KeyEncoder; 2],
    /// The right key columns in which NULL equals nothing.
    strict_keys: Vec<usize>,
    condition: Option<(Arc<dyn PhysicalExpr>, FailedRows)>,
    inputs: [SchemaRef; 2],
    /// The left columns, then the right ones: what `condition` is over.
    joined: SchemaRef,
    output: SchemaRef,
}

/// One join under way.
#[derive(Default)]
pub struct Run {
    left: Option<Left>,
    right: Option<Right>,
    /// Where the current page of each side starts.
    from: [u64; 2],
    /// Whether each row has a match, for all left pages that have been read.
    left_matched: Vec<BooleanBufferBuilder>,
    left_page: usize,
}

/// A page of left rows.
struct Left {
    page: RowPage,
    sizes: Vec<usize>,
    /// The next right row to pair each row with.
    partners: Vec<u32>,
    /// The first row that may have one.
    row: usize,
    /// In a semi or anti join: the partners of that row that have been tested.
    tested: usize,
}

/// A page of right rows, with a list of rows for each key.
struct Right {
    page: RowPage,
    sizes: Vec<usize>,
    keys: KeyTable,
    first: Vec<u32>,
    next: Vec<u32>,
    matched: BooleanBufferBuilder,
}

impl PairJoiner {
    pub fn new(spec: &v1::WindowJoin, context: &OpenContext) -> Result<Self> {
        let inputs = schemas::<2>(context)?.clone();
        let joined = joined_schema(&inputs);
        let condition = decode_optional(spec.condition.as_ref(), &joined)?;
        let keys = [indexes(&spec.left_keys), indexes(&spec.right_keys)];
        let encoders = [
            KeyEncoder::new(&inputs[0], &keys[0])?,
            KeyEncoder::new(&inputs[1], &keys[1])?,
        ];
        let strict = keys[1].iter().enumerate();
        let strict = strict.filter(|(key, _)| spec.null_safe.get(*key) != Some(&true));
        Ok(Self {
            kind: spec.kind(),
            encoders,
            strict_keys: strict.map(|(_, column)| *column).collect(),
            condition: condition.map(|condition| (condition, FailedRows::new(&context.info))),
            inputs,
            joined,
            output: context.output_schema.clone(),
        })
    }

    /// Emits up to a `page` of pairs. `read` returns a page of a side. Returns whether anything is left.
    pub fn step(
        &self,
        run: &mut Run,
        page: Page,
        mut read: impl FnMut(usize, u64) -> Result<RowPage>,
        out: &mut dyn Output,
    ) -> Result<bool> {
        let right = match &mut run.right {
            Some(right) => right,
            none => none.insert(self.index(read(1, run.from[1])?)?),
        };
        let left = match &mut run.left {
            Some(left) => left,
            none => none.insert(self.probe(read(0, run.from[0])?, right)?),
        };
        if run.left_matched.len() == run.left_page {
            run.left_matched.push(unmatched(&left.page));
        }
        let left_matched = &mut run.left_matched[run.left_page];
        self.emit_pairs((left, left_matched), right, page, out)?;
        if left.row < left.partners.len() {
            return Ok(true);
        }
        if right.page.next.is_none() {
            self.emit_alone(0, &left.page.rows, left_matched, out)?;
        }
        if let Some(next) = run.left.take().and_then(|left| left.page.next) {
            (run.from[0], run.left_page) = (next, run.left_page + 1);
            return Ok(true);
        }
        self.emit_alone(1, &right.page.rows, &right.matched, out)?;
        let next = run.right.take().and_then(|right| right.page.next);
        (run.from, run.left_page) = ([0, next.unwrap_or_default()], 0);
        Ok(next.is_some())
    }

    fn index(&self, page: RowPage) -> Result<Right> {
        let encoded = self.encoders[1].encode_batch(&page.rows)?;
        let rows = page.rows.num_rows();
        let is_null = null_rows(&page.rows, &self.strict_keys);
        let (mut keys, mut first, mut next) =
            (KeyTable::default(), vec![NO_ROW; rows], vec![NO_ROW; rows]);
        for row in (0..rows).rev().filter(move |row| !is_null(*row)) {
            let slot = keys.slot_of(encoded.get(row), hash_key(encoded.get(row)));
            next[row] = std::mem::replace(&mut first[slot as usize], row as u32);
        }
        Ok(Right {
            matched: unmatched(&page),
            sizes: row_bytes(page.rows.columns(), rows),
            page,
            keys,
            first,
            next,
        })
    }

    /// A key with a NULL finds nothing, because no such key is in the index.
    fn probe(&self, page: RowPage, right: &Right) -> Result<Left> {
        let keys = self.encoders[0].encode_batch(&page.rows)?;
        let slots = keys.iter().map(|key| right.keys.find(key, hash_key(key)));
        let partners = slots.map(|slot| slot.map_or(NO_ROW, |slot| right.first[slot as usize]));
        Ok(Left {
            partners: partners.collect(),
            sizes: row_bytes(page.rows.columns(), page.rows.num_rows()),
            page,
            row: 0,
            tested: 0,
        })
    }

    /// Tests the next pairs, marks both ends of those that match, and emits them unless only one side is asked for.
    fn emit_pairs(
        &self,
        (left, left_matched): (&mut Left, &mut BooleanBufferBuilder),
        right: &mut Right,
        mut page: Page,
        out: &mut dyn Output,
    ) -> Result<()> {
        let (mut lefts, mut rights) = (Vec::new(), Vec::new());
        while !page.is_full()
            && let Some(partner) = left.partners.get_mut(left.row)
        {
            let is_filter = self.kind.is_filter();
            if *partner == NO_ROW || (is_filter && left_matched.get_bit(left.row)) {
                left.row += 1;
                left.tested = 0;
                continue;
            }
            if is_filter && self.condition.is_none() {
                left_matched.set_bit(left.row, true);
                continue;
            }
            page.add(1, left.sizes[left.row] + right.sizes[*partner as usize]);
            lefts.push(left.row as u32);
            rights.push(*partner);
            *partner = right.next[*partner as usize];
            left.tested += 1;
            // The first partner settles the row, so its pairs are tested in growing rounds.
            if is_filter && left.tested >= FIRST_ROUND && left.tested.is_power_of_two() {
                break;
            }
        }
        if lefts.is_empty() {
            return Ok(());
        }
        let [lefts, rights] = [lefts, rights].map(UInt32Array::from);
        let mut columns = take_arrays(left.page.rows.columns(), &lefts, None)?;
        columns.extend(take_arrays(right.page.rows.columns(), &rights, None)?);
        let pairs = RecordBatch::try_new(Arc::clone(&self.joined), columns)?;
        let mask = match &self.condition {
            Some((condition, failed)) => failed.test(condition.as_ref(), &pairs)?,
            None => BooleanArray::from(vec![true; pairs.num_rows()]),
        };
        for row in (0..mask.len()).filter(|row| mask.is_valid(*row) && mask.value(*row)) {
            left_matched.set_bit(lefts.value(row) as usize, true);
            right.matched.set_bit(rights.value(row) as usize, true);
        }
        if matches!(self.kind, JoinKind::Semi | JoinKind::Anti) {
            return Ok(());
        }
        let kept = filter_record_batch(&pairs, &mask)?;
        self.emit(kept.columns().to_vec(), kept.num_rows(), out)
    }

    /// Emits the rows of a side that appear without a partner.
    fn emit_alone(
        &self,
        side: usize,
        rows: &RecordBatch,
        matched: &BooleanBufferBuilder,
        out: &mut dyn Output,
    ) -> Result<()> {
        let (wanted, is_padded) = match (self.kind, side) {
            (JoinKind::Semi, 0) => (matched.finish_cloned(), false),
            (JoinKind::Anti, 0) => (!&matched.finish_cloned(), false),
            (JoinKind::Left, 0) | (JoinKind::Right, 1) | (JoinKind::Full, _) => {
                (!&matched.finish_cloned(), true)
            }
            _ => return Ok(()),
        };
        let rows = filter_record_batch(rows, &wanted.into())?;
        let other = self.inputs[1 - side].fields().iter().filter(|_| is_padded);
        let nulls = Vec::from_iter(other.map(|it| new_null_array(it.data_type(), rows.num_rows())));
        let mut sides = [rows.columns(), &nulls];
        sides.rotate_left(side);
        self.emit(sides.concat(), rows.num_rows(), out)
    }

    fn emit(&self, columns: Vec<ArrayRef>, rows: usize, out: &mut dyn Output) -> Result<()> {
        out.emit(Batch::inserts(rows_of(&self.output, columns, rows)?))
    }
}

fn unmatched(page: &RowPage) -> BooleanBufferBuilder {
    let mut matched = BooleanBufferBuilder::new(page.rows.num_rows());
    matched.append_n(page.rows.num_rows(), false);
    matched
}
