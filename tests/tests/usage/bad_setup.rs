//! Bad configuration, bad calls and a broken environment: clear messages, bounded times, and what runs goes on.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::ports::free_port;
use weir_tests::process::{Process, weir};
use weir_tests::said::{Said, said, weir_says};
use weir_tests::small_disk::{SmallDisk, ran_in_mount_namespace};

const WAIT: Duration = Duration::from_secs(60);

/// An endless job with keyed state.
const COUNTING: &str = "CREATE TABLE t (a INT) WITH ('connector' = 'datagen', 'rows-per-second' = '200', 'fields.a.min' = '1', 'fields.a.max' = '50');
    CREATE TABLE o (a INT, n BIGINT, PRIMARY KEY (a) NOT ENFORCED) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT a, COUNT(*) FROM t GROUP BY a;";

fn small_cluster() -> Cluster {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        ..ClusterOptions::default()
    };
    Cluster::start(options).unwrap()
}

fn call(cluster: &Cluster, name: &str, arguments: &[&str]) -> Said {
    said(cluster.command(name).args(arguments))
}

fn with_checkpoints(folder: &Path, statements: &str) -> String {
    format!(
        "SET 'execution.checkpointing.interval' = '300 ms';
         SET 'execution.checkpointing.dir' = 'file://{}';
         {statements}",
        folder.display()
    )
}

/// `weir cluster ROLE --conf KEY=VALUE ...`
fn role(name: &str, conf: &[&str]) -> Command {
    let mut command = weir();
    command.args(["cluster", name]);
    for item in conf {
        command.args(["--conf", item]);
    }
    command
}

#[test]
fn an_unknown_configuration_key_is_refused_with_the_nearest() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("weir.yaml");
    std::fs::write(&file, "taskmanager:\n  slot: 3\n").unwrap();
    let file = file.display().to_string();
    weir_says(&["cluster", "taskmanager", "--config", &file]).refuses(&[
        "'taskmanager.slot'",
        "weir.yaml",
        "did you mean 'taskmanager.slots'?",
    ]);
    said(&mut role("jobmanager", &["jobmanager.data_dri=/tmp"])).refuses(&[
        "'jobmanager.data_dri'",
        "--conf",
        "did you mean 'jobmanager.data_dir'?",
    ]);
    said(&mut role("taskmanager", &["taskmanager.slots=many"]))
        .refuses(&["taskmanager.slots", "many"]);
    weir_says(&["cluster", "jobmanager", "--config", "/no/such/weir.yaml"])
        .refuses(&["/no/such/weir.yaml"]);
}

#[test]
fn a_mistake_in_job_defaults_fails_at_startup_and_names_its_source() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("weir.yaml").display().to_string();
    std::fs::write(
        &file,
        "job_defaults:\n  execution.checkpointing.intervall: 10 s\n",
    )
    .unwrap();
    for command in ["cluster jobmanager", "cluster taskmanager", "sql"] {
        said(weir().args(command.split(' ')).args(["--config", &file])).refuses(&[
            &format!("job_defaults in {file}"),
            "did you mean 'execution.checkpointing.interval'?",
        ]);
    }
    said(&mut role(
        "jobmanager",
        &["job_defaults.parallelism.default=many"],
    ))
    .refuses(&["job_defaults in --conf", "'many'"]);
}

#[test]
fn a_port_in_use_is_named() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().display();
    for name in ["jobmanager", "taskmanager"] {
        let data_dir = format!("{name}.data_dir={data}");
        let bind = format!("{name}.bind=\"{address}\"");
        said(&mut role(name, &[&data_dir, &bind])).refuses(&[&address, "in use"]);
    }
    let metrics = format!("metrics_address=\"{address}\"");
    said(&mut role("jobmanager", &[&metrics])).refuses(&["metrics_address", &address, "in use"]);
}

