//! Decides when a producer, and with it a transactional ID, may be used again. Pure.

use std::collections::VecDeque;

/// Prepared transactions that keep their producer. Each producer has threads and connections, and
/// while checkpoints fail, every barrier prepares another transaction.
const MAX_PREPARED: usize = 4;

/// The producers of a subtask that are not writing. Transactions are numbered as they are prepared.
pub struct Pool<P> {
    free: Vec<P>,
    prepared: VecDeque<(u64, P)>,
    /// Committed, each with the number of the next transaction at that time. Snapshots from that
    /// transaction on do not name the producer.
    resting: Vec<(u64, P)>,
    next: u64,
}

impl<P> Default for Pool<P> {
    fn default() -> Self {
        Self {
            free: Vec::new(),
            prepared: VecDeque::new(),
            resting: Vec::new(),
            next: 0,
        }
    }
}

impl<P> Pool<P> {
    /// Adds a producer that has had no transaction.
    pub fn add(&mut self, producer: P) {
        self.free.push(producer);
    }

    /// A producer that may begin a transaction.
    pub fn take(&mut self) -> Option<P> {
        self.free.pop()
    }

    /// Keeps a producer until its transaction is committed. Returns the oldest if there are too many.
    pub fn prepared(&mut self, producer: P) -> Option<P> {
        self.prepared.push_back((self.next, producer));
        self.next += 1;
        let is_full = self.prepared.len() > MAX_PREPARED;
        is_full.then(|| self.prepared.pop_front())?.map(|it| it.1)
    }

    /// Takes out the producer of a prepared transaction, with the transaction's number.
    pub fn take_prepared(&mut self, is_it: impl Fn(&P) -> bool) -> Option<(u64, P)> {
        let index = self.prepared.iter().position(|it| is_it(&it.1))?;
        self.prepared.remove(index)
    }

    /// Transaction `number` was committed, so the checkpoint that prepared it, or a later one, is complete.
    pub fn committed(&mut self, number: u64, producer: P) {
        let rested = self.resting.extract_if(.., |it| it.0 <= number);
        self.free.extend(rested.map(|it| it.1));
        self.resting.push((self.next, producer));
    }

    pub fn iter(&self) -> impl Iterator<Item = &P> {
        let waiting = self.prepared.iter().chain(&self.resting);
        self.free.iter().chain(waiting.map(|it| &it.1))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Runs checkpoints, of which `completes` selects the one to complete after each barrier.
    /// Returns the number of IDs and the largest number of live producers.
    fn run(completes: impl Fn(usize) -> Option<usize>) -> (usize, usize) {
        let mut pool = Pool::default();
        let (mut ids, mut most) = (0, 0);
        let mut pending: VecDeque<(usize, usize)> = VecDeque::new();
        let mut snapshots: Vec<BTreeSet<usize>> = Vec::new();
        let mut latest = 0;
        for barrier in 0..200 {
            let id = pool.take().unwrap_or_else(|| {
                ids += 1;
                ids
            });
            let mut restorable = snapshots.iter().skip(latest).flatten();
            assert!(!restorable.any(|it| *it == id), "{id} at {barrier}");
            pool.prepared(id);
            most = most.max(pool.iter().count());
            pending.push_back((barrier, id));
            snapshots.push(pending.iter().map(|it| it.1).collect());
            let Some(complete) = completes(barrier) else {
                continue;
            };
            latest = complete;
            while let Some((_, id)) = pending.front().copied().filter(|it| it.0 <= complete) {
                pending.pop_front();
                if let Some((number, id)) = pool.take_prepared(|it| *it == id) {
                    pool.committed(number, id);
                }
            }
        }
        (ids, most)
    }

    #[test]
    fn no_id_is_reused_while_the_latest_checkpoint_names_it() {
        assert_eq!(run(Some), (2, 2));
        assert_eq!(run(|barrier| barrier.checked_sub(1)), (4, 4));
        assert_eq!(run(|barrier| (barrier % 3 == 2).then_some(barrier)), (6, 6));
    }

    #[test]
    fn failing_checkpoints_do_not_accumulate_producers() {
        let (_, producers) = run(|barrier| (barrier % 50 == 49).then_some(barrier));
        assert!(producers <= 2 * MAX_PREPARED, "{producers}");
    }
}
