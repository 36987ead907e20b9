//! Table API and PyFlink SQL programs on the native engine.

use std::process::Command;

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::hosted::{LINES, environment, finish, jar, library, local, repository};
use weir_tests::said::Said;
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};

use super::applications::{app, serve};
use super::python::install;
use super::sql::sorted;
use crate::compatibility::python;

const PROGRAM: &str = "tests/programs/table-api";
const NATIVE: &str = "--set=table.exec.planner=weir";
const FALLBACK: &str = "the job runs on Flink's operators, not natively";
const HOSTED_STATE: &str = "state that only Flink's operators can read";

/// Runs a program without and with the setting, and returns the latter's standard error.
#[track_caller]
fn compare(command: impl Fn() -> Command, arguments: &[&str]) -> String {
    let hosted = finish(command().arg("--").args(arguments));
    let native = finish(command().args([NATIVE, "--"]).args(arguments));
    assert!(hosted.fine().contains("+I["), "{}", hosted.out);
    assert!(
        !hosted.err.contains("== Engine ==") && !hosted.err.contains(FALLBACK),
        "{}",
        hosted.err
    );
    assert_eq!(sorted(native.fine()), sorted(&hosted.out), "{}", native.err);
    native.err
}

#[track_caller]
fn queries(line: &str, groups: &[&str]) -> String {
    let command = || {
        let mut command = local(&jar(PROGRAM, line), line);
        command.args(["--class", "Queries"]);
        command
    };
    compare(command, &[groups, &["explain"]].concat())
}

#[track_caller]
fn assert_native(line: &str, groups: &[&str]) {
    let messages = queries(line, groups);
    assert!(
        messages.contains("== Engine ==\nNative") && !messages.contains(FALLBACK),
        "{messages}"
    );
}

