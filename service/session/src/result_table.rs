//! A changelog folded into the rows that remain, in order of arrival.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;

use weir_dataflow::RowKind;

/// One text per column; `None` is NULL.
pub type Row = Vec<Option<String>>;

/// A row is a sequence of `T`: cells, or the bytes of its encoding.
pub struct ResultTable<T = Option<String>> {
    /// By arrival number.
    rows: BTreeMap<u64, Vec<T>>,
    /// The arrival numbers by key, to find the target of a retraction.
    index: HashMap<Vec<T>, Vec<u64>>,
    arrivals: u64,
    retention: Retention,
}

enum Retention {
    /// All rows.
    Updating,
    /// The last row for each value of these columns.
    Upserting(Vec<u32>),
    /// At most this many of the newest rows.
    Appending(usize),
}

impl<T: Clone + Eq + Hash> ResultTable<T> {
    pub fn updating() -> Self {
        Self::new(Retention::Updating)
    }

    /// For a table in which a row replaces the one with the same values in the columns `key`.
    pub fn upserting(key: Vec<u32>) -> Self {
        Self::new(Retention::Upserting(key))
    }

    /// For an append-only result, of which the newest `capacity` rows are kept.
    pub fn appending(capacity: usize) -> Self {
        Self::new(Retention::Appending(capacity))
    }

    fn new(retention: Retention) -> Self {
        Self {
            rows: BTreeMap::new(),
            index: HashMap::new(),
            arrivals: 0,
            retention,
        }
    }

    pub fn apply(&mut self, kind: RowKind, row: Vec<T>) {
        match &self.retention {
            Retention::Updating => self.apply_by_key(kind, &row, &row),
            Retention::Upserting(key) => {
                let cells = key.iter().filter_map(|column| row.get(*column as usize));
                let key: Vec<_> = cells.cloned().collect();
                self.retract(&key, &row);
                self.apply_by_key(kind, &key, &row);
            }
            Retention::Appending(capacity) => {
                if self.rows.len() >= *capacity {
                    self.rows.pop_first();
                }
                self.push(row);
            }
        }
    }

    /// A retraction removes a row that was added with the same `key`, if possible an equal one. A column such as RAND()
    /// differs between a row and its retraction.
    pub fn apply_by_key(&mut self, kind: RowKind, key: &[T], row: &[T]) {
        if kind.is_retraction() {
            self.retract(key, row);
        } else {
            let arrivals = self.index.entry(key.to_vec()).or_default();
            arrivals.push(self.arrivals);
            self.push(row.to_vec());
        }
    }

    fn push(&mut self, row: Vec<T>) {
        self.rows.insert(self.arrivals, row);
        self.arrivals += 1;
    }

    fn retract(&mut self, key: &[T], row: &[T]) {
        let Some(arrivals) = self.index.get_mut(key) else {
            return;
        };
        let is_equal = |arrival: &u64| self.rows.get(arrival).is_some_and(|kept| kept == row);
        let at = arrivals.iter().rposition(is_equal).unwrap_or(0);
        self.rows.remove(&arrivals.remove(at));
        if arrivals.is_empty() {
            self.index.remove(key);
        }
    }

    /// The rows that are kept.
    pub fn rows(&self) -> impl DoubleEndedIterator<Item = &Vec<T>> {
        self.rows.values()
    }

    /// The number of rows in the result, including those that are no longer kept.
    pub fn total(&self) -> u64 {
        match self.retention {
            Retention::Updating | Retention::Upserting(_) => self.rows.len() as u64,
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
        assert_eq!(table.index.len(), 1);
    }

    #[test]
    fn a_retraction_prefers_the_equal_row_of_its_key() {
        let mut table = ResultTable::updating();
        for (kind, key, row) in [
            (RowKind::Insert, b"a", b"1"),
            (RowKind::UpdateAfter, b"a", b"2"),
            (RowKind::UpdateAfter, b"a", b"3"),
            (RowKind::Insert, b"b", b"4"),
            (RowKind::UpdateBefore, b"a", b"2"),
            (RowKind::UpdateBefore, b"a", b"?"),
            (RowKind::Delete, b"c", b"4"),
        ] {
            table.apply_by_key(kind, &key[..], &row[..]);
        }
        assert_eq!(Vec::from_iter(table.rows()), [b"3", b"4"]);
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
