//! Reads request bodies within limits on size, time and total memory.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http_body::Body as _;
use http_body_util::BodyExt;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::{Refusal, RefusalKind};

/// What all buffered bodies may hold together, beyond [`FREE_BYTES`] each.
const BUDGET_BYTES: usize = 256 << 20;
/// Large requests cannot crowd out those of this size.
const FREE_BYTES: usize = 64 << 10;
/// A body gets the read timeout, plus a second for each so many bytes.
const MIN_BYTES_PER_SECOND: usize = 64 << 10;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);

/// The hash in hexadecimal, computed outside the threads that serve requests.
pub async fn sha256(content: Bytes) -> String {
    let hash = tokio::task::spawn_blocking(move || hex::encode(Sha256::digest(content)));
    hash.await.unwrap_or_default()
}

/// The memory for buffered bodies.
pub struct Budget(Arc<Semaphore>);

impl Default for Budget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(BUDGET_BYTES)))
    }
}

/// Since when a connection has been waiting for its client. Empty while the server is at work.
#[derive(Clone, Default)]
pub struct Waiting(Arc<Mutex<Option<Instant>>>);

impl Waiting {
    pub fn begin(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub fn end(&self) {
        *self.0.lock() = None;
    }

    pub fn has_lasted(&self, time: Duration) -> bool {
        self.0.lock().is_some_and(|since| since.elapsed() >= time)
    }
}

/// A request's body. When dropped, it discards what is unread.
pub struct Reader {
    body: Body,
    limit: usize,
    timeout: Duration,
    waiting: Waiting,
    started: Instant,
    received: usize,
    is_finished: bool,
    /// The share of the [`Budget`], which is held until the request has been handled.
    reserved: Option<OwnedSemaphorePermit>,
}

impl Reader {
    pub fn new(body: Body, limit: usize, timeout: Duration, waiting: Waiting) -> Self {
        Self {
            is_finished: body.is_end_stream(),
            body,
            limit,
            timeout,
            waiting,
            started: Instant::now(),
            received: 0,
            reserved: None,
        }
    }

    pub fn is_finished(&self) -> bool {
        self.is_finished
    }

    /// The next part, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Refusal> {
        while !self.is_finished {
            self.check_size(self.body.size_hint().lower())?;
            let earned = Duration::from_secs((self.received / MIN_BYTES_PER_SECOND) as u64);
            let deadline = (self.started + earned).min(Instant::now()) + self.timeout;
            self.waiting.begin();
            let frame = tokio::time::timeout_at(deadline, self.body.frame()).await;
            self.waiting.end();
            let Some(frame) = frame.map_err(|_| self.too_slow())? else {
                self.is_finished = true;
                break;
            };
            let frame = frame.map_err(|error| {
                Refusal::malformed(format!("cannot read the request body: {error}"))
            })?;
            if let Ok(data) = frame.into_data() {
                self.received += data.len();
                self.check_size(0)?;
                return Ok(Some(data));
            }
        }
        Ok(None)
    }

    /// The whole body. Memory is reserved as bytes arrive, so announcing a large body blocks nobody.
    pub async fn collect(&mut self, budget: &Budget) -> Result<Bytes, Refusal> {
        let mut content = Vec::new();
        while let Some(chunk) = self.next().await? {
            self.reserve(budget)?;
            content.extend_from_slice(&chunk);
        }
        Ok(content.into())
    }

    fn reserve(&mut self, budget: &Budget) -> Result<(), Refusal> {
        let held = self.reserved.as_ref().map_or(0, |it| it.num_permits());
        let missing = self.received.saturating_sub(FREE_BYTES + held);
        let missing = u32::try_from(missing).unwrap_or(u32::MAX);
        let more = Arc::clone(&budget.0).try_acquire_many_owned(missing);
        let more = more.map_err(|_| {
            let message = "the server is receiving too many large requests; try again later";
            Refusal::new(RefusalKind::Overloaded, message)
        })?;
        match &mut self.reserved {
            Some(reserved) => reserved.merge(more),
            None => self.reserved = Some(more),
        }
        Ok(())
    }

    fn check_size(&self, announced: u64) -> Result<(), Refusal> {
        if announced.saturating_add(self.received as u64) <= self.limit as u64 {
            return Ok(());
        }
        let limit = match self.limit >> 20 {
            0 => format!("{} KiB", self.limit >> 10),
            mebibytes => format!("{mebibytes} MiB"),
        };
        let message = format!("the request body is larger than the limit of {limit}");
        Err(Refusal::new(RefusalKind::TooLarge, message))
    }

    fn too_slow(&self) -> Refusal {
        let message = format!(
            "the request body arrived too slowly: it may pause for at most {:?} \
             (gateway.read_timeout_ms) and must average {} KiB/s",
            self.timeout,
            MIN_BYTES_PER_SECOND >> 10
        );
        Refusal::new(RefusalKind::TooSlow, message)
    }
}

impl Drop for Reader {
    /// Closing a socket with unread data resets it, and most clients would then not see the refusal.
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return;
        };
        if !self.is_finished {
            let mut body = std::mem::take(&mut self.body);
            runtime.spawn(tokio::time::timeout(DISCARD_TIMEOUT, async move {
                while let Some(Ok(_)) = body.frame().await {}
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(bytes: usize) -> Reader {
        Reader::new(
            vec![0; bytes].into(),
            1 << 20,
            Duration::from_secs(60),
            Waiting::default(),
        )
    }

    #[tokio::test]
    async fn large_bodies_share_a_budget_that_small_ones_do_not_need() {
        let budget = Budget(Arc::new(Semaphore::new(100)));
        let mut first = reader(FREE_BYTES + 100);
        first.collect(&budget).await.unwrap();
        let refusal = reader(FREE_BYTES + 1).collect(&budget).await.unwrap_err();
        assert_eq!(refusal.kind, RefusalKind::Overloaded);
        reader(FREE_BYTES).collect(&budget).await.unwrap();
        drop(first);
        reader(FREE_BYTES + 100).collect(&budget).await.unwrap();
    }
}
