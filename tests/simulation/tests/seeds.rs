//! The short form of `make simulate`.

#![allow(clippy::unwrap_used)]

use std::process::Command;

fn simulate(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_weir-simulation"))
        .args(arguments)
        .output()
        .unwrap();
    let log = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success(),
        "{log}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    log
}

#[test]
fn the_invariants_hold() {
    assert_eq!(
        simulate(&["search", "1", "12"]),
        "12 runs from seed 1 hold\n"
    );
}

#[test]
fn a_seed_replays_exactly() {
    let log = simulate(&["replay", "13"]);
    assert!(log.contains("commit: transaction"), "{log}");
    assert_eq!(simulate(&["replay", "13"]), log);
}
