//! Rows together in one record, as the Kinesis Producer Library writes them.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use weir_connectors_api::OptionReader;
use weir_connectors_batching::Entry;
use weir_dataflow::Result;

use super::aggregated::{self, Part};
use super::hash_range::hash_key;
use super::sink::Record;

const MAX_SIZE: &str = "sink.aggregation.max-size";
/// The library's default for the bytes of a record, and what it allows.
const DEFAULT_BYTES: usize = 51_200;
const BYTES: RangeInclusive<u64> = 64..=1 << 20;
/// More than a record needs beside its rows, and a row beside its data and key.
const FRAME: usize = 64;
const ROW_FRAME: usize = 24;

/// How much goes into one record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Aggregation {
    max_rows: usize,
    /// With the partition key.
    max_bytes: usize,
}

impl Aggregation {
    /// `None`: each row is a record. `record_bytes`: what the stream takes in one.
    pub(super) fn read(reader: &OptionReader<'_>, record_bytes: usize) -> Result<Option<Self>> {
        let is_enabled = reader.boolean("sink.aggregation.enabled")?;
        let rows = reader.integer("sink.aggregation.max-count", 1..=i64::MAX)?;
        let bytes = reader.memory(MAX_SIZE)?;
        if let Some(bytes) = bytes
            && !BYTES.contains(&bytes)
        {
            return Err(reader.invalid(MAX_SIZE, &bytes.to_string(), "from 64 bytes to 1 MB"));
        }
        let bytes = bytes.map_or(DEFAULT_BYTES, |bytes| bytes as usize);
        Ok(is_enabled.unwrap_or(false).then(|| Self {
            max_rows: rows.map_or(usize::MAX, |rows| rows as usize),
            max_bytes: bytes.min(record_bytes),
        }))
    }

    /// Rows that have to stay in order meet only those of the same key; all others meet each other.
    pub(super) fn apply(&self, rows: Vec<Entry<Record>>) -> Vec<Entry<Record>> {
        let mut groups: Vec<Group> = Vec::new();
        let mut last_of_key: HashMap<Option<u128>, usize> = HashMap::new();
        for row in rows {
            let last = last_of_key.get(&row.key).copied();
            let group = last.and_then(|last| groups.get_mut(last));
            match group.filter(|group| self.has_room(group, &row.content)) {
                Some(group) => group.push(row.content),
                None => {
                    last_of_key.insert(row.key, groups.len());
                    groups.push(Group::new(row));
                }
            }
        }
        groups.into_iter().map(Group::into_entry).collect()
    }

    fn has_room(&self, group: &Group, row: &Record) -> bool {
        group.parts.len() < self.max_rows && group.bytes + group.bytes_of(row) <= self.max_bytes
    }
}

/// The rows of one record.
struct Group {
    /// See [`Entry::key`].
    order: Option<u128>,
    /// Of the record: that of its first row.
    partition_key: String,
    /// Of `partition_key`.
    hash_key: u128,
    parts: Vec<Part>,
    /// At most.
    bytes: usize,
}

impl Group {
    fn new(first: Entry<Record>) -> Self {
        let partition_key = first.content.partition_key.clone();
        let mut group = Self {
            order: first.key,
            hash_key: hash_key(&partition_key),
            bytes: FRAME + 2 * partition_key.len(),
            partition_key,
            parts: Vec::new(),
        };
        group.push(first.content);
        group
    }

    fn bytes_of(&self, row: &Record) -> usize {
        let key = match row.partition_key == self.partition_key {
            true => 0,
            false => row.partition_key.len(),
        };
        ROW_FRAME + row.data.len() + key
    }

    /// The Kinesis Client Library leaves out rows whose key belongs to another shard than the record's: a row with another key gets the record's hash key.
    fn push(&mut self, row: Record) {
        self.bytes += self.bytes_of(&row);
        let is_other = row.partition_key != self.partition_key;
        self.parts.push(Part {
            partition_key: row.partition_key,
            explicit_hash_key: is_other.then_some(self.hash_key),
            data: row.data,
        });
    }

