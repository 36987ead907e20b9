//! A random edit by backfill at a random point of the input. The sink must end with the new query's result.

use std::sync::LazyLock;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use weir_connectors::CONNECTORS;
use weir_edits::backfill::{Backfill, BackfillError, Request};
use weir_edits::ledger::History;
use weir_proto::v1::{self, JobGraph};

use super::edit::Edit;
use super::failure::Failure;
use super::job::{Job, Snapshot};
use super::keyed_sinks::{deliver, pipeline};
use super::sink::{NOW_MS, Pipeline, Table};
use super::tables::{self, Step};
use super::{check_first_seeds, check_steps, setup};

static HISTORY: LazyLock<History> = LazyLock::new(|| History::empty(CONNECTORS));

pub fn request<'a>(previous: &'a JobGraph, new: &'a JobGraph) -> Request<'a> {
    Request {
        previous,
        new,
        history: &HISTORY,
        options: v1::Backfill::default(),
        contents: v1::SinkContents::Complete,
        was_interrupted: false,
        connectors: CONNECTORS,
    }
}

/// A checkpoint in which no operator has state.
pub fn checkpoint(graph: &JobGraph) -> v1::Manifest {
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let parts = operators.map(|operator| v1::OperatorSnapshot {
        operator_uid: operator.uid.clone(),
        ..Default::default()
    });
    v1::Manifest {
        operators: parts.collect(),
        ..Default::default()
    }
}

/// The graphs of the previous version, of two rounds and of the new version.
fn graphs(old: JobGraph, new: JobGraph) -> Result<[JobGraph; 4], BackfillError> {
    let mut request = request(&old, &new);
    // No state expires during a case.
    request.options.allow_inexact = Backfill::plan(request).is_err();
    let backfill = Backfill::plan(request)?;
    let [first, last] = [1, 2].map(|round| backfill.graph(round, round == 2, &checkpoint(&old)));
    Ok([old, first?, last?, new])
}

fn run(
    [old, new]: [&Pipeline; 2],
    graphs: &[JobGraph; 4],
    steps: &[Step],
    seed: u64,
) -> weir_dataflow::Result<Table> {
    let random = &mut SmallRng::seed_from_u64(seed ^ 1);
    let (before, after) = steps.split_at(tables::boundary(
        steps,
        random.random_range(0..=steps.len()),
    ));
    let (early, late) = before.split_at(tables::boundary(
        before,
        random.random_range(0..=before.len()),
    ));
    let (mut table, mut now_ms) = (Table::default(), NOW_MS);
    let mut read = |graph: &JobGraph, from: Option<&Snapshot>, steps: &[Step]| {
        let mut job = Job::start(graph, setup(random), from)?;
        job.tick(now_ms)?;
        deliver(&mut job, steps, &mut now_ms, random)?;
        job.begin_snapshot(random)?;
        weir_dataflow::Result::Ok((job.finish_snapshot()?, job))
    };
    table.write(old, &read(&graphs[0], None, before)?.1.results);
    let (snapshot, job) = read(&graphs[1], None, early)?;
    assert_eq!(job.results, []);
    let (snapshot, job) = read(&graphs[2], Some(&snapshot), late)?;
    table.write(new, &job.results);
    // A restart after the final checkpoint repeats nothing.
    let (snapshot, job) = read(&graphs[2], Some(&snapshot), &[])?;
    assert_eq!(job.results, []);
    let (_, mut job) = read(&graphs[3], Some(&snapshot), after)?;
    job.end(random)?;
    table.write(new, &job.results);
    Ok(table)
}

#[test]
fn a_backfill_makes_every_edit_exact() {
    check_first_seeds(30, |seed| {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut old = pipeline(&mut random);
        let (edit, new) = Edit::random(&mut random, &mut old);
        let steps = tables::steps(
            &mut random,
            &Vec::from_iter(&old.query.tables() | &new.query.tables()),
            30,
        );
        let about = format!("{edit:?}\n{}\n{}", old.script(), new.script());
        let graphs = graphs(old.plan()?, new.plan()?)
            .map_err(|error| Failure::from(error).in_case(&about))?;
        let check = |steps: &[Step]| {
            let table = run([&old, &new], &graphs, steps, seed)?;
            table.compare(
                &new,
                &new.query.rows(&tables::contents(steps)),
                &new.columns,
            )
        };
        check_steps(steps, check).map_err(|failure| failure.in_case(about))
    });
}
