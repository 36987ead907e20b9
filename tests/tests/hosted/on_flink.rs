//! Runs programs on a local Flink cluster.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::hosted::{self, JVM_OPTIONS};
use weir_tests::process::{Process, isolate};

const WAIT: Duration = Duration::from_secs(240);
const CONFIGURATION: &str = "rest.bind-address: 127.0.0.1\nrest.address: 127.0.0.1\n\
    jobmanager.bind-host: 127.0.0.1\ntaskmanager.bind-host: 127.0.0.1\n\
    parallelism.default: 2\nstate.backend.type: rocksdb\n\
    execution.checkpointing.snapshot-compression: true\n";

/// `flink run` with a local Flink cluster, which keeps its files in `directory`.
pub fn flink_run(line: &str, directory: &Path) -> Command {
    let version = hosted::flink_version(line);
    let mut jars = hosted::class_path(line);
    let rpc = format!("org.apache.flink:flink-rpc-akka-loader:{version}");
    jars.push(hosted::maven_jar(&rpc));
    std::fs::write(directory.join("config.yaml"), CONFIGURATION).unwrap();
    let mut java = Command::new("java");
    isolate(&mut java).env("FLINK_CONF_DIR", directory);
    java.args(JVM_OPTIONS.split(' '));
    java.args(["lang", "util"].map(|it| format!("--add-opens=java.base/java.{it}=ALL-UNNAMED")));
    java.arg(format!("-Djava.io.tmpdir={}", directory.display()));
    java.arg("-cp").arg(std::env::join_paths(jars).unwrap());
    java.arg("org.apache.flink.client.cli.CliFrontend");
    java.args(["run", "--target", "local"]);
    java
}

/// Stops the cluster's only job with a savepoint in `directory`, and waits until Flink has exited.
pub fn stop_with_savepoint(flink: &mut Process, rest_port: u16, directory: &Path, drain: bool) {
    let call = |path: &str, arguments: &[&str]| {
        let mut curl = Command::new("curl");
        isolate(&mut curl)
            .args(["--silent", "--fail", "--max-time", "20"])
            .args(arguments);
        let output = curl
            .arg(format!("http://127.0.0.1:{rest_port}{path}"))
            .output();
        serde_json::from_slice::<Value>(&output.unwrap().stdout).ok()
    };
    let request = json!({"targetDirectory": directory, "drain": drain}).to_string();
    let mut outcome: Option<String> = None;
    // Flink rejects a savepoint while any task is still starting or finishing.
    let mut advance = || {
        if let Some(path) = &outcome {
            call(path, &[])?["operation"].get("failure-cause")?;
        }
        let jobs = call("/jobs", &[])?;
        let job = format!("/jobs/{}", jobs["jobs"][0]["id"].as_str()?);
        let accepted = call(&format!("{job}/stop"), &["--data", &request])?;
        outcome = Some(format!(
            "{job}/savepoints/{}",
            accepted["request-id"].as_str()?
        ));
        Some(())
    };
    let exit = eventually("Flink stops", WAIT, || {
        advance();
        flink.exit_code()
    });
    assert_eq!(exit.ok(), Some(0), "{}", flink.log_text());
}
