//! Rolling upgrades from the released binaries to the one under test.

use std::path::Path;
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::{binary_of, released_binary};
use weir_tests::said::weir_says;
use weir_tests::services::SharedKafka;
use weir_tests::stream::Stream;

const WAIT: Duration = Duration::from_secs(90);

const NEW_JOB: &str = "
    CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '100');
    CREATE TABLE discard (n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO discard SELECT n / 2 FROM numbers;";

/// The released job manager reports none, which means 1.
fn cluster_version(cluster: &Cluster) -> u32 {
    cluster.describe().unwrap().cluster_version.max(1)
}

/// Restarts a job manager with another binary, and waits until the job makes progress.
fn replace_job_manager(cluster: &mut Cluster, index: usize, binary: Option<&Path>, job: &str) {
    cluster.stop_job_manager(index).unwrap();
    start_job_manager(cluster, index, binary);
    eventually("the job manager rejoins", WAIT, || {
        cluster.job_manager_takes_part(index).then_some(())
    })
    .unwrap();
    cluster.wait_for_checkpoint_after_now(job, WAIT).unwrap();
}

fn start_job_manager(cluster: &mut Cluster, index: usize, binary: Option<&Path>) {
    cluster.use_binary(binary);
    cluster.start_job_manager(index).unwrap();
    cluster.use_binary(None);
}

fn upgrade_task_manager(cluster: &mut Cluster, index: usize, job: &str) {
    cluster.stop_task_manager(index).unwrap();
    cluster.start_task_manager(index).unwrap();
    eventually("the task manager registers", WAIT, || {
        (cluster.describe().ok()?.task_managers.len() == 2).then_some(())
    })
    .unwrap();
    cluster.wait_for_state(job, "RUNNING", WAIT).unwrap();
    cluster.wait_for_checkpoint_after_now(job, WAIT).unwrap();
}

/// Restarts the last, released job manager until an upgraded one is the leader.
fn elect_an_upgraded_leader(cluster: &mut Cluster, released: &Path, job: &str) {
    eventually("an upgraded leader", WAIT, || {
        if cluster.leader().unwrap() != 2 {
            return Some(());
        }
        replace_job_manager(cluster, 2, Some(released), job);
        None
    })
    .unwrap();
}

/// Starts the released binary on the data directory of job manager 3, and expects it to exit.
fn assert_released_job_manager_exits(cluster: &mut Cluster, released: &Path, error: &str) {
    start_job_manager(cluster, 2, Some(released));
    let mut process = cluster.job_managers[2].take().unwrap();
    let code = eventually("the job manager exits", WAIT, || process.exit_code());
    assert_eq!(code.unwrap(), 1);
    assert!(process.log_text().contains(error), "{}", process.log_text());
}

/// A stream, a cluster of a release, and the script that copies the stream exactly once.
fn start(kafka: &SharedKafka, name: &str, released: &Path) -> (Stream, Cluster, String) {
    let stream = Stream {
        brokers: kafka.address(),
        name: name.to_owned(),
        records: 150_000,
        keys: 50,
        partitions: 2,
    };
    stream.create_topics().unwrap();
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        task_managers: 2,
        slots: 3,
        binary: Some(released.to_owned()),
        ..ClusterOptions::default()
    })
    .unwrap();
    let checkpoints = cluster.dir.path().join("checkpoints");
    let script = stream.script(&format!("file://{}", checkpoints.display()), "1 s");
    (stream, cluster, script)
}

#[test]
#[ignore = "long: make test-full"]
fn a_rolling_upgrade_from_90df8c1_loses_and_repeats_no_row() {
    upgrade_with_a_rollback("90df8c1");
}

#[test]
#[ignore = "long: make test-full"]
fn a_rolling_upgrade_from_7830e55_loses_and_repeats_no_row() {
    upgrade_with_a_rollback("7830e55");
}

#[test]
#[ignore = "long: make test-full"]
fn a_rolling_upgrade_from_a9422052_loses_and_repeats_no_row() {
    upgrade_with_a_rollback("a9422052");
}

