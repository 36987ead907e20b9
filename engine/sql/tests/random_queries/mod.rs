//! Random queries on random changelogs, planned and run as in a job, against a model that computes the result from whole tables.
//!
//! A case is given by its seed alone. [`random_seeds`] lists the variables that select seeds.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod backfill_plans;
mod backfills;
mod call_verdicts;
mod declared;
mod digit_verdicts;
mod expr;
mod failure;
mod guards;
mod identity_verdicts;
mod job;
mod keyed_sinks;
mod model;
mod mutations;
mod parameter_verdicts;
mod query;
mod restore;
mod sink;
mod tables;
mod text;
mod value;
mod verdicts;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use weir_common::testing::random_seeds;
use weir_connectors::CONNECTORS;
use weir_proto::v1::JobGraph;
use weir_sql::{Session, SessionDefaults, StatementResult, parse_script};

use failure::Failure;
use job::{Job, Setup};
use query::Query;
use tables::Step;
use value::Row;

/// After so many the test ends, unless `WEIR_RANDOM_FAILURES` gives another number.
const FAILURES: usize = 3;

struct Case {
    seed: u64,
    query: Query,
    graph: JobGraph,
    sql: String,
    /// Partial aggregates wait for a barrier.
    two_phase: bool,
}

fn session(ddl: &str) -> Session {
    let defaults = SessionDefaults {
        default_parallelism: 2,
        ..SessionDefaults::new(CONNECTORS)
    };
    let mut session = Session::new(defaults).unwrap();
    for statement in parse_script(ddl).unwrap() {
        session.execute(&statement).unwrap();
    }
    session
}

fn execute(session: &mut Session, sql: &str) -> Result<StatementResult, Failure> {
    let mut last = Err(Failure::NoJob(None));
    for statement in parse_script(sql)? {
        last = session.execute(&statement).map_err(Failure::from);
    }
    last
}

impl Case {
    fn new(seed: u64, session: &Session) -> Result<(Self, Vec<Step>), Failure> {
        let mut random = SmallRng::seed_from_u64(seed);
        let depth = random.random_range(1..4);
        let query = Query::random(&mut random, depth, 2);
        let tables: Vec<_> = query.tables().into_iter().collect();
        let length = random.random_range(0..40);
        let steps = tables::steps(&mut random, &tables, length);
        let two_phase = random.random_range(0..4) == 0;
        let mut sql = query.sql();
        if two_phase {
            sql = format!("SET 'table.exec.mini-batch.enabled' = 'true'; {sql}");
        }
        // Nothing lives as long, but all that is needed to know it is kept.
        if random.random_range(0..4) == 0 {
            sql = format!("SET 'table.exec.state.ttl' = '1 d'; {sql}");
        }
        match execute(&mut session.clone(), &sql).map_err(|failure| failure.in_case(&sql))? {
            StatementResult::Query(planned) => Ok((
                Self {
                    seed,
                    query,
                    graph: planned.graph,
                    sql,
                    two_phase,
                },
                steps,
            )),
            other => Err(Failure::NoJob(Some(other.into())).in_case(sql)),
        }
    }

    /// Runs the job; says where it differs from the model.
    fn run(&self, steps: &[Step]) -> Result<(), Failure> {
        let mut random = SmallRng::seed_from_u64(self.seed ^ 1);
        let longest = [1, 5, 40][random.random_range(0..3)];
        let mut job = Job::start(&self.graph, setup(&mut random), None)?;
        let mut position = 0;
        // What was emitted and how far the input was read, at the barrier.
        let mut begun = None;
        let mut saved = None;
        let mut restarts = 0;
        while position < steps.len() {
            let end = tables::boundary(steps, position + random.random_range(1..=longest));
            job.read(&steps[position..end], &mut random)?;
            position = end;
            match random.random_range(0..7) {
                0 if !self.query.waits() && !self.two_phase => {
                    job.settle(&mut random)?;
                    self.compare(&steps[..position], &job)?;
                }
                1 if begun.is_none() => {
                    job.begin_snapshot(&mut random)?;
                    begun = Some((position, job.results.clone()));
                }
                2 => job.write(&mut random)?,
                3 | 4 => {
                    if let Some(begun) = begun.take() {
                        saved = Some((job.finish_snapshot()?, begun));
                    }
                }
                5 if restarts < 3 => {
                    if let Some((snapshot, (read, results))) = &saved {
                        restarts += 1;
                        let setup = setup(&mut random);
                        job = Job::start(&self.graph, setup, Some(snapshot))?;
                        job.results.clone_from(results);
                        position = *read;
                        begun = None;
                    }
                }
                _ => {}
            }
        }
        job.end(&mut random)?;
        self.compare(steps, &job)
    }

