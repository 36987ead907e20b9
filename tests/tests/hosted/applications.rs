//! Flink programs as applications of `weir serve`.

mod adaptive;
mod beam;
mod disaster;
mod life_cycle;
mod native_java;
mod uploads;

use std::path::Path;

use serde_json::{Value, json};
use weir_common::config::{S3Config, Secret};
use weir_snapshot::Store;
use weir_tests::eventually::eventually;
use weir_tests::hosted;
use weir_tests::rows::read_lines;
use weir_tests::said::Said;
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};
use weir_tests::services;

use super::state::flink_savepoints::{assert_accounts_are_exact, stop_ledger_on_flink};

const PROGRAM: &str = "tests/programs/application";
const KEYS: u64 = 50;

/// A service whose application `counts` runs `Counts.java`.
struct Counts {
    service: Service,
    code: String,
    line: &'static str,
}

pub(super) fn serve(line: &str, conf: &[(&str, &str)]) -> Service {
    hosted::library(line);
    let owned = |(key, value): &(&str, &str)| (key.to_string(), value.to_string());
    let service = Service::with_options(ServiceOptions {
        conf: conf.iter().map(owned).collect(),
        environment: hosted::environment(),
        ..ServiceOptions::default()
    });
    service.unwrap()
}

/// `weir app ARGUMENTS -- PROGRAM_ARGUMENTS`, with time for a JVM to start.
pub(super) fn app(service: &Service, arguments: &[&str], program_arguments: &[&str]) -> Said {
    let mut command = service.command(&[&["app"], arguments].concat());
    command.args(["--format", "json"]);
    if !program_arguments.is_empty() {
        command.arg("--").args(program_arguments);
    }
    hosted::finish(&mut command)
}

#[track_caller]
pub(super) fn parsed(said: &Said) -> Value {
    serde_json::from_str(said.fine()).unwrap()
}

fn wait_for_log(service: &Service, name: &str, text: &str) -> String {
    let logs = || Some(service.app(&["logs", name]).out).filter(|it| it.contains(text));
    eventually(text, TIMEOUT, logs).unwrap()
}

impl Counts {
    fn start(line: &'static str, conf: &[(&str, &str)]) -> Self {
        Self {
            code: hosted::jar(PROGRAM, line).display().to_string(),
            service: serve(line, conf),
            line,
        }
    }

    /// Deploys an application file with these properties and further fields.
    fn deploy(&self, properties: Value, fields: Value) -> Said {
        let mut file = json!({
            "name": "counts",
            "code": self.code,
            "flink_version": self.line,
            "arguments": [self.service.dir.path()],
            "properties": {"job": properties},
            "checkpoints": {"interval": "500ms"},
        });
        (file.as_object_mut().unwrap()).extend(fields.as_object().unwrap().clone());
        self.service.write("counts.json", file.to_string());
        app(&self.service, &["deploy", "counts.json"], &[])
    }

