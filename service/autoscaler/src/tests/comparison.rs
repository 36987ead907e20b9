//! Compares the policy with MSF's rule. Each test prints its row of the table in
//! docs/benchmarks.md.

use std::f64::consts::TAU;

use super::job::Conditions;
use super::run::{HOUR, MINUTE, Outcome, Scenario, objective};

/// The outcomes under Weir and under MSF's rule. Both start at their minimum of 2.
fn compare(name: &str, hours: u64, conditions: fn(u64) -> Conditions) -> (Outcome, Outcome) {
    let scenario = Scenario {
        objective: objective(2, 32),
        ..Scenario::new(2, hours * HOUR, conditions)
    };
    let (weir, msf) = (scenario.under_weir(), scenario.under_msf());
    let minutes = |it: &Outcome| it.seconds_over_objective as f64 / MINUTE as f64;
    println!(
        "| {name} | {hours} | {:.0} / {:.0} | {:.1} / {:.1} | {} / {} |",
        weir.slot_hours,
        msf.slot_hours,
        minutes(&weir),
        minutes(&msf),
        weir.rescales.len(),
        msf.rescales.len()
    );
    (weir, msf)
}

/// From 2,000 records per second at midnight to 20,000 at noon.
fn wave(second: u64) -> Conditions {
    let phase = TAU * second as f64 / (24 * HOUR) as f64;
    Conditions::input(11_000.0 - 9000.0 * phase.cos())
}

#[test]
fn daily_waves() {
    let (weir, msf) = compare("Daily waves", 48, wave);
    assert_eq!(weir.seconds_over_objective, 0, "{:?}", weir.rescales);
    assert!(weir.slot_hours < 0.7 * msf.slot_hours);
    assert!(weir.rescales.len() <= 40, "{:?}", weir.rescales);
    assert_eq!(weir.parallelism, 2);
}

#[test]
fn spikes() {
    let (weir, msf) = compare("Spikes", 12, |second| {
        let is_spike = (60..70).contains(&(second % (2 * HOUR) / MINUTE));
        Conditions::input(if is_spike { 12_000.0 } else { 3000.0 })
    });
    assert!(
        weir.seconds_over_objective < 2 * MINUTE,
        "{:?}",
        weir.rescales
    );
    assert!(msf.seconds_over_objective > 10 * MINUTE);
    assert!(weir.slot_hours < msf.slot_hours);
}

#[test]
fn hot_key() {
    let (weir, msf) = compare("Hot key", 6, |second| Conditions {
        hot_key: if (HOUR..3 * HOUR).contains(&second) {
            0.9
        } else {
            0.0
        },
        ..Conditions::input(3400.0)
    });
    assert!(
        weir.slot_hours < 0.25 * msf.slot_hours,
        "{:?}",
        weir.rescales
    );
    let mut while_hot = weir
        .rescales
        .iter()
        .filter(|(second, _)| *second < 3 * HOUR);
    assert!(while_hot.all(|(_, to)| *to <= 4), "{:?}", weir.rescales);
    assert_eq!(weir.lag_seconds, 0);
}

#[test]
fn throttled_sink() {
    let (weir, msf) = compare("Throttled sink", 6, |second| Conditions {
        sink_limit: if (HOUR..2 * HOUR).contains(&second) {
            2000.0
        } else {
            f64::MAX
        },
        ..Conditions::input(3000.0)
    });
    assert!(weir.slot_hours < msf.slot_hours, "{:?}", weir.rescales);
    assert!(weir.seconds_over_objective < msf.seconds_over_objective);
    assert_eq!((weir.parallelism, weir.lag_seconds), (2, 0));
}

#[test]
fn sink_with_a_limit_per_subtask() {
    let (weir, msf) = compare("Sink with a limit per subtask", 24, |second| Conditions {
        sink_limit_per_subtask: 1200.0,
        ..wave(second)
    });
    assert!(weir.seconds_over_objective < MINUTE, "{:?}", weir.rescales);
    assert!(msf.seconds_over_objective > 12 * HOUR);
}

#[test]
fn missing_metrics() {
    let (weir, msf) = compare("Missing metrics", 24, |second| Conditions {
        is_silent: second % (11 * MINUTE) < 2 * MINUTE,
        ..wave(second)
    });
    assert_eq!(weir.seconds_over_objective, 0, "{:?}", weir.rescales);
    assert!(weir.slot_hours < msf.slot_hours);
}
