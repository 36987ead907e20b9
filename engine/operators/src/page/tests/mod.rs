//! Every kind of operator, with rows and results that are many times larger than its budget.

mod cases;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray, TimestampMillisecondArray};
use bytes::Bytes;
use weir_common::ids::CheckpointId;
use weir_common::key_group::{KeyGroup, KeyGroupRange, hash_key};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::state::Visit;
use weir_dataflow::testing::{MemoryState, open_context};
use weir_dataflow::{
    Batch, Context, KeyedState, LookupFuture, LookupRows, LookupTable, Operator, OperatorStates,
    Output, Result, StateTable, StateWrites,
};
use weir_proto::v1::operator::Kind;

use crate::lookup_join::LookupJoinOperator;
use crate::testing::heap::{measure, unmeasured};
use cases::{Case, FOUND, ROW, columns};

const BUDGET: usize = 1 << 19;
/// A write of 1 MiB in a buffer of twice that size, the cache, and the copies of a few pages. The large rows alone have 4.5 MB.
const MOST_BYTES: isize = (2 << 20) + 3 * BUDGET as isize;
const LARGE_BYTES: usize = 12_000;
/// The fan-out of operators that copy rows.
const COPIES: usize = 400;
const DAY_MS: i64 = 86_400_000;
/// The large rows are before this time, and the small ones after it.
const MIDDLE_MS: i64 = 50_000;

/// State whose memory does not count.
struct Disk(MemoryState);

impl KeyedState for Disk {
    fn key_groups(&self) -> KeyGroupRange {
        self.0.key_groups()
    }

    fn multi_get(
        &mut self,
        table: StateTable,
        keys: &[(KeyGroup, &[u8])],
    ) -> Result<Vec<Option<Bytes>>> {
        self.0.multi_get(table, keys)
    }

    fn write(&mut self, writes: StateWrites) -> Result<()> {
        unmeasured(|| self.0.write(writes.clone()))
    }

    fn scan(&mut self, table: StateTable, visit: &mut Visit<'_>) -> Result<()> {
        self.0.scan(table, visit)
    }

    fn scan_group(
        &mut self,
        table: StateTable,
        group: KeyGroup,
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        self.0.scan_group(table, group, from, visit)
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// An output that never has room. It keeps the rows of a call, so an operator that ignores backpressure exceeds its memory.
struct Congested(Vec<Batch>);

impl Output for Congested {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        self.0.emit(batch)
    }

    fn has_room(&mut self) -> Result<bool> {
        Ok(false)
    }
}

/// Has a large row for each key.
struct Documents;

impl LookupTable for Documents {
    fn lookup(&self, keys: RecordBatch) -> LookupFuture {
        let texts = StringArray::from(vec!["d".repeat(LARGE_BYTES); keys.num_rows()]);
        let found: Vec<ArrayRef> = vec![keys.column(0).clone(), Arc::new(texts)];
        let rows = RecordBatch::try_new(columns(FOUND), found).unwrap();
        let keys = (0..keys.num_rows() as u32).collect();
        Box::pin(std::future::ready(Ok(LookupRows { keys, rows })))
    }
}

/// The number of rows that a changelog leaves, and the sum of their hashes.
#[derive(Debug, Default, PartialEq)]
struct Digest {
    rows: i64,
    hashes: u64,
}

impl Digest {
    fn add(&mut self, batch: &Batch) {
        let all = Vec::from_iter(0..batch.data().num_columns());
        let mut hashes = Vec::new();
        KeyEncoder::new(&batch.schema(), &all)
            .unwrap()
            .hashes(batch.data(), &mut hashes)
            .unwrap();
        for (row, hash) in hashes.into_iter().enumerate() {
            let sign = if batch.kind(row).is_retraction() {
                -1
            } else {
                1
            };
            self.rows += sign;
            self.hashes = self.hashes.wrapping_add(hash.wrapping_mul(sign as u64));
        }
    }
}

/// Each row is a key, a time and a text.
fn batch(rows: &[(i64, i64, String)]) -> Batch {
    let constant = |time_ms| Arc::new(TimestampMillisecondArray::from_value(time_ms, rows.len()));
    let data: Vec<ArrayRef> = vec![
        Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.0))),
        Arc::new(TimestampMillisecondArray::from_iter_values(
            rows.iter().map(|row| row.1),
        )),
        Arc::new(StringArray::from_iter_values(rows.iter().map(|row| &row.2))),
        constant(0),
        constant(DAY_MS),
        Arc::new(Int64Array::from_value(COPIES as i64, rows.len())),
    ];
    Batch::inserts(RecordBatch::try_new(columns(ROW), data).unwrap())
}

