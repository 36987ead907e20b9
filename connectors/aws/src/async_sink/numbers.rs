//! An ID for each record that a subtask writes, by which readers can recognize a repeated record.
//!
//! The ID combines a count, which is part of the snapshot, with a hash of the record. After a restart, rows that come in the same order get their
//! earlier IDs. Rows can also come in another order, and the hash then keeps an ID from naming two different records.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use weir_common::key_group::hash_key;
use weir_dataflow::{Committer, Error, OperatorInfo, Result};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Shared by the encoder, which takes numbers, and the sink, which saves and restores the count.
#[derive(Clone, Default)]
pub(crate) struct Numbers(Arc<Counter>);

#[derive(Default)]
struct Counter {
    job: String,
    /// Seeds the hash, because several sinks of a job may write to the same place.
    sink: u64,
    parallelism: u32,
    subtask: u32,
    next: AtomicU64,
}

impl Numbers {
    pub(crate) fn new(info: &OperatorInfo) -> Self {
        let (subtask, parallelism) = (info.subtask, info.parallelism);
        Self(Arc::new(Counter {
            job: info.job.to_string(),
            sink: hash_key(info.uid.as_bytes()),
            parallelism,
            subtask,
            next: AtomicU64::new(0),
        }))
    }

    /// The id of the next record: `JOB-HASH-PARALLELISM.SUBTASK-NUMBER`.
    pub(crate) fn next_id(&self, record: &[u8]) -> String {
        let Counter {
            job,
            sink,
            parallelism,
            subtask,
            next,
        } = self.0.as_ref();
        let hash = xxh3_64_with_seed(record, *sink);
        let number = next.fetch_add(1, Ordering::Relaxed);
        format!("{job}-{hash:016x}-{parallelism}.{subtask}-{number}")
    }

    /// For the snapshot. It travels as a committable: those are given back before the first row.
    pub(super) fn save(&self) -> Bytes {
        let Counter {
            parallelism,
            subtask,
            next,
            ..
        } = self.0.as_ref();
        let next = next.load(Ordering::Relaxed);
        Bytes::from(format!("{parallelism} {subtask} {next}"))
    }
}

fn parse(saved: &Bytes) -> Option<(u32, u32, u64)> {
    let mut parts = std::str::from_utf8(saved).ok()?.split(' ');
    let parallelism = parts.next()?.parse().ok()?;
    let subtask = parts.next()?.parse().ok()?;
    Some((parallelism, subtask, parts.next()?.parse().ok()?))
}

impl Committer for Numbers {
    /// After a restore: the count goes on. At another parallelism it goes on from the highest of all subtasks, so that no id comes twice.
    fn commit(&self, saved: &[Bytes]) -> Result<()> {
        for saved in saved {
            let (parallelism, subtask, next) = parse(saved).ok_or_else(|| {
                Error::Restore("the sink's record counter in the snapshot is corrupt".to_owned())
            })?;
            if parallelism != self.0.parallelism || subtask == self.0.subtask {
                self.0.next.fetch_max(next, Ordering::Relaxed);
            }
        }
        Ok(())
    }

    fn take_over(&self, saved: &[Bytes], _: &[Bytes]) -> Result<Vec<Bytes>> {
        self.commit(saved).map(|()| Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use weir_connectors_api::testing::info;

    use super::*;

    #[test]
    fn sinks_of_one_job_have_ids_of_their_own() {
        let job = info(0, 1);
        let first = |uid: &str| {
            Numbers::new(&OperatorInfo {
                uid: uid.into(),
                ..job.clone()
            })
            .next_id(b"row")
        };
        assert_eq!(first("sink"), first("sink"));
        assert_ne!(first("sink"), first("sink-2"));
    }

    #[test]
    fn an_id_names_one_record_whatever_the_order() {
        let ids = |records: [&[u8]; 3]| {
            let numbers = Numbers::new(&info(0, 1));
            records.map(|record| numbers.next_id(record))
        };
        let (first, replayed) = (ids([b"a", b"a", b"b"]), ids([b"a", b"b", b"a"]));
        assert_ne!(first[0], first[1]);
        assert_eq!(first[0], replayed[0]);
        assert!(replayed[1..].iter().all(|id| !first.contains(id)));
    }

    #[test]
    fn the_count_goes_on_after_a_restore_and_no_id_comes_twice_after_a_rescale() {
        let first = Numbers::new(&info(0, 2));
        let second = Numbers::new(&info(1, 2));
        for _ in 0..3 {
            first.next_id(b"row");
        }
        let id = second.next_id(b"row");
        let saved = [first.save(), second.save()];
        assert!(id.ends_with("-2.1-0"), "{id}");
        let restored = |subtask, parallelism| {
            let numbers = Numbers::new(&info(subtask, parallelism));
            numbers.commit(&saved).unwrap();
            numbers.next_id(b"row")
        };
        assert!(restored(0, 2).ends_with("-2.0-3"));
        assert!(restored(1, 2).ends_with("-2.1-1"));
        assert!(restored(1, 3).ends_with("-3.1-3"));
    }
}
