//! A stateful program's output is exact across failures, stops and changes of parallelism.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::hosted::{self, LINES};
use weir_tests::rows::read_lines;
use weir_tests::said::Said;
use weir_tests::savepoints;

use crate::compatibility::release::fixtures;
use crate::compatibility::site::{OUTPUT, Site};

const PROGRAM: &str = "tests/programs/recovery";
const NUMBERS: u64 = 20_000;
const KEYS: u64 = 50;
const WAIT: Duration = Duration::from_secs(180);

/// All rows of the program, sorted.
fn expected() -> Vec<String> {
    let mut rows = Vec::new();
    for key in 0..KEYS {
        let numbers: Vec<u64> = (1..=NUMBERS).filter(|it| it % KEYS == key).collect();
        rows.extend((1..=numbers.len()).map(|count| format!("count,{key},{count}")));
        rows.push(format!("sum,{key},{}", numbers.iter().sum::<u64>()));
    }
    let sevens = (1..=NUMBERS).filter(|number| number % 7 == 0);
    rows.extend(sevens.map(|number| format!("square,{number},{}", number * number)));
    rows.sort();
    rows
}

#[track_caller]
fn assert_exact(mut rows: Vec<String>) {
    rows.sort();
    let expected = expected();
    let difference = rows
        .iter()
        .zip(&expected)
        .find(|(got, wanted)| got != wanted);
    assert_eq!((rows.len(), difference), (expected.len(), None));
}

fn local(line: &str, parallelism: u32) -> Command {
    let mut command = hosted::local(&hosted::jar(PROGRAM, line), line);
    command.args(["--parallelism", &parallelism.to_string()]);
    command
}

fn run_to_files(command: &mut Command, mode: &str, output: &Path) -> Said {
    hosted::finish(command.args(["--", mode]).arg(output))
}

/// The rows among the lines of a print sink, which may have a prefix such as `2> `.
fn printed_rows(text: &str) -> Vec<String> {
    let rows = text.lines().filter_map(|line| line.rsplit("> ").next());
    let kinds = ["count,", "square,", "sum,"];
    let rows = rows.filter(|row| kinds.iter().any(|kind| row.starts_with(kind)));
    rows.map(str::to_owned).collect()
}

/// Starts the program with one slot on each of two task managers. Returns the job's ID.
fn submit(line: &str, mode: &str, output: &Path) -> (Cluster, String) {
    submit_class(line, "Recovery", mode, output)
}

fn submit_class(line: &str, class: &str, mode: &str, output: &Path) -> (Cluster, String) {
    let jar = hosted::jar(PROGRAM, line);
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        environment: hosted::environment(),
        ..ClusterOptions::default()
    });
    let cluster = cluster.unwrap();
    let mut command = cluster.command("run");
    command.envs(hosted::environment()).arg(jar);
    command.args(["--flink", line, "--class", class, "--parallelism", "2"]);
    let submitted = run_to_files(&mut command, mode, output);
    (cluster, submitted.fine().trim().to_owned())
}

/// Runs the slow variant on two task managers until some rows are committed, and stops it.
/// Returns the path of its savepoint, which is below `savepoints`.
fn stop_halfway(line: &str, output: &Path, savepoints: &Path) -> PathBuf {
    let (cluster, job) = submit(line, "SLOW", output);
    let job = job.as_str();
    cluster.wait_for_state(job, "RUNNING", WAIT).unwrap();
    let is_enough = |rows: &Vec<String>| rows.len() as u64 > 2 * KEYS;
    let committed = || read_lines(output).ok().filter(is_enough);
    eventually("rows are committed", WAIT, committed).unwrap();
    let target = savepoints.display().to_string();
    let savepoint = cluster.call("stop", &[job, "--savepoint", &target]);
    cluster.wait_for_state(job, "FINISHED", WAIT).unwrap();
    savepoint.unwrap().trim_start_matches("file://").into()
}

fn survives_a_failure(line: &str) {
    let output = tempfile::tempdir().unwrap();
    let said = run_to_files(&mut local(line, 2), "FAILING", output.path());
    said.fine();
    assert!(said.err.contains("Injecting a failure"), "{said:?}");
    assert_exact(read_lines(output.path()).unwrap());
}

