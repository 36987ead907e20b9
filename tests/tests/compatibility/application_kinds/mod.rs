//! An application of each kind, whose cluster was killed while its second version ran.

mod code;

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use weir_tests::hosted;

pub use self::code::Kind;
use crate::compatibility::python;
use crate::compatibility::release::{checkout, fixtures, json_values, read, write, write_lines};
use crate::compatibility::site::{ALREADY_READ, RECORDING_HOST, STORAGE, Site};
use crate::hosted::python::install;

/// Enough for both subtasks to have state.
const KEYS: u64 = 6;

/// What the release printed about its applications.
const LISTING: &str = "listing.json";

/// The minor version of the interpreter that pickled a PyFlink program's functions.
const PYTHON_VERSION: &str = "python-version.txt";

struct Tally {
    site: Site,
    kind: Kind,
    expected: Vec<String>,
}

impl Tally {
    /// A site without a cluster. `source` has the Python package that belongs to the binary.
    fn new(kind: Kind, source: &Path) -> Self {
        let mut site = Site::new();
        std::fs::create_dir(site.path("input")).unwrap();
        if let Some(line) = kind.flink_line() {
            hosted::library(line);
            site.environment = hosted::environment();
        }
        if kind == Kind::PyFlink {
            install("2.3");
        }
        if matches!(kind, Kind::PythonFunctions | Kind::Notebook) {
            site.environment.extend(python::environment_of(source));
        }
        Self {
            site,
            kind,
            expected: Vec::new(),
        }
    }

    /// Runs `weir app ARGUMENTS`, with time for a JVM to start.
    #[track_caller]
    fn app(&self, arguments: &[&str]) -> Vec<Value> {
        let mut command = self.site.command();
        command.arg("app").args(arguments);
        json_values(hosted::finish(command.args(["--format", "json"])).fine())
    }

    #[track_caller]
    fn deploy(&self, file: &Value) {
        write(&self.site.path("app.json"), file.to_string());
        self.app(&["deploy", "app.json"]);
    }

    #[track_caller]
    fn deploy_version(&self, label: &str) {
        self.deploy(&self.kind.write(&self.site, label));
    }

    fn expect(&mut self, step: u64, count: u64, label: &str) {
        let rows = (0..KEYS).map(|key| format!("{step},{key},{count},{label}"));
        self.expected.extend(rows);
    }

    /// Sends one row for each key, and checks the count and the label that they get.
    #[track_caller]
    fn process(&mut self, step: u64, count: u64, label: &str) {
        // A running source must not see a file that is half written.
        let unfinished = self.site.path("unfinished.csv");
        write_lines(&unfinished, (0..KEYS).map(|key| format!("{step},{key}")));
        std::fs::rename(unfinished, self.site.path(&format!("input/{step}.csv"))).unwrap();
        self.expect(step, count, label);
        self.site.wait("the rows are committed", || {
            (self.site.output().len() >= self.expected.len()).then_some(())
        });
        self.assert_output();
    }

    #[track_caller]
    fn assert_output(&self) {
        let mut rows = self.site.output();
        rows.sort();
        assert_eq!(rows, self.expected);
    }

    /// Everything that commands print about the applications, and that a restart does not change.
    fn listing(&self) -> Value {
        let mut listing = json!({"standalone": self.app(&["standalone-snapshots"])});
        for application in self.app(&["list"]) {
            let name = application["name"].as_str().unwrap();
            let status = self.app(&["status", name]).remove(0);
            let mut entry = json!({
                "history": self.app(&["history", name]),
                "snapshots": self.app(&["snapshots", name]),
            });
            for key in ["created_ms", "desired_state", "spec", "tags", "version"] {
                entry[key] = status[key].clone();
            }
            listing["applications"][name] = entry;
        }
        listing
    }

    /// Adds a stopped application with the fields and the kinds of snapshot that `tally` lacks.
    fn add_stopped_application(&self) {
        self.deploy(&json!({
            "name": "stopped",
            "description": "Has every policy",
            "sql": "CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
                CREATE TABLE u (n INT) WITH ('connector' = 'blackhole');
                INSERT INTO u SELECT n FROM t;",
            "autoscaling": {"min": 1, "max": 3, "max_lag": "45s"},
            "checkpoints": {"interval": "7s", "min_pause": "2s"},
            "snapshots": {"schedule": "0 0 1 1 *", "keep": 3, "standalone": true},
            "settings": {"table.exec.state.ttl": "1d"},
            "isolation": "shared",
            "automatic_rollback": false,
        }));
        self.app(&["snapshot", "stopped", "kept", "--standalone"]);
        self.app(&["stop", "stopped"]);
    }
}

