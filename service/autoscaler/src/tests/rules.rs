//! One test per rule of the policy, each over several seeds.

use crate::{Autoscaler, Counters, Objective, Observation, Obstacle, Operator, Reason};

use super::job::{Conditions, Connector, Shape};
use super::run::{HOUR, MINUTE, Outcome, SETTINGS, Scenario, objective};

/// When the load changes in most scenarios.
const CHANGE: u64 = 2 * MINUTE;

#[track_caller]
fn expect(scenario: Scenario, holds: impl Fn(&Outcome) -> bool) {
    for seed in 1..=3 {
        let outcome = Scenario { seed, ..scenario }.under_weir();
        assert!(holds(&outcome), "seed {seed}:\n{}", outcome.log());
    }
}

fn fourfold(second: u64) -> Conditions {
    Conditions::input(if second < CHANGE { 3000.0 } else { 12_000.0 })
}

fn overload(_: u64) -> Conditions {
    Conditions::input(12_000.0)
}

fn shaped(shape: Shape, scenario: Scenario) -> Scenario {
    Scenario { shape, ..scenario }
}

#[test]
fn scale_up_begins_within_30_seconds_whatever_the_source_reports() {
    for connector in [Connector::Kafka, Connector::Kinesis, Connector::Other] {
        let shape = Shape {
            connector,
            ..Shape::default()
        };
        expect(
            shaped(shape, Scenario::new(2, 30 * MINUTE, fourfold)),
            |it| {
                (CHANGE..=CHANGE + 30).contains(&it.rescales[0].0)
                    && (6..=10).contains(&it.parallelism)
                    && it.lag_seconds == 0
            },
        );
    }
}

#[test]
fn a_mild_overload_is_also_found_within_30_seconds() {
    let mild = |second| Conditions::input(if second < CHANGE { 3000.0 } else { 5500.0 });
    expect(Scenario::new(2, 5 * MINUTE, mild), |it| {
        it.rescales[0].0 <= CHANGE + 30 && it.seconds_over_objective == 0
    });
}

#[test]
fn an_overload_that_the_objective_absorbs_causes_no_rescale() {
    let burst = |second| fourfold(if second < CHANGE + MINUTE { second } else { 0 });
    let patient = Objective {
        min: 2,
        max: 32,
        max_lag_ms: 30 * MINUTE * 1000,
    };
    let scenario = Scenario {
        objective: Some(patient),
        ..Scenario::new(2, 15 * MINUTE, burst)
    };
    expect(scenario, |it| it.rescales.is_empty() && it.lag_seconds == 0);
}

#[test]
fn constant_load_settles_from_any_parallelism() {
    let loads: [fn(u64) -> Conditions; 5] = [
        |_| Conditions::input(0.0),
        |_| Conditions::input(1650.0),
        |_| Conditions::input(4500.0),
        |_| Conditions::input(9000.0),
        |_| Conditions::input(21_000.0),
    ];
    for (load, parallelism) in loads.into_iter().flat_map(|it| [(it, 1), (it, 24)]) {
        let outcome = Scenario::new(parallelism, 2 * HOUR, load).under_weir();
        let sizes = outcome.sizes();
        let mut after_peak = sizes.windows(2).skip_while(|it| it[0] < it[1]);
        assert!(after_peak.all(|it| it[0] > it[1]), "{sizes:?}");
        let is_settled = outcome
            .rescales
            .iter()
            .all(|(second, _)| *second < 40 * MINUTE);
        assert!(
            is_settled && outcome.lag_seconds == 0,
            "{:?}",
            outcome.rescales
        );
    }
}

#[test]
fn a_scale_down_waits_for_the_delay_and_at_most_halves() {
    let falling = |second| Conditions::input(if second < CHANGE { 12_000.0 } else { 1000.0 });
    expect(Scenario::new(8, 11 * MINUTE, falling), |it| {
        it.sizes() == [4, 2, 1] && it.rescales[0].0 >= CHANGE + 5 * MINUTE
    });
}

#[test]
fn the_bounds_and_the_slots_limit_a_scale_up_and_are_named() {
    let scenario = Scenario::new(2, 5 * MINUTE, overload);
    let bounded = Scenario {
        objective: objective(1, 3),
        ..scenario
    };
    expect(bounded, |it| {
        it.sizes() == [3] && matches!(it.last().obstacle(), Some(Obstacle::Maximum { max: 3, .. }))
    });
    expect(
        Scenario {
            available_slots: 4,
            ..scenario
        },
        |it| it.sizes() == [4] && it.last().to_string().contains("the job can get only 4"),
    );
}

#[test]
fn a_parallelism_outside_the_bounds_is_corrected_at_once() {
    let idle = |_| Conditions::input(10.0);
    for (parallelism, available_slots, expected) in [(1, 9, 3), (8, 9, 5), (1, 2, 2)] {
        let scenario = Scenario {
            objective: objective(3, 5),
            available_slots,
            ..Scenario::new(parallelism, MINUTE, idle)
        };
        expect(scenario, |it| it.rescales == [(0, expected)]);
    }
}

