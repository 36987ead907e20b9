//! `weir job rescale` under load: the rows are exact, and no state is lost on the way up or down.

use std::time::{Duration, Instant};

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::services::SharedKafka;
use weir_tests::stream::Stream;
use weir_tests::tier;

fn most_subtasks_of_a_vertex(cluster: &Cluster, job: &str) -> usize {
    let status = cluster.status(job).unwrap();
    let subtasks = status["subtasks"].as_array().unwrap();
    let last = subtasks.iter().filter_map(|s| s["subtask"].as_u64()).max();
    last.map_or(0, |last| last as usize + 1)
}

#[test]
fn a_running_job_is_rescaled_up_and_down() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = Stream {
        brokers: kafka.address(),
        name: "rescale".to_owned(),
        records: if tier::is_full() { 90_000 } else { 36_000 },
        keys: 100,
        partitions: 4,
    };
    stream.create_topics().unwrap();
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 2,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let folder = cluster.dir.path().display().to_string();
    let script = stream.script(&format!("file://{folder}/checkpoints"), "500 ms");
    let feed = stream.feed(Duration::from_secs(if tier::is_full() { 10 } else { 4 }));
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    cluster
        .wait_for_state(&job, "RUNNING", Duration::from_secs(60))
        .unwrap();
    let refused = cluster
        .try_call("rescale", &[&job, "--parallelism", "5"])
        .unwrap();
    let message = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success());
    assert!(message.contains("needs 5 slots, 4 are free"), "{message}");
    for parallelism in ["4", "1", "3", "3"] {
        cluster
            .wait_for_checkpoint_after_now(&job, Duration::from_secs(60))
            .unwrap();
        let started = Instant::now();
        cluster
            .rescale(&job, &["--parallelism", parallelism])
            .unwrap();
        println!("to {parallelism}: {:?}", started.elapsed());
        let subtasks = most_subtasks_of_a_vertex(&cluster, &job);
        assert_eq!(subtasks.to_string(), parallelism);
    }
    feed.finish().unwrap();
    let status = cluster
        .wait_for_state(&job, "FINISHED", Duration::from_secs(120))
        .unwrap();
    assert_eq!(status["restarts"], 0, "{status}");
    assert_eq!(status["attempt"], 4, "{status}");
    if let Err(error) = stream.check() {
        let logs = cluster.keep_logs();
        panic!("logs in {}: {error:#}", logs.display());
    }
}

/// Parallelism by vertex name, in the order of the graph.
fn widths(cluster: &Cluster, job: &str) -> Vec<(String, u64)> {
    let status = cluster.status(job).unwrap();
    let vertices = status["vertices"].as_array().unwrap().iter();
    let width = |vertex: &serde_json::Value| {
        let name = vertex["vertex"].as_str()?.to_owned();
        Some((name, vertex["parallelism"].as_u64()?))
    };
    vertices.filter_map(width).collect()
}

#[test]
#[ignore = "long: make test-full"]
fn one_operator_is_rescaled_alone_and_keeps_its_parallelism() {
    let kafka = SharedKafka::connect().unwrap();
    let stream = Stream {
        brokers: kafka.address(),
        name: "operator".to_owned(),
        records: 60_000,
        keys: 100,
        partitions: 4,
    };
    stream.create_topics().unwrap();
    let options = ClusterOptions {
        job_managers: 3,
        task_managers: 2,
        slots: 2,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let folder = cluster.dir.path().display().to_string();
    let script = stream.script(&format!("file://{folder}/checkpoints"), "500 ms");
    let feed = stream.feed(Duration::from_secs(8));
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    cluster
        .wait_for_state(&job, "RUNNING", Duration::from_secs(60))
        .unwrap();
    let expect = |cluster: &Cluster, counts: u64, others: u64| {
        let widths = widths(cluster, &job);
        let named = |name: &str| name.ends_with("Sink: counts");
        assert_eq!(widths.iter().filter(|(name, _)| named(name)).count(), 1);
        for (name, width) in &widths {
            let expected = if named(name) { counts } else { others };
            assert_eq!(*width, expected, "{name} of {widths:?}");
        }
        let running = most_subtasks_of_a_vertex(cluster, &job) as u64;
        assert_eq!(running, counts.max(others));
    };
    let rescale = |cluster: &Cluster, arguments: &[&str]| {
        cluster
            .wait_for_checkpoint_after_now(&job, Duration::from_secs(60))
            .unwrap();
        cluster.rescale(&job, arguments).unwrap();
    };
    expect(&cluster, 2, 2);
    let unknown = ["--operator", "Sink: nobody", "--parallelism", "3"];
    let refused = cluster.try_call("rescale", &[&[job.as_str()], &unknown[..]].concat());
    let message = String::from_utf8_lossy(&refused.unwrap().stderr).into_owned();
    assert!(message.contains("no operator 'Sink: nobody'"), "{message}");
    rescale(
        &cluster,
        &["--operator", "Sink: counts", "--parallelism", "4"],
    );
    expect(&cluster, 4, 2);
    // Over a change of leader, a restart and a rescale of the job.
    let leader = cluster.leader().unwrap();
    cluster.kill_job_manager(leader);
    cluster.start_job_manager(leader).unwrap();
    cluster
        .wait_for_checkpoint_after_now(&job, Duration::from_secs(60))
        .unwrap();
    cluster.kill_task_manager(1);
    cluster.start_task_manager(1).unwrap();
    eventually("the job restarts", Duration::from_secs(60), || {
        let status = cluster.status(&job).ok()?;
        (status["restarts"] == 1 && status["state"] == "RUNNING").then_some(())
    })
    .unwrap();
    rescale(&cluster, &["--parallelism", "3"]);
    expect(&cluster, 4, 3);
    rescale(
        &cluster,
        &["--operator", "Sink: counts", "--parallelism", "1"],
    );
    expect(&cluster, 1, 3);
    feed.finish().unwrap();
    cluster
        .wait_for_state(&job, "FINISHED", Duration::from_secs(120))
        .unwrap();
    if let Err(error) = stream.check() {
        let logs = cluster.keep_logs();
        panic!("logs in {}: {error:#}", logs.display());
    }
}
