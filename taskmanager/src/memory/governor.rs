//! Keeps the resident memory of the process below `taskmanager.memory_bytes` plus a fixed allowance.
//!
//! The pools count only what they hold. Batches that are being processed, copies during an eviction, connectors' buffers and the
//! allocator's free lists depend on the job and on the number of threads, so they are measured: when they exceed the allowance, the
//! allocator returns freed memory sooner, and the two state pools shrink.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use weir_common::memory::MemoryBudget;
use weir_common::platform::process_memory::status_bytes;
use weir_jvm::Jvm;

use super::Pools;

const MIB: u64 = 1 << 20;
/// What the process may use beyond its budget.
const ALLOWANCE_BYTES: u64 = 192 * MIB;
/// The state pools keep this fraction of their size, whatever else uses memory.
const MIN_FRACTION: u64 = 4;
/// Memory that a pool has freed can stay resident for this long.
const FREED_LATENCY: Duration = Duration::from_millis(400);
/// The pools regain this fraction of the budget per second. It is small, because overhead peaks with each eviction and checkpoint.
const RECOVERY_FRACTION: f64 = 1.0 / 64.0;
/// Within this distance of the target, the process is under pressure.
const NEAR_BYTES: u64 = 128 * MIB;
/// From this distance on, the memory is observed less often. On a slow stream, that is the most frequent timer of the process.
const FAR_BYTES: u64 = 768 * MIB;
/// Each operator evicts on its own, and copies its changes when it does. The margin of the target covers this many operators.
const COVERED_OPERATORS: u64 = 8;
/// By how much each further operator lowers the target, up to a quarter of the budget in all.
const EVICTION_BYTES: u64 = 4 * MIB;

static ALLOCATOR: OnceLock<Allocator> = OnceLock::new();

/// The controls of the process's allocator.
pub struct Allocator {
    /// Sets how long freed memory may stay resident.
    pub set_purge_delay: fn(Duration),
    /// Makes the free pages of the calling thread available to other threads.
    pub collect: fn(),
}

/// Makes the task manager of this process limit the process's resident memory.
pub fn limit_resident_memory(allocator: Allocator) {
    ALLOCATOR.get_or_init(|| allocator);
}

/// Without this, each thread keeps the memory of its own peak.
pub fn release_thread_memory() {
    if let Some(allocator) = ALLOCATOR.get() {
        (allocator.collect)();
    }
}

/// Runs until it is cancelled.
pub async fn run(pools: Arc<Pools>) {
    let Some(allocator) = ALLOCATOR.get() else {
        return;
    };
    let mut governor = Governor::new(pools.budget_bytes);
    let (started, mut applied) = (Instant::now(), None);
    loop {
        // The heap of a JVM in this process is not part of the budget.
        let resident = status_bytes("self", "VmRSS:").filter(|_| Jvm::current().is_none());
        let usage = Usage {
            resident: resident.unwrap_or(0),
            working_sets: pools.working_sets.used_bytes() as u64,
            rocksdb: pools.state.used_bytes(),
            operators: pools.working_sets.member_count() as u64,
        };
        governor.ceiling = pools
            .account
            .as_ref()
            .and_then(|account| account.own_ceiling());
        let limits = governor.observe(started.elapsed(), usage);
        if applied.replace(limits) != Some(limits) {
            let working_sets = usize::try_from(limits.working_sets).unwrap_or(usize::MAX);
            pools.working_sets.set_limit(working_sets);
            pools.state.set_limit(limits.rocksdb);
            (allocator.set_purge_delay)(limits.purge_delay);
        }
        tokio::time::sleep(limits.interval).await;
    }
}

/// Sizes are in bytes.
#[derive(Debug, Clone, Copy)]
struct Usage {
    resident: u64,
    working_sets: u64,
    rocksdb: u64,
    /// The members of the working-set pool.
    operators: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Limits {
    working_sets: u64,
    rocksdb: u64,
    /// Returning memory to the kernel costs page faults when it is needed again.
    purge_delay: Duration,
    /// Until the next observation.
    interval: Duration,
}

struct Governor {
    budget: MemoryBudget,
    /// The resident memory to aim for. The rest of the allowance is for what grows before an eviction takes effect.
    target: u64,
    /// Lowers the target while workers need the memory.
    ceiling: Option<u64>,
    max_eviction_bytes: u64,
    recovery_per_second: f64,
    /// The recent peak of resident memory outside the state pools.
    overhead: u64,
    /// The usage of the state pools during the last [`FREED_LATENCY`], oldest first.
    history: VecDeque<(Duration, u64)>,
}

impl Governor {
    fn new(memory_bytes: u64) -> Self {
        let margin = 48 * MIB + memory_bytes / 16;
        Self {
            budget: MemoryBudget::of(memory_bytes),
            target: memory_bytes.saturating_add(ALLOWANCE_BYTES) - margin,
            ceiling: None,
            max_eviction_bytes: memory_bytes / 4,
            recovery_per_second: memory_bytes as f64 * RECOVERY_FRACTION,
            overhead: 0,
            history: VecDeque::new(),
        }
    }

