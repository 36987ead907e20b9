//! A job manager's disk, which loses unsynced writes in a crash.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use weir_jobmanager::{Changes, Disk};

#[derive(Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<Content>>);

#[derive(Default)]
struct Content {
    durable: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Reads need not see these, because the log is read only when it is opened.
    unsynced: Vec<Changes>,
}

impl MemoryDisk {
    /// An independent disk with what a crash would leave.
    pub fn image(&self) -> Self {
        Self(Arc::new(Mutex::new(Content {
            durable: self.0.lock().durable.clone(),
            unsynced: Vec::new(),
        })))
    }
}

impl Disk for MemoryDisk {
    fn read(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.lock().durable.get(key).cloned())
    }

    fn read_range(&self, first: &[u8], last: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        Ok(self
            .0
            .lock()
            .durable
            .range(first.to_vec()..=last.to_vec())
            .map(|(_, value)| value.clone())
            .collect())
    }

    fn apply(&self, changes: Changes, sync: bool) -> io::Result<()> {
        let Content { durable, unsynced } = &mut *self.0.lock();
        unsynced.push(changes);
        if sync || rand::random_bool(0.3) {
            for (key, value) in unsynced.drain(..).flat_map(|changes| changes.0) {
                match value {
                    Some(value) => durable.insert(key, value),
                    None => durable.remove(&key),
                };
            }
        }
        Ok(())
    }
}
