//! Keeps one row per primary key among the rows of a join key, for an input with an upsert key.
//!
//! A row replaces the stored row with its key. If the input is a changelog, the stored row is retracted first, and a retraction stands for the
//! stored row whatever its other columns are. If the input is append-only, earlier results remain, as in Flink.
//! Change events need little more to be normalized: a `-U` means nothing, and a row can repeat the stored one or refer to its values.
//!
//! The index is in memory only, and is rebuilt from the stored rows.

use std::collections::hash_map::Entry;

use ahash::AHashMap;
use arrow::datatypes::SchemaRef;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Batch, Result, RowKind};
use weir_layout::tables::Columns;

use super::chunk::Chunk;
use super::joiner::Input;
use super::probe::decode;
use crate::changelog_normalize::events::fill_placeholders;
use crate::input::indexes;
use crate::state::{JoinTable, NONE, Side, State, rows_of};

/// The primary key of one input. Call [`Self::identify`] and [`Self::resolve`] before a chunk is joined, and
/// [`Self::drop_replaced`] after its rows are stored.
pub struct PrimaryKey {
    schema: SchemaRef,
    retracts: bool,
    forwards_unknown: bool,
    is_captured: bool,
    /// For each row of the current chunk; [`NONE`] if it is not stored.
    ids: Vec<u32>,
}

impl PrimaryKey {
    /// `None` if the input has no key. Otherwise it tells the side.
    ///
    /// # Errors
    /// If the input has no such column.
    pub fn new(join_key: &Columns, input: &Input<'_>, side: &mut Side) -> Result<Option<Self>> {
        let (key, schema) = (input.primary_key, join_key.schema());
        if key.is_empty() {
            return Ok(None);
        }
        let mut rest = indexes(key);
        rest.retain(|column| !join_key.indexes().contains(column));
        KeyEncoder::new(schema, &rest)?;
        let end = rest.iter().max().map_or(0, |last| last + 1);
        side.set_primary_key((0..end).map(|column| rest.contains(&column)).collect());
        Ok(Some(Self {
            schema: schema.clone(),
            retracts: input.retracts,
            // The row may have expired here, but its results have not.
            forwards_unknown: input.forwards_unknown || input.ttl.is_some(),
            is_captured: input.is_captured,
            ids: Vec::new(),
        }))
    }

    /// Makes the chunk retract exactly the stored rows. `null_keys` lists rows that an earlier version of the job has not stored.
    pub fn resolve(&mut self, chunk: &mut Chunk, side: &Side, null_keys: &[usize]) -> Result<()> {
        if !self.retracts {
            return Ok(());
        }
        if self.is_captured {
            let entry = |id: &u32| stored(side, *id, chunk.now_ms).next();
            let old = |row: usize| entry(&self.ids[row]).map(|_| row);
            let columns = || decode(side, self.ids.iter().map(|id| entry(id).unwrap_or(NONE)));
            if let Some(filled) = fill_placeholders(&chunk.batch, &self.ids, old, columns)? {
                side.encoder
                    .encode_into(filled.data(), &mut chunk.encoded)?;
                chunk.batch = filled;
            }
        }
        let (batch, rows) = (&chunk.batch, &chunk.encoded);
        let changes = self.changes(chunk, side, null_keys);
        let is_same = |(row, change): (usize, &Change<'_>)| {
            change.row == row && change.kind == batch.kind(row) && change.bytes == rows.get(row)
        };
        if changes.len() == batch.num_rows() && changes.iter().enumerate().all(is_same) {
            return Ok(());
        }
        let bytes: Vec<&[u8]> = changes.iter().map(|change| change.bytes).collect();
        let data = rows_of(&self.schema, side.encoder.decode(&bytes)?, bytes.len())?;
        let kinds = changes.iter().map(|change| change.kind).collect();
        let slots = changes.iter().map(|it| chunk.slots[it.row]).collect();
        self.ids = changes.iter().map(|change| self.ids[change.row]).collect();
        (chunk.encoded, chunk.slots) = (bytes.into_iter().collect(), slots);
        chunk.batch = Batch::with_kinds(data, kinds)?;
        Ok(())
    }

