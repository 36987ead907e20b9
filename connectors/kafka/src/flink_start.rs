//! The offsets of a snapshot as options of Flink's Kafka connector.

use std::collections::BTreeMap;
use std::fmt::Display;

use bytes::Bytes;
use weir_dataflow::Result;
use weir_proto::v1;

use crate::split::Split;

/// The options that start a table at these offsets, by partition.
pub(crate) fn options(offsets: &BTreeMap<impl Display, impl Display>) -> [(String, String); 2] {
    let text = |(partition, offset)| format!("partition:{partition},offset:{offset}");
    let offsets = Vec::from_iter(offsets.iter().map(text)).join(";");
    [
        ("mode", "specific-offsets".to_owned()),
        ("specific-offsets", offsets),
    ]
    .map(|(key, value)| (format!("scan.startup.{key}"), value))
}

/// One for each topic, because Flink takes specific offsets only for a table with a single topic.
pub(crate) fn starts(positions: &[Bytes]) -> Result<Vec<v1::SourceStart>> {
    let mut topics: BTreeMap<String, BTreeMap<i32, i64>> = BTreeMap::new();
    for item in positions {
        let split = Split::decode(item)?;
        if split.annotated().is_none() {
            let offsets = topics.entry(split.topic).or_default();
            offsets.insert(split.partition, split.next_offset);
        }
    }
    let note = if topics.len() > 1 {
        "Flink takes offsets for a single topic: declare one table for each topic, and combine them with UNION ALL."
    } else {
        ""
    };
    let start = |(topic, offsets): (String, BTreeMap<i32, i64>)| {
        let topic = [("topic".to_owned(), topic)];
        v1::SourceStart {
            options: topic.into_iter().chain(options(&offsets)).collect(),
            note: note.to_owned(),
            ..Default::default()
        }
    };
    Ok(topics.into_iter().map(start).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_gets_its_next_offsets() {
        let split = |topic: &str, partition, next_offset| Split {
            topic: topic.to_owned(),
            partition,
            next_offset,
            stop_offset: i64::MAX,
            leader_epoch: Some(3),
            ..Split::default()
        };
        let splits = [split("b", 0, 9), split("a", 1, 300), split("a", 0, 42)];
        let items = splits
            .iter()
            .flat_map(|split| [split.encode(), split.annotation().unwrap()]);
        let starts = starts(&Vec::from_iter(items)).unwrap();
        let offsets = starts
            .iter()
            .map(|start| &start.options["scan.startup.specific-offsets"]);
        assert_eq!(
            Vec::from_iter(offsets),
            [
                "partition:0,offset:42;partition:1,offset:300",
                "partition:0,offset:9"
            ]
        );
    }
}
