//! A stream in memory is resharded at random while subtasks read it, stop, and go on at another parallelism.

use std::collections::HashMap;

use proptest::prelude::*;

use super::*;

fn shard(number: usize, first: u128, last: u128) -> Shard {
    Shard {
        id: format!("shardId-{number:012}"),
        keys: HashRange { first, last },
    }
}

/// A shard with its records: hash keys and sequence numbers.
struct Stored {
    shard: Shard,
    records: Vec<(u128, u64)>,
    children: Vec<usize>,
}

struct Stream {
    shards: Vec<Stored>,
    next: u64,
}

const KEYS: [u128; 12] = [
    0,
    1,
    u128::MAX / 9,
    u128::MAX / 7,
    u128::MAX / 5,
    u128::MAX / 4,
    u128::MAX / 3,
    u128::MAX / 2,
    u128::MAX / 2 + 2,
    u128::MAX / 5 * 4,
    u128::MAX - 1,
    u128::MAX,
];

impl Stream {
    fn new(shards: u128) -> Self {
        let width = u128::MAX / shards;
        let shards = (0..shards).map(|number| Stored {
            shard: shard(
                number as usize,
                number * width,
                match number + 1 == shards {
                    true => u128::MAX,
                    false => (number + 1) * width - 1,
                },
            ),
            records: Vec::new(),
            children: Vec::new(),
        });
        Self {
            shards: shards.collect(),
            next: 1,
        }
    }

    fn open(&self) -> Vec<usize> {
        let mut open: Vec<usize> = (0..self.shards.len())
            .filter(|index| self.shards[*index].children.is_empty())
            .collect();
        open.sort_by_key(|index| self.shards[*index].shard.keys);
        open
    }

    /// One record of each key.
    fn write(&mut self) {
        for key in KEYS {
            let open = self.open();
            let holds = |index: &&usize| self.shards[**index].shard.keys.contains(key);
            let index = *open.iter().find(holds).unwrap();
            self.shards[index].records.push((key, self.next));
            self.next += 1;
        }
    }

    fn add(&mut self, keys: HashRange, parents: &[usize]) {
        let number = self.shards.len();
        for parent in parents {
            self.shards[*parent].children.push(number);
        }
        self.shards.push(Stored {
            shard: shard(number, keys.first, keys.last),
            records: Vec::new(),
            children: Vec::new(),
        });
    }

    fn reshard(&mut self, choice: usize, split: bool) {
        let open = self.open();
        let place = choice % open.len();
        let keys = self.shards[open[place]].shard.keys;
        if split && keys.last - keys.first > 2 {
            let middle = keys.first + (keys.last - keys.first) / 2;
            let (first, last) = (keys.first, keys.last);
            self.add(
                HashRange {
                    first,
                    last: middle,
                },
                &[open[place]],
            );
            let first = middle + 1;
            self.add(HashRange { first, last }, &[open[place]]);
        } else if let Some(other) = open.get(place + 1) {
            let last = self.shards[*other].shard.keys.last;
            let first = keys.first;
            self.add(HashRange { first, last }, &[open[place], *other]);
        }
    }

    fn listed(&self) -> Vec<Shard> {
        let shards = self.shards.iter();
        shards.map(|stored| stored.shard.clone()).collect()
    }
}

/// Reads a few records of each shard that this subtask may read now. `seen`: by key.
fn read(stream: &Stream, frontier: &mut Frontier, few: usize, seen: &mut HashMap<u128, Vec<u64>>) {
    let ids: HashSet<String> = frontier.slices.iter().map(|s| s.shard.id.clone()).collect();
    for id in ids {
        let stored = stream.shards.iter().find(|s| s.shard.id == id).unwrap();
        if !frontier.is_complete(&stored.shard) {
            continue;
        }
        let slices: Vec<Slice> = frontier.of_shard(&id).cloned().collect();
        let from = slices.iter().map(|slice| &slice.position).min().unwrap();
        let after =
            |sequence: u64, position: &Position| Position::After(sequence.to_string()) > *position;
        let rest: Vec<(u128, u64)> = stored.records.to_vec();
        let rest = rest
            .into_iter()
            .filter(|(_, sequence)| after(*sequence, from));
        let rest: Vec<(u128, u64)> = rest.collect();
        for (key, sequence) in rest.iter().take(few) {
            let slice = slices.iter().find(|slice| slice.keys.contains(*key));
            if slice.is_some_and(|slice| after(*sequence, &slice.position)) {
                seen.entry(*key).or_default().push(*sequence);
            }
            frontier.advance(&id, &Position::After(sequence.to_string()), None);
        }
        if rest.len() <= few && !stored.children.is_empty() {
            let children = stored.children.iter();
            let children: Vec<Shard> = children.map(|c| stream.shards[*c].shard.clone()).collect();
            assert!(frontier.pass_on(&id, &children));
        }
    }
}

