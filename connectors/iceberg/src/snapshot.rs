//! Commits a change as a snapshot of the branch `main`, if that is still where the change has seen it.
//!
//! The `iceberg` crate's transactions can only append data files.

use std::collections::HashMap;

use iceberg::spec::{
    DataContentType, FormatVersion, MAIN_BRANCH, ManifestListWriter, Operation, Snapshot,
    SnapshotReference, SnapshotRetention, Summary,
};
use iceberg::{TableRequirement, TableUpdate};

use crate::catalog::Request;
use crate::catalog::error::Fallible;
use crate::change::Change;
use crate::ledger::{self, Ledger};
use crate::manifests::{self, Manifests, Merger};

/// In the summary of every snapshot that Weir commits.
pub(crate) const JOB_KEY: &str = "weir.job-id";
/// What a summary counts in `total-*` and `added-*`, and how the key for the removed ones begins.
const TOTALS: [(&str, &str); 6] = [
    ("records", "deleted"),
    ("data-files", "deleted"),
    ("files-size", "removed"),
    ("delete-files", "removed"),
    ("position-deletes", "removed"),
    ("equality-deletes", "removed"),
];

/// Without a ledger, the change must leave the table's rows as they are. False after a conflict. After an error, the outcome is unknown.
pub(crate) async fn commit(
    change: Change<'_>,
    merger: &mut Merger,
    job: &str,
    ledger: Option<&Ledger>,
) -> Fallible<bool> {
    let (table, metadata) = (&change.version.table, change.version.table.metadata());
    let id = (rand::random::<u64>() >> 1) as i64;
    let parent = metadata.current_snapshot_id();
    let sequence = metadata.next_sequence_number();

    let added = change.added.iter().map(|(_, file)| file);
    let deletes = added.filter(|file| file.content_type() != DataContentType::Data);
    let mut written = Vec::from_iter(deletes.map(|file| file.file_path().to_owned()));
    // Other writers look for conflicts only in snapshots whose operation can cause them.
    let operation = match ledger {
        None => Operation::Replace,
        Some(_) if written.is_empty() && change.removed.is_empty() => Operation::Append,
        Some(_) if written.len() == change.added.len() => Operation::Delete,
        Some(_) => Operation::Overwrite,
    };
    let mut manifests = Manifests::new(table, id);
    for (shape, file) in change.added {
        manifests.add(&shape, file)?;
    }
    manifests.inherit(&change.removed, merger).await?;
    let mut properties = manifests.summary.build();
    let before = metadata.current_snapshot().map(|parent| parent.summary());
    add_totals(&mut properties, before);
    properties.insert(JOB_KEY.to_owned(), job.to_owned());
    properties
        .extend(ledger.map(|ledger| (ledger::SUMMARY_KEY.to_owned(), ledger.commits.to_string())));
    let manifests = manifests.finish().await?;
    let own = manifests.iter().filter(|file| file.added_snapshot_id == id);
    written.extend(own.map(|file| file.manifest_path.clone()));

    let url = manifests::new_url(table, &format!("snap-{id}"))?;
    let output = table.file_io().new_output(&url)?.writer().await?;
    let first_row_id = metadata.next_row_id();
    let mut list = match metadata.format_version() {
        FormatVersion::V3 => {
            ManifestListWriter::v3(output, id, parent, sequence, Some(first_row_id))
        }
        _ => ManifestListWriter::v2(output, id, parent, sequence),
    };
    list.add_manifests(manifests.into_iter())?;
    let next_row_id = list.next_row_id();
    list.close().await?;
    written.push(url.clone());

    let snapshot = Snapshot::builder()
        .with_manifest_list(url)
        .with_snapshot_id(id)
        .with_parent_snapshot_id(parent)
        .with_sequence_number(sequence)
        .with_summary(Summary {
            operation,
            additional_properties: properties,
        })
        .with_schema_id(metadata.current_schema_id())
        .with_timestamp_ms(chrono::Utc::now().timestamp_millis());
    let snapshot = match next_row_id {
        Some(next) => snapshot
            .with_row_range(first_row_id, next - first_row_id)
            .build(),
        None => snapshot.build(),
    };
    let retention = match change.version.references.get(MAIN_BRANCH) {
        Some(main) => main.retention.clone(),
        None => SnapshotRetention::branch(None, None, None),
    };
    let (uuid, reference) = (metadata.uuid(), SnapshotReference::new(id, retention));
    let mut request = Request {
        requirements: vec![
            TableRequirement::UuidMatch { uuid },
            unchanged(MAIN_BRANCH, parent),
        ],
        updates: vec![
            TableUpdate::AddSnapshot { snapshot },
            TableUpdate::SetSnapshotRef {
                ref_name: MAIN_BRANCH.to_owned(),
                reference,
            },
        ],
    };
    if let Some(ledger) = ledger {
        let text = serde_json::to_string(ledger).map_err(iceberg::Error::from)?;
        let updates = [(ledger::PROPERTY.to_owned(), text)].into();
        request.updates.push(TableUpdate::SetProperties { updates });
    }
    let is_committed = change.target.update(table, request, id).await?;
    if !is_committed {
        change.target.discard(&written).await;
    }
    Ok(is_committed)
}

/// Requires that a branch or tag is at this snapshot, or with `None` that it does not exist.
pub(crate) fn unchanged(reference: &str, snapshot_id: Option<i64>) -> TableRequirement {
    let r#ref = reference.to_owned();
    TableRequirement::RefSnapshotIdMatch { r#ref, snapshot_id }
}

/// A total that the parent lacks is unknown.
fn add_totals(summary: &mut HashMap<String, String>, parent: Option<&Summary>) {
    let number =
        |summary: &HashMap<String, String>, key: &str| summary.get(key)?.parse::<u64>().ok();
    for (counted, removed) in TOTALS {
        let [total, added, removed] =
            ["total", "added", removed].map(|word| format!("{word}-{counted}"));
        let before = parent.map_or(Some(0), |parent| {
            number(&parent.additional_properties, &total)
        });
        let [added, removed] = [added, removed].map(|key| number(summary, &key).unwrap_or(0));
        let after = before.and_then(|before| before.checked_add(added)?.checked_sub(removed));
        summary.extend(after.map(|after| (total, after.to_string())));
    }
}
