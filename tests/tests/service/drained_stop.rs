//! A stop with a drain emits the open windows, so a start after it needs permission.

use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::service::{Service, TIMEOUT};

const CLOSED: &str = "1,2";
const ALL: [&str; 3] = ["1,1", CLOSED, "2,1"];

/// The first minute is closed by a watermark, and the second one stays open.
fn script(service: &Service) -> String {
    let events = [(1, "00:10"), (1, "00:20"), (1, "01:10"), (2, "01:20")];
    let events = events.map(|(shop, time)| format!("{shop},2026-01-01 00:{time}\n"));
    service.write("in/events.csv", events.concat());
    let directory = service.dir.path().display();
    format!(
        "SET 'parallelism.default' = '2'; SET 'table.exec.source.idle-timeout' = '200 ms';
         CREATE TABLE events (shop INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH (
           'connector' = 'filesystem', 'path' = '{directory}/in', 'format' = 'csv', 'source.monitor-interval' = '100 ms');
         CREATE TABLE counts (shop INT, events BIGINT) WITH (
           'connector' = 'filesystem', 'path' = '{directory}/out', 'format' = 'csv',
           'sink.rolling-policy.rollover-interval' = '100 ms', 'sink.rolling-policy.check-interval' = '100 ms');
         INSERT INTO counts SELECT shop, COUNT(*) FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
         GROUP BY shop, window_start, window_end;"
    )
}

fn committed(service: &Service) -> Vec<String> {
    let mut rows = read_lines(&service.path("out")).unwrap_or_default();
    rows.sort();
    rows
}

fn wait_for(service: &Service, rows: &[&str]) {
    eventually("the rows are committed", TIMEOUT, || {
        (committed(service) == rows).then_some(())
    })
    .unwrap();
}

#[test]
fn an_application_is_drained_and_starts_again_only_with_permission() {
    let service = Service::start().unwrap();
    service
        .deploy(
            "counts",
            &script(&service),
            "checkpoints: {interval: 200ms}",
        )
        .fine();
    wait_for(&service, &[CLOSED]);
    service.app(&["stop", "counts"]).fine();
    assert_eq!(committed(&service), [CLOSED]);
    service.app(&["start", "counts"]).fine();
    service.app(&["stop", "counts", "--drain"]).fine();
    assert_eq!(committed(&service), ALL);

    service.write(
        "in/later.csv",
        "3,2026-01-01 00:05:00\n4,2026-01-01 00:06:00\n",
    );
    let refusal = ["a stop with a drain", "--allow-repeated-output"];
    service.app(&["start", "counts"]).refuses(&refusal);
    service
        .app(&["start", "counts", "--allow-repeated-output"])
        .fine();
    wait_for(&service, &[&ALL[..], &["3,1"]].concat());
}

#[test]
#[ignore = "long: make test-full"]
fn a_plain_job_is_drained() {
    let service = Service::start().unwrap();
    let directory = service.dir.path().display();
    let settings = format!(
        "SET 'pipeline.name' = 'counts'; SET 'execution.checkpointing.interval' = '200 ms';
         SET 'execution.checkpointing.dir' = 'file://{directory}/checkpoints';
         SET 'execution.checkpointing.savepoint-dir' = 'file://{directory}/savepoints';"
    );
    service.write("counts.sql", settings + &script(&service));
    service.weir(&["job", "run", "counts.sql"]).fine();
    wait_for(&service, &[CLOSED]);
    let stopped = service.weir(&["job", "stop", "counts", "--drain"]);
    assert_eq!(committed(&service), ALL);
    let resume = [
        "job",
        "run",
        "counts.sql",
        "--from-savepoint",
        stopped.fine().trim(),
    ];
    service.weir(&resume).refuses(&["--allow-repeated-output"]);
    service
        .weir(&[&resume[..], &["--allow-repeated-output"]].concat())
        .fine();
}
