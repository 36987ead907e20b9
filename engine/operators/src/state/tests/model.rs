//! Row, value and timer tables against a model, through barriers, eviction, expiry, restores and rescaling.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use weir_common::key_group::{hash_key, key_group_of_hash};

use super::*;
use crate::codec::Reader;

const KEYS: u8 = 24;
const TTL_MS: i64 = 80;

#[derive(Debug, Clone)]
enum Step {
    Put(u8, u8),
    RemoveFirst(u8),
    Clear(u8),
    Register(u8, i64),
    Fire(i64),
    Barrier,
    Write,
    Tick(i64),
    /// Subtask, parallelism and budget.
    Restore(u32, u32, usize),
}

fn budget() -> impl Strategy<Value = usize> {
    prop::sample::select(vec![0, 2500, 5000, usize::MAX])
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        24 => (0..KEYS, any::<u8>()).prop_map(|(key, row)| Step::Put(key, row)),
        6 => (0..KEYS).prop_map(Step::RemoveFirst),
        6 => (0..KEYS).prop_map(Step::Clear),
        12 => (0..KEYS, -5i64..20).prop_map(|(key, time)| Step::Register(key, time)),
        2 => (-5i64..20).prop_map(Step::Fire),
        3 => Just(Step::Barrier),
        4 => Just(Step::Write),
        2 => (0i64..40).prop_map(Step::Tick),
        1 => (0u32..2, 1u32..3, budget()).prop_map(|(index, of, bytes)| Step::Restore(index % of, of, bytes)),
    ]
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Bytes(Vec<u8>);

impl Value for Bytes {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn memory(&self) -> usize {
        self.0.capacity()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(&self.0);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        Ok(Self(reader.0.to_vec()))
    }
}

#[derive(Debug, Clone, Default)]
struct Model {
    /// Each row with the time at which it expires.
    rows: BTreeMap<u8, Vec<(u8, i64)>>,
    values: BTreeMap<u8, Bytes>,
    timers: BTreeSet<(i64, u8)>,
}

struct Tables {
    shape: Shape,
    rows: RowTable,
    values: ValueTable<Bytes>,
    timers: Timers,
}

struct Subject {
    rig: Rig,
    tables: Tables,
}

impl Tables {
    fn all(&mut self) -> [&mut dyn Table; 3] {
        [&mut self.rows, &mut self.values, &mut self.timers]
    }
}

impl Subject {
    fn restore(shape: Shape, disk: Disk, budget: usize, now_ms: i64) -> Self {
        let mut rig = Rig {
            disk,
            now_ms,
            ..Rig::new(3, budget)
        };
        let mut tables = Tables {
            shape,
            rows: row_table(shape).with_ttl(TTL_MS as u64),
            values: ValueTable::new(StateTable(1), &context()),
            timers: Timers::new(StateTable(10), &context()),
        };
        for table in tables.all() {
            table
                .restore(&context(), budget / 2, &mut rig.state())
                .unwrap();
        }
        Self { rig, tables }
    }

    fn owns(&self, key: u8) -> bool {
        self.rig
            .disk
            .key_groups()
            .contains(key_group_of_hash(hash_key(&[key]), 128))
    }

    /// Resolves a key and compares it with the model. Returns its slots in the row table and the value table.
    fn check(&mut self, key: u8, model: &Model) -> (u32, u32) {
        let (Tables { rows, values, .. }, mut keys) = (&mut self.tables, BatchKeys::default());
        keys.set([[key]]).unwrap();
        rows.resolve(&mut keys, &mut self.rig.state()).unwrap();
        let slot = keys.slots[0];
        let found: Vec<u8> = rows
            .list(slot)
            .iter()
            .map(|row| rows.bytes(*row)[0])
            .collect();
        let expected = model
            .rows
            .get(&key)
            .into_iter()
            .flatten()
            .map(|(row, _)| *row);
        assert_eq!(found, expected.collect::<Vec<_>>(), "rows of {key}");
        values.resolve(&mut keys, &mut self.rig.state()).unwrap();
        let expected = model.values.get(&key).cloned().unwrap_or_default();
        assert_eq!(*values.get(keys.slots[0]), expected, "value of {key}");
        (slot, keys.slots[0])
    }

    fn fit(&mut self) {
        self.rig.state().fit(&mut self.tables.all(), 0).unwrap();
    }

    /// Exactly the keys with due timers fire, in the order of their first timers.
    fn fire(&mut self, until_ms: i64, model: &mut Model) {
        let mut due = BTreeMap::new();
        for (time_ms, key) in model
            .timers
            .extract_if(.., |(time_ms, _)| *time_ms <= until_ms)
        {
            due.entry(key).or_insert(time_ms);
        }
        let (mut keys, mut seen, mut times) = (BatchKeys::default(), BTreeSet::new(), Vec::new());
        while self
            .tables
            .timers
            .take_due(until_ms, &mut keys, &mut self.rig.state())
            .unwrap()
        {
            let first = keys.encoded.iter().filter(|key| seen.insert(key[0]));
            times.extend(first.map(|key| due[&key[0]]));
            self.fit();
        }
        assert!(
            times.is_sorted() && times.len() == due.len(),
            "{times:?} of {due:?}"
        );
        assert!(!self.tables.timers.may_be_due(until_ms));
    }

