//! A changelog folded into the rows that remain, in order of arrival.

use std::collections::{BTreeMap, HashMap};

use weir_dataflow::RowKind;

/// One text per column; `None` is NULL.
pub type Row = Vec<Option<String>>;

pub struct ResultTable {
    /// By arrival number.
    rows: BTreeMap<u64, Row>,
    arrivals: u64,
    retention: Retention,
}

enum Retention {
    /// All rows, with the arrival numbers of equal rows to find the target of a retraction.
    Updating(HashMap<Row, Vec<u64>>),
    /// The last row of each key.
    Upserting {
        key: Vec<u32>,
        arrivals: HashMap<Row, u64>,
    },
    /// At most this many of the newest rows.
    Appending(usize),
}

impl ResultTable {
    pub fn updating() -> Self {
        Self::new(Retention::Updating(HashMap::new()))
    }

    /// For a table in which a row replaces the one with the same values in the columns `key`.
    pub fn upserting(key: Vec<u32>) -> Self {
        let arrivals = HashMap::new();
        Self::new(Retention::Upserting { key, arrivals })
    }

    /// For an append-only result, of which the newest `capacity` rows are kept.
    pub fn appending(capacity: usize) -> Self {
        Self::new(Retention::Appending(capacity))
    }

    fn new(retention: Retention) -> Self {
        Self {
            rows: BTreeMap::new(),
            arrivals: 0,
            retention,
        }
    }

    pub fn apply(&mut self, kind: RowKind, row: Row) {
        match &mut self.retention {
            Retention::Updating(index) if kind.is_retraction() => {
                let Some(arrivals) = index.get_mut(&row) else {
                    return;
                };
                if let Some(arrival) = arrivals.pop() {
                    self.rows.remove(&arrival);
                }
                if arrivals.is_empty() {
                    index.remove(&row);
                }
                return;
            }
            Retention::Updating(index) => index.entry(row.clone()).or_default().push(self.arrivals),
            Retention::Upserting { key, arrivals } => {
                let cells = key.iter().filter_map(|column| row.get(*column as usize));
                let key: Row = cells.cloned().collect();
                if let Some(replaced) = arrivals.remove(&key) {
                    self.rows.remove(&replaced);
                }
                if kind.is_retraction() {
                    return;
                }
                arrivals.insert(key, self.arrivals);
            }
            Retention::Appending(capacity) if self.rows.len() >= *capacity => {
                self.rows.pop_first();
            }
            Retention::Appending(_) => {}
        }
        self.rows.insert(self.arrivals, row);
        self.arrivals += 1;
    }

    /// The rows that are kept.
    pub fn rows(&self) -> impl DoubleEndedIterator<Item = &Row> {
        self.rows.values()
    }

    /// The number of rows in the result, including those that are no longer kept.
    pub fn total(&self) -> u64 {
        match self.retention {
            Retention::Updating(_) | Retention::Upserting { .. } => self.rows.len() as u64,
            Retention::Appending(_) => self.arrivals,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(text: &str) -> Row {
        vec![Some(text.to_owned())]
    }

    #[test]
    fn a_changelog_folds_to_its_final_rows() {
        let mut table = ResultTable::updating();
        table.apply(RowKind::Insert, row("a"));
        table.apply(RowKind::Insert, row("a"));
        for n in 0..5000 {
            table.apply(RowKind::UpdateAfter, row(&format!("n{n}")));
            table.apply(RowKind::UpdateBefore, row(&format!("n{n}")));
        }
        table.apply(RowKind::Delete, row("a"));
        assert_eq!(table.rows().cloned().collect::<Vec<_>>(), [row("a")]);
        assert!(matches!(&table.retention, Retention::Updating(index) if index.len() == 1));
    }

    #[test]
    fn an_append_only_result_keeps_its_newest_rows() {
        let mut table = ResultTable::appending(2);
        for text in ["a", "b", "c"] {
            table.apply(RowKind::Insert, row(text));
        }
        let kept: Vec<_> = table.rows().cloned().collect();
        assert_eq!((kept, table.total()), (vec![row("b"), row("c")], 3));
    }
}
