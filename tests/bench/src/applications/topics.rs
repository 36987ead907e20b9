//! The input that all applications read, and the check of their output.

use std::time::{Duration, Instant, SystemTime};

use crate::broker::{self, BROKER};
use anyhow::Context;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Message, Offset, TopicPartitionList};

const INPUT: &str = "applications-in";
const OUTPUT: &str = "applications-out";
const TIMEOUT: Duration = Duration::from_secs(300);

pub struct Topics {
    producer: BaseProducer,
    consumer: BaseConsumer,
    /// Keeps the transactional IDs of runs apart.
    run: u64,
    sent: u32,
    /// The last count of each application.
    counts: Vec<u32>,
}

impl Topics {
    pub fn create(applications: usize) -> anyhow::Result<Self> {
        broker::recreate(INPUT, 1)?;
        broker::recreate(OUTPUT, 1)?;
        let consumer: BaseConsumer = broker::client()
            .set("group.id", "bench")
            .set("enable.auto.commit", "false")
            .set("isolation.level", "read_committed")
            .create()?;
        let mut partitions = TopicPartitionList::new();
        partitions.add_partition_offset(OUTPUT, 0, Offset::Beginning)?;
        consumer.assign(&partitions)?;
        Ok(Self {
            producer: broker::client().create()?,
            consumer,
            run: SystemTime::UNIX_EPOCH.elapsed()?.as_secs(),
            sent: 0,
            counts: vec![0; applications],
        })
    }

    /// Writes the application's number and a running count, exactly once.
    pub fn script(&self, number: usize) -> String {
        let options = format!(
            "'connector' = 'kafka', 'format' = 'csv', 'properties.bootstrap.servers' = '{BROKER}'"
        );
        format!(
            "CREATE TABLE input (id BIGINT, ts AS PROCTIME())
             WITH ({options}, 'topic' = '{INPUT}', 'scan.startup.mode' = 'earliest-offset');
             CREATE TABLE output (application INT, seen BIGINT) WITH ({options}, 'topic' = '{OUTPUT}',
               'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{}-{number}');
             INSERT INTO output SELECT {number}, COUNT(*) OVER (PARTITION BY id ORDER BY ts
               ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW) FROM input;",
            self.run
        )
    }

    /// Sends one row per second.
    pub fn send(&mut self, rows: u32) -> anyhow::Result<()> {
        for _ in 0..rows {
            let record = BaseRecord::<(), str>::to(INPUT).payload("7");
            self.producer.send(record).map_err(|(error, _)| error)?;
            self.producer.flush(TIMEOUT)?;
            self.sent += 1;
            std::thread::sleep(Duration::from_secs(1));
        }
        Ok(())
    }

    /// Fails if an application skips or repeats a count.
    pub fn wait_for_output(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        while let Some(behind) = self.counts.iter().position(|count| *count != self.sent) {
            let (written, sent) = (self.counts[behind], self.sent);
            anyhow::ensure!(
                Instant::now() < deadline,
                "app{behind} has written {written} of {sent} rows"
            );
            let Some(message) = self.consumer.poll(Duration::from_secs(1)).transpose()? else {
                continue;
            };
            let row = std::str::from_utf8(message.payload().unwrap_or_default())?;
            let (number, count) = row.trim().split_once(',').context("a row has one field")?;
            let last = self.counts.get_mut(number.parse::<usize>()?);
            let last = last.context("a row names an unknown application")?;
            anyhow::ensure!(
                count.parse() == Ok(*last + 1),
                "app{number} wrote {count} after {last}"
            );
            *last += 1;
        }
        Ok(())
    }

    pub fn exchange(&mut self, rows: u32) -> anyhow::Result<()> {
        self.send(rows)?;
        self.wait_for_output()
    }
}
