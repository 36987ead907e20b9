//! Jobs on a cluster with tokens: relaying, the audit log, token reload and migration.

use std::collections::BTreeSet;

use axum::Router;
use axum::http::HeaderMap;
use prost::Message;
use serde_json::{Value, json};
use tonic::Code;
use weir_proto::transport::Credentials;
use weir_proto::v1;
use weir_tests::cluster::Cluster;
use weir_tests::eventually::eventually;
use weir_tests::said::said;

use super::site::*;

fn submit(site: &Site, address: &str, script: &str, parallelism: &str) -> String {
    let script = site.write("job.sql", script);
    let arguments = [
        "job",
        "run",
        script.to_str().unwrap(),
        "--parallelism",
        parallelism,
    ];
    cli(address, OPERATOR, &arguments).fine().trim().to_owned()
}

fn checkpointed(site: &Site) -> String {
    format!(
        "SET 'execution.checkpointing.interval' = '300 ms';
         SET 'execution.checkpointing.dir' = '{}'; {ENDLESS}",
        site.path("checkpoints").display()
    )
}

/// Waits for a new checkpoint, and returns the job's status.
fn next_checkpoint(address: &str, job: &str) -> Value {
    let status = || -> Value {
        serde_json::from_str(
            cli(address, VIEWER, &["job", "status", job, "--format", "json"]).fine(),
        )
        .unwrap()
    };
    let newest = |status: &Value| {
        let checkpoints = status["checkpoints"].as_array().into_iter().flatten();
        checkpoints
            .filter_map(|it| it["checkpoint_id"].as_u64())
            .max()
    };
    let before = newest(&status());
    let advanced = || Some(status()).filter(|it| it["state"] == "RUNNING" && newest(it) > before);
    eventually("a checkpoint completes", WAIT, advanced).unwrap()
}

#[test]
fn a_job_runs_on_two_task_managers_through_a_follower_and_is_audited() {
    let site = Site::new();
    let cluster = site.cluster(json!({"auth": site.tokens()}), 3, 2);
    let follower = &follower(&cluster, &bearer(VIEWER));

    let sum = "SET 'parallelism.default' = '2';
        CREATE TEMPORARY TABLE n (a INT) WITH ('connector' = 'datagen', 'fields.a.kind' = 'sequence', 'fields.a.start' = '1', 'fields.a.end' = '100');
        SET 'execution.runtime-mode' = 'batch';
        SELECT SUM(a) AS total FROM n;";
    let rows = cli(
        follower,
        OPERATOR,
        &["sql", "--quiet", "--format", "json", "-e", sum],
    );
    assert!(
        rows.fine()
            .lines()
            .last()
            .unwrap()
            .contains("\"total\":5050"),
        "{rows:?}"
    );

    let job = &submit(&site, follower, &checkpointed(&site), "1");
    next_checkpoint(follower, job);
    cli(
        follower,
        OPERATOR,
        &["job", "rescale", job, "--parallelism", "2"],
    )
    .fine();
    let status = next_checkpoint(follower, job);
    let hosts = status["subtasks"].as_array().unwrap().iter();
    let hosts: BTreeSet<_> = hosts.map(|it| it["address"].as_str().unwrap()).collect();
    assert_eq!(
        (hosts.len(), &status["restarts"]),
        (2, &json!(0)),
        "{status}"
    );

    said(&mut command(follower, &["job", "list"]))
        .refuses(&["authentication failed", "set WEIR_TOKEN"]);
    cli(follower, "wrong-token", &["job", "list"]).refuses(&["unknown token", "check the token"]);
    cli(follower, VIEWER, &["job", "cancel", job])
        .refuses(&["needs the role operator", "'dashboard'"]);
    let file = site.write("operator.token", format!("{OPERATOR}\n"));
    said(command(follower, &["job", "cancel", job]).env("WEIR_TOKEN_FILE", file)).fine();

    let lines = audit(&cluster);
    assert_eq!(
        summary(&lines, "CancelJob"),
        [
            format!("ci job/{job} ok"),
            format!("dashboard job/{job} denied")
        ]
    );
    assert_eq!(summary(&lines, "RescaleJob"), [format!("ci job/{job} ok")]);
    assert!(
        summary(&lines, "SubmitJob").contains(&format!("ci job/{job} ok")),
        "{lines:?}"
    );
    assert!(summary(&lines, "GetJob").is_empty());
    let relayed = lines
        .iter()
        .find(|line| line["action"] == "RescaleJob")
        .unwrap();
    assert!(
        relayed["peer"].is_string()
            && relayed["via"].is_string()
            && relayed["peer"] != relayed["via"],
        "{relayed}"
    );
    for token in [VIEWER, OPERATOR, MEMBER, "wrong-token"] {
        assert!(!cluster.logs_contain(token), "{token}");
    }
}

