//! A strict backend for testing the layer, and tests of its own rules.

mod model;
mod operators;

use arrow::datatypes::DataType;
use bytes::Bytes;
use weir_common::key_group::{KeyGroup, KeyGroupRange};
use weir_dataflow::KeyedState;
use weir_dataflow::state::{Visit, VisitPrefixed};
use weir_dataflow::testing::{MemoryState, open_context, schema};
use weir_layout::tables::{self, Shape};

use super::backend::Protocol;
use super::*;

/// Reads see writes as late as they may, and are counted.
pub struct Disk {
    pub written: MemoryState,
    behind: Vec<StateWrites>,
    /// The content at the last seal.
    pub sealed: Option<MemoryState>,
    /// Calls that read a batch of keys, and the keys and scanned entries that were read.
    pub batches: usize,
    pub reads: usize,
}

impl Disk {
    /// With the entries that `snapshots` have in these key groups.
    pub fn restore(groups: KeyGroupRange, snapshots: &mut [MemoryState]) -> Self {
        let mut writes = StateWrites::default();
        for snapshot in snapshots {
            for table in (0..=u8::MAX).map(StateTable) {
                let scan = snapshot.scan(table, &mut |group, key, value| {
                    if groups.contains(group) {
                        writes.put(table, group, key, value);
                    }
                    Ok(true)
                });
                scan.unwrap();
            }
        }
        let mut written = MemoryState::new(groups);
        written.write(writes).unwrap();
        Self {
            written,
            behind: Vec::new(),
            sealed: None,
            batches: 0,
            reads: 0,
        }
    }
}

impl KeyedState for Disk {
    fn key_groups(&self) -> KeyGroupRange {
        self.written.key_groups()
    }

    fn write_behind(&mut self, writes: StateWrites) -> Result<()> {
        self.behind.extend((!writes.is_empty()).then_some(writes));
        Ok(())
    }

    fn write(&mut self, writes: StateWrites) -> Result<()> {
        let mut all = self.behind.drain(..).chain([writes]);
        all.try_for_each(|writes| self.written.write(writes))
    }

    fn seal(&mut self) -> Result<()> {
        assert!(self.sealed.is_none(), "sealed twice");
        let sealed = self.sealed.insert(self.written.clone());
        let mut behind = self.behind.iter();
        behind.try_for_each(|writes| sealed.write(writes.clone()))
    }

    fn multi_get(
        &mut self,
        table: StateTable,
        keys: &[(KeyGroup, &[u8])],
    ) -> Result<Vec<Option<Bytes>>> {
        self.batches += usize::from(!keys.is_empty());
        self.reads += keys.len();
        self.written.multi_get(table, keys)
    }

    fn multi_scan(
        &mut self,
        table: StateTable,
        prefixes: &[(KeyGroup, &[u8])],
        visit: &mut VisitPrefixed<'_>,
    ) -> Result<()> {
        self.batches += 1;
        self.reads += prefixes.len();
        self.written.multi_scan(table, prefixes, visit)
    }

    fn scan(&mut self, table: StateTable, visit: &mut Visit<'_>) -> Result<()> {
        self.written.scan(table, &mut |group, key, value| {
            self.reads += 1;
            visit(group, key, value)
        })
    }

    fn scan_group(
        &mut self,
        table: StateTable,
        group: KeyGroup,
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        self.written
            .scan_group(table, group, from, &mut |group, key, value| {
                self.reads += 1;
                visit(group, key, value)
            })
    }

    fn is_empty(&self) -> bool {
        self.written.is_empty() && self.behind.is_empty()
    }

    fn stored_bytes(&self) -> u64 {
        self.written.stored_bytes()
    }
}

/// Runs tables without an operator.
pub struct Rig {
    pub disk: Disk,
    pub now_ms: i64,
    protocol: Protocol,
}

impl Rig {
    pub fn new(tables: usize, budget: usize) -> Self {
        Self {
            disk: Disk::restore(context().info.key_groups(), &mut []),
            now_ms: 0,
            protocol: Protocol::new(tables, budget),
        }
    }

