//! Weir's Python package, run from a source tree.

use std::path::{Path, PathBuf};
use std::process::Command;

use weir_tests::hosted::succeed;

use crate::compatibility::release::{checkout, first_existing};

/// An interpreter with the package's dependencies.
pub fn interpreter() -> PathBuf {
    let environment = succeed(&mut Command::new(checkout().join("tools/python-env.sh")));
    Path::new(environment.trim()).join("bin/python")
}

/// The value of `PYTHONPATH`.
pub fn package(source: &Path) -> PathBuf {
    first_existing(source, &["languages/python/src", "python/src"])
}
