//! The held rows of one operator in one subtask, and what a restore or an audit does to them.

use std::collections::BTreeMap;

use weir_proto::v1;

use crate::error::{Error, Result};

/// The ID of rows that are only counted.
pub(super) const UNNAMED: u128 = 0;

/// A multiset of rows, by their IDs.
#[derive(Default)]
pub(super) struct Bag {
    rows: BTreeMap<u128, v1::HeldRow>,
    bytes: usize,
}

fn bytes_of(row: &v1::HeldRow) -> usize {
    let record = row.record.as_ref().map_or(0, String::len);
    size_of::<(u128, v1::HeldRow)>() + row.error.len() + record
}

fn id_of(row: &v1::HeldRow) -> Result<u128> {
    let id = row.id.as_slice().try_into().map(u128::from_be_bytes);
    id.map_err(|_| Error::Restore("a held row has an invalid ID".to_owned()))
}

impl Bag {
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The number of different rows.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn contains(&self, id: u128) -> bool {
        self.rows.contains_key(&id)
    }

    /// Prefers a row with an ID, because the error of the unnamed ones may be that of a cancelled row.
    pub fn example(&self) -> Option<&v1::HeldRow> {
        self.rows.values().next_back()
    }

    pub fn rows(&self) -> impl Iterator<Item = &v1::HeldRow> {
        self.rows.values()
    }

    pub fn add(&mut self, id: u128, mut row: v1::HeldRow) {
        row.count = row.count.saturating_add(self.remove(id, u64::MAX));
        self.bytes += bytes_of(&row);
        self.rows.insert(id, row);
    }

    /// Removes up to `count` copies, and returns their number.
    pub fn remove(&mut self, id: u128, count: u64) -> u64 {
        let Some(row) = self.rows.get_mut(&id) else {
            return 0;
        };
        let removed = row.count.min(count);
        row.count -= removed;
        if row.count == 0 {
            self.bytes -= bytes_of(row);
            self.rows.remove(&id);
        }
        removed
    }

    fn add_all(&mut self, rows: &[v1::HeldRow]) -> Result<()> {
        for row in rows {
            let stored = v1::HeldRow {
                id: Vec::new(),
                ..row.clone()
            };
            self.add(id_of(row)?, stored);
        }
        Ok(())
    }

    fn remove_all(&mut self, rows: &[v1::HeldRow]) -> Result<()> {
        for row in rows {
            self.remove(id_of(row)?, row.count);
        }
        Ok(())
    }

    fn encode(&self) -> Vec<v1::HeldRow> {
        let with_id = |(id, row): (&u128, &v1::HeldRow)| v1::HeldRow {
            id: id.to_be_bytes().to_vec(),
            ..row.clone()
        };
        self.rows.iter().map(with_id).collect()
    }
}

/// The fields are those of [`v1::HeldRows`].
#[derive(Default)]
pub(super) struct Rows {
    subtask: u32,
    parallelism: u32,
    pub own: Bag,
    pub provisional: Bag,
    pub shared: Bag,
    cancelled: Bag,
}

impl Rows {
    /// `items` are those of all subtasks that have held rows.
    pub fn restore(items: &[v1::HeldRows], subtask: u32, parallelism: u32) -> Result<Self> {
        let mut rows = Self {
            subtask,
            parallelism,
            ..Self::default()
        };
        if items.iter().all(|item| item.parallelism == parallelism) {
            for item in items.iter().filter(|item| item.subtask == subtask) {
                rows.own.add_all(&item.own)?;
                rows.provisional.add_all(&item.provisional)?;
                rows.shared.add_all(&item.shared)?;
                rows.cancelled.add_all(&item.cancelled)?;
            }
            return Ok(rows);
        }
        for item in items.iter().filter(|item| item.subtask == 0) {
            rows.shared.add_all(&item.shared)?;
        }
        for item in items {
            rows.shared.remove_all(&item.cancelled)?;
        }
        for item in items {
            rows.shared.add_all(&item.own)?;
            rows.shared.add_all(&item.provisional)?;
        }
        if parallelism == 1 {
            rows.own = std::mem::take(&mut rows.shared);
        }
        Ok(rows)
    }

    /// `None` if there is nothing to store.
    pub fn encode(&self) -> Option<v1::HeldRows> {
        (self.bytes() > 0).then(|| v1::HeldRows {
            operator_uid: String::new(),
            subtask: self.subtask,
            parallelism: self.parallelism,
            own: self.own.encode(),
            provisional: self.provisional.encode(),
            shared: self.shared.encode(),
            cancelled: self.cancelled.encode(),
        })
    }

    pub fn bytes(&self) -> usize {
        self.own.bytes + self.provisional.bytes + self.shared.bytes + self.cancelled.bytes
    }

    pub fn local(&mut self, is_provisional: bool) -> &mut Bag {
        if is_provisional {
            &mut self.provisional
        } else {
            &mut self.own
        }
    }

    /// Cancels up to `count` copies of a row, and returns their number.
    pub fn cancel(&mut self, id: u128, count: u64, is_provisional: bool) -> u64 {
        let local = self.local(is_provisional).remove(id, count);
        let shared = self.shared.remove(id, count - local);
        if shared > 0 && self.subtask > 0 {
            let row = v1::HeldRow {
                count: shared,
                ..Default::default()
            };
            self.cancelled.add(id, row);
        }
        local + shared
    }

    /// Whether audits have yet to settle the rows from before a rescale.
    pub fn is_sharing(&self) -> bool {
        !self.shared.is_empty() || !self.cancelled.is_empty()
    }

    /// Whether this subtask answers for rows that others may have cancelled.
    pub fn awaits_findings(&self) -> bool {
        self.subtask == 0 && !self.shared.is_empty()
    }

    /// Subtask 0 says that it still waits. The others say what they have cancelled, which is complete only if their inputs agree.
    pub fn finding(&self, inputs_agree: bool) -> Option<v1::HeldRows> {
        let is_due = self.awaits_findings() || (inputs_agree && self.is_sharing());
        is_due.then(|| v1::HeldRows {
            subtask: self.subtask,
            parallelism: self.parallelism,
            cancelled: self.cancelled.encode(),
            ..Default::default()
        })
    }

    /// Takes the findings of the previous audit. The inputs must agree.
    ///
    /// An audit can be given up halfway, so the other subtasks keep what they have cancelled until subtask 0 no longer waits for it.
    pub fn learn(&mut self, findings: &[v1::HeldRows]) -> Result<()> {
        let has_finding = |subtask| findings.iter().any(|finding| finding.subtask == subtask);
        if self.subtask > 0 {
            if has_finding(self.subtask) && !has_finding(0) {
                self.shared = Bag::default();
                self.cancelled = Bag::default();
            }
        } else if (1..self.parallelism).all(has_finding) {
            for finding in findings {
                self.shared.remove_all(&finding.cancelled)?;
            }
            for (id, row) in std::mem::take(&mut self.shared).rows {
                self.own.add(id, row);
            }
        }
        Ok(())
    }
}
