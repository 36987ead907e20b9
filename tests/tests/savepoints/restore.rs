//! Stop with savepoint at one parallelism, start from it at others: the rows are exact.

use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::services::SharedKafka;
use weir_tests::stream::Stream;

const WAIT: Duration = Duration::from_secs(120);

#[test]
#[ignore = "long: make test-full"]
fn a_job_goes_on_from_its_savepoint_at_other_parallelisms() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = Stream {
        brokers: kafka.address(),
        name: "savepoint".to_owned(),
        records: 90_000,
        keys: 100,
        partitions: 4,
    };
    stream.create_topics().unwrap();
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 3,
        slots: 1,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let folder = cluster.dir.path().display().to_string();
    let script = stream.script(&format!("file://{folder}/checkpoints"), "500 ms");
    let feed = stream.feed(Duration::from_secs(18));
    let mut job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    for parallelism in ["3", "1"] {
        cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
        cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
        let target = format!("{folder}/savepoints");
        let path = cluster
            .call("stop", &[&job, "--savepoint", &target])
            .unwrap();
        cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
        let arguments = ["--parallelism", parallelism, "--from-savepoint", &path];
        job = cluster.submit(&script, &arguments).unwrap();
    }
    feed.finish().unwrap();
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    if let Err(error) = stream.check() {
        let logs = cluster.keep_logs();
        panic!("logs in {}: {error:#}", logs.display());
    }
}