/// Whether `actual` has everything of `released`. It may have more keys and more elements.
fn includes(actual: &Value, released: &Value) -> bool {
    match (actual, released) {
        (Value::Object(actual), Value::Object(released)) => released
            .iter()
            .all(|(key, value)| actual.get(key).is_some_and(|found| includes(found, value))),
        (Value::Array(actual), Value::Array(released)) => {
            let mut rest = actual.iter();
            let mut elements = released.iter();
            elements.all(|element| rest.any(|found| includes(found, element)))
        }
        _ => actual == released,
    }
}

/// That of PyFlink's interpreter.
fn python_version() -> String {
    let script = "import sys; print(*sys.version_info[:2], sep='.')";
    hosted::succeed(Command::new(install("2.3")).args(["-c", script]))
}

pub fn record(kind: Kind, fixture: &Path, source: &Path) {
    let mut tally = Tally::new(kind, source);
    if kind == Kind::PyFlink {
        // The plan names the interpreter of main(). This path is gone when the fixture resumes.
        let link = tally.site.path("flink");
        std::os::unix::fs::symlink(hosted::cache().join("flink"), &link).unwrap();
        let variable = ("WEIR_JAVA__LIBRARY_DIR".into(), link.display().to_string());
        tally.site.environment.push(variable);
    }
    tally.site.start(RECORDING_HOST, STORAGE);
    if kind == Kind::Sql {
        tally.add_stopped_application();
    }
    tally.deploy_version("a");
    tally.process(1, 1, "a");
    tally.app(&["snapshot", "tally", "mine"]);
    tally.app(&["tag", "tally", "team=data"]);
    tally.deploy_version("b");
    tally.process(2, 2, "b");
    write(&fixture.join(LISTING), format!("{:#}\n", tally.listing()));
    if kind == Kind::PyFlink {
        write(&fixture.join(PYTHON_VERSION), python_version());
    }
    tally.site.kill_and_save(&["storage", "output"], fixture);
}

/// The stored version continues from its checkpoint, is rolled back, is updated to a newly planned one, and starts from a stored snapshot.
pub fn resume(kind: Kind, fixture: &Path, source: &Path) {
    let mut tally = Tally::new(kind, source);
    tally.site.load(fixture);
    for (step, label) in [(1, "a"), (2, "b")] {
        write(&tally.site.path(&format!("input/{step}.csv")), ALREADY_READ);
        tally.expect(step, step, label);
    }
    tally.site.start("127.0.0.1", STORAGE);
    let released: Value = serde_json::from_str(&read(&fixture.join(LISTING))).unwrap();
    let listing = tally.listing();
    assert!(includes(&listing, &released), "{listing:#}\n{released:#}");
    if kind == Kind::PyFlink {
        assert_eq!(
            read(&fixture.join(PYTHON_VERSION)),
            python_version(),
            "PyFlink is installed for another Python; delete $WEIR_CACHE/flink/pyflink-*"
        );
    }

    tally.process(3, 3, "b");
    tally.app(&["rollback", "tally"]);
    tally.process(4, 4, "a");
    tally.deploy_version("c");
    tally.process(5, 5, "c");

    tally.app(&["stop", "tally", "--force"]);
    // The snapshot has read only the first file.
    std::fs::remove_dir_all(tally.site.path("input")).unwrap();
    write(&tally.site.path("input/1.csv"), ALREADY_READ);
    tally.app(&["start", "tally", "--from-snapshot", "mine"]);
    tally.process(6, 2, "c");
    tally.app(&["stop", "tally"]);
    tally.assert_output();
}

fn check(kind: Kind) {
    for fixture in fixtures(kind.fixture()) {
        resume(kind, &fixture, &checkout());
    }
}

#[test]
fn sql_resumes_and_changes_versions() {
    check(Kind::Sql);
}

#[test]
#[ignore = "long: make test-full"]
fn sql_with_python_functions_resumes_and_changes_versions() {
    check(Kind::PythonFunctions);
}

#[test]
#[ignore = "long: make test-full"]
fn a_notebook_resumes_and_changes_versions() {
    check(Kind::Notebook);
}

#[test]
#[ignore = "long: make test-full"]
fn a_jar_changes_versions() {
    check(Kind::Jar);
}

#[test]
#[ignore = "long: make test-full"]
fn sql_with_java_functions_resumes_and_changes_versions() {
    check(Kind::JavaFunctions);
}

#[test]
#[ignore = "long: make test-full"]
fn a_pyflink_program_resumes_and_changes_versions() {
    check(Kind::PyFlink);
}
