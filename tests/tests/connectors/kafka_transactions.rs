//! The exactly-once Kafka sink reuses its transactional IDs and connections, and ends only the right transactions.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce, read_committed};
use weir_tests::process::Process;
use weir_tests::services::SharedKafka;

use super::kafka_proxy::{END_TXN, INIT_PRODUCER_ID, ProxiedKafka};

const WAIT: Duration = Duration::from_secs(45);
/// Only savepoints commit.
const SELDOM: &str = "10 min";
const OFTEN: &str = "200 ms";

fn cluster(task_managers: usize, slots: u32) -> Cluster {
    Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers,
        slots,
        ..ClusterOptions::default()
    })
    .unwrap()
}

/// A job that copies numbers from one topic to another.
#[derive(Clone)]
struct Copier {
    brokers: String,
    input: String,
    output: String,
    prefix: String,
}

impl Copier {
    fn new(brokers: &str) -> Self {
        let input = format!("transactions-{}", rand::random::<u32>());
        create_topic(brokers, &input, 1).unwrap();
        let template = Self {
            brokers: brokers.to_owned(),
            prefix: input.clone(),
            output: String::new(),
            input,
        };
        template.to_new_topic()
    }

    fn to_new_topic(&self) -> Self {
        let output = format!("transactions-{}", rand::random::<u32>());
        create_topic(&self.brokers, &output, 1).unwrap();
        Self {
            output,
            ..self.clone()
        }
    }

    fn start(&self, cluster: &Cluster, interval: &str, arguments: &[&str]) -> String {
        let Self {
            brokers,
            input,
            output,
            prefix,
        } = self;
        let directory = cluster.dir.path().display();
        let script = format!(
            "SET 'execution.checkpointing.interval' = '{interval}';
             SET 'execution.checkpointing.dir' = '{directory}/checkpoints';
             SET 'execution.checkpointing.savepoint-dir' = '{directory}/savepoints';
             CREATE TABLE src (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{input}', 'format' = 'csv',
               'properties.bootstrap.servers' = '{brokers}', 'scan.startup.mode' = 'earliest-offset');
             CREATE TABLE dst (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{output}', 'format' = 'csv',
               'properties.bootstrap.servers' = '{brokers}', 'sink.delivery-guarantee' = 'exactly-once',
               'sink.transactional-id-prefix' = '{prefix}');
             INSERT INTO dst SELECT id FROM src;"
        );
        let job = cluster.submit(&script, arguments).unwrap();
        cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
        job
    }

    /// Like [`Self::start`], and waits for the checkpoint at the start, after which none follows.
    fn start_seldom(&self, cluster: &Cluster, arguments: &[&str]) -> String {
        let job = self.start(cluster, SELDOM, arguments);
        savepoint(cluster, &job);
        job
    }

    /// Feeds the running job, and waits until it has written the records, committed or not.
    fn feed(&self, ids: Range<u64>) {
        let end = || weir_tests::kafka::end_offset(&self.brokers, &self.output, 0).unwrap();
        let expected = end() + (ids.end - ids.start) as i64;
        self.append(ids);
        eventually("the records are written", WAIT, || {
            (end() >= expected).then_some(())
        })
        .unwrap();
    }

    fn append(&self, ids: Range<u64>) {
        produce(&self.brokers, &self.input, 1, ids.map(|id| id.to_string())).unwrap();
    }

    fn committed(&self) -> Vec<u64> {
        let records = read_committed(&self.brokers, &self.output, 1, WAIT).unwrap();
        let ids = records.iter().map(|id| id.trim().parse().unwrap());
        ids.collect()
    }

    #[track_caller]
    fn expect(&self, ids: impl Iterator<Item = u64>) {
        let expected = Vec::from_iter(ids);
        let committed = eventually("the records are committed", WAIT, || {
            Some(self.committed()).filter(|ids| ids.len() >= expected.len())
        });
        assert_eq!(committed.unwrap(), expected);
    }
}

fn savepoint(cluster: &Cluster, job: &str) -> String {
    let path = eventually("a savepoint completes", WAIT, || {
        cluster.call("savepoint", &[job]).ok()
    });
    path.unwrap().trim().to_owned()
}

