//! The oracle is the same aggregation without the check: a row must fail if and only if it would give some result a duplicate key.

use std::sync::Arc;

use arrow::array::{Int64Array, StringArray, StructArray, TimestampMillisecondArray};
use arrow::datatypes::{DataType, Field, Fields, SchemaRef};
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::testing::{Harness, schema};
use weir_proto::v1::WindowKind::{Cumulate, Hop, Session, Tumble};
use weir_proto::v1::operator::Kind;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::*;
use crate::testing::{Fixture, TIME, calls, group_spec, sorted, window, window_spec};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

#[derive(Clone, Copy)]
struct Row {
    id: i64,
    group: i64,
    time_ms: i64,
    key: Option<&'static str>,
}

fn pair() -> Fields {
    ["k", "v"]
        .map(|name| Field::new(name, DataType::Utf8, true))
        .to_vec()
        .into()
}

fn input() -> SchemaRef {
    let pair = DataType::Struct(pair());
    schema(&[
        ("g", DataType::Int64),
        ("ts", TIME),
        ("pair", pair),
        ("id", DataType::Int64),
    ])
}

fn batch(rows: &[Row]) -> Batch {
    let numbers = |of: fn(&Row) -> i64| Arc::new(Int64Array::from_iter_values(rows.iter().map(of)));
    let keys = StringArray::from_iter(rows.iter().map(|row| row.key));
    let values = StringArray::from(vec!["1"; rows.len()]);
    let times = TimestampMillisecondArray::from_iter_values(rows.iter().map(|row| row.time_ms));
    let pairs = StructArray::new(pair(), vec![Arc::new(keys), Arc::new(values)], None);
    let columns: Vec<ArrayRef> = vec![
        numbers(|row| row.group),
        Arc::new(times),
        Arc::new(pairs),
        numbers(|row| row.id),
    ];
    Batch::inserts(RecordBatch::try_new(input(), columns).unwrap())
}

fn fixtures() -> Vec<Fixture> {
    let mut aggregates = calls(&["ARRAY_AGG 2", "SUM 3"]);
    aggregates[0].set_unique_keys(Scope::OfAllRows);
    let pairs = DataType::new_list(DataType::Struct(pair()), true);
    let output = [
        ("g", DataType::Int64),
        ("pairs", pairs),
        ("sum", DataType::Int64),
        ("start", TIME),
        ("end", TIME),
    ];
    let delayed = v1::WindowFiring {
        early_delay_ms: Some(1000),
        ..Default::default()
    };
    let windows = [
        (window(Tumble, 20, 0), None),
        (window(Hop, 25, 10), None),
        (window(Cumulate, 30, 10), None),
        (window(Session, 6, 0), None),
        (window(Hop, 20, 10), Some(delayed)),
    ];
    let mut all = Vec::from(windows.map(|(window, firing)| {
        let spec = v1::WindowAggregate {
            aggregates: aggregates.clone(),
            firing,
            ..window_spec(window, &[])
        };
        Fixture::new(Kind::WindowAggregate(spec), &[input()], schema(&output))
    }));
    let groups = v1::GroupAggregate {
        aggregates,
        ..group_spec(&[], false)
    };
    all.push(Fixture::new(
        Kind::GroupAggregate(groups),
        &[input()],
        schema(&output[..3]),
    ));
    all
}

/// Returns the output and the records of the letters. Restores after every third batch.
fn run(
    fixture: &Fixture,
    batches: &[Vec<Row>],
    letters: v1::DeadLetters,
) -> (Vec<String>, Vec<String>) {
    let problems = RowProblems::default().with_dead_letters(letters);
    let context = || {
        let mut context = fixture.context(0, 1);
        context.info.row_problems = problems.clone();
        context
    };
    let mut harness = Harness::open_with(fixture.operator(), context()).unwrap();
    let mut output = Vec::new();
    for (number, rows) in batches.iter().enumerate() {
        if !rows.is_empty() {
            harness.push(0, batch(rows)).unwrap();
        }
        if number % 3 == 2 {
            let snapshot = harness.snapshot().unwrap();
            output.extend(harness.rows().unwrap());
            harness = Harness::restore(fixture.operator(), context(), &snapshot).unwrap();
        }
    }
    harness.end().unwrap();
    output.extend(harness.rows().unwrap());
    let letters = problems.take_dead_letters().into_iter();
    (
        sorted(output),
        letters.map(|letter| letter.record.unwrap()).collect(),
    )
}

#[test]
fn a_row_with_a_null_or_taken_key_leaves_no_trace() {
    for (seed, fixture) in
        (0..4).flat_map(|seed| fixtures().into_iter().map(move |fixture| (seed, fixture)))
    {
        let random =
            |id: i64, bound: u64| xxh3_64_with_seed(&id.to_le_bytes(), seed + bound) % bound;
        // The rows of a batch have the same time, because windows take them by slice.
        let row = |id: i64| Row {
            id,
            group: random(id, 2) as i64,
            time_ms: random(id / 3, 60) as i64,
            key: KEYS.get(random(id, 17) as usize / 4).copied(),
        };
        let batches = Vec::from_iter(
            (0..12).map(|batch| Vec::from_iter((3 * batch..3 * batch + 3).map(row))),
        );
        let unchecked =
            |batches: &[Vec<Row>]| run(&fixture, batches, v1::DeadLetters::Unspecified).0;
        let has_duplicate = |result: &String| {
            KEYS.iter()
                .any(|key| result.matches(&format!("k: {key}")).count() > 1)
        };
        let (mut accepted, mut failed) = (vec![Vec::new(); batches.len()], Vec::new());
        for (number, rows) in batches.iter().enumerate() {
            for row in rows {
                accepted[number].push(*row);
                if row.key.is_none() || unchecked(&accepted).iter().any(has_duplicate) {
                    accepted[number].pop();
                    failed.push(row.id);
                }
            }
        }
        assert!(failed.len() > 4 && failed.len() < 32, "{failed:?}");
        for memory_bytes in [1, usize::MAX] {
            let fixture = fixture.with_memory(memory_bytes);
            let (output, letters) = run(&fixture, &batches, v1::DeadLetters::DroppedAndFailed);
            let id = |letter: &String| {
                letter
                    .rsplit(':')
                    .next()?
                    .trim_end_matches('}')
                    .parse()
                    .ok()
            };
            let case = format!("seed {seed}, {memory_bytes} bytes, {:?}", fixture.kind);
            assert_eq!(
                letters.iter().filter_map(id).collect::<Vec<i64>>(),
                failed,
                "{case}"
            );
            let expected = run(&fixture, &accepted, v1::DeadLetters::Unspecified).0;
            assert_eq!(output, expected, "{case}");
        }
    }
}
