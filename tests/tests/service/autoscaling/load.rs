//! Writes numbered records to a Kafka topic or a Kinesis stream at an adjustable rate.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use weir_tests::aws::access;
use weir_tests::aws::kinesis::{Kinesis, Limits, Settings};
use weir_tests::kafka::{create_topic, produce};
use weir_tests::services::SharedKafka;

const TICK: Duration = Duration::from_millis(50);

const PARTITIONS: i32 = 12;
const SHARDS: u32 = 4;

/// Where the records go.
pub enum Input {
    Kafka { kafka: SharedKafka, topic: String },
    Kinesis(Kinesis),
}

impl Input {
    pub fn kafka() -> Self {
        let kafka = SharedKafka::connect().unwrap();
        let topic = format!("autoscaling-{}", rand::random::<u64>());
        create_topic(&kafka.address(), &topic, PARTITIONS).unwrap();
        Self::Kafka { kafka, topic }
    }

    pub fn kinesis() -> Self {
        // A backlog is written at once.
        let limits = Limits {
            records_in: 0.0,
            bytes_in: 0.0,
            ..Limits::AWS
        };
        let kinesis = Kinesis::start(
            Settings {
                limits,
                ..Settings::default()
            },
            None,
        )
        .unwrap();
        let request = json!({"StreamName": "events", "ShardCount": SHARDS});
        kinesis.call("CreateStream", &request).unwrap();
        Self::Kinesis(kinesis)
    }

    /// The options of a table that reads all records.
    pub fn options(&self) -> String {
        match self {
            Self::Kafka { kafka, topic } => format!(
                "'connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{}',
                 'scan.startup.mode' = 'earliest-offset'",
                kafka.address()
            ),
            Self::Kinesis(kinesis) => format!(
                "'connector' = 'kinesis', 'stream' = 'events', 'source.init.position' = 'TRIM_HORIZON', {}",
                access(&kinesis.endpoint)
            ),
        }
    }

    /// Writes a record for each ID. Kinesis gets `per_request` of them at a time.
    pub fn write(&self, ids: impl Iterator<Item = u64>, per_request: usize) -> anyhow::Result<()> {
        let mut records = ids.map(|id| format!(r#"{{"id":{id}}}"#));
        match self {
            Self::Kafka { kafka, topic } => produce(&kafka.address(), topic, PARTITIONS, records),
            Self::Kinesis(kinesis) => loop {
                let entry = |record: String| json!({"Data": BASE64_STANDARD.encode(&record), "PartitionKey": record});
                let entries: Vec<_> = records.by_ref().take(per_request).map(entry).collect();
                if entries.is_empty() {
                    return Ok(());
                }
                let request = json!({"StreamName": "events", "Records": entries});
                let response = kinesis.call("PutRecords", &request)?;
                anyhow::ensure!(response["FailedRecordCount"] == 0, "{response}");
            },
        }
    }
}

/// Stops when it is dropped.
pub struct Load {
    rates: Sender<f64>,
    thread: JoinHandle<anyhow::Result<u64>>,
}

impl Load {
    pub fn start(input: Arc<Input>, per_second: f64) -> Self {
        let (rates, changes) = channel();
        let thread = std::thread::spawn(move || {
            let mut pace = Pace {
                changes,
                per_second,
                due: 0.0,
                at: Instant::now(),
                sent: 0,
            };
            input.write(pace.by_ref(), 1)?;
            Ok(pace.sent)
        });
        Self { rates, thread }
    }

    pub fn set_rate(&self, per_second: f64) {
        self.rates.send(per_second).unwrap();
    }

    /// Returns the number of records written.
    pub fn finish(self) -> u64 {
        drop(self.rates);
        self.thread.join().unwrap().unwrap()
    }
}

/// Yields each number when it is due, until the sender is dropped.
struct Pace {
    changes: Receiver<f64>,
    per_second: f64,
    due: f64,
    at: Instant,
    sent: u64,
}

impl Iterator for Pace {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        while self.sent as f64 >= self.due {
            match self.changes.recv_timeout(TICK) {
                Ok(per_second) => self.per_second = per_second,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
            let before = std::mem::replace(&mut self.at, Instant::now());
            self.due += (self.at - before).as_secs_f64() * self.per_second;
        }
        self.sent += 1;
        Some(self.sent - 1)
    }
}
