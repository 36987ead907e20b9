//! An application of build 90df8c1 is adopted during a rolling upgrade.

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::binary_of;
use weir_tests::service::TIMEOUT;

use crate::service::backups::pipeline::Pipeline;
use crate::service::failover::Site;

#[test]
#[ignore = "long: make test-full"]
fn output_is_exact_through_the_upgrade_and_a_later_recovery() {
    let storage = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        task_managers: 2,
        slots: 2,
        binary: Some(binary_of("90df8c1").unwrap()),
        job_manager_conf: vec![(
            "applications.storage".to_owned(),
            storage.path().display().to_string(),
        )],
        ..ClusterOptions::default()
    });
    let (mut site, mut pipeline) = (
        Site {
            cluster: cluster.unwrap(),
        },
        Pipeline::start(),
    );
    // Three subtasks need both task managers, so the releases exchange rows.
    site.define(&pipeline.script("'a'"), 3, "1s");
    site.app(&["deploy", "app.yaml"]).fine();
    pipeline.wait_for_output("a");
    site.app(&["snapshot", "app", "released"]).fine();

    let cluster = &mut site.cluster;
    cluster.use_binary(None);
    for index in 0..3 {
        cluster.stop_job_manager(index).unwrap();
        cluster.start_job_manager(index).unwrap();
        eventually("the job manager rejoins", TIMEOUT, || {
            cluster.job_manager_takes_part(index).then_some(())
        })
        .unwrap();
        pipeline.wait_for_output("a");
    }
    for index in 0..2 {
        cluster.stop_task_manager(index).unwrap();
        cluster.start_task_manager(index).unwrap();
        pipeline.wait_for_output("a");
    }

    for index in 0..3 {
        cluster.kill_job_manager(index);
    }
    for index in 0..3 {
        std::fs::remove_dir_all(cluster.dir.path().join(format!("jm{index}"))).unwrap();
        cluster.start_job_manager(index).unwrap();
    }
    eventually("there is a leader", TIMEOUT, || cluster.leader().ok()).unwrap();
    cluster.call("recover", &[]).unwrap();
    assert!(site.app(&["snapshots", "app"]).fine().contains("released"));
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}
