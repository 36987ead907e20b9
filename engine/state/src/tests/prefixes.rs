//! Scans of key prefixes over many files, where Bloom filters and reader threads take part.

use weir_common::key_group::{KeyGroup, KeyGroupRange, hash_key};
use weir_dataflow::testing::MemoryState;
use weir_dataflow::{KeyedState, StateTable, StateWrites};

use super::conformance::multi_scan;
use super::{GROUPS, World, all_groups, content};

const TABLE: StateTable = StateTable(1);
const KEYS: u64 = 300;
const ROUNDS: u64 = 6;

/// Keys with a length of one and of two bytes in front, and in group 3 without a valid length.
fn prefix(key: u64) -> (KeyGroup, Vec<u8>) {
    let group = (key % 4) as KeyGroup;
    let head = match (group, key % 3) {
        (3, _) => vec![0xff, 0xff],
        (_, 0) => [&[0x88, 1][..], &[7; 128]].concat(),
        _ => vec![8],
    };
    (group, [&head[..], &key.to_le_bytes()].concat())
}

/// A key is in some of the rounds. A few keys exceed what a reader thread buffers, and together they exceed the block cache.
fn round(round: u64) -> StateWrites {
    let random = |parts: [u64; 3]| hash_key(&parts.map(u64::to_le_bytes).concat());
    let mut writes = StateWrites::default();
    for key in (0..KEYS).filter(|key| random([*key, round, 0]).is_multiple_of(3)) {
        let (group, prefix) = prefix(key);
        for row in 0..if key.is_multiple_of(25) { 1200 } else { 3 } {
            let entry = [&prefix[..], &(row + 2 * round).to_be_bytes()].concat();
            let mut word = random([key, round, row]);
            if word.is_multiple_of(7) {
                writes.delete(TABLE, group, entry);
                continue;
            }
            writes.put_with(TABLE, group, entry, |out| {
                for _ in 0..60 {
                    word = word.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
                    out.extend(word.to_le_bytes());
                }
            });
        }
    }
    writes
}

#[test]
fn scans_find_every_entry_whichever_files_have_its_prefix() {
    let world = World::new();
    let (mut rocks, mut memory) = (world.open("a"), MemoryState::new(all_groups()));
    let prefixes: Vec<_> = (0..KEYS + 20).map(prefix).collect();
    let prefixes: Vec<_> = prefixes
        .iter()
        .map(|(group, key)| (*group, &key[..]))
        .collect();
    let mut snapshots = Vec::new();
    for number in 1..=ROUNDS {
        rocks.write(round(number)).unwrap();
        memory.write(round(number)).unwrap();
        assert!(
            multi_scan(&mut rocks, TABLE, &prefixes) == multi_scan(&mut memory, TABLE, &prefixes)
        );
        snapshots = vec![world.checkpoint(&mut rocks, number)];
    }
    assert!(world.memory.readers(rocks.size_bytes()).is_some());
    let expected = content(&mut memory);
    assert!(content(&mut rocks) == expected);
    let halves = [(0, 1), (2, GROUPS as KeyGroup - 1)].map(|(first, last)| {
        let half = world.restore("b", KeyGroupRange { first, last }, &snapshots);
        world.checkpoint(&mut half.unwrap(), ROUNDS + 1 + u64::from(first))
    });
    let mut merged = world.restore("c", all_groups(), &halves).unwrap();
    assert!(content(&mut merged) == expected);
    assert!(multi_scan(&mut merged, TABLE, &prefixes) == multi_scan(&mut memory, TABLE, &prefixes));
}
