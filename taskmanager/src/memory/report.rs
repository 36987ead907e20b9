//! Who holds how much of the task manager's memory, for metrics and heartbeats.

use std::time::{Duration, Instant};

use metrics::gauge;
use weir_common::memory::MemoryBudget;
use weir_common::metric_names::{MEMORY_BYTES, MEMORY_LIMIT_BYTES};
use weir_common::platform::process_memory;
use weir_proto::v1;

use super::Pools;

/// Finding the child processes reads a file per thread, which is too much for every heartbeat.
const PROCESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct MemoryReporter {
    measured: Option<Instant>,
    process: v1::ProcessMemory,
}

impl MemoryReporter {
    /// Updates the metrics, and returns the usage for a heartbeat.
    pub fn report(&mut self, pools: &Pools, operator_bytes: u64) -> v1::ProcessMemory {
        if self
            .measured
            .is_none_or(|at| at.elapsed() >= PROCESS_INTERVAL)
        {
            self.measured = Some(Instant::now());
            self.process = v1::ProcessMemory {
                worker_resident_bytes: process_memory::children_resident_bytes(),
                ..process_memory::own()
            };
        }
        v1::ProcessMemory {
            pools: report(pools, operator_bytes),
            ..self.process
        }
    }
}

/// Updates the metrics of the memory pools, and returns their usage.
pub fn report(pools: &Pools, operator_bytes: u64) -> Vec<v1::MemoryPool> {
    let pool = |(holder, limit_bytes): (&'static str, u64)| {
        let used_bytes = match holder {
            "rocksdb" => pools.state.used_bytes(),
            "working_sets" => operator_bytes,
            "writes" => pools.state.queued_bytes(),
            "exchange" => pools.exchange.used_bytes(),
            _ => return None,
        };
        gauge!(MEMORY_LIMIT_BYTES, "holder" => holder).set(limit_bytes as f64);
        gauge!(MEMORY_BYTES, "holder" => holder).set(used_bytes as f64);
        Some(v1::MemoryPool {
            name: holder.to_owned(),
            used_bytes,
            limit_bytes,
        })
    };
    let budget = MemoryBudget::of(pools.budget_bytes);
    budget.holders().into_iter().filter_map(pool).collect()
}
