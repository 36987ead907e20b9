//! A savepoint of a Python aggregate function. A group stores its pickled accumulator, and a window
//! the arguments of its rows.

use std::path::Path;

use serde_json::{Value, json};
use weir_tests::rows::fold_debezium;

use crate::compatibility::release::{checkout, fixtures, write};
use crate::compatibility::site::{OUTPUT, Site};
use crate::compatibility::{numbers, python};

/// The fixture has a copy, because the savepoint holds its fingerprint.
const MODULE_FILE: &str = "aggregates.py";

/// The accumulator has each class of PyFlink that can be stored, and one of the user's.
const MODULE: &str = r#"from pyflink.common import Row
from pyflink.table import AggregateFunction, ListView, MapView
from pyflink.table.udf import udaf


class Total:
    def __init__(self):
        self.value = 0


class Summary(AggregateFunction):
    def create_accumulator(self):
        return Row(total=Total(), numbers=ListView(), parities=MapView())

    def accumulate(self, accumulator, n):
        accumulator["total"].value += n
        accumulator["numbers"].add(n)
        accumulator["parities"][n % 2] = (accumulator["parities"].get(n % 2) or 0) + 1

    def get_value(self, accumulator):
        total, numbers, parities = accumulator["total"], accumulator["numbers"], accumulator["parities"]
        return f"{total.value} {sorted(numbers)} {parities.get(1) or 0}"


summary = udaf(Summary(), result_type="STRING", accumulator_type="BYTES")
"#;

fn statements() -> String {
    format!(
        "SET 'python.files' = '{MODULE_FILE}';
         SET 'table.local-time-zone' = 'UTC';
         CREATE TEMPORARY FUNCTION summarize AS 'aggregates.summary' LANGUAGE PYTHON;
         CREATE TABLE summaries (kind STRING, id BIGINT, summary STRING)
         WITH ('connector' = 'filesystem', 'path' = '{OUTPUT}', 'format' = 'debezium-json');
         INSERT INTO summaries
         SELECT 'group', MOD(n, 3), summarize(n) FROM numbers GROUP BY MOD(n, 3)
         UNION ALL
         SELECT 'window', MIN(n) / 10, summarize(n)
         FROM TABLE(TUMBLE(TABLE numbers, DESCRIPTOR(ts), INTERVAL '1' DAY))
         GROUP BY window_start, window_end;"
    )
}

fn row(kind: &str, id: u64, id_of: fn(u64) -> u64) -> Value {
    let members: Vec<u64> = (0..numbers::COUNT).filter(|n| id_of(*n) == id).collect();
    let total: u64 = members.iter().sum();
    let odd = members.iter().filter(|n| *n % 2 == 1).count();
    json!({"kind": kind, "id": id, "summary": format!("{total} {members:?} {odd}")})
}

/// `source` has the Python package that belongs to the binary.
pub fn record(fixture: &Path, source: &Path) {
    let mut site = Site::new();
    site.environment = python::environment_of(source);
    site.start("127.0.0.1", "");
    write(&site.path(MODULE_FILE), MODULE);
    numbers::record(&site, &statements(), fixture);
    write(&fixture.join(MODULE_FILE), MODULE);
    site.save(&["output"], fixture);
}

pub fn resume(fixture: &Path, source: &Path) {
    let mut site = Site::new();
    site.environment = python::environment_of(source);
    site.load(fixture);
    numbers::resume(&site, &statements());
    let groups = (0..3).map(|id| row("group", id, |n| n % 3));
    let windows = (0..3).map(|id| row("window", id, |n| n / 10));
    let expected: Vec<Value> = groups.chain(windows).collect();
    assert_eq!(fold_debezium(&site.output()).unwrap(), expected);
}

#[test]
fn groups_and_windows_resume() {
    for fixture in fixtures("python_aggregate") {
        resume(&fixture, &checkout());
    }
}
