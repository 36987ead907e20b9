//! One test per file under `tests/sql`, whose README describes the format. `build.rs` lists them.
//!
//! Each case runs at several parallelisms, and with a restore in the middle. `make test` samples these runs.

use weir_tests::sql::case::read_named;
use weir_tests::sql::run::{Runner, modes};
use weir_tests::tier;

fn check(name: &str) {
    let case = &read_named(name).unwrap();
    let runner = &Runner::start().unwrap();
    let mut modes = modes(case);
    // Otherwise one seed would restore all cases, and the next seed none.
    let offset = name.len() % modes.len();
    modes.rotate_left(offset);
    let modes = tier::sample(modes, 2);
    // The runs mostly wait, so they overlap.
    let failures: Vec<String> = std::thread::scope(|scope| {
        let start = |mode| scope.spawn(move || runner.check(case, mode));
        let runs: Vec<_> = modes.into_iter().map(start).collect();
        let results = runs.into_iter().map(|run| run.join().unwrap());
        results.filter_map(Result::err).collect()
    });
    assert!(!runner.has_panicked(), "a cluster thread panicked");
    assert!(failures.is_empty(), "{}", failures.concat());
}

// Unlike a function, a macro is in scope in all generated modules.
macro_rules! check {
    ($name:literal) => {
        crate::sql::cases::check($name)
    };
}

include!(concat!(env!("OUT_DIR"), "/sql_cases.rs"));
