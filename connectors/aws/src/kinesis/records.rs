//! Records as the service gives them, and which of them a subtask has to deliver.

use std::sync::Arc;

use aws_sdk_kinesis::types::Record;
use bytes::Bytes;

use super::aggregated;
use super::frontier::{Position, Slice, compare_sequence_numbers};
use super::hash_range::{HashRange, hash_key};

/// The partition key of every aggregate that the Kinesis Producer Library writes.
const KPL_KEY: &str = "a";

#[derive(Debug, Clone, PartialEq)]
pub(super) struct UserRecord {
    pub(super) data: Bytes,
    /// Empty: it was written without.
    pub(super) partition_key: String,
    pub(super) sequence_number: Arc<str>,
    /// Its index in an aggregated record.
    pub(super) subsequence_number: Option<usize>,
    pub(super) arrival_ms: i64,
}

impl UserRecord {
    /// As `weir app skip-record` takes it.
    pub(super) fn offset(&self) -> String {
        match self.subsequence_number {
            Some(index) => format!("{}:{index}", self.sequence_number),
            None => self.sequence_number.to_string(),
        }
    }

    /// A sequence number alone stands for all parts of an aggregated record.
    pub(super) fn is_at(&self, offset: &str) -> bool {
        let (sequence_number, index) = offset.split_once(':').unzip();
        *self.sequence_number == *sequence_number.unwrap_or(offset)
            && index.is_none_or(|index| index.parse().ok() == self.subsequence_number)
    }
}

/// Lets the records of a subtask through.
#[derive(Debug)]
pub(super) struct Filter {
    shard: HashRange,
    /// The keys of the subtask, and what was delivered of each.
    slices: Vec<(HashRange, Position)>,
    /// All keys of the shard, and nothing of what is read was delivered: nothing is left out.
    is_open: bool,
}

impl Filter {
    /// `slices`: those of the subtask in one shard.
    pub(super) fn new(shard: HashRange, slices: &[Slice]) -> Self {
        let slices = slices.iter();
        let slices = slices.map(|slice| (slice.keys, slice.position.clone()));
        let mut filter = Self {
            shard,
            slices: slices.collect(),
            is_open: false,
        };
        let mut pairs = filter.slices.array_windows();
        filter.is_open = filter.has_whole_shard() && pairs.all(|[left, right]| left.1 == right.1);
        filter
    }

    /// The subtask is the only one that reads the shard.
    pub(super) fn has_whole_shard(&self) -> bool {
        let keys: Vec<HashRange> = self.slices.iter().map(|(keys, _)| *keys).collect();
        super::hash_range::remove_all(&[self.shard], &keys).is_empty()
    }

    /// Everything up to there was read: what an earlier attempt had delivered beyond others is behind it at some time.
    pub(super) fn advance(&mut self, read: &Position) {
        let mut positions = self.slices.iter().map(|(_, position)| position);
        self.is_open =
            self.is_open || positions.all(|position| position <= read) && self.has_whole_shard();
    }

    fn takes(&self, key: u128, sequence_number: &str) -> bool {
        let key = self.shard.fold(key);
        let slice = self.slices.iter().find(|(keys, _)| keys.contains(key));
        match slice {
            Some((_, Position::After(delivered))) => {
                compare_sequence_numbers(sequence_number, delivered).is_gt()
            }
            other => other.is_some(),
        }
    }

    /// Whether an aggregate is from the Kinesis Producer Library, which sends the parts again that have reached the wrong shard. It routes
    /// an aggregate by its first part. Other producers give it the key of that part, and send nothing again.
    fn is_from_kpl(&self, partition_key: &str, parts: &[aggregated::Part]) -> bool {
        partition_key == KPL_KEY
            && parts.first().is_some_and(|first| {
                first.partition_key != KPL_KEY && self.shard.contains(first.hash_key())
            })
    }

