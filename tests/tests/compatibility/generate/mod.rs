//! Writes the fixtures of a release. See `tests/data/README.md` for the command.
//!
//! Every fixture is verified with the released binary before it is stored. A fixture that already
//! exists is never written again.

mod sql;

use std::path::{Path, PathBuf};

use weir_tests::said::weir_says;

use crate::compatibility::release::{copy, data};
use crate::compatibility::{applications, connectors, interface, job_manager};

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("set {name}; see tests/data/README.md"))
}

/// A checkout of the released commit.
fn released_source() -> PathBuf {
    variable("WEIR_RELEASED_SOURCE").into()
}

/// `WEIR_FIXTURE_DIR`, or the directory of the release that `WEIR_BIN` reports.
fn release() -> PathBuf {
    // Without it the harness would use the binary of the working tree.
    variable("WEIR_BIN");
    if let Ok(name) = std::env::var("WEIR_FIXTURE_DIR") {
        return data().join(name);
    }
    let said = weir_says(&["--version"]);
    let version = said.fine().split_whitespace().nth(1).unwrap();
    data().join(format!("release-{version}"))
}

/// Stores what `record` writes into a directory, if `verify` accepts it.
fn store(name: &str, record: impl FnOnce(&Path), verify: impl FnOnce(&Path)) {
    let target = release().join(name);
    if target.exists() {
        eprintln!("{name}: exists, not overwritten");
        return;
    }
    let staging = tempfile::tempdir().unwrap();
    record(staging.path());
    verify(staging.path());
    copy(staging.path(), &target);
    eprintln!("{name}: written");
}

#[test]
#[ignore = "writes fixtures"]
fn connectors() {
    for (name, record, verify) in connectors::FIXTURES {
        store(&format!("connectors/{name}"), record, verify);
    }
}

#[test]
#[ignore = "writes fixtures"]
fn job_managers() {
    for (name, checkpoints) in job_manager::FIXTURES {
        let record = |fixture: &Path| job_manager::record(fixture, checkpoints);
        store(&format!("jobmanager/{name}"), record, job_manager::resume);
    }
}

#[test]
#[ignore = "writes fixtures"]
fn application_records() {
    store("applications", applications::record, applications::resume);
}

#[test]
#[ignore = "writes fixtures"]
fn interface() {
    let source = released_source();
    store(
        "interface",
        |fixture| interface::record(fixture, &source),
        |fixture| interface::verify(fixture, &source),
    );
}
