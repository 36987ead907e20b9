//! State is restored only where it still means the same, unless a setting allows the change.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;
use weir_tests::said::{Said, said, weir_says};

const WAIT: Duration = Duration::from_secs(60);
const DROP: &str = "execution.state-recovery.ignore-unclaimed-state";
const FILTERS: &str = "execution.state-recovery.allow-changed-filters";
const SOURCES: &str = "execution.state-recovery.allow-changed-sources";
const EXPRESSIONS: &str = "execution.state-recovery.allow-changed-expressions";

const COPY: &str = "SELECT id FROM src";
const FIRST_OF_KEY: &str = "SELECT id FROM (
    SELECT id, ROW_NUMBER() OVER (PARTITION BY k ORDER BY pt) AS n
    FROM (SELECT id, MOD(id, 10) AS k, pt FROM src WHERE id < 100)) WHERE n = 1";

/// A job that has read the IDs 0 to 4 from `input/a.json` and was stopped with a savepoint.
struct Stopped {
    cluster: Cluster,
    script: String,
    savepoint: String,
}

impl Stopped {
    fn new(query: &str) -> Self {
        let options = ClusterOptions {
            job_managers: 1,
            task_managers: 1,
            slots: 2,
            ..ClusterOptions::default()
        };
        let cluster = Cluster::start(options).unwrap();
        let root = cluster.dir.path().display().to_string();
        write_ids(&cluster.dir.path().join("input/a.json"), 0..5);
        let script = format!(
            "CREATE TABLE src (id INT, pt AS PROCTIME(), bucket AS id / 2) WITH ('connector' = 'filesystem',
               'path' = '{root}/input', 'format' = 'json', 'source.monitor-interval' = '100 ms');
             CREATE TABLE dst (id BIGINT) WITH ('connector' = 'filesystem', 'path' = '{root}/output',
               'format' = 'debezium-json');
             INSERT INTO dst {query};"
        );
        let job = cluster.submit(&script, &[]).unwrap();
        eventually("the input is read", WAIT, || {
            let status = cluster.status(&job).ok()?;
            (status["subtasks"][0]["records_in"].as_u64()? >= 5).then_some(())
        })
        .unwrap();
        let savepoint = cluster.call("stop", &[&job, "--savepoint", &root]).unwrap();
        Self {
            cluster,
            script,
            savepoint,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.dir.path().join(name)
    }

    /// Writes the edited script, whose input is bounded.
    fn edited(&self, edits: &[(&str, &str)]) -> String {
        let mut script = self
            .script
            .replace(", 'source.monitor-interval' = '100 ms'", "");
        for (from, to) in edits {
            assert!(script.contains(from), "{from}");
            script = script.replace(from, to);
        }
        std::fs::write(self.path("edited.sql"), script).unwrap();
        self.path("edited.sql").display().to_string()
    }

    /// `weir job plan --diff`. `setting` is set to true.
    fn diff(&self, edits: &[(&str, &str)], setting: Option<&str>) -> Said {
        let file = self.edited(edits);
        let setting = setting.map(|key| format!("--set={key}=true"));
        let mut arguments = vec![
            "job",
            "plan",
            &file,
            "--diff",
            &self.savepoint,
            "--format",
            "json",
        ];
        arguments.extend(setting.as_deref());
        weir_says(&arguments)
    }

    /// Like [`Self::resume_in_place`], but writes to an empty directory.
    fn resume(&self, edits: &[(&str, &str)], setting: Option<&str>) -> Said {
        std::fs::remove_dir_all(self.path("resumed")).ok();
        let edits = [edits, &[("/output'", "/resumed'")]].concat();
        self.resume_in_place(&edits, setting)
    }

    /// Runs the edited job from the savepoint, after checking that `weir job plan` predicts the outcome.
    fn resume_in_place(&self, edits: &[(&str, &str)], setting: Option<&str>) -> Said {
        let predicted = self.diff(edits, setting);
        let mut command = self.cluster.command("run");
        command.args([
            &self.edited(edits),
            "--wait",
            "--from-savepoint",
            &self.savepoint,
        ]);
        let answer = said(command.args(setting.map(|key| format!("--set={key}=true"))));
        assert_eq!(predicted.code, answer.code, "{predicted:?} {answer:?}");
        answer
    }

    /// The IDs that the resumed job writes.
    fn resumed_ids(&self, edits: &[(&str, &str)], setting: Option<&str>) -> Vec<u64> {
        self.resume(edits, setting).fine();
        self.ids("resumed")
    }

    fn ids(&self, directory: &str) -> Vec<u64> {
        let lines = read_lines(&self.path(directory)).unwrap();
        let rows = weir_tests::rows::fold_debezium(&lines).unwrap();
        let mut ids: Vec<u64> = rows.iter().map(|row| row["id"].as_u64().unwrap()).collect();
        ids.sort_unstable();
        ids
    }
}

fn write_ids(file: &Path, ids: Range<u64>) {
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    let lines: String = ids.map(|id| format!("{{\"id\": {id}}}\n")).collect();
    std::fs::write(file, lines).unwrap();
}