#[test]
fn a_hot_key_causes_no_rescale_although_most_slots_are_idle() {
    let hot = |_| Conditions {
        hot_key: 0.7,
        ..Conditions::input(6000.0)
    };
    expect(Scenario::new(4, 15 * MINUTE, hot), |it| {
        let line = it.last().to_string();
        it.rescales.is_empty()
            && line.contains("subtask 0 of 'Aggregate'")
            && line.contains("hot key")
    });
}

#[test]
fn a_source_that_is_the_limit_is_not_scaled_past_its_partitions() {
    let shape = Shape {
        partitions: 4,
        source_cost: 400e-6,
        operator_cost: 10e-6,
        ..Shape::default()
    };
    expect(
        shaped(shape, Scenario::new(1, 10 * MINUTE, overload)),
        |it| {
            it.sizes() == [4]
                && matches!(
                    it.last().obstacle(),
                    Some(Obstacle::Splits { splits: 4, .. })
                )
        },
    );
    let hot = |_| Conditions {
        hot_partition: 0.8,
        ..Conditions::input(4000.0)
    };
    let shape = Shape {
        partitions: 16,
        ..shape
    };
    expect(shaped(shape, Scenario::new(4, 10 * MINUTE, hot)), |it| {
        it.rescales.is_empty() && it.last().to_string().contains("hot partition")
    });
}

#[test]
fn an_operator_behind_a_cheap_source_is_scaled_past_its_partitions() {
    let shape = Shape {
        partitions: 2,
        source_cost: 10e-6,
        ..Shape::default()
    };
    expect(
        shaped(shape, Scenario::new(2, 5 * MINUTE, overload)),
        |it| it.parallelism >= 5 && it.lag_seconds == 0,
    );
}

#[test]
fn an_operator_with_a_fixed_parallelism_is_named() {
    let shape = Shape {
        is_global: true,
        source_cost: 10e-6,
        ..Shape::default()
    };
    expect(
        shaped(shape, Scenario::new(2, 10 * MINUTE, overload)),
        |it| {
            it.rescales.is_empty()
                && it
                    .last()
                    .to_string()
                    .contains("'Aggregate' has a fixed parallelism")
        },
    );
}

fn throttled(_: u64) -> Conditions {
    Conditions {
        sink_limit: 2000.0,
        ..Conditions::input(3000.0)
    }
}

#[test]
fn a_sink_at_its_declared_limit_causes_no_rescale() {
    let shape = Shape {
        declared_limit: Some(2000),
        ..Shape::default()
    };
    expect(
        shaped(shape, Scenario::new(2, 15 * MINUTE, throttled)),
        |it| {
            it.rescales.is_empty()
                && it
                    .last()
                    .to_string()
                    .contains("'Sink: out' is throttled to 2000")
        },
    );
}

#[test]
fn a_scale_up_that_does_not_help_is_undone_and_repeated_ever_less_often() {
    expect(Scenario::new(2, HOUR, throttled), |it| {
        let [first, undo, second, second_undo, third, _] = it.rescales[..] else {
            return false;
        };
        undo.0 < first.0 + MINUTE
            && second.0 >= undo.0 + 10 * MINUTE
            && third.0 >= second_undo.0 + 20 * MINUTE
            && it.parallelism == 2
            && it
                .last()
                .to_string()
                .contains("'Sink: out' is throttled by its external system")
    });
}

#[test]
fn an_undo_keeps_the_slots_that_have_helped() {
    let limited = |_| Conditions {
        sink_limit: 5500.0,
        ..Conditions::input(30_000.0)
    };
    expect(Scenario::new(2, 5 * MINUTE, limited), |it| {
        it.sizes()[0] == 8 && (3..=4).contains(&it.parallelism)
    });
}

#[test]
fn a_lifted_limit_is_noticed_before_the_retry_delay() {
    let lifted = |second| {
        if second < CHANGE {
            throttled(0)
        } else {
            overload(0)
        }
    };
    expect(Scenario::new(2, 8 * MINUTE, lifted), |it| {
        it.sizes()[1] == 2 && it.rescales[2].0 < CHANGE + 30 && it.lag_seconds == 0
    });
}

#[test]
fn a_sink_outage_causes_no_rescale() {
    let outage = |second| Conditions {
        sink_limit: if second < CHANGE { f64::MAX } else { 0.0 },
        ..Conditions::input(3000.0)
    };
    expect(Scenario::new(2, 15 * MINUTE, outage), |it| {
        let stalled = Obstacle::Stalled {
            operator: "Sink: out".to_owned(),
        };
        it.rescales.is_empty() && it.last().obstacle() == Some(&stalled)
    });
}

