//! Runs the JUnit tests of the state backend, among them Flink's published suites.

use std::path::PathBuf;
use std::process::Command;

use sha2::{Digest, Sha256};
use weir_tests::hosted::{self, JVM_OPTIONS, succeed};
use weir_tests::process::isolate;

/// Names the jars that are not in the runtime library.
const DEPENDENCIES: &str = include_str!("../../../programs/state/suites/pom.xml");

const SUITES: &[&str] = &[
    "FlinkSuites$Backend",
    "FlinkSuites$Migration",
    "FlinkSuites$Ttl",
    "FlinkSuites$TtlEvicting",
    "FlinkSuites$Queue",
    "FlinkSuites$QueueEvicting",
    "CacheTest",
    "PojoTest",
    "PythonThreadsTest",
    "RestoreTest",
    "StateBlobTest",
    "RocksDbComparisonTest",
];

fn class_path(line: &str) -> Vec<PathBuf> {
    let version = hosted::flink_version(line);
    let hash = hex::encode(Sha256::digest(DEPENDENCIES));
    let key = format!("state-suites-{version}-{}", &hash[..16]);
    let directory = hosted::cached(&key, |directory| {
        std::fs::write(directory.join("pom.xml"), DEPENDENCIES).unwrap();
        let mut maven = Command::new("mvn");
        maven
            .current_dir(directory)
            .arg(format!("-Dflink.version={version}"));
        maven.args(["--quiet", "--batch-mode", "dependency:copy-dependencies"]);
        succeed(maven.arg("-DoutputDirectory=jars"));
    });
    let mut jars = hosted::class_path(line);
    let entries = std::fs::read_dir(directory.join("jars")).unwrap();
    jars.extend(entries.map(|entry| entry.unwrap().path()));
    jars
}

fn passes(line: &str) {
    let classes = tempfile::tempdir().unwrap();
    let mut jars = class_path(line);
    let repository = hosted::repository();
    let host = ["common".to_owned(), format!("flink-{line}")];
    let host = host.map(|root| repository.join("languages/java/host").join(root));
    let root = repository.join("tests/programs/state/suites");
    let mut tests = vec![root.join("weir/host/state")];
    let mut suites = SUITES.to_vec();
    if line == "2.3" {
        tests.push(root.join("flink-2.3/weir/host/state"));
        suites.push("StateV2Test");
    }
    let mut javac = Command::new("javac");
    javac.args(JVM_OPTIONS.split(' ').map(|option| format!("-J{option}")));
    javac.args(["-proc:none", "-nowarn", "-encoding", "UTF-8", "-d"]);
    javac.arg(classes.path());
    javac.arg("-cp").arg(std::env::join_paths(&jars).unwrap());
    javac.arg("-sourcepath");
    let generated = PathBuf::from(weir_flink::GENERATED_SOURCES);
    javac.arg(std::env::join_paths(host.iter().chain([&generated])).unwrap());
    let sources = tests.iter().flat_map(|it| std::fs::read_dir(it).unwrap());
    succeed(javac.args(sources.map(|entry| entry.unwrap().path())));

    jars.insert(0, classes.path().to_owned());
    let fixtures = repository.join("tests/data/hosted-state");
    let mut java = Command::new("java");
    isolate(&mut java).args(JVM_OPTIONS.split(' ')).arg("-ea");
    java.args(["lang", "util"].map(|it| format!("--add-opens=java.base/java.{it}=ALL-UNNAMED")));
    java.arg(format!("-Djava.io.tmpdir={}", classes.path().display()));
    java.arg(format!("-Dfixtures={}", fixtures.display()));
    java.arg("-cp").arg(std::env::join_paths(&jars).unwrap());
    let summary = succeed(java.arg("weir.host.state.RunSuites").args(&suites));
    println!("{summary}");
    assert_eq!(summary.matches(", 0 failed").count(), suites.len());
}

#[test]
#[ignore = "long: make test-full"]
fn all_pass_on_flink_1_20() {
    passes("1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn all_pass_on_flink_2_3() {
    passes("2.3");
}
