//! Every kind of table through real operators: neither the memory budget, nor barriers, nor restores change a result.

use std::collections::BTreeMap;
use std::sync::Arc;

use weir_common::ids::CheckpointId;
use weir_common::key_group::{hash_key, key_group_of_hash};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::state::TIMERS_LIST;
use weir_dataflow::testing::format_rows;
use weir_dataflow::{Batch, Context as Runtime, MemoryPool, Operator, Output, RowKind};
use weir_proto::v1::{self, operator::Kind};

use super::*;
use crate::testing::timed_input as input;
use crate::testing::{
    Fixture, TIME, at, group_spec, join_spec, lines, multi_join_spec, over_spec, parse, window,
    window_join_spec, window_spec,
};

const STEPS: u64 = 40;

/// Key, time and value.
type Row = (i64, i64, i64);

struct Case {
    fixture: Fixture,
    retracts: bool,
}

/// `output` has a `t` for each time column, and an `i` for each integer.
fn case(kind: Kind, output: &str, inputs: usize, retracts: bool) -> Case {
    let column = |code| ("c", if code == 't' { TIME } else { DataType::Int64 });
    let output = schema(&Vec::from_iter(output.chars().map(column)));
    let fixture = Fixture::new(kind, &vec![input(); inputs], output);
    Case { fixture, retracts }
}

fn windows(kind: v1::WindowKind, size_ms: i64, slide_ms: i64) -> Case {
    let calls = ["SUM 2", "COUNT DISTINCT 2", "MAX 2"];
    let spec = window_spec(window(kind, size_ms, slide_ms), &calls);
    case(Kind::WindowAggregate(spec), "iiiitt", 1, false)
}

fn over(rows: bool, preceding: Option<i64>) -> Case {
    let spec = over_spec(rows, preceding, &["SUM 2"]);
    case(Kind::OverAggregate(spec), "itii", 1, false)
}

/// The operators with timers. `size_ms` is the gap or frame.
fn timed_cases(size_ms: i64) -> Vec<Case> {
    let first = v1::Deduplicate {
        key_columns: vec![0],
        time_column: Some(1),
        ..Default::default()
    };
    vec![
        case(Kind::Deduplicate(first), "iti", 1, false),
        windows(v1::WindowKind::Session, size_ms, 0),
        over(false, Some(size_ms)),
    ]
}

fn cases() -> Vec<Case> {
    let calls = ["SUM 2", "COUNT DISTINCT 2", "MAX 2", "LAST_VALUE 2"];
    let group = group_spec(&calls, true);
    let rank = v1::Rank {
        partition_columns: vec![0],
        order: vec![v1::SortColumn {
            column: 2,
            ..Default::default()
        }],
        start: 1,
        end: 3,
        input_retracts: true,
        ..Default::default()
    };
    let interval = v1::IntervalJoin {
        join: Some(join_spec(v1::JoinKind::Full, false)),
        left_time: 1,
        right_time: 1,
        lower_ms: -700,
        upper_ms: 900,
        ..Default::default()
    };
    let temporal = v1::TemporalJoin {
        join: Some(join_spec(v1::JoinKind::Left, false)),
        left_time: 1,
        right_time: 1,
        ..Default::default()
    };
    let keyed = v1::Join {
        left_primary_key: vec![2],
        ..join_spec(v1::JoinKind::Left, true)
    };
    let by_key = v1::Join {
        stores_by_primary_key: true,
        right_primary_key: vec![0],
        ..keyed.clone()
    };
    let multi = multi_join_spec(false);
    let anti = join_spec(v1::JoinKind::Anti, true);
    let mut cases = timed_cases(300);
    cases.extend([
        case(Kind::GroupAggregate(group), "iiiii", 1, true),
        case(Kind::Rank(rank), "iti", 1, true),
        case(
            Kind::Join(join_spec(v1::JoinKind::Inner, false)),
            "itiiti",
            2,
            false,
        ),
        case(
            Kind::Join(join_spec(v1::JoinKind::Full, true)),
            "itiiti",
            2,
            true,
        ),
        case(Kind::Join(keyed), "itiiti", 2, true),
        case(Kind::Join(by_key), "itiiti", 2, true),
        case(Kind::Join(anti), "iti", 2, true),
        case(Kind::MultiJoin(multi), "itiitiiti", 3, false),
        case(Kind::IntervalJoin(interval), "itiiti", 2, false),
        case(Kind::TemporalJoin(temporal), "itiiti", 2, false),
        windows(v1::WindowKind::Tumble, 2000, 0),
        windows(v1::WindowKind::Hop, 2000, 1000),
        over(true, None),
        over(true, Some(2)),
    ]);
    cases
}

/// How often each row is in the result.
type Results = BTreeMap<String, i64>;

/// An output that never has room, so that operators pause wherever they can.
struct Congested(Vec<Batch>);

impl Output for Congested {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        self.0.emit(batch)
    }

    fn has_room(&mut self) -> Result<bool> {
        Ok(false)
    }
}

