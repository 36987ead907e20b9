//! Holds the rows of updating input on which an operator fails, because an error counts only for a row of the query's real result.
//!
//! The operator [holds](HeldRows::hold) such a row instead of emitting it, and its retraction [cancels](HeldRows::cancel) it. Whoever runs
//! the operator calls the functions of [`lifecycle`], which store the remaining rows and decide them when the inputs agree.

pub mod lifecycle;
mod rows;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use weir_proto::v1;
use xxhash_rust::xxh3::xxh3_128;

use self::rows::{Rows, UNNAMED};
use crate::memory::{MemoryLease, MemoryPool};
use crate::row_problems::Record;

/// A job without a dead-letter table shows only one error, so further rows are stored with fewer details.
const DETAILED_ROWS: usize = 1024;

/// The encoded columns by which a row's next change finds it.
#[derive(Clone, Copy)]
pub enum Identity<'a> {
    /// All columns. Equal rows are counted.
    Row(&'a [u8]),
    /// All columns identify a row that [waits for the match of a subquery](v1::Calc::provisional).
    ProvisionalRow(&'a [u8]),
    /// The columns of a key, which has at most one row.
    Key(&'a [u8]),
}

impl Identity<'_> {
    fn id(self) -> u128 {
        let (Self::Row(bytes) | Self::ProvisionalRow(bytes) | Self::Key(bytes)) = self;
        xxh3_128(bytes)
    }

    fn is_provisional(self) -> bool {
        matches!(self, Self::ProvisionalRow(_))
    }
}

/// These details are reported if a row stays.
pub struct Failure<'a> {
    /// The batch of the row.
    pub rows: &'a RecordBatch,
    pub row: usize,
    pub error: String,
    /// The row violates a constraint of a sink.
    pub is_rejected: bool,
}

/// All handles of one operator share this store.
#[derive(Default)]
pub(crate) struct Store {
    rows: Rows,
    pool: Option<Arc<MemoryPool>>,
    /// An operator joins the pool only while it holds rows.
    lease: Option<MemoryLease>,
}

impl Store {
    fn account(&mut self) {
        let bytes = self.rows.bytes();
        if bytes == 0 {
            self.lease = None;
        } else if let Some(pool) = &self.pool {
            self.lease.get_or_insert_with(|| pool.join()).record(bytes);
        }
    }

    pub(crate) fn demand(&self) -> v1::AuditDemand {
        if self.rows.is_sharing() {
            v1::AuditDemand::SharedRows
        } else if self.rows.own.is_empty() {
            v1::AuditDemand::None
        } else {
            v1::AuditDemand::OwnRows
        }
    }
}

/// The held rows of one operator in one subtask. Clones share them.
#[derive(Clone)]
pub struct HeldRows {
    holding: Option<v1::Holding>,
    diverts: bool,
    store: Arc<Mutex<Store>>,
}

impl HeldRows {
    /// `None` if the operator fails at once on every row.
    pub(crate) fn of(
        operator: &v1::Operator,
        store: impl FnOnce() -> Arc<Mutex<Store>>,
    ) -> Option<Self> {
        let has_provisional_rows = matches!(
            &operator.kind,
            Some(v1::operator::Kind::Calc(calc)) if calc.provisional.is_some()
        );
        let holding = operator.holding.as_ref();
        let has_table = operator.dead_letters() != v1::DeadLetters::Unspecified;
        (holding.is_some() || has_provisional_rows).then(|| Self {
            holding: holding.cloned(),
            diverts: has_table && holding.is_some_and(|holding| !holding.needs_every_row),
            store: store(),
        })
    }

    /// Whether rows other than [provisional](Identity::ProvisionalRow) ones may be held.
    pub fn takes_any_row(&self) -> bool {
        self.holding.is_some()
    }

    /// The columns that identify a row, if the input has no `-U` rows.
    pub fn upsert_key(&self) -> Option<&[u32]> {
        Some(
            self.holding
                .as_ref()?
                .upsert_key
                .as_ref()?
                .columns
                .as_slice(),
        )
    }

    /// Whether a row that stays becomes a dead letter, instead of failing the job.
    pub fn diverts(&self) -> bool {
        self.diverts
    }

    pub fn is_empty(&self) -> bool {
        self.memory_bytes() == 0
    }

    pub fn memory_bytes(&self) -> usize {
        self.store.lock().rows.bytes()
    }

    /// Holds `count` copies of a row. The previous row of a key must have been cancelled.
    pub fn hold(&self, identity: Identity<'_>, count: u64, failure: Failure<'_>) {
        let mut store = self.store.lock();
        let id = identity.id();
        let is_shared = store.rows.shared.contains(id);
        let bag = store.rows.local(identity.is_provisional());
        let is_detailed =
            self.diverts || is_shared || bag.len() < DETAILED_ROWS || bag.contains(id);
        let record = Record::Row(failure.rows, failure.row);
        let row = v1::HeldRow {
            id: Vec::new(),
            count,
            error: failure.error,
            record: is_detailed.then(|| record.whole()).flatten(),
            is_rejected: failure.is_rejected,
        };
        // The retraction of a row fails too, so it is recognized without an ID. The next change of a key need not fail.
        let needs_id = is_detailed || matches!(identity, Identity::Key(_));
        bag.add(if needs_id { id } else { UNNAMED }, row);
        store.account();
    }

    /// Cancels `count` copies of a row, and returns whether they were held.
    pub fn cancel(&self, identity: Identity<'_>, count: u64) -> bool {
        let mut store = self.store.lock();
        let is_provisional = identity.is_provisional();
        let mut missing = count - store.rows.cancel(identity.id(), count, is_provisional);
        if missing > 0 && !matches!(identity, Identity::Key(_)) {
            missing -= store.rows.cancel(UNNAMED, missing, is_provisional);
        }
        store.account();
        missing == 0
    }
}
