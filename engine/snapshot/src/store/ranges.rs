//! Downloads a large object over several connections, because S3 limits the rate of each.

use std::io::{self, SeekFrom};
use std::ops::Range;
use std::path::Path;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::io::{AsyncSeekExt as _, AsyncWriteExt as _};

use super::reading::resumed;
use super::{FileInfo, Store, local_error};
use crate::{Result, SnapshotError, file_info};

/// Long enough to hide the latency of its request.
pub(super) const RANGE_BYTES: u64 = 8 << 20;
/// For one file. Callers download several files at a time.
const PARALLEL_RANGES: usize = 4;

impl Store {
    /// Fills an empty file from S3. The pieces go straight to the file, so memory does not grow with the ranges.
    pub(crate) async fn get_in_ranges(
        &self,
        path: &str,
        to: &Path,
        range_bytes: u64,
    ) -> Result<FileInfo> {
        // The caller's size may be wrong, which it must see as damage and not as a failed request.
        let found = self.head(path).await?;
        let url = self.url_of(path);
        let size_bytes = found.ok_or(SnapshotError::NotFound { url })?.size_bytes;
        let ranges = (0..size_bytes.div_ceil(range_bytes))
            .map(|index| index * range_bytes..size_bytes.min((index + 1) * range_bytes));
        // The futures are made first: made inside of the stream, they would keep callers from being spawned.
        let downloads = Vec::from_iter(ranges.map(|range| self.get_range(path, to, range)));
        let done = stream::iter(downloads).buffer_unordered(PARALLEL_RANGES);
        done.try_collect::<()>().await?;
        // The checksum needs the bytes in order. They are still in the page cache.
        let file = to.to_owned();
        let hashed = tokio::task::spawn_blocking(move || file_info(&file)).await;
        let hashed = hashed.unwrap_or_else(|error| Err(io::Error::other(error)));
        hashed.map_err(|error| local_error(format!("cannot read {}", to.display()), error))
    }

    async fn get_range(&self, path: &str, to: &Path, range: Range<u64>) -> Result<()> {
        let (object, end) = (self.object(path)?, Some(range.end));
        let first = object.read(range.start, end, None).await?;
        let version = first.version.clone();
        let again = move |offset| {
            let (object, version) = (object.clone(), version.clone());
            async move { object.read(offset, end, version).await }
        };
        let mut pieces = resumed(self.url_of(path), first, again);
        let unwritable = |error| local_error(format!("cannot write {}", to.display()), error);
        let opened = tokio::fs::OpenOptions::new().write(true).open(to).await;
        let mut file = opened.map_err(unwritable)?;
        let start = SeekFrom::Start(range.start);
        file.seek(start).await.map_err(unwritable)?;
        while let Some(piece) = pieces.try_next().await? {
            file.write_all(&piece).await.map_err(unwritable)?;
        }
        file.flush().await.map_err(unwritable)
    }
}