    /// Takes records apart that were put together, and gives those of the subtask. Fetched ones are in order.
    pub(super) fn apply(&self, fetched: Vec<Record>) -> Vec<UserRecord> {
        let mut records = Vec::with_capacity(fetched.len());
        for record in fetched {
            let arrival = record.approximate_arrival_timestamp;
            let arrival_ms = arrival.and_then(|time| time.to_millis().ok());
            let arrival_ms = arrival_ms.unwrap_or_default();
            let sequence_number: Arc<str> = record.sequence_number.into();
            let partition_key = record.partition_key.unwrap_or_default();
            let data = Bytes::from(record.data.into_inner());
            if let Some(parts) = aggregated::parts(&data) {
                let is_from_kpl = self.is_from_kpl(&partition_key, &parts);
                for (index, part) in parts.into_iter().enumerate() {
                    let key = part.hash_key();
                    if (self.shard.contains(key) || !is_from_kpl)
                        && (self.is_open || self.takes(key, &sequence_number))
                    {
                        records.push(UserRecord {
                            data: part.data,
                            partition_key: part.partition_key,
                            sequence_number: Arc::clone(&sequence_number),
                            subsequence_number: Some(index),
                            arrival_ms,
                        });
                    }
                }
                continue;
            }
            // Some streams spread records without a partition key.
            let hashed = match partition_key.is_empty() {
                true => &*sequence_number,
                false => partition_key.as_str(),
            };
            if self.is_open || self.takes(hash_key(hashed), &sequence_number) {
                records.push(UserRecord {
                    data,
                    partition_key,
                    sequence_number,
                    subsequence_number: None,
                    arrival_ms,
                });
            }
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use aws_sdk_kinesis::primitives::Blob;

    use super::super::frontier::Shard;
    use super::*;

    fn record(sequence_number: u64, partition_key: &str, data: &[u8]) -> Record {
        Record::builder()
            .sequence_number(sequence_number.to_string())
            .partition_key(partition_key)
            .data(Blob::new(data))
            .build()
            .unwrap()
    }

    fn slices(parts: &[(u128, u128, Position)]) -> Vec<Slice> {
        let shard = Shard {
            id: "shardId-000000000000".into(),
            keys: super::super::hash_range::WHOLE,
        };
        parts
            .iter()
            .map(|(first, last, position)| Slice {
                shard: shard.clone(),
                keys: HashRange {
                    first: *first,
                    last: *last,
                },
                position: position.clone(),
                progress: None,
            })
            .collect()
    }

    #[test]
    fn two_subtasks_share_the_records_of_a_shard() {
        let half = u128::MAX / 2;
        let whole = super::super::hash_range::WHOLE;
        let fetched: Vec<Record> = (1..200)
            .map(|number| record(number, &format!("key {number}"), b"x"))
            .collect();
        let delivered = Position::After("100".into());
        let lower = Filter::new(whole, &slices(&[(0, half, Position::Beginning)]));
        let upper = Filter::new(whole, &slices(&[(half + 1, u128::MAX, delivered.clone())]));
        let both = slices(&[
            (0, half, Position::Beginning),
            (half + 1, u128::MAX, delivered),
        ]);
        let mut apart = lower.apply(fetched.clone());
        apart.extend(upper.apply(fetched.clone()));
        apart.sort_by_key(|record| record.sequence_number.parse::<u64>().unwrap());
        assert!((120..180).contains(&apart.len()), "{}", apart.len());
        // One subtask that has taken both over delivers the same.
        let together = Filter::new(whole, &both);
        assert!(together.has_whole_shard() && !lower.has_whole_shard());
        assert_eq!(together.apply(fetched), apart);
    }

    #[test]
    fn parts_of_another_shard_are_left_out_only_if_the_producer_sends_them_again() {
        let shard = HashRange {
            first: 0,
            last: 100,
        };
        for (outer_key, first_key, first_hash, expected) in [
            ("a", "u1", 5, &["first"][..]),
            ("u1", "u1", 5, &["first", "explicit", "hashed"]),
            ("a", "a", 5, &["first", "explicit", "hashed"]),
            ("a", "u1", 700, &["first", "explicit", "hashed"]),
        ] {
            let part = |key: &str, explicit_hash_key, data: &'static str| aggregated::Part {
                partition_key: key.to_owned(),
                explicit_hash_key,
                data: Bytes::from(data),
            };
            let data = aggregated::aggregate(&[
                part(first_key, Some(first_hash), "first"),
                part("u2", Some(500), "explicit"),
                part("u3", None, "hashed"),
            ]);
            // Two subtasks share the shard.
            let mut given =
                Vec::from_iter([(0, 50), (51, 100)].into_iter().flat_map(|(first, last)| {
                    let filter = Filter::new(shard, &slices(&[(first, last, Position::Beginning)]));
                    filter.apply(vec![record(1, outer_key, &data)])
                }));
            given.sort_by_key(|record| record.subsequence_number);
            let given = Vec::from_iter(given.into_iter().map(|record| record.data));
            assert_eq!(given, expected, "{outer_key} {first_key} {first_hash}");
        }
    }
}
