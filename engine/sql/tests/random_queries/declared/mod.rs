//! Edits that are derived from the declarations of fields, settings and options. Whenever the verdict is exact, the sink must
//! end up as if the new job had read all input.

mod fields;
mod options;
mod settings;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use rand::SeedableRng;
use rand::rngs::SmallRng;
use weir_connectors::CONNECTORS;
use weir_dataflow::RowKind;
use weir_proto::v1::JobGraph;
use weir_proto::v1::edit_verdict::Kind;
use weir_sql::StatementResult;

use super::job::{Job, Setup, Snapshot};
use super::restore::{hand_over, manifest};
use super::sink::NOW_MS;
use super::tables::{self, CHANGES, EVENTS, Step, UPSERTS};
use super::value::{Row, Value};
use super::{execute, session};

const TUMBLE: &str = "TUMBLE(TABLE e, DESCRIPTOR(ts), INTERVAL '2' SECOND)";
const FIRING: &str = "SET 'table.exec.emit.late-fire.enabled' = 'true'; SET 'table.exec.emit.late-fire.delay' = '0 s';
    SET 'table.exec.emit.allow-lateness' = '1 s';";
const EXPIRING: &str = "SET 'table.exec.state.ttl' = '8 s';";

/// Settings and a query for each kind of operator. The first two columns of a result are its key.
const QUERIES: &[(&str, &str)] = &[
    ("", "SELECT k, s, SUM(v) FILTER (WHERE v <> 1) FROM c0 WHERE v IN (1, 2, 3, 4) OR NOT k > 2 GROUP BY k, s"),
    ("", "SELECT k, 0, COUNT(DISTINCT CASE WHEN s = 'a' THEN ABS(v) + 1 ELSE v - 3 END) FROM u GROUP BY k"),
    (EXPIRING, "SELECT k, s, MAX(v) FROM e GROUP BY k, s"),
    ("", "SELECT a.k, b.k, COUNT(*) FROM c0 a LEFT JOIN c1 b ON a.v = b.v AND a.k < b.k GROUP BY a.k, b.k"),
    ("SET 'table.optimizer.multi-join.enabled' = 'true';", "SELECT a.k, 0, SUM(a.v + b.v * c.v) FROM c0 a JOIN e b ON a.k = b.k JOIN e c ON a.k = c.k GROUP BY a.k"),
    ("", "SELECT k, n, v FROM (SELECT k, v, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v DESC) n FROM c0) WHERE n <= 2"),
    ("", "SELECT k, 0, v FROM (SELECT k, v, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) n FROM e) WHERE n = 1"),
    ("", "SELECT k, window_end, SUM(v) FROM WINDOWS GROUP BY k, window_start, window_end"),
    ("", "SELECT k, window_end, COUNT(*) FROM HOP(TABLE e, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '4' SECOND) GROUP BY k, window_start, window_end"),
    (FIRING, "SELECT k, TUMBLE_END(ts, INTERVAL '2' SECOND), SUM(v) FROM e GROUP BY k, TUMBLE(ts, INTERVAL '2' SECOND)"),
    ("", "SELECT window_end, n, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY v) n FROM WINDOWS) WHERE n <= 2"),
    ("", "SELECT a.k, 0, SUM(a.v * b.v) FROM (SELECT * FROM WINDOWS) a JOIN (SELECT * FROM WINDOWS) b
          ON a.k = b.k AND a.v < b.v AND a.window_start = b.window_start AND a.window_end = b.window_end GROUP BY a.k"),
    ("", "SELECT a.k, 0, SUM(b.v) FROM e a JOIN e b ON a.k = b.k AND a.ts BETWEEN b.ts AND b.ts + INTERVAL '2' SECOND
         WHERE a.s <> 'late' AND b.s <> 'late' GROUP BY a.k"),
    ("", "SELECT k, ts, SUM(v) OVER w + LAG(v, 1, 0) OVER (PARTITION BY k ORDER BY ts) FROM e
          WINDOW w AS (PARTITION BY k ORDER BY ts)"),
    ("", "SELECT k, ts, SUM(v) OVER (PARTITION BY k ORDER BY ts ROWS BETWEEN 2 PRECEDING AND CURRENT ROW) FROM e"),
    ("", "SELECT k, t, n FROM e MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES LAST(B.ts) AS t, SUM(A.v) AS n
          PATTERN (A+ B) WITHIN INTERVAL '9' SECOND DEFINE A AS A.v < 3, B AS B.v >= 3)"),
    ("", "SELECT k, x, COUNT(*) FROM c0, UNNEST(ARRAY[v, k]) AS t (x) GROUP BY k, x"),
    ("", "SELECT k, x, COUNT(*) FROM c0 LEFT JOIN UNNEST(ARRAY[v, k]) AS t (x) ON x > 1 AND x <> k GROUP BY k, x"),
];

/// All edits take minutes, so the short tier has every `step`th of these.
fn sample<T>(items: impl IntoIterator<Item = T>, step: usize) -> impl Iterator<Item = T> {
    let is_full = std::env::var_os("WEIR_TEST_FULL").is_some();
    items.into_iter().step_by(if is_full { 1 } else { step })
}

fn plan(settings: &str, query: &str) -> Option<JobGraph> {
    let script = format!(
        "{settings}
         CREATE TABLE o (a STRING, b STRING, c BIGINT, PRIMARY KEY (a, b) NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
           'topic' = 'o', 'properties.bootstrap.servers' = 'localhost:1', 'key.format' = 'json', 'value.format' = 'json');
         INSERT INTO o SELECT COALESCE(CAST(a AS STRING), '-'), COALESCE(CAST(b AS STRING), '-'), c FROM ({}) AS q (a, b, c)
         ON CONFLICT DO DEDUPLICATE;",
        query.replace("WINDOWS", TUMBLE)
    );
    match execute(&mut session(tables::DDL), &script) {
        Ok(StatementResult::Job(job)) => Some(job.graph),
        _ => None,
    }
}

/// Some events are late. They are marked, because the order of its inputs decides whether an interval join drops them.
fn input() -> Vec<Step> {
    let mut random = SmallRng::seed_from_u64(1);
    let mut steps = tables::steps(
        &mut random,
        &[CHANGES[0], CHANGES[1], EVENTS, EVENTS, UPSERTS],
        120,
    );
    for step in steps
        .iter_mut()
        .filter(|step| step.table == EVENTS && step.life % 3 == 0)
    {
        let lateness_ms = i64::try_from(step.life % 5).unwrap() * 2000;
        step.row[2] = Value::Text("late".to_owned());
        step.row[3] = Value::Int(step.row[3].int().unwrap() - lateness_ms);
    }
    steps
}

/// The rows of the sink by their keys.
#[derive(Default, PartialEq, Debug)]
struct Sink(BTreeMap<Row, Row>);

struct Run<'a> {
    steps: &'a [Step],
    random: SmallRng,
    sink: Sink,
}

impl<'a> Run<'a> {
    fn new(steps: &'a [Step]) -> Self {
        Self {
            steps,
            random: SmallRng::seed_from_u64(1),
            sink: Sink::default(),
        }
    }

    fn cut(&self) -> usize {
        tables::boundary(self.steps, self.steps.len() * 2 / 3)
    }

    fn read(&mut self, job: &mut Job, steps: std::ops::Range<usize>) -> weir_dataflow::Result<()> {
        for at in steps {
            job.tick(NOW_MS + i64::try_from(at).unwrap() * 1000)?;
            job.read(&self.steps[at..=at], &mut self.random)?;
            job.settle(&mut self.random)?;
        }
        Ok(())
    }

    fn write(&mut self, job: &Job) {
        for (kind, row) in &job.results {
            let key = row[..2].to_vec();
            match kind {
                RowKind::Insert | RowKind::UpdateAfter => self.sink.0.insert(key, row.clone()),
                RowKind::UpdateBefore | RowKind::Delete => self.sink.0.remove(&key),
            };
        }
    }

    /// The sink after `old` has read the first part of the input, and `new` the rest.
    fn edit(mut self, old: &JobGraph, new: &JobGraph) -> weir_dataflow::Result<Sink> {
        const SETUP: Setup = Setup {
            parallelism: 1,
            memory_bytes: 64 << 20,
        };
        let cut = self.cut();
        let mut job = Job::start(old, SETUP, None)?;
        self.read(&mut job, 0..cut)?;
        job.begin_snapshot(&mut self.random)?;
        let snapshot: Snapshot = job.finish_snapshot()?;
        self.write(&job);
        let snapshot = hand_over(old, &snapshot, new).unwrap().snapshot;
        let mut job = Job::start(new, SETUP, Some(&snapshot))?;
        self.read(&mut job, cut..self.steps.len())?;
        job.end(&mut self.random)?;
        self.write(&job);
        Ok(self.sink)
    }
}

fn is_exact(old: &JobGraph, new: &JobGraph) -> bool {
    let edit = weir_edits::judge(new, manifest(old), false, CONNECTORS);
    edit.is_ok_and(|edit| edit.verdict.unwrap().kind() == Kind::Exact)
}

#[derive(PartialEq, Debug)]
enum Outcome {
    NotExact,
    /// The new graph fails on its own, so no planner would make it.
    Invalid,
    Exact,
    WronglyExact,
}

fn outcome(old: &JobGraph, new: &JobGraph, steps: &[Step]) -> Outcome {
    if !is_exact(old, new) {
        return Outcome::NotExact;
    }
    let run = |first| {
        let run = Run::new(steps);
        catch_unwind(AssertUnwindSafe(|| run.edit(first, new).ok()))
            .ok()
            .flatten()
    };
    let Some(expected) = run(new) else {
        return Outcome::Invalid;
    };
    match run(old) {
        Some(found) if found == expected => Outcome::Exact,
        _ => Outcome::WronglyExact,
    }
}

#[test]
fn every_query_has_results_and_continues_unchanged() {
    let steps = input();
    for (settings, query) in QUERIES {
        let graph = plan(settings, query).unwrap_or_else(|| panic!("{query}"));
        assert!(is_exact(&graph, &graph), "{query}");
        assert!(
            !Run::new(&steps).edit(&graph, &graph).unwrap().0.is_empty(),
            "{query}"
        );
    }
}
