//! Values that lie apart from their keys, and more of them than the cache holds.

use std::os::unix::fs::MetadataExt;

use weir_common::ids::CheckpointId;
use weir_common::key_group::{KeyGroup, KeyGroupRange, hash_key};
use weir_dataflow::{KeyedState, SnapshotTarget, StateTable, StateWrites};

use super::{GROUPS, World, begin};
use crate::RocksState;

const TABLE: StateTable = StateTable(0);
/// Together they are half as large again as the cache.
const ENTRIES: u64 = 1500;
const VALUE_BYTES: usize = 8 << 10;

fn group(entry: u64) -> KeyGroup {
    (entry % u64::from(GROUPS)) as KeyGroup
}

/// Does not compress.
fn value(entry: u64, version: u64) -> Vec<u8> {
    let word = |n: u64| hash_key(&[entry, version, n].map(u64::to_le_bytes).concat());
    let words = 0..VALUE_BYTES as u64 / 8;
    words.flat_map(|n| word(n).to_le_bytes()).collect()
}

fn write(state: &mut dyn KeyedState, entries: impl Iterator<Item = u64>, version: u64) {
    let mut writes = StateWrites::default();
    for entry in entries.filter(|entry| state.key_groups().contains(group(*entry))) {
        let key = entry.to_be_bytes().to_vec();
        writes.put(TABLE, group(entry), key, value(entry, version));
    }
    state.write(writes).unwrap();
}

/// All entries of the state's key groups are looked up at once, with as many that are not there.
fn check(state: &mut dyn KeyedState, version: impl Fn(u64) -> u64) {
    let entries = (0..2 * ENTRIES).map(|n| n * 7 % (2 * ENTRIES));
    let range = state.key_groups();
    let entries: Vec<u64> = entries.filter(|e| range.contains(group(*e))).collect();
    let keys: Vec<[u8; 8]> = entries.iter().map(|entry| entry.to_be_bytes()).collect();
    let wanted = entries.iter().zip(&keys);
    let wanted: Vec<(KeyGroup, &[u8])> = wanted
        .map(|(entry, key)| (group(*entry), &key[..]))
        .collect();
    let found = state.multi_get(TABLE, &wanted).unwrap();
    assert_eq!(found.len(), entries.len());
    let mut scanned = vec![None; wanted.len()];
    let scan = state.multi_scan(TABLE, &wanted, &mut |index, rest, value| {
        assert!(rest.is_empty());
        scanned[index] = Some(bytes::Bytes::copy_from_slice(value));
        Ok(())
    });
    scan.unwrap();
    assert!(scanned == found);
    for (entry, found) in entries.into_iter().zip(found) {
        let expected = (entry < ENTRIES).then(|| value(entry, version(entry)));
        assert!(found.as_deref() == expected.as_deref(), "entry {entry}");
    }
}

#[test]
fn large_values_are_found_and_restored_at_any_parallelism() {
    let world = World::new();
    let mut state = world.open("a");
    write(&mut state, 0..ENTRIES, 1);
    let first = world.checkpoint(&mut state, 1);
    assert!(first.files.iter().any(|f| f.local_name.ends_with(".blob")));
    state.confirm(CheckpointId(1));
    check(&mut state, |_| 1);
    let changed = |entry: u64| entry.is_multiple_of(50);
    write(&mut state, (0..ENTRIES).filter(|entry| changed(*entry)), 2);
    let second = world.checkpoint(&mut state, 2);
    drop(state);

    let version = |entry| 1 + u64::from(changed(entry));
    for parallelism in [1, 3] {
        for index in 0..parallelism {
            let range = KeyGroupRange::of_subtask(index, GROUPS, parallelism);
            let name = format!("{parallelism}-{index}");
            let restored = world.restore(&name, range, std::slice::from_ref(&second));
            check(&mut restored.unwrap(), version);
        }
    }
}

#[test]
fn a_checkpoint_on_the_same_disk_is_no_copy_and_a_savepoint_is_one() {
    let world = World::new();
    let mut state = world.open("a");
    write(&mut state, 0..100, 1);
    let checkpoint = world.checkpoint(&mut state, 1);
    let links = |files: &[weir_proto::v1::FileRef]| -> Vec<u64> {
        let tables = files
            .iter()
            .filter(|f| !f.local_name.starts_with("MANIFEST"));
        tables
            .map(|file| world.stored(file).metadata().unwrap().nlink())
            .collect()
    };
    assert_eq!(links(&checkpoint.files), [2, 2]);
    let folder = world.store.url().into();
    let target = SnapshotTarget::Savepoint(folder);
    let savepoint = begin(&mut state, 2, &target)
        .run(&world.uploader())
        .unwrap();
    assert_eq!(links(&savepoint.files), [1, 1]);
    drop::<RocksState>(state);
    assert_eq!(links(&checkpoint.files), [1, 1], "it outlives the state");
}