    pub fn state(&mut self) -> State<'_> {
        State {
            backend: &mut self.disk,
            protocol: &mut self.protocol,
            now_ms: self.now_ms,
        }
    }
}

/// Of the only subtask of an operator with two inputs.
pub fn context() -> OpenContext {
    let input = schema(&[("v", DataType::Binary)]);
    open_context(vec![input.clone(), input.clone()], input, 0, 1)
}

fn row_table(shape: Shape) -> RowTable {
    let declared = tables::Rows::new(shape, &context().output_schema, &[]).unwrap();
    RowTable::new(&declared, &context()).unwrap()
}

fn join_table(counted: bool, ttl_ms: u64) -> JoinTable {
    let spec = crate::testing::join_spec(weir_proto::v1::JoinKind::Inner, counted);
    let sides = tables::join(&spec, &context().input_schemas)
        .unwrap()
        .tables;
    JoinTable::new(
        sides.iter().map(|side| (side, Ttl::exact(ttl_ms, 0))),
        &context(),
    )
    .unwrap()
}

fn keys(numbers: impl Iterator<Item = u32>) -> BatchKeys {
    let mut keys = BatchKeys::default();
    keys.set(numbers.map(u32::to_be_bytes)).unwrap();
    keys
}

#[test]
fn eviction_keeps_hot_keys_and_misses_are_read_in_one_batch() {
    const BUDGET: usize = 100_000;
    for shape in [Shape::Value, Shape::List] {
        let (mut rig, mut table) = (Rig::new(1, BUDGET), row_table(shape));
        let mut hot_reads = 0;
        for round in 1..200 {
            let (mut cold, mut hot) = (keys(round * 50..round * 50 + 50), keys(0..10));
            let batches = rig.disk.batches;
            table.resolve(&mut cold, &mut rig.state()).unwrap();
            assert!(rig.disk.batches <= batches + 1);
            cold.slots
                .iter()
                .for_each(|slot| table.put(*slot, &[], &[1; 20]));
            let reads = rig.disk.reads;
            table.resolve(&mut hot, &mut rig.state()).unwrap();
            hot_reads += rig.disk.reads - reads;
            for slot in hot.slots {
                assert_eq!(table.list(slot).len(), usize::from(round > 1));
                table.clear(slot);
                table.put(slot, &[], &[2; 20]);
            }
            rig.state().fit(&mut [&mut table], 0).unwrap();
            assert!(table.memory() <= BUDGET);
        }
        assert!(rig.disk.written.len() > 5000, "too little was evicted");
        // Use is tracked from the first eviction on.
        assert!(hot_reads <= 10, "{shape:?}: {hot_reads}");
    }
}

#[test]
fn copies_of_frozen_rows_do_not_pile_up_while_a_snapshot_stalls() {
    let (mut rig, mut table) = (Rig::new(1, usize::MAX), row_table(Shape::Value));
    for version in [1, 2] {
        for key in 0..100 {
            let mut keys = keys(key..key + 1);
            table.resolve(&mut keys, &mut rig.state()).unwrap();
            table.put(keys.slots[0], &[], &vec![version; 100_000]);
            rig.state().fit(&mut [&mut table], 0).unwrap();
        }
        if version == 1 {
            rig.state().begin_snapshot(&mut [&mut table]).unwrap();
        }
    }
    let written = rig.disk.behind.iter().flat_map(StateWrites::entries);
    let versions: Vec<u8> = written.map(|write| write.value.unwrap()[1]).collect();
    assert!(versions.len() >= 89, "{}", versions.len());
    assert!(versions.iter().all(|version| *version == 1));
}

#[test]
fn calls_in_the_wrong_order_are_errors() {
    let (mut rig, mut table) = (Rig::new(2, 0), row_table(Shape::Value));
    let mut state = rig.state();
    let message = |result: Result<()>| result.unwrap_err().to_string();
    assert!(message(state.write_frozen(StateWrites::default())).contains("after their snapshot"));
    state.begin_snapshot(&mut [&mut table]).unwrap();
    assert!(message(state.begin_snapshot(&mut [&mut table])).contains("frozen twice"));
    assert!(message(state.write(StateWrites::default())).contains("earlier snapshot"));
    assert!(message(state.evict(&mut [&mut table], 0.0)).contains("only some tables"));
}

