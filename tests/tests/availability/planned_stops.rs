//! After SIGTERM, an at-least-once sink repeats nothing, although no periodic checkpoint covers its rows.

use std::path::Path;

use nix::sys::signal::Signal;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce, read_committed};
use weir_tests::process::{Process, weir};
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::services::SharedKafka;

/// Two topics, and the numbers that were written to the first.
struct Copy {
    kafka: SharedKafka,
    name: String,
    written: u32,
}

impl Copy {
    fn new() -> Self {
        let kafka = SharedKafka::connect().unwrap();
        let name = format!("planned-stop-{}", rand::random::<u64>());
        create_topic(&kafka.address(), &format!("{name}-in"), 3).unwrap();
        create_topic(&kafka.address(), &format!("{name}-out"), 1).unwrap();
        Self {
            kafka,
            name,
            written: 0,
        }
    }

    fn script(&self) -> String {
        let (name, brokers) = (&self.name, self.kafka.address());
        let options = format!(
            "'connector' = 'kafka', 'properties.bootstrap.servers' = '{brokers}', 'format' = 'csv'"
        );
        format!(
            "SET 'execution.checkpointing.interval' = '1 h'; SET 'parallelism.default' = '2';
             CREATE TABLE i (n INT) WITH ({options}, 'topic' = '{name}-in', 'scan.startup.mode' = 'earliest-offset');
             CREATE TABLE o (n INT) WITH ({options}, 'topic' = '{name}-out');
             INSERT INTO o SELECT n FROM (SELECT n, ROW_NUMBER() OVER (PARTITION BY n ORDER BY PROCTIME()) AS r FROM i) WHERE r = 1;"
        )
    }

    fn plain_script(&self, directory: &Path) -> String {
        let directory = directory.join("checkpoints");
        format!(
            "SET 'execution.checkpointing.dir' = 'file://{}'; {}",
            directory.display(),
            self.script()
        )
    }

    /// Writes to every partition, and waits for the copies. Repeated rows would precede them.
    fn assert_continues(&mut self) {
        let (brokers, new) = (self.kafka.address(), self.written..self.written + 30);
        self.written = new.end;
        let records = new.clone().map(|n| n.to_string());
        produce(&brokers, &format!("{}-in", self.name), 3, records).unwrap();
        let mut copied = eventually("the rows are copied", TIMEOUT, || {
            let rows = read_committed(&brokers, &format!("{}-out", self.name), 1, TIMEOUT).unwrap();
            let rows = Vec::from_iter(rows.iter().map(|row| row.trim().parse::<u32>().unwrap()));
            new.clone().all(|n| rows.contains(&n)).then_some(rows)
        })
        .unwrap();
        copied.sort_unstable();
        assert_eq!(copied, Vec::from_iter(0..self.written));
    }
}

fn start(copy: &mut Copy, job_managers: usize) -> (Cluster, String) {
    let cluster = Cluster::start(ClusterOptions {
        job_managers,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    })
    .unwrap();
    let job = cluster
        .submit(&copy.plain_script(cluster.dir.path()), &[])
        .unwrap();
    eventually("the first checkpoint", TIMEOUT, || {
        cluster.status(&job).ok()?["checkpoints"].get(0).map(drop)
    })
    .unwrap();
    copy.assert_continues();
    (cluster, job)
}

fn wait_for_exits<'a>(processes: impl IntoIterator<Item = &'a mut Option<Process>>) {
    for mut process in processes.into_iter().filter_map(Option::take) {
        assert_eq!(
            eventually("it exits", TIMEOUT, || process.exit_code()).unwrap(),
            0
        );
    }
}

fn start_again(cluster: &mut Cluster) {
    for index in 0..cluster.job_managers.len() {
        cluster.start_job_manager(index).unwrap();
    }
    for index in 0..2 {
        cluster.start_task_manager(index).unwrap();
    }
}

#[test]
fn weir_serve_repeats_nothing() {
    let (mut copy, mut service) = (Copy::new(), Service::start().unwrap());
    service.deploy("copy", &copy.script(), "").fine();
    service.wait_until_running("copy").unwrap();
    for _ in 0..2 {
        copy.assert_continues();
        assert_eq!(service.terminate().unwrap(), Some(0));
        service.restart().unwrap();
    }
    copy.assert_continues();
    assert_eq!(service.status("copy")["job"]["restarts"], 0);
}

#[test]
#[ignore = "long: make test-full"]
fn a_task_manager_whose_job_cannot_move_repeats_nothing() {
    let mut copy = Copy::new();
    let (mut cluster, job) = start(&mut copy, 1);
    cluster.stop_task_manager(0).unwrap();
    cluster.start_task_manager(0).unwrap();
    copy.assert_continues();
    assert_eq!(cluster.status(&job).unwrap()["restarts"], 0);
}

#[test]
fn a_cluster_that_is_stopped_at_once_repeats_nothing() {
    let mut copy = Copy::new();
    let (mut cluster, job) = start(&mut copy, 3);
    let processes = cluster.job_managers.iter().chain(&cluster.task_managers);
    processes
        .flatten()
        .for_each(|process| process.signal(Signal::SIGTERM));
    wait_for_exits(
        cluster
            .job_managers
            .iter_mut()
            .chain(&mut cluster.task_managers),
    );
    start_again(&mut cluster);
    copy.assert_continues();
    assert_eq!(cluster.status(&job).unwrap()["restarts"], 0);
}

#[test]
#[ignore = "long: make test-full"]
fn a_cluster_whose_followers_are_stopped_first_repeats_nothing() {
    let mut copy = Copy::new();
    let (mut cluster, job) = start(&mut copy, 3);
    let leader = cluster.leader().unwrap();
    cluster.stop_job_manager((leader + 1) % 3).unwrap();
    copy.assert_continues();
    assert_eq!(cluster.status(&job).unwrap()["attempt"], 1);
    for index in [(leader + 2) % 3, leader] {
        cluster.stop_job_manager(index).unwrap();
    }
    (0..2).for_each(|index| cluster.kill_task_manager(index));
    start_again(&mut cluster);
    copy.assert_continues();
}

#[test]
fn a_local_run_with_checkpoints_ends_with_a_savepoint() {
    let (mut copy, directory) = (Copy::new(), tempfile::tempdir().unwrap());
    let script = directory.path().join("copy.sql");
    std::fs::write(&script, copy.plain_script(directory.path())).unwrap();
    let mut arguments = Vec::new();
    for (log, signal) in [("first", Signal::SIGTERM), ("second", Signal::SIGINT)] {
        let mut command = weir();
        command
            .args(["job", "run", "--local"])
            .arg(&script)
            .args(&arguments);
        let mut process = Process::start(&mut command, &directory.path().join(log)).unwrap();
        copy.assert_continues();
        process.signal(signal);
        eventually("it exits", TIMEOUT, || process.exit_code()).unwrap();
        let output = process.log_text();
        let path = output
            .lines()
            .find_map(|line| line.strip_prefix("Savepoint: "));
        arguments = vec![
            "--from-savepoint".to_owned(),
            path.expect(&output).to_owned(),
        ];
    }
}
