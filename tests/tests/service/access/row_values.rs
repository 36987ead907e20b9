//! The values of rows reach operators, but neither viewers nor the log of the process.

use serde_json::json;
use weir_tests::eventually::eventually;
use weir_tests::service::{Service, ServiceOptions};
use weir_tests::tier;

use super::site::{OPERATOR, Site, VIEWER, WAIT, cli};

const CARD: &str = "4111 1111 1111 1111";

#[test]
fn a_failure_and_printed_rows_show_their_values_only_to_operators() {
    let site = Site::new();
    let options = ServiceOptions {
        environment: site.configure(json!({"auth": {"tokens": site.tokens()["tokens"]}})),
        ..ServiceOptions::default()
    };
    let mut service = Service::with_options(options).unwrap();
    service.client_token = Some(OPERATOR.to_owned());
    let input = service.write("in/cards.csv", format!("{CARD}\n"));
    let script = |sink: &str, value: &str| {
        format!(
            "CREATE TABLE cards (card STRING) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
             CREATE TABLE o {sink}; INSERT INTO o SELECT {value} FROM cards;",
            input.display()
        )
    };
    let read = |token, command: &[&str]| {
        let arguments = [command, &["--format", "json"]].concat();
        cli(&service.grpc, token, &arguments).fine().to_owned()
    };
    let wait_for_value = |command: &[&str]| {
        let has_value = || read(OPERATOR, command).contains(CARD).then_some(());
        eventually("an operator sees the value", WAIT, has_value).unwrap();
    };

    let failing = script(
        "(n INT) WITH ('connector' = 'blackhole')",
        "CAST(card AS INT)",
    );
    service.deploy("cast", &failing, "");
    let has_failed = |status: &serde_json::Value| status["job"]["state"] == "FAILED";
    let status = service.wait_until("cast", "it fails", has_failed).unwrap();
    let job = status["job"]["job_id"].as_str().unwrap();
    let commands = [
        &["app", "status", "cast"][..],
        &["app", "logs", "cast"],
        &["app", "list"],
        &["job", "status", job],
        &["job", "list"],
    ];
    for command in tier::sample(commands, 3) {
        wait_for_value(command);
        let (shown, hidden) = (read(OPERATOR, command), read(VIEWER, command));
        assert!(!shown.contains("an expression failed on a row"), "{shown}");
        assert!(hidden.contains("an expression failed on a row"), "{hidden}");
        assert!(!hidden.contains(CARD), "{hidden}");
    }
    assert!(!read(VIEWER, &["app", "history", "cast"]).contains(CARD));
    let log = service.log_text();
    assert!(
        log.contains("an expression failed on a row") && !log.contains(CARD),
        "{log}"
    );

    let printing = script("(card STRING) WITH ('connector' = 'print')", "card");
    service.deploy("print", &printing, "").fine();
    wait_for_value(&["app", "logs", "print"]);
    assert!(!read(VIEWER, &["app", "logs", "print"]).contains(CARD));
}