/// Calls an operator as the task manager does.
struct Subtask {
    operator: Box<dyn Operator>,
    disk: Disk,
    digest: Digest,
}

fn open(
    case: &Case,
    budget: usize,
    restored: OperatorStates,
    disk: &mut Disk,
) -> Box<dyn Operator> {
    let mut operator = match &case.operator.kind {
        Some(Kind::LookupJoin(spec)) => {
            Box::new(LookupJoinOperator::new(spec.clone(), Arc::new(Documents)).unwrap())
        }
        _ => crate::create(&case.operator).unwrap(),
    };
    let mut context = open_context(vec![columns(ROW); case.inputs], case.output.clone(), 0, 1);
    (context.memory_bytes, context.restored) = (budget, restored);
    operator.open(context, disk).unwrap();
    operator
}

impl Subtask {
    fn call<T>(
        &mut self,
        call: impl FnOnce(&mut dyn Operator, &mut Context<'_>) -> Result<T>,
    ) -> T {
        let mut out = Congested(Vec::new());
        let mut context = Context {
            state: &mut self.disk,
            out: &mut out,
            now_ms: 0,
        };
        let result = call(self.operator.as_mut(), &mut context).unwrap();
        unmeasured(|| out.0.iter().for_each(|batch| self.digest.add(batch)));
        result
    }

    /// Returns whether there was more to emit.
    fn drain(&mut self) -> bool {
        let had_more = self.operator.has_more();
        while self.operator.has_more() {
            self.call(|operator, context| operator.emit_more(context));
        }
        had_more
    }

    fn process(&mut self, input: usize, batch: Batch) {
        self.call(|operator, context| operator.process(input, batch, context));
        self.drain();
    }

    fn watermark(&mut self, watermark_ms: i64) {
        loop {
            self.call(|operator, context| operator.watermark(watermark_ms, context));
            if !self.drain() {
                return;
            }
        }
    }

    fn snapshot(&mut self) -> OperatorStates {
        self.operator.before_barrier();
        self.drain();
        self.call(|operator, context| {
            let part = operator.snapshot(CheckpointId(1), context)?;
            while let Some(stateful) = operator.stateful()
                && stateful.write_frozen(context)?
            {}
            Ok(part.states)
        })
    }
}

/// The seed decides the sizes and the order of the rows, and whether a watermark and a restore precede the small ones.
fn run(case: &Case, seed: u64, budget: usize) -> Digest {
    let random = |number: i64| hash_key([seed as i64, number].map(i64::to_le_bytes).as_flattened());
    let mut disk = Disk(MemoryState::new(KeyGroupRange::of_subtask(0, 128, 1)));
    let operator = open(case, budget, OperatorStates::default(), &mut disk);
    let mut subtask = Subtask {
        operator,
        disk,
        digest: Digest::default(),
    };
    let keys = Vec::from_iter(0..case.keys as i64);
    for some in keys.chunks(8) {
        let text = |key| "x".repeat(LARGE_BYTES - random(key) as usize % (LARGE_BYTES / 2));
        let rows = Vec::from_iter(some.iter().map(|key| (*key, 1 + key * 50, text(*key))));
        (usize::from(case.inputs > 1)..case.inputs)
            .for_each(|input| subtask.process(input, batch(&rows)));
    }
    if seed & 1 == 1 {
        subtask.watermark(MIDDLE_MS);
    }
    if seed & 2 == 2 {
        let restored = subtask.snapshot();
        subtask.operator = open(case, budget, restored, &mut subtask.disk);
    }
    let mut small = Vec::from_iter(keys.iter().copied().chain(keys.iter().map(|_| 0)).zip(0..));
    small.sort_by_key(|(_, number)| random(*number));
    let rows = small
        .iter()
        .zip(0..)
        .map(|((key, _), row)| (*key, MIDDLE_MS + 1 + row * case.step_ms, "s".to_owned()));
    subtask.process(0, batch(&Vec::from_iter(rows)));
    subtask.watermark(i64::MAX);
    subtask.call(|operator, context| operator.end_of_data(context));
    subtask.drain();
    subtask.digest
}

fn check(seed_of_case: impl Fn(u64) -> u64) {
    let mut failures = Vec::new();
    for (number, case) in (0..).zip(cases::all()) {
        let (seed, mut found) = (seed_of_case(number), Digest::default());
        let name = format!("case {number} ({}), seed {seed}", kind_name(&case));
        println!("{name}");
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            let peak = measure(|| found = run(&case, seed, BUDGET)).peak_bytes;
            println!("{peak} bytes");
            assert_eq!(found.rows, case.rows as i64);
            assert_eq!(found, run(&case, seed, usize::MAX));
            assert!(peak <= MOST_BYTES);
        }));
        failures.extend(outcome.is_err().then_some(name));
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