#[test]
#[ignore = "long: make test-full"]
fn read_positions_are_not_applied_to_another_path() {
    let job = Stopped::new(COPY);
    write_ids(&job.path("other/a.json"), 5..8);
    let other = [("/input'", "/other'")];
    job.resume(&other, None).refuses(&[
        "'Source: src'",
        "/input' and now reads path",
        "/other'",
        SOURCES,
    ]);
    assert_eq!(job.resumed_ids(&other, Some(DROP)), [5, 6, 7]);

    write_ids(&job.path("input/b.json"), 8..10);
    let respelled = [("'path' = '", "'path' = 'file://"), ("/input'", "/input/'")];
    assert_eq!(job.resumed_ids(&respelled, None), [8, 9]);
    std::fs::rename(job.path("input"), job.path("moved")).unwrap();
    assert_eq!(
        job.resumed_ids(&[("/input'", "/moved'")], Some(SOURCES)),
        [8, 9]
    );
}

#[test]
fn keys_of_one_expression_are_not_taken_for_those_of_another() {
    let job = Stopped::new(FIRST_OF_KEY);
    write_ids(&job.path("input/b.json"), 20..23);
    let rekeyed = [("MOD(id, 10)", "MOD(id - 20, 100)")];
    job.resume(&rekeyed, None).refuses(&[
        "'Deduplicate'",
        "column 'k' was MOD(src.id, 10) and is now MOD((src.id - 20), 100)",
        EXPRESSIONS,
    ]);
    assert_eq!(job.resumed_ids(&rekeyed, Some(DROP)), [20, 21, 22]);

    let diff = job.diff(&[rekeyed[0], ("id < 100", "id < 200")], None);
    let both = "is now MOD((src.id - 20), 100); a filter before it changed";
    assert!(diff.out.contains(both), "{diff:?}");

    write_ids(&job.path("input/b.json"), 14..17);
    let equivalent = [("MOD(id, 10)", "MOD(id + 10, 10)")];
    assert_eq!(job.resumed_ids(&equivalent, Some(EXPRESSIONS)), [15, 16]);
}

#[test]
#[ignore = "long: make test-full"]
fn state_is_kept_across_an_edited_filter_on_request() {
    let job = Stopped::new(FIRST_OF_KEY);
    write_ids(&job.path("input/b.json"), 103..107);
    for edit in [("id < 100", "id < 200"), ("WHERE id < 100", "")] {
        job.resume(&[edit], None)
            .refuses(&["'Deduplicate'", "filter", FILTERS]);
        assert_eq!(job.resumed_ids(&[edit], Some(FILTERS)), [105, 106]);
    }
    let also_rekeyed = [("id < 100", "id < 200"), ("MOD(id, 10)", "MOD(id, 7)")];
    job.resume(&also_rekeyed, Some(FILTERS))
        .refuses(&["column 'k'"]);
}

#[test]
#[ignore = "long: make test-full"]
fn an_edited_aggregate_argument_is_kept_or_dropped_on_request() {
    let job = Stopped::new("SELECT SUM(id) FROM src GROUP BY MOD(id, 2)");
    write_ids(&job.path("input/b.json"), 10..12);
    let edit = [("SUM(id)", "SUM(id + 1)")];
    job.resume(&edit, None)
        .refuses(&["'SUM(id)' is now 'SUM(id + 1)'", EXPRESSIONS, DROP]);
    assert_eq!(job.resumed_ids(&edit, Some(DROP)), [11, 12]);

    // The job retracts the old sums, which only the old output has.
    job.resume(&edit, Some(EXPRESSIONS))
        .refuses(&["its location is new"]);
    job.resume_in_place(&edit, Some(EXPRESSIONS)).fine();
    assert_eq!(job.ids("output"), [4 + 12, 6 + 11]);

    let other_function = [("SUM(id)", "MAX(id)")];
    job.resume(&other_function, Some(EXPRESSIONS))
        .refuses(&["'MAX(id)' is new", DROP]);
    // The output also retracts the old groups, so it cannot be folded on its own.
    job.resume(&other_function, Some(DROP)).fine();
    let lines = read_lines(&job.path("resumed")).unwrap();
    let value = |line: &String| {
        let change: serde_json::Value = serde_json::from_str(line).unwrap();
        change["after"]["id"].as_u64()
    };
    let mut added: Vec<u64> = lines.iter().filter_map(value).collect();
    added.sort_unstable();
    assert_eq!(added, [10, 11]);
}

/// The job that wrote the snapshot may still be running.
#[test]
#[ignore = "long: make test-full"]
fn a_new_job_leaves_the_hidden_files_of_the_old_job() {
    let job = Stopped::new(COPY);
    let output = job.path("output");
    let entries = std::fs::read_dir(&output).unwrap();
    let mut names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let part = names.find(|name| name.starts_with("part-")).unwrap();
    let open = output.join(format!(".{part}9.inprogress"));
    std::fs::write(&open, "").unwrap();
    let mut command = job.cluster.command("run");
    command.args([&job.edited(&[]), "--wait", "--from-savepoint"]);
    said(command.arg(&job.savepoint)).fine();
    assert!(open.exists());
}
