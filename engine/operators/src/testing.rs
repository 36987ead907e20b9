//! Runs operators in tests: as one subtask or as several, with restores at other parallelisms.

pub mod conditions;
pub mod heap;
mod rows;
mod specs;
pub mod timed_join;
pub mod work;

use arrow::array::UInt32Array;
use arrow::datatypes::SchemaRef;
use weir_common::key_group::{key_group_of_hash, subtask_of};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::testing::{Harness, HarnessSnapshot, open_context};
use weir_dataflow::{Batch, OpenContext, Operator, OperatorStates, Result};
use weir_proto::v1::{self, operator::Kind};

pub use rows::*;
pub use specs::*;

/// Builds an operator as a job does.
pub fn create(kind: Kind) -> Result<Box<dyn Operator>> {
    crate::create(&v1::Operator {
        kind: Some(kind),
        ..Default::default()
    })
}

/// An operator with its schemas and its memory budget.
#[derive(Clone)]
pub struct Fixture {
    pub kind: Kind,
    pub inputs: Vec<SchemaRef>,
    pub output: SchemaRef,
    pub memory_bytes: usize,
}

impl Fixture {
    pub fn new(kind: Kind, inputs: &[SchemaRef], output: SchemaRef) -> Self {
        Self {
            kind,
            inputs: inputs.to_vec(),
            output,
            memory_bytes: 64 << 20,
        }
    }

    pub fn with_memory(&self, memory_bytes: usize) -> Self {
        Self {
            memory_bytes,
            ..self.clone()
        }
    }

    pub fn operator(&self) -> Box<dyn Operator> {
        create(self.kind.clone()).unwrap()
    }

    pub fn context(&self, subtask: u32, parallelism: u32) -> OpenContext {
        let (inputs, output) = (self.inputs.clone(), self.output.clone());
        let mut context = open_context(inputs, output, subtask, parallelism);
        context.memory_bytes = self.memory_bytes;
        context
    }

    /// Starts the only subtask.
    pub fn open(&self) -> Harness {
        Harness::open_with(self.operator(), self.context(0, 1)).unwrap()
    }

    /// Restores the only subtask.
    pub fn restore(&self, snapshot: &HarnessSnapshot) -> Harness {
        Harness::restore(self.operator(), self.context(0, 1), snapshot).unwrap()
    }

    /// Restores all subtasks.
    pub fn rescale(&self, snapshot: &HarnessSnapshot, parallelism: u32) -> Vec<Harness> {
        let restore = |subtask| {
            let context = self.context(subtask, parallelism);
            Harness::restore(self.operator(), context, snapshot).unwrap()
        };
        (0..parallelism).map(restore).collect()
    }

    /// Starts all subtasks. `keys` are columns of every input.
    pub fn cluster(&self, keys: &[usize], parallelism: u32) -> Cluster {
        let open = |subtask| {
            let context = self.context(subtask, parallelism);
            Harness::open_with(self.operator(), context).unwrap()
        };
        Cluster {
            fixture: self.clone(),
            keys: keys.to_vec(),
            subtasks: (0..parallelism).map(open).collect(),
        }
    }
}

/// What the operator has emitted once the watermark has come to `watermark_ms`.
pub fn rows_until(harness: &mut Harness, watermark_ms: i64) -> Vec<String> {
    harness.watermark(watermark_ms).unwrap();
    harness.rows().unwrap()
}

/// Takes a snapshot, and returns the number of entries in the state after it.
pub fn stored(harness: &mut Harness) -> usize {
    harness.snapshot().unwrap();
    harness.state_entries()
}

/// What a test does to an operator.
pub type Step<'a> = Box<dyn Fn(&mut Harness) + 'a>;

/// Rows on an input.
pub fn rows_in<'a>(input: usize, batch: Batch) -> Step<'a> {
    Box::new(move |harness| harness.push(input, batch.clone()).unwrap())
}

/// A watermark.
pub fn time<'a>(watermark_ms: i64) -> Step<'a> {
    Box::new(move |harness| {
        harness.watermark(watermark_ms).unwrap();
    })
}

/// Processing time.
pub fn tick<'a>(now_ms: i64) -> Step<'a> {
    Box::new(move |harness| harness.tick(now_ms).unwrap())
}

