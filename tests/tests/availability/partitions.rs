//! Network partitions between job managers, task managers and the checkpoint storage.

use weir_tests::cluster::{Cluster, ClusterOptions, Role};
use weir_tests::eventually::eventually;
use weir_tests::wire::Block;

use super::numbers::{self, S3, WAIT, conf, options};

const PRINTING: &str = "
    SET 'restart-strategy.type' = 'exponential-delay';
    CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
    CREATE TABLE console (n BIGINT) WITH ('connector' = 'print');
    INSERT INTO console SELECT n FROM numbers;";

fn printed(cluster: &Cluster, role: Role) -> usize {
    cluster.process(role).log_text().matches("+I[").count()
}

fn prints(cluster: &Cluster, role: Role, rows: usize) {
    let wanted = printed(cluster, role) + rows;
    let has_printed = || (printed(cluster, role) >= wanted).then_some(());
    eventually("the task manager prints rows", WAIT, has_printed).unwrap();
}

fn another_leads(cluster: &Cluster, old: usize) {
    let other = || cluster.leader().ok().filter(|leader| *leader != old);
    eventually("another job manager leads", WAIT, other).unwrap();
}

/// Cuts the leader off from the task managers that `cut` selects, given those of the job.
fn survives_a_cut(task_managers: usize, cut: impl Fn(&Cluster, Role, Vec<Role>)) {
    let cluster = Cluster::start(options(3, task_managers)).unwrap();
    let job = numbers::start(&cluster, "", 2);
    let leader = cluster.leader().unwrap();
    let hosts = cluster.hosts(&job).unwrap().into_iter().collect();
    cut(&cluster, Role::JobManager(leader), hosts);
    another_leads(&cluster, leader);
    numbers::commits_more(&cluster, &job);
    let status = cluster.status(&job).unwrap();
    assert_eq!(status["attempt"], 1, "{status}");
}

#[test]
#[ignore = "long: make test-full"]
fn a_leader_without_task_managers_hands_over_and_the_job_continues() {
    survives_a_cut(2, |cluster, leader, hosts| {
        hosts.iter().for_each(|it| cluster.partition(leader, *it));
    });
}

#[test]
#[ignore = "long: make test-full"]
fn a_leader_that_loses_one_task_manager_of_a_job_hands_over() {
    survives_a_cut(3, |cluster, leader, hosts| {
        cluster.partition(leader, hosts[0]);
    });
}

#[test]
#[ignore = "long: make test-full"]
fn a_leader_that_gets_heartbeats_but_cannot_connect_hands_over() {
    let cluster = Cluster::start(options(3, 1)).unwrap();
    let job = numbers::start(&cluster, "", 1);
    let leader = cluster.leader().unwrap();
    cluster.block(Role::JobManager(leader), Role::TaskManager(0));
    another_leads(&cluster, leader);
    numbers::commits_more(&cluster, &job);
    numbers::cancel_and_check(&cluster, &job);
}

#[test]
#[ignore = "long: make test-full"]
fn a_leader_without_checkpoint_storage_hands_over() {
    let s3 = S3::start("refuses-leader");
    let cluster = s3.cluster(options(3, 1));
    let job = numbers::start(&cluster, S3::CHECKPOINTS, 1);
    let leader = cluster.leader().unwrap();
    let process = cluster.process(Role::JobManager(leader));
    s3.wire.block(process, Block::Forbidden);
    another_leads(&cluster, leader);
    numbers::commits_more(&cluster, &job);
    numbers::cancel_and_check(&cluster, &job);
}

#[test]
fn an_isolated_task_manager_ends_its_subtasks_and_works_again_later() {
    let mut cluster = Cluster::start(ClusterOptions {
        task_manager_conf: conf("taskmanager.isolation_timeout_ms", "4000"),
        ..options(1, 1)
    })
    .unwrap();
    let (isolated, other) = (Role::TaskManager(0), Role::TaskManager(1));
    let job = cluster.submit(PRINTING, &[]).unwrap();
    prints(&cluster, isolated, 1);
    cluster.add_task_manager().unwrap();
    cluster.partition(Role::JobManager(0), isolated);
    prints(&cluster, other, 1);
    cluster.call("cancel", &[&job]).unwrap();
    numbers::wait_for_log(&cluster, isolated, "attempt ended here");

    let before = printed(&cluster, isolated);
    cluster.submit(PRINTING, &[]).unwrap();
    prints(&cluster, other, 20);
    assert_eq!(printed(&cluster, isolated), before);
    cluster.heal();
    cluster.submit(PRINTING, &[]).unwrap();
    prints(&cluster, isolated, 1);
}

#[test]
#[ignore = "long: make test-full"]
fn jobs_run_on_while_job_managers_are_reachable_without_a_quorum() {
    let mut cluster = Cluster::start(ClusterOptions {
        task_manager_conf: conf("taskmanager.isolation_timeout_ms", "3000"),
        proxied: false,
        ..options(3, 1)
    })
    .unwrap();
    let job = cluster.submit(PRINTING, &[]).unwrap();
    cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
    let leader = cluster.leader().unwrap();
    cluster.kill_job_manager(leader);
    cluster.kill_job_manager((leader + 1) % 3);
    // These rows take more than twice the timeout.
    prints(&cluster, Role::TaskManager(0), 150);
    cluster.start_job_manager(leader).unwrap();
    let status = cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
    assert_eq!(status["attempt"], 1, "{status}");
}
