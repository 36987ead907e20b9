//! Requests to a follower, before and during a leader election.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{Reply, Request};
use weir_tests::process::Process;
use weir_tests::service::TIMEOUT;

use super::cluster::http_address;
use super::{msf, rpc};

fn post(address: &str, path: &str, body: &Value) -> Request {
    Request::new(address, "POST", path).json(body)
}

/// The first row of a query in a new SQL Gateway session, or `None` if an election ends the session.
fn query(address: &str, statement: &str) -> Option<Value> {
    let send = |request: Request| {
        let reply = request.send();
        (![404, 503].contains(&reply.status)).then(|| reply.expect(200))
    };
    let opened = send(post(address, "/v1/sessions", &json!({})))?;
    let session = format!("/v1/sessions/{}", opened["sessionHandle"].as_str().unwrap());
    let body = json!({"statement": statement});
    let started = send(post(address, &format!("{session}/statements"), &body))?;
    let operation = started["operationHandle"].as_str().unwrap();
    let mut uri = format!("{session}/operations/{operation}/result/0");
    let fetch = || {
        let Some(page) = send(Request::new(address, "GET", &uri)) else {
            return Some(None);
        };
        let row = &page["results"]["data"][0]["fields"];
        if row.is_null() {
            uri = page["nextResultUri"].as_str().unwrap().to_owned();
        }
        (!row.is_null()).then(|| Some(row.clone()))
    };
    eventually("a row", TIMEOUT, fetch).unwrap()
}

fn start(slots: u32) -> anyhow::Result<(tempfile::TempDir, Cluster)> {
    let dir = tempfile::tempdir()?;
    let config = json!({"log": {"format": "json"},
        "applications": {"storage": dir.path().join("applications")}});
    let path = dir.path().join("weir.yaml");
    std::fs::write(&path, config.to_string())?;
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        task_managers: 1,
        slots,
        heartbeat_timeout_ms: Some(30_000),
        environment: vec![("WEIR_CONFIG".to_owned(), path.display().to_string())],
        ..ClusterOptions::default()
    })?;
    Ok((dir, cluster))
}

#[test]
#[ignore = "long: make test-full"]
fn every_protocol_waits_for_a_new_leader() -> anyhow::Result<()> {
    let (_dir, mut cluster) = start(1)?;
    let leader = cluster.leader()?;
    let follower = &http_address(&cluster, (leader + 1) % 3)?;
    let row = eventually("a query", TIMEOUT, || query(follower, "SELECT 6 * 7"))?;
    assert_eq!(row, json!([42]));

    cluster.kill_job_manager(leader);
    let upload = Request::new(follower, "POST", "/api/artifacts?name=a.jar")
        .header("content-type", "application/octet-stream");
    let requests = [
        msf(follower, "ListApplications", &json!({})),
        Request::new(follower, "GET", "/jobs/overview"),
        rpc(follower, "JobService/GetCluster", &json!({})),
        post(follower, "/v1/sessions", &json!({})),
        upload.body("content"),
    ];
    // Each is sent once, before the election has ended.
    for stream in requests.map(|it| it.start()) {
        Reply::read(stream, true).expect(200);
    }
    Ok(())
}

#[test]
#[ignore = "long: make test-full"]
fn a_stop_that_loses_its_leader_succeeds_once_for_the_cli_and_the_gateway() -> anyhow::Result<()> {
    const SCRIPT: &str =
        "CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10');
        CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
        INSERT INTO nowhere SELECT n FROM ticks;";
    let (dir, mut cluster) = start(2)?;
    let jobs = [cluster.submit(SCRIPT, &[])?, cluster.submit(SCRIPT, &[])?];
    for job in &jobs {
        cluster.wait_for_state(job, "RUNNING", TIMEOUT)?;
    }
    let targets = ["cli", "gateway"].map(|name| dir.path().join(name));
    let leader = cluster.leader()?;
    let follower = &http_address(&cluster, (leader + 1) % 3)?;

    // Neither call can end while the task manager is frozen.
    cluster.signal_task_manager(0, Signal::SIGSTOP);
    let mut command = cluster.command("stop");
    command.args([&jobs[0], "--savepoint"]).arg(&targets[0]);
    let mut cli = Process::start(&mut command, &dir.path().join("stop.log"))?;
    let body = json!({"jobId": jobs[1], "savepointDirectory": targets[1], "requestId": "once"});
    let call = rpc(follower, "JobService/StopJob", &body).start();
    for job in &jobs {
        let has_begun = |status: &Value| status["pending_checkpoint"].is_object();
        eventually("the stop begins", TIMEOUT, || {
            cluster.status(job).ok().filter(has_begun)
        })?;
    }
    cluster.kill_job_manager(leader);
    cluster.signal_task_manager(0, Signal::SIGCONT);

    let answer = Reply::read(call, true).expect(200);
    let code = eventually("the command ends", TIMEOUT, || cli.exit_code())?;
    assert_eq!(code, 0, "{}", cli.log_text());
    let printed = [cli.log_text(), answer.to_string()];
    for ((job, target), printed) in jobs.iter().zip(&targets).zip(printed) {
        cluster.wait_for_state(job, "FINISHED", TIMEOUT)?;
        let directories = std::fs::read_dir(target)?.map(|entry| entry.unwrap().path());
        let savepoints = Vec::from_iter(directories.filter(|path| path.join("_metadata").exists()));
        assert_eq!(savepoints.len(), 1, "{savepoints:?}");
        assert!(
            printed.contains(savepoints[0].to_str().unwrap()),
            "{printed}"
        );
    }
    Ok(())
}
