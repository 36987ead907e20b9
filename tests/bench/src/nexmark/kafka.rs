//! The events in a topic, written once: Weir writes the generator's events as JSON.

use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

use crate::broker::{self, client};

use super::script::{Input, of_topic};
use super::{Options, weir};

const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts the broker if need be, and fills a topic with so many events unless an earlier call did.
pub(crate) fn topic_with_events(options: &Options, events: u64) -> anyhow::Result<Input> {
    broker::start(&options.root)?;
    let topic = format!("nexmark-{events}-{}", options.parallelism);
    let input = Input::Kafka {
        topic: topic.clone(),
    };
    if records(&topic)? != events {
        broker::recreate(&topic, options.parallelism)?;
        eprintln!("writing {events} events to topic {topic}");
        weir::export(
            options,
            &Input::generator(events),
            &of_topic(&topic, "json"),
        )?;
        let written = records(&topic)?;
        anyhow::ensure!(
            written == events,
            "topic {topic} has {written} records instead of {events}"
        );
    }
    Ok(input)
}

/// Where the timed run of `--mode kafka-to-kafka` writes.
pub(crate) const RESULTS: &str = "results";

/// How many rows the engines before have written for a query.
#[derive(Default)]
pub(crate) struct Results(Option<u64>);

impl Results {
    /// An error if an engine committed fewer or more rows than the one before, or none.
    pub(crate) fn are_as_many(&mut self, partitions: u32) -> anyhow::Result<()> {
        let rows = committed(RESULTS, partitions)?;
        let before = *self.0.get_or_insert(rows);
        anyhow::ensure!(
            rows == before && rows > 0,
            "{rows} rows were written, by the engine before {before}"
        );
        Ok(())
    }
}

/// Records that a reader of committed ones sees.
fn committed(topic: &str, partitions: u32) -> anyhow::Result<u64> {
    let consumer: BaseConsumer = client()
        .set("group.id", "count")
        .set("isolation.level", "read_committed")
        .set("enable.partition.eof", "true")
        .create()?;
    let mut all = TopicPartitionList::new();
    for partition in 0..i32::try_from(partitions)? {
        all.add_partition_offset(topic, partition, Offset::Beginning)?;
    }
    consumer.assign(&all)?;
    let (mut records, mut ended) = (0, 0);
    let mut last = Instant::now();
    while ended < partitions {
        let polled = consumer.poll(CALL_TIMEOUT);
        if polled.is_some() {
            last = Instant::now();
        }
        match polled {
            Some(Ok(_)) => records += 1,
            Some(Err(KafkaError::PartitionEOF(_))) => ended += 1,
            Some(Err(error)) => return Err(error.into()),
            // It returns for the client's own events, too.
            None if last.elapsed() < CALL_TIMEOUT => {}
            None => anyhow::bail!("nothing comes from topic {topic}"),
        }
    }
    Ok(records)
}

/// Records in all partitions; 0 if there is no such topic.
fn records(topic: &str) -> anyhow::Result<u64> {
    let consumer: BaseConsumer = client().create()?;
    let metadata = consumer.fetch_metadata(Some(topic), CALL_TIMEOUT)?;
    let partitions = metadata
        .topics()
        .iter()
        .flat_map(|topic| topic.partitions());
    let mut records = 0;
    for partition in partitions {
        let (low, high) = consumer.fetch_watermarks(topic, partition.id(), CALL_TIMEOUT)?;
        records += u64::try_from(high - low)?;
    }
    Ok(records)
}
