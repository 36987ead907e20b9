//! Weir's Python package, run from a source tree.

use std::path::{Path, PathBuf};
use std::process::Command;

use weir_tests::hosted::succeed;

use crate::compatibility::release::checkout;

/// An interpreter with the package's dependencies.
pub fn interpreter() -> PathBuf {
    scripts("dev").join("python")
}

/// The `bin` directory of one of the environments of `tools/python-env.sh`.
pub fn scripts(kind: &str) -> PathBuf {
    let environment = succeed(Command::new(checkout().join("tools/python-env.sh")).arg(kind));
    Path::new(environment.trim()).join("bin")
}

/// The value of `PYTHONPATH`.
pub fn package(source: &Path) -> PathBuf {
    source.join("languages/python/src")
}

/// The variables with which a task manager runs functions on this checkout's package.
pub fn environment() -> Vec<(String, String)> {
    environment_of(&checkout())
}

/// The same for the package of any source tree.
pub fn environment_of(source: &Path) -> Vec<(String, String)> {
    let paths = [
        ("WEIR_PYTHON__EXECUTABLE", interpreter()),
        ("PYTHONPATH", package(source)),
    ];
    paths
        .map(|(name, path)| (name.to_owned(), path.display().to_string()))
        .into()
}
