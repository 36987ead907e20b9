//! The memory that all operators of a task manager share for cached state.
//!
//! Budgets are max-min fair: an operator may use whatever the others leave, and when the pool is full, the largest users evict. Each of
//! `n` operators is therefore guaranteed one `n`-th of the pool.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Computing a budget visits all members, so it is repeated only after the pool's usage has changed by this fraction of its size.
const STEPS: usize = 256;

/// The working-set pool of a task manager.
#[derive(Debug)]
pub struct MemoryPool {
    limit: AtomicUsize,
    used: AtomicUsize,
    members: Mutex<Vec<Arc<AtomicUsize>>>,
}

impl MemoryPool {
    /// A pool of `limit` bytes.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            limit: AtomicUsize::new(limit),
            used: AtomicUsize::new(0),
            members: Mutex::default(),
        })
    }

    /// Adds an operator, until the lease is dropped.
    pub fn join(self: &Arc<Self>) -> MemoryLease {
        let own = Arc::new(AtomicUsize::new(0));
        self.members().push(Arc::clone(&own));
        let mut lease = MemoryLease {
            pool: Arc::clone(self),
            own,
            budget: 0,
            pool_used: 0,
            pool_limit: 0,
        };
        lease.compute();
        lease
    }

    /// The bytes that all members have recorded.
    pub fn used_bytes(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// The number of operators that have joined.
    pub fn member_count(&self) -> usize {
        self.members().len()
    }

    /// Resizes the pool. Members that no longer fit are [recalled](MemoryLease::is_recalled).
    pub fn set_limit(&self, limit: usize) {
        self.limit.store(limit, Ordering::Relaxed);
    }

    fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    fn members(&self) -> MutexGuard<'_, Vec<Arc<AtomicUsize>>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One operator's membership in a [`MemoryPool`].
#[derive(Debug)]
pub struct MemoryLease {
    pool: Arc<MemoryPool>,
    own: Arc<AtomicUsize>,
    budget: usize,
    /// The pool's usage and size when `budget` was computed.
    pool_used: usize,
    pool_limit: usize,
}

impl MemoryLease {
    /// Records how many bytes the operator uses now.
    pub fn record(&mut self, bytes: usize) {
        let before = self.own.swap(bytes, Ordering::Relaxed);
        if bytes != before {
            // The addition wraps, which subtracts if the operator has shrunk.
            let change = bytes.wrapping_sub(before);
            self.pool.used.fetch_add(change, Ordering::Relaxed);
        }
    }

    /// The bytes that the operator may use now. The caller evicts what it has beyond them.
    pub fn budget(&mut self) -> usize {
        let (used, limit) = (self.pool.used_bytes(), self.pool.limit());
        if limit != self.pool_limit || used.abs_diff(self.pool_used) > limit / STEPS {
            self.compute();
        }
        self.budget
    }

    /// Whether the budget has fallen below the operator's usage since the last call of [`Self::budget`].
    pub fn is_recalled(&mut self) -> bool {
        let (before, own) = (self.budget, self.own.load(Ordering::Relaxed));
        self.pool.used_bytes() > self.pool.limit() && self.budget() < before.min(own)
    }

    fn compute(&mut self) {
        (self.pool_used, self.pool_limit) = (self.pool.used_bytes(), self.pool.limit());
        let members = self.pool.members();
        let others = members.iter().filter(|it| !Arc::ptr_eq(it, &self.own));
        let others = others.map(|it| it.load(Ordering::Relaxed)).collect();
        drop(members);
        self.budget = fair_share(self.pool_limit, others);
    }
}

impl Drop for MemoryLease {
    fn drop(&mut self) {
        self.record(0);
        self.pool.members().retain(|it| !Arc::ptr_eq(it, &self.own));
    }
}

/// The largest budget that fits into `limit` if none of the `others` keeps more than that.
fn fair_share(limit: usize, mut others: Vec<usize>) -> usize {
    others.sort_unstable();
    let (mut left, mut claims) = (limit, others.len() + 1);
    for used in others {
        if used > left / claims {
            break;
        }
        left -= used;
        claims -= 1;
    }
    left / claims
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_is_the_largest_that_fits() {
        let sizes = [0, 1, 7, 24, 25, 26, 60, 100, 500];
        for a in sizes {
            for b in sizes {
                for c in sizes {
                    let fits = |own: &usize| own + a.min(*own) + b.min(*own) + c.min(*own) <= 100;
                    let expected = (0..=100).rfind(fits).unwrap();
                    assert_eq!(fair_share(100, vec![a, b, c]), expected, "{a} {b} {c}");
                }
            }
        }
    }

    #[test]
    fn borrowed_memory_is_recalled_from_the_largest_user() {
        let pool = MemoryPool::new(900);
        let (mut join, mut small) = (pool.join(), pool.join());
        small.record(50);
        assert_eq!(join.budget(), 850);
        join.record(850);
        assert!(!join.is_recalled());

        let mut new_job = pool.join();
        assert_eq!(new_job.budget(), 425);
        new_job.record(300);
        assert!(!small.is_recalled() && !new_job.is_recalled());
        assert!(join.is_recalled());
        assert_eq!(join.budget(), 550);
        assert!(!join.is_recalled(), "it is told once");

        join.record(100);
        drop(new_job);
        assert_eq!((join.budget(), pool.used_bytes()), (850, 150));
        pool.set_limit(120);
        assert!(join.is_recalled() && !small.is_recalled());
    }
}
