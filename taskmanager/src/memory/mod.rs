//! The process's memory budget, its pools, and the memory that is granted to worker processes.

pub mod account;
pub mod budget;
pub mod exchange;
pub mod governor;
pub mod guard;
pub mod report;

use std::sync::Arc;

use weir_common::config::Config;
use weir_common::memory::MemoryBudget;
use weir_dataflow::{MemoryPool, Result};
use weir_state::StateMemory;

use account::Account;
use exchange::ExchangeMemory;

/// The memory that all jobs in the process share.
pub struct Pools {
    pub budget_bytes: u64,
    /// RocksDB's cache and the queued writes.
    pub state: Arc<StateMemory>,
    /// The operators' cached state.
    pub working_sets: Arc<MemoryPool>,
    /// The batches in channels.
    pub exchange: Arc<ExchangeMemory>,
    /// `None` without a memory limit.
    pub account: Option<Arc<Account>>,
}

impl Pools {
    /// `workers` is the configuration of a process that starts workers.
    pub fn new(budget_bytes: u64, slots: usize, workers: Option<&Config>) -> Result<Self> {
        let budget = MemoryBudget::of(budget_bytes);
        let mut state = StateMemory::new(budget.rocksdb_bytes, budget.writes_bytes)?;
        state.on_idle = governor::release_thread_memory;
        let working_set_bytes = usize::try_from(budget.working_set_bytes).unwrap_or(usize::MAX);
        let limit = workers.and_then(budget::own_limit);
        Ok(Self {
            budget_bytes,
            state: Arc::new(state),
            working_sets: MemoryPool::new(working_set_bytes),
            exchange: ExchangeMemory::new(budget.exchange_bytes),
            account: limit.map(|limit| Account::new(limit, budget_bytes, slots)),
        })
    }
}