struct Subtask {
    operator: Box<dyn Operator>,
    disk: Disk,
    lists: OperatorStates,
}

#[derive(Clone, Default)]
struct Snapshot {
    keyed: Vec<MemoryState>,
    lists: Vec<v1::OperatorState>,
}

struct Job {
    subtasks: Vec<Subtask>,
    results: Results,
    memory: (Arc<MemoryPool>, usize),
}

impl Job {
    fn start(case: &Case, parallelism: u32, budget: usize, mut from: Snapshot) -> Self {
        let (fixture, pool) = (case.fixture.with_memory(budget), MemoryPool::new(budget));
        let subtask = |index| {
            let mut context = fixture.context(index, parallelism);
            context.memory_pool = Some(Arc::clone(&pool));
            context.restored = OperatorStates::from_parts(from.lists.clone());
            let mut disk = Disk::restore(context.info.key_groups(), &mut from.keyed);
            let mut operator = fixture.operator();
            operator.open(context, &mut disk).unwrap();
            Subtask {
                operator,
                disk,
                lists: OperatorStates::default(),
            }
        };
        Self {
            subtasks: (0..parallelism).map(subtask).collect(),
            results: Results::new(),
            memory: (pool, budget),
        }
    }

    fn each(
        &mut self,
        call: impl Fn(&mut dyn Operator, &mut OperatorStates, &mut Runtime<'_>) -> Result<()>,
    ) {
        let mut out = Congested(Vec::new());
        for Subtask {
            operator,
            disk,
            lists,
        } in &mut self.subtasks
        {
            let mut runtime = Runtime {
                state: disk,
                out: &mut out,
                now_ms: 0,
            };
            call(operator.as_mut(), lists, &mut runtime).unwrap();
        }
        for row in out.0.iter().flat_map(|batch| format_rows(batch).unwrap()) {
            *self.results.entry(row[3..].to_owned()).or_default() +=
                if row.starts_with('+') { 1 } else { -1 };
        }
        self.results.retain(|_, count| *count != 0);
    }

    fn push(&mut self, input_number: usize, rows: &[(RowKind, Row)]) {
        let line =
            |(kind, (k, t, v)): &(RowKind, Row)| format!("{} {k} {} {v}", kind.short(), at(*t));
        let batch = parse(&input(), &lines(rows, line));
        let mut hashes = Vec::new();
        let encoder = KeyEncoder::new(&input(), &[0]).unwrap();
        encoder.hashes(batch.data(), &mut hashes).unwrap();
        self.each(|operator, _, runtime| {
            let groups = runtime.state.key_groups();
            let is_here = |hash: &u64| Some(groups.contains(key_group_of_hash(*hash, 128)));
            let batch = batch.filter(&hashes.iter().map(is_here).collect())?;
            operator.process(input_number, batch, runtime)?;
            while operator.has_more() {
                operator.stateful().unwrap().write_frozen(runtime)?;
                operator.emit_more(runtime)?;
            }
            Ok(())
        });
    }

    fn watermark(&mut self, watermark_ms: i64) {
        let (pool, budget) = self.memory.clone();
        self.each(|operator, _, runtime| {
            operator.watermark(watermark_ms, runtime)?;
            let mut limits = [1, 9, 2, 30, 1]
                .map(|part| budget / part)
                .into_iter()
                .cycle();
            while operator.has_more() {
                while operator.has_more() {
                    pool.set_limit(limits.next().unwrap());
                    operator.emit_more(runtime)?;
                }
                pool.set_limit(budget);
                operator.watermark(watermark_ms, runtime)?;
            }
            operator.tick(runtime)
        });
    }

    fn barrier(&mut self) {
        self.finish_snapshot();
        self.each(|operator, lists, runtime| {
            operator
                .snapshot(CheckpointId(1), runtime)
                .map(|part| *lists = part.states)
        });
    }

    fn finish_snapshot(&mut self) -> Snapshot {
        self.each(|operator, _, runtime| {
            while operator.stateful().unwrap().write_frozen(runtime)? {}
            Ok(())
        });
        let mut snapshot = Snapshot::default();
        for subtask in &mut self.subtasks {
            snapshot.keyed.extend(subtask.disk.sealed.take());
            snapshot.lists.extend(subtask.lists.clone().into_inner());
        }
        snapshot
    }
}

/// A number below `bound` that depends only on `inputs`.
fn random(inputs: [u64; 3], bound: u64) -> u64 {
    hash_key(inputs.map(u64::to_le_bytes).as_flattened()) % bound
}

/// A few hot keys among many cold ones. No row is late, and no two have the same time.
fn rows_of_step(seed: u64, step: u64, retracts: bool) -> Vec<(RowKind, Row)> {
    let row = |step: u64, index: u64| {
        let draw = |salt: u64, bound| random([seed, step, index * 4 + salt], bound) as i64;
        let key = if draw(0, 4) == 0 {
            draw(1, 3)
        } else {
            step as i64 * 2 + draw(1, 40)
        };
        (
            key,
            (step as i64 + draw(2, 3)) * 400 + 1 + (step % 3 * 16 + index) as i64 * 8,
            draw(3, 6),
        )
    };
    let added = (0..16).map(|index| (RowKind::Insert, row(step, index)));
    let retracted = (0..12).filter(|_| retracts && step >= 4);
    added
        .chain(retracted.map(|index| (RowKind::Delete, row(step - 4, index))))
        .collect()
}

/// With a budget, barriers come at random, and the job fails at random and goes on from the last one.
fn run(case: &Case, seed: u64, budget: Option<usize>) -> Results {
    let mut job = Job::start(case, 1, budget.unwrap_or(usize::MAX), Snapshot::default());
    let (mut step, mut turn, mut at_barrier) = (0, 0, None);
    while step < STEPS {
        job.push(
            step as usize % case.fixture.inputs.len(),
            &rows_of_step(seed, step, case.retracts),
        );
        job.watermark(step as i64 * 400);
        (step, turn) = (step + 1, turn + 1);
        let (Some(budget), draw) = (budget, random([seed, turn, u64::MAX], 12)) else {
            continue;
        };
        if draw < 4 {
            job.barrier();
            at_barrier = Some((step, job.results.clone()));
        } else if draw < 10 {
            job.each(|operator, _, runtime| {
                operator.stateful().unwrap().write_frozen(runtime).map(drop)
            });
        } else if let Some((from, results)) = at_barrier.take() {
            let mut snapshot = job.finish_snapshot();
            // The stored timers are to be replaced, as if an older version had ignored them.
            snapshot
                .lists
                .retain(|list| draw == 10 || list.name != TIMERS_LIST);
            job = Job::start(case, 1 + turn as u32 % 3, budget, snapshot);
            (step, job.results) = (from, results);
        }
    }
    job.watermark(i64::MAX);
    job.results
}

#[test]
fn budgets_barriers_and_restores_change_no_result() {
    let cases = cases();
    let seeds = weir_common::testing::random_seeds(1);
    for (case, seed) in seeds.flat_map(|seed| cases.iter().map(move |case| (case, seed))) {
        let expected = run(case, seed, None);
        assert!(!expected.is_empty(), "{:?}", case.fixture.kind);
        for budget in [0, 6000, 20_000, usize::MAX] {
            let found = run(case, seed, Some(budget));
            assert!(
                found == expected,
                "WEIR_RANDOM_SEED={seed}, {budget} bytes: {:?}",
                case.fixture.kind
            );
        }
    }
}

#[test]
fn a_window_join_reads_the_same_pages_while_its_budget_changes() {
    let spec = window_join_spec(v1::JoinKind::Left, 1, 1);
    let case = case(Kind::WindowJoin(spec), "itiiti", 2, false);
    let [expected, found] = [usize::MAX, 6000].map(|budget| {
        let mut job = Job::start(&case, 1, budget, Snapshot::default());
        for round in 0..16 {
            let keys = (0..400).filter(|key| random([*key, round, 0], 5) == 0);
            let rows = keys.map(|key| (RowKind::Insert, (key as i64, 1000, round as i64)));
            job.push(round as usize % 2, &rows.collect::<Vec<_>>());
        }
        job.watermark(i64::MAX);
        job.results
    });
    assert!(expected.len() > 400 && found == expected);
}

#[test]
fn a_restore_scans_the_state_only_if_the_snapshot_has_no_timers() {
    const KEYS: usize = 1000;
    for case in timed_cases(100_000) {
        let mut job = Job::start(&case, 1, usize::MAX, Snapshot::default());
        let waits = matches!(case.fixture.kind, Kind::Deduplicate(_));
        let rows = (0..KEYS as i64).map(|key| (RowKind::Insert, (key, key, 1)));
        job.push(0, &rows.collect::<Vec<_>>());
        job.watermark(if waits { -1 } else { 5000 });
        job.barrier();
        let mut snapshot = job.finish_snapshot();
        for has_timers in [true, false] {
            if !has_timers {
                snapshot.lists.retain(|list| list.name != TIMERS_LIST);
                let mut writes = StateWrites::default();
                for (table, group) in (0..128).flat_map(|group| [(10, group), (11, group)]) {
                    writes.deleted_ranges.push(backend::prefix_range(
                        StateTable(table),
                        group,
                        Vec::new(),
                    ));
                }
                snapshot.keyed[0].write(writes).unwrap();
            }
            let mut restored = Job::start(&case, 1, 10_000, snapshot.clone());
            restored.watermark(if waits { -1 } else { 6000 });
            let reads = restored.subtasks[0].disk.reads;
            assert!(
                if has_timers {
                    reads <= 128
                } else {
                    reads >= KEYS
                },
                "{reads}: {:?}",
                case.fixture.kind
            );
            restored.watermark(1_000_000);
            assert_eq!(restored.results.len() + job.results.len(), KEYS);
            restored.barrier();
            let left = restored.finish_snapshot().keyed[0].len();
            assert_eq!(
                left,
                if waits { KEYS } else { 0 },
                "{:?}",
                case.fixture.kind
            );
        }
    }
}