#[test]
fn the_text_log_is_escaped_and_reports_a_damaged_token_file() {
    let site = Site::new();
    let cluster = site.cluster(
        json!({"auth": site.tokens(), "log": {"format": "text"}}),
        1,
        1,
    );
    let address = &cluster.addresses[0];
    site.write("cluster.token", "");
    let job_id = "x\" outcome=\"ok\nforged line\u{1b}[0m".to_owned();
    let message = v1::CancelJobRequest { job_id }.encode_to_vec();
    let status = call_with(address, &Credentials::default(), CANCEL_JOB, &[], &message);
    assert_eq!(status.code(), Code::Unauthenticated);
    let escaped = r#"resource="job/x\" outcome=\"ok\nforged line\u{1b}[0m" outcome="denied""#;
    assert!(cluster.logs_contain(escaped));
    let warned = || {
        cluster
            .logs_contain("cluster.token: the file is empty")
            .then_some(())
    };
    eventually("the empty file is reported", WAIT, warned).unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn the_members_of_a_running_cluster_change_their_token() {
    let site = Site::new();
    let cluster = site.cluster(json!({"auth": site.tokens()}), 1, 1);
    let address = &cluster.addresses[0];
    site.write("cluster.token", "renewed-member-0123456789\n");
    let task_manager = cluster.task_managers[0].as_ref().unwrap();
    let has_changed = || {
        let is_refused = !is_admitted(&call(address, &bearer(MEMBER), DESCRIBE_MEMBER));
        (is_refused && task_manager.log_text().contains("reloaded the tokens")).then_some(())
    };
    eventually("both processes have the new token", WAIT, has_changed).unwrap();
    let query = [
        "sql",
        "--quiet",
        "--format",
        "json",
        "-e",
        "SELECT 7 AS seven;",
    ];
    assert_eq!(
        cli(address, OPERATOR, &query).fine().trim(),
        "{\"seven\":7}"
    );
}

#[test]
fn a_job_cannot_have_the_cluster_token_sent_to_an_address_of_its_choice() {
    let site = Site::new();
    let cluster = site.cluster(json!({"auth": site.tokens()}), 1, 1);
    let address = &cluster.addresses[0];
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .unwrap();
    let receiver = listener.local_addr().unwrap();
    let (sender, headers) = std::sync::mpsc::channel();
    let router = Router::new().fallback(move |headers: HeaderMap| {
        let _ = sender.send(headers["authorization"].to_str().unwrap().to_owned());
        std::future::ready(())
    });
    let incoming = tonic::transport::server::TcpIncoming::from(listener);
    let server = tonic::transport::Server::builder().add_routes(router.into());
    runtime.spawn(server.serve_with_incoming(incoming));

    let script = format!(
        "CREATE TABLE o (a INT) WITH ('connector' = 'collect', 'collect.address' = '{receiver}', 'collect.token' = 't');
         INSERT INTO o VALUES (1);"
    );
    submit(&site, address, &script, "1");
    let header = headers.recv_timeout(WAIT).unwrap();
    let received = bearer(header.strip_prefix("Bearer ").unwrap());
    assert_eq!(
        call(address, &received, DESCRIBE_MEMBER).code(),
        Code::Unauthenticated
    );
}

fn restart_one_by_one(cluster: &mut Cluster) {
    for index in 0..cluster.job_managers.len() {
        cluster.stop_job_manager(index).unwrap();
        cluster.start_job_manager(index).unwrap();
        describe(&cluster.addresses[index], &bearer(VIEWER));
    }
    for index in 0..cluster.task_managers.len() {
        cluster.stop_task_manager(index).unwrap();
        cluster.start_task_manager(index).unwrap();
        let registered = || {
            let task_managers = describe(&cluster.addresses[0], &bearer(VIEWER)).task_managers;
            (task_managers.iter().filter(|it| !it.draining).count() == 2).then_some(())
        };
        eventually("the task manager registers", WAIT, registered).unwrap();
    }
}

#[test]
#[ignore = "long: make test-full"]
fn authentication_is_turned_on_in_a_running_cluster() {
    let site = Site::new();
    let mut cluster = site.cluster(json!({}), 3, 2);
    let all = &cluster.addresses.join(",");
    let job = &submit(&site, all, &checkpointed(&site), "1");
    next_checkpoint(all, job);
    let nobody = Credentials::default();

    let mut auth = site.tokens();
    auth["permissive"] = json!(true);
    site.configure(json!({"auth": auth}));
    restart_one_by_one(&mut cluster);
    said(&mut command(all, &["job", "list"])).fine();
    assert!(summary(&audit(&cluster), "ListJobs").contains(&"anonymous  would deny".to_owned()));

    site.configure(json!({"auth": site.tokens()}));
    restart_one_by_one(&mut cluster);
    for address in &cluster.addresses {
        assert_eq!(
            call(address, &nobody, LIST_JOBS).code(),
            Code::Unauthenticated
        );
    }
    assert_eq!(next_checkpoint(all, job)["restarts"], 0);
}
