//! Most or all of three job managers lose their disks, and the task manager keeps running.

use weir_tests::eventually::eventually;
use weir_tests::said::weir_says;
use weir_tests::service::TIMEOUT;

use crate::service::backups::pipeline::Pipeline;
use crate::service::failover::Site;

/// Kills all job managers under load, and starts these again with empty disks.
fn lose(storage: &tempfile::TempDir, disks: &[usize]) -> (Site, Pipeline) {
    let (mut site, pipeline) = (
        Site::start(&[("applications.storage", storage.path().to_str().unwrap())]),
        Pipeline::start(),
    );
    site.define(&pipeline.script("'a'"), 1, "300ms");
    site.app(&["deploy", "app.yaml"]).fine();
    pipeline.wait_for_output("a");
    pipeline.wait_for_output("a");
    for index in (0..3).rev() {
        site.cluster.kill_job_manager(index);
    }
    for index in disks {
        std::fs::remove_dir_all(site.cluster.dir.path().join(format!("jm{index}"))).unwrap();
        site.cluster.start_job_manager(*index).unwrap();
    }
    (site, pipeline)
}

/// The first job manager is the survivor.
fn rebuild_quorum(site: &mut Site) {
    let data = format!(
        "jobmanager.data_dir={}/jm0",
        site.cluster.dir.path().display()
    );
    weir_says(&["cluster", "jobmanager", "rebuild-quorum", "--conf", &data]).fine();
    site.cluster.start_job_manager(0).unwrap();
}

fn wait_for_log(site: &Site, text: &str) {
    eventually(text, TIMEOUT, || {
        site.cluster.logs_contain(text).then_some(())
    })
    .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn an_empty_majority_waits_for_the_survivor_which_rebuilds_the_quorum() {
    let storage = tempfile::tempdir().unwrap();
    let (mut site, mut pipeline) = lose(&storage, &[1, 2]);
    wait_for_log(
        &site,
        "founded only if all job managers are running and empty",
    );
    rebuild_quorum(&mut site);
    eventually("all three vote", TIMEOUT, || {
        let roles = site.cluster.job_manager_roles().ok()?;
        (roles.values().filter(|role| *role != "learner").count() == 3).then_some(())
    })
    .unwrap();
    site.cluster.call("recover", &[]).unwrap();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}

#[test]
#[ignore = "long: make test-full"]
fn a_plain_job_repeats_nothing_if_the_survivor_lacks_its_last_checkpoints() {
    let (mut site, mut pipeline) = (Site::start(&[]), Pipeline::start());
    let script = format!(
        "SET 'execution.checkpointing.interval' = '300 ms';
         SET 'execution.checkpointing.dir' = '{}/checkpoints';
         SET 'execution.checkpointing.num-retained' = '100'; {}",
        site.cluster.dir.path().display(),
        pipeline.script("'a'")
    );
    let job = site.cluster.submit(&script, &[]).unwrap();
    for _ in 0..2 {
        pipeline.wait_for_output("a");
    }
    site.cluster.kill_job_manager(0);
    for _ in 0..2 {
        pipeline.wait_for_output("a");
    }
    // A marker follows its commit, so the output must not change while the cluster is lost.
    pipeline.assert_exact();
    let rows = pipeline.rows();
    for _ in 0..2 {
        site.cluster
            .wait_for_checkpoint_after_now(&job, TIMEOUT)
            .unwrap();
    }
    site.cluster.kill_task_manager(0);
    for index in [1, 2] {
        site.cluster.kill_job_manager(index);
    }

    rebuild_quorum(&mut site);
    site.cluster.start_task_manager(0).unwrap();
    for _ in 0..5 {
        site.cluster
            .wait_for_checkpoint_after_now(&job, TIMEOUT)
            .unwrap();
    }
    assert_eq!(pipeline.rows(), rows);
}

#[test]
#[ignore = "long: make test-full"]
fn a_task_manager_obeys_a_new_cluster_only_after_the_recovery() {
    let storage = tempfile::tempdir().unwrap();
    let (site, mut pipeline) = lose(&storage, &[0, 1, 2]);
    let cluster = eventually("there is a leader", TIMEOUT, || {
        site.cluster.describe().ok()
    });
    wait_for_log(&site, "has founded a new cluster");
    assert!(cluster.unwrap().task_managers.is_empty());
    site.cluster.call("recover", &[]).unwrap();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}
