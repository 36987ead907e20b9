//! Plain librdkafka clients, which show what Kafka alone costs.

use std::time::Duration;

use crate::broker;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::BaseRecord;
use rdkafka::{Message, Offset, TopicPartitionList};

use super::input::{send, sender};
use super::pipeline::Topics;
use super::{PARALLELISM, PARTITIONS};

/// Runs one consumer per subtask until it is killed. Unless it `copies_all`, it copies only the last events of each phase.
pub fn run(topics: &Topics, copies_all: bool) -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        for subtask in 0..PARALLELISM {
            scope.spawn(move || {
                copy(topics, subtask, copies_all).inspect_err(|error| eprintln!("{error:#}"))
            });
        }
    });
    anyhow::bail!("all consumers have failed")
}

fn copy(topics: &Topics, subtask: u32, copies_all: bool) -> anyhow::Result<()> {
    let consumer: BaseConsumer = broker::client()
        .set("group.id", "floor")
        .set("enable.auto.commit", "false")
        .set("check.crcs", "true")
        .set("fetch.queue.backoff.ms", "5")
        .create()?;
    let mut partitions = TopicPartitionList::new();
    for partition in (0..PARTITIONS).filter(|partition| partition % PARALLELISM == subtask) {
        partitions.add_partition_offset(
            &topics.events,
            partition.try_into()?,
            Offset::Beginning,
        )?;
    }
    consumer.assign(&partitions)?;
    let producer = sender(None)?;
    loop {
        let message = consumer.poll(Duration::from_secs(1)).transpose()?;
        if let Some(message) = message.filter(|message| copies_all || message.key().is_some()) {
            send(
                &producer,
                BaseRecord::to(&topics.results).payload(message.payload().unwrap_or_default()),
            )?;
        }
    }
}
