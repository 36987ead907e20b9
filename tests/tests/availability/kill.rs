//! kill -9 of task managers and of the leading job manager, at random and again and again, changes no result.
//!
//! `WEIR_SEEDS` (list of seeds), `WEIR_KILLS` and `WEIR_KILL_RECORDS` make it longer. `WEIR_KILL_UNALIGNED=1`: with a slow sink and
//! unaligned checkpoints.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::services::{Service, SharedKafka};
use weir_tests::stream::Stream;
use weir_tests::tier;

fn setting(name: &str, default: u64) -> u64 {
    let parse = |text: String| {
        text.parse()
            .unwrap_or_else(|_| panic!("{name} is '{text}': expected a number"))
    };
    std::env::var(name).map_or(default, parse)
}

fn pause(random: &mut StdRng, from_ms: u64, to_ms: u64) {
    std::thread::sleep(Duration::from_millis(random.random_range(from_ms..to_ms)));
}

/// Gives the numbers of job managers and task managers killed.
fn kill_at_random(
    cluster: &mut Cluster,
    job: &str,
    kills: u64,
    random: &mut StdRng,
) -> anyhow::Result<(u64, u64)> {
    let (mut job_managers, mut task_managers) = (0, 0);
    // Whatever the seed, both kinds of process are killed.
    let mut is_leader: Vec<bool> = (0..kills).map(|kill| kill % 3 == 1).collect();
    is_leader.shuffle(random);
    for is_leader in is_leader {
        pause(random, 1000, 4000);
        if is_leader {
            let leader = cluster.leader()?;
            cluster.kill_job_manager(leader);
            job_managers += 1;
            pause(random, 300, 1500);
            cluster.start_job_manager(leader)?;
        } else {
            // Four subtasks on three task managers with two slots each can leave one idle.
            let victim = random.random_range(0..cluster.task_managers.len());
            let victim = match task_managers {
                0 => eventually("a subtask runs", Duration::from_secs(60), || {
                    cluster.busy_task_manager(job).ok()
                })?,
                _ => victim,
            };
            cluster.kill_task_manager(victim);
            task_managers += 1;
            pause(random, 300, 1500);
            cluster.start_task_manager(victim)?;
        }
    }
    Ok((job_managers, task_managers))
}

fn run(seed: u64) -> anyhow::Result<()> {
    let kills = setting("WEIR_KILLS", if tier::is_full() { 12 } else { 3 });
    let kafka = SharedKafka::connect()?;
    let s3 = Service::s3(&format!("kill{seed}"))?;
    let stream = Stream {
        brokers: kafka.address(),
        name: format!("kill{seed}"),
        records: setting("WEIR_KILL_RECORDS", 50_000 * kills),
        keys: 500,
        partitions: 4,
    };
    stream.create_topics()?;
    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        task_managers: 3,
        slots: 2,
        s3_endpoint: Some(format!("http://{}", s3.address())),
        ..ClusterOptions::default()
    })?;
    let (settings, slow) = match setting("WEIR_KILL_UNALIGNED", 0) {
        0 => ("", ""),
        _ => (
            "SET 'execution.checkpointing.unaligned.enabled' = 'true';",
            ", 'sink.rows-per-second' = '8000'",
        ),
    };
    let checkpoints = format!("s3://weir/kill{seed}");
    let script = stream.script_with(&checkpoints, "2 s", settings, slow);
    let job = cluster.submit(&script, &["--parallelism", "4"])?;
    // The last records come behind the last kill.
    let feed = stream.feed(Duration::from_millis(3000 * kills));
    let mut random = StdRng::seed_from_u64(seed);
    let killed = kill_at_random(&mut cluster, &job, kills, &mut random);
    feed.finish()?;
    let (job_managers, task_managers) = killed?;
    let outcome = cluster
        .wait_for_state(&job, "FINISHED", Duration::from_secs(300))
        .and_then(|status| stream.check().map(|()| status));
    match outcome {
        Ok(status) => {
            println!(
                "seed {seed}: {} records, {job_managers} job managers and {task_managers} task managers killed, {} restarts",
                stream.records, status["restarts"]
            );
            let restarts = status["restarts"].as_u64().unwrap_or(u64::MAX);
            anyhow::ensure!(
                restarts > 0 || task_managers == 0,
                "no kill was felt: the test is vacuous"
            );
            Ok(())
        }
        Err(error) => {
            let logs = cluster.keep_logs();
            Err(error.context(format!("seed {seed}, logs in {}", logs.display())))
        }
    }
}

#[test]
fn kill_9_changes_no_result() {
    for seed in tier::seeds() {
        if let Err(error) = run(seed) {
            panic!("{error:#}");
        }
    }
}

/// Three leaders die one after the other; the job does not notice.
#[test]
#[ignore = "long: make test-full"]
fn a_killed_leader_restarts_no_job() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = Stream {
        brokers: kafka.address(),
        name: "leader".to_owned(),
        records: 60_000,
        keys: 50,
        partitions: 2,
    };
    stream.create_topics().unwrap();
    let options = ClusterOptions {
        job_managers: 3,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let checkpoints = format!(
        "file://{}",
        cluster.dir.path().join("checkpoints").display()
    );
    let job = cluster
        .submit(
            &stream.script(&checkpoints, "500 ms"),
            &["--parallelism", "2"],
        )
        .unwrap();
    let feed = stream.feed(Duration::from_secs(25));
    cluster
        .wait_for_state(&job, "RUNNING", Duration::from_secs(60))
        .unwrap();
    // In its stride: the start of a job is another matter.
    cluster
        .wait_for_checkpoint_after_now(&job, Duration::from_secs(30))
        .unwrap();
    for _ in 0..3 {
        let leader = cluster.leader().unwrap();
        cluster.kill_job_manager(leader);
        if let Err(error) = cluster.wait_for_checkpoint_after_now(&job, Duration::from_secs(30)) {
            let status = cluster.status(&job);
            panic!(
                "{error:#}, {status:?}; logs in {}",
                cluster.keep_logs().display()
            );
        }
        cluster.start_job_manager(leader).unwrap();
    }
    feed.finish().unwrap();
    let status = cluster
        .wait_for_state(&job, "FINISHED", Duration::from_secs(120))
        .unwrap();
    assert_eq!(status["restarts"], 0, "{status}");
    assert_eq!(status["attempt"], 1, "{status}");
    stream.check().unwrap();
}
