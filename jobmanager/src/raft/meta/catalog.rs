//! Applies an update to the catalog. All replicas must decide alike, so changing a limit needs a
//! new cluster version.

use std::collections::BTreeMap;

use prost::Message as _;
use weir_proto::v1::{self, CatalogEntryKind};

const ENTRIES_MAX: usize = 10_000;
const ENTRY_BYTES_MAX: usize = 256 << 10;
const CATALOG_BYTES_MAX: usize = 8 << 20;
const REQUEST_ID_BYTES_MAX: usize = 256;
/// A client repeats a request within seconds.
const REQUEST_IDS_KEPT: usize = 256;

/// Why an update is not applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError {
    #[error("the catalog is at revision {current}, not {expected}; read it again and retry")]
    Conflict { expected: u64, current: u64 },
    #[error("a definition has {0} bytes, but the shared catalog's limit is {ENTRY_BYTES_MAX}")]
    TooLarge(usize),
    #[error(
        "the shared catalog is full: it holds at most {ENTRIES_MAX} definitions and \
         {CATALOG_BYTES_MAX} bytes"
    )]
    Full,
    #[error("invalid catalog update: {0}")]
    Invalid(&'static str),
}

/// Applies all changes or none. A repeated request changes nothing.
pub fn apply(
    catalog: &mut v1::CatalogRecord,
    command: &v1::UpdateCatalogCommand,
) -> Result<(), UpdateError> {
    let Some(entries) = updated(catalog, command)? else {
        return Ok(());
    };
    catalog.entries = entries.into_iter().cloned().collect();
    catalog.revision += 1;
    if catalog.request_ids.len() >= REQUEST_IDS_KEPT {
        catalog.request_ids.remove(0);
    }
    catalog.request_ids.push(command.request_id.clone());
    Ok(())
}

/// The entries after the update. `None` if it has already been applied.
pub fn updated<'a>(
    catalog: &'a v1::CatalogRecord,
    command: &'a v1::UpdateCatalogCommand,
) -> Result<Option<Vec<&'a v1::CatalogEntry>>, UpdateError> {
    check(command)?;
    if is_applied(catalog, command) {
        return Ok(None);
    }
    let (expected, current) = (command.expected_revision, catalog.revision);
    if expected != current {
        return Err(UpdateError::Conflict { expected, current });
    }
    let mut entries: BTreeMap<_, _> = catalog.entries.iter().map(|it| (&it.name, it)).collect();
    for change in &command.changes {
        match &change.entry {
            Some(entry) => entries.insert(&change.name, entry),
            None => entries.remove(&change.name),
        };
    }
    let bytes: usize = entries.values().map(|entry| entry.encoded_len()).sum();
    match entries.len() <= ENTRIES_MAX && bytes <= CATALOG_BYTES_MAX {
        true => Ok(Some(entries.into_values().collect())),
        false => Err(UpdateError::Full),
    }
}

/// Whether this request produced the revision after the one that it expects.
fn is_applied(catalog: &v1::CatalogRecord, command: &v1::UpdateCatalogCommand) -> bool {
    let later_updates = catalog.revision.checked_sub(command.expected_revision);
    let age = later_updates.and_then(|updates| usize::try_from(updates).ok()?.checked_sub(1));
    age.and_then(|age| catalog.request_ids.iter().rev().nth(age)) == Some(&command.request_id)
}

fn check(command: &v1::UpdateCatalogCommand) -> Result<(), UpdateError> {
    if !(1..=REQUEST_ID_BYTES_MAX).contains(&command.request_id.len()) {
        return Err(UpdateError::Invalid("request_id must have 1 to 256 bytes"));
    }
    if !(1..=ENTRIES_MAX).contains(&command.changes.len()) {
        return Err(UpdateError::Invalid("it must have 1 to 10000 changes"));
    }
    for change in &command.changes {
        let Some(entry) = &change.entry else { continue };
        if entry.encoded_len() > ENTRY_BYTES_MAX {
            return Err(UpdateError::TooLarge(entry.encoded_len()));
        }
        let parts = match entry.kind() {
            CatalogEntryKind::Unspecified => {
                return Err(UpdateError::Invalid("an entry has no kind"));
            }
            CatalogEntryKind::Catalog => 1,
            CatalogEntryKind::Database => 2,
            CatalogEntryKind::Table | CatalogEntryKind::View => 3,
        };
        if entry.name != change.name || entry.name.len() != parts {
            return Err(UpdateError::Invalid(
                "an entry must have the name of its change, with one part for a catalog, two for \
                 a database and three for a table or view",
            ));
        }
    }
    // A change repeats the name of its entry.
    match command.encoded_len() <= 3 * CATALOG_BYTES_MAX {
        true => Ok(()),
        false => Err(UpdateError::Full),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(table: &str, bytes: usize) -> v1::CatalogChange {
        let name = ["c", "d", table].map(str::to_owned).to_vec();
        let entry = Some(v1::CatalogEntry {
            name: name.clone(),
            kind: CatalogEntryKind::Table.into(),
            sql: "x".repeat(bytes),
            ..Default::default()
        });
        v1::CatalogChange { name, entry }
    }

    fn update(
        id: &str,
        revision: u64,
        changes: Vec<v1::CatalogChange>,
    ) -> v1::UpdateCatalogCommand {
        v1::UpdateCatalogCommand {
            request_id: id.to_owned(),
            expected_revision: revision,
            changes,
        }
    }

    #[test]
    fn a_stale_update_is_refused_and_a_repeated_one_changes_nothing() {
        let mut catalog = v1::CatalogRecord::default();
        let first = update("a", 0, vec![put("t", 1)]);
        apply(&mut catalog, &first).unwrap();
        apply(&mut catalog, &update("b", 1, vec![put("t", 2)])).unwrap();
        let before = catalog.clone();
        apply(&mut catalog, &first).unwrap();
        for stale in [
            update("c", 1, vec![put("u", 1)]),
            update("b", 0, vec![put("u", 1)]),
        ] {
            let refused = apply(&mut catalog, &stale);
            assert!(matches!(
                refused,
                Err(UpdateError::Conflict { current: 2, .. })
            ));
        }
        assert_eq!(catalog, before);
    }

    #[test]
    fn an_update_beyond_a_limit_changes_nothing() {
        let mut catalog = v1::CatalogRecord::default();
        let many = |count: usize, bytes| (0..count).map(|n| put(&n.to_string(), bytes)).collect();
        let mut refusal = |changes| apply(&mut catalog, &update("a", 0, changes)).unwrap_err();
        assert!(matches!(
            refusal(many(1, ENTRY_BYTES_MAX)),
            UpdateError::TooLarge(_)
        ));
        assert_eq!(refusal(many(100, 100 << 10)), UpdateError::Full);
        assert_eq!(catalog, v1::CatalogRecord::default());
        apply(&mut catalog, &update("a", 0, many(ENTRIES_MAX, 1))).unwrap();
        let one_more = update("b", 1, vec![put("t", 1)]);
        assert_eq!(apply(&mut catalog, &one_more), Err(UpdateError::Full));
    }
}
