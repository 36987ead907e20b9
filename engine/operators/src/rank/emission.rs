//! How a batch has changed the first rows of a partition.

use weir_dataflow::RowKind;

use crate::state::{RowId, RowTable};

/// Which of a partition's rows are emitted, and how.
#[derive(Debug, Clone, Copy)]
pub struct Emission {
    /// 1 is the first.
    pub start: u64,
    /// Rows have their number, or there is one row only: it is updated in its place. Else a row comes and goes.
    pub in_place: bool,
    pub update_before: bool,
}

/// A change of the result: the row, and its number.
pub type Change = (RowKind, RowId, i64);

impl Emission {
    /// What leads from the first rows of a partition `before` to those that there are now.
    pub fn changes(
        self,
        [before, now]: [&[RowId]; 2],
        store: &RowTable,
        changes: &mut Vec<Change>,
    ) {
        let start = usize::try_from(self.start - 1).unwrap_or(usize::MAX);
        let [before, now] = [before, now].map(|list| list.get(start..).unwrap_or_default());
        if self.in_place {
            self.updates(before, now, store, changes);
        } else {
            differences(before, now, store, changes);
        }
    }

    fn updates(self, before: &[RowId], now: &[RowId], store: &RowTable, changes: &mut Vec<Change>) {
        for at in 0..before.len().max(now.len()) {
            let number = (self.start as i64).saturating_add(at as i64);
            match (before.get(at), now.get(at)) {
                (Some(old), Some(new)) => {
                    if old == new || store.bytes(*old) == store.bytes(*new) {
                        continue;
                    }
                    if self.update_before {
                        changes.push((RowKind::UpdateBefore, *old, number));
                    }
                    changes.push((RowKind::UpdateAfter, *new, number));
                }
                (None, Some(new)) => changes.push((RowKind::Insert, *new, number)),
                (Some(old), None) => changes.push((RowKind::Delete, *old, number)),
                (None, None) => {}
            }
        }
    }
}

/// Both lists are in the same order. What goes stands in front of what comes.
fn differences(before: &[RowId], now: &[RowId], store: &RowTable, changes: &mut Vec<Change>) {
    let (mut old, mut come) = (before.iter().peekable(), Vec::new());
    for new in now {
        let is_gone = |id: &&RowId| *id != new && store.sort_key(**id) < store.sort_key(*new);
        while let Some(gone) = old.next_if(is_gone) {
            changes.push((RowKind::Delete, *gone, 0));
        }
        if old.next_if_eq(&new).is_none() {
            come.push((RowKind::Insert, *new, 0));
        }
    }
    changes.extend(old.map(|gone| (RowKind::Delete, *gone, 0)).chain(come));
}
