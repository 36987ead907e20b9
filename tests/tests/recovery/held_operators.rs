//! Every operator that can hold a failing row does so in one job, whose savepoint is then edited, rescaled and restored.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::json;
use weir_dataflow::held::lifecycle::HELD_LIST;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::dead_letters::Letters;
use weir_tests::eventually::eventually;

use super::copy_job::WAIT;

/// Each operator has a statement that fails in it, and a number of dead letters for a key with two equal rows.
#[rustfmt::skip]
const HOLDERS: [(&str, &str, usize); 11] = [
    ("Source: filtered", "o SELECT k, v FROM filtered WHERE 12 / v > 0", 2),
    ("Calc", "o SELECT k, 12 / MAX(v) FROM t GROUP BY k", 1),
    ("Sink: strict", "strict SELECT k, NULLIF(v, 0) FROM t", 2),
    ("Join", "o SELECT t.k, n FROM t LEFT JOIN u ON t.k = u.k AND n / v > 0", 2),
    ("MultiJoin", "o SELECT t.k, a.n FROM t JOIN u a ON t.k = a.k JOIN u b ON t.k = b.k AND (a.n + b.n) / v > 0", 2),
    ("LookupJoin", "o SELECT t.k, n FROM t LEFT JOIN u FOR SYSTEM_TIME AS OF t.p ON t.k = u.k AND n / v > 0", 2),
    ("TemporalJoin", "o SELECT t.k, n FROM t LEFT JOIN d FOR SYSTEM_TIME AS OF t.p ON t.k = d.k AND n / v > 0", 2),
    ("Unnest", "o SELECT k, x FROM t LEFT JOIN UNNEST(ARRAY[12]) AS e (x) ON x / v > 0", 2),
    ("GroupAggregate", "o SELECT k, SUM(w) FROM t GROUP BY k", 1),
    ("WindowAggregate", "o SELECT k, SUM(w) FROM t GROUP BY k, TUMBLE(ts, INTERVAL '1' DAY)", 1),
    ("OverAggregate", "o SELECT k, SUM(w) OVER (PARTITION BY k ORDER BY v) FROM t", 2),
];

const FREQUENT_CHECKPOINTS: &str = "SET 'execution.checkpointing.interval' = '200 ms';";
const UNALIGNED: &str = "SET 'execution.checkpointing.unaligned.enabled' = 'true';";

fn failing_statements() -> String {
    let statements = HOLDERS.map(|(_, statement, _)| format!("INSERT INTO {statement};\n"));
    statements.concat()
}

/// A cluster has a savepoint in which each of the [`HOLDERS`] holds the rows of the keys 1 and 2.
struct Stopped {
    cluster: Cluster,
    savepoint: String,
}

impl Stopped {
    fn new() -> Self {
        let cluster = Cluster::start(ClusterOptions {
            job_managers: 1,
            task_managers: 1,
            slots: 3,
            ..ClusterOptions::default()
        })
        .unwrap();
        let directory = cluster.dir.path();
        std::fs::create_dir(directory.join("input")).unwrap();
        let partners = [1, 2].map(|k| json!({"k": k, "n": 3}));
        let plain = partners.clone().map(|row| format!("{row}\n"));
        std::fs::write(directory.join("u.json"), plain.concat()).unwrap();
        let changes = partners.map(|row| format!("{}\n", json!({"op": "c", "after": row})));
        std::fs::write(directory.join("d.json"), changes.concat()).unwrap();

        // The rows follow the job's only checkpoint, which would decide them. A savepoint only stores them.
        let settings = "SET 'execution.checkpointing.interval' = '1 h';";
        let script = script(directory, settings, &failing_statements());
        let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
        eventually("the first checkpoint is complete", WAIT, || {
            let status = cluster.status(&job).ok()?;
            status["checkpoints"].get(0).map(drop)
        })
        .unwrap();
        deliver(directory, "c", "after", &[1, 1, 2, 2]);
        eventually("every operator holds rows", WAIT, || {
            let savepoint = cluster.call("savepoint", &[&job]).unwrap();
            (holders(&savepoint).len() == HOLDERS.len()).then_some(())
        })
        .unwrap();
        let savepoint = cluster.call("stop", &[&job]).unwrap();
        Self { cluster, savepoint }
    }

    fn restore(&self, settings: &str, statements: &str, flags: &[&str]) -> anyhow::Result<String> {
        let script = script(self.cluster.dir.path(), settings, statements);
        let from = ["--from-savepoint", &self.savepoint, "--parallelism", "3"];
        self.cluster
            .submit(&script, &[from.as_slice(), flags].concat())
    }
}

