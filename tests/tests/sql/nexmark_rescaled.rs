//! All of Nexmark's queries as one job that is rescaled again and again while its events come: the rows are Flink's.

use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::kafka::{create_topic, produce};
use weir_tests::nexmark::{prelude_with, queries, statement_set, unpack_events, wrong_answers};
use weir_tests::services::SharedKafka;

/// Long enough for the run in which every batch evicts.
const TIMEOUT: Duration = Duration::from_secs(1500);
const PARALLELISMS: [&str; 3] = ["3", "1", "2"];
/// Events come by tens, and with so long between them as long as a rescale is under way.
const PAUSE: Duration = Duration::from_millis(5);

#[test]
#[ignore = "long: make test-full"]
fn every_kind_of_state_is_handed_over() {
    let kafka = SharedKafka::connect().unwrap();
    let brokers = kafka.address();
    create_topic(&brokers, "events", 1).unwrap();
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 2,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let folder = cluster.dir.path();
    let events = unpack_events(folder).unwrap();
    let text = std::fs::read_to_string(&events).unwrap();
    let lines: Vec<&str> = text.lines().collect();
    let topic = format!(
        "'connector' = 'kafka', 'topic' = 'events', 'properties.bootstrap.servers' = '{brokers}', 'scan.startup.mode' = 'earliest-offset', \
         'scan.bounded.mode' = 'specific-offsets', 'scan.bounded.specific-offsets' = 'partition:0,offset:{}'",
        lines.len()
    );
    let script = format!(
        "SET 'execution.checkpointing.dir' = 'file://{}/checkpoints'; SET 'execution.checkpointing.interval' = '10 s';\n{}{}",
        folder.display(),
        prelude_with(&events, &topic),
        statement_set(&queries(), folder)
    );
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    cluster.wait_for_state(&job, "RUNNING", TIMEOUT).unwrap();
    let parts = lines.chunks(lines.len().div_ceil(PARALLELISMS.len() + 2));
    for (number, part) in parts.enumerate() {
        std::thread::scope(|scope| {
            let rescale = scope.spawn(|| {
                if let Some(parallelism) = number.checked_sub(1).and_then(|at| PARALLELISMS.get(at))
                {
                    cluster
                        .rescale(&job, &["--parallelism", parallelism])
                        .unwrap();
                }
            });
            let paced = part.chunks(10).flat_map(|ten| {
                if !rescale.is_finished() {
                    std::thread::sleep(PAUSE);
                }
                ten.iter().map(|line| (*line).to_owned())
            });
            produce(&brokers, "events", 1, paced).unwrap();
        });
    }
    let status = cluster.wait_for_state(&job, "FINISHED", TIMEOUT).unwrap();
    assert_eq!(status["restarts"], 0, "{}", status["error"]);
    let failures = wrong_answers(&queries(), folder);
    if !failures.is_empty() {
        panic!(
            "files in {}:\n{}",
            cluster.keep_logs().display(),
            failures.join("\n")
        );
    }
}