#[test]
fn the_rows_of_a_small_join_input_stay_in_memory() {
    let (mut rig, mut table) = (Rig::new(1, 100_000), join_table(true, 0));
    for number in 0..3000u32 {
        let slot = table.slot_of(&number.to_be_bytes());
        table.grow();
        for input in 0..if number < 2 { 2 } else { 1 } {
            table.insert(input, slot, &number.to_be_bytes(), 0, 0);
        }
    }
    rig.state().fit(&mut [&mut table], 0).unwrap();
    for _ in 0..2 {
        for (number, rows) in [(1u32, 1), (2, 0)] {
            let (slot, reads) = (table.slot_of(&number.to_be_bytes()), rig.disk.reads);
            table.prepare(&[slot]);
            table.load(|_| true, &[slot], &mut rig.state()).unwrap();
            assert_eq!(rig.disk.reads, reads + 1, "only the large input is read");
            let mut found = [0, 0];
            for (side, found) in table.sides.iter_mut().zip(&mut found) {
                side.of_key(slot, 0, |_, _| *found += 1);
            }
            assert_eq!(found, [1, rows]);
        }
        table = join_table(true, 0);
        table.restore(&context(), 2048, &mut rig.state()).unwrap();
    }
}

#[test]
fn a_join_reads_no_key_that_the_input_has_never_stored() {
    let (mut rig, mut table) = (Rig::new(1, 0), join_table(false, 0));
    for (number, loaded) in [(0u8, 0), (1, 0), (0, 1)] {
        let slots = [0, 1].map(|key| table.slot_of(&[number + key * 100]));
        table.prepare(&slots);
        table.load(|_| true, &slots, &mut rig.state()).unwrap();
        assert_eq!((rig.disk.reads, table.sides[0].len()), (2 * loaded, loaded));
        (0..2).for_each(|input| table.insert(input, slots[0], b"row", 0, 0));
        rig.state().fit(&mut [&mut table], 0).unwrap();
    }
}

#[test]
fn a_join_reads_nothing_for_a_new_primary_key() {
    let (mut rig, mut table) = (Rig::new(1, 0), join_table(true, 0));
    table.sides[0].set_primary_key(vec![true]);
    for (id, reads) in [(b"a", 0), (b"b", 0), (b"a", 1)] {
        let ids = std::sync::Arc::new(arrow::array::BinaryArray::from_iter_values([id]));
        let data = rows_of(&context().output_schema, vec![ids], 1).unwrap();
        let rows = table.sides[0].encoder.encode_batch(&data).unwrap();
        let slots = [table.slot_of(b"key")];
        table.prepare(&slots);
        assert_eq!(
            table.slots_to_read(0, (&slots, &rows)).unwrap().len(),
            reads
        );
        table.insert(0, slots[0], rows.get(0), 0, 0);
        rig.state().fit(&mut [&mut table], 0).unwrap();
    }
}

#[test]
fn a_join_row_whose_renewal_is_still_being_written_does_not_expire() {
    let (mut rig, mut table) = (Rig::new(1, 0), join_table(true, 1000));
    for now_ms in [1, 900] {
        rig.state().fit(&mut [&mut table], 0).unwrap();
        let slot = table.slot_of(b"key");
        table.prepare(&[slot]);
        table.load(|_| true, &[slot], &mut rig.state()).unwrap();
        table.insert(0, slot, b"row", 0, now_ms);
    }
    rig.state().begin_snapshot(&mut [&mut table]).unwrap();
    while rig.state().write_snapshot(&mut [&mut table], 100).unwrap() {}
    for (now_ms, left) in [(1500, 1), (1900, 0)] {
        rig.now_ms = now_ms;
        (0..128).for_each(|_| table.expire(&mut rig.state()).unwrap());
        assert_eq!(rig.disk.written.len(), left, "at {now_ms}");
    }
}