    fn check_all(&mut self, mut model: Model) {
        for key in 0..KEYS {
            if self.owns(key) {
                self.check(key, &model);
            }
        }
        (-5..20).for_each(|time_ms| self.fire(time_ms, &mut model));
    }

    fn barrier(&mut self) {
        let mut state = self.rig.state();
        state.begin_snapshot(&mut self.tables.all()).unwrap();
    }

    fn write(&mut self, limit: usize) -> bool {
        self.rig
            .state()
            .write_snapshot(&mut self.tables.all(), limit)
            .unwrap()
    }

    fn change(&mut self, key: u8, step: &Step, model: &mut Model) {
        let (slot, value_slot) = self.check(key, model);
        let (
            Tables {
                shape,
                rows,
                values,
                timers,
            },
            now_ms,
        ) = (&mut self.tables, self.rig.now_ms);
        let (list, value) = (
            model.rows.entry(key).or_default(),
            model.values.entry(key).or_default(),
        );
        match *step {
            Step::Put(_, row) => {
                rows.put(
                    slot,
                    if *shape == Shape::Log { &[0; 8] } else { &[] },
                    &[row],
                );
                let end_ms = ((now_ms + TTL_MS) / (TTL_MS / 8) + 1) * (TTL_MS / 8);
                match shape {
                    Shape::Value => list.clear(),
                    Shape::List => {}
                    Shape::Log => list.iter_mut().for_each(|old| old.1 = end_ms),
                }
                list.push((row, end_ms));
                value.0.push(row);
            }
            Step::RemoveFirst(_) => {
                rows.remove(slot, 0..list.len().min(1));
                list.drain(..list.len().min(1));
            }
            Step::Register(_, time_ms) => {
                timers.register(time_ms, &[key]);
                model.timers.insert((time_ms, key));
            }
            _ => {
                rows.clear(slot);
                list.clear();
                value.0.clear();
            }
        }
        values.update(value_slot, |stored| stored.clone_from(value));
    }

    fn tick(&mut self, elapsed_ms: i64, model: &mut Model) {
        self.rig.now_ms += elapsed_ms;
        self.rig.state().write(StateWrites::default()).unwrap();
        // Two searches cover all key groups.
        (0..2).for_each(|_| self.tables.rows.expire(&mut self.rig.state()).unwrap());
        self.rig.state().compact(&mut self.tables.all()).unwrap();
        for rows in model.rows.values_mut() {
            rows.retain(|(_, end_ms)| *end_ms > self.rig.now_ms);
        }
    }
}

fn run(shape: Shape, budget: usize, steps: Vec<Step>) {
    let disk = Disk::restore(context().info.key_groups(), &mut []);
    let mut subject = Subject::restore(shape, disk, budget, 0);
    let (mut model, mut frozen) = (Model::default(), Model::default());
    for step in steps {
        if matches!(step, Step::Barrier | Step::Tick(_) | Step::Restore(..)) {
            while subject.write(3) {}
        }
        if let Some(snapshot) = subject.rig.disk.sealed.take() {
            let disk = Disk::restore(snapshot.key_groups(), &mut [snapshot]);
            Subject::restore(shape, disk, budget, subject.rig.now_ms).check_all(frozen.clone());
        }
        match step {
            Step::Put(key, _)
            | Step::RemoveFirst(key)
            | Step::Clear(key)
            | Step::Register(key, _) => {
                if subject.owns(key) {
                    subject.change(key, &step, &mut model);
                }
            }
            Step::Fire(until_ms) => subject.fire(until_ms, &mut model),
            Step::Barrier => {
                subject.barrier();
                frozen = model.clone();
            }
            Step::Write => drop(subject.write(2)),
            Step::Tick(elapsed_ms) => subject.tick(elapsed_ms, &mut model),
            Step::Restore(index, parallelism, budget) => {
                subject.barrier();
                while subject.write(3) {}
                let groups = KeyGroupRange::of_subtask(index, 128, parallelism);
                let disk = Disk::restore(groups, subject.rig.disk.sealed.as_mut_slice());
                subject = Subject::restore(shape, disk, budget, subject.rig.now_ms);
                model.rows.retain(|key, _| subject.owns(*key));
                model.values.retain(|key, _| subject.owns(*key));
                model.timers.retain(|(_, key)| subject.owns(*key));
            }
        }
        subject.fit();
    }
    subject.check_all(model);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(27), ..ProptestConfig::default() })]

    #[test]
    fn tables_and_snapshots_match_the_model(
        shape in prop::sample::select(vec![Shape::Value, Shape::List, Shape::Log]),
        budget in budget(),
        steps in prop::collection::vec(step(), 0..200),
    ) {
        run(shape, budget, steps);
    }
}
