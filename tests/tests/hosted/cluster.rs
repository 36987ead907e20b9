//! Flink programs on a cluster, where each job has a worker process on each of its task managers.

mod backpressure;
mod exactly_once;
mod support;

use std::path::Path;

use nix::sys::signal::Signal;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::metrics::{scrape, serving_at, values, values_with};
use weir_tests::ports::free_port;
use weir_tests::{hosted, tls};

use support::{Site, WAIT, is_alive, options, run, signal, submit, wait_for_recovery, workers};

const PROGRAMS: &str = "tests/programs/cluster";
const CLUSTER_TOKEN: &str = "member-token-0123456789";
const NATIVE_JOB: &str = "
    CREATE TABLE t (a INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
    CREATE TABLE o (a INT, n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT MOD(a, 8), COUNT(*) FROM t GROUP BY MOD(a, 8);";

/// Mutual TLS and enforced roles, configured through the environment and a file.
fn secured(directory: &Path, mut options: ClusterOptions) -> ClusterOptions {
    let token = directory.join("cluster.token");
    std::fs::write(&token, CLUSTER_TOKEN).unwrap();
    let config = directory.join("weir.yaml");
    let roles = "auth: {certificates: [{san: localhost, role: operator}]}";
    std::fs::write(&config, roles).unwrap();
    options.environment.extend([
        ("WEIR_CONFIG".to_owned(), config.display().to_string()),
        (
            "WEIR_AUTH__CLUSTER_TOKEN_FILE".to_owned(),
            token.display().to_string(),
        ),
    ]);
    tls::write_certificates(&directory.join("tls")).unwrap();
    options.tls = Some(directory.join("tls"));
    options
}

fn wait_for_log(cluster: &Cluster, text: &str) {
    eventually(text, WAIT, || cluster.logs_contain(text).then_some(())).unwrap();
}

/// Tells the `Faults` program to start a child process, and returns that process's ID.
fn spawn_child(cluster: &Cluster, requests: &Path) -> i32 {
    std::fs::write(requests.join("spawn"), "").unwrap();
    let is_running = |text: &str| {
        text.split(' ')
            .next()?
            .parse()
            .ok()
            .filter(|id| is_alive(*id))
    };
    eventually("the program starts a child", WAIT, || {
        let mut processes = cluster.task_managers.iter().flatten();
        processes.find_map(|it| it.log_text().split("child=").skip(1).find_map(is_running))
    })
    .unwrap()
}

fn wait_for_end(process: i32) {
    let what = format!("process {process} ends");
    eventually(&what, WAIT, || (!is_alive(process)).then_some(())).unwrap();
}

fn worker_directories(cluster: &Cluster, task_manager: usize) -> usize {
    let data = cluster.dir.path().join(format!("tm{task_manager}"));
    let names = std::fs::read_dir(data)
        .unwrap()
        .flatten()
        .map(|it| it.file_name());
    names
        .filter(|name| name.to_string_lossy().starts_with("worker-"))
        .count()
}

#[test]
#[ignore = "long: make test-full"]
fn a_jar_runs_across_secured_task_managers_beside_a_native_job() {
    let (directory, line) = (tempfile::tempdir().unwrap(), "1.20");
    let jar = hosted::jar(PROGRAMS, line);
    let options = secured(directory.path(), options(directory.path(), 1, 2, 2));
    let cluster = Site::start(options);
    let native = cluster.submit(NATIVE_JOB, &["--parallelism", "1"]).unwrap();
    cluster.wait_for_state(&native, "RUNNING", WAIT).unwrap();

    let count: u64 = 500_000;
    let arguments = ["--class", "Sums", "--parallelism", "3", "--wait"];
    run(&cluster, &jar, line, &arguments, &[&count.to_string()]).fine();
    for digit in 0..10 {
        let sum: u64 = (1..=count).filter(|number| number % 10 == digit).sum();
        wait_for_log(&cluster, &format!("sum of {digit} is {sum}."));
    }
    for (index, task_manager) in cluster.task_managers.iter().flatten().enumerate() {
        assert_eq!(
            task_manager
                .log_text()
                .matches("worker process started")
                .count(),
            1
        );
        assert_eq!(worker_directories(&cluster, index), 0);
    }
    assert_eq!(workers(&cluster), [0; 0]);
    assert_eq!(cluster.status(&native).unwrap()["restarts"], 0);
}

#[test]
#[ignore = "long: make test-full"]
fn a_failing_worker_restarts_only_its_job_and_names_the_cause() {
    let (directory, line) = (tempfile::tempdir().unwrap(), "2.3");
    let mut options = secured(directory.path(), options(directory.path(), 1, 2, 2));
    let limits = [
        ("worker.min_heap_bytes", "128mb"),
        ("taskmanager.memory_bytes", "128mb"),
    ];
    options
        .task_manager_conf
        .extend(limits.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let cluster = Site::start(options);
    let native = cluster.submit(NATIVE_JOB, &["--parallelism", "1"]).unwrap();
    cluster.wait_for_state(&native, "RUNNING", WAIT).unwrap();
    let requests = directory.path().display().to_string();
    let job = submit(
        &cluster,
        &hosted::jar(PROGRAMS, line),
        line,
        &["--parallelism", "3"],
        &[&requests],
    );
    wait_for_recovery(&cluster, &job, 0);
    let request = |action: &str| std::fs::write(directory.path().join(action), "").unwrap();
    let restarts_because = |restarts: u64, parts: &[&str]| {
        let error = wait_for_recovery(&cluster, &job, restarts)["error"].to_string();
        assert!(
            parts.iter().all(|part| error.contains(part)),
            "{parts:?}: {error}"
        );
    };

    let first = workers(&cluster);
    assert_eq!(first.len(), 2);
    for file in ["environ", "cmdline"] {
        let content = std::fs::read(format!("/proc/{}/{file}", first[0])).unwrap();
        let content = String::from_utf8_lossy(&content);
        for credential in [CLUSTER_TOKEN, "cluster.token", "key.pem", "weir.yaml"] {
            assert!(!content.contains(credential), "{credential} is in {file}");
        }
    }

    request("throw");
    restarts_because(1, &["IllegalStateException: thrown on request"]);
    assert_eq!(workers(&cluster), first, "workers outlive an attempt");

    signal(first[0], Signal::SIGKILL);
    restarts_because(2, &["worker process failed", "SIGKILL"]);
    assert!(workers(&cluster).contains(&first[1]));

    request("exit");
    restarts_because(3, &["System.exit()", "Faults$Saboteur.perform"]);

    request("allocate");
    restarts_because(4, &["OutOfMemoryError: Java heap space", "128 MiB"]);

    assert_eq!(cluster.status(&native).unwrap()["restarts"], 0);
}

#[test]
#[ignore = "long: make test-full"]
fn a_worker_exports_metrics_and_logs_and_is_killed_if_it_ignores_cancellation() {
    let (directory, line) = (tempfile::tempdir().unwrap(), "1.20");
    let address = format!("127.0.0.1:{}", free_port());
    let mut options = options(directory.path(), 1, 1, 1);
    options.task_manager_conf = serving_at(&address);
    options
        .task_manager_conf
        .push(("worker.cancel_timeout_ms".to_owned(), "2s".to_owned()));
    let cluster = Site::start(options);
    let requests = directory.path().display().to_string();
    let job = submit(
        &cluster,
        &hosted::jar(PROGRAMS, line),
        line,
        &[],
        &[&requests],
    );

    let operator = "flink_taskmanager_job_task_operator";
    let of_job = format!("job=\"{job}\"");
    let page = eventually("the program's counter is exported", WAIT, || {
        let page = scrape(&address);
        let labels = [
            &of_job,
            r#"Team="a \"b\"""#,
            r#"operator="saboteur""#,
            r#"subtask="0""#,
        ];
        let name = format!("{operator}_kinesisanalytics_Team_seen_rows");
        let seen = values_with(&page, &name, &labels);
        seen.iter().any(|rows| *rows > 0.0).then_some(page)
    })
    .unwrap();
    assert_eq!(values(&page, &format!("{operator}_answer")), [42.0]);
    assert_eq!(values(&page, &format!("{operator}_rate")).len(), 1);
    assert_eq!(values(&page, &format!("{operator}_broken")), [0.0; 0]);
    let median = values_with(&page, &format!("{operator}_sizes"), &[r#"quantile="0.5""#]);
    assert_eq!(median, [7.0]);
    assert_eq!(
        values(&page, "flink_taskmanager_Status_JVM_Memory_Heap_Used").len(),
        1
    );
    assert_eq!(
        values_with(&page, "weir_records_in_total", &[&of_job]).len(),
        2
    );
    assert_eq!(values(&page, "weir_workers"), [1.0]);
    let series = page
        .lines()
        .filter_map(|line| Some(line.rsplit_once(' ')?.0));
    let mut distinct = std::collections::BTreeSet::new();
    for series in series {
        assert!(distinct.insert(series), "{series} is repeated");
    }
    wait_for_log(&cluster, "Faults: opened with \"quotes\"");

    let child = spawn_child(&cluster, directory.path());
    std::fs::write(directory.path().join("hang"), "").unwrap();
    wait_for_log(&cluster, "Faults: hanging");
    let stacks = cluster.call("stacks", &[&job]).unwrap();
    assert!(stacks.contains("Faults$Saboteur.perform"), "{stacks}");
    cluster.call("cancel", &[&job]).unwrap();
    cluster.wait_for_state(&job, "CANCELED", WAIT).unwrap();
    wait_for_end(child);
    wait_for_log(&cluster, "Faults$Saboteur.perform");
    let page = eventually("the job's series are gone", WAIT, || {
        Some(scrape(&address)).filter(|page| !page.contains(&job))
    })
    .unwrap();
    let stuck = values_with(&page, "weir_worker_failures_total", &["stuck"]);
    assert_eq!(stuck, [1.0]);
    assert_eq!(workers(&cluster), [0; 0]);
}

#[test]
#[ignore = "long: make test-full"]
fn workers_follow_their_task_manager_through_freezes_drains_and_kills() {
    let (directory, line) = (tempfile::tempdir().unwrap(), "2.3");
    let mut options = options(directory.path(), 3, 2, 1);
    options.task_manager_conf = vec![("worker.heartbeat_timeout_ms".to_owned(), "8s".to_owned())];
    let mut cluster = Site::start(options);
    let requests = directory.path().display().to_string();
    let job = submit(
        &cluster,
        &hosted::jar(PROGRAMS, line),
        line,
        &[],
        &[&requests],
    );
    wait_for_recovery(&cluster, &job, 0);

    let first = workers(&cluster);
    let leader = cluster.leader().unwrap();
    cluster.kill_job_manager(leader);
    assert_eq!(wait_for_recovery(&cluster, &job, 0)["restarts"], 0);
    assert_eq!(workers(&cluster), first, "a new leader adopts the worker");

    let busy = cluster.busy_task_manager(&job).unwrap();
    cluster.stop_task_manager(busy).unwrap();
    assert!(cluster.logs_contain("drain complete"));
    assert!(!is_alive(first[0]));
    assert_eq!(wait_for_recovery(&cluster, &job, 0)["restarts"], 0);

    signal(workers(&cluster)[0], Signal::SIGSTOP);
    let error = wait_for_recovery(&cluster, &job, 1)["error"].to_string();
    assert!(error.contains("stopped responding"), "{error}");

    let (worker, child) = (
        workers(&cluster)[0],
        spawn_child(&cluster, directory.path()),
    );
    cluster.kill_task_manager(1 - busy);
    wait_for_end(worker);
    wait_for_end(child);
    assert_eq!(worker_directories(&cluster, 1 - busy), 0);
}

#[test]
#[ignore = "long: make test-full"]
fn a_task_manager_without_java_says_so() {
    let (directory, line) = (tempfile::tempdir().unwrap(), "1.20");
    let mut options = options(directory.path(), 1, 1, 1);
    let missing = directory.path().join("no-java").display().to_string();
    options.task_manager_conf = vec![("java.home".to_owned(), missing.clone())];
    let cluster = Site::start(options);
    let job = submit(
        &cluster,
        &hosted::jar(PROGRAMS, line),
        line,
        &["--class", "Sums"],
        &["10"],
    );
    let error = eventually("the job reports an error", WAIT, || {
        let error = cluster.status(&job).ok()?["error"].as_str()?.to_owned();
        (!error.is_empty()).then_some(error)
    })
    .unwrap();
    assert!(
        error.contains("java.home") && error.contains(&missing),
        "{error}"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_failing_main_refuses_the_deployment_and_leaves_nothing_behind() {
    let (directory, line) = (tempfile::tempdir().unwrap(), "1.20");
    let jar = hosted::jar(PROGRAMS, line);
    let cluster = Site::start(options(directory.path(), 1, 1, 1));
    let cases = [
        ("throw", "IllegalArgumentException: no such table: é"),
        ("halt", "exited with code 5"),
        ("allocate", "OutOfMemoryError: Java heap space"),
    ];
    for (action, cause) in cases {
        let mut command = hosted::weir();
        command.args(["app", "deploy"]).arg(&jar);
        command.args(["--name", action, "--class", "BadMain", "--flink", line]);
        command.args(["--jobmanager", &cluster.addresses[0], "--", action]);
        hosted::finish(&mut command).refuses(&[cause]);
        wait_for_log(&cluster, &format!("main() is about to {action}"));
        assert_eq!(worker_directories(&cluster, 0), 0);
    }
}
