//! Relations that convert or normalize a changelog.

use weir_dataflow::RowKind;

use super::RelRef;

/// The names of row kinds in TO_CHANGELOG and FROM_CHANGELOG. They are part of UIDs.
pub(crate) const KINDS: [(&str, RowKind); 4] = [
    ("INSERT", RowKind::Insert),
    ("UPDATE_BEFORE", RowKind::UpdateBefore),
    ("UPDATE_AFTER", RowKind::UpdateAfter),
    ("DELETE", RowKind::Delete),
];

/// What the input of [`RelOp::ChangelogNormalize`] says about a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyedChanges {
    /// A row replaces the previous one, and `-U` means nothing.
    Upserts,
    /// Upserts whose rows never expire.
    LastingUpserts,
    /// The same for a table's change events.
    Events,
    /// Events whose rows have the job's TTL, as in Flink.
    ExpiringEvents,
    /// Events that a temporal join takes as versions, so that a deletion keeps its time.
    Versions,
    /// Upserts that a temporal join takes as versions.
    UpsertVersions,
    /// The key has one row, which any retraction removes.
    OneRow,
    /// The key has several rows, and any retraction removes them all.
    SeveralRows,
}

/// TO_CHANGELOG: a column with the code of the row's kind, then the input's columns. FROM_CHANGELOG: the input's columns without the code's.
#[derive(Debug, Clone)]
pub(crate) struct ChangelogConversion {
    pub input: RelRef,
    /// FROM_CHANGELOG: the column with the codes.
    pub from: Option<usize>,
    pub codes: Vec<(String, RowKind)>,
}

impl ChangelogConversion {
    /// FROM_CHANGELOG with codes of more than insertions.
    pub fn is_updating(&self) -> bool {
        self.from.is_some() && self.codes.iter().any(|(_, kind)| *kind != RowKind::Insert)
    }
}
