//! A program writes the same rows on Flink and on Weir through a random sequence of operations.

mod engines;
mod workload;

use std::ops::RangeInclusive;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use weir_tests::hosted::LINES;
use weir_tests::tier::seeds;

use engines::{Engine, Flink, Version, Weir};
use workload::{ACCOUNTS, Language, Workload};

const PARALLELISMS: RangeInclusive<u32> = 1..=3;

#[derive(Debug, Clone, Copy)]
enum Step {
    Kill,
    KillWorker,
    StopAndStart,
    Update,
    Rescale(u32),
    /// Stops with a snapshot, continues for a while, and starts from the snapshot again.
    GoBack,
}

fn random_steps(seed: u64, count: usize) -> Vec<Step> {
    let mut random = StdRng::seed_from_u64(seed);
    let step = |_| match random.random_range(0..6) {
        0 => Step::Kill,
        1 => Step::StopAndStart,
        2 => Step::Update,
        3 => Step::Rescale(random.random_range(PARALLELISMS)),
        4 => Step::KillWorker,
        _ => Step::GoBack,
    };
    (0..count).map(step).collect()
}

/// Rows are in flight during a step, unless the output would then depend on timing.
fn live<Runner: Engine>(
    language: Language,
    line: &'static str,
    steps: &[Step],
) -> Vec<Vec<String>> {
    let mut workload = Workload::create(language, line);
    let mut engine = Runner::new(workload.program());
    let mut version = Version {
        tag: 1,
        parallelism: 2,
    };
    workload.feed();
    engine.deploy(version);
    workload.wait_for_output(|| engine.problem());
    for step in steps {
        workload.feed();
        match *step {
            Step::Kill => engine.kill_and_recover(),
            Step::KillWorker => engine.kill_worker(),
            Step::StopAndStart => {
                engine.stop(false);
                workload.feed();
                engine.start(None);
            }
            Step::Update => {
                workload.wait_for_output(|| engine.problem());
                version.tag += 1;
                engine.deploy(version);
            }
            Step::Rescale(parallelism) => {
                version.parallelism = parallelism;
                engine.deploy(version);
            }
            Step::GoBack => {
                workload.wait_for_output(|| engine.problem());
                let snapshot = engine.stop(false);
                engine.start(None);
                workload.feed();
                workload.wait_for_output(|| engine.problem());
                engine.stop(false);
                engine.start(Some(snapshot));
                workload.expect_last_batch_again();
            }
        }
    }
    workload.feed();
    workload.wait_for_output(|| engine.problem());
    engine.stop(true);
    workload.output()
}

fn compare(language: Language, line: &'static str, steps: &[Step]) {
    println!("{language:?} on {line}: {steps:?}");
    let (on_flink, on_weir) = std::thread::scope(|scope| {
        let flink = scope.spawn(|| live::<Flink>(language, line, steps));
        let on_weir = live::<Weir>(language, line, steps);
        (flink.join().unwrap(), on_weir)
    });
    for (on_flink, on_weir) in on_flink.iter().zip(&on_weir) {
        let ends = on_flink.iter().filter(|row| row.starts_with("end_"));
        assert_eq!(ends.count() as u64, ACCOUNTS, "{on_flink:?}");
        assert_eq!(on_weir, on_flink);
    }
}

fn compare_random(language: Language, steps: usize) {
    for seed in seeds() {
        compare(
            language,
            LINES[seed as usize % 2],
            &random_steps(seed, steps),
        );
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_jar_goes_through_random_steps() {
    compare_random(Language::Java, 4);
}

#[test]
#[ignore = "long: make test-full"]
fn a_pyflink_program_goes_through_random_steps() {
    compare_random(Language::Python, 3);
}