fn script(directory: &Path, settings: &str, statements: &str) -> String {
    let directory = directory.display();
    let changes = format!(
        "'connector' = 'filesystem', 'path' = '{directory}/input', 'format' = 'debezium-json',
         'debezium-json.whole-old-rows' = 'true', 'source.monitor-interval' = '100 ms'"
    );
    format!(
        "SET 'execution.checkpointing.dir' = '{directory}/checkpoints';
         SET 'execution.checkpointing.savepoint-dir' = '{directory}/savepoints';
         SET 'table.optimizer.multi-join.enabled' = 'true';
         SET 'table.exec.emit.early-fire.enabled' = 'true';
         SET 'table.exec.emit.early-fire.delay' = '1 h';
         CREATE TABLE t (k INT, v INT, w BIGINT, ts TIMESTAMP(3), p AS PROCTIME(),
           WATERMARK FOR ts AS ts - INTERVAL '1' HOUR) WITH ({changes});
         CREATE TABLE filtered (k INT, v INT) WITH ({changes});
         CREATE TABLE u (k INT, n INT) WITH ('connector' = 'filesystem', 'path' = '{directory}/u.json', 'format' = 'json');
         CREATE TABLE d (k INT PRIMARY KEY NOT ENFORCED, n INT)
           WITH ('connector' = 'filesystem', 'path' = '{directory}/d.json', 'format' = 'debezium-json');
         CREATE TABLE o (k INT, x BIGINT) WITH ('connector' = 'blackhole');
         CREATE TABLE added (k INT, x BIGINT) WITH ('connector' = 'blackhole');
         CREATE TABLE strict (k INT, x BIGINT NOT NULL) WITH ('connector' = 'blackhole');
         {settings}
         EXECUTE STATEMENT SET BEGIN {statements} END;"
    )
}

/// Writes a change event with a failing row for each of `keys`.
fn deliver(directory: &Path, operation: &str, side: &str, keys: &[i32]) {
    let event = |k: &i32| {
        let row = json!({"k": k, "v": 0, "w": i64::MAX, "ts": "2024-01-01 00:00:05"});
        format!("{}\n", json!({"op": operation, (side): row}))
    };
    let draft = directory.join("draft");
    std::fs::write(&draft, String::from_iter(keys.iter().map(event))).unwrap();
    std::fs::rename(draft, directory.join(format!("input/{operation}.json"))).unwrap();
}

/// Returns the UIDs of the operators that hold rows.
fn holders(savepoint: &str) -> BTreeSet<String> {
    let directory = Path::new(savepoint.trim_start_matches("file://"));
    let bytes = std::fs::read(directory.join("_metadata")).unwrap();
    let mut parts = weir_snapshot::manifest::decode(&bytes).unwrap().operators;
    parts.retain(|part| part.states.iter().any(|list| list.name == HELD_LIST));
    parts.into_iter().map(|part| part.operator_uid).collect()
}

/// The early window has a long delay, so the retraction reaches its held result only if an audit flushes it.
#[test]
fn each_operator_reports_only_the_row_that_stays_after_a_rescale_with_unaligned_checkpoints() {
    let stopped = Stopped::new();
    deliver(stopped.cluster.dir.path(), "d", "before", &[2, 2]);
    let letters = Letters::create();
    let settings = [FREQUENT_CHECKPOINTS, UNALIGNED, &letters.statements()].concat();
    let statements = failing_statements() + "INSERT INTO added SELECT k, w FROM t;";
    let job = stopped.restore(&settings, &statements, &[]).unwrap();

    let expected = BTreeMap::from(HOLDERS.map(|(name, _, count)| (name.to_owned(), count)));
    let total: usize = expected.values().sum();
    let cluster = &stopped.cluster;
    eventually("the letters are committed", WAIT, || {
        cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
        (letters.read().len() >= total).then_some(())
    })
    .unwrap();
    cluster.call("stop", &[&job]).unwrap();
    let mut counts = BTreeMap::new();
    for letter in letters.read() {
        assert!(letter.record.starts_with(r#"{"k":1"#), "{letter:?}");
        *counts.entry(letter.source).or_insert(0) += 1;
    }
    assert_eq!(counts, expected);
}

#[test]
fn a_correction_takes_no_held_rows() {
    let stopped = Stopped::new();
    let corrections = [
        ("NULLIF(v, 0)", "COALESCE(NULLIF(v, 0), 1)"),
        ("/ v", "/ NULLIF(v, 0)"),
        ("/ MAX(v)", "/ NULLIF(MAX(v), 0)"),
        ("SUM(w)", "SUM(w / 8)"),
    ];
    let correct = |statements: String, (was, is): (&str, &str)| statements.replace(was, is);
    let corrected = corrections.into_iter().fold(failing_statements(), correct);
    let refusal = |statements: &str| {
        let restored = stopped.restore(FREQUENT_CHECKPOINTS, statements, &[]);
        restored.unwrap_err().to_string()
    };

    let all = refusal(&corrected);
    for (name, ..) in HOLDERS {
        let line = format!("operator '{name}' holds a failing row");
        assert!(all.contains(&line), "{name}: {all}");
    }
    let one = refusal(&correct(failing_statements(), corrections[2]));
    assert_eq!(one.matches("holds a failing row").count(), 1, "{one}");
    for part in ["division by zero", "backfill", "dead-letter table"] {
        assert!(one.contains(part), "{one}");
    }

    let flags = ["--allow-non-restored-state"];
    let job = stopped.restore(FREQUENT_CHECKPOINTS, &corrected, &flags);
    let job = job.unwrap();
    let cluster = &stopped.cluster;
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
    assert!(holders(&cluster.call("stop", &[&job]).unwrap()).is_empty());
}
