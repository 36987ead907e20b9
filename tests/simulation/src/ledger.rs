//! The oracle for output. It knows nothing of the job manager.
//!
//! Each barrier ends a transaction, which continues the one before it or the restored one. Output is exact if the committed transactions of a
//! table form one chain. The chain may branch only where the user has chosen other state.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, anyhow};

use crate::program::Table;

pub type TransactionId = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Status {
    Pending,
    Committed,
    Aborted,
}

struct Transaction {
    table: Table,
    writer: u64,
    parent: Option<TransactionId>,
    status: Status,
}

#[derive(Default)]
struct Chain {
    /// The state that the application was created from.
    origin: Option<TransactionId>,
    head: Option<TransactionId>,
    /// Transactions before this one belong to branches that the user has left, and may be committed late.
    branch_start: TransactionId,
}

/// The user's choice to start an application from certain state. It covers one branch of each table.
pub struct Choice {
    pub application: String,
    /// By pipeline. Other pipelines start empty.
    pub state: BTreeMap<u32, TransactionId>,
    /// Later editions have pipelines that the choice does not cover.
    pub edition: u32,
    pub used_by: BTreeSet<u32>,
    pub is_withdrawn: bool,
}

#[derive(Default)]
pub struct Ledger {
    pub choices: Vec<Choice>,
    /// Applications whose deletion was requested.
    pub deleted: BTreeSet<String>,
    /// Replaced state whose snapshot the user has then deleted.
    pub given_up: BTreeSet<TransactionId>,
    /// By application, the last commit before a start from other state, while the user could still return to it.
    pub replaced: BTreeMap<String, TransactionId>,
    transactions: Vec<Transaction>,
    chains: BTreeMap<Table, Chain>,
    writers: u64,
    violation: Option<String>,
}

impl Ledger {
    pub fn verdict(&self) -> Result<()> {
        self.violation
            .clone()
            .map_or(Ok(()), |violation| Err(anyhow!(violation)))
    }

    /// Turns a choice into the only state that a new application may start from.
    pub fn require(&mut self, choice: usize) {
        if let Some(choice) = self.choices.get_mut(choice) {
            choice.used_by.insert(0);
            let table = Table {
                application: choice.application.clone(),
                pipeline: 0,
            };
            self.chains.entry(table).or_default().origin = choice.state.get(&0).copied();
        }
    }

    /// Whether a restore of `id` would continue the output after `head`.
    pub fn continues(&self, id: TransactionId, head: TransactionId) -> bool {
        let mut usable = self
            .ancestry(id)
            .take_while(|id| self.transactions[*id].status != Status::Aborted);
        self.table_of(id) == self.table_of(head) && usable.any(|id| id == head)
    }

    pub fn new_writer(&mut self) -> u64 {
        self.writers += 1;
        self.writers
    }

    pub fn prepare(
        &mut self,
        table: Table,
        writer: u64,
        parent: Option<TransactionId>,
    ) -> TransactionId {
        self.transactions.push(Transaction {
            table,
            writer,
            parent,
            status: Status::Pending,
        });
        self.transactions.len() - 1
    }

    pub fn abort(&mut self, id: TransactionId) {
        let status = &mut self.transactions[id].status;
        if *status == Status::Pending {
            *status = Status::Aborted;
        }
    }

    /// Also commits the earlier transactions of the same writer. Idempotent.
    pub fn commit(&mut self, id: TransactionId) {
        let is_open = |other: &TransactionId| {
            let other = &self.transactions[*other];
            other.writer == self.transactions[id].writer && other.status != Status::Committed
        };
        for id in Vec::from_iter(self.ancestry(id).take_while(is_open))
            .into_iter()
            .rev()
        {
            let problem = self.append(id);
            let Transaction {
                table,
                parent,
                status,
                ..
            } = &mut self.transactions[id];
            *status = Status::Committed;
            let event = format!("transaction {id} after {parent:?} in {table}");
            tracing::info!("commit: {event}");
            self.violation = self
                .violation
                .take()
                .or(problem.map(|problem| format!("{problem}: {event}")));
        }
    }

    /// Returns the invariant that this commit violates.
    fn append(&mut self, id: TransactionId) -> Option<&'static str> {
        let Transaction {
            table,
            writer,
            parent,
            status,
        } = &self.transactions[id];
        if *status == Status::Aborted
            || parent.is_some_and(|parent| self.transactions[parent].status != Status::Committed)
        {
            return Some("output is skipped");
        }
        // A restore commits the pending transactions of the chosen state, even if its job never continues from it.
        let choices = self.choices.iter();
        let is_chosen = choices
            .filter_map(|choice| choice.state.get(&table.pipeline))
            .any(|chosen| {
                self.transactions[*chosen].writer == *writer
                    && self.ancestry(*chosen).any(|earlier| earlier == id)
            });
        let chain = self.chains.entry(table.clone()).or_default();
        let is_restored = chain.head > Some(id) && is_chosen;
        if id < chain.branch_start || is_restored {
            return None;
        }
        if chain
            .head
            .is_some_and(|head| self.transactions[head].writer > *writer)
            && chain.head < Some(id)
        {
            return Some("the application has two writers");
        }
        if *parent != chain.head.or(chain.origin) {
            let mut choices = self.choices.iter_mut().filter(|choice| {
                !choice.is_withdrawn
                    && table.pipeline <= choice.edition
                    && choice.application == table.application
                    && choice.state.get(&table.pipeline) == parent.as_ref()
            });
            if !choices.any(|choice| choice.used_by.insert(table.pipeline)) {
                return Some("output is repeated");
            }
            chain.branch_start = id;
        }
        chain.head = Some(id);
        None
    }

    /// The transaction and those that it continues, newest first.
    fn ancestry(&self, id: TransactionId) -> impl Iterator<Item = TransactionId> {
        std::iter::successors(Some(id), |id| self.transactions[*id].parent)
    }

    pub fn table_of(&self, id: TransactionId) -> &Table {
        &self.transactions[id].table
    }

    /// The last commit of the pipeline that every version has, for the applications that still need their state.
    pub fn heads(&self) -> BTreeMap<String, TransactionId> {
        let wanted = self
            .chains
            .iter()
            .filter(|(table, _)| table.pipeline == 0 && !self.deleted.contains(&table.application));
        wanted
            .filter_map(|(table, chain)| Some((table.application.clone(), chain.head?)))
            .collect()
    }

    pub fn next_id(&self) -> TransactionId {
        self.transactions.len()
    }
}
