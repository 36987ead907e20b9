//! One test per file under `tests/sql`, whose README describes the format. `build.rs` lists them.
//!
//! Each case runs at several parallelisms, and with a restore in the middle. `make test` samples these runs.

use weir_connectors::CONNECTORS;
use weir_sql::{Session, SessionDefaults, parse_script};
use weir_tests::sql::case::read_named;
use weir_tests::sql::run::{Runner, is_refused_by, modes};
use weir_tests::tier;

fn check(name: &str) {
    let case = &read_named(name).unwrap();
    // The full tier also checks how the CLI prints these errors.
    if !tier::is_full() && is_refused_by(case, planning_error) {
        return;
    }
    let mut modes = modes(case);
    if !tier::is_full() {
        // The last mode costs about three times as much, so the seed gives it to an eighth of the cases.
        let eighth = name.bytes().map(usize::from).sum::<usize>() % 8;
        if tier::sample(0..8, 8) == [eighth] {
            modes.reverse();
        }
        modes.truncate(1);
    }
    // The runs mostly wait, so they overlap. Those that use the catalog get a cluster each, or they would meet each other's tables.
    std::thread::scope(|scope| {
        for mode in modes {
            scope.spawn(move || {
                let runner = Runner::for_case(case).unwrap();
                let result = runner.check(case, mode);
                runner.assert_no_panic();
                result.unwrap_or_else(|failure| panic!("{failure}"));
            });
        }
    });
}

/// Plans a script in this process, and returns its first error as the CLI prints it.
fn planning_error(script: &str) -> Option<String> {
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let planned = parse_script(script).and_then(|statements| {
        let mut statements = statements.iter();
        statements.try_for_each(|statement| session.execute(statement).map(drop))
    });
    planned.err().map(|error| format!("error: {error}"))
}

// Unlike a function, a macro is in scope in all generated modules.
macro_rules! check {
    ($name:literal) => {
        crate::sql::cases::check($name)
    };
}

include!(concat!(env!("OUT_DIR"), "/sql_cases.rs"));