/// Cancels a job while no task manager can abort its transactions.
fn abandon(cluster: &mut Cluster, job: &str) {
    cluster.kill_task_manager(0);
    cluster.call("cancel", &[job]).unwrap();
    cluster.start_task_manager(0).unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn ids_and_connections_are_reused_and_an_old_snapshot_commits_no_later_transaction() {
    let kafka = ProxiedKafka::start("pool");
    let copy = Copier::new(&kafka.brokers);
    let mut cluster = cluster(1, 1);
    let job = copy.start_seldom(&cluster, &[]);
    let transaction = |number: u64| {
        copy.feed(number * 10..number * 10 + 10);
        savepoint(&cluster, &job)
    };
    let savepoints: Vec<String> = (0..3).map(transaction).collect();
    let warm_up = kafka.take_requests();
    (3..12).map(transaction).for_each(drop);
    let steady = kafka.take_requests();
    let known: BTreeSet<usize> = warm_up.iter().map(|it| it.connection).collect();
    let new = steady.iter().filter(|it| !known.contains(&it.connection));
    assert_eq!(new.count(), 0, "{steady:?}");
    let count = |api_key| steady.iter().filter(|it| it.api_key == api_key).count();
    assert_eq!((count(INIT_PRODUCER_ID), count(END_TXN)), (0, 9));

    // This transaction stays open, under the ID of one of the three savepoints.
    copy.feed(120..130);
    abandon(&mut cluster, &job);
    // Restoring a savepoint without its marker repeats the commit. With another prefix and topic,
    // on another cluster, it does nothing else.
    let other = self::cluster(1, 3);
    let elsewhere = Copier {
        prefix: "elsewhere".to_owned(),
        ..copy.to_new_topic()
    };
    for savepoint in &savepoints {
        let directory = Path::new(savepoint.trim_start_matches("file://"));
        std::fs::remove_file(directory.join("_committed")).unwrap();
        elsewhere.start(&other, SELDOM, &["--from-savepoint", savepoint]);
    }
    copy.start(&cluster, OFTEN, &["--from-savepoint", &savepoints[2]]);
    copy.expect((0..120).chain(30..130));
    // The abort of the later transaction does not make the earlier ones look lost.
    let other = self::cluster(1, 3);
    for savepoint in &savepoints {
        elsewhere.start(&other, SELDOM, &["--from-savepoint", savepoint]);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_trial_copy_leaves_the_original_alone_and_a_rerun_ends_what_was_abandoned() {
    let kafka = SharedKafka::connect().unwrap();
    let copy = Copier::new(&kafka.address());
    let mut cluster = cluster(1, 3);
    let original = copy.start_seldom(&cluster, &[]);
    copy.feed(0..100);
    let from = savepoint(&cluster, &original);
    copy.feed(100..200);
    for prefix in [copy.prefix.clone(), format!("trial-{}", copy.prefix)] {
        let trial = Copier {
            prefix,
            ..copy.to_new_topic()
        };
        let job = trial.start(&cluster, OFTEN, &["--from-savepoint", &from]);
        trial.expect(100..200);
        cluster.call("cancel", &[&job]).unwrap();
    }
    // Even with the same prefix and topic.
    let twin = copy.start(&cluster, OFTEN, &["--from-savepoint", &from]);
    savepoint(&cluster, &original);
    copy.expect((0..200).chain(100..200));
    assert_eq!(cluster.status(&original).unwrap()["restarts"], 0);
    cluster.call("cancel", &[&twin]).unwrap();

    copy.feed(200..210);
    abandon(&mut cluster, &original);
    let rerun = copy.start_seldom(&cluster, &[]);
    let so_far = (0..200).chain(100..200).chain(0..210);
    eventually("the rerun commits all records", WAIT, || {
        savepoint(&cluster, &rerun);
        copy.committed().contains(&209).then_some(())
    })
    .unwrap();
    copy.expect(so_far.clone());

    // The same if the whole cluster is gone.
    copy.feed(210..220);
    cluster.kill_task_manager(0);
    drop(cluster);
    let cluster = self::cluster(1, 1);
    copy.start(&cluster, OFTEN, &[]);
    copy.expect(so_far.chain(0..220));
}

/// The first cluster dies before its commit reaches the broker.
#[test]
fn a_job_that_stopped_with_a_pending_transaction_resumes_exactly() {
    let kafka = ProxiedKafka::start("pending");
    let copy = Copier::new(&kafka.brokers);
    let mut first = cluster(1, 2);
    let job = copy.start_seldom(&first, &["--parallelism", "2"]);
    copy.feed(0..100);
    kafka.block(Some(END_TXN));
    kafka.take_requests();
    let target = first.dir.path().join("stopped");
    let mut stop = first.command("stop");
    let log = first.dir.path().join("stop.log");
    let _stop = Process::start(stop.args([&job, "--savepoint"]).arg(&target), &log).unwrap();
    eventually("the job tries to commit", WAIT, || {
        let mut requests = kafka.take_requests().into_iter();
        requests.find(|request| request.api_key == END_TXN)
    })
    .unwrap();
    first.kill_job_manager(0);
    first.kill_task_manager(0);
    assert!(copy.committed().is_empty());

    kafka.block(None);
    copy.append(100..200);
    let savepoint = std::fs::read_dir(target).unwrap().next().unwrap().unwrap();
    let savepoint = savepoint.path().display().to_string();
    let second = cluster(1, 1);
    let from = ["--from-savepoint", &savepoint, "--parallelism", "1"];
    copy.start(&second, OFTEN, &from);
    copy.expect(0..200);
}
