//! What `weir app` says before, during and after a backfill.

use nix::sys::signal::Signal;
use weir_tests::eventually::eventually;
use weir_tests::process::Process;
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};

fn script(service: &Service, key: &str, value: &str) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'filesystem', 'path' = '{}',
           'format' = 'csv', 'source.monitor-interval' = '200 ms');
         CREATE TABLE totals (k BIGINT, total BIGINT) WITH ('connector' = 'print');
         INSERT INTO totals SELECT {key}, {value} FROM numbers GROUP BY {key};",
        service.path("input").display()
    )
}

/// Adds so much input that the replay lasts until it is cancelled.
fn flooded(script: &str) -> String {
    let table = "CREATE TABLE flood (n INT) WITH ('connector' = 'datagen',
        'number-of-rows' = '1000000000000', 'rows-per-second' = '1000000000000');";
    let input = "FROM (SELECT * FROM numbers UNION ALL SELECT * FROM flood)";
    format!("{table}\n{}", script.replace("FROM numbers", input))
}

#[track_caller]
fn assert_says(text: &str, part: &str) {
    assert!(text.contains(part), "no '{part}' in:\n{text}");
}

fn wait_for_row(service: &Service, row: &str) {
    let is_printed = || service.app(&["logs", "sums"]).out.contains(row);
    eventually(row, TIMEOUT, || is_printed().then_some(())).unwrap();
}

#[test]
fn wrong_flags_are_usage_errors() {
    let service = Service::stopped(ServiceOptions::default()).unwrap();
    for (flags, expected) in [
        (["--backfill", "--no-state"], "cannot be used with"),
        (
            ["--backfill-from=3d", "--from-snapshot=a"],
            "cannot be used with",
        ),
        (["--backfill-from", "yesterday"], "expected 'oldest'"),
        (["--backfill-from", "2999-01-01"], "in the future"),
    ] {
        let output = service.app(&["deploy", "sums.sql", flags[0], flags[1]]);
        assert_eq!(output.code, Some(2), "{output:?}");
        assert_says(&output.err, expected);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_backfill_is_offered_planned_cancelled_and_completed() {
    let service = Service::with_conf(&[("applications.rollback_window_ms", "500")]).unwrap();
    service.write("input/1.csv", "100\n200\n400\n");
    let first = script(&service, "n % 2", "SUM(n)");
    service.write("sums.sql", &first);
    let outlook = service.app(&["deploy", "sums.sql", "--dry-run"]);
    assert_says(outlook.fine(), "would be created");
    assert!(!outlook.out.contains("rebuild"), "{outlook:?}");
    service
        .deploy("sums", &first, "checkpoints: {interval: 500ms}")
        .fine();
    wait_for_row(&service, "[0, 700]");
    assert_logs_omit_checkpoints(&service);
    service
        .app(&["cancel-backfill", "sums"])
        .refuses(&["backfill"]);

    let deploy = |flags: &[&str]| service.app(&[&["deploy", "sums.yaml"], flags].concat());
    service.write(
        "sums.sql",
        first.replace("GROUP BY", "WHERE n > 0 GROUP BY"),
    );
    let allowance = "execution.state-recovery.allow-changed-filters=true";
    deploy(&[]).refuses(&[&format!("`--set {allowance}`")]);
    deploy(&["--dry-run", "--set", allowance]).fine();
    service.write("sums.sql", script(&service, "n % 2", "SUM(n) + MAX(n)"));
    assert_says(deploy(&["--dry-run"]).fine(), "deploy with --backfill");
    service.write("sums.sql", script(&service, "n % 3", "SUM(n)"));
    deploy(&[]).refuses(&["--backfill"]);
    assert_says(deploy(&["--backfill", "--dry-run"]).fine(), "receives");

    interrupt_and_cancel(&service);

    let done = service.app_json(&["deploy", "sums.yaml", "--backfill"]);
    assert_eq!(done["operation"]["backfill"], true, "{done}");
    assert_says(done["backfill"]["sinks"][0].as_str().unwrap(), "totals");
    wait_for_row(&service, "[1, 500]");
}

fn assert_logs_omit_checkpoints(service: &Service) {
    let routine = "checkpoint is complete";
    eventually(routine, TIMEOUT, || {
        service.log_text().contains(routine).then_some(())
    })
    .unwrap();
    let logs = service.app(&["logs", "sums"]);
    assert!(!logs.fine().contains(routine), "{logs:?}");
}

fn interrupt_and_cancel(service: &Service) {
    service.write("flooded.sql", flooded(&script(service, "n % 3", "SUM(n)")));
    let mut command =
        service.command(&["app", "deploy", "flooded.sql", "--backfill", "--name=sums"]);
    let mut client = Process::start(&mut command, &service.path("client.log")).unwrap();
    eventually("the client prints the progress", TIMEOUT, || {
        assert!(client.is_running(), "{}", client.log_text());
        client.log_text().contains("\n    ").then_some(())
    })
    .unwrap();
    client.signal(Signal::SIGINT);
    eventually("the client exits", TIMEOUT, || client.exit_code()).unwrap();
    assert_says(&client.log_text(), "`weir app cancel-backfill sums`");

    let status = service.app(&["status", "sums"]);
    assert_says(status.fine(), "backfill from version 1 to 2, in progress");
    assert_says(status.fine(), "  progress: ");
    assert_ne!(service.app_json(&["history", "sums"])["progress"], "");
    assert_says(
        service.app(&["cancel-backfill", "sums"]).fine(),
        "version 1, backfill cancelled",
    );
}