fn kind_name(case: &Case) -> String {
    let text = format!("{:?}", case.operator.kind.as_ref().unwrap());
    text.split('(').next().unwrap().to_lowercase()
}

#[test]
fn no_operator_exceeds_its_budget_or_changes_its_result() {
    check(|number| number);
}

#[test]
#[ignore = "long: make test-full"]
fn no_operator_exceeds_its_budget_with_other_seeds() {
    (0..4).for_each(|seed| check(|number| 4 * number + seed));
}

#[test]
fn every_kind_of_operator_has_a_case() {
    // A connector or another process decides how large the batches of these are.
    let external = ["source", "sink", "pythoncalc", "pythoncorrelate", "hosted"];
    let proto = include_str!("../../../../../proto/weir/v1/graph.proto");
    let (_, operator) = proto.split_once("\nmessage Operator {").unwrap();
    let (_, kinds) = operator.split_once("oneof kind {").unwrap();
    let fields = kinds
        .split('}')
        .next()
        .unwrap()
        .split(';')
        .filter_map(|field| field.split_once(" = "));
    let kinds =
        Vec::from_iter(fields.map(|(field, _)| field.rsplit(' ').next().unwrap().replace('_', "")));
    let covered = Vec::from_iter(cases::all().iter().map(kind_name));
    assert!(covered.iter().all(|kind| kinds.contains(kind)), "{kinds:?}");
    for kind in kinds {
        assert!(
            covered.contains(&kind) || external.contains(&kind.as_str()),
            "{kind} has no case"
        );
    }
}

#[test]
fn a_pass_over_a_few_rows_allocates_almost_nothing() {
    let mut checked = 0;
    for case in cases::all() {
        // The others build a result, which takes several allocations per column.
        let most = match case.operator.kind.as_ref().unwrap() {
            Kind::Calc(_) => 2,
            Kind::GroupAggregate(spec) if spec.holds_output => 4,
            Kind::WindowAggregate(spec) if spec.firing.is_none() => 12,
            _ => continue,
        };
        let mut disk = Disk(MemoryState::new(KeyGroupRange::of_subtask(0, 128, 1)));
        let operator = open(&case, 64 << 20, OperatorStates::default(), &mut disk);
        let mut subtask = Subtask {
            operator,
            disk,
            digest: Digest::default(),
        };
        let rows = |time_ms| batch(&[1, 2, 3].map(|key| (key, time_ms, "s".to_owned())));
        subtask.process(0, rows(1));
        let second = rows(2);
        let allocations = measure(|| subtask.process(0, second)).allocations;
        assert!(allocations <= most, "{}: {allocations}", kind_name(&case));
        checked += 1;
    }
    assert_eq!(checked, 6);
}
