//! A Kafka topic that receives numbered records until it is told to end.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};
use weir_tests::kafka::create_topic;

const PARTITIONS: i32 = 3;
const RECORDS_MAX: u64 = 2_000_000;

pub struct Load {
    ends: Arc<AtomicBool>,
    thread: JoinHandle<u64>,
}

impl Load {
    /// Writes `{"n": 0}`, `{"n": 1}` and so on: `backlog` records at once, and then about 1,000 per second.
    pub fn start(brokers: &str, topic: &'static str, backlog: u64) -> Self {
        create_topic(brokers, topic, PARTITIONS).unwrap();
        let producer: ThreadedProducer<DefaultProducerContext> = ClientConfig::new()
            .set("bootstrap.servers", brokers)
            .set("enable.idempotence", "true")
            .set("queue.buffering.max.messages", RECORDS_MAX.to_string())
            .create()
            .unwrap();
        let ends = Arc::new(AtomicBool::new(false));
        let has_ended = Arc::clone(&ends);
        let thread = std::thread::spawn(move || {
            let mut count = 0;
            while count < RECORDS_MAX && !has_ended.load(Ordering::Relaxed) {
                let value = format!(r#"{{"n": {count}}}"#);
                let record = BaseRecord::<(), str>::to(topic).partition(count as i32 % PARTITIONS);
                producer
                    .send(record.payload(&value))
                    .map_err(|(error, _)| error)
                    .unwrap();
                count += 1;
                if count > backlog && count.is_multiple_of(50) {
                    std::thread::sleep(Duration::from_millis(50));
                }
            }
            producer.flush(Duration::from_secs(60)).unwrap();
            count
        });
        Self { ends, thread }
    }

    /// Returns the number of records.
    pub fn end(self) -> u64 {
        self.ends.store(true, Ordering::Relaxed);
        self.thread.join().unwrap()
    }
}

/// The WITH clause of a table that reads a JSON topic from its beginning.
pub fn reading(brokers: &str, topic: &str) -> String {
    format!(
        "WITH ('connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{brokers}',
           'scan.startup.mode' = 'earliest-offset', 'format' = 'json')"
    )
}
