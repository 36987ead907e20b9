//! One version of a table, without its history. That can have tens of megabytes, and a commit needs none of it.

use std::collections::BTreeMap;

use iceberg::spec::{FormatVersion, SnapshotReference};
use iceberg::table::Table;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use weir_dataflow::{Error, Result};

use crate::ledger::Ledger;
use crate::{catalog, external};

/// The parts of the metadata that grow with the number of snapshots.
const HISTORY: [&str; 5] = [
    "snapshots",
    "snapshot-log",
    "metadata-log",
    "statistics",
    "partition-statistics",
];

pub(crate) struct Version {
    /// Has only the current snapshot.
    pub table: Table,
    pub ledger: Ledger,
    /// Of the whole metadata.
    pub metadata_bytes: usize,
    /// Branches and tags, which the `iceberg` crate does not list.
    pub references: BTreeMap<String, SnapshotReference>,
    /// Of all snapshots, the newest first.
    pub timestamps_ms: Vec<i64>,
}

impl Version {
    pub(crate) fn of(whole: &Table) -> Result<Self> {
        let (name, metadata) = (whole.identifier(), whole.metadata());
        if metadata.format_version() == FormatVersion::V1 {
            return Err(Error::Config(format!(
                "table '{name}' has format version 1, which is not supported, because a commit could remove its \
                 tags and branches; set its property 'format-version' to 2"
            )));
        }
        let ledger = Ledger::of(metadata)?;
        let mut timestamps_ms =
            Vec::from_iter(metadata.snapshots().map(|snapshot| snapshot.timestamp_ms()));
        timestamps_ms.sort_unstable_by(|a, b| b.cmp(a));
        let strip = || {
            let text = serde_json::to_string(metadata)?;
            let mut json = without_history(&text, metadata.current_snapshot_id())?;
            let references = std::mem::replace(&mut json["refs"], json!({}));
            let (files, location) = (whole.file_io().clone(), whole.metadata_location_result()?);
            Ok(Self {
                table: catalog::table(name, files, serde_json::from_value(json)?, location)?,
                ledger,
                metadata_bytes: text.len(),
                references: serde_json::from_value::<Option<_>>(references)?.unwrap_or_default(),
                timestamps_ms,
            })
        };
        strip().map_err(|error: iceberg::Error| {
            external(format!("table '{name}' has invalid metadata: {error}"))
        })
    }
}

fn without_history(text: &str, current: Option<i64>) -> serde_json::Result<Value> {
    #[derive(Deserialize)]
    struct Snapshot {
        #[serde(rename = "snapshot-id")]
        id: i64,
    }

    let mut parts: BTreeMap<String, &RawValue> = serde_json::from_str(text)?;
    let all = parts.get("snapshots").map_or("null", |part| part.get());
    let all: Option<Vec<&RawValue>> = serde_json::from_str(all)?;
    let is_current = |snapshot: &&RawValue| {
        serde_json::from_str(snapshot.get()).is_ok_and(|Snapshot { id }| Some(id) == current)
    };
    let snapshots = Vec::from_iter(all.into_iter().flatten().find(is_current));
    parts.retain(|key, _| !HISTORY.contains(&key.as_str()));
    let mut json = serde_json::to_value(parts)?;
    json["snapshots"] = serde_json::to_value(snapshots)?;
    Ok(json)
}