#[derive(Debug, Clone)]
enum Step {
    Write,
    Split(usize),
    Merge(usize),
    Read { subtask: usize, few: usize },
    Restart { parallelism: u32 },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => Just(Step::Write),
        1 => any::<usize>().prop_map(Step::Split),
        2 => any::<usize>().prop_map(Step::Merge),
        5 => (any::<usize>(), 1usize..20).prop_map(|(subtask, few)| Step::Read { subtask, few }),
        1 => (1u32..6).prop_map(|parallelism| Step::Restart { parallelism }),
    ]
}

proptest! {
    #[test]
    fn every_record_is_read_once_and_in_order_for_its_key(
        shards in 1u128..6,
        parallelism in 1u32..6,
        steps in proptest::collection::vec(step(), 1..80),
    ) {
        let mut stream = Stream::new(shards);
        let agreed = stream.listed();
        let mut subtasks: Vec<Frontier> = (0..parallelism).map(|subtask| {
            let keys = first_keys(&agreed, subtask, parallelism, 1);
            let (slices, left) = place(&keys, &agreed, &Position::Beginning);
            assert!(left.is_empty());
            Frontier { slices }
        }).collect();
        let mut seen = HashMap::new();
        for step in steps {
            match step {
                Step::Write => stream.write(),
                Step::Split(choice) => stream.reshard(choice, true),
                Step::Merge(choice) => stream.reshard(choice, false),
                Step::Read { subtask, few } => {
                    let count = subtasks.len();
                    read(&stream, &mut subtasks[subtask % count], few, &mut seen);
                }
                Step::Restart { parallelism } => {
                    let all: Vec<Slice> = subtasks.into_iter().flat_map(|f| f.slices).collect();
                    subtasks = (0..parallelism).map(|subtask| {
                        let (slices, unread) = restored(&all, subtask, parallelism, 1);
                        assert!(unread.is_empty());
                        Frontier { slices }
                    }).collect();
                }
            }
        }
        // Each round ends at least one generation of shards.
        for _ in 0..stream.shards.len() + 1 {
            for subtask in &mut subtasks {
                read(&stream, subtask, usize::MAX - 1, &mut seen);
            }
        }
        let mut written: HashMap<u128, Vec<u64>> = HashMap::new();
        for (key, sequence) in stream.shards.iter().flat_map(|stored| &stored.records) {
            written.entry(*key).or_default().push(*sequence);
        }
        for sequences in written.values_mut() {
            sequences.sort_unstable();
        }
        prop_assert_eq!(seen, written);
    }
}

#[test]
fn shards_are_dealt_out_evenly_and_to_neighbours() {
    let stream = Stream::new(10);
    let shares: Vec<usize> = (0..4)
        .map(|subtask| first_keys(&stream.listed(), subtask, 4, 2).len())
        .collect();
    assert_eq!(shares.iter().sum::<usize>(), 10);
    assert!(
        shares.iter().all(|share| (2..=3).contains(share)),
        "{shares:?}"
    );
}

#[test]
fn a_shard_that_two_subtasks_read_falls_to_one_at_the_next_start() {
    let merged = shard(7, 0, 99);
    let slice = |first, last, position| Slice {
        shard: merged.clone(),
        keys: HashRange { first, last },
        position,
        progress: None,
    };
    let all = [
        slice(0, 49, Position::After("120".into())),
        slice(50, 99, Position::Beginning),
    ];
    let (slices, unread): (Vec<_>, Vec<_>) =
        (0..2).map(|subtask| restored(&all, subtask, 2, 0)).unzip();
    let counts: Vec<usize> = slices.iter().map(Vec::len).collect();
    assert_eq!(counts, [2, 0]);
    // The rest of the keys, which no subtask had found yet.
    let rest = HashRange {
        first: 100,
        last: u128::MAX,
    };
    assert_eq!(unread, [vec![], vec![rest]]);
}

#[test]
fn a_time_that_lies_behind_a_shard_is_looked_for_in_its_children() {
    let parent = shard(0, 0, u128::MAX);
    let (slices, _) = place(&[WHOLE], &[parent], &Position::Time(5));
    let mut frontier = Frontier { slices };
    let child = shard(1, 0, u128::MAX);
    assert!(!frontier.pass_on("shardId-000000000000", &[shard(1, 0, 5)]));
    assert!(frontier.pass_on("shardId-000000000000", &[child]));
    assert_eq!(frontier.slices[0].position, Position::Time(5));
    assert_eq!(frontier.slices[0].shard.id, "shardId-000000000001");
}
