//! Writes numbered records to a Kafka topic at an adjustable rate.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use weir_tests::kafka::produce;

const TICK: Duration = Duration::from_millis(50);

/// Stops when it is dropped.
pub struct Load {
    rates: Sender<f64>,
    thread: JoinHandle<anyhow::Result<u64>>,
}

impl Load {
    pub fn start(brokers: &str, topic: &str, partitions: i32, per_second: f64) -> Self {
        let (rates, changes) = channel();
        let (brokers, topic) = (brokers.to_owned(), topic.to_owned());
        let thread = std::thread::spawn(move || {
            let mut pace = Pace {
                changes,
                per_second,
                due: 0.0,
                at: Instant::now(),
                sent: 0,
            };
            let records = pace.by_ref().map(|id| format!(r#"{{"id":{id}}}"#));
            produce(&brokers, &topic, partitions, records)?;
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