fn resumes_at_another_parallelism(line: &str) {
    let output = tempfile::tempdir().unwrap();
    let savepoints = tempfile::tempdir().unwrap();
    let savepoint = stop_halfway(line, output.path(), savepoints.path());
    let before = read_lines(output.path()).unwrap();
    let sum = before.iter().find(|row| row.starts_with("sum,"));
    assert_eq!(sum, None, "a stop must not fire event-time timers");

    let mut command = local(line, 3);
    command.arg("--from-savepoint").arg(savepoint);
    run_to_files(&mut command, "FAST", output.path()).fine();
    assert_exact(read_lines(output.path()).unwrap());
}

#[test]
#[ignore = "long: make test-full"]
fn output_is_exact_across_a_failure_on_flink_1_20() {
    survives_a_failure("1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn output_is_exact_across_a_failure_on_flink_2_3() {
    survives_a_failure("2.3");
}

#[test]
#[ignore = "long: make test-full"]
fn a_stopped_job_resumes_at_another_parallelism_on_flink_1_20() {
    resumes_at_another_parallelism("1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn a_stopped_job_resumes_at_another_parallelism_on_flink_2_3() {
    resumes_at_another_parallelism("2.3");
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_on_two_task_managers_recovers_and_finishes() {
    let output = tempfile::tempdir().unwrap();
    let (cluster, job) = submit("1.20", "FAILING", output.path());
    let status = cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    assert_eq!(status["restarts"], 1, "{status}");
    let subtasks = status["subtasks"].as_array().unwrap().iter();
    for subtask in subtasks.filter(|it| it["vertex"] == "KeyedProcess") {
        for figure in ["records_in", "records_out", "bytes_in", "state_bytes"] {
            assert!(subtask[figure].as_u64() > Some(0), "{figure}: {subtask}");
        }
    }
    assert_exact(read_lines(output.path()).unwrap());
}

#[test]
#[ignore = "long: make test-full"]
fn checkpoints_continue_after_one_times_out() {
    let output = tempfile::tempdir().unwrap();
    let said = run_to_files(&mut local("2.3", 2), "ABORTING", output.path());
    said.fine();
    assert!(said.err.contains("A checkpoint was aborted"), "{said:?}");
    assert!(said.err.contains("Injecting a failure"), "{said:?}");
    assert_exact(read_lines(output.path()).unwrap());
}

#[test]
#[ignore = "long: make test-full"]
fn a_batch_job_commits_without_any_checkpoint() {
    let output = tempfile::tempdir().unwrap();
    run_to_files(&mut local("1.20", 2), "BATCH", output.path()).fine();
    assert_exact(read_lines(output.path()).unwrap());
}

#[test]
#[ignore = "long: make test-full"]
fn a_batch_job_is_not_restarted_once_it_commits() {
    for (fault, reason) in [
        ("HALT", "some output may be committed"),
        ("THROW", "Injected failure in commit"),
    ] {
        let output = tempfile::tempdir().unwrap();
        let (cluster, job) = submit_class("2.3", "FailingCommit", fault, output.path());
        let status = cluster.wait_for_state(&job, "FAILED", WAIT).unwrap();
        assert_eq!(status["restarts"], 0, "{status}");
        let error = status["error"].as_str().unwrap();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_without_periodic_checkpoints_commits_at_its_end() {
    let output = tempfile::tempdir().unwrap();
    run_to_files(&mut local("2.3", 2), "UNCHECKPOINTED", output.path()).fine();
    assert_exact(read_lines(output.path()).unwrap());
}

#[test]
#[ignore = "long: make test-full"]
fn a_failure_in_close_fails_the_job() {
    let output = tempfile::tempdir().unwrap();
    let said = run_to_files(&mut local("2.3", 1), "FAILING_CLOSE", output.path());
    said.refuses(&["Injected failure in close"]);
}

fn fixture(line: &str) -> PathBuf {
    let directory = hosted::repository().join("tests/data/format-2/hosted");
    directory.join(format!("recovery-{line}"))
}

#[test]
#[ignore = "long: make test-full"]
fn stored_savepoints_resume_without_their_sink() {
    for line in LINES {
        let copy = tempfile::tempdir().unwrap();
        savepoints::copy(&fixture(line).join("savepoint"), copy.path()).unwrap();
        let mut command = local(line, 3);
        command.arg("--from-savepoint").arg(copy.path());
        // The file sink's state has the paths of another machine, so this run prints instead.
        command.arg("--allow-non-restored-state");
        let mut rows = printed_rows(hosted::finish(command.args(["--", "FAST"])).fine());
        let before = std::fs::read_to_string(fixture(line).join("output.txt")).unwrap();
        assert!(!before.is_empty());
        rows.extend(printed_rows(&before));
        assert_exact(rows);
    }
}

/// The fixture's last output files are not yet committed, and only the sink's state names them.
fn resume_with_sink(fixture: &Path, line: &str) {
    let site = Site::new();
    site.load(fixture);
    let mut command = local(line, 3);
    command.current_dir(site.path(""));
    command.arg("--from-savepoint").arg(site.path("savepoint"));
    run_to_files(&mut command, "FAST", Path::new(OUTPUT)).fine();
    assert_exact(site.output());
}

fn stored_savepoints_resume_with_their_sink(line: &str) {
    for fixture in fixtures(&format!("hosted/file_sink-{line}")) {
        resume_with_sink(&fixture, line);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn stored_savepoints_resume_with_their_sink_on_flink_1_20() {
    stored_savepoints_resume_with_their_sink("1.20");
}

#[test]
#[ignore = "long: make test-full"]
fn stored_savepoints_resume_with_their_sink_on_flink_2_3() {
    stored_savepoints_resume_with_their_sink("2.3");
}

mod generate {
    use super::*;
    use crate::compatibility::generate::store;
    use crate::compatibility::release::{self, files};
    use crate::compatibility::site::STORAGE;

    /// Undoes the savepoint's commit, as if the job had crashed right before it.
    fn uncommit(fixture: &Path) {
        const UUID_LENGTH: usize = 36;
        std::fs::remove_file(fixture.join("savepoint/_committed")).unwrap();
        let state = files(&fixture.join("savepoint")).into_iter();
        let state: Vec<u8> = state
            .flat_map(|file| std::fs::read(file).unwrap())
            .collect();
        let state = String::from_utf8_lossy(&state);
        let committed = read_lines(&fixture.join("output")).unwrap().len();
        for part in files(&fixture.join("output")) {
            let prefix = format!(".{}.inprogress.", release::name(&part));
            if let Some(start) = state.find(&prefix) {
                let pending = &state[start..start + prefix.len() + UUID_LENGTH];
                std::fs::rename(&part, part.with_file_name(pending)).unwrap();
            }
        }
        let remaining = read_lines(&fixture.join("output")).unwrap().len();
        assert!(remaining < committed, "the sink has no pending file");
    }

    fn record_with_sink(fixture: &Path, line: &str) {
        let jar = hosted::jar(PROGRAM, line);
        let mut site = Site::new();
        site.environment = hosted::environment();
        site.start("127.0.0.1", STORAGE);
        let mut command = site.command();
        command.args(["job", "run"]).arg(jar);
        command.args(["--flink", line, "--parallelism", "2"]);
        let submitted = run_to_files(&mut command, "SLOW", Path::new(OUTPUT));
        site.wait("rows are committed", || {
            (site.output().len() as u64 > 2 * KEYS).then_some(())
        });
        let savepoint = site.stop(submitted.fine().trim());
        release::copy(&savepoint, &fixture.join("savepoint"));
        site.save(&["output"], fixture);
        uncommit(fixture);
    }

    #[test]
    #[ignore = "writes fixtures"]
    fn savepoints_with_sink() {
        for line in LINES {
            store(
                &format!("hosted/file_sink-{line}"),
                |fixture| record_with_sink(fixture, line),
                |fixture| resume_with_sink(fixture, line),
            );
        }
    }

    #[test]
    #[ignore = "writes fixtures"]
    fn missing_savepoints() {
        for line in LINES.into_iter().filter(|line| !fixture(line).exists()) {
            let (output, scratch) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
            let savepoint = stop_halfway(line, output.path(), scratch.path());
            savepoints::copy(&savepoint, &fixture(line).join("savepoint")).unwrap();
            let rows = read_lines(output.path()).unwrap().join("\n") + "\n";
            std::fs::write(fixture(line).join("output.txt"), rows).unwrap();
        }
    }
}
