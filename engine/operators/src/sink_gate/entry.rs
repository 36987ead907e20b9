//! The rows that two versions of a query have for one key, and the changes that lead from one to the other.

use weir_dataflow::{Result, RowKind};

use crate::codec::{Reader, put_bytes, put_signed};
use crate::state::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    Previous,
    New,
}

#[derive(Debug, Default)]
pub struct Entry {
    rows: Vec<Counted>,
    /// The previous version has inserted several rows with this key. The table has whichever came last at the time.
    is_ambiguous: bool,
}

#[derive(Debug)]
struct Counted {
    row: Box<[u8]>,
    previous: i64,
    new: i64,
}

impl Counted {
    fn count(&mut self, version: Version) -> &mut i64 {
        match version {
            Version::Previous => &mut self.previous,
            Version::New => &mut self.new,
        }
    }
}

/// An encoded row that is emitted `times` times.
#[derive(Debug, PartialEq, Eq)]
pub struct Change<'a> {
    pub kind: RowKind,
    pub row: &'a [u8],
    pub times: u64,
}

impl Entry {
    /// Applies a change as a keyed table does.
    pub fn upsert(&mut self, version: Version, kind: RowKind, row: &[u8]) {
        let mut had_row = false;
        for counted in &mut self.rows {
            had_row |= std::mem::take(counted.count(version)) > 0;
        }
        self.is_ambiguous |= had_row && version == Version::Previous && kind == RowKind::Insert;
        self.add(version, row, i64::from(!kind.is_retraction()));
    }

    /// Applies a change as the reader of a changelog does.
    pub fn count(&mut self, version: Version, kind: RowKind, row: &[u8]) {
        self.add(version, row, if kind.is_retraction() { -1 } else { 1 });
    }

    fn add(&mut self, version: Version, row: &[u8], amount: i64) {
        if let Some(counted) = self.rows.iter_mut().find(|counted| *counted.row == *row) {
            *counted.count(version) += amount;
        } else if amount != 0 {
            let mut counted = Counted {
                row: row.into(),
                previous: 0,
                new: 0,
            };
            *counted.count(version) = amount;
            self.rows.push(counted);
        }
        self.rows
            .retain(|counted| counted.previous != 0 || counted.new != 0);
    }

    /// Whether the new version has a row with this key.
    pub fn remains(&self) -> bool {
        self.rows.iter().any(|counted| counted.new > 0)
    }

    pub fn upsert_change(&self, skips_unchanged: bool) -> Option<Change<'_>> {
        let previous = self.rows.iter().find(|counted| counted.previous > 0);
        let (kind, counted) = match self.rows.iter().find(|counted| counted.new > 0) {
            Some(new) if new.previous > 0 && skips_unchanged && !self.is_ambiguous => return None,
            Some(new) if previous.is_some() => (RowKind::UpdateAfter, new),
            Some(new) => (RowKind::Insert, new),
            None => (RowKind::Delete, previous?),
        };
        Some(Change {
            kind,
            row: &counted.row,
            times: 1,
        })
    }

    /// The rows by which the new version has more than the previous one, whatever their other columns are.
    pub fn additions(&self) -> impl Iterator<Item = Change<'_>> {
        let mut known: i64 = self.rows.iter().map(|counted| counted.previous).sum();
        self.rows.iter().filter_map(move |counted| {
            let matched = counted.new.min(known);
            known -= matched;
            (counted.new > matched).then(|| Change {
                kind: RowKind::Insert,
                row: &counted.row,
                times: (counted.new - matched).unsigned_abs(),
            })
        })
    }

    /// Deletions come first. A retraction of a row that a version never had does not count.
    pub fn changelog_changes(&self) -> impl Iterator<Item = Change<'_>> {
        let of_kind = move |kind: RowKind| {
            self.rows.iter().filter_map(move |counted| {
                let added = counted.new.max(0) - counted.previous.max(0);
                let change = Change {
                    kind,
                    row: &counted.row,
                    times: added.unsigned_abs(),
                };
                (added != 0 && (added < 0) == kind.is_retraction()).then_some(change)
            })
        };
        of_kind(RowKind::Delete).chain(of_kind(RowKind::Insert))
    }
}

impl Value for Entry {
    fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    fn memory(&self) -> usize {
        let rows: usize = self.rows.iter().map(|counted| counted.row.len()).sum();
        rows + self.rows.capacity() * size_of::<Counted>()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.is_ambiguous.into());
        for counted in &self.rows {
            put_bytes(&counted.row, out);
            put_signed(counted.previous, out);
            put_signed(counted.new, out);
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        let (is_ambiguous, mut rows) = (reader.byte()? != 0, Vec::new());
        while !reader.0.is_empty() {
            rows.push(Counted {
                row: reader.bytes()?.into(),
                previous: reader.signed()?,
                new: reader.signed()?,
            });
        }
        Ok(Self { rows, is_ambiguous })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unchanged_row_is_written_if_the_table_may_have_another() {
        let mut entry = Entry::default();
        entry.upsert(Version::Previous, RowKind::Insert, b"a");
        entry.upsert(Version::New, RowKind::Insert, b"a");
        assert_eq!(entry.upsert_change(true), None);
        assert_eq!(entry.upsert_change(false).unwrap().row, b"a");

        entry.upsert(Version::Previous, RowKind::Insert, b"b");
        entry.upsert(Version::New, RowKind::Insert, b"b");
        assert_eq!(entry.upsert_change(true).unwrap().row, b"b");
    }

    #[test]
    fn a_key_that_the_previous_version_has_deleted_is_left_to_other_writers() {
        let mut entry = Entry::default();
        entry.upsert(Version::Previous, RowKind::Insert, b"a");
        assert_eq!(entry.upsert_change(true).unwrap().kind, RowKind::Delete);
        entry.upsert(Version::Previous, RowKind::Delete, b"");
        assert_eq!(entry.upsert_change(false), None);
    }

    #[test]
    fn a_changelog_gets_the_difference_of_the_counts_with_deletions_first() {
        let mut entry = Entry::default();
        for row in [b"b", b"a"] {
            entry.count(Version::New, RowKind::Insert, row);
        }
        for _ in 0..3 {
            entry.count(Version::Previous, RowKind::Insert, b"a");
        }
        let changes: Vec<_> = entry
            .changelog_changes()
            .map(|change| (change.kind, change.row[0], change.times))
            .collect();
        assert_eq!(
            changes,
            [(RowKind::Delete, b'a', 2), (RowKind::Insert, b'b', 1)]
        );
    }
}