    fn observe(&mut self, now: Duration, usage: Usage) -> Limits {
        self.measure_overhead(now, usage);
        let evictions = usage.operators.saturating_sub(COVERED_OPERATORS) * EVICTION_BYTES;
        let target = self.target - evictions.min(self.max_eviction_bytes);
        let target = self.ceiling.map_or(target, |ceiling| target.min(ceiling));
        // In whole mebibytes, so that the limits do not change with every observation.
        let room = target.saturating_sub(self.overhead) / MIB * MIB;
        let within = |bytes: u64, most: u64| bytes.clamp(most / MIN_FRACTION, most);
        let rocksdb = within(room / 2, self.budget.rocksdb_bytes);
        let left = room.saturating_sub(usage.rocksdb.next_multiple_of(MIB).min(rocksdb));
        let (purge_ms, interval_ms) = match target.checked_sub(usage.resident) {
            None => (10, 20),
            Some(..NEAR_BYTES) => (100, 20),
            Some(NEAR_BYTES..FAR_BYTES) => (1000, 100),
            Some(_) => (1000, 400),
        };
        Limits {
            working_sets: within(left, self.budget.working_set_bytes),
            rocksdb,
            purge_delay: Duration::from_millis(purge_ms),
            interval: Duration::from_millis(interval_ms),
        }
    }

    fn measure_overhead(&mut self, now: Duration, usage: Usage) {
        let elapsed = self.history.back().map_or(now, |(at, _)| now - *at);
        self.history.retain(|(at, _)| now - *at < FREED_LATENCY);
        self.history
            .push_back((now, usage.working_sets + usage.rocksdb));
        let pools = self.history.iter().map(|(_, bytes)| *bytes).max();
        let recovered = (self.recovery_per_second * elapsed.as_secs_f64()) as u64;
        let current = usage.resident.saturating_sub(pools.unwrap_or(0));
        self.overhead = current.max(self.overhead.saturating_sub(recovered));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limits of the working sets and of RocksDB. Sizes are in MiB.
    fn observe(governor: &mut Governor, ms: u64, sizes: [u64; 3]) -> [u64; 2] {
        let [resident, working_sets, rocksdb] = sizes.map(|size| size * MIB);
        let usage = Usage {
            resident,
            working_sets,
            rocksdb,
            operators: 1,
        };
        let limits = governor.observe(Duration::from_millis(ms), usage);
        [limits.working_sets / MIB, limits.rocksdb / MIB]
    }

    #[test]
    fn the_pools_shrink_by_the_excess_and_recover_slowly() {
        let governor = &mut Governor::new(640 * MIB);
        assert_eq!(observe(governor, 0, [700, 260, 260]), [260, 260]);
        assert_eq!(observe(governor, 20, [820, 260, 260]), [222, 222]);
        assert_eq!(observe(governor, 1020, [600, 230, 230]), [227, 227]);
        assert_eq!(observe(governor, 60_000, [600, 230, 230]), [260, 260]);
    }

    #[test]
    fn many_operators_leave_room_for_their_evictions() {
        for (operators, rocksdb) in [(8, 222), (32, 174), (1000, 142)] {
            let usage = Usage {
                resident: 820 * MIB,
                working_sets: 260 * MIB,
                rocksdb: 260 * MIB,
                operators,
            };
            let limits = Governor::new(640 * MIB).observe(Duration::ZERO, usage);
            assert_eq!(limits.rocksdb / MIB, rocksdb, "{operators}");
        }
    }

    #[test]
    fn working_sets_use_what_rocksdb_leaves() {
        let governor = &mut Governor::new(640 * MIB);
        assert_eq!(observe(governor, 0, [600, 100, 20]), [244, 132]);
        assert_eq!(observe(governor, 20, [700, 100, 120]), [144, 132]);
    }

    #[test]
    fn memory_that_an_eviction_has_just_freed_is_not_overhead() {
        let governor = &mut Governor::new(640 * MIB);
        assert_eq!(observe(governor, 0, [740, 260, 260]), [260, 260]);
        assert_eq!(observe(governor, 100, [740, 60, 260]), [260, 260]);
    }

    #[test]
    fn the_pools_keep_a_quarter_of_any_budget() {
        let governor = &mut Governor::new(640 * MIB);
        assert_eq!(observe(governor, 0, [5000, 260, 260]), [65, 65]);
        assert_eq!(observe(&mut Governor::new(1), 0, [5000, 0, 0]), [0, 0]);
        let [working_sets, _] = observe(&mut Governor::new(u64::MAX), 0, [5000, 0, 0]);
        assert_eq!(
            working_sets,
            MemoryBudget::of(u64::MAX).working_set_bytes / MIB
        );
    }
}
