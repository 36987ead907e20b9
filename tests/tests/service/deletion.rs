//! On a terminal, a deletion waits for consent.

use weir_tests::process::weir_binary;
use weir_tests::service::{Service, TIMEOUT};
use weir_tests::terminal::Terminal;

const SCRIPT: &str = "
    CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
    CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
    INSERT INTO nowhere SELECT n FROM numbers;";

#[test]
fn a_terminal_is_asked_unless_it_says_yes() {
    let service = Service::start().unwrap();
    service.deploy("orders", SCRIPT, "").fine();
    service.app(&["snapshot", "orders", "kept"]).fine();
    let on_terminal = |arguments: &str, answer: Option<&str>| {
        let (weir, address) = (weir_binary(), &service.grpc);
        let command = format!("{} app {arguments} --jobmanager {address}", weir.display());
        let mut terminal = Terminal::start(&command, service.dir.path()).unwrap();
        if let Some(answer) = answer {
            terminal.shows("[y/N]", TIMEOUT);
            terminal.types(answer);
        }
        terminal.ends(TIMEOUT)
    };
    let snapshots = || service.app_json_lines(&["snapshots", "orders"]).len();

    assert_eq!(on_terminal("delete orders", Some("\n")), Some(1));
    assert_eq!(
        on_terminal("delete-snapshot orders kept", Some("n\n")),
        Some(1)
    );
    assert_eq!(snapshots(), 1);
    assert_eq!(
        on_terminal("delete-snapshot orders kept", Some("y\n")),
        Some(0)
    );
    assert_eq!(snapshots(), 0);
    assert_eq!(on_terminal("delete orders --yes", None), Some(0));
    assert_eq!(on_terminal("delete orders", None), Some(1));
}
