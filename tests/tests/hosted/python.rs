//! PyFlink programs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::hosted::{environment, finish, jar, local, repository, succeed};
use weir_tests::process::{can_switch_users, weir_binary};
use weir_tests::rows::read_lines;
use weir_tests::service::TIMEOUT;

use super::sql::{documented_output, service, sorted};

const RUN_OPTIONS: &str = "kinesis.analytics.flink.run.options";

/// With the caller's environment, which may name a proxy or a package index. Returns the interpreter.
pub fn install(line: &str) -> PathBuf {
    let base = succeed(Command::new(repository().join("tools/python-find.sh")).arg("pyflink"));
    let printed = succeed(
        Command::new(weir_binary())
            .envs(environment())
            .env("WEIR_PYTHON__EXECUTABLE", base.trim())
            .args(["flink", "install", line, "--python", "--format", "json"]),
    );
    let installed: Value = serde_json::from_str(&printed).unwrap();
    installed["python"].as_str().unwrap().into()
}

fn zip(directory: &Path, output: &Path) {
    let mut command = Command::new("jar");
    succeed(
        command
            .args(["--create", "--no-manifest", "--file"])
            .arg(output)
            .arg("-C")
            .arg(directory)
            .arg("."),
    );
}

/// A zip with a script, a jar, a directory of modules and an archive.
fn build_zip(directory: &Path, line: &str) -> PathBuf {
    let (source, content) = (
        repository().join("tests/programs/pyflink"),
        directory.join("content"),
    );
    succeed(Command::new("cp").arg("-R").args([&source, &content]));
    fs::copy(
        jar("examples/java-function", line),
        content.join("functions.jar"),
    )
    .unwrap();
    zip(&source.join("data"), &content.join("data.zip"));
    zip(&content, &directory.join("app.zip"));
    directory.join("app.zip")
}

fn example(line: &str) {
    install(line);
    let directory = repository().join("examples/pyflink");
    let mut command = local(&directory.join("main.py"), line);
    let said = finish(
        command
            .arg("--properties")
            .arg(directory.join("application_properties.json")),
    );
    assert_eq!(
        sorted(said.fine()),
        sorted(&documented_output("examples/pyflink")),
        "{}",
        said.err
    );
}

#[test]
#[ignore = "long: make test-full"]
fn the_example_prints_what_its_readme_says() {
    example("2.3");
}

#[test]
#[ignore = "long: make test-full"]
fn the_example_also_runs_on_flink_1_20() {
    example("1.20");
}

/// Prints whether each of its own Py4J ports answers root, and then `nobody`.
const GREETS_ITSELF: &str = r#"
import os, socket
from pyflink.java_gateway import get_gateway

def answers(port, user):
    os.seteuid(user)
    with socket.socket() as client:
        os.seteuid(0)
        client.connect(("127.0.0.1", port))
        try:
            client.sendall(b"r\nu\njava.lang.String\nrj\ne\n")
            return bool(client.recv(1))
        except ConnectionError:
            return False

ports = [int(os.environ["PYFLINK_GATEWAY_PORT"]), get_gateway().get_callback_server().get_listening_port()]
print([answers(port, user) for port in ports for user in (0, 65534)])
"#;

#[test]
#[ignore = "long: make test-full"]
fn the_drivers_ports_are_closed_to_other_users() {
    if !can_switch_users() {
        return;
    }
    install("2.3");
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("greet.py");
    fs::write(&script, GREETS_ITSELF).unwrap();
    let said = finish(&mut local(&script, "2.3"));
    assert_eq!(said.fine().trim(), "[True, False, True, False]", "{said:?}");
}

/// Its function asks its own control service as root, and then as `nobody`.
const ASKS_BEAM: &str = r#"
from pyflink.datastream import StreamExecutionEnvironment

