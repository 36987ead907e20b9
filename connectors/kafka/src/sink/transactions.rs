//! Runs one transaction per checkpoint on a small pool of long-lived producers.
//!
//! librdkafka keeps the producer ID and epoch across transactions, and a commit request names only
//! these two. Repeating the commit of an old snapshot could therefore commit a later transaction.
//! These rules prevent that:
//!
//! 1. **An ID has one producer.** It names the job, sink, attempt and subtask, and is initialized
//!    once. After any failure, the producer is dropped and its ID is retired.
//! 2. **An ID is reused only after its own producer has committed the previous transaction.** So if
//!    the coordinator shows a later transaction, all earlier ones were committed. One that timed out
//!    stays the latest of its ID, and is shown as aborted.
//! 3. **A snapshot stores the transaction's start time**, which tells the transactions of an ID
//!    apart. Anyone but the live producer commits only if the coordinator shows that start time
//!    ([`Transaction::fate`]). Aborting a leftover preserves it ([`Coordinators::abort`]).
//! 4. **An ID is reused only after a checkpoint that no longer names it has completed** ([`Pool`]).
//!    Checking the start time and committing are two requests, and this rule keeps a reuse from
//!    falling between them. An attempt, even a zombie, restores a checkpoint of earlier attempts,
//!    which complete no further checkpoints and so reuse no further IDs. The rule also protects
//!    task managers of release 0.1.0, which restore the latest checkpoint without the check.
//!
//! Snapshots with a commit marker are not committed again at all. Kafka has no conditional commit,
//! so one case remains: a second job restores an unconfirmed checkpoint of a job that is still
//! running, and stalls between its two requests until that job has completed another checkpoint.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use weir_dataflow::Result;

use super::committable::{Transaction, encode_sink};
use super::ids::Ids;
use super::pool::Pool;
use super::producer::{Producer, Shared};
use crate::coordinator::{Coordinators, State};
use crate::external;

/// Shared by the thread that writes and the threads that commit.
pub struct Transactions {
    pub shared: Arc<Shared>,
    pub ids: Ids,
    pub coordinators: Coordinators,
    pub pool: Mutex<Pool<Producer>>,
    pub next_id: AtomicU64,
}

impl Transactions {
    /// Connects a producer with a new ID.
    pub fn connect(&self) -> Result<Producer> {
        let number = self.next_id.fetch_add(1, Ordering::Relaxed);
        Producer::connect(&self.shared, Some(self.ids.id(number)))
    }

    /// Returns a producer that has begun a transaction.
    pub fn begin(&self) -> Result<Producer> {
        let producer = loop {
            let Some(pooled) = self.pool.lock().take() else {
                break self.connect()?;
            };
            // The brokers expire an ID that is idle for long, and would reject its records.
            if self.coordinators.describe(pooled.id())?.is_some() {
                break pooled;
            }
        };
        producer.begin()?;
        Ok(producer)
    }

    /// Takes the flushed producer out of `writing`, and returns the committables of a checkpoint.
    pub fn prepare(&self, writing: &mut Option<Producer>) -> Result<Vec<Bytes>> {
        let Some(id) = writing.as_ref().map(|it| it.id().to_owned()) else {
            return Ok(vec![encode_sink(&self.ids.stem())]);
        };
        let latest = self.coordinators.describe(&id)?;
        let Some(open) = latest.filter(|it| it.state == State::Open) else {
            return Err(external(format!(
                "transaction '{id}' was aborted before its checkpoint; if it timed out, increase \
                 'properties.transaction.timeout.ms'"
            )));
        };
        if let Some(mut producer) = writing.take() {
            producer.prepared_ms = Some(open.start_ms);
            // A transaction whose producer is dropped stays open, and is committed like a restored one.
            let surplus = self.pool.lock().prepared(producer);
            drop(surplus);
        }
        let transaction = Transaction {
            id,
            producer_id: open.producer_id,
            epoch: open.epoch,
            start_ms: Some(open.start_ms),
        };
        Ok(transaction.encode())
    }

    /// Commits a transaction through its producer. False if that is not in the pool, or has failed.
    pub fn commit(&self, transaction: &Transaction) -> bool {
        let is_it =
            |it: &Producer| it.id() == transaction.id && it.prepared_ms == transaction.start_ms;
        let Some((number, producer)) = self.pool.lock().take_prepared(is_it) else {
            return false;
        };
        if let Err(error) = producer.commit() {
            tracing::info!(transactional_id = transaction.id, %error, "retiring a Kafka producer");
            return false;
        }
        self.pool.lock().committed(number, producer);
        true
    }
}
