//! 'table.exec.state.ttl': under constant load neither state nor memory grows, and a key that comes back too late begins anew.

use arrow::datatypes::SchemaRef;
use weir_dataflow::Batch;
use weir_dataflow::testing::Harness;
use weir_proto::v1::{self, operator::Kind};

use crate::testing::timed_input as input;
use crate::testing::{
    Fixture, group_spec, integers, join_spec, lines, order_by, over_spec, parse, side_by_side,
    sorted,
};

const TTL_MS: u64 = 10_000;
/// New keys come in each second, two rows of each.
const KEYS: i64 = 60;

fn group(retracts: bool) -> Kind {
    Kind::GroupAggregate(v1::GroupAggregate {
        state_ttl_ms: TTL_MS,
        ..group_spec(&["COUNT DISTINCT 2", "MAX 2"], retracts)
    })
}

fn over(order: Option<v1::SortColumn>, preceding: Option<i64>) -> Kind {
    Kind::OverAggregate(v1::OverAggregate {
        order,
        emit_update_before: true,
        state_ttl_ms: TTL_MS,
        ..over_spec(true, preceding, &["COUNT 2"])
    })
}

fn deduplicate(time_column: Option<u32>, keep_last: bool) -> Kind {
    Kind::Deduplicate(v1::Deduplicate {
        key_columns: vec![0],
        time_column,
        keep_last,
        emit_update_before: true,
        state_ttl_ms: TTL_MS,
        holds_output: false,
    })
}

fn rank(retracts: bool) -> Kind {
    Kind::Rank(v1::Rank {
        partition_columns: vec![0],
        order: vec![order_by(2, false)],
        start: 1,
        end: 3,
        output_rank: true,
        input_retracts: retracts,
        emit_update_before: true,
        state_ttl_ms: TTL_MS,
        ..Default::default()
    })
}

fn join() -> Kind {
    Kind::Join(v1::Join {
        left_retracts: true,
        left_ttl_ms: TTL_MS,
        right_ttl_ms: TTL_MS,
        ..join_spec(v1::JoinKind::Full, false)
    })
}

/// Each operator with its name.
fn operators() -> Vec<(&'static str, Fixture)> {
    let normalize = Kind::ChangelogNormalize(v1::ChangelogNormalize {
        key_columns: vec![0],
        emit_update_before: true,
        state_ttl_ms: TTL_MS,
        ..Default::default()
    });
    let of = |kind, output: SchemaRef| Fixture::new(kind, &[input()], output);
    let numbered = |kind| of(kind, side_by_side(&[input(), integers(1)]));
    let both = [input(), input()];
    vec![
        ("aggregation", of(group(false), integers(3))),
        ("aggregation of updates", of(group(true), integers(3))),
        ("first row", of(deduplicate(None, false), input())),
        (
            "first row by time",
            of(deduplicate(Some(1), false), input()),
        ),
        ("last row by time", of(deduplicate(Some(1), true), input())),
        ("updates by key", of(normalize, input())),
        ("Top-N", numbered(rank(false))),
        ("Top-N of updates", numbered(rank(true))),
        ("OVER", numbered(over(None, None))),
        ("OVER rows", numbered(over(None, Some(3)))),
        (
            "sorted OVER",
            numbered(over(Some(order_by(2, false)), None)),
        ),
        ("join", Fixture::new(join(), &both, side_by_side(&both))),
    ]
}

/// Rows of keys at a second; the value is the same in all.
fn rows(keys: impl Iterator<Item = i64>, second: i64) -> Batch {
    let (minutes, seconds) = (second / 60, second % 60);
    let line = |key| format!("{key} 1970-01-01T00:{minutes:02}:{seconds:02} 1");
    parse(&input(), &lines(keys, line))
}

/// To all inputs; then the time comes to the end of the second.
fn second(harness: &mut Harness, fixture: &Fixture, batch: &Batch, second: i64) {
    for input in 0..fixture.inputs.len() {
        harness.push(input, batch.clone()).unwrap();
    }
    harness.watermark(second * 1000).unwrap();
    for tick in 1..=10 {
        harness.tick(second * 1000 + tick * 100).unwrap();
    }
}

#[test]
fn neither_state_nor_memory_grows_under_constant_load() {
    assert_no_growth(50);
}

#[test]
#[ignore = "long: make test-full"]
fn neither_state_nor_memory_grows_for_thirty_lifetimes() {
    assert_no_growth(300);
}

fn assert_no_growth(seconds: i64) {
    for (name, fixture) in operators() {
        for memory_bytes in [64 << 20, 20_000] {
            let mut harness = fixture.with_memory(memory_bytes).open();
            let (mut entries, mut memory) = (Vec::new(), Vec::new());
            for now in 0..seconds {
                let keys = now * KEYS..(now + 1) * KEYS;
                // The second row of a key comes a little later.
                let earlier = keys.clone().map(|key| key - 2 * KEYS);
                second(&mut harness, &fixture, &rows(keys.chain(earlier), now), now);
                harness.rows().unwrap();
                if now % 3 == 0 {
                    harness.snapshot().unwrap();
                }
                entries.push(harness.state_entries());
                memory.push(harness.memory_bytes());
            }
            assert_ne!(entries.iter().max(), Some(&0), "{name} keeps nothing");
            let middle = seconds as usize / 2;
            for (what, seen) in [("entries", entries), ("bytes in memory", memory)] {
                let most = |seen: &[usize]| seen.iter().copied().max().unwrap_or_default();
                let (before, behind) = (most(&seen[..middle]), most(&seen[middle..]));
                assert!(
                    behind <= before + before / 5,
                    "{name} with {memory_bytes} bytes: {before} {what}, then {behind}"
                );
            }
        }
    }
}

/// What some keys give when they come for the first time, and when they come again `gap` seconds later; times are left out.
fn twice(fixture: &Fixture, gap: i64, ticks: i64) -> [Vec<String>; 2] {
    let mut harness = fixture.open();
    [1, 1 + gap].map(|at| {
        for tick in (0..ticks).rev() {
            harness.tick(at * 1000 - tick).unwrap();
        }
        let batch = rows(0..20, at);
        for input in 0..fixture.inputs.len() {
            harness.push(input, batch.clone()).unwrap();
        }
        harness.watermark(at * 1000).unwrap();
        let words = |row: String| {
            let words = row.split(' ').filter(|word| !word.starts_with("1970"));
            words.collect::<Vec<_>>().join(" ")
        };
        sorted(harness.rows().unwrap().into_iter().map(words).collect())
    })
}

#[test]
fn a_key_that_comes_back_too_late_begins_anew() {
    for (name, fixture) in operators() {
        let [first, soon] = twice(&fixture, 5, 2);
        assert!(!first.is_empty(), "{name}");
        assert_ne!(first, soon, "{name} has forgotten");
        // Two ticks look through all key groups.
        let [first, late] = twice(&fixture, 12, 2);
        assert_eq!(first, late, "{name} has not forgotten");
        let by_row = ["Top-N", "Top-N of updates", "sorted OVER"];
        if !by_row.contains(&name) {
            // The search has not come to all of them: the rows that come find out.
            let [first, late] = twice(&fixture, 12, 1);
            assert_eq!(first, late, "{name} has not forgotten without a search");
        }
    }
}
