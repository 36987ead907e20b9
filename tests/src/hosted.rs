//! Installs Flink's runtime libraries, builds programs against them, and runs the programs.

mod build;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::process::{run, weir_binary};
use crate::said::Said;

pub use build::{cached, jar, maven_jar};

/// The supported Flink release lines.
pub const LINES: [&str; 2] = ["1.20", "2.3"];

/// A JVM that lives for seconds gains nothing from the optimizing compiler.
pub const JVM_OPTIONS: &str = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC";

const PROGRAM_TIMEOUT: Duration = Duration::from_secs(240);

/// Where downloads and built programs are kept between test runs.
pub fn cache() -> PathBuf {
    match std::env::var_os("WEIR_CACHE") {
        Some(directory) => directory.into(),
        None => std::env::home_dir()
            .expect("HOME is set")
            .join(".cache/weir"),
    }
}

/// The root of the repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("tests is in the repository")
}

/// The variables that a `weir` process needs to run Flink programs in a test.
pub fn environment() -> Vec<(String, String)> {
    let mut variables = vec![
        ("WEIR_CACHE".to_owned(), cache().display().to_string()),
        ("WEIR_JAVA__OPTIONS".to_owned(), JVM_OPTIONS.to_owned()),
    ];
    let host = std::env::var("WEIR_JAVA_HOST").ok();
    variables.extend(host.map(|directory| ("WEIR_JAVA_HOST".to_owned(), directory)));
    variables
}

/// [`crate::process::weir`] with [`environment`]. It cannot download, so call [`library`] first.
pub fn weir() -> Command {
    let mut command = crate::process::weir();
    command.envs(environment());
    command
}

/// `weir job run --local --wait PROGRAM --flink LINE`
pub fn local(program: &Path, line: &str) -> Command {
    library(line);
    let mut command = weir();
    command
        .args(["job", "run", "--local", "--wait"])
        .arg(program)
        .args(["--flink", line]);
    command
}

/// Runs a command that may start a JVM to its end.
pub fn finish(command: &mut Command) -> Said {
    Said::from(run(command, PROGRAM_TIMEOUT).unwrap()).without_panic()
}

/// The directory of a line's runtime library, which is installed if necessary.
pub fn library(line: &str) -> PathBuf {
    let mut status = describe(line);
    if status["state"] != "INSTALLED" {
        // With the caller's environment, which may name a proxy or a Maven repository.
        let mut install = Command::new(weir_binary());
        succeed(install.envs(environment()).args(["flink", "install", line]));
        status = describe(line);
    }
    status["directory"]
        .as_str()
        .expect("a library has a directory")
        .into()
}

/// Installs the jars of these connectors if necessary.
pub fn install_connectors(names: &[&str]) {
    let mut install = Command::new(weir_binary());
    install.envs(environment()).args(["flink", "install"]);
    succeed(install.args(names.iter().flat_map(|name| ["--connector", name])));
}

/// The jars that programs are compiled against.
pub fn class_path(line: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(library(line).join("lib")).unwrap();
    let mut jars: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    jars.retain(|path| path.extension().is_some_and(|extension| extension == "jar"));
    jars.sort();
    jars
}

/// The release in a line's library, such as `2.3.0`.
pub fn flink_version(line: &str) -> String {
    describe(line)["release"]
        .as_str()
        .expect("a library has a release")
        .to_owned()
}

fn describe(line: &str) -> Value {
    let listed = succeed(weir().args(["flink", "list", "--format", "json"]));
    let mut libraries = listed
        .lines()
        .map(|text| serde_json::from_str::<Value>(text).unwrap());
    let found = libraries.find(|library| library["version"] == line);
    found.unwrap_or_else(|| panic!("{line} is not among the Flink versions: {listed}"))
}

/// Runs a tool that may download, and returns its standard output.
pub fn succeed(command: &mut Command) -> String {
    let said = Said::from(run(command, Duration::from_secs(900)).unwrap());
    assert_eq!(
        said.code,
        Some(0),
        "{command:?} failed:\n{}\n{}",
        said.out,
        said.err
    );
    said.out
}
