//! Runs jobs one after the other, each on its parts of the input.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use weir_dataflow::{Error, Result};
use weir_proto::v1;

use super::super::job::{Job, Setup, Snapshot};
use super::super::restore::restore;
use super::super::sink::NOW_MS;
use super::destination::{Counts, Destination, Written, difference};
use super::input::{DELETIONS, Lookup, Record, decode};
use super::script::Version;

/// Where a job gets its state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Empty,
    /// From the previous job, by the edit analysis.
    Edited,
    /// From the previous job, by UID.
    Continued,
}

pub struct Leg<'a> {
    /// Declares the sink.
    pub version: &'a Version,
    pub graph: &'a v1::JobGraph,
    pub start: Start,
    pub parts: Range<usize>,
}

impl<'a> Leg<'a> {
    pub fn of(version: &'a Version, start: Start, parts: Range<usize>) -> Self {
        Self {
            version,
            graph: &version.graph,
            start,
            parts,
        }
    }
}

/// Decides everything about a run that its result should not depend on.
#[derive(Debug, Clone, Copy)]
pub struct Schedule {
    seed: u64,
    setup: Setup,
    records_at_once: usize,
    /// Within a part, the tables come one after the other, in a random order.
    is_by_table: bool,
}

impl Schedule {
    pub fn usual(seed: u64) -> Self {
        Self {
            seed,
            setup: Setup {
                parallelism: 1 + u32::from(seed.is_multiple_of(4)),
                memory_bytes: 64 << 20,
            },
            records_at_once: 8,
            is_by_table: false,
        }
    }

    pub fn random(seed: u64) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        Self {
            seed,
            setup: Setup {
                parallelism: random.random_range(1..4),
                memory_bytes: 64 << 20,
            },
            records_at_once: [1, 3, 100][random.random_range(0..3)],
            is_by_table: random.random(),
        }
    }
}

#[derive(Debug, Default, PartialEq)]
pub struct Outcome {
    pub contents: Counts,
    /// The contents before the part [`Run::cut`].
    pub at_cut: Counts,
    /// The contents after [`DELETIONS`].
    pub remains: Counts,
    pub unmatched: Option<Written>,
    pub has_forbidden_null: bool,
}

impl Outcome {
    /// What was written from the part [`Run::cut`] on.
    pub fn recent(&self) -> Counts {
        difference(&self.contents, &self.at_cut)
    }
}

#[derive(Debug)]
pub struct Stop {
    pub leg: usize,
    pub is_at_start: bool,
    pub error: Error,
}

pub struct Run<'a> {
    pub records: &'a [Record],
    pub schedule: Schedule,
    pub cut: usize,
    /// Whether the part [`DELETIONS`] is read.
    pub deletes_all: bool,
    /// The part at which a source begins to read in a run without edits, with all earlier parts.
    pub first_part: &'a dyn Fn(&v1::Source) -> usize,
}

impl Run<'_> {
    pub fn execute(&self, legs: &[Leg<'_>]) -> std::result::Result<Outcome, Stop> {
        let (mut destination, mut outcome) = (Destination::default(), Outcome::default());
        let mut snapshot = Snapshot::new();
        for (number, leg) in legs.iter().enumerate() {
            let stop = |is_at_start| {
                move |error| Stop {
                    leg: number,
                    is_at_start,
                    error,
                }
            };
            let state = match leg.start {
                Start::Empty => None,
                Start::Edited => {
                    let old = legs[number - 1].version;
                    Some(
                        restore(&old.graph, old.manifest(), &snapshot, leg.graph)
                            .map_err(stop(true))?,
                    )
                }
                Start::Continued => Some(snapshot.clone()),
            };
            let lookups = |join: &v1::LookupJoin| Lookup::open(join, self.records);
            let mut job = Job::start_with(leg.graph, self.schedule.setup, state.as_ref(), &lookups)
                .map_err(stop(true))?;
            job.tick(NOW_MS).map_err(stop(true))?;
            let first_part = |uid: &str, source: &v1::Source| match &state {
                Some(state) if leg.start == Start::Edited => {
                    if state.contains_key(uid) {
                        0
                    } else {
                        leg.parts.start
                    }
                }
                _ => (self.first_part)(source),
            };
            let mut flush = |job: &mut Job| {
                destination.write(leg.version, std::mem::take(&mut job.results));
                destination.contents()
            };
            for part in leg.parts.clone() {
                if part == self.cut {
                    outcome.at_cut = flush(&mut job);
                }
                snapshot = self
                    .read(&mut job, part, &first_part)
                    .map_err(stop(false))?;
            }
            outcome.contents = flush(&mut job);
            if number + 1 == legs.len() {
                if self.deletes_all {
                    self.read(&mut job, DELETIONS, &first_part)
                        .map_err(stop(false))?;
                }
                job.end(&mut self.random(0, 0)).map_err(stop(false))?;
                *if self.deletes_all {
                    &mut outcome.remains
                } else {
                    &mut outcome.contents
                } = flush(&mut job);
            }
        }
        outcome.unmatched = destination.unmatched;
        outcome.has_forbidden_null = destination.has_forbidden_null;
        Ok(outcome)
    }

    /// Equal graphs take the same turns for a delivery, whatever they did before.
    fn random(&self, part: usize, delivery: usize) -> SmallRng {
        SmallRng::seed_from_u64(self.schedule.seed ^ ((part * 1000 + delivery) as u64) << 32)
    }

    /// Reads a part, and takes a snapshot.
    fn read(
        &self,
        job: &mut Job,
        part: usize,
        first_part: &dyn Fn(&str, &v1::Source) -> usize,
    ) -> Result<Snapshot> {
        let earlier = Vec::from_iter(self.records.iter().filter(|record| record.part < part));
        let mut own = Vec::from_iter(self.records.iter().filter(|record| record.part == part));
        if self.schedule.is_by_table {
            let hasher = BuildHasherDefault::<DefaultHasher>::new();
            own.sort_by_key(|record| hasher.hash_one((self.schedule.seed, &record.path)));
        }
        let deliveries =
            std::iter::once(earlier.as_slice()).chain(own.chunks(self.schedule.records_at_once));
        for (number, records) in deliveries.enumerate() {
            let random = &mut self.random(part, number);
            let batch = |uid: &str, source: &v1::Source| {
                let first = first_part(uid, source);
                let is_due = if number == 0 {
                    first == part
                } else {
                    first <= part
                };
                decode(source, records.iter().copied().filter(|_| is_due))
            };
            job.read_batches(batch, random)?;
            job.settle(random)?;
        }
        job.begin_snapshot(&mut self.random(part, 0))?;
        job.finish_snapshot()
    }
}
