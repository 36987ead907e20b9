//! Job managers that restart at other addresses.

use weir_tests::cluster::{Cluster, ClusterOptions, Role};
use weir_tests::eventually::eventually;
use weir_tests::ports::free_port;

use super::numbers::WAIT;

pub fn three_job_managers() -> Cluster {
    Cluster::start(ClusterOptions {
        job_managers: 3,
        ..ClusterOptions::default()
    })
    .unwrap()
}

/// Restarts a job manager with an empty data directory, and waits until it votes again.
pub fn replace_disk(cluster: &mut Cluster, index: usize) {
    all_take_part(cluster);
    cluster.kill_job_manager(index);
    std::fs::remove_dir_all(cluster.dir.path().join(format!("jm{index}"))).unwrap();
    std::fs::remove_file(cluster.dir.path().join(format!("jm{index}.log"))).unwrap();
    cluster.start_job_manager(index).unwrap();
    let log = || cluster.process(Role::JobManager(index)).log_text();
    let votes = eventually("the job manager votes again", WAIT, || {
        let roles = cluster.job_manager_roles().ok()?;
        let votes = roles.get(&(index as u64 + 1))? != "learner";
        // The list shows the old directory at first, so the new one must have seen its promotion.
        (votes && log().contains("ROLE_VOTER")).then_some(())
    });
    votes.unwrap_or_else(|error| panic!("{error}: {:?}\n{}", cluster.job_manager_roles(), log()));
}

fn all_take_part(cluster: &Cluster) {
    eventually("all job managers take part", WAIT, || {
        let mut all = 0..cluster.job_managers.len();
        all.all(|index| cluster.job_manager_takes_part(index))
            .then_some(())
    })
    .unwrap();
}

fn new_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

#[test]
#[ignore = "long: make test-full"]
fn job_managers_with_replaced_disks_move_to_new_addresses() {
    let mut cluster = three_job_managers();
    replace_disk(&mut cluster, 1);
    replace_disk(&mut cluster, 2);
    for index in 0..3 {
        cluster.kill_job_manager(index);
        cluster.addresses[index] = new_address();
    }
    for index in 0..3 {
        cluster.start_job_manager(index).unwrap();
    }
    cluster.leader().unwrap();
    all_take_part(&cluster);
    assert_eq!(cluster.describe().unwrap().job_managers, cluster.addresses);
}

/// The others keep running, so their `jobmanager.peers` still has the old address.
#[test]
#[ignore = "long: make test-full"]
fn job_managers_move_one_at_a_time() {
    let mut cluster = three_job_managers();
    for index in 0..3 {
        all_take_part(&cluster);
        cluster.stop_job_manager(index).unwrap();
        cluster.addresses[index] = new_address();
        cluster.start_job_manager(index).unwrap();
    }
    all_take_part(&cluster);
    assert_eq!(cluster.describe().unwrap().job_managers, cluster.addresses);
}
