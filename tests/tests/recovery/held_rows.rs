//! A failing row of updating input is an error only if it stays, also across restores, rescales and unaligned checkpoints.

use std::path::PathBuf;

use serde_json::Value;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::dead_letters::Letters;
use weir_tests::eventually::eventually;
use weir_tests::rows::read_lines;

use super::copy_job::WAIT;

const UNALIGNED: &str = "SET 'execution.checkpointing.unaligned.enabled' = 'true';";

struct Scene {
    cluster: Cluster,
    output: PathBuf,
    input: PathBuf,
}

impl Scene {
    fn new() -> Self {
        let cluster = Cluster::start(ClusterOptions {
            job_managers: 1,
            task_managers: 2,
            slots: 3,
            ..ClusterOptions::default()
        })
        .unwrap();
        let input = cluster.dir.path().join("input");
        std::fs::create_dir(&input).unwrap();
        Self {
            output: cluster.dir.path().join("output"),
            input,
            cluster,
        }
    }

    fn checkpoints(&self) -> String {
        let directory = self.cluster.dir.path().display();
        format!(
            "SET 'execution.checkpointing.dir' = '{directory}/checkpoints';
             SET 'execution.checkpointing.savepoint-dir' = '{directory}/savepoints';
             SET 'execution.checkpointing.interval' = '200 ms';"
        )
    }

    fn submit(&self, statements: &str, query: &str, arguments: &[&str]) -> String {
        let script = format!(
            "CREATE TABLE results (k INT, v BIGINT)
             WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json');
             {statements}
             INSERT INTO results {query};",
            self.output.display()
        );
        self.cluster.submit(&script, arguments).unwrap()
    }

    /// The values of the committed rows that have not been deleted.
    fn results(&self) -> Vec<i64> {
        let lines = read_lines(&self.output).unwrap_or_default();
        let changes = lines.iter().map(|line| serde_json::from_str(line).unwrap());
        let changes: Vec<Value> = changes.collect();
        let values =
            |side: &'static str| changes.iter().filter_map(move |it| it[side]["v"].as_i64());
        let mut left = Vec::from_iter(values("after"));
        for deleted in values("before") {
            left.remove(left.iter().position(|value| *value == deleted).unwrap());
        }
        left
    }

    fn error_of(&self, job: &str) -> String {
        let status = self.cluster.wait_for_state(job, "FAILED", WAIT).unwrap();
        status["error"].to_string()
    }

    /// Each of 20 groups fails until it has all of its 500 rows. If `has_bad_group`, the first row is a group that fails for good.
    /// The job reads slowly while it is rescaled and stopped. Returns the job that reads the rest.
    fn interrupt_bounded_job(&self, settings: &str, has_bad_group: bool) -> String {
        let statements = |rate: u32| {
            format!(
                "{} {settings}
                 CREATE TABLE ids (id INT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence',
                   'fields.id.start' = '0', 'fields.id.end' = '10000', 'rows-per-second' = '{rate}');",
                self.checkpoints()
            )
        };
        let first = i32::from(!has_bad_group);
        let query = format!(
            "SELECT k, 7 / (COUNT(*) / 500) FROM (SELECT IF(id = 0, -1, MOD(id, 20)) AS k FROM ids WHERE id >= {first}) GROUP BY k"
        );
        let cluster = &self.cluster;
        let job = self.submit(&statements(30), &query, &["--parallelism", "2"]);
        cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
        for _ in 0..3 {
            cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
        }
        cluster.rescale(&job, &["--parallelism", "3"]).unwrap();
        cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
        let savepoint = cluster.call("stop", &[&job]).unwrap();
        let from = ["--from-savepoint", &savepoint, "--parallelism", "2"];
        self.submit(&statements(1_000_000), &query, &from)
    }

    /// Submits a job that reads the files that [`Self::deliver`] writes.
    fn follow_files(&self, settings: &str, query: &str) -> String {
        let statements = format!(
            "{settings}
             CREATE TABLE entries (k INT, amount BIGINT) WITH ('connector' = 'filesystem', 'path' = '{}',
               'format' = 'csv', 'source.monitor-interval' = '100 ms');",
            self.input.display()
        );
        let job = self.submit(&statements, query, &["--parallelism", "2"]);
        self.cluster.wait_for_state(&job, "RUNNING", WAIT).unwrap();
        job
    }

    fn deliver(&self, name: &str, rows: &str) {
        let staged = self.cluster.dir.path().join(name);
        std::fs::write(&staged, rows).unwrap();
        std::fs::rename(staged, self.input.join(name)).unwrap();
    }

    fn wait_for_results(&self, expected: &[i64]) {
        eventually("the results are committed", WAIT, || {
            (self.results() == expected).then_some(())
        })
        .unwrap();
    }
}

#[test]
fn rows_that_are_cancelled_after_a_rescale_are_no_error() {
    let scene = Scene::new();
    let job = scene.interrupt_bounded_job(UNALIGNED, false);
    let cluster = &scene.cluster;
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    assert_eq!(scene.results(), [7; 20]);
}

#[test]
fn a_row_from_before_a_rescale_fails_the_job_at_its_end() {
    let scene = Scene::new();
    let job = scene.interrupt_bounded_job("", true);
    let error = scene.error_of(&job);
    assert!(error.contains("division by zero"), "{error}");
}

#[test]
#[ignore = "long: make test-full"]
fn a_row_from_before_a_rescale_is_one_dead_letter() {
    let (scene, letters) = (Scene::new(), Letters::create());
    let job = scene.interrupt_bounded_job(&letters.statements(), true);
    let cluster = &scene.cluster;
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    assert_eq!(scene.results(), [7; 20]);
    let letters = letters.read();
    assert!(
        matches!(&letters[..], [letter] if letter.record.contains(r#""k":-1"#)),
        "{letters:?}"
    );
}

const INVERSE: &str = "SELECT k, 12 / SUM(amount) FROM entries GROUP BY k";

#[test]
fn an_unbounded_job_without_checkpoints_reports_a_row_that_stays() {
    let scene = Scene::new();
    let job = scene.follow_files("", INVERSE);
    scene.deliver("first.csv", "1,0\n");
    let error = scene.error_of(&job);
    assert!(error.contains("division by zero"), "{error}");
}

#[test]
#[ignore = "long: make test-full"]
fn an_unbounded_job_passes_its_backlog_and_reports_a_later_row() {
    for mode in ["", UNALIGNED] {
        let scene = Scene::new();
        scene.deliver("first.csv", &"1,0\n".repeat(200_000));
        scene.deliver("second.csv", "1,4\n");
        let job = scene.follow_files(&format!("{} {mode}", scene.checkpoints()), INVERSE);
        scene.wait_for_results(&[3]);
        scene.deliver("third.csv", "1,-4\n");
        let error = scene.error_of(&job);
        assert!(error.contains("division by zero"), "{error}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_division_by_the_count_of_a_subquery_waits_through_checkpoints() {
    let scene = Scene::new();
    let query = "SELECT k, amount / (SELECT COUNT(*) FROM entries parts WHERE parts.k = -wholes.k)
        FROM entries wholes WHERE k > 0";
    scene.deliver("first.csv", "1,12\n2,5\n-2,0\n");
    let job = scene.follow_files(&scene.checkpoints(), query);
    scene.wait_for_results(&[5]);
    for _ in 0..3 {
        let cluster = &scene.cluster;
        cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
    }
    scene.deliver("second.csv", "-1,0\n");
    eventually("the waiting row has its result", WAIT, || {
        scene.results().contains(&12).then_some(())
    })
    .unwrap();
}
