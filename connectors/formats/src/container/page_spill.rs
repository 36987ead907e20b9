//! Keeps the finished pages of a Parquet row group in a temporary file, so that a sink's open files do not each hold a row group in memory.

use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use parquet::arrow::arrow_writer::{PageKey, PageStore, PageStoreArgs, PageStoreFactory};
use parquet::errors::{ParquetError, Result};

/// A row group up to this size needs no temporary file.
const RESIDENT_BYTES: u64 = 512 << 10;
/// What all row groups of the process may keep in memory beyond that.
const SHARED_BYTES: u64 = if cfg!(test) { 1 } else { 32 << 20 };

static BORROWED_BYTES: AtomicU64 = AtomicU64::new(0);

/// The page store of all columns of one Parquet file.
#[derive(Debug, Default, Clone)]
pub(super) struct PageSpill(Arc<Mutex<Pages>>);

#[derive(Debug, Default)]
struct Pages {
    by_key: HashMap<PageKey, Page>,
    next_key: u64,
    /// The size of the current row group's pages.
    bytes: u64,
    /// Its part of [`BORROWED_BYTES`].
    borrowed_bytes: u64,
    file: Option<Arc<File>>,
}

impl Pages {
    fn borrow(&mut self, bytes: u64) -> bool {
        let add = |borrowed| Some(borrowed + bytes).filter(|sum| *sum <= SHARED_BYTES);
        let is_granted = BORROWED_BYTES
            .try_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .is_ok();
        self.borrowed_bytes += if is_granted { bytes } else { 0 };
        is_granted
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        BORROWED_BYTES.fetch_sub(self.borrowed_bytes, Ordering::Relaxed);
    }
}

#[derive(Debug)]
enum Page {
    Resident(Bytes),
    /// With its offset and length.
    Spilled(Arc<File>, u64, usize),
}

impl PageStoreFactory for PageSpill {
    fn create(&self, _: &PageStoreArgs<'_>) -> Result<Box<dyn PageStore>> {
        Ok(Box::new(self.clone()))
    }
}

impl PageStore for PageSpill {
    fn put(&mut self, value: Bytes) -> Result<PageKey> {
        let mut pages = self.0.lock();
        let (offset, length) = (pages.bytes, value.len());
        pages.bytes += length as u64;
        if pages.bytes > RESIDENT_BYTES && pages.file.is_none() && !pages.borrow(length as u64) {
            pages.file = tempfile::tempfile().ok().map(Arc::new);
        }
        // If the temporary directory is full or read-only, the page stays in memory.
        let page = match pages.file.clone() {
            Some(file) if file.write_all_at(&value, offset).is_ok() => {
                Page::Spilled(file, offset, length)
            }
            _ => Page::Resident(value),
        };
        let key = PageKey::new(pages.next_key);
        pages.next_key += 1;
        pages.by_key.insert(key, page);
        Ok(key)
    }

    fn take(&mut self, key: PageKey) -> Result<Bytes> {
        let mut pages = self.0.lock();
        let page = pages.by_key.remove(&key);
        if pages.by_key.is_empty() {
            *pages = Pages::default();
        }
        match page {
            Some(Page::Resident(value)) => Ok(value),
            Some(Page::Spilled(file, offset, length)) => {
                let mut value = vec![0; length];
                file.read_exact_at(&mut value, offset)?;
                Ok(value.into())
            }
            None => Err(ParquetError::General(format!("unknown page {key:?}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array, RecordBatch};
    use parquet::arrow::ArrowWriter;
    use parquet::arrow::arrow_writer::ArrowWriterOptions;

    use super::*;

    #[test]
    fn spilling_does_not_change_the_file() {
        let column = |factor: i64| {
            Arc::new(Int64Array::from_iter_values(
                (0..170_000).map(|row| row * factor),
            )) as ArrayRef
        };
        let rows = RecordBatch::try_from_iter([("a", column(1)), ("b", column(7))]).unwrap();
        let spill = PageSpill::default();
        let options = ArrowWriterOptions::new().with_page_store_factory(Arc::new(spill.clone()));
        let mut spilling =
            ArrowWriter::try_new_with_options(Vec::new(), rows.schema(), options).unwrap();
        let mut plain = ArrowWriter::try_new(Vec::new(), rows.schema(), None).unwrap();
        for _ in 0..2 {
            spilling.write(&rows).unwrap();
            plain.write(&rows).unwrap();
            assert!(spill.0.lock().file.is_some());
            spilling.flush().unwrap();
            plain.flush().unwrap();
            assert!(spill.0.lock().file.is_none());
        }
        assert!(spilling.into_inner().unwrap() == plain.into_inner().unwrap());
    }
}
