//! What a sink holds after several versions have written to it.

use std::collections::BTreeMap;

use weir_dataflow::RowKind;

use super::super::value::{Row, Value};
use super::script::Version;

/// By column, without the NULLs: a column that was added later is NULL in the earlier rows.
pub type Written = BTreeMap<String, Value>;

/// How often each row occurs.
pub type Counts = BTreeMap<Written, i64>;

#[derive(Debug, Default)]
pub struct Destination {
    location: String,
    by_key: BTreeMap<Written, Written>,
    without_key: Counts,
    /// The first deletion without a key that matches no written row.
    pub unmatched: Option<Written>,
    /// A real sink would have failed, because a key or a NOT NULL column was NULL.
    pub has_forbidden_null: bool,
}

pub fn projected<'a>(row: &Written, columns: impl IntoIterator<Item = &'a String>) -> Written {
    let cells = columns
        .into_iter()
        .filter_map(|name| row.get_key_value(name));
    cells
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

/// Adds up the counts of equal rows.
pub fn summed(rows: impl IntoIterator<Item = (Written, i64)>) -> Counts {
    let mut counts = Counts::new();
    for (row, count) in rows {
        *counts.entry(row).or_default() += count;
    }
    counts.retain(|_, count| *count != 0);
    counts
}

pub fn difference(first: &Counts, second: &Counts) -> Counts {
    let negated = second.iter().map(|(row, count)| (row.clone(), -count));
    summed(first.clone().into_iter().chain(negated))
}

impl Destination {
    pub fn write(&mut self, version: &Version, changes: Vec<(RowKind, Row)>) {
        let (names, key) = (version.written_columns(), &version.script.sink.key);
        if self.location != version.script.sink.location {
            self.location.clone_from(&version.script.sink.location);
            self.by_key.clear();
            self.without_key.clear();
        }
        for (kind, row) in changes {
            let cells = names.iter().cloned().zip(row);
            let row = Written::from_iter(cells.filter(|(_, value)| *value != Value::Null));
            let mut required = version
                .script
                .sink
                .columns
                .iter()
                .filter(|(name, field)| !field.nullable || key.contains(name));
            self.has_forbidden_null |= required.any(|(name, _)| !row.contains_key(name));
            if key.is_empty() {
                let count = self.without_key.entry(row.clone()).or_default();
                *count += if kind.is_retraction() { -1 } else { 1 };
                if *count < 0 {
                    self.unmatched.get_or_insert(row);
                }
            } else if kind.is_retraction() {
                self.by_key.remove(&projected(&row, key));
            } else {
                self.by_key.insert(projected(&row, key), row);
            }
        }
    }

    pub fn contents(&self) -> Counts {
        let keyed = self.by_key.values().map(|row| (row.clone(), 1));
        summed(keyed.chain(self.without_key.clone()))
    }
}
