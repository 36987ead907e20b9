//! The versions of a table's rows, by key and time.
//!
//! A version holds from its time until the next one's; a deletion is a version without a row. Of those that the watermark has passed only the
//! last one of each key is needed. State: table 0 as `row_store` has it, rows with one more column that says whether the row was deleted.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use weir_common::key_group::hash_key;
use weir_dataflow::key::{EncodedKeys, KeyEncoder};
use weir_dataflow::{Batch, Error, KeyedState, Result, RowKind};

use crate::row_store::{FROZEN_ROWS, RowCodec, RowId, RowStore, RowsPerKey, rows_of};
use crate::window::millis;

/// A row from a time on.
#[derive(Debug, Clone, Copy)]
struct Version {
    time_ms: i64,
    row: RowId,
    deleted: bool,
}

/// See the module.
pub struct Versions {
    store: RowStore,
    codec: RowCodec,
    /// The table's columns, then whether the row was deleted.
    schema: SchemaRef,
    time_column: usize,
    /// A version that comes behind a later one is left out.
    newest_only: bool,
    /// By slot of the key, in the order of time.
    lists: Vec<Vec<Version>>,
    versions: usize,
    /// Slots that [`Self::find`] was asked for since the last watermark.
    asked: Vec<u32>,
    keys: EncodedKeys,
    hashes: Vec<u64>,
    slots: Vec<u32>,
    rows: EncodedKeys,
}

impl Versions {
    /// Of rows of `schema`, whose key are the columns `key`.
    pub fn new(
        schema: &Schema,
        key: &[usize],
        (time_column, newest_only): (usize, bool),
        max_parallelism: u32,
    ) -> Result<Self> {
        let mut fields = schema.fields().to_vec();
        fields.push(Arc::new(Field::new("$deleted", DataType::Boolean, false)));
        let schema: SchemaRef = Arc::new(Schema::new(fields));
        Ok(Self {
            store: RowStore::new(RowsPerKey::Many, max_parallelism),
            codec: RowCodec::new(&schema, key)?,
            schema,
            time_column,
            newest_only,
            lists: Vec::new(),
            versions: 0,
            asked: Vec::new(),
            keys: EncodedKeys::default(),
            hashes: Vec::new(),
            slots: Vec::new(),
            rows: EncodedKeys::default(),
        })
    }

    /// The layout in words.
    pub fn fingerprint(&self) -> String {
        self.codec.fingerprint()
    }

    /// Reads the state, if it fits into `budget` bytes.
    pub fn restore(&mut self, budget: usize, state: &mut dyn KeyedState) -> Result<()> {
        let mut loaded = Vec::new();
        self.store.restore(budget, state, &mut loaded)?;
        self.list(&loaded)
    }

    /// New versions. Of one key and time the last one counts; an old content (`-U`) says nothing that the new one does not.
    pub fn add(
        &mut self,
        batch: &Batch,
        watermark_ms: i64,
        state: &mut dyn KeyedState,
    ) -> Result<()> {
        let kinds = (0..batch.num_rows()).map(|row| batch.kind(row));
        let deleted: BooleanArray = kinds.map(|kind| Some(kind == RowKind::Delete)).collect();
        let mut columns = batch.data().columns().to_vec();
        columns.push(Arc::new(deleted));
        let rows = rows_of(&self.schema, columns, batch.num_rows())?;
        self.codec.key().encode_into(&rows, &mut self.keys)?;
        self.resolve(state)?;
        self.codec.encode(&rows, &mut self.rows)?;
        let times = millis(rows.column(self.time_column))?;
        for row in 0..rows.num_rows() {
            if batch.kind(row) == RowKind::UpdateBefore || times.is_null(row) {
                continue;
            }
            let (slot, encoded) = (self.slots[row], self.rows.get(row));
            let time_ms = times.value(row);
            let deleted = batch.kind(row) == RowKind::Delete;
            let list = &mut self.lists[slot as usize];
            if self.newest_only && list.last().is_some_and(|last| last.time_ms > time_ms) {
                continue;
            }
            let at = list.partition_point(|version| version.time_ms < time_ms);
            match list.get_mut(at).filter(|known| known.time_ms == time_ms) {
                Some(known) => {
                    known.deleted = deleted;
                    self.store.replace(known.row, &[], encoded);
                }
                None => {
                    let row = self.store.insert(slot, &[], encoded);
                    let version = Version {
                        time_ms,
                        row,
                        deleted,
                    };
                    list.insert(at, version);
                    self.versions += 1;
                }
            }
            self.forget_old(slot, watermark_ms);
        }
        Ok(())
    }

