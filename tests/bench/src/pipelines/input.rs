//! Writes the events to Kafka or Kinesis.

use std::time::{Duration, Instant};

use crate::broker;
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};

use super::PARTITIONS;
use super::events::{Event, Phase, USERS, customer};
use super::kinesis::Stream;
use super::pipeline::{Pipeline, Topics};

const TICK: Duration = Duration::from_millis(1);
const TIMEOUT: Duration = Duration::from_secs(120);

pub type Sender = ThreadedProducer<DefaultProducerContext>;

/// With the Java client's 'linger.ms'.
pub fn sender(transactional_id: Option<&str>) -> anyhow::Result<Sender> {
    let mut config = broker::client();
    config
        .set("linger.ms", "5")
        .set("enable.idempotence", "true")
        .set("delivery.report.only.error", "true");
    if let Some(id) = transactional_id {
        config
            .set("transactional.id", id)
            .set("transaction.timeout.ms", "900000");
    }
    Ok(config.create()?)
}

pub fn send(sender: &Sender, mut record: BaseRecord<'_, [u8], [u8]>) -> anyhow::Result<()> {
    for _ in 0..TIMEOUT.as_millis() {
        match sender.send(record) {
            Ok(()) => return Ok(()),
            Err((error, unsent))
                if error.rdkafka_error_code() == Some(RDKafkaErrorCode::QueueFull) =>
            {
                record = unsent
            }
            Err((error, _)) => return Err(error.into()),
        }
        std::thread::sleep(TICK);
    }
    anyhow::bail!("the broker has accepted no record for {TIMEOUT:?}")
}

pub struct Input<'a> {
    pipeline: Pipeline,
    topic: &'a str,
    live: Sender,
    /// An open transaction hides a backlog from the running job until it is complete.
    backlog: Sender,
    /// Replaces the topic.
    pub kinesis: Option<Stream>,
}

impl<'a> Input<'a> {
    pub fn open(pipeline: Pipeline, topics: &'a Topics) -> anyhow::Result<Self> {
        let (live, backlog) = (sender(None)?, sender(Some(&topics.name))?);
        backlog.init_transactions(TIMEOUT)?;
        live.client()
            .fetch_metadata(Some(&topics.events), TIMEOUT)?;
        for user in (0..USERS).filter(|_| pipeline == Pipeline::CdcJoin) {
            let record =
                BaseRecord::to(&topics.customers).partition((user % u64::from(PARTITIONS)) as i32);
            send(&live, record.payload(customer(user).as_bytes()))?;
        }
        live.flush(TIMEOUT)?;
        Ok(Self {
            pipeline,
            topic: &topics.events,
            live,
            backlog,
            kinesis: (pipeline == Pipeline::Kinesis)
                .then(Stream::start)
                .transpose()?,
        })
    }

    /// The work that precedes the measurement.
    pub fn prepare(&self, phase: &Phase) -> anyhow::Result<()> {
        if phase.rate.is_none() && self.kinesis.is_none() {
            self.backlog.begin_transaction()?;
            phase
                .events()
                .try_for_each(|event| self.send(&self.backlog, event))?;
            self.backlog.flush(TIMEOUT)?;
        }
        Ok(())
    }

    /// Releases the backlog, or sends each event when it is due.
    pub fn deliver(&self, phase: &Phase, start: Instant) -> anyhow::Result<()> {
        if let Some(stream) = &self.kinesis {
            stream.publish(phase, start);
            return Ok(());
        }
        if phase.rate.is_none() {
            return Ok(self.backlog.commit_transaction(TIMEOUT)?);
        }
        for event in phase.events() {
            if let Some(left) = phase.due(event.id).checked_sub(start.elapsed()) {
                std::thread::sleep(left.max(TICK));
            }
            self.send(&self.live, event)?;
        }
        Ok(self.live.flush(TIMEOUT)?)
    }

    fn send(&self, sender: &Sender, event: Event) -> anyhow::Result<()> {
        let payload = match self.pipeline {
            Pipeline::Avro => event.avro(),
            Pipeline::CdcJoin => event.debezium().into_bytes(),
            _ => event.json().into_bytes(),
        };
        let mut record = BaseRecord::to(self.topic)
            .partition(event.partition())
            .payload(&payload[..]);
        // The plain consumer recognizes the end of a phase by it.
        record.key = event.is_last.then_some(&b"last"[..]);
        send(sender, record)
    }
}
