//! A job leaves a task manager that sends heartbeats but cannot do its work.

use std::collections::BTreeSet;

use weir_tests::cluster::{Cluster, ClusterOptions, Role};
use weir_tests::eventually::eventually;
use weir_tests::metrics::{scrape, serving_at, values};
use weir_tests::ports::free_port;
use weir_tests::small_disk::{SmallDisk, ran_in_mount_namespace};
use weir_tests::wire::Block;

use super::numbers::{self, S3, WAIT, conf, options};

fn only_host(cluster: &Cluster, job: &str) -> Role {
    let hosts = cluster.hosts(job).unwrap();
    assert_eq!(hosts.len(), 1, "{hosts:?}");
    *hosts.first().unwrap()
}

/// Waits until the job runs on other task managers than all of these, and calls `meanwhile`.
fn leaves(cluster: &Cluster, job: &str, faulty: &BTreeSet<Role>, meanwhile: impl Fn()) {
    let left = eventually("the job leaves the faulty task managers", WAIT, || {
        meanwhile();
        cluster
            .status(job)
            .ok()
            .filter(|it| it["state"] == "RUNNING")?;
        let hosts = cluster.hosts(job).ok()?;
        (!hosts.is_empty() && !faulty.is_subset(&hosts)).then_some(())
    });
    left.unwrap_or_else(|error| panic!("{error}: {:?}", cluster.status(job)));
    numbers::commits_more(cluster, job);
}

fn with_full_disk(test: &str, submit: impl Fn(&Cluster) -> String) {
    if ran_in_mount_namespace(test) {
        return;
    }
    let metrics = format!("127.0.0.1:{}", free_port());
    let mut cluster = Cluster::start(ClusterOptions {
        job_manager_conf: serving_at(&metrics),
        ..options(1, 0)
    })
    .unwrap();
    let mut disks = Vec::new();
    for index in 0..3 {
        let data_dir = cluster.dir.path().join(format!("tm{index}"));
        disks.push((Role::TaskManager(index), SmallDisk::mount(data_dir, 24)));
        cluster.add_task_manager().unwrap();
    }
    let job = submit(&cluster);
    let faulty = only_host(&cluster, &job);
    let (_, disk) = disks.iter().find(|(role, _)| *role == faulty).unwrap();
    leaves(&cluster, &job, &[faulty].into(), || drop(disk.fill()));
    let avoided = values(&scrape(&metrics), "weir_avoided_task_managers");
    assert_eq!(avoided, [1.0]);
    numbers::cancel_and_check(&cluster, &job);
}

#[test]
fn a_job_leaves_a_full_disk() {
    with_full_disk("a_job_leaves_a_full_disk", |cluster| {
        numbers::start(cluster, "", 1)
    });
}

/// The stateless pipeline does not fail, so region failover would keep the slot.
#[test]
#[ignore = "long: make test-full"]
fn a_job_with_a_healthy_region_leaves_a_full_disk() {
    let test = "a_job_with_a_healthy_region_leaves_a_full_disk";
    with_full_disk(test, |cluster| {
        let both =
            "CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10');
            CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
            EXECUTE STATEMENT SET BEGIN INSERT INTO nowhere SELECT n FROM ticks; INSERT INTO files";
        let script = numbers::script(cluster, "").replace("INSERT INTO files", both) + " END;";
        let job = cluster.submit(&script, &[]).unwrap();
        numbers::commits_more(cluster, &job);
        job
    });
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_leaves_task_managers_that_cannot_reach_each_other() {
    // A second failure would take as long as the timeout for connecting to a peer.
    let cluster = Cluster::start(ClusterOptions {
        job_manager_conf: conf("jobmanager.avoid_after_failures", "1"),
        ..options(1, 4)
    })
    .unwrap();
    let job = numbers::start(&cluster, "", 2);
    let pair = cluster.hosts(&job).unwrap();
    cluster.partition(*pair.first().unwrap(), *pair.last().unwrap());
    leaves(&cluster, &job, &pair, || {});
}

fn without_storage(name: &str, block: Block, settings: &str) {
    let s3 = S3::start(name);
    let cluster = s3.cluster(options(1, 3));
    let job = numbers::start(&cluster, &format!("{}{settings}", S3::CHECKPOINTS), 1);
    let faulty = only_host(&cluster, &job);
    s3.wire.block(cluster.process(faulty), block);
    leaves(&cluster, &job, &[faulty].into(), || {});
    numbers::cancel_and_check(&cluster, &job);
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_leaves_a_task_manager_that_s3_refuses() {
    without_storage("refuses-one", Block::Forbidden, "");
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_leaves_a_task_manager_whose_uploads_hang() {
    let timeout = "SET 'execution.checkpointing.timeout' = '3 s';";
    without_storage("ignores-one", Block::Silence, timeout);
}
