//! The short form of `make simulate`.

#![allow(clippy::unwrap_used)]

use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Trial};
use weir_common::testing::random_seeds;

/// Each seed needs a process of its own, so this executable is also the simulator.
fn main() -> anyhow::Result<ExitCode> {
    if matches!(
        std::env::args().nth(1).as_deref(),
        Some("replay" | "search")
    ) {
        return weir_simulation::main().map(|()| ExitCode::SUCCESS);
    }
    let trial = |name: &str, test: fn()| {
        Trial::test(name, move || {
            test();
            Ok(())
        })
    };
    let trials = vec![
        trial("the_invariants_hold", the_invariants_hold),
        trial(
            "a_recovery_from_an_older_backup_repeats_nothing",
            a_recovery_from_an_older_backup_repeats_nothing,
        ),
        trial("the_fixed_scenarios_hold", the_fixed_scenarios_hold),
        // Long: make test-full.
        trial("a_seed_replays_exactly", a_seed_replays_exactly).with_ignored_flag(true),
    ];
    Ok(libtest_mimic::run(&Arguments::from_args(), trials).exit_code())
}

fn simulate(arguments: &[&str]) -> String {
    let output = Command::new(std::env::current_exe().unwrap())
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

/// The clock of this executable stands still outside a simulation, so `random_seeds` cannot tell when its time is up.
fn uptime_seconds() -> f64 {
    let text = std::fs::read_to_string("/proc/uptime").unwrap();
    text.split(' ').next().unwrap().parse().unwrap()
}

fn the_invariants_hold() {
    let seconds = std::env::var("WEIR_RANDOM_SECONDS").ok();
    let deadline = seconds.map(|seconds| uptime_seconds() + seconds.parse::<f64>().unwrap());
    for seed in random_seeds(4) {
        assert_eq!(
            simulate(&["search", &seed.to_string(), "1"]),
            format!("1 runs from seed {seed} hold\n")
        );
        if deadline.is_some_and(|deadline| uptime_seconds() >= deadline) {
            break;
        }
    }
}

fn a_recovery_from_an_older_backup_repeats_nothing() {
    for first in ["20", "70", "220"] {
        simulate(&["search", first, "2"]);
    }
}

fn the_fixed_scenarios_hold() {
    for seed in ["22", "23", "72", "73", "122", "172", "222", "422"] {
        simulate(&["search", seed, "1"]);
    }
}

fn a_seed_replays_exactly() {
    let log = simulate(&["replay", "13"]);
    assert!(log.contains("commit: transaction"), "{log}");
    assert_eq!(simulate(&["replay", "13"]), log);
}