    /// Finds the row that each key had at a time; `None` for none. Keys are encoded as those of the table.
    pub fn find(
        &mut self,
        keys: (&KeyEncoder, &RecordBatch),
        times: &[i64],
        state: &mut dyn KeyedState,
    ) -> Result<Vec<Option<RowId>>> {
        let (encoder, rows) = keys;
        encoder.encode_into(rows, &mut self.keys)?;
        self.resolve(state)?;
        let found = self.slots.iter().zip(times).map(|(slot, time_ms)| {
            let list = &self.lists[*slot as usize];
            let at = list.partition_point(|version| version.time_ms <= *time_ms);
            let last = list.get(at.checked_sub(1)?)?;
            (!last.deleted).then_some(last.row)
        });
        let found = found.collect();
        self.asked.extend(&self.slots);
        Ok(found)
    }

    /// The table's columns of rows.
    pub fn columns(&self, rows: &[RowId]) -> Result<Vec<ArrayRef>> {
        let keys: Vec<&[u8]> = rows
            .iter()
            .map(|row| self.store.key(self.store.slot_of(*row)))
            .collect();
        let bytes: Vec<&[u8]> = rows.iter().map(|row| self.store.bytes(*row)).collect();
        let mut columns = self.codec.decode(&keys, &bytes)?;
        columns.pop();
        Ok(columns)
    }

    /// Slots of `keys`, with what the state has of them.
    fn resolve(&mut self, state: &mut dyn KeyedState) -> Result<()> {
        self.hashes.clear();
        self.hashes.extend(self.keys.iter().map(hash_key));
        let mut loaded = Vec::new();
        let (keys, hashes) = (&self.keys, &self.hashes);
        self.store
            .resolve(keys, hashes, &mut self.slots, state, &mut loaded)?;
        self.list(&loaded)
    }

    /// Rows that came into memory.
    fn list(&mut self, loaded: &[RowId]) -> Result<()> {
        self.lists.resize(self.store.slots(), Vec::new());
        for some in loaded.chunks(8192) {
            let keys: Vec<&[u8]> = some
                .iter()
                .map(|row| self.store.key(self.store.slot_of(*row)))
                .collect();
            let bytes: Vec<&[u8]> = some.iter().map(|row| self.store.bytes(*row)).collect();
            let columns = self.codec.decode(&keys, &bytes)?;
            let broken = || Error::State("corrupt row version in temporal join state".to_owned());
            let times = millis(columns.get(self.time_column).ok_or_else(broken)?)?;
            let deleted = columns.last().and_then(|column| column.as_boolean_opt());
            let deleted = deleted.ok_or_else(broken)?;
            for (index, row) in some.iter().enumerate() {
                let version = Version {
                    time_ms: times.value(index),
                    row: *row,
                    deleted: deleted.value(index),
                };
                let list = &mut self.lists[self.store.slot_of(*row) as usize];
                let at = list.partition_point(|other| other.time_ms < version.time_ms);
                list.insert(at, version);
                self.versions += 1;
            }
        }
        Ok(())
    }

    /// All rows up to the watermark have found their versions.
    pub fn found_all(&mut self, watermark_ms: i64) {
        for slot in std::mem::take(&mut self.asked) {
            self.forget_old(slot, watermark_ms);
        }
    }

    /// Drops the versions that no row behind the watermark can ask for. The last one stays also if it is a deletion: one before it may come late.
    fn forget_old(&mut self, slot: u32, watermark_ms: i64) {
        let list = &mut self.lists[slot as usize];
        let passed = list.partition_point(|version| version.time_ms <= watermark_ms);
        let Some(last) = passed.checked_sub(1) else {
            return;
        };
        for version in list.drain(..last) {
            self.store.remove(version.row);
            self.versions -= 1;
        }
    }

    /// What is there now belongs to the snapshot.
    pub fn freeze(&mut self) {
        self.store.freeze();
    }

    /// Writes a part of what is frozen; `true` if more is left.
    pub fn write_frozen(&mut self, state: &mut dyn KeyedState) -> Result<bool> {
        if self.store.write_frozen(FROZEN_ROWS, state)? {
            return Ok(true);
        }
        // Keys that were asked for and have no version.
        if self.store.is_mostly_empty() {
            self.spill(state)?;
        }
        Ok(false)
    }

    /// Writes what changed, and keeps nothing in memory.
    pub fn spill(&mut self, state: &mut dyn KeyedState) -> Result<()> {
        self.store.spill(state)?;
        (self.lists, self.versions) = Default::default();
        Ok(())
    }

    /// Ids or keys run out.
    pub fn is_full(&self) -> bool {
        self.store.is_full()
    }

    /// Bytes in memory.
    pub fn memory(&self) -> usize {
        self.store.memory()
            + self.lists.capacity() * size_of::<Vec<Version>>()
            + self.versions * size_of::<Version>() * 2
    }
}