    fn compare(&self, steps: &[Step], job: &Job) -> Result<(), Failure> {
        let contents = tables::contents(steps);
        let mut counts: BTreeMap<Row, i64> = BTreeMap::new();
        for (kind, row) in &job.results {
            let count = counts.entry(row.clone()).or_default();
            *count += if kind.is_retraction() { -1 } else { 1 };
            if *count < 0 {
                let kind = kind.short();
                return Err(Failure::Rows(format!(
                    "{kind} {row:?} takes away what was never there"
                )));
            }
        }
        for row in self.query.rows(&contents) {
            *counts.entry(row).or_default() -= 1;
        }
        counts.retain(|_, count| *count != 0);
        if counts.is_empty() {
            return Ok(());
        }
        let differences = counts.iter().map(|(row, count)| match count {
            1.. => format!("  {count} too many: {row:?}\n"),
            _ => format!("  {} missing: {row:?}\n", -count),
        });
        Err(Failure::Rows(differences.collect()).in_case(format!("after {} steps", steps.len())))
    }
}

fn setup(random: &mut SmallRng) -> Setup {
    Setup {
        parallelism: random.random_range(1..4),
        memory_bytes: [0, 2000, 64 << 20][random.random_range(0..3)],
    }
}

/// Runs the seeds on all cores.
fn check_first_seeds(cases: u64, check: impl Fn(u64) -> Result<(), Failure> + Sync) {
    let seeds = Mutex::new(random_seeds(cases));
    let failures = Mutex::new(Vec::new());
    let most = std::env::var("WEIR_RANDOM_FAILURES").map_or(FAILURES, |most| most.parse().unwrap());
    let work = || {
        while failures.lock().unwrap().len() < most {
            let Some(seed) = seeds.lock().unwrap().next() else {
                return;
            };
            let checked = catch_unwind(AssertUnwindSafe(|| check(seed)));
            if let Err(failure) = checked.unwrap_or(Err(Failure::Panic)) {
                let mut failures = failures.lock().unwrap();
                failures.push(format!("WEIR_RANDOM_SEED={seed}\n{failure}"));
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Runs a check. If it fails, leaves out of the changelog what the failure does not need.
fn check_steps(
    mut steps: Vec<Step>,
    run: impl Fn(&[Step]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let check = |steps: &[Step]| {
        catch_unwind(AssertUnwindSafe(|| run(steps))).unwrap_or(Err(Failure::Panic))
    };
    let Err(mut failure) = check(&steps) else {
        return Ok(());
    };
    let mut lives: Vec<usize> = steps.iter().map(|step| step.life).collect();
    lives.dedup();
    for life in lives {
        let fewer: Vec<Step> = steps
            .iter()
            .filter(|step| step.life != life)
            .cloned()
            .collect();
        if let Err(other) = check(&fewer) {
            (steps, failure) = (fewer, other);
        }
    }
    let line = |step: &Step| {
        format!(
            "{}: {} {} {:?}\n",
            step.life,
            step.table,
            step.kind.short(),
            step.row
        )
    };
    Err(failure.in_case(steps.iter().map(line).collect::<String>()))
}

#[test]
fn random_queries_give_what_they_mean() {
    let session = session(tables::DDL);
    check_first_seeds(200, |seed| {
        let (case, steps) = Case::new(seed, &session)?;
        check_steps(steps, |steps| case.run(steps)).map_err(|failure| failure.in_case(&case.sql))
    });
}
