//! The rows that a source has emitted and not retracted, and what its deletions have shown so far.

use ahash::AHashMap;

use super::cells::{Cell, HASHER, Row};

/// These limit the memory to about 6 MB.
pub(super) const MAX_ROWS: usize = 50_000;
const MAX_CELLS: usize = 500_000;
/// After this many updates, the database is taken to send whole old rows.
const MAX_UPDATES: usize = 100;
/// If this many new rows have a value in a column, a deleted row hardly lacks it by chance.
pub(super) const TELLING_ROWS: usize = 100;
/// A deletion with this many values can be a bare key, however few columns the table has.
const KEY_COLUMNS: usize = 4;

#[derive(Clone, Copy, Default)]
struct Column {
    is_needed: bool,
    /// A deletion that has only the key has the same filler each time, so it is never blank in such a column.
    was_in_deletion: bool,
    was_blank_in_new_row: bool,
}

pub(super) struct History {
    /// Empty if the table declares none.
    key: Vec<usize>,
    columns: Vec<Column>,
    /// With the number of copies, by the hash of the key, or else of the whole row.
    rows: AHashMap<u64, (Row, u64)>,
    /// Whether `rows` has every row that the source has emitted in this job, and no deletion has been of another.
    is_complete: bool,
    has_overflowed: bool,
    has_unknown_deletions: bool,
    /// How many more new rows it takes to tell that a column is never blank. None in a first run, which has seen all of the job's rows.
    lacking_rows: usize,
    updates: usize,
}

impl History {
    pub(super) fn new(key: Vec<usize>, is_needed: Vec<bool>, is_first_run: bool) -> Self {
        let column = |is_needed| Column {
            is_needed,
            ..Column::default()
        };
        Self {
            key,
            columns: is_needed.into_iter().map(column).collect(),
            rows: AHashMap::new(),
            is_complete: is_first_run,
            has_overflowed: false,
            has_unknown_deletions: false,
            lacking_rows: if is_first_run { 0 } else { TELLING_ROWS },
            updates: 0,
        }
    }

    /// Whether it still takes new rows.
    pub(super) fn is_filling(&self) -> bool {
        !self.has_overflowed
    }

    pub(super) fn has_whole_old_rows(&self) -> bool {
        self.updates >= MAX_UPDATES || self.columns.iter().all(|column| column.was_in_deletion)
    }

    pub(super) fn has_updates(&self) -> bool {
        self.updates > 0
    }

    /// A column that the query needs, and that deletions seem to leave out.
    pub(super) fn suspected_column(&self) -> Option<usize> {
        let is_left_out = |column: &Column| {
            column.is_needed && !column.was_in_deletion && !column.was_blank_in_new_row
        };
        let place = self.columns.iter().position(is_left_out);
        place.filter(|_| self.has_unknown_deletions)
    }

    /// The suspected column, if enough rows have had a value in it, or deletions have no more values than a key may have.
    pub(super) fn likely_missing_column(&self) -> Option<usize> {
        let sent = self.columns.iter().filter(|column| column.was_in_deletion);
        let is_likely =
            self.lacking_rows == 0 || sent.count() <= KEY_COLUMNS.max(self.columns.len() / 2);
        self.suspected_column().filter(|_| is_likely)
    }

    /// For when the remembered rows may be out of date.
    pub(super) fn forget(&mut self) {
        self.rows.clear();
        self.is_complete = false;
    }

    pub(super) fn insert(&mut self, row: Row) {
        for (column, cell) in self.columns.iter_mut().zip(&row) {
            column.was_blank_in_new_row |= cell.is_blank();
        }
        self.lacking_rows = self.lacking_rows.saturating_sub(1);
        let count = self.rows.len();
        if self.has_overflowed || count >= MAX_ROWS || count * row.len() >= MAX_CELLS {
            (self.has_overflowed, self.is_complete) = (true, false);
            return;
        }
        let identity = self.identity(&row);
        match self.rows.get_mut(&identity) {
            Some((known, copies)) if *known == row => *copies += 1,
            _ => drop(self.rows.insert(identity, (row, 1))),
        }
    }

    /// Takes the old row of an update.
    pub(super) fn update(&mut self, old: &[Cell]) {
        self.updates += 1;
        self.remove(old);
    }

    /// Returns a column whose value the deletion lacks, if that changes the result.
    pub(super) fn delete(&mut self, old: &[Cell]) -> Option<usize> {
        let known = self.remove(old);
        let lacking = match &known {
            Some(row) => self.lacking(old, row),
            None => self.search(old),
        };
        self.has_unknown_deletions |= known.is_none();
        self.is_complete &= known.is_some();
        for (column, cell) in self.columns.iter_mut().zip(old) {
            column.was_in_deletion |= !cell.is_blank();
        }
        lacking
    }

    fn identity(&self, row: &[Cell]) -> u64 {
        if self.key.is_empty() {
            return HASHER.hash_one(row);
        }
        let key = self.key.iter();
        key.fold(0, |hash, place| HASHER.hash_one((hash, row[*place])))
    }

    /// Removes one copy of the row with the identity of `old`, and returns it.
    fn remove(&mut self, old: &[Cell]) -> Option<Row> {
        let identity = self.identity(old);
        let (row, copies) = self.rows.remove(&identity)?;
        if copies > 1 {
            self.rows.insert(identity, (row.clone(), copies - 1));
        }
        Some(row)
    }

    fn may_be_left_out(&self, old: &[Cell], place: usize) -> bool {
        old[place].is_blank() && !self.columns[place].was_in_deletion
    }

    /// Other differences alone can come from changes that another subtask has read.
    fn lacking(&self, old: &[Cell], row: &[Cell]) -> Option<usize> {
        let differing = (0..old.len()).filter(|place| old[*place] != row[*place]);
        let mut left_out = differing
            .clone()
            .filter(|place| self.may_be_left_out(old, *place));
        let needed = differing.filter(|place| self.columns[*place].is_needed);
        let first_needed = needed.min_by_key(|place| !self.may_be_left_out(old, *place));
        left_out.next().and(first_needed)
    }

    /// Without a key, the deleted row is the only one that has all values of the deletion. That holds only if no row is forgotten.
    fn search(&mut self, old: &[Cell]) -> Option<usize> {
        let places = 0..old.len();
        let sent = Vec::from_iter(places.filter(|place| !self.may_be_left_out(old, *place)));
        let is_partial = !sent.is_empty() && sent.len() < old.len();
        if !self.key.is_empty() || !self.is_complete || !is_partial {
            return None;
        }
        let rows = self.rows.values().map(|(row, _)| row);
        let mut found = rows.filter(|row| sent.iter().all(|place| row[*place] == old[*place]));
        match (found.next(), found.next()) {
            (Some(row), None) => self.lacking(old, row),
            _ => None,
        }
    }
}
