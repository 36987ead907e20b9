//! A new user finds the application commands first, and the ungrouped spellings stay out of the way.

use weir_tests::said::weir_says;

#[test]
fn the_help_begins_with_applications_and_has_examples() {
    let help = weir_says(&["--help"]);
    let help = help.fine();
    let first_group = help.split("\n\n").nth(2).unwrap();
    assert!(
        first_group.starts_with("Application commands:\n  serve"),
        "{help}"
    );
    assert!(help.contains("Examples:\n  weir serve"), "{help}");
    for ungrouped in ["\n  savepoint ", "\n  jobmanager "] {
        assert!(!help.contains(ungrouped), "{help}");
    }
    let deploy = weir_says(&["app", "deploy", "--help"]);
    assert!(deploy.fine().contains("\nState:\n"), "{deploy:?}");
}

#[test]
fn an_application_command_without_its_group_gets_a_hint() {
    for command in ["deploy", "logs"] {
        let said = weir_says(&[command, "orders"]);
        assert_eq!(said.code, Some(2));
        assert!(
            said.err.contains(&format!("'weir app {command}'")),
            "{said:?}"
        );
    }
}

#[test]
fn a_job_runs_with_and_without_its_group() {
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("seven.sql");
    let sql =
        "CREATE TABLE shown (n INT) WITH ('connector' = 'print'); INSERT INTO shown VALUES (7);";
    std::fs::write(&script, sql).unwrap();
    let run = ["job", "run", "--local", script.to_str().unwrap()];
    let grouped = weir_says(&run);
    assert!(grouped.fine().contains("+I[7]"), "{grouped:?}");
    assert_eq!(weir_says(&run[1..]).fine(), grouped.fine());
}