    fn changes<'a>(
        &self,
        chunk: &'a Chunk,
        side: &'a Side,
        null_keys: &[usize],
    ) -> Vec<Change<'a>> {
        let (batch, rows, now_ms) = (&chunk.batch, &chunk.encoded, chunk.now_ms);
        let mut changes = Vec::with_capacity(self.ids.len());
        // The row of this batch that an ID has now; `None` after a retraction.
        let mut current: AHashMap<u32, Option<usize>> = AHashMap::with_capacity(self.ids.len());
        for (row, id) in self.ids.iter().enumerate() {
            let (kind, first) = (batch.kind(row), changes.len());
            let change = |kind, bytes| Change { kind, row, bytes };
            if *id == NONE {
                changes.push(change(kind, rows.get(row)));
                continue;
            }
            let comes = !kind.is_retraction();
            let is_stored = || stored(side, *id, now_ms).next().is_some();
            let has_row = || current.get(id).map_or_else(is_stored, Option::is_some);
            if self.is_captured && kind == RowKind::UpdateBefore && has_row() {
                continue;
            }
            let retraction = if comes { RowKind::UpdateBefore } else { kind };
            match current.insert(*id, comes.then_some(row)) {
                Some(earlier) => changes.extend(earlier.map(|it| change(retraction, rows.get(it)))),
                None => {
                    for entry in stored(side, *id, now_ms) {
                        let copies = 0..side.count(entry);
                        changes.extend(copies.map(|_| change(retraction, side.row(entry))));
                    }
                }
            }
            match (comes, changes.len() > first) {
                (true, true)
                    if self.is_captured
                        && matches!(&changes[first..], [old] if old.bytes == rows.get(row)) =>
                {
                    changes.truncate(first);
                }
                (true, false) if self.is_captured => {
                    changes.push(change(RowKind::Insert, rows.get(row)))
                }
                (true, true) => changes.push(change(RowKind::UpdateAfter, rows.get(row))),
                (true, false) => changes.push(change(kind, rows.get(row))),
                (false, false)
                    if self.forwards_unknown || null_keys.binary_search(&row).is_ok() =>
                {
                    changes.push(change(kind, rows.get(row)))
                }
                (false, _) => {}
            }
        }
        changes
    }

    /// Leaves only the last row of each ID in the batch in the store.
    pub fn drop_replaced(&self, chunk: &Chunk, store: &mut JoinTable) {
        let (batch, rows, input) = (&chunk.batch, &chunk.encoded, chunk.input);
        let side = &mut store.sides[input];
        let mut newest = side.len() as u32;
        side.by_primary_key.next.resize(newest as usize, NONE);
        let mut kept: AHashMap<u32, u32> = AHashMap::with_capacity(self.ids.len());
        let (mut replaced, mut latest) = (Vec::new(), Vec::with_capacity(self.ids.len()));
        for (row, id) in self.ids.iter().enumerate().rev() {
            if *id == NONE {
                continue;
            }
            let entry = match (batch.kind(row).is_retraction(), side.spec.counted) {
                (true, _) => NONE,
                (false, true) => side.find(rows.get(row)).unwrap_or(NONE),
                // Each row has added one entry.
                (false, false) => {
                    newest -= 1;
                    newest
                }
            };
            match kept.entry(*id) {
                Entry::Occupied(last) if entry != NONE && entry != *last.get() => {
                    replaced.push(entry);
                }
                Entry::Occupied(_) => {}
                Entry::Vacant(last) => {
                    last.insert(entry);
                    let index = &mut side.by_primary_key;
                    replaced.extend(index.entries(*id).filter(|other| *other != entry));
                    *index.head(*id) = entry;
                    if let Some(next) = index.next.get_mut(entry as usize) {
                        *next = NONE;
                        latest.push((*id, entry));
                    }
                }
            }
        }
        replaced
            .into_iter()
            .for_each(|entry| store.end(input, entry));
        for (id, entry) in latest {
            store.replace_stored(input, id, entry);
        }
    }

    /// As [`Self::identify`], for join keys that are too large to cache: it first loads only the stored rows that the chunk
    /// replaces. The cache must be empty.
    pub fn load_replaced(
        &mut self,
        chunk: &Chunk,
        store: &mut JoinTable,
        state: &mut State<'_>,
    ) -> Result<()> {
        self.identify(chunk, &mut store.sides[chunk.input])?;
        let slots = store.slots_to_read(chunk.input, (&chunk.slots, &chunk.encoded))?;
        store.load_if(chunk.input, &slots, state, |side, slot, row| {
            Ok(side.find_id(slot, row)?.is_some())
        })?;
        self.identify(chunk, &mut store.sides[chunk.input])
    }

    /// Finds the IDs of the chunk's rows, after indexing the entries that were loaded or compacted since the last chunk.
    pub fn identify(&mut self, chunk: &Chunk, side: &mut Side) -> Result<()> {
        side.index_entries()?;
        self.ids.clear();
        for (slot, row) in chunk.slots.iter().zip(chunk.encoded.iter()) {
            self.ids.push(side.id_of(*slot, row)?);
        }
        Ok(())
    }
}

/// The entries that have the rows of an ID.
fn stored(side: &Side, id: u32, now_ms: i64) -> impl Iterator<Item = u32> {
    let entries = side.by_primary_key.entries(id);
    entries.filter(move |entry| side.count(*entry) > 0 && !side.is_expired(*entry, now_ms))
}

/// A row of the resolved batch.
struct Change<'a> {
    kind: RowKind,
    /// The row of the original batch that caused it.
    row: usize,
    bytes: &'a [u8],
}
