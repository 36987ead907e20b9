//! Rows live for as long as they must, also over a restore and with a slow disk.

use bytes::Bytes;
use weir_common::key_group::KeyGroup;
use weir_dataflow::state::Visit;
use weir_dataflow::{StateTable, StateWrites};

use super::*;

/// The search for expired rows has been through all key groups of both inputs.
const TICKS_OF_A_SEARCH: usize = 256;

fn context() -> OpenContext {
    open_context(vec![side(), side()], output(JoinKind::Inner), 0, 1)
}

#[test]
fn rows_of_a_job_without_a_time_to_live_get_a_whole_one() {
    const START_MS: i64 = 1_000_000;
    for memory_bytes in [MEMORY, 0] {
        let mut spec = spec(JoinKind::Inner, false);
        let mut harness = open(spec.clone(), MEMORY);
        let many: Vec<String> = (0..2000).map(|key| format!("{key} a")).collect();
        harness.push(0, rows(&many.join("\n"))).unwrap();
        let snapshot = harness.snapshot().unwrap();

        spec.left_ttl_ms = 1000;
        let context = OpenContext {
            memory_bytes,
            ..context()
        };
        context.clock.set(START_MS);
        let operator = Box::new(JoinOperator::new(spec).unwrap());
        let mut harness = Harness::restore(operator, context, &snapshot).unwrap();
        let mut partners_at = |now_ms| {
            (0..TICKS_OF_A_SEARCH).for_each(|_| harness.tick(now_ms).unwrap());
            harness.push(1, rows("1 x")).unwrap();
            harness.rows().unwrap().len()
        };
        assert_eq!(partners_at(START_MS + 999), 1);
        assert_eq!(partners_at(START_MS + 1000), 0);
    }
}

/// Reads see what was written behind as late as they may.
struct SlowDisk {
    written: MemoryState,
    behind: Vec<StateWrites>,
}

impl KeyedState for SlowDisk {
    fn write_behind(&mut self, writes: StateWrites) -> Result<()> {
        self.behind.push(writes);
        Ok(())
    }

    fn write(&mut self, writes: StateWrites) -> Result<()> {
        let mut all = self.behind.drain(..).chain([writes]);
        all.try_for_each(|writes| self.written.write(writes))
    }

    fn key_groups(&self) -> KeyGroupRange {
        self.written.key_groups()
    }

    fn multi_get(
        &mut self,
        table: StateTable,
        keys: &[(KeyGroup, &[u8])],
    ) -> Result<Vec<Option<Bytes>>> {
        self.written.multi_get(table, keys)
    }

    fn scan(&mut self, table: StateTable, visit: &mut Visit<'_>) -> Result<()> {
        self.written.scan(table, visit)
    }

    fn scan_group(
        &mut self,
        table: StateTable,
        group: KeyGroup,
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        self.written.scan_group(table, group, from, visit)
    }

    fn is_empty(&self) -> bool {
        self.written.is_empty() && self.behind.is_empty()
    }
}

#[test]
fn a_row_whose_new_life_is_on_its_way_to_the_disk_is_not_deleted() {
    let mut spec = spec(JoinKind::Inner, true);
    spec.left_ttl_ms = 1000;
    let context = context();
    let state = &mut SlowDisk {
        written: MemoryState::new(context.info.key_groups()),
        behind: Vec::new(),
    };
    let store = &mut Store::open(&side_specs(&spec, 0), &context, state).unwrap();
    let insert = |store: &mut Store, state: &mut SlowDisk, now_ms| {
        let slot = store.slot_of(b"key");
        store.prepare(0, &[slot], state).unwrap();
        store.insert(0, slot, &[7; 10_000], 0, now_ms);
    };
    insert(store, state, 1);
    store.spill(state).unwrap();
    assert!(!store.complete[0]);
    insert(store, state, 900);
    store.freeze();
    while store.write_frozen(100, state).unwrap() {}
    for (now_ms, left) in [(1500, 1), (1900, 0)] {
        (0..TICKS_OF_A_SEARCH).for_each(|_| store.sweep(now_ms, state).unwrap());
        assert_eq!(state.written.len(), left, "at {now_ms}");
    }
}
