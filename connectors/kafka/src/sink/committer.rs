//! The second phase: commits the transactions that a snapshot names, whoever wrote them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use weir_dataflow::{Committer, Error, Leftovers, Result};
use weir_proto::v1::CommitStatus;

use super::committable::{Fate, Transaction, decode};
use super::ids;
use super::leftovers::Cleaner;
use super::transactions::Transactions;
use crate::coordinator::{Coordinators, Description};

/// Advice for a transaction that cannot be committed.
const REWRITE_OR_IGNORE: &str = "Restore from an earlier checkpoint or savepoint to write the \
    records again, which repeats any output committed since then, or set \
    'sink.lost-transactions' = 'ignore' to continue without them";
/// The same for a snapshot of release 0.1.0.
const WITHOUT_RECORD: &str = "The snapshot is from a release that did not record commits. If the \
    'weir job stop' or 'weir job savepoint' that created it succeeded, the transaction was committed: \
    start with 'sink.lost-transactions' = 'ignore', which then loses nothing. Otherwise, restore \
    from an earlier checkpoint or savepoint to write the records again";

/// See [`Committer`].
pub struct KafkaCommitter {
    pub transactions: Arc<Transactions>,
    pub coordinators: Coordinators,
    pub cleaner: Cleaner,
    /// 'sink.lost-transactions'
    pub ignores_losses: bool,
    /// The ID stems in the restored snapshot.
    pub predecessors: Mutex<BTreeSet<String>>,
    /// Held while committing. A repeated commit must not overlap with the reuse of its ID.
    pub committing: Mutex<()>,
}

impl KafkaCommitter {
    fn commit_all(&self, transactions: &[Transaction], advice: &str) -> Result<()> {
        let _committing = self.committing.lock();
        for transaction in transactions {
            if self.transactions.commit(transaction) {
                continue;
            }
            let id = &transaction.id;
            let is_open = |latest: &Description| transaction.fate(latest) == Fate::Open;
            let latest = self.coordinators.commit_if(id, is_open)?;
            let loss = match latest.map(|latest| transaction.fate(&latest)) {
                Some(Fate::Committed) => continue,
                Some(Fate::Aborted) => {
                    "it timed out ('properties.transaction.timeout.ms') or was aborted by another \
                     producer, and its records are lost"
                }
                Some(Fate::Open | Fate::Unknown) => {
                    "another producer has taken over its transactional ID, and its records are \
                     lost unless it was committed earlier"
                }
                None => {
                    "its transactional ID expired ('transactional.id.expiration.ms'), and its \
                     records are lost unless it was committed earlier"
                }
            };
            let reason = format!("failed to commit transaction '{id}': {loss}");
            if !self.ignores_losses {
                return Err(Error::Config(format!("kafka: {reason}. {advice}")));
            }
            tracing::error!(
                reason,
                "ignoring a lost transaction because 'sink.lost-transactions' is 'ignore'"
            );
        }
        Ok(())
    }
}

impl Committer for KafkaCommitter {
    fn commit(&self, committables: &[Bytes]) -> Result<()> {
        self.commit_all(&decode(committables)?.transactions, REWRITE_OR_IGNORE)
    }

    fn restore(&self, committables: &[Bytes], status: CommitStatus) -> Result<()> {
        let restored = decode(committables)?;
        let transactions = &restored.transactions;
        let stems = transactions.iter().filter_map(|it| ids::parse(&it.id));
        let stems = stems.map(|id| id.stem.to_owned()).chain(restored.stems);
        self.predecessors.lock().extend(stems);
        match status {
            // The brokers may have forgotten the transactions since.
            CommitStatus::Confirmed => Ok(()),
            CommitStatus::Unconfirmed => self.commit_all(transactions, REWRITE_OR_IGNORE),
            CommitStatus::Unspecified => self.commit_all(transactions, WITHOUT_RECORD),
        }
    }

    fn abort_leftovers(&self, of: Leftovers) -> Result<()> {
        let predecessors = self.predecessors.lock().clone();
        self.cleaner.abort(of, &predecessors)
    }
}
