//! A job of several pipelines between which no rows flow: when a task manager dies, only those that it ran restart.

use std::ops::Range;
use std::time::Duration;

use serde_json::Value;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce, read_committed};
use weir_tests::services::SharedKafka;
use weir_tests::stream::Stream;

const PATIENCE: Duration = Duration::from_secs(90);
/// Of each pipeline that copies.
const COPIED: u64 = 9000;

/// A pipeline that copies numbers from one topic to another.
struct Copy {
    brokers: String,
    name: &'static str,
    guarantee: &'static str,
}

impl Copy {
    fn new(kafka: &SharedKafka, name: &'static str, guarantee: &'static str) -> Self {
        let brokers = kafka.address();
        for kind in ["in", "out"] {
            create_topic(&brokers, &format!("{name}-{kind}"), 1).unwrap();
        }
        Self {
            brokers,
            name,
            guarantee,
        }
    }

    fn tables(&self) -> String {
        let Self {
            brokers,
            name,
            guarantee,
        } = self;
        format!(
            "CREATE TABLE {name}_in (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{name}-in',
               'properties.bootstrap.servers' = '{brokers}', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset',
               'scan.bounded.mode' = 'specific-offsets', 'scan.bounded.specific-offsets' = 'partition:0,offset:{COPIED}');
             CREATE TABLE {name}_out (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{name}-out',
               'properties.bootstrap.servers' = '{brokers}', 'format' = 'json', 'sink.delivery-guarantee' = '{guarantee}',
               'sink.transactional-id-prefix' = '{name}');"
        )
    }

    fn insert(&self) -> String {
        let name = self.name;
        format!("INSERT INTO {name}_out SELECT id FROM {name}_in;")
    }

    fn produce(&self, ids: Range<u64>) {
        let records = ids.map(|id| format!("{{\"id\":{id}}}"));
        produce(&self.brokers, &format!("{}-in", self.name), 1, records).unwrap();
    }

    /// What has arrived, in order.
    fn arrived(&self) -> Vec<u64> {
        let topic = format!("{}-out", self.name);
        let lines = read_committed(&self.brokers, &topic, 1, PATIENCE).unwrap();
        let id = |line: &String| serde_json::from_str::<Value>(line).ok()?["id"].as_u64();
        lines.iter().filter_map(id).collect()
    }

    fn wait_for(&self, count: u64) {
        let what = format!("{count} rows of {}", self.name);
        let there = || (self.arrived().len() as u64 >= count).then_some(());
        eventually(&what, PATIENCE, there).unwrap();
    }
}

/// The task manager that runs subtask 1 of whatever has one.
fn second(cluster: &Cluster, job: &str) -> usize {
    let status = cluster.status(job).unwrap();
    let mut subtasks = status["subtasks"].as_array().unwrap().iter();
    let second = subtasks.find(|subtask| subtask["subtask"] == 1).unwrap();
    let address = second["address"].as_str().unwrap();
    let runs_at = |at: usize| {
        let process = cluster.task_managers[at].as_ref();
        process.is_some_and(|process| process.log_text().contains(address))
    };
    (0..cluster.task_managers.len())
        .find(|at| runs_at(*at))
        .unwrap()
}

#[test]
#[ignore = "long: make test-full"]
fn a_killed_task_manager_stops_only_the_pipelines_that_it_ran() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = Stream {
        brokers: kafka.address(),
        name: "regions".to_owned(),
        records: 60_000,
        keys: 100,
        partitions: 4,
    };
    stream.create_topics().unwrap();
    // A restart of the first would write rows twice; the second relies on checkpoints, of which it must miss none.
    let always = Copy::new(&kafka, "always", "at-least-once");
    let once = Copy::new(&kafka, "once", "exactly-once");
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let checkpoints = format!("file://{}/checkpoints", cluster.dir.path().display());
    let script = stream.script_with(
        &checkpoints,
        "500 ms",
        &(always.tables() + &once.tables()),
        "",
    );
    let script = script.replace("END;", &(always.insert() + &once.insert() + "END;"));
    let feed = stream.feed(Duration::from_secs(5));
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    cluster.wait_for_state(&job, "RUNNING", PATIENCE).unwrap();
    let alone = [
        &job,
        "--operator",
        "Sink: always_out",
        "--operator",
        "Sink: once_out",
        "--parallelism",
        "1",
    ];
    cluster.call("rescale", &alone).unwrap();
    let produce = |ids: Range<u64>| {
        always.produce(ids.clone());
        once.produce(ids);
    };
    produce(0..3000);
    always.wait_for(3000);
    once.wait_for(3000);
    cluster
        .wait_for_checkpoint_after_now(&job, PATIENCE)
        .unwrap();

    let victim = second(&cluster, &job);
    cluster.kill_task_manager(victim);
    eventually("the job restarts", PATIENCE, || {
        (cluster.status(&job).ok()?["state"] == "RESTARTING").then_some(())
    })
    .unwrap();
    produce(3000..6000);
    always.wait_for(6000);
    // There was no slot for the others all the time.
    let status = cluster.status(&job).unwrap();
    assert_eq!(status["state"], "RESTARTING", "{status}");
    cluster.start_task_manager(victim).unwrap();
    once.wait_for(6000);
    let status = cluster.wait_for_state(&job, "RUNNING", PATIENCE).unwrap();
    assert_eq!(status["restarts"], 1, "{status}");

    produce(6000..COPIED);
    feed.finish().unwrap();
    cluster.wait_for_state(&job, "FINISHED", PATIENCE).unwrap();
    let copied: Vec<u64> = (0..COPIED).collect();
    let exact = always.arrived() == copied && once.arrived() == copied;
    let checked = stream.check();
    if !exact || checked.is_err() {
        let logs = cluster.keep_logs();
        panic!("logs in {}: {exact}, {checked:?}", logs.display());
    }
}
