//! Schemas, and rows as text.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema, SchemaRef, TimeUnit};
use weir_dataflow::Batch;
use weir_dataflow::testing::{batch, schema};

pub const TIME: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);

/// A schema of BIGINT columns.
pub fn integers(count: usize) -> SchemaRef {
    schema(&vec![("n", DataType::Int64); count])
}

/// The columns of all these schemas.
pub fn side_by_side(schemas: &[SchemaRef]) -> SchemaRef {
    let fields = schemas.iter().flat_map(|schema| schema.fields().to_vec());
    Arc::new(Schema::new(Vec::from_iter(fields)))
}

/// As [`batch`], but a semicolon ends a row, too.
pub fn parse(schema: &SchemaRef, text: &str) -> Batch {
    batch(schema, &text.replace(';', "\n")).unwrap()
}

/// One line for each item.
pub fn lines<T>(items: impl IntoIterator<Item = T>, line: impl FnMut(T) -> String) -> String {
    Vec::from_iter(items.into_iter().map(line)).join("\n")
}

/// A value that may be NULL.
pub fn cell(value: Option<impl ToString>) -> String {
    value.map_or("null".to_owned(), |value| value.to_string())
}

/// Milliseconds within the first minute.
pub fn at(millis: i64) -> String {
    format!("1970-01-01T00:00:{:02}.{:03}", millis / 1000, millis % 1000)
}

/// A key, a time and a value.
pub fn timed_input() -> SchemaRef {
    schema(&[("k", DataType::Int64), ("t", TIME), ("v", DataType::Int64)])
}

/// Rows of [`timed_input`], with times in milliseconds.
pub fn timed_rows(rows: &[(i64, i64, i64)]) -> Batch {
    let text = lines(rows, |(k, t, v)| format!("{k} {} {v}", at(*t)));
    parse(&timed_input(), &text)
}

/// The last word of each line becomes the start and the end of a window: 0 is [0 s, 1 s).
pub fn window_rows(schema: &SchemaRef, text: &str) -> Batch {
    let line = |line: &str| {
        let (rest, window) = line.rsplit_once(' ').unwrap();
        let start = window.parse::<i64>().unwrap() * 1000;
        format!("{rest} {} {}", at(start), at(start + 1000))
    };
    parse(schema, &lines(text.lines(), line))
}

/// Leaves out `+I`, and shows times below ten seconds as seconds.
pub fn short(rows: Vec<String>) -> Vec<String> {
    let short = |row: &String| row.replace("1970-01-01T00:00:0", "").replace("+I ", "");
    rows.iter().map(short).collect()
}

pub fn sorted(mut rows: Vec<String>) -> Vec<String> {
    rows.sort();
    rows
}

/// The sorted rows that a changelog leaves. Fails if it retracts a row that is not there.
pub fn fold(changes: &[String]) -> Vec<String> {
    let mut left: Vec<String> = Vec::new();
    for change in changes {
        let (kind, row) = change.split_once(' ').unwrap();
        if kind.starts_with('+') {
            left.push(row.to_owned());
        } else {
            let at = left.iter().position(|known| known == row);
            left.remove(at.unwrap_or_else(|| panic!("{change} was never there")));
        }
    }
    sorted(left)
}
