//! When main() runs, and whose parallelism counts.

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::service::{Service, TIMEOUT};

use super::{Counts, app, assert_exact};

#[test]
#[ignore = "long: make test-full"]
fn a_start_without_state_keeps_the_files_of_a_table_sink() {
    let counts = Counts::start("1.20", &[]);
    let service = &counts.service;
    std::fs::create_dir(service.path("in")).unwrap();
    let deploy = ["deploy", "counts.json", "--no-state"];
    let start = ["start", "counts", "--no-state"];
    let mut expected = Vec::new();
    for (day, command) in [("1", None), ("2", Some(start)), ("3", Some(deploy))] {
        service.write("in/day.csv", format!("{day}\n"));
        match command {
            None => counts.deploy(json!({}), json!({"main_class": "Copies"})),
            Some(command) => app(service, &command, &[]),
        }
        .fine();
        let has_finished = |status: &Value| status["job"]["state"] == "FINISHED";
        service
            .wait_until("counts", "the job has finished", has_finished)
            .unwrap();
        expected.push(day);
        let mut written = read_lines(&service.path("out")).unwrap();
        written.sort();
        assert_eq!(written, expected);
    }
    assert_eq!(service.status("counts")["version"], 1);
}

#[test]
#[ignore = "long: make test-full"]
fn a_start_runs_main_and_offers_the_stored_plan_if_the_new_one_does_not_fit() {
    let counts = Counts::start("2.3", &[]);
    let run = |arguments: &[&str]| app(&counts.service, arguments, &[]);
    let outside = |properties: &str| counts.service.write("outside", properties);
    counts.deploy(json!({"tag": "a"}), json!({})).fine();
    counts.wait_for_rows("a");
    counts.stop();
    outside("tag=b");
    run(&["start", "counts"]).fine();
    counts.wait_for_rows("b");
    counts.stop();

    outside("tag=bad\nuid=other");
    run(&["start", "counts"]).refuses(&["operator 'count'", "--stored-plan"]);
    outside("tag=bad\nfault=main");
    run(&["start", "counts"]).refuses(&["Injected failure in main", "--stored-plan"]);
    run(&["start", "counts", "--stored-plan"]).fine();
    counts.wait_for_rows("b");
    assert_eq!(counts.service.status("counts")["version"], 1);

    outside("");
    counts.deploy(json!({"tag": "c"}), json!({})).fine();
    counts.wait_for_rows("c");
    outside("tag=d");
    run(&["rollback", "counts"]).fine();
    counts.wait_for_rows("d");
    counts.stop();
    assert_eq!(counts.lines("runs"), ["a", "b", "bad", "bad", "c", "d"]);
    assert_eq!(assert_exact(counts.committed()), ["a", "b", "c", "d"]);
}

#[test]
#[ignore = "long: make test-full"]
fn the_parallelism_that_a_program_sets_holds() {
    let counts = Counts::start("2.3", &[]);
    let properties = json!({"tag": "a", "parallelism": "1"});
    let wait_for_widest = |parallelism: u64| {
        let widest = || {
            let vertices = counts.job()["vertices"].as_array()?.clone();
            let all = vertices.iter().map(|vertex| vertex["parallelism"].as_u64());
            (all.max()? == Some(parallelism)).then_some(())
        };
        eventually("the job has its parallelism", TIMEOUT, widest).unwrap();
        counts.wait_for_rows("a");
    };
    counts.deploy(properties.clone(), json!({})).fine();
    let wider = counts.deploy(properties.clone(), json!({"parallelism": 2}));
    assert!(wider.err.contains("parallelism.precedence"), "{wider:?}");
    wait_for_widest(1);
    let settings = json!({"parallelism.precedence": "application"});
    counts
        .deploy(properties, json!({"parallelism": 2, "settings": settings}))
        .fine();
    wait_for_widest(2);
    counts.stop();
    assert_exact(counts.committed());
}

#[test]
fn a_drain_of_a_batch_application_is_refused_at_once() {
    let service = Service::start().unwrap();
    let script = "SET 'execution.runtime-mode' = 'batch';
        CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '100000', 'rows-per-second' = '10');
        CREATE TABLE total (n BIGINT) WITH ('connector' = 'blackhole');
        INSERT INTO total SELECT COUNT(*) FROM numbers;";
    service.deploy("total", script, "parallelism: 1").fine();
    let drain = service.app(&["stop", "total", "--drain"]);
    drain.refuses(&["a batch job cannot be drained"]);
    assert_eq!(service.status("total")["job"]["state"], "RUNNING");
}
