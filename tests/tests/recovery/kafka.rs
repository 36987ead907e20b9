//! Recovery of a job that copies a Kafka topic exactly once.

use std::ops::Range;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, end_offset, produce, read_committed};
use weir_tests::services::{Service, SharedKafka};

use super::copy_job::{CopyJob, WAIT};

struct Topics {
    brokers: String,
    input: String,
    output: String,
}

impl Topics {
    fn create(brokers: String) -> Self {
        let name = format!("recovery-{}", rand::random::<u32>());
        let [input, output] = ["in", "out"].map(|end| format!("{name}-{end}"));
        for topic in [&input, &output] {
            create_topic(&brokers, topic, 1).unwrap();
        }
        Self {
            brokers,
            input,
            output,
        }
    }

    fn script(&self, copy: &CopyJob, interval: &str, startup: &str) -> String {
        let Self {
            brokers,
            input,
            output,
        } = self;
        format!(
            "SET 'execution.checkpointing.interval' = '{interval}';
             SET 'execution.checkpointing.dir' = '{}';
             SET 'execution.checkpointing.savepoint-dir' = '{}';
             CREATE TABLE src (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{input}', 'format' = 'csv',
               'properties.bootstrap.servers' = '{brokers}', 'scan.startup.mode' = '{startup}');
             CREATE TABLE dst (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{output}', 'format' = 'csv',
               'properties.bootstrap.servers' = '{brokers}', 'sink.delivery-guarantee' = 'exactly-once',
               'sink.transactional-id-prefix' = '{output}');
             INSERT INTO dst SELECT id FROM src;",
            copy.path("checkpoints").display(),
            copy.path("savepoints").display(),
        )
    }

    fn feed(&self, ids: Range<u64>) {
        produce(&self.brokers, &self.input, 1, ids.map(|id| id.to_string())).unwrap();
    }

    /// Waits until the output has this many records, committed or not.
    fn wait_for_written(&self, count: i64) {
        eventually("the records are written", WAIT, || {
            (end_offset(&self.brokers, &self.output, 0).ok()? >= count).then_some(())
        })
        .unwrap();
    }

    fn committed(&self) -> Vec<u64> {
        let records = read_committed(&self.brokers, &self.output, 1, WAIT).unwrap();
        records
            .iter()
            .map(|id| id.trim().parse().unwrap())
            .collect()
    }
}

/// Waits until the brokers have forgotten all transactions that have ended so far, by watching
/// a newer transactional ID expire. Needs the topic "probe".
pub fn wait_for_expiry(brokers: &str) {
    let mut idle = Duration::from_secs(2);
    eventually("a transactional ID expires", WAIT, || {
        let probe: BaseProducer = ClientConfig::new()
            .set("bootstrap.servers", brokers)
            .set("transactional.id", format!("probe-{}", idle.as_secs()))
            .create()
            .unwrap();
        probe.init_transactions(WAIT).unwrap();
        // Using the ID would renew it, so it cannot be polled.
        std::thread::sleep(idle);
        idle += Duration::from_secs(1);
        probe.begin_transaction().unwrap();
        let record = BaseRecord::<(), str>::to("probe").payload("x");
        probe.send(record).map_err(|(error, _)| error).unwrap();
        probe.commit_transaction(WAIT).err().map(drop)
    })
    .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn savepoints_restore_after_the_brokers_have_forgotten_their_transactions() {
    let expiring = "transactional.id.expiration.ms=1500\n\
                    transaction.remove.expired.transaction.cleanup.interval.ms=200";
    let kafka = Service::kafka_with("forgotten", expiring).unwrap();
    let topics = Topics::create(kafka.address());
    create_topic(&topics.brokers, "probe", 1).unwrap();
    let copy = CopyJob::new();
    let job = copy.start(&topics.script(&copy, "10 min", "earliest-offset"), &[]);
    copy.cluster.call("savepoint", &[&job]).unwrap();
    topics.feed(0..100);
    topics.wait_for_written(100);
    let savepoint = eventually("the job stops", WAIT, || {
        copy.cluster.call("stop", &[&job]).ok()
    });
    let archived = copy.archive(&savepoint.unwrap());
    wait_for_expiry(&topics.brokers);

    topics.feed(100..200);
    let script = topics.script(&copy, "200 ms", "earliest-offset");
    copy.start(&script, &["--from-savepoint", &archived]);
    eventually("all records are committed", WAIT, || {
        topics.committed().contains(&199).then_some(())
    })
    .unwrap();
    assert_eq!(topics.committed(), Vec::from_iter(0..200));
}

#[test]
#[ignore = "long: make test-full"]
fn a_checkpoint_at_the_start_fixes_the_latest_offsets() {
    let kafka = SharedKafka::connect().unwrap();
    let topics = Topics::create(kafka.address());
    topics.feed(1000..1010);
    let mut copy = CopyJob::new();
    let job = copy.start(&topics.script(&copy, "10 min", "latest-offset"), &[]);
    copy.latest_snapshot(&job);
    topics.feed(0..100);
    topics.wait_for_written(100);

    copy.restart_task_manager();
    topics.feed(100..201);
    eventually("a savepoint commits the records", WAIT, || {
        copy.cluster.call("savepoint", &[&job]).ok()?;
        topics.committed().contains(&200).then_some(())
    })
    .unwrap();
    assert_eq!(topics.committed(), Vec::from_iter(0..201));
}
