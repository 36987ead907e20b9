//! What a snapshot says of the partitions of a subtask: where they stood, or that they were not begun.
//!
//! A barrier may reach a subtask before the brokers have named its partitions. It then leaves a mark instead of splits. Without it they would look
//! like partitions that have appeared since, and be read from their beginning whatever 'scan.startup.mode' says.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use weir_dataflow::{OperatorInfo, Result};

use super::split::{Split, owner};

/// First byte of a mark, where a split has its version. Subtask and parallelism follow, little-endian.
const MARK: u8 = 0x80;

/// The mark of a subtask that has begun and found no partition. It names a subtask that owns none, so that older versions can read it too.
const BEGUN: (u32, u32) = (u32::MAX - 1, u32::MAX);

/// See the module.
#[derive(Debug, Clone, Default)]
pub struct Restored {
    /// Those that fall to this subtask.
    pub splits: Vec<Split>,
    /// Subtasks that had not begun, each with the parallelism of its time.
    not_begun: BTreeSet<(u32, u32)>,
    /// Those that stay so when this subtask has begun.
    left_out: BTreeSet<(u32, u32)>,
}

impl Restored {
    /// `items`: those of all subtasks; none at a first start.
    pub fn read(items: &[Bytes], info: &OperatorInfo) -> Result<Self> {
        let mut restored = Self::default();
        if items.is_empty() {
            restored.not_begun.insert((info.subtask, info.parallelism));
        }
        let mut annotated = Vec::new();
        for item in items {
            if let Some(mark) = decode_mark(item) {
                restored.not_begun.extend((mark != BEGUN).then_some(mark));
                continue;
            }
            let split = Split::decode(item)?;
            if let Some(split) = split.annotated() {
                annotated.push(split);
            } else if owner(&split.topic, split.partition, info.parallelism) == info.subtask {
                restored.splits.push(split);
            }
        }
        // An older release carries annotations along while it reads on. They no longer match their splits then.
        let mut annotated: HashMap<Bytes, Split> =
            annotated.into_iter().map(|it| (it.encode(), it)).collect();
        for split in &mut restored.splits {
            if let Some(complete) = annotated.remove(&split.encode()) {
                *split = complete;
            }
        }
        Ok(restored)
    }

    /// A replay does not begin the partitions that its limit has not begun.
    pub fn leave_out(&mut self, limit: &Self) {
        self.left_out.clone_from(&limit.not_begun);
    }

    /// The restored split of a partition.
    pub fn split(&self, topic: &str, partition: i32) -> Option<&Split> {
        let mut splits = self.splits.iter();
        splits.find(|split| split.partition == partition && split.topic == topic)
    }

    /// Of a partition without a split: whether its reader had looked and not found it, so that all of its records are new.
    pub fn has_appeared(&self, topic: &str, partition: i32) -> bool {
        let mut not_begun = self.not_begun.iter();
        !not_begun.any(|(subtask, parallelism)| owner(topic, partition, *parallelism) == *subtask)
    }

    /// Whether all start positions are known without asking the brokers.
    pub fn is_resolved(&self) -> bool {
        self.not_begun.is_empty()
    }

    /// The `current` splits, and the restored ones that the brokers have not named again.
    pub fn with(&self, mut current: Vec<Split>) -> Vec<Split> {
        for restored in &self.splits {
            let is_it =
                |it: &Split| it.topic == restored.topic && it.partition == restored.partition;
            if !current.iter().any(is_it) {
                current.push(restored.clone());
            }
        }
        current
    }

    /// The items of a snapshot. There is always one, because a source without state starts anew.
    pub fn items(&self, splits: &[Split], has_begun: bool) -> Vec<Bytes> {
        let marks = if has_begun {
            &self.left_out
        } else {
            &self.not_begun
        };
        let marks = marks.iter().copied().map(encode_mark);
        let mut items: Vec<Bytes> = splits.iter().map(Split::encode).chain(marks).collect();
        items.extend(splits.iter().filter_map(Split::annotation));
        if items.is_empty() {
            items.push(encode_mark(BEGUN));
        }
        items
    }
}

