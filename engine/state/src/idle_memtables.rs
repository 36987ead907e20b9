//! Frees the memtables of idle databases for those that are being written.
//!
//! When the memtables of a process reach their limit, RocksDB flushes only the database that it is writing to. If other databases
//! hold that memory, every small write would become a file of its own.

use std::sync::Arc;

use parking_lot::Mutex;
use rocksdb::FlushOptions;

use crate::Result;
use crate::db::Db;

/// A memtable allocates memory in blocks of this size.
pub(crate) const ARENA_BLOCK_BYTES: u64 = 64 << 10;
/// Up to this size, a memtable has no block.
const INLINE_BYTES: u64 = 2 << 10;
/// With more files in level 0, a flush could wait for a compaction.
const LEVEL_0_FILES_MAX: u64 = 20;

/// The databases that share a memtable limit.
#[derive(Default)]
pub(crate) struct Databases(Mutex<Vec<Arc<Db>>>);

/// Once this is dropped, no other writer uses the database.
pub(crate) struct Membership<'a> {
    all: &'a Databases,
    db: &'a Arc<Db>,
}

impl Databases {
    pub(crate) fn join<'a>(&'a self, db: &'a Arc<Db>) -> Membership<'a> {
        self.0.lock().push(Arc::clone(db));
        Membership { all: self, db }
    }
}

impl Membership<'_> {
    /// Starts a flush of another database if this one's memtable is below `small_bytes` and all together exceed `total_bytes`.
    pub(crate) fn make_room(&self, small_bytes: u64, total_bytes: u64) -> Result<()> {
        let own = allocated_bytes(self.db);
        if own >= small_bytes {
            return Ok(());
        }
        let all = self.all.0.lock();
        let sizes: Vec<_> = all.iter().map(|db| (allocated_bytes(db), db)).collect();
        if sizes.iter().map(|(bytes, _)| bytes).sum::<u64>() <= total_bytes {
            return Ok(());
        }
        let candidates = sizes.into_iter().filter(|&(bytes, db)| {
            bytes >= own.max(1) && !Arc::ptr_eq(db, self.db) && flushes_at_once(db)
        });
        let Some((_, largest)) = candidates.max_by_key(|(bytes, _)| *bytes) else {
            return Ok(());
        };
        let mut options = FlushOptions::default();
        options.set_wait(false);
        let flushed = largest.rocks().flush_opt(&options);
        flushed.map_err(|error| largest.error("flush", &error))
    }
}

impl Drop for Membership<'_> {
    fn drop(&mut self) {
        self.all.0.lock().retain(|db| !Arc::ptr_eq(db, self.db));
    }
}

fn allocated_bytes(db: &Db) -> u64 {
    let used = db.sum(&["rocksdb.cur-size-active-mem-table"]);
    let in_blocks = used.saturating_sub(INLINE_BYTES);
    in_blocks.next_multiple_of(ARENA_BLOCK_BYTES)
}

fn flushes_at_once(db: &Db) -> bool {
    let obstacles = [
        "rocksdb.num-immutable-mem-table",
        "rocksdb.actual-delayed-write-rate",
        "rocksdb.is-write-stopped",
    ];
    db.sum(&obstacles) == 0 && db.sum(&["rocksdb.num-files-at-level0"]) < LEVEL_0_FILES_MAX
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use weir_dataflow::{StateTable, StateWrites};

    use super::*;
    use crate::StateMemory;
    use crate::writer::Writer;

    fn put(writer: &mut Writer, key: u32, value_bytes: usize) {
        let mut writes = StateWrites::default();
        writes.put(StateTable(0), 0, key.to_be_bytes(), vec![7; value_bytes]);
        writer.write(writes).unwrap();
        writer.show();
        writer.settled().unwrap();
    }

    #[test]
    fn idle_databases_do_not_cause_a_flush_for_every_write_to_another() {
        let folder = tempfile::tempdir().unwrap();
        let memory = Arc::new(StateMemory::new(8 << 20, 4 << 20).unwrap());
        let create = |name: u32| {
            Writer::create(folder.path().join(name.to_string()), Arc::clone(&memory)).unwrap()
        };
        // Together they hold 3.5 MiB, at which RocksDB starts to flush.
        let mut idle: Vec<_> = (0..7).map(create).collect();
        for writer in &mut idle {
            put(writer, 0, 512 << 10);
        }
        let mut active = create(7);
        (0..200).for_each(|key| put(&mut active, key, 10));
        let (done, made) = sync_channel(1);
        active.checkpoint(folder.path().join("copy"), done).unwrap();
        made.recv().unwrap().unwrap();
        let files = active.settled().unwrap().rocks().live_files().unwrap();
        // Each flush takes two file numbers.
        let names: Vec<_> = files.iter().map(|file| file.name.as_str()).collect();
        assert!(
            !names.is_empty() && names.iter().all(|name| *name < "/000050.sst"),
            "{names:?}"
        );
    }
}