/// Checks that a snapshot which is written while the stream goes on is the one of the barrier, that the stream does not notice,
/// and that nothing of what changed meanwhile is missing in the next snapshot.
pub fn assert_frozen(fixture: &Fixture, before: &[Step<'_>], behind: &[Step<'_>]) {
    let (mut waiting, mut going_on) = (fixture.open(), fixture.open());
    for step in before {
        step(&mut waiting);
        step(&mut going_on);
    }
    let expected = waiting.snapshot().unwrap();
    going_on.begin_snapshot().unwrap();
    for step in behind {
        step(&mut waiting);
        step(&mut going_on);
        going_on.write_frozen().unwrap();
    }
    assert_eq!(going_on.finish_snapshot().unwrap(), expected);
    assert_eq!(going_on.rows().unwrap(), waiting.rows().unwrap());
    assert_eq!(going_on.snapshot().unwrap(), waiting.snapshot().unwrap());
}

/// What an operator emits for the steps `behind` after a restore, in any order: the steps `before` are in the snapshot.
pub fn after_restore(fixture: &Fixture, before: &[Step<'_>], behind: &[Step<'_>]) -> Vec<String> {
    let mut harness = fixture.open();
    before.iter().for_each(|step| step(&mut harness));
    let mut restored = fixture.restore(&harness.snapshot().unwrap());
    behind.iter().for_each(|step| step(&mut restored));
    restored.sorted_rows().unwrap()
}

/// Checks that neither eviction nor restores change the rows of 40 steps, and returns their number.
pub fn assert_unaffected(fixture: &Fixture, key: usize, step: impl Fn(&mut Cluster, i64)) -> usize {
    let run = |memory_bytes, restarts: bool| {
        let mut cluster = fixture.with_memory(memory_bytes).cluster(&[key], 2);
        let mut seen = Vec::new();
        for number in 0..40 {
            step(&mut cluster, number);
            seen.extend(cluster.rows());
            if restarts && number % 5 == 3 {
                cluster.restart(1 + (number % 4) as u32);
            }
        }
        cluster.watermark(i64::MAX);
        seen.extend(cluster.rows());
        sorted(seen)
    };
    let expected = run(usize::MAX, false);
    for (memory_bytes, restarts) in [(1, false), (1, true), (usize::MAX, true)] {
        assert_eq!(run(memory_bytes, restarts), expected);
    }
    expected.len()
}

/// All subtasks of one operator.
pub struct Cluster {
    pub fixture: Fixture,
    keys: Vec<usize>,
    pub subtasks: Vec<Harness>,
}

impl Cluster {
    /// Stops with a snapshot and goes on from it.
    pub fn restart(&mut self, parallelism: u32) {
        let (mut keyed, mut lists, mut taken_ms) = (Vec::new(), Vec::new(), 0);
        for subtask in &mut self.subtasks {
            let snapshot = subtask.snapshot().unwrap();
            taken_ms = snapshot.taken_ms;
            keyed.extend(snapshot.keyed);
            lists.extend(snapshot.states.into_inner());
        }
        let states = OperatorStates::from_parts(lists);
        let snapshot = HarnessSnapshot {
            keyed,
            states,
            taken_ms,
        };
        self.subtasks = self.fixture.rescale(&snapshot, parallelism);
    }

    /// Rows to the subtasks of their keys.
    pub fn push(&mut self, batch: &Batch) {
        self.push_to(0, batch);
    }

    /// As [`Self::push`], on any input.
    pub fn push_to(&mut self, input: usize, batch: &Batch) {
        let encoder = KeyEncoder::new(&self.fixture.inputs[input], &self.keys).unwrap();
        let mut hashes = Vec::new();
        encoder.hashes(batch.data(), &mut hashes).unwrap();
        let parallelism = self.subtasks.len() as u32;
        for (index, subtask) in self.subtasks.iter_mut().enumerate() {
            let is_here = |hash: &u64| {
                subtask_of(key_group_of_hash(*hash, 128), 128, parallelism) == index as u32
            };
            let rows = hashes.iter().enumerate().filter(|(_, hash)| is_here(hash));
            let rows = UInt32Array::from_iter_values(rows.map(|(row, _)| row as u32));
            subtask.push(input, batch.take(&rows).unwrap()).unwrap();
        }
    }

    /// A watermark on all subtasks.
    pub fn watermark(&mut self, watermark: i64) {
        for subtask in &mut self.subtasks {
            subtask.watermark(watermark).unwrap();
        }
    }

    /// What all of them emitted since the last call.
    pub fn rows(&mut self) -> Vec<String> {
        self.subtasks
            .iter_mut()
            .flat_map(|subtask| subtask.rows().unwrap())
            .collect()
    }
}
