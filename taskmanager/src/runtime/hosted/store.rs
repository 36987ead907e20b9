//! The keyed state of one hosted operator instance, and its part in checkpoints.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use weir_common::ids::CheckpointId;
use weir_dataflow::{Error, KeyedState, Result};
use weir_jvm::Store;

use super::channels::Barriers;
use crate::runtime::state::backend::{KeyedBackend, Upload};

/// Snapshots that are begun and neither acknowledged nor aborted.
const MAX_BEGUN_SNAPSHOTS: usize = 64;

/// Java holds the lock while a write waits for room, so the methods here may block.
pub struct OperatorStore {
    /// `None` once closed.
    backend: Mutex<Option<Box<dyn KeyedBackend>>>,
    begun: Mutex<BTreeMap<CheckpointId, Upload>>,
    barriers: Arc<Barriers>,
    size_bytes: AtomicU64,
}

impl OperatorStore {
    pub fn new(backend: Box<dyn KeyedBackend>, barriers: Arc<Barriers>) -> Self {
        Self {
            backend: Mutex::new(Some(backend)),
            begun: Mutex::default(),
            barriers,
            size_bytes: AtomicU64::new(0),
        }
    }

    /// The upload of a snapshot that Java has begun. Does not block.
    pub fn take_upload(&self, checkpoint: CheckpointId) -> Option<Upload> {
        self.begun.lock().remove(&checkpoint)
    }

    pub fn is_empty(&self) -> bool {
        self.backend.lock().as_ref().is_some_and(|it| it.is_empty())
    }

    pub fn completed(&self, checkpoint: CheckpointId) {
        self.begun.lock().retain(|id, _| *id > checkpoint);
        if let Some(backend) = self.backend.lock().as_mut() {
            backend.checkpoint_completed(checkpoint);
        }
    }

    pub fn aborted(&self, checkpoint: CheckpointId) {
        drop(self.take_upload(checkpoint));
        if let Some(backend) = self.backend.lock().as_mut() {
            backend.checkpoint_aborted(checkpoint);
        }
    }

    /// Does not block: returns the previous size while the state is in use.
    pub fn size_bytes(&self) -> u64 {
        if let Some(Some(backend)) = self.backend.try_lock().as_deref() {
            let bytes = backend.size_bytes();
            self.size_bytes.store(bytes, Ordering::Relaxed);
        }
        self.size_bytes.load(Ordering::Relaxed)
    }

    /// Deletes the local files. A Java thread that is still running gets errors from now on.
    pub fn close(&self) {
        self.begun.lock().clear();
        drop(self.backend.lock().take());
    }
}

fn closed() -> Error {
    Error::State("the subtask has been closed".to_owned())
}

impl Store for OperatorStore {
    fn with_state(&self, work: &mut dyn FnMut(&mut dyn KeyedState) -> Result<()>) -> Result<()> {
        let mut backend = self.backend.lock();
        let state: &mut dyn KeyedState = backend.as_mut().ok_or_else(closed)?.as_mut();
        work(state)
    }

    fn begin_snapshot(&self, checkpoint: CheckpointId) -> Result<()> {
        let target = self.barriers.get(checkpoint)?.barrier.target;
        let mut backend = self.backend.lock();
        let backend = backend.as_mut().ok_or_else(closed)?;
        if let Some(upload) = backend.snapshot(checkpoint, &target, Weak::new())? {
            let mut begun = self.begun.lock();
            if begun.len() >= MAX_BEGUN_SNAPSHOTS {
                begun.pop_first();
            }
            begun.insert(checkpoint, upload);
        }
        Ok(())
    }
}
