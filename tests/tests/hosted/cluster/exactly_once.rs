//! A stateful Kafka-to-Kafka program through kills, rescales and an upgrade.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::sys::signal::Signal;
use weir_tests::cluster::Cluster;
use weir_tests::eventually::eventually;
use weir_tests::services::SharedKafka;
use weir_tests::{hosted, kafka};

use super::support::{Site, WAIT, options, signal, submit, wait_for_recovery, workers};

const LINE: &str = "1.20";
const PARTITIONS: i32 = 6;
/// A multiple of the partitions, so that the records of an account stay in one.
const ACCOUNTS: u64 = 600;
const UPGRADED: &str = ",v2";

fn payment(number: u64) -> (u64, u64) {
    (number % ACCOUNTS, number * 7919 % 1000)
}

/// What the program must write for the first `count` payments, in any order.
fn expected(count: u64) -> Vec<String> {
    let mut accounts = BTreeMap::<u64, (u64, u64)>::new();
    let running_total = |(account, amount): (u64, u64)| {
        let (count, total) = accounts.entry(account).or_default();
        (*count, *total) = (*count + 1, *total + amount);
        format!("{account},{count},{total}")
    };
    (0..count).map(payment).map(running_total).collect()
}

/// Writes payments until `stop` is set, and returns how many.
fn feed(brokers: &str, topic: &str, stop: &AtomicBool) -> u64 {
    let mut count = 0;
    let records = std::iter::from_fn(|| {
        if count % 60 == 0 {
            std::thread::sleep(Duration::from_millis(200));
        }
        (!stop.load(Ordering::Relaxed)).then(|| {
            let (account, amount) = payment(count);
            count += 1;
            format!("{account},{amount}")
        })
    });
    kafka::produce(brokers, topic, PARTITIONS, records).unwrap();
    count
}

/// Also stops the feeding thread if the test fails.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Kills a worker, a task manager, the leader and another worker in turn, at a random point of a checkpoint interval.
fn kill_one(cluster: &mut Cluster, job: &str, round: usize) {
    let restarts = cluster.status(job).unwrap()["restarts"].as_u64().unwrap();
    std::thread::sleep(Duration::from_millis(rand::random_range(0..1000)));
    let restarts = match round % 4 {
        1 => {
            let index = cluster.busy_task_manager(job).unwrap();
            cluster.kill_task_manager(index);
            cluster.start_task_manager(index).unwrap();
            restarts + 1
        }
        2 => {
            let index = cluster.leader().unwrap();
            cluster.kill_job_manager(index);
            cluster.start_job_manager(index).unwrap();
            restarts
        }
        _ => {
            let all = workers(cluster);
            signal(all[round / 2 % all.len()], Signal::SIGKILL);
            restarts + 1
        }
    };
    let status = wait_for_recovery(cluster, job, restarts);
    println!(
        "kill {round}: {} restarts; {}",
        status["restarts"], status["error"]
    );
}

#[test]
fn output_is_exact_through_one_kill_of_each_kind() {
    check_output(3, 2);
}

#[test]
#[ignore = "long: make test-full"]
fn output_is_exact_through_kills_rescales_and_an_upgrade() {
    check_output(20, 3);
}

/// Rescales after the fifth and tenth kill, and upgrades after the fifteenth.
fn check_output(kills: usize, task_managers: usize) {
    let jar = hosted::jar("tests/programs/kafka-totals", LINE);
    let broker = SharedKafka::connect().unwrap();
    let (brokers, id) = (broker.address(), rand::random::<u32>());
    let [input, output] = ["payments", "totals"].map(|name| format!("hosted-{name}-{id}"));
    kafka::create_topic(&brokers, &input, PARTITIONS).unwrap();
    kafka::create_topic(&brokers, &output, PARTITIONS).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Site::start(options(directory.path(), 3, task_managers, 2));
    // Every task manager has a subtask.
    let parallelism = (2 * task_managers - 1).to_string();

    let stop = AtomicBool::new(false);
    let (job, count) = std::thread::scope(|scope| {
        let feeder = scope.spawn(|| feed(&brokers, &input, &stop));
        let feeding = SetOnDrop(&stop);
        let mut job = submit(
            &cluster,
            &jar,
            LINE,
            &["--parallelism", &parallelism],
            &[&brokers, &input, &output],
        );
        wait_for_recovery(&cluster, &job, 0);
        for round in 0..kills {
            kill_one(&mut cluster, &job, round);
            match round {
                4 => drop(
                    cluster
                        .call("rescale", &[&job, "--parallelism", "6"])
                        .unwrap(),
                ),
                9 => drop(
                    cluster
                        .call("rescale", &[&job, "--parallelism", "5"])
                        .unwrap(),
                ),
                14 => {
                    let target = directory.path().join("savepoints").display().to_string();
                    let savepoint = cluster
                        .call("stop", &[&job, "--savepoint", &target])
                        .unwrap();
                    let flags = ["--parallelism", "6", "--from-savepoint", &savepoint];
                    job = submit(
                        &cluster,
                        &jar,
                        LINE,
                        &flags,
                        &[&brokers, &input, &output, UPGRADED],
                    );
                }
                _ => continue,
            }
            wait_for_recovery(&cluster, &job, 0);
        }
        drop(feeding);
        (job, feeder.join().unwrap())
    });

    let read = || kafka::read_committed(&brokers, &output, PARTITIONS, WAIT);
    let is_complete = |records: &Vec<String>| records.len() as u64 >= count;
    eventually("all totals are committed", WAIT, || {
        read().ok().filter(is_complete)
    })
    .unwrap();
    // Duplicates could still be waiting in a transaction.
    let status = wait_for_recovery(&cluster, &job, 0);
    let subtasks = status["subtasks"].as_array().unwrap();
    let lag = subtasks
        .iter()
        .filter_map(|it| it["activity"]["pending_records"].as_u64());
    assert!(lag.count() > 0, "no subtask reports Kafka's lag: {status}");
    let records = read().unwrap();
    let upgraded = records.iter().filter(|it| it.ends_with(UPGRADED)).count();
    assert_eq!(upgraded > 0, kills >= 15);
    assert!(upgraded < records.len());
    let mut actual: Vec<_> = records
        .iter()
        .map(|it| it.trim_end_matches(UPGRADED))
        .collect();
    let mut expected = expected(count);
    actual.sort_unstable();
    expected.sort_unstable();
    let difference = actual
        .iter()
        .zip(&expected)
        .find(|(one, other)| one != other);
    assert_eq!((actual.len(), difference), (expected.len(), None));
    println!("{count} records");
}
