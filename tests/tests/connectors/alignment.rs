//! Tables whose watermarks are aligned: the fast one waits for the slow one, whatever task manager reads that.

use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce};
use weir_tests::services::SharedKafka;

const PATIENCE: Duration = Duration::from_secs(90);
/// Row n is of second n.
const DRIFT_S: u64 = 3600;
/// The generator's splits hand over blocks of 1024 rows in turn; a watermark is that of the last of them.
const BLOCKS: u64 = 20 * 1024;

struct Job {
    cluster: Cluster,
    brokers: String,
    id: String,
}

impl Job {
    /// The slow table gets as far as this second.
    fn slow_reaches(&self, second: u64) {
        put(&self.brokers, second);
    }

    /// Rows that were read of the fast table.
    fn read(&self) -> Option<u64> {
        let status = self.cluster.status(&self.id).ok()?;
        let subtasks = status["subtasks"].as_array()?.iter();
        let is_fast = |name: &str| name.contains("Source: fast");
        let fast = subtasks.filter(|subtask| subtask["vertex"].as_str().is_some_and(is_fast));
        fast.map(|subtask| subtask["records_in"].as_u64()).sum()
    }

    /// The fast table is read as far as the slow one allows. It stays there, and checkpoints are complete meanwhile.
    fn stops_behind(&self, slow: u64) {
        let limit = slow + DRIFT_S;
        let there = || self.read().filter(|read| *read > limit);
        eventually(&format!("more than {limit} rows are read"), PATIENCE, there).unwrap();
        for _ in 0..3 {
            self.cluster
                .wait_for_checkpoint_after_now(&self.id, PATIENCE)
                .unwrap();
        }
        let read = self.read().unwrap();
        assert!(read < limit + BLOCKS, "{read} rows, the limit is {limit}");
    }
}

fn put(brokers: &str, second: u64) {
    let record = format!("{{\"id\":{second}}}");
    produce(brokers, "slow", 1, std::iter::once(record)).unwrap();
}

fn script(brokers: &str, checkpoints: &str) -> String {
    let columns = "id BIGINT, ts AS TO_TIMESTAMP_LTZ(id * 1000, 3), WATERMARK FOR ts AS ts";
    let aligned = format!(
        "'scan.watermark.alignment.group' = 'g', 'scan.watermark.alignment.max-drift' = '{DRIFT_S} s',
         'scan.watermark.alignment.update-interval' = '20 ms'"
    );
    format!(
        "SET 'execution.checkpointing.interval' = '300 ms'; SET 'execution.checkpointing.dir' = '{checkpoints}';
         CREATE TABLE fast ({columns}) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000', 'fields.id.kind' = 'sequence',
           'fields.id.start' = '0', 'fields.id.end' = '1000000000', {aligned});
         CREATE TABLE slow ({columns}) WITH ('connector' = 'kafka', 'topic' = 'slow', 'properties.bootstrap.servers' = '{brokers}',
           'format' = 'json', 'scan.startup.mode' = 'earliest-offset', {aligned});
         CREATE TABLE o (id BIGINT) WITH ('connector' = 'blackhole');
         INSERT INTO o SELECT id FROM fast UNION ALL SELECT id FROM slow;"
    )
}

#[test]
fn a_fast_table_waits_for_a_slow_one_on_another_task_manager() {
    let kafka = SharedKafka::connect().unwrap();
    let brokers = kafka.address();
    create_topic(&brokers, "slow", 1).unwrap();
    put(&brokers, 0);
    // The only partition is read by one of them; of the fast table, each reads a half.
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let checkpoints = format!("file://{}/checkpoints", cluster.dir.path().display());
    let script = script(&brokers, &checkpoints);
    let id = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    let job = Job {
        cluster,
        brokers,
        id,
    };
    job.stops_behind(0);
    job.slow_reaches(50_000);
    job.stops_behind(50_000);
    job.cluster.call("cancel", &[&job.id]).unwrap();
    job.cluster
        .wait_for_state(&job.id, "CANCELED", PATIENCE)
        .unwrap();
}
