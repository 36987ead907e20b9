//! A kill in the middle of a bounded job, whose input the test holds open.

use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;
use weir_tests::cluster::Cluster;
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce};
use weir_tests::services::SharedKafka;

pub const WAIT: Duration = Duration::from_secs(180);
const PARTITIONS: u64 = 2;
const BATCHES_PER_SECOND: u64 = 50;

/// The numbers from 1 to `rows` in a topic. A job that reads them cannot finish before the last is sent.
pub struct Numbers {
    kafka: SharedKafka,
    topic: String,
    rows: u64,
    rows_per_second: u64,
}

impl Numbers {
    pub fn new(rows: u64, rows_per_second: u64) -> Self {
        assert_eq!(
            rows % (4 * PARTITIONS),
            0,
            "each quarter fills all partitions"
        );
        let kafka = SharedKafka::connect().unwrap();
        let topic = format!("numbers-{}", rand::random::<u64>());
        create_topic(&kafka.address(), &topic, PARTITIONS as i32).unwrap();
        Self {
            kafka,
            topic,
            rows,
            rows_per_second,
        }
    }

    /// The options of a table with one column.
    pub fn options(&self) -> String {
        let (brokers, end) = (self.kafka.address(), self.rows / PARTITIONS);
        format!(
            "'connector' = 'kafka', 'topic' = '{}', 'properties.bootstrap.servers' = '{brokers}', 'format' = 'csv',
             'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'specific-offsets',
             'scan.bounded.specific-offsets' = 'partition:0,offset:{end};partition:1,offset:{end}'",
            self.topic
        )
    }

    /// Sends a quarter of the rows, and waits for a checkpoint that has read some. The next half
    /// arrives while `fault` runs, and the rest afterwards.
    pub fn send_around(&self, cluster: &mut Cluster, job: &str, fault: impl FnOnce(&mut Cluster)) {
        cluster.wait_for_state(job, "RUNNING", WAIT).unwrap();
        let quarter = self.rows / 4;
        self.send(1..=quarter);
        eventually("a row is read", WAIT, || {
            let status = cluster.status(job).ok()?;
            let mut subtasks = status["subtasks"].as_array()?.iter();
            subtasks
                .find(|subtask| subtask["records_in"].as_u64() > Some(0))
                .cloned()
        })
        .unwrap();
        cluster.wait_for_checkpoint_after_now(job, WAIT).unwrap();
        // The fault meets a busy job, because the sender starts it.
        let (start, started) = mpsc::channel();
        let middle = (quarter + 1..=3 * quarter).inspect(move |number| {
            if *number == quarter + quarter / 2 {
                start.send(()).unwrap();
            }
        });
        std::thread::scope(|scope| {
            scope.spawn(|| self.send(middle));
            started.recv().unwrap();
            fault(cluster);
        });
        self.send(3 * quarter + 1..=self.rows);
    }

    /// Runs a script at parallelism 2 to its end, with a kill of the first task manager. Returns the last status.
    pub fn run_across_a_kill(&self, cluster: &mut Cluster, script: &str) -> Value {
        let job = cluster.submit(script, &["--parallelism", "2"]).unwrap();
        self.send_around(cluster, &job, |cluster| kill_and_recover(cluster, &job));
        cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap()
    }

    /// The pace spreads the rows over many requests of the sink.
    fn send(&self, numbers: impl Iterator<Item = u64>) {
        let batch = self.rows_per_second / BATCHES_PER_SECOND;
        let paced = numbers.map(|number| {
            if number % batch == 0 {
                std::thread::sleep(Duration::from_secs(1) / BATCHES_PER_SECOND as u32);
            }
            number.to_string()
        });
        produce(&self.kafka.address(), &self.topic, PARTITIONS as i32, paced).unwrap();
    }
}

/// Replaces the first task manager, and waits until the job runs again.
pub fn kill_and_recover(cluster: &mut Cluster, job: &str) {
    cluster.kill_task_manager(0);
    cluster.start_task_manager(0).unwrap();
    eventually("the job recovers", WAIT, || {
        let status = cluster.status(job).ok()?;
        (status["restarts"] != 0 && status["state"] == "RUNNING").then_some(())
    })
    .unwrap();
}
