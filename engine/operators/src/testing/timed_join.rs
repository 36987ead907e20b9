//! Drives joins of two inputs that have a key, a value and a time.

use arrow::datatypes::{DataType, SchemaRef};
use weir_dataflow::Batch;
use weir_dataflow::testing::schema;
use weir_proto::v1::operator::Kind;

use super::{Fixture, TIME, lines, parse, side_by_side, sorted};

const FIRST_MINUTE: &str = "1970-01-01T00:00:";

fn side() -> SchemaRef {
    schema(&[("k", DataType::Int64), ("v", DataType::Utf8), ("ts", TIME)])
}

pub fn fixture(kind: Kind, memory_bytes: usize) -> Fixture {
    let inputs = [side(), side()];
    Fixture::new(kind, &inputs, side_by_side(&inputs)).with_memory(memory_bytes)
}

/// "[kind] key value second; ..."
pub fn rows(text: &str) -> Batch {
    let line = |row: &str| {
        let (row, second) = row.rsplit_once(' ').unwrap();
        format!("{row} {FIRST_MINUTE}{second:0>2}")
    };
    parse(&side(), &lines(text.split([';', '\n']), line))
}

/// One row of each key below `keys`.
pub fn many(keys: u32, value: &str, second: u32) -> Batch {
    rows(&lines(0..keys, |k| format!("{k} {value} {second}")))
}

/// What each step emits: "L:" or "R:" and rows, or "W:" and the second that the watermark comes to.
pub fn script(fixture: &Fixture, steps: &[&str]) -> Vec<Vec<String>> {
    let mut harness = fixture.open();
    let step = |step: &&str| {
        let (what, text) = step.split_at(2);
        match what {
            "W:" => drop(harness.watermark(text.parse::<i64>().unwrap() * 1000)),
            what => harness.push(usize::from(what == "R:"), rows(text)).unwrap(),
        }
        let rows = harness.rows().unwrap().into_iter();
        rows.map(|row| row.replace(FIRST_MINUTE, "")).collect()
    };
    steps.iter().map(step).collect()
}

/// Runs the operator with the watermark as far as the rows to come allow, and a restore after every
/// `restores` rows. A step is an input, a row without its time, and its second.
pub fn with_restores(
    fixture: &Fixture,
    restores: usize,
    steps: &[(usize, String, i64)],
) -> Vec<String> {
    let mut harness = fixture.open();
    let mut result = Vec::new();
    for (at, (input, row, second)) in steps.iter().enumerate() {
        let row = rows(&format!("{row} {second}"));
        harness.push(*input, row).unwrap();
        let next = steps[at + 1..].iter().map(|step| step.2).min();
        harness.watermark(next.unwrap_or(100) * 1000 - 1).unwrap();
        result.extend(harness.rows().unwrap());
        if (at + 1).is_multiple_of(restores) {
            harness = fixture.restore(&harness.snapshot().unwrap());
        }
    }
    harness.end().unwrap();
    result.extend(harness.rows().unwrap());
    let short = |row: String| row.replace(FIRST_MINUTE, "");
    sorted(super::short(result).into_iter().map(short).collect())
}