#[test]
fn a_sink_that_hides_its_load_is_scaled_up_and_stays_there() {
    let shape = Shape {
        source_cost: 5e-6,
        operator_cost: 5e-6,
        ..Shape::default()
    };
    let bound = |_| Conditions {
        sink_limit_per_subtask: 1000.0,
        ..Conditions::input(3500.0)
    };
    expect(shaped(shape, Scenario::new(1, HOUR, bound)), |it| {
        let is_settled = it.rescales.iter().all(|(second, _)| *second < 15 * MINUTE);
        is_settled && (4..=7).contains(&it.parallelism) && it.lag_seconds == 0
    });
    // The remembered capacity expires, and each failed attempt to scale down doubles its lifetime.
    let outcome = shaped(shape, Scenario::new(1, 12 * HOUR, bound)).under_weir();
    let late = outcome
        .rescales
        .iter()
        .filter(|(second, _)| *second > 4 * HOUR);
    assert!(late.count() <= 3, "{:?}", outcome.rescales);
}

#[test]
fn missing_or_frozen_metrics_cause_no_decision() {
    let faults: [fn(u64) -> Conditions; 4] = [
        |_| Conditions {
            is_silent: true,
            ..Conditions::input(10.0)
        },
        |_| Conditions {
            is_silent: true,
            ..Conditions::input(50_000.0)
        },
        |second| Conditions {
            is_frozen: second > 5,
            ..Conditions::input(10.0)
        },
        |second| Conditions {
            is_frozen: second > 5,
            ..Conditions::input(50_000.0)
        },
    ];
    for fault in faults {
        expect(Scenario::new(4, 10 * MINUTE, fault), |it| {
            it.rescales.is_empty() && matches!(it.last().reason, Reason::MissingMetrics { .. })
        });
    }
}

#[test]
fn a_failed_rescale_is_repeated_once_a_minute() {
    let scenario = Scenario {
        rescales_fail: true,
        ..Scenario::new(2, 5 * MINUTE, overload)
    };
    expect(scenario, |it| {
        let mut pairs = it.rescales.windows(2);
        it.rescales.len() == 5 && pairs.all(|pair| pair[1].0 - pair[0].0 == MINUTE)
    });
}

#[test]
fn lag_is_measured_without_an_objective() {
    for connector in [Connector::Kafka, Connector::Kinesis] {
        let scenario = Scenario {
            shape: Shape {
                connector,
                ..Shape::default()
            },
            objective: None,
            ..Scenario::new(2, 10 * MINUTE, fourfold)
        };
        expect(scenario, |it| {
            let lag_ms = it.last().lag.as_ref().unwrap().ms;
            it.rescales.is_empty()
                && it.lag_seconds > 200
                && lag_ms.abs_diff(it.lag_seconds * 1000) < 3000
        });
    }
}

#[test]
fn a_decision_is_one_line_with_its_inputs() {
    let outcome = Scenario::new(2, 5 * MINUTE, fourfold).under_weir();
    let mut decisions = outcome.decisions.iter().map(|(_, it)| it);
    let line = decisions
        .find(|it| it.rescale().is_some())
        .unwrap()
        .to_string();
    assert!(
        line.starts_with("scale up from 2 to 8: the job cannot keep up (lag "),
        "{line}"
    );
    for part in [
        "objective 30s",
        "backlog ",
        "input 1",
        "k/s, read 4.",
        "busiest 'Aggregate')",
    ] {
        assert!(line.contains(part), "{line}");
    }
    assert_eq!(outcome.log().lines().count(), outcome.decisions.len());
}

/// Whether an idle job with these sources is scaled down within an hour.
fn scales_down(sources: &[Counters]) -> bool {
    let mut autoscaler = Autoscaler::new(SETTINGS);
    (1..HOUR).map(|second| second * 1000).any(|now_ms| {
        let operator = |counters: &Counters| Operator {
            is_scalable: true,
            subtasks: vec![
                Some(Counters {
                    idle_ms: now_ms,
                    ..*counters
                });
                4
            ],
            ..Operator::default()
        };
        let decision = autoscaler.step(&Observation {
            now_ms,
            attempt: 1,
            parallelism: 4,
            objective: Some(Objective {
                min: 1,
                max: 4,
                max_lag_ms: 30_000,
            }),
            available_slots: 4,
            operation_in_progress: false,
            operators: sources.iter().map(operator).collect(),
        });
        decision.rescale().is_some()
    })
}

#[test]
fn a_job_is_not_scaled_down_while_the_lag_of_any_source_is_unknown() {
    let silent = Counters::default();
    let quiet = Counters {
        is_connected: Some(true),
        ..silent
    };
    let cut_off = Counters {
        records_in: 1,
        is_connected: Some(false),
        ..silent
    };
    let kafka = Counters {
        pending_records: Some(0),
        ..cut_off
    };
    let kinesis = Counters {
        behind_ms: Some(0),
        ..cut_off
    };
    assert!(scales_down(&[quiet]));
    for unknown in [silent, cut_off, kafka, kinesis] {
        assert!(!scales_down(&[unknown]), "{unknown:?}");
        assert!(!scales_down(&[unknown, quiet]), "{unknown:?}");
    }
}
