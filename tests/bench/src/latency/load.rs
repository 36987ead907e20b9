//! Sends the events on schedule and reads the job's results.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use rdkafka::consumer::BaseConsumer;
use rdkafka::message::Message;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};
use serde::Deserialize;
use weir_bench::broker;

use crate::tracker::{Schedule, Tracker};
use crate::{PARALLELISM, Topics};

/// The sender wakes up this often and sends all events that are due.
const TICK: Duration = Duration::from_millis(1);
const POLL: Duration = Duration::from_millis(100);
/// How long the job may take to start, and to catch up after the last event.
const PATIENCE: Duration = Duration::from_secs(120);
/// The key of the events that test whether the job is running.
const PROBE_KEY: i64 = -1;

type Sender = ThreadedProducer<DefaultProducerContext>;

#[derive(Deserialize)]
struct Row {
    k: i64,
    n: u64,
}

/// The latency of each measured event in microseconds.
pub(crate) fn run(topics: &Topics, schedule: Schedule) -> anyhow::Result<Vec<u32>> {
    let consumer = broker::consumer(&topics.results, PARALLELISM)?;
    let producer: Sender = broker::client()
        .set("linger.ms", "1")
        .set("socket.nagle.disable", "true")
        .set("enable.idempotence", "true")
        .set("queue.buffering.max.messages", "2000000")
        .create()?;
    wait_for_job(&producer, &consumer, &topics.events)?;
    let (start, stop) = (Instant::now(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let sender = scope.spawn(|| send_all(&producer, &topics.events, schedule, start, &stop));
        let latencies = receive_all(&consumer, schedule, start);
        stop.store(true, Ordering::Relaxed);
        let sent = sender.join();
        sent.map_err(|_| anyhow::anyhow!("the sender panicked"))??;
        latencies
    })
}

/// Waits until an event from each partition has passed through the job.
fn wait_for_job(producer: &Sender, consumer: &BaseConsumer, topic: &str) -> anyhow::Result<()> {
    for partition in 0..PARALLELISM {
        send(producer, topic, partition, PROBE_KEY, 0)?;
    }
    let deadline = Instant::now() + PATIENCE;
    while receive(consumer)?.is_none_or(|row| row.n < u64::from(PARALLELISM)) {
        anyhow::ensure!(
            Instant::now() < deadline,
            "the job has produced no output within {PATIENCE:?}"
        );
    }
    Ok(())
}

fn send_all(
    producer: &Sender,
    topic: &str,
    schedule: Schedule,
    start: Instant,
    stop: &AtomicBool,
) -> anyhow::Result<()> {
    let mut now = Duration::ZERO;
    for event in 0..schedule.events() {
        while schedule.due(event) > now {
            if stop.load(Ordering::Relaxed) {
                return Ok(());
            }
            std::thread::sleep(TICK);
            now = start.elapsed();
        }
        // A key always goes to the same partition, so its events stay in order.
        let key = event % schedule.keys;
        let partition = u32::try_from(key % u64::from(PARALLELISM))?;
        send(producer, topic, partition, key.try_into()?, event % 1000)?;
    }
    Ok(producer.flush(PATIENCE)?)
}

fn send(
    producer: &Sender,
    topic: &str,
    partition: u32,
    key: i64,
    amount: u64,
) -> anyhow::Result<()> {
    let payload = format!(r#"{{"k":{key},"amount":{amount}}}"#);
    let record = BaseRecord::<(), str>::to(topic)
        .partition(partition.try_into()?)
        .payload(&payload);
    let sent = producer.send(record).map_err(|(error, _)| error);
    sent.context("cannot send at this rate")
}

fn receive_all(
    consumer: &BaseConsumer,
    schedule: Schedule,
    start: Instant,
) -> anyhow::Result<Vec<u32>> {
    let mut tracker = Tracker::new(schedule);
    let limit = schedule.due(schedule.events()) + PATIENCE;
    while tracker.missing() > 0 {
        let row = receive(consumer)?;
        let now = start.elapsed();
        anyhow::ensure!(
            now < limit,
            "{} events have no result {PATIENCE:?} after the last was due; lower the rate",
            tracker.missing()
        );
        if let Some(row) = row.filter(|row| row.k != PROBE_KEY) {
            tracker.record(row.k.try_into()?, row.n, now)?;
        }
    }
    Ok(tracker.into_latencies_us())
}

fn receive(consumer: &BaseConsumer) -> anyhow::Result<Option<Row>> {
    let Some(message) = consumer.poll(POLL).transpose()? else {
        return Ok(None);
    };
    let row = message.payload().map(serde_json::from_slice).transpose();
    row.context("the job's output is not the expected JSON")
}
