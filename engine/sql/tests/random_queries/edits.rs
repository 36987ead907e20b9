//! A random edit at a random point of the input, checked against its verdict.

use std::collections::BTreeMap;
use std::sync::Mutex;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use weir_proto::v1::JobGraph;
use weir_proto::v1::edit_verdict::Kind as Verdict;

use super::edit::Edit;
use super::failure::Failure;
use super::job::{Job, Snapshot};
use super::keyed_sinks::{deliver, pipeline};
use super::restore::hand_over;
use super::sink::{NOW_MS, Pipeline, Table};
use super::tables::{self, EVENTS, Step};
use super::{check_first_seeds, check_steps, setup};

struct Version {
    pipeline: Pipeline,
    graph: JobGraph,
}

struct Case {
    seed: u64,
    edit: Edit,
    old: Version,
    new: Version,
    /// The last life whose first step the old version reads.
    cut: usize,
    verdict: Verdict,
}

impl Case {
    /// The sink after both versions have run. The new one also reads `more`.
    fn run(&self, steps: &[Step], more: &[Step]) -> weir_dataflow::Result<Table> {
        let random = &mut SmallRng::seed_from_u64(self.seed ^ 1);
        let cut = steps
            .iter()
            .position(|step| step.life > self.cut)
            .unwrap_or(steps.len());
        let (before, after) = steps.split_at(tables::boundary(steps, cut));
        let (mut table, mut now_ms) = (Table::default(), NOW_MS);
        let mut job = Job::start(&self.old.graph, setup(random), None)?;
        deliver(&mut job, before, &mut now_ms, random)?;
        job.begin_snapshot(random)?;
        let snapshot = job.finish_snapshot()?;
        table.write(&self.old.pipeline, &job.results);

        let snapshot = hand_over(&self.old.graph, &snapshot, &self.new.graph)
            .unwrap()
            .snapshot;
        let mut job = Job::start(&self.new.graph, setup(random), Some(&snapshot))?;
        job.tick(now_ms)?;
        job.read_with(before, |source| !snapshot.contains_key(source), random)?;
        deliver(&mut job, &[after, more].concat(), &mut now_ms, random)?;
        job.end(random)?;
        table.write(&self.new.pipeline, &job.results);
        Ok(table)
    }

    fn check(&self, steps: &[Step]) -> Result<(), Failure> {
        let (old, new) = (&self.old.pipeline, &self.new.pipeline);
        let compare = |more: &[Step], columns: &[usize]| {
            let table = self.run(steps, more)?;
            table.compare(
                new,
                &new.query.rows(&tables::contents(&[steps, more].concat())),
                columns,
            )
        };
        if self.verdict == Verdict::Exact {
            return compare(&[], &new.columns);
        }
        if self.edit.keeps_rows() {
            let mut existing = old.columns.clone();
            existing.retain(|column| new.columns.contains(column));
            return compare(&[], &existing);
        }
        // Events cannot be deleted, so the results of the old query stay.
        if old.query.tables().contains(EVENTS) || new.query.tables().contains(EVENTS) {
            return self.run(steps, &[]).map(drop).map_err(Failure::from);
        }
        compare(&tables::deletions(&tables::contents(steps)), &new.columns)
    }
}

fn version(pipeline: Pipeline) -> Result<Version, Failure> {
    Ok(Version {
        graph: pipeline.plan()?,
        pipeline,
    })
}

#[test]
fn an_edit_does_what_its_verdict_says() {
    let counts: Mutex<BTreeMap<(Edit, Option<Verdict>), u32>> = Mutex::default();
    check_first_seeds(80, |seed| {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut old = pipeline(&mut random);
        let (edit, new) = Edit::random(&mut random, &mut old);
        let read = Vec::from_iter(&old.query.tables() | &new.query.tables());
        let steps = tables::steps(&mut random, &read, 30);
        let (old, new) = (version(old)?, version(new)?);
        let judged = hand_over(&old.graph, &Snapshot::new(), &new.graph)
            .map(|handover| handover.edit.verdict.unwrap());
        let about = format!(
            "{edit:?}\n{}\n{}\n{judged:?}",
            old.pipeline.script(),
            new.pipeline.script()
        );
        let verdict = judged.ok().map(|verdict| verdict.kind());
        *counts.lock().unwrap().entry((edit, verdict)).or_default() += 1;
        if edit.is_exact() && verdict != Some(Verdict::Exact) {
            return Err(Failure::InexactVerdict.in_case(about));
        }
        let Some(verdict) = verdict else {
            return Ok(());
        };
        let case = Case {
            seed,
            edit,
            old,
            new,
            cut: random.random_range(0..25),
            verdict,
        };
        check_steps(steps, |steps| case.check(steps))
            .map_err(|failure| failure.in_case(format!("{about}\nafter {}", case.cut)))
    });
    for ((edit, verdict), count) in counts.into_inner().unwrap() {
        println!(
            "{edit:?}: {count} {}",
            verdict.map_or("refused".to_owned(), |verdict| format!("{verdict:?}"))
        );
    }
}