    fn lines(&self, file: &str) -> Vec<String> {
        let text = std::fs::read_to_string(self.service.path(file)).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    fn committed(&self) -> Vec<String> {
        read_lines(&self.service.path("exact")).unwrap_or_default()
    }

    /// Waits until each key has another committed row with this tag.
    fn wait_for_rows(&self, tag: &str) {
        let count = || {
            self.committed()
                .iter()
                .filter(|it| it.ends_with(tag))
                .count() as u64
        };
        let wanted = count() + KEYS;
        eventually(tag, TIMEOUT, || (count() >= wanted).then_some(())).unwrap();
    }

    fn job(&self) -> Value {
        self.service.status("counts")["job"].take()
    }

    fn stop(&self) {
        app(&self.service, &["stop", "counts"], &[]).fine();
    }
}

/// No number is missing or repeated, and its count has survived. Returns the sequence of tags.
#[track_caller]
fn assert_exact(rows: Vec<String>) -> Vec<String> {
    let parse = |row: &String| {
        let fields: Vec<&str> = row.split(',').collect();
        let number = |index: usize| fields[index].parse::<u64>().unwrap();
        (number(0), number(1), fields[2].to_owned())
    };
    let mut rows: Vec<_> = rows.iter().map(parse).collect();
    rows.sort();
    for (expected, (number, count, _)) in (0..).zip(&rows) {
        assert_eq!((*number, *count), (expected, expected / KEYS + 1));
    }
    let mut tags: Vec<String> = rows.into_iter().map(|(_, _, tag)| tag).collect();
    tags.dedup();
    tags
}

fn files_below(directory: &Path) -> usize {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let count = |path: &Path| if path.is_dir() { files_below(path) } else { 1 };
    entries.map(|entry| count(&entry.path())).sum()
}

fn is_updated_and_rescaled_exactly(line: &'static str) {
    let counts = Counts::start(line, &[]);
    let first = json!({"tag": "v1", "max-parallelism": "20"});
    let created = parsed(&counts.deploy(first.clone(), json!({})));
    assert_eq!(created["change"], "CREATE");
    counts.wait_for_rows("v1");
    wait_for_log(&counts.service, "counts", "Planning v1");
    let job_id = counts.job()["job_id"].take();
    assert!(job_id.is_string());

    for (fields, change) in [
        (json!({}), "NONE"),
        (json!({"description": "Counts numbers"}), "POLICY"),
        (json!({"parallelism": 3}), "RESCALE"),
    ] {
        assert_eq!(
            parsed(&counts.deploy(first.clone(), fields))["change"],
            change
        );
    }
    counts.wait_for_rows("v1");
    let job = counts.job();
    assert_eq!((&job["job_id"], &job["restarts"]), (&job_id, &json!(0)));
    assert_eq!(job["subtasks"].as_array().unwrap().len(), 1 + 3, "{job}");
    assert_eq!(counts.lines("runs"), ["v1"]);

    // The renamed operator finds its state by setUidHash(), and takes its max parallelism.
    let operators = job["vertices"][1]["operators"].as_array().unwrap();
    let count = operators.iter().find(|it| it["name"] == "count").unwrap();
    let second = json!({"tag": "v2", "uid": "renamed", "uid-hash": count["uid"]});
    let updated = parsed(&counts.deploy(second, json!({"parallelism": 2})));
    assert_eq!(updated["change"], "UPDATE");
    let effects = updated["effects"].as_array().unwrap();
    assert!(
        effects.iter().any(|it| it["operator"] == "count"),
        "{updated}"
    );
    assert!(effects.iter().all(|it| it["action"] == "keep"), "{updated}");
    counts.wait_for_rows("v2");
    let healthy = |status: &Value| status["health"]["condition"] == "HEALTHY";
    counts
        .service
        .wait_until("counts", "it is healthy", healthy)
        .unwrap();
    let last_of_v1 = job["checkpoints"].as_array().unwrap().last().unwrap();
    let first_of_v2 = &counts.job()["checkpoints"][0];
    assert!(
        first_of_v2["checkpoint_id"].as_u64().unwrap()
            > last_of_v1["checkpoint_id"].as_u64().unwrap()
    );

    counts.stop();
    assert_eq!(assert_exact(counts.committed()), ["v1", "v2"]);
    assert_eq!(assert_exact(counts.lines("repeated")), ["v1", "v2"]);

    let snapshot = counts.service.status("counts")["latest_snapshot"]["path"].take();
    let state = |action| {
        hosted::finish(hosted::weir().args(["job", "state", action, snapshot.as_str().unwrap()]))
    };
    let listed = state("ls");
    for part in [
        &format!("Flink {line}"),
        "hosted, renamed",
        "hosted, numbers",
    ] {
        assert!(listed.fine().contains(part), "{listed:?}");
    }
    state("show").refuses(&["Flink program", "weir job state ls"]);

    let directory = Path::new(snapshot.as_str().unwrap().trim_start_matches("file://"));
    let directory = directory.ancestors().nth(2).unwrap();
    assert!(files_below(&directory.join("versions")) > 0);
    app(&counts.service, &["delete", "counts"], &[]).fine();
    assert_eq!(files_below(directory), 0);
}

#[test]
#[ignore = "long: make test-full"]
fn a_jar_without_periodic_checkpoints_is_rescaled_and_stopped_exactly() {
    let counts = Counts::start("1.20", &[]);
    let fields = json!({"checkpoints": {"enabled": false}});
    parsed(&counts.deploy(json!({"tag": "v1"}), fields));
    let wait_for_new_rows = || {
        let count = || {
            std::fs::read_to_string(counts.service.path("repeated"))
                .map_or(0, |it| it.lines().count())
        };
        let wanted = count() + 4 * KEYS as usize;
        eventually("rows are written", TIMEOUT, || {
            (count() >= wanted).then_some(())
        })
        .unwrap();
    };
    wait_for_new_rows();
    let job = counts.job();
    assert_eq!(
        (&job["checkpoints"], counts.committed().len()),
        (&json!([]), 0)
    );
    app(
        &counts.service,
        &["rescale", "counts", "--parallelism", "2"],
        &[],
    )
    .fine();
    wait_for_new_rows();
    assert_eq!(counts.job()["job_id"], job["job_id"]);
    assert_eq!(counts.lines("runs"), ["v1"]);
    counts.stop();
    assert_eq!(assert_exact(counts.committed()), ["v1"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_jar_is_updated_and_rescaled_exactly_on_flink_1_20() {
    is_updated_and_rescaled_exactly("1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn a_jar_is_updated_and_rescaled_exactly_on_flink_2_3() {
    is_updated_and_rescaled_exactly("2.3");
}

#[test]
#[ignore = "long: make test-full"]
fn a_bad_update_is_refused_or_rolled_back() {
    let counts = Counts::start("2.3", &[("applications.rollback_window_ms", "60 s")]);
    let properties = json!([{"PropertyGroupId": "job", "PropertyMap": {"tag": "v1"}}]);
    counts
        .service
        .write("properties.json", properties.to_string());
    let deploy = ["deploy", &counts.code, "--name", "counts"];
    let flags = ["--flink", "2.3", "--properties", "properties.json"];
    let interval = ["--set", "execution.checkpointing.interval=2s"];
    let directory = counts.service.dir.path().to_str().unwrap();
    app(
        &counts.service,
        &[&deploy[..], &flags, &interval].concat(),
        &[directory],
    )
    .fine();
    counts.wait_for_rows("v1");
    let job_id = counts.service.status("counts")["job_id"].take();

    // The arguments, the Flink version and the settings are kept.
    let update = |property| {
        let properties = ["--property", "job.tag=bad", "--property", property];
        app(&counts.service, &[&deploy[..], &properties].concat(), &[])
    };
    update("job.uid=other").refuses(&["operator 'count'", "uid(\"count\")", "nothing was changed"]);
    let script = "CREATE TABLE t (n INT) WITH ('connector' = 'datagen');
        CREATE TABLE u (n INT) WITH ('connector' = 'blackhole'); INSERT INTO u SELECT n FROM t;";
    let native = counts.service.deploy("counts", script, "");
    native.refuses(&["written by a Flink program", "--no-state"]);
    assert_eq!(counts.service.status("counts")["job_id"], job_id);

    let failed = update("job.fault=row");
    assert_eq!(failed.code, Some(1), "{failed:?}");
    assert!(
        failed.err.contains("Injected failure in a row"),
        "{failed:?}"
    );
    let status = counts.service.wait_until_running("counts").unwrap();
    assert_eq!(status["version"], 1);
    assert_eq!(status["operation"]["rolled_back"], true);
    wait_for_log(
        &counts.service,
        "counts",
        "Counts$Count.processElement(Counts.java:",
    );
    counts.wait_for_rows("v1");
    counts.stop();
    assert_eq!(assert_exact(counts.committed()), ["v1"]);
}

#[test]
#[ignore = "long: make test-full"]
fn a_jar_on_s3_survives_updates_that_cannot_restore_its_state() {
    let s3 = services::Service::s3("jar-application").unwrap();
    let config = S3Config {
        endpoint: Some(s3.endpoint()),
        access_key_id: Some("weirtest".to_owned()),
        secret_access_key: Some(Secret("weirtest123".to_owned())),
        region: Some("us-east-1".to_owned()),
        ..S3Config::default()
    };
    let mut counts = Counts::start(
        "2.3",
        &[
            ("applications.storage", "s3://weir/applications"),
            ("s3.endpoint", &s3.endpoint()),
            ("s3.region", "us-east-1"),
            ("s3.access_key_id", "weirtest"),
            ("s3.secret_access_key", "weirtest123"),
        ],
    );
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let stored = runtime.block_on(async {
        let bucket = Store::open("s3://weir", &config)?;
        bucket
            .put_file("code/counts.jar", Path::new(&counts.code))
            .await
    });
    stored.unwrap();
    counts.code = "s3://weir/code/counts.jar".to_owned();
    let deploy = |properties| counts.deploy(properties, json!({}));

    let in_main = deploy(json!({"tag": "bad", "fault": "main"}));
    in_main.refuses(&["Injected failure in main"]);
    deploy(json!({"tag": "v1"})).fine();
    counts.wait_for_rows("v1");
    assert_eq!(parsed(&deploy(json!({"tag": "v1"})))["change"], "NONE");
    deploy(json!({"tag": "bad", "max-parallelism": "7"})).refuses(&["'count'", "set it to 128"]);
    let older = counts.deploy(
        json!({"tag": "bad"}),
        json!({"code": hosted::jar(PROGRAM, "1.20"), "flink_version": "1.20"}),
    );
    older.refuses(&["written by Flink 2.3", "newer version"]);
    let incompatible = deploy(json!({"tag": "bad", "fault": "serializer"}));
    assert_eq!(incompatible.code, Some(1), "{incompatible:?}");
    assert_eq!(
        counts.service.status("counts")["operation"]["rolled_back"],
        true
    );

    deploy(json!({"tag": "v2"})).fine();
    counts.wait_for_rows("v2");
    app(&counts.service, &["rollback", "counts"], &[]).fine();
    counts.wait_for_rows("v1");
    counts.stop();
    let snapshot = counts.service.status("counts")["latest_snapshot"]["name"].take();
    let start = [
        "start",
        "counts",
        "--from-snapshot",
        snapshot.as_str().unwrap(),
    ];
    app(&counts.service, &start, &[]).fine();
    counts.wait_for_rows("v1");
    counts.stop();
    assert_eq!(assert_exact(counts.committed()), ["v1", "v2", "v1"]);
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_starts_from_a_savepoint_of_flink() {
    let service = serve("1.20", &[]);
    let directory = tempfile::tempdir().unwrap();
    let savepoint = stop_ledger_on_flink("1.20", "CANONICAL", directory.path());
    let jar = hosted::jar("tests/programs/state/jobs", "1.20");
    let code = [
        "deploy",
        jar.to_str().unwrap(),
        "--class",
        "Ledger",
        "--flink",
        "1.20",
    ];
    let flags = [
        "--name",
        "ledger",
        "--from-savepoint",
        savepoint.to_str().unwrap(),
    ];
    app(&service, &[code.as_slice(), &flags].concat(), &[]).fine();
    let is_finished = |status: &Value| status["job"]["state"] == "FINISHED";
    service
        .wait_until("ledger", "the job has finished", is_finished)
        .unwrap();
    let printed = || {
        let logs = service.app_json_lines(&["logs", "ledger"]);
        let rows = logs.iter().filter(|line| line["level"] == "OUT");
        let rows: String = rows
            .map(|it| format!("{}\n", it["message"].as_str().unwrap()))
            .collect();
        (rows.contains("count,") && rows.matches("account,").count() == 50).then_some(rows)
    };
    assert_accounts_are_exact(&eventually("the totals", TIMEOUT, printed).unwrap());
}

#[test]
#[ignore = "long: make test-full"]
fn an_overloaded_jar_is_autoscaled_exactly() {
    let conf = [
        ("autoscaler.window_ms", "3 s"),
        ("autoscaler.stabilization_ms", "1 s"),
    ];
    let counts = Counts::start("2.3", &conf);
    // A subtask processes at most 1,000 rows per second.
    let properties = json!({"tag": "v1", "rate": "3000", "slow": "true"});
    let autoscaling = json!({"autoscaling": {"max": 2, "max_lag": "2s"}});
    counts.deploy(properties, autoscaling).fine();
    let is_scaled = |status: &Value| {
        println!("{}", status["autoscaling"]);
        status["parallelism"] == 2 && status["status"] == "RUNNING"
    };
    counts
        .service
        .wait_until("counts", "it is scaled up", is_scaled)
        .unwrap();
    counts.wait_for_rows("v1");
    counts.stop();
    assert_eq!(counts.lines("runs"), ["v1"]);
    assert_exact(counts.committed());
    assert_exact(counts.lines("repeated"));
}
