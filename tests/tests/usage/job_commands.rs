//! Job commands with names and ID prefixes, their confirmations, and the sample configuration.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::ports::free_port;
use weir_tests::process::{Process, weir};
use weir_tests::said::{Said, said};

const WAIT: Duration = Duration::from_secs(60);

const SCRIPT: &str =
    "CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '50');
    CREATE TABLE o (n INT) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT n FROM t;";

fn cluster() -> Cluster {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 4,
        ..ClusterOptions::default()
    };
    Cluster::start(options).unwrap()
}

fn json_lines(output: &Said) -> Vec<Value> {
    let lines = output.fine().lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[test]
fn a_job_is_upgraded_by_its_name() {
    let cluster = cluster();
    let call = |name: &str, arguments: &[&str]| said(cluster.command(name).args(arguments));
    let checkpoints = cluster.dir.path().join("checkpoints");
    let checkpoints = format!("execution.checkpointing.dir={}", checkpoints.display());
    let submit = |arguments: &[&str]| {
        let settings = ["--set", "pipeline.name=Bob's orders", "--set", &checkpoints];
        let arguments = [&settings, arguments].concat();
        let job = cluster.submit(SCRIPT, &arguments).unwrap();
        cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
        job
    };
    let name = "Bob's orders";
    let first = submit(&[]);
    let status = |job: &str| {
        let printed = call("status", &[job, "--format", "json"]);
        serde_json::from_str::<serde_json::Value>(printed.fine()).unwrap()
    };
    assert_eq!(status(&first[..12])["name"], name);
    assert_eq!(status(name)["restored_from"], "");
    let directory = cluster.dir.path().join("savepoints").display().to_string();
    assert!(
        call("savepoint", &[name, &directory])
            .fine()
            .contains(&directory)
    );
    let savepoint = cluster
        .call("stop", &[name, "--savepoint", &directory])
        .unwrap();

    let second = submit(&["--from-savepoint", &savepoint]);
    let restored = status(name);
    assert_eq!(restored["job_id"], second.as_str());
    assert_eq!(restored["restored_from"], savepoint.as_str());
    let line = format!("restored from: {savepoint}\n");
    assert!(call("status", &[name]).fine().contains(&line));

    let rescaled = call("rescale", &[name, "--parallelism", "2"]);
    assert_eq!(rescaled.fine(), "");
    assert_eq!(
        rescaled.err,
        format!("Rescaled job {second} ({name}) to parallelism 2.\n")
    );

    let third = submit(&[]);
    call("cancel", &[name]).refuses(&["ambiguous", &second, &third]);
    call("cancel", &[""]).refuses(&["empty"]);
    let cancelled = call("cancel", &[&third[..31]]);
    assert_eq!(cancelled.fine(), "");
    assert_eq!(cancelled.err, format!("Cancelled job {third} ({name}).\n"));
    call("sql", &["-e", "STOP JOB 'Bob''s orders';"]).fine();
    assert_eq!(cluster.status(&second).unwrap()["state"], "CANCELED");
    // All jobs of the name have ended.
    assert_eq!(status(name)["job_id"], third.as_str());
}

#[test]
fn a_repeated_request_warns_that_its_job_has_ended() {
    let cluster = cluster();
    let script = cluster.dir.path().join("job.sql");
    let statements =
        "CREATE TABLE i (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
        CREATE TABLE o (n INT) WITH ('connector' = 'blackhole'); INSERT INTO o SELECT n FROM i;";
    std::fs::write(&script, statements).unwrap();
    let run = || {
        said(
            cluster
                .command("run")
                .arg(&script)
                .args(["--request-id", "r1"]),
        )
    };
    let first = run();
    assert_eq!(first.err, "");
    cluster.call("cancel", &[first.fine().trim()]).unwrap();
    let repeated = run();
    assert_eq!(repeated.fine(), first.fine());
    assert!(repeated.err.contains("already CANCELED"), "{repeated:?}");
}

#[test]
fn run_with_settings_reports_mistakes_where_they_are() {
    let cluster = cluster();
    let error = |script: &str, setting: &str| {
        let submitted = cluster.submit(script, &["--set", setting]);
        submitted.unwrap_err().to_string()
    };
    let misspelled = error(SCRIPT, "pipeline.nmae=x");
    assert!(
        misspelled.contains("--set: unknown option 'pipeline.nmae'"),
        "{misspelled}"
    );
    let position = error("\nDROP TABLE missing;", "pipeline.name=x");
    assert!(position.contains("line 2, column 12"), "{position}");
}

#[test]
fn a_script_without_dml_sync_leaves_its_job_on_the_cluster() {
    let cluster = cluster();
    let script = format!("SET 'table.dml-sync' = 'false'; {SCRIPT}");
    let output = said(
        cluster
            .command("sql")
            .args(["--format", "json", "-e", &script]),
    );
    let printed = json_lines(&output);
    let job = printed[0]["job_id"].as_str().unwrap();
    cluster.wait_for_state(job, "RUNNING", WAIT).unwrap();
}

fn is_healthy(port: u16) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(WAIT))?;
    stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response.ends_with("ok\n"))
}

#[test]
fn the_sample_configuration_serves_every_process_on_one_host() {
    let directory = tempfile::tempdir().unwrap();
    let mut triples = (0..100).map(|_| [free_port(), free_port(), free_port()]);
    let metrics = triples
        .find(|[a, b, c]| a + 1 == *b && b + 1 == *c)
        .unwrap();
    let yaml = include_str!("../../../examples/weir.yaml")
        .replace(":6123", &format!(":{}", free_port()))
        .replace(":9249", &format!(":{}", metrics[0]));
    std::fs::write(directory.path().join("weir.yaml"), yaml).unwrap();
    std::fs::write(directory.path().join("job.sql"), SCRIPT).unwrap();
    let command = |arguments: &[&str]| {
        let mut command = weir();
        command.current_dir(directory.path());
        command.args(arguments).args(["--config", "weir.yaml"]);
        command
    };
    let call = |arguments: &[&str]| said(&mut command(arguments));
    let log = directory.path().join("log");
    let _processes = ["jobmanager", "taskmanager", "taskmanager"]
        .map(|role| Process::start(&mut command(&["cluster", role]), &log).unwrap());

    let task_managers = eventually("both task managers register", WAIT, || {
        let listed = json_lines(&call(&[
            "cluster",
            "taskmanager",
            "list",
            "--format",
            "json",
        ]));
        (listed.len() == 2).then_some(listed)
    })
    .unwrap();
    assert_eq!(task_managers[0]["version"], env!("CARGO_PKG_VERSION"));
    let job_managers = json_lines(&call(&[
        "cluster",
        "jobmanager",
        "list",
        "--format",
        "json",
    ]));
    assert_eq!(job_managers[0]["version"], env!("CARGO_PKG_VERSION"));
    assert!(job_managers[0]["cluster_version"].as_u64() >= Some(1));
    for port in metrics {
        assert!(is_healthy(port).unwrap(), "{port}");
    }

    call(&[
        "job",
        "run",
        "job.sql",
        "--name",
        "sample",
        "--parallelism",
        "8",
    ])
    .fine();
    eventually("the job runs", WAIT, || {
        call(&["job", "list"])
            .fine()
            .contains("RUNNING")
            .then_some(())
    })
    .unwrap();
    assert!(
        call(&["job", "stop", "sample"])
            .fine()
            .contains("weir-data/savepoints/")
    );
}
