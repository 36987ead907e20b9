//! A number for each record that a subtask writes, by which readers can tell a repeated record. The count is part of the snapshot: after a
//! failure it goes on from where the snapshot was cut, so the record that is written again has the number that it had, as long as rows come in
//! the same order (they do where nothing is exchanged between the source and the sink).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use weir_common::key_group::hash_key;
use weir_dataflow::{Committer, Error, OperatorInfo, Result};

/// Shared by the encoder, which takes numbers, and the sink, which saves and restores the count.
#[derive(Clone, Default)]
pub(crate) struct Numbers(Arc<Counter>);

#[derive(Default)]
struct Counter {
    /// With the job, the sink and the subtask.
    prefix: String,
    parallelism: u32,
    subtask: u32,
    next: AtomicU64,
}

impl Numbers {
    pub(crate) fn new(info: &OperatorInfo) -> Self {
        let (subtask, parallelism) = (info.subtask, info.parallelism);
        // Several sinks of a job may write to the same place.
        let sink = hash_key(info.uid.as_bytes()) as u32;
        Self(Arc::new(Counter {
            prefix: format!("{}-{sink:08x}-{parallelism}.{subtask}-", info.job),
            parallelism,
            subtask,
            next: AtomicU64::new(0),
        }))
    }

    /// The id of the next record: `JOB-SINK-PARALLELISM.SUBTASK-NUMBER`.
    pub(crate) fn next_id(&self) -> String {
        let number = self.0.next.fetch_add(1, Ordering::Relaxed);
        format!("{}{number}", self.0.prefix)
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
    use super::*;
    use crate::test_util::info;

    #[test]
    fn sinks_of_one_job_have_ids_of_their_own() {
        let job = info(0, 1);
        let first = |uid: &str| {
            Numbers::new(&OperatorInfo {
                uid: uid.into(),
                ..job.clone()
            })
            .next_id()
        };
        assert_eq!(first("sink"), first("sink"));
        assert_ne!(first("sink"), first("sink-2"));
    }

    #[test]
    fn the_count_goes_on_after_a_restore_and_no_id_comes_twice_after_a_rescale() {
        let first = Numbers::new(&info(0, 2));
        let second = Numbers::new(&info(1, 2));
        for _ in 0..3 {
            first.next_id();
        }
        let id = second.next_id();
        let saved = [first.save(), second.save()];
        assert!(id.ends_with("-2.1-0"), "{id}");
        let restored = |subtask, parallelism| {
            let numbers = Numbers::new(&info(subtask, parallelism));
            numbers.commit(&saved).unwrap();
            numbers.next_id()
        };
        assert!(restored(0, 2).ends_with("-2.0-3"));
        assert!(restored(1, 2).ends_with("-2.1-1"));
        assert!(restored(1, 3).ends_with("-3.1-3"));
    }
}
