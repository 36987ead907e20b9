//! A new user finds the application commands first, and is pointed to a command's group.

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
    let deploy = weir_says(&["app", "deploy", "--help"]);
    assert!(deploy.fine().contains("\nState:\n"), "{deploy:?}");
}

#[test]
fn a_command_without_its_group_gets_a_hint() {
    let said = weir_says(&["jobmanager", "--config", "weir.yaml"]);
    assert_eq!(said.code, Some(2));
    assert!(said.err.contains("'weir cluster jobmanager'"), "{said:?}");
}
