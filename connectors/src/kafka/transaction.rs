//! Under whose name a subtask writes: that of one transaction a checkpoint, of a producer that the brokers tell from others, or nobody's.
//!
//! A transactional id is never used for a second transaction: its producer would be the same, and a commit of the first one that is repeated after a
//! crash would commit the second.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{ApiKey, InitProducerIdRequest, InitProducerIdResponse, ProducerId};
use weir_dataflow::Result;

use super::cluster::Cluster;
use super::committer::{KafkaCommitter, TransactionalIds, committable};
use super::external;
use super::protocol::{Admin, Joined, Producer};
use super::record_batch::Writer;

/// How long brokers may have no number for a producer.
const NUMBER_TIMEOUT: Duration = Duration::from_secs(60);

/// What transactions need.
pub struct Transactions {
    pub admin: Admin,
    pub ids: TransactionalIds,
    pub timeout: Duration,
    pub committer: Arc<KafkaCommitter>,
}

/// See the file's head.
pub struct Identity {
    /// `None`: records are visible at once.
    transactions: Option<Transactions>,
    is_idempotent: bool,
    /// Number of the next transaction.
    sequence: u64,
    current: Option<(Writer, String)>,
    /// Something was written in the current transaction.
    is_used: bool,
}

impl Identity {
    pub fn new(transactions: Option<Transactions>, is_idempotent: bool) -> Self {
        Self {
            transactions,
            is_idempotent,
            sequence: 0,
            current: None,
            is_used: false,
        }
    }

    /// Who writes from now on. Asks the brokers if that is somebody new.
    pub fn writer(&mut self, cluster: &mut Cluster) -> Result<Writer> {
        if let Some((writer, _)) = &self.current {
            return Ok(*writer);
        }
        let (writer, id) = match &self.transactions {
            Some(transactions) => {
                let id = transactions.ids.id(self.sequence);
                self.sequence += 1;
                let producer = transactions.admin.begin(&id, transactions.timeout)?;
                let writer = Writer {
                    producer_id: producer.producer_id,
                    epoch: producer.epoch,
                    is_transactional: true,
                };
                (writer, id)
            }
            None if self.is_idempotent => (idempotent(cluster)?, String::new()),
            None => (Writer::NONE, String::new()),
        };
        self.is_used = false;
        self.current = Some((writer, id));
        Ok(writer)
    }

    /// As requests name it.
    pub fn transactional_id(&self) -> Option<&str> {
        let (writer, id) = self.current.as_ref()?;
        writer.is_transactional.then_some(id.as_str())
    }

    /// The brokers have forgotten the writer: there will be another one.
    ///
    /// # Errors
    /// If it had written in a transaction that is open: that is lost, and the job has to go back.
    pub fn forget(&mut self) -> Result<()> {
        let lost = self.current.take().filter(|_| self.is_used);
        match lost {
            Some((writer, id)) if writer.is_transactional => Err(external(format!(
                "the producer ID of transaction '{id}' expired before the transaction was \
                 committed"
            ))),
            _ => Ok(()),
        }
    }

    /// Says which partitions will be written to. False if the brokers have forgotten the writer.
    pub fn join(&mut self, partitions: &[(&str, i32)]) -> Result<bool> {
        let (Some(transactions), Some((writer, id))) = (&self.transactions, &self.current) else {
            return Ok(true);
        };
        if partitions.is_empty() {
            return Ok(true);
        }
        let producer = producer(*writer, id);
        let joined = transactions.admin.join(&producer, partitions);
        // If the answer was lost it may be open all the same, and has to be aborted.
        self.is_used |= !matches!(joined, Ok(Joined::Forgotten));
        Ok(joined? == Joined::Yes)
    }

    /// Everything up to a barrier is written: what its checkpoint has to hold. Another transaction follows.
    pub fn prepare(&mut self) -> Result<Vec<Bytes>> {
        let Some(transactions) = &self.transactions else {
            return Ok(Vec::new());
        };
        let Some((_, id)) = self.current.as_ref().filter(|_| self.is_used) else {
            return Ok(transactions.committer.nothing());
        };
        let prepared = committable(&transactions.admin, id)?;
        self.current = None;
        Ok(vec![prepared])
    }
}

/// An open transaction would hide what comes after it until it times out.
impl Drop for Identity {
    fn drop(&mut self) {
        let current = self.current.take().filter(|_| self.is_used);
        if let (Some(transactions), Some((writer, id))) = (&self.transactions, current)
            && let Err(error) = transactions.admin.abort(&producer(writer, &id))
        {
            tracing::debug!(%error, "failed to abort the open transaction; the next attempt will \
                abort it");
        }
    }
}

fn producer(writer: Writer, id: &str) -> Producer {
    Producer {
        transactional_id: id.to_owned(),
        producer_id: writer.producer_id,
        epoch: writer.epoch,
    }
}

/// A number by which brokers know a batch that comes again. Those that give this client none get it from nobody.
fn idempotent(cluster: &mut Cluster) -> Result<Writer> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(60_000)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let deadline = Instant::now() + NUMBER_TIMEOUT;
    let mut failures = 0;
    loop {
        let answer: InitProducerIdResponse =
            cluster.ask_any(ApiKey::InitProducerId, &request, 4)?;
        match ResponseError::try_from_code(answer.error_code) {
            None => {
                return Ok(Writer {
                    producer_id: answer.producer_id.0,
                    epoch: answer.producer_epoch,
                    is_transactional: false,
                });
            }
            // One that has just started has no numbers yet.
            Some(error) if error.is_retriable() => {
                if Instant::now() >= deadline {
                    return Err(external(format!(
                        "timed out waiting for a producer ID: {error}"
                    )));
                }
                failures += 1;
                cluster.pause(failures)?;
            }
            Some(error) => {
                tracing::warn!(
                    "kafka: idempotent writes are unavailable, so retries may duplicate records: \
                     {error}"
                );
                return Ok(Writer::NONE);
            }
        }
    }
}