fn upgrade_with_a_rollback(commit: &str) {
    let released = binary_of(commit).unwrap();
    let kafka = SharedKafka::connect().unwrap();
    let (stream, mut cluster, script) = start(&kafka, &format!("upgrade-{commit}"), &released);
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    let feed = stream.feed(Duration::from_secs(45));
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();

    replace_job_manager(&mut cluster, 0, None, &job);
    replace_job_manager(&mut cluster, 0, Some(&released), &job);
    replace_job_manager(&mut cluster, 0, None, &job);
    upgrade_task_manager(&mut cluster, 0, &job);
    replace_job_manager(&mut cluster, 1, None, &job);
    replace_job_manager(&mut cluster, 2, None, &job);
    upgrade_task_manager(&mut cluster, 1, &job);

    feed.finish().unwrap();
    let timeout = Duration::from_secs(180);
    cluster.wait_for_state(&job, "FINISHED", timeout).unwrap();
    stream.check().unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn a_rolling_upgrade_loses_and_repeats_no_row() {
    let released = released_binary().unwrap();
    let kafka = SharedKafka::connect().unwrap();
    let (stream, mut cluster, script) = start(&kafka, "upgrade", &released);
    let arguments = ["--parallelism", "2", "--request-id", "r1"];
    let job = cluster.submit(&script, &arguments).unwrap();
    let feed = stream.feed(Duration::from_secs(60));
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();

    // Until the last job manager is upgraded, each one can be rolled back.
    replace_job_manager(&mut cluster, 0, None, &job);
    replace_job_manager(&mut cluster, 0, Some(&released), &job);
    replace_job_manager(&mut cluster, 0, None, &job);
    assert_eq!(cluster_version(&cluster), 1);
    upgrade_task_manager(&mut cluster, 0, &job);
    replace_job_manager(&mut cluster, 1, None, &job);
    elect_an_upgraded_leader(&mut cluster, &released, &job);
    assert_eq!(cluster_version(&cluster), 1);
    let refused = cluster.submit(NEW_JOB, &[]).unwrap_err().to_string();
    assert!(refused.contains("requires cluster version 2"), "{refused}");
    let addresses = cluster.addresses.join(",");
    let start = weir_says(&["app", "start", "orders", "--jobmanager", &addresses]);
    start.refuses(&["applications are not available yet", "cluster version 2"]);

    // A stopped job manager holds the version back as well.
    cluster.stop_job_manager(2).unwrap();
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
    assert_eq!(cluster_version(&cluster), 1);
    assert!(!cluster.logs_contain("cluster version raised"));
    replace_job_manager(&mut cluster, 2, None, &job);
    eventually("the cluster version rises", WAIT, || {
        (cluster_version(&cluster) == 5).then_some(())
    })
    .unwrap();

    // The released job manager has stored no digest of the request.
    assert_eq!(cluster.submit(&script, &arguments).unwrap(), job);
    let reused = cluster.submit(NEW_JOB, &arguments).unwrap_err().to_string();
    assert!(reused.contains("already used"), "{reused}");

    // Four slots are free, but the upgraded task manager has only three.
    let wide = cluster.submit(NEW_JOB, &["--parallelism", "4"]).unwrap();
    eventually("the new job waits for the last task manager", WAIT, || {
        let status = cluster.status(&wide).ok()?;
        status["error"].as_str()?.contains("too old").then_some(())
    })
    .unwrap();
    upgrade_task_manager(&mut cluster, 1, &job);
    cluster.wait_for_state(&wide, "FINISHED", WAIT).unwrap();

    cluster.stop_job_manager(2).unwrap();
    assert_released_job_manager_exits(&mut cluster, &released, "snapshot has format 4");
    replace_job_manager(&mut cluster, 2, None, &job);

    feed.finish().unwrap();
    let timeout = Duration::from_secs(180);
    cluster.wait_for_state(&job, "FINISHED", timeout).unwrap();
    stream.check().unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn a_released_job_manager_cannot_enter_an_upgraded_cluster() {
    let released = released_binary().unwrap();
    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        task_managers: 1,
        binary: Some(released.clone()),
        ..ClusterOptions::default()
    })
    .unwrap();
    let data = cluster.dir.path().join("jm2");
    let backup = cluster.dir.path().join("backup");
    for index in 0..3 {
        cluster.stop_job_manager(index).unwrap();
    }
    let copy = std::process::Command::new("cp")
        .arg("-r")
        .args([&data, &backup])
        .status();
    assert!(copy.unwrap().success());
    for index in 0..3 {
        start_job_manager(&mut cluster, index, None);
    }
    eventually("the cluster version rises", WAIT, || {
        (cluster_version(&cluster) == 5).then_some(())
    })
    .unwrap();

    // With its data from before the upgrade.
    cluster.stop_job_manager(2).unwrap();
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&backup, &data).unwrap();
    let too_old = "job manager 3 supports cluster versions up to 1";
    assert_released_job_manager_exits(&mut cluster, &released, too_old);

    // With no data.
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::remove_file(cluster.dir.path().join("jm2.log")).unwrap();
    start_job_manager(&mut cluster, 2, Some(&released));
    eventually("its request to join is refused", WAIT, || {
        let log = cluster.job_managers[2].as_ref()?.log_text();
        log.contains(too_old).then_some(())
    })
    .unwrap();
}