def answers(user):
    import os, subprocess, sys
    ask = f"""
import os, grpc
channel = grpc.insecure_channel({os.environ['CONTROL_API_SERVICE_DESCRIPTOR'].split('"')[1]!r})
call = channel.unary_unary('/org.apache.beam.model.fn_execution.v1.BeamFnControl/GetProcessBundleDescriptor')
os.seteuid({user})
try:
    call(b'', timeout=30)
except grpc.RpcError as error:
    print(error.code().name)
"""
    return subprocess.run([sys.executable, "-c", ask], capture_output=True, text=True).stdout.strip()

environment = StreamExecutionEnvironment.get_execution_environment()
environment.set_parallelism(1)
environment.from_collection([0, 65534]).map(answers).print()
environment.execute()
"#;

#[test]
#[ignore = "long: make test-full"]
fn the_ports_of_beam_are_closed_to_other_users() {
    if !can_switch_users() {
        return;
    }
    install("2.3");
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("ask.py");
    fs::write(&script, ASKS_BEAM).unwrap();
    let said = finish(&mut local(&script, "2.3"));
    let codes = Vec::from_iter(said.fine().lines());
    assert_eq!(codes, ["NOT_FOUND", "UNKNOWN"], "{said:?}");
}

#[test]
#[ignore = "long: make test-full"]
fn mistakes_are_reported_with_their_cause() {
    install("2.3");
    let directory = tempfile::tempdir().unwrap();
    let archive = build_zip(directory.path(), "2.3");
    finish(&mut local(&archive, "2.3")).refuses(&[
        "several Python files",
        RUN_OPTIONS,
        "app/job.py",
    ]);

    let properties = directory.path().join("properties.json");
    let options = json!({"python": "app/job.py", "jarfile": "../app.zip"});
    fs::write(
        &properties,
        json!([{"PropertyGroupId": RUN_OPTIONS, "PropertyMap": options}]).to_string(),
    )
    .unwrap();
    finish(local(&archive, "2.3").arg("--properties").arg(properties))
        .refuses(&["'jarfile' names '../app.zip', which app.zip does not contain"]);

    let script = directory.path().join("broken.py");
    let source = "import sys\nraise ModuleNotFoundError(sys.argv[1:])\n";
    fs::write(&script, source).unwrap();
    finish(local(&script, "2.3").env("WEIR_PYTHON__EXECUTABLE", "/nonexistent"))
        .refuses(&["python.executable is /nonexistent"]);
    finish(local(&script, "2.3").args(["--", "--python", "a b"])).refuses(&[
        "broken.py has failed",
        "line 2",
        "ModuleNotFoundError: ['--python', 'a b']",
        "'pyFiles'",
    ]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_zip_runs_as_an_application_and_keeps_its_state_across_a_rescale() {
    install("2.3");
    let service = service();
    build_zip(service.dir.path(), "2.3");
    fs::create_dir(service.path("in")).unwrap();
    let properties = json!({
        RUN_OPTIONS: {"python": "app/job.py", "jarfile": "functions.jar", "pyFiles": "modules/", "pyArchives": "data.zip#data"},
        "Job": {"input": service.path("in"), "output": service.path("out"), "mark": "!"},
    });
    let deploy = |parallelism: u32| {
        let file = json!({
            "name": "greetings", "code": "app.zip", "parallelism": parallelism, "properties": properties,
            "settings": {"execution.checkpointing.interval": "500 ms"},
        });
        service.write("app.yaml", file.to_string());
        finish(&mut service.command(&["app", "deploy", "app.yaml"])).fine();
    };
    let feed = |name: &str, content: &str, expected: &[&str]| {
        fs::rename(service.write(name, content), service.path("in").join(name)).unwrap();
        let written = || {
            read_lines(&service.path("out"))
                .ok()
                .filter(|it| it.len() >= expected.len())
        };
        let mut lines = eventually("the rows are committed", 2 * TIMEOUT, written).unwrap();
        lines.sort();
        assert_eq!(lines, expected);
    };
    deploy(1);
    feed("1.csv", "ann@a\n", &["Hello-A***@A!1"]);
    deploy(2);
    feed(
        "2.csv",
        "ann@a\nbob@b\n",
        &["Hello-A***@A!1", "Hello-A***@A!2", "Hello-B***@B!1"],
    );
}
