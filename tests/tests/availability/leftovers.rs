//! An ended job leaves no files on task managers or in the checkpoint storage.

use weir_common::config::{S3Config, Secret};
use weir_snapshot::Store;
use weir_tests::cluster::{Cluster, Role};
use weir_tests::eventually::eventually;
use weir_tests::small_disk::{SmallDisk, ran_in_mount_namespace};
use weir_tests::wire::Block;

use super::numbers::{self, S3, WAIT, options};

/// Waits until the first task manager has, or does not have, local copies of a job.
fn has_copies(cluster: &Cluster, job: &str, expected: bool) {
    let copies = cluster.dir.path().join("tm0/copies").join(job);
    eventually(&format!("{copies:?} exists: {expected}"), WAIT, || {
        (copies.exists() == expected).then_some(())
    })
    .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn the_data_directory_is_empty_after_jobs_are_cancelled_stopped_or_finished() {
    let cluster = Cluster::start(options(1, 1)).unwrap();
    let endless = numbers::script(&cluster, "");
    let savepoints = cluster.dir.path().join("savepoints");
    let stop = ["--savepoint", savepoints.to_str().unwrap()];
    for (command, arguments) in [("cancel", &[][..]), ("stop", &stop)] {
        let job = cluster.submit(&endless, &[]).unwrap();
        has_copies(&cluster, &job, true);
        let arguments = [&[job.as_str()], arguments].concat();
        cluster.call(command, &arguments).unwrap();
        has_copies(&cluster, &job, false);
    }
    let job = cluster.submit(&endless.replace("1000000", "600"), &[]);
    let job = job.unwrap();
    has_copies(&cluster, &job, true);
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    has_copies(&cluster, &job, false);
    eventually(
        "only the marker, `lock` and `copies` are left",
        WAIT,
        || {
            let entries = std::fs::read_dir(cluster.dir.path().join("tm0")).ok()?;
            (entries.count() == 3).then_some(())
        },
    )
    .unwrap();
}

#[test]
fn a_task_manager_that_missed_the_end_of_a_job_deletes_its_copies() {
    let mut cluster = Cluster::start(options(1, 1)).unwrap();
    let job = numbers::start(&cluster, "", 1);
    cluster.kill_task_manager(0);
    cluster.call("cancel", &[&job]).unwrap();
    has_copies(&cluster, &job, true);
    cluster.start_task_manager(0).unwrap();
    has_copies(&cluster, &job, false);
}

#[test]
#[ignore = "long: make test-full"]
fn copies_of_a_job_that_runs_elsewhere_are_deleted_when_space_is_short() {
    if ran_in_mount_namespace("copies_of_a_job_that_runs_elsewhere_are_deleted") {
        return;
    }
    let mut cluster = Cluster::start(options(1, 0)).unwrap();
    let _disk = SmallDisk::mount(cluster.dir.path().join("tm0"), 24);
    cluster.add_task_manager().unwrap();
    let job = numbers::start(&cluster, "", 1);
    cluster.add_task_manager().unwrap();
    cluster.stop_task_manager(0).unwrap();
    has_copies(&cluster, &job, true);
    cluster.start_task_manager(0).unwrap();
    has_copies(&cluster, &job, false);
    numbers::commits_more(&cluster, &job);
}

#[test]
#[ignore = "long: make test-full"]
fn checkpoints_of_a_job_that_ends_during_an_s3_outage_are_deleted_afterwards() {
    let s3 = S3::start("owed");
    let cluster = s3.cluster(options(1, 1));
    let job = numbers::start(&cluster, S3::CHECKPOINTS, 1);
    let config = S3Config {
        endpoint: Some(s3.service.endpoint()),
        region: Some("us-east-1".to_owned()),
        access_key_id: Some("weirtest".to_owned()),
        secret_access_key: Some(Secret("weirtest123".to_owned())),
        ..S3Config::default()
    };
    let bucket = Store::open("s3://weir", &config).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let is_clean = || {
        runtime
            .block_on(bucket.list("checkpoints"))
            .unwrap()
            .is_empty()
    };

    let leader = Role::JobManager(0);
    s3.wire.block(cluster.process(leader), Block::Forbidden);
    cluster.call("cancel", &[&job]).unwrap();
    numbers::wait_for_log(&cluster, leader, "failed to delete unused checkpoint files");
    assert!(!is_clean());
    s3.wire.unblock();
    eventually("the bucket is clean", WAIT, || is_clean().then_some(())).unwrap();
}
