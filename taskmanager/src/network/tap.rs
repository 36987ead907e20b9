//! Copies rows out of running operator chains while someone asks for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arrow::error::ArrowError;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use weir_dataflow::Batch;
use weir_proto::v1;

use crate::user_code::function::protocol::encode;

/// Bounds the work and the memory that samples cost one subtask.
const CONCURRENT_SAMPLES: usize = 32;

/// Where the samples of one subtask attach.
#[derive(Default)]
pub struct Tap {
    is_open: AtomicBool,
    samples: Mutex<Vec<Arc<Sample>>>,
}

impl Tap {
    /// `following_operators` have yet to see the batch.
    #[inline]
    pub fn offer(&self, following_operators: usize, batch: &Batch) {
        if self.is_open.load(Ordering::Relaxed) {
            self.copy(following_operators, batch);
        }
    }

    #[cold]
    fn copy(&self, following_operators: usize, batch: &Batch) {
        for sample in self.samples.lock().iter() {
            if sample.wanted.following_operators as usize == following_operators {
                sample.add(batch);
            }
        }
    }
}

struct Sample {
    wanted: v1::RowTap,
    collected: Mutex<Collected>,
    complete: CancellationToken,
}

#[derive(Default)]
struct Collected {
    response: v1::ProbeResponse,
    rows: usize,
    bytes: usize,
    /// It fails the sample, never the job.
    error: Option<ArrowError>,
}

impl Sample {
    fn add(&self, batch: &Batch) {
        let mut collected = self.collected.lock();
        if self.complete.is_cancelled() {
            return;
        }
        collected.error = collected.add(batch, self.wanted).err();
        let is_full =
            collected.response.truncated || collected.rows >= self.wanted.max_rows as usize;
        if is_full || collected.error.is_some() {
            self.complete.cancel();
        }
    }
}

impl Collected {
    /// Encodes at once, because a slice would keep its whole batch in memory.
    fn add(&mut self, batch: &Batch, wanted: v1::RowTap) -> Result<(), ArrowError> {
        let mut count = batch.num_rows().min(wanted.max_rows as usize - self.rows);
        while count > 0 {
            let rows = batch.slice(0, count);
            let ipc_stream = encode(rows.data())?;
            if self.bytes + ipc_stream.len() <= wanted.max_bytes as usize {
                self.rows += count;
                self.bytes += ipc_stream.len();
                let row_kinds = rows.kinds_to_bytes();
                self.response.rows.push(v1::TappedRows {
                    ipc_stream,
                    row_kinds,
                });
                break;
            }
            self.response.truncated = true;
            count /= 2;
        }
        Ok(())
    }
}

/// One sample of several subtasks. Dropping it detaches it.
pub struct Sampling {
    taps: Vec<Arc<Tap>>,
    sample: Arc<Sample>,
}

impl Sampling {
    pub fn start(taps: Vec<Arc<Tap>>, wanted: v1::RowTap) -> Result<Self, Status> {
        let sample = Arc::new(Sample {
            wanted,
            collected: Mutex::default(),
            complete: CancellationToken::new(),
        });
        let sampling = Self { taps, sample };
        for tap in &sampling.taps {
            let mut samples = tap.samples.lock();
            if samples.len() == CONCURRENT_SAMPLES {
                return Err(Status::resource_exhausted(
                    "too many samples of this vertex are in progress",
                ));
            }
            samples.push(Arc::clone(&sampling.sample));
            tap.is_open.store(true, Ordering::Relaxed);
        }
        Ok(sampling)
    }

    /// Waits until the sample has reached one of its limits.
    pub async fn finish(self) -> Result<v1::ProbeResponse, Status> {
        let duration = Duration::from_millis(self.sample.wanted.duration_ms);
        let _ = tokio::time::timeout(duration, self.sample.complete.cancelled()).await;
        let collected = std::mem::take(&mut *self.sample.collected.lock());
        match collected.error {
            Some(error) => Err(Status::internal(format!("cannot encode the rows: {error}"))),
            None => Ok(collected.response),
        }
    }
}

impl Drop for Sampling {
    fn drop(&mut self) {
        for tap in &self.taps {
            let mut samples = tap.samples.lock();
            samples.retain(|sample| !Arc::ptr_eq(sample, &self.sample));
            tap.is_open.store(!samples.is_empty(), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, RecordBatch, StringArray};

    use super::*;
    use crate::user_code::function::protocol::decode;

    const WANTED: v1::RowTap = v1::RowTap {
        attempt: 1,
        vertex: 0,
        following_operators: 1,
        max_rows: 5,
        max_bytes: 25_000,
        duration_ms: 0,
    };

    fn batch(rows: usize, width: usize) -> Batch {
        let column: ArrayRef = Arc::new(StringArray::from(vec!["x".repeat(width); rows]));
        Batch::inserts(RecordBatch::try_from_iter([("text", column)]).unwrap())
    }

    fn sizes(response: &v1::ProbeResponse) -> Vec<usize> {
        let batches = response.rows.iter();
        batches
            .map(|rows| decode(&rows.ipc_stream).unwrap().num_rows())
            .collect()
    }

    #[tokio::test]
    async fn subtasks_share_the_row_limit_and_their_taps_close() {
        let taps: Vec<Arc<Tap>> = vec![Arc::default(), Arc::default()];
        let sampling = Sampling::start(taps.clone(), WANTED).unwrap();
        taps[0].offer(0, &batch(1, 1));
        for index in [0, 1, 0] {
            taps[index].offer(1, &batch(3, 1));
        }
        let response = sampling.finish().await.unwrap();
        assert_eq!((sizes(&response), response.truncated), (vec![3, 2], false));
        assert!(taps.iter().all(|tap| !tap.is_open.load(Ordering::Relaxed)));
    }

    #[tokio::test]
    async fn large_rows_truncate_the_sample() {
        for (width, expected) in [(10_000, vec![2]), (30_000, vec![])] {
            let tap = Arc::new(Tap::default());
            let sampling = Sampling::start(vec![Arc::clone(&tap)], WANTED).unwrap();
            tap.offer(1, &batch(100, width));
            tap.offer(1, &batch(1, 1));
            let response = sampling.finish().await.unwrap();
            assert_eq!((sizes(&response), response.truncated), (expected, true));
        }
    }
}