    /// A row alone is an ordinary record.
    fn into_entry(self) -> Entry<Record> {
        let data = match self.parts.as_slice() {
            [only] => only.data.clone(),
            parts => aggregated::aggregate(parts),
        };
        let bytes = data.len() + self.partition_key.len();
        let record = Record {
            data,
            partition_key: self.partition_key,
        };
        let mut entry = Entry::new(record, bytes);
        entry.key = self.order;
        entry
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use weir_connectors_api::testing::options;

    use super::*;
    use weir_connectors_batching::key_of;

    fn rows(keys: &[&str], is_ordered: bool) -> Vec<Entry<Record>> {
        let rows = keys.iter().enumerate().map(|(number, key)| {
            let record = Record {
                data: Bytes::from(number.to_string()),
                partition_key: (*key).to_owned(),
            };
            let entry = Entry::new(record, 0);
            match is_ordered {
                true => entry.with_key(key_of(key.as_bytes())),
                false => entry,
            }
        });
        rows.collect()
    }

    /// The partition key of each record, and its rows with theirs.
    fn taken_apart(records: &[Entry<Record>]) -> Vec<(&str, Vec<(String, Bytes)>)> {
        let records = records.iter().map(|entry| {
            let Record {
                data,
                partition_key,
            } = &entry.content;
            let parts = aggregated::parts(data).unwrap_or_else(|| {
                vec![Part {
                    partition_key: partition_key.clone(),
                    explicit_hash_key: None,
                    data: data.clone(),
                }]
            });
            let parts = parts.into_iter().map(|part| {
                let key = part.explicit_hash_key;
                let key = key.unwrap_or_else(|| hash_key(&part.partition_key));
                assert_eq!(key, hash_key(partition_key));
                (part.partition_key, part.data)
            });
            (partition_key.as_str(), parts.collect::<Vec<_>>())
        });
        records.collect()
    }

    fn part(key: &str, data: &'static str) -> (String, Bytes) {
        (key.to_owned(), Bytes::from_static(data.as_bytes()))
    }

    const WIDE: Aggregation = Aggregation {
        max_rows: 3,
        max_bytes: DEFAULT_BYTES,
    };

    #[test]
    fn rows_in_order_meet_only_those_of_their_key() {
        let records = WIDE.apply(rows(&["a", "b", "a", "a", "a", "c"], true));
        let expected = [
            ("a", vec![part("a", "0"), part("a", "2"), part("a", "3")]),
            ("b", vec![part("b", "1")]),
            ("a", vec![part("a", "4")]),
            ("c", vec![part("c", "5")]),
        ];
        assert_eq!(taken_apart(&records), expected);
        assert_eq!(records[0].key, Some(key_of(b"a")));
        assert_eq!(records[1].content.data, "1");
    }

    #[test]
    fn other_rows_keep_their_partition_keys_and_are_in_one_shard() {
        let records = WIDE.apply(rows(&["n-0", "n-1", "n-2", "n-3"], false));
        let first = vec![part("n-0", "0"), part("n-1", "1"), part("n-2", "2")];
        let expected = [("n-0", first), ("n-3", vec![part("n-3", "3")])];
        assert_eq!(taken_apart(&records), expected);
        assert_eq!(records[0].key, None);
    }

    #[test]
    fn records_keep_to_their_size() {
        let keys: Vec<String> = (0..1000).map(|number| format!("key {number}")).collect();
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        let small = Aggregation {
            max_rows: usize::MAX,
            max_bytes: 1000,
        };
        let records = small.apply(rows(&keys, false));
        assert!(records.iter().all(|record| record.bytes <= 1000));
        assert!(records.len() < 100, "{}", records.len());
    }

    #[test]
    fn it_is_off_unless_it_is_asked_for() {
        let read = |pairs: &[(&str, &str)]| {
            let options = options(pairs);
            Aggregation::read(&OptionReader::new("kinesis", &options), 1000)
        };
        assert!(read(&[]).unwrap().is_none());
        let enabled = ("sink.aggregation.enabled", "true");
        assert_eq!(read(&[enabled]).unwrap().unwrap().max_bytes, 1000);
        let error = read(&[enabled, (MAX_SIZE, "2 mb")]).unwrap_err();
        assert!(error.to_string().contains("to 1 MB"), "{error}");
    }
}