#[test]
fn a_data_folder_that_cannot_be_written_is_named() {
    for name in ["jobmanager", "taskmanager"] {
        let data_dir = format!("{name}.data_dir=/proc/weir");
        let bind = format!("{name}.bind=\"127.0.0.1:0\"");
        said(&mut role(name, &[&data_dir, &bind])).refuses(&["/proc/weir"]);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_manager_that_is_not_there_is_given_up_in_time() {
    let address = format!("127.0.0.1:{}", free_port());
    let output = weir_says(&["job", "list", "--jobmanager", &address]);
    output.refuses(&["cannot reach a leading job manager", &address]);
    let first = output.err.lines().next().unwrap();
    assert!(
        first.contains("retrying") && first.contains("refused"),
        "{first}"
    );
    assert!(!output.err.contains("TLS"), "{output:?}");
    // The client announces its limit, and warns at most every 5 s until then.
    let (_, announced) = first.split_once("retrying for ").unwrap();
    let (seconds, _) = announced.split_once(" s").unwrap();
    assert!(seconds.parse::<u32>().unwrap() <= 30, "{first}");
    assert!(
        output.err.matches("retrying for").count() <= 6,
        "{output:?}"
    );
}

#[test]
fn an_address_without_a_port_is_refused() {
    weir_says(&["job", "list", "--jobmanager", "localhost"]).refuses(&["localhost", "HOST:PORT"]);
}

#[test]
fn wrong_calls_to_a_cluster_are_refused() {
    let cluster = small_cluster();
    let unknown = "01a2093120000000000000000000abcd";
    for name in ["status", "cancel", "savepoint", "stop"] {
        call(&cluster, name, &[unknown]).refuses(&[unknown]);
        call(&cluster, name, &["not-an-id"]).refuses(&["not-an-id"]);
    }
    call(&cluster, "run", &["/no/such/script.sql"]).refuses(&["/no/such/script.sql"]);
    let script = cluster.dir.path().join("bad.sql");
    std::fs::write(&script, "SELECT 1;\nINSERT INTO nowhere SELECT 1;").unwrap();
    call(&cluster, "run", &[&script.display().to_string()]).refuses(&["line"]);
}

#[test]
fn a_savepoint_folder_that_cannot_be_written_does_not_disturb_the_job() {
    let cluster = small_cluster();
    let script = with_checkpoints(&cluster.dir.path().join("checkpoints"), COUNTING);
    let job = cluster.submit(&script, &[]).unwrap();
    cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
    let file = cluster.dir.path().join("file");
    std::fs::write(&file, "").unwrap();
    let below_a_file = file.join("savepoints").display().to_string();
    call(&cluster, "stop", &[&job, "--savepoint", &below_a_file])
        .refuses(&[&below_a_file, "the job keeps running"]);
    call(&cluster, "stop", &[&job, "--savepoint", "/proc/weir"])
        .refuses(&["/proc/weir", "not allowed"]);
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
    assert_eq!(cluster.status(&job).unwrap()["attempt"], 1);
}

#[test]
fn savepoints_that_do_not_fit_are_refused_by_name() {
    let cluster = small_cluster();
    let folder = cluster.dir.path().to_owned();
    let script = |name: &str, statements: &str| {
        let path = folder.join(name);
        std::fs::write(
            &path,
            with_checkpoints(&folder.join("checkpoints"), statements),
        )
        .unwrap();
        path.display().to_string()
    };
    let counting = script("counting.sql", COUNTING);
    let from = |path: &str, script: &str| {
        let said = call(
            &cluster,
            "run",
            &[script, "--from-savepoint", path, "--wait"],
        );
        assert_eq!(said.code, Some(1), "{said:?}");
        said
    };
    let nowhere = folder.join("nothing-here").display().to_string();
    from(&nowhere, &counting).refuses(&["cannot start from", "nothing-here"]);

    let job = cluster
        .submit(
            &with_checkpoints(&folder.join("checkpoints"), COUNTING),
            &[],
        )
        .unwrap();
    cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
    let target = folder.join("savepoints").display().to_string();
    let savepoint = cluster
        .call("stop", &[&job, "--savepoint", &target])
        .unwrap();
    let other = script(
        "other.sql",
        "CREATE TABLE t (a INT) WITH ('connector' = 'datagen', 'number-of-rows' = '5');
         CREATE TABLE o (a INT) WITH ('connector' = 'blackhole');
         INSERT INTO o SELECT a FROM t;",
    );
    from(&savepoint, &other).refuses(&["GroupAggregate", "--allow-non-restored-state"]);
}

#[test]
fn a_job_that_finds_no_slots_says_so() {
    let cluster = small_cluster();
    let job = cluster.submit(COUNTING, &["--parallelism", "8"]).unwrap();
    let reason = eventually("the status says what is missing", WAIT, || {
        let status = cluster.status(&job).ok()?;
        let error = status["error"].as_str()?.to_owned();
        error.contains("slots").then_some(error)
    })
    .unwrap();
    assert!(reason.contains('8') && reason.contains('2'), "{reason}");
    cluster.call("cancel", &[&job]).unwrap();
    cluster.wait_for_state(&job, "CANCELED", WAIT).unwrap();
}

#[test]
fn a_data_folder_of_another_cluster_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data").display().to_string();
    let of_cluster = |cluster: &str| {
        let (id, data_dir) = (
            format!("cluster_id={cluster}"),
            format!("jobmanager.data_dir={data}"),
        );
        role(
            "jobmanager",
            &[&id, &data_dir, "jobmanager.bind=\"127.0.0.1:0\""],
        )
    };
    let mut process = Process::start(&mut of_cluster("blue"), &folder.path().join("log")).unwrap();
    eventually("it leads", WAIT, || {
        process.log_text().contains("leads").then_some(())
    })
    .unwrap();
    process.kill_9();
    said(&mut of_cluster("green")).refuses(&["blue", "green", &data]);
}

#[test]
fn a_task_manager_of_another_cluster_says_why_it_finds_no_leader() {
    let address = format!("127.0.0.1:{}", free_port());
    let folder = tempfile::tempdir().unwrap();
    let start = |name: &str, cluster: &str, address: &str| {
        let conf = [
            format!("cluster_id={cluster}"),
            format!("{name}.data_dir={}", folder.path().join(name).display()),
            format!("{name}.{address}"),
        ];
        let conf: Vec<&str> = conf.iter().map(String::as_str).collect();
        let log = folder.path().join(format!("{name}.log"));
        Process::start(&mut role(name, &conf), &log).unwrap()
    };
    let _own = start("jobmanager", "blue", &format!("bind=\"{address}\""));
    let stranger = start(
        "taskmanager",
        "green",
        &format!("jobmanagers=[\"{address}\"]"),
    );
    eventually("the stranger says why", WAIT, || {
        stranger.log_text().contains("cluster 'blue'").then_some(())
    })
    .unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_manager_of_another_cluster_is_kept_out() {
    let addresses: Vec<String> = (0..3)
        .map(|_| format!("127.0.0.1:{}", free_port()))
        .collect();
    let peers: Vec<String> = addresses.iter().map(|a| format!("\"{a}\"")).collect();
    let folder = tempfile::tempdir().unwrap();
    let start = |index: usize, cluster: &str| {
        let conf = [
            format!("cluster_id={cluster}"),
            format!("jobmanager.id={}", index + 1),
            format!("jobmanager.bind={}", peers[index]),
            format!("jobmanager.peers=[{}]", peers.join(",")),
            format!(
                "jobmanager.data_dir={}",
                folder.path().join(index.to_string()).display()
            ),
        ];
        let conf: Vec<&str> = conf.iter().map(String::as_str).collect();
        let log = folder.path().join(format!("{index}.log"));
        Process::start(&mut role("jobmanager", &conf), &log).unwrap()
    };
    let own = [start(0, "blue"), start(1, "blue")];
    let stranger = start(2, "green");
    let refused = "refused a job manager of cluster 'green': this is cluster 'blue'";
    eventually("the stranger is refused", WAIT, || {
        own.iter()
            .any(|process| process.log_text().contains(refused))
            .then_some(())
    })
    .unwrap();
    eventually("the stranger says why", WAIT, || {
        stranger.log_text().contains("cluster 'blue'").then_some(())
    })
    .unwrap();
    eventually("the cluster works without it", WAIT, || {
        let list = said(weir().args(["job", "list", "--jobmanager", &addresses[..2].join(",")]));
        (list.code == Some(0)).then_some(())
    })
    .unwrap();
    let log = stranger.log_text();
    assert!(
        !log.contains("this job manager leads") && !log.contains("panicked"),
        "{log}"
    );
}

#[test]
fn a_full_disk_fails_checkpoints_and_not_the_job() {
    if ran_in_mount_namespace("a_full_disk_fails_checkpoints_and_not_the_job") {
        return;
    }
    let cluster = small_cluster();
    let disk = SmallDisk::mount(cluster.dir.path().join("disk"), 2);
    let script = with_checkpoints(&disk.path.join("checkpoints"), COUNTING);
    let tolerant = "--set=execution.checkpointing.tolerable-failed-checkpoints=1000";
    let job = cluster.submit(&script, &[tolerant]).unwrap();
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
    let ballast = disk.fill();
    let status = eventually("the status shows failed checkpoints", WAIT, || {
        let status = cluster.status(&job).ok()?;
        (status["failed_checkpoints"].as_u64()? >= 2).then_some(status)
    })
    .unwrap();
    let reason = status["last_checkpoint_failure"].as_str().unwrap();
    assert!(reason.contains("no space left on device"), "{reason}");
    assert!(reason.contains("checkpoints"), "no path in: {reason}");
    assert_eq!(status["state"], "RUNNING", "{status}");
    assert_eq!(status["restarts"], 0, "{status}");
    let text = cluster.call("status", &[&job]).unwrap();
    assert!(text.contains("no space left on device"), "{text}");
    std::fs::remove_file(ballast).unwrap();
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
    assert!(!cluster.logs_contain("panicked"));
    cluster.call("cancel", &[&job]).unwrap();
}