#[track_caller]
fn assert_says(said: &Said, text: &str) {
    assert!(
        said.fine().contains(text) || said.err.contains(text),
        "{}{}",
        said.out,
        said.err
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_table_program_gives_the_same_rows_natively() {
    assert_native("2.3", &["sql"]);
}

#[test]
#[ignore = "long: make test-full"]
fn operations_and_functions_give_the_same_rows_on_both_lines() {
    for line in LINES {
        assert_native(line, &["sql", "expressions", "windows", "functions"]);
        assert_native(line, &["batch"]);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn other_jobs_stay_hosted_with_the_reason() {
    let messages = queries("1.20", &["collects", "redefined"]);
    for part in [
        "natively: it returns rows",
        "natively: 'chosen' has changed",
        "Hosted: 'chosen' has changed",
    ] {
        assert!(messages.contains(part), "{messages}");
    }
}

/// No interpreter is configured. `python3` is too new for PyFlink, and an older one has the package too.
fn two_pythons() -> Vec<(String, String)> {
    let [default, older] = ["dev", "pyflink"].map(python::scripts);
    let rest = std::env::var("PATH").unwrap();
    let path = format!("{}:{}:{rest}", default.display(), older.display());
    let package = python::package(repository()).display().to_string();
    vec![("PATH".into(), path), ("PYTHONPATH".into(), package)]
}

#[test]
#[ignore = "long: make test-full"]
fn a_configured_python_that_is_too_new_leaves_pyflink_functions_hosted() {
    install("2.3");
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("double.py");
    let program = "from pyflink.table import EnvironmentSettings, TableEnvironment
from pyflink.table.udf import udf
tables = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
tables.create_temporary_function('twice', udf(lambda n: 2 * n, result_type='INT'))
tables.execute_sql(\"CREATE TABLE t (n INT) WITH ('connector' = 'print')\")
tables.execute_sql('INSERT INTO t SELECT twice(n) FROM (VALUES (20), (21)) AS v(n)').wait()";
    std::fs::write(&script, program).unwrap();
    let mut command = local(&script, "2.3");
    command.envs(two_pythons()).envs(python::environment());
    let said = finish(command.arg(NATIVE));
    assert!(said.fine().contains("42"), "{said:?}");
    for part in [FALLBACK, "the program runs on Python 3.11, but"] {
        assert!(said.err.contains(part), "{said:?}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn pyflink_jobs_run_their_functions_natively() {
    let script = repository().join(PROGRAM).join("queries.py");
    for line in LINES {
        install(line);
        let command = || {
            let mut command = local(&script, line);
            command.envs(two_pythons());
            command
        };
        let messages = compare(command, &[]);
        assert_eq!(messages.matches(FALLBACK).count(), 1, "{messages}");
        assert!(
            messages.contains("'configured$1' reads the runtime properties"),
            "{messages}"
        );
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_native_pyflink_application_notices_a_changed_function() {
    install("2.3");
    library("2.3");
    let service = Service::with_options(ServiceOptions {
        environment: [environment(), two_pythons()].concat(),
        ..ServiceOptions::default()
    });
    let service = service.unwrap();
    let deploy = |divisor: &str, region: &str| {
        let file = json!({
            "name": "counts",
            "code": repository().join(PROGRAM).join("counts.py"),
            "arguments": [divisor],
            "settings": {"table.exec.planner": "weir", "shop.region": region},
        });
        service.write("counts.json", file.to_string());
        app(&service, &["deploy", "counts.json"], &[])
    };
    for region in ["north", "south"] {
        let said = deploy("3", region);
        said.fine();
        assert!(
            !said.err.contains(FALLBACK) && !said.err.contains("function 'remainder'"),
            "{said:?}"
        );
    }
    assert_says(
        &deploy("4", "south"),
        "the new code of function 'remainder' applies only to new changes",
    );
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_keeps_the_engine_of_its_state() {
    let service = serve("2.3", &[]);
    let deploy = |file: &Value, flags: &[&str]| {
        service.write("totals.json", file.to_string());
        app(&service, &[&["deploy", "totals.json"], flags].concat(), &[])
    };
    let mut file = json!({"name": "totals", "code": jar(PROGRAM, "2.3"), "checkpoints": {"interval": "500ms"}});
    assert_says(&deploy(&file, &[]), "the program qualifies");
    file["settings"] = json!({"table.exec.planner": "weir", "shop.region": "north"});
    assert_says(&deploy(&file, &[]), HOSTED_STATE);
    deploy(&file, &["--no-state"]).fine();
    file["parallelism"] = json!(2);
    deploy(&file, &[]).fine();
    file["settings"]["shop.region"] = json!("south");
    deploy(&file, &[]).fine();
    for action in ["stop", "start"] {
        app(&service, &[action, "totals"], &[]).fine();
    }

    let force = ["--allow-non-restored-state"];
    file["arguments"] = json!(["stream"]);
    deploy(&file, &force).refuses(&["state is native", "DataStream"]);
    file["settings"] = json!({});
    deploy(&file, &force).refuses(&["native SQL operators"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_on_a_cluster_keeps_the_engine_of_its_savepoint() {
    let service = serve("2.3", &[]);
    let submit = |flags: &[&str]| {
        let mut command = service.command(&["job", "run"]);
        finish(
            command
                .arg(jar(PROGRAM, "2.3"))
                .args(flags)
                .envs(environment()),
        )
    };
    let stop = |submitted: &Said| {
        let attempt = || {
            let said = service.weir(&[
                "job",
                "stop",
                submitted.fine().trim(),
                "--savepoint",
                "savepoints",
            ]);
            (said.code == Some(0)).then(|| format!("--from-savepoint={}", said.out.trim()))
        };
        eventually("the job runs and can stop", TIMEOUT, attempt).unwrap()
    };
    let (hosted, native) = (stop(&submit(&[])), stop(&submit(&[NATIVE])));
    stop(&submit(&[NATIVE, &native]));
    submit(&[
        NATIVE,
        &native,
        "--allow-non-restored-state",
        "--",
        "stream",
    ])
    .refuses(&["DataStream", "native SQL operators"]);
    assert_says(&submit(&[NATIVE, &hosted]), HOSTED_STATE);
}