/// The items of some topics. `None` if a subtask had not begun, because its mark stands for partitions of any topic.
pub fn items_of(items: &[Bytes], is_wanted: impl Fn(&str) -> bool) -> Option<Vec<Bytes>> {
    let mut wanted = Vec::new();
    for item in items {
        match decode_mark(item) {
            Some(BEGUN) => {}
            Some(_) => return None,
            None => {
                let split = Split::decode(item).ok()?;
                if is_wanted(&split.annotated().unwrap_or(split).topic) {
                    wanted.push(item.clone());
                }
            }
        }
    }
    Some(wanted)
}

fn encode_mark((subtask, parallelism): (u32, u32)) -> Bytes {
    let numbers = [subtask, parallelism].map(u32::to_le_bytes);
    [&[MARK], numbers.as_flattened()].concat().into()
}

fn decode_mark(item: &[u8]) -> Option<(u32, u32)> {
    let ([subtask, parallelism], []) = item.strip_prefix(&[MARK])?.as_chunks::<4>() else {
        return None;
    };
    let [subtask, parallelism] = [*subtask, *parallelism].map(u32::from_le_bytes);
    (subtask < parallelism).then_some((subtask, parallelism))
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use weir_connectors_api::testing::{info, source, source_context};
    use weir_dataflow::SourceReader;
    use weir_dataflow::schema::encode_schema;
    use weir_dataflow::testing::schema;

    use super::*;
    use crate::source::KafkaSource;

    /// The snapshot of a subtask that no broker has answered yet.
    fn cut_early(subtask: u32, parallelism: u32, items: &[Bytes]) -> Vec<Bytes> {
        let columns = schema(&[("a", DataType::Int32)]);
        let options = [
            ("topic", "t"),
            ("format", "json"),
            ("properties.bootstrap.servers", "127.0.0.1:1"),
            ("properties.group.id", "g"),
        ];
        let mut spec = source("kafka", &options);
        spec.table_schema = encode_schema(&columns);
        let context = source_context(columns, subtask, parallelism, items);
        let options = weir_connectors_api::OptionReader::new(&spec.connector, &spec.options);
        let mut reader = KafkaSource::open(options, &spec, context).unwrap();
        reader.snapshot(1).unwrap()
    }

    #[test]
    fn a_source_that_had_found_no_partition_reads_later_ones_whole() {
        let first = Restored::read(&[], &info(0, 1)).unwrap();
        assert!(!first.has_appeared("t", 0));
        let restored = Restored::read(&first.items(&[], true), &info(0, 1)).unwrap();
        assert!(restored.is_resolved() && restored.has_appeared("t", 0));
    }

    #[test]
    fn epoch_and_topic_id_are_restored_unless_an_older_release_has_read_on() {
        let plain = |next_offset| Split {
            topic: "t".into(),
            next_offset,
            ..Split::default()
        };
        let split = Split {
            leader_epoch: Some(3),
            topic_id: Some("a+/b".into()),
            cluster_id: Some("c-d".into()),
            ..plain(42)
        };
        let mut items = Restored::default().items(std::slice::from_ref(&split), true);
        assert_eq!(Restored::read(&items, &info(0, 1)).unwrap().splits, [split]);
        // An older release decodes every item as a split.
        assert_eq!(Split::decode(&items[0]).unwrap(), plain(42));
        assert_ne!(Split::decode(&items[1]).unwrap().topic, "t");
        items[0] = plain(50).encode();
        assert_eq!(
            Restored::read(&items, &info(0, 1)).unwrap().splits,
            [plain(50)]
        );
    }

    #[test]
    fn partitions_of_a_subtask_that_had_not_begun_are_not_taken_for_new_ones() {
        let begun = Split {
            topic: "t".into(),
            partition: 0,
            next_offset: 42,
            stop_offset: i64::MAX,
            ..Split::default()
        };
        let mut items = cut_early(owner("t", 1, 2), 2, &[]);
        items.push(begun.encode());
        // Also behind another early snapshot, at another parallelism.
        let items: Vec<Bytes> = (0..3).flat_map(|at| cut_early(at, 3, &items)).collect();
        let restored = Restored::read(&items, &info(0, 1)).unwrap();
        assert_eq!(restored.splits, [begun]);
        assert!(!restored.has_appeared("t", 1));
        assert!(restored.has_appeared("t", 2));
    }
}
