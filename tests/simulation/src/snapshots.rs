//! The oracle for stored state. It reads the bucket directly.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use weir_proto::v1;
use weir_snapshot::manifest;

use crate::bucket::Bucket;
use crate::ledger::{Ledger, TransactionId};

pub fn encode_state(id: TransactionId) -> v1::OperatorState {
    v1::OperatorState {
        name: "transaction".to_owned(),
        items: vec![id.to_string().into()],
        ..Default::default()
    }
}

pub fn decode_state(operator: &v1::OperatorSnapshot) -> Option<TransactionId> {
    str::from_utf8(operator.states.first()?.items.first()?)
        .ok()?
        .parse()
        .ok()
}

/// The checkpoints and savepoints that have all their files, with the transactions that they end at.
pub fn intact(bucket: &Bucket) -> BTreeMap<String, Vec<TransactionId>> {
    let snapshots = bucket.objects.iter().filter_map(|(url, object)| {
        let directory = url.strip_suffix("/_metadata")?;
        let base = directory
            .rsplit_once("/chk-")
            .map_or(directory, |(base, _)| base);
        let snapshot = manifest::decode(&object.content).ok()?;
        let is_intact = manifest::files(&snapshot).all(|file| {
            bucket
                .objects
                .contains_key(&format!("{base}/{}", file.path))
        });
        is_intact.then(|| {
            (
                directory.to_owned(),
                snapshot.operators.iter().filter_map(decode_state).collect(),
            )
        })
    });
    snapshots.collect()
}

/// Every application has state from which it can continue without repeating output.
pub fn check_latest_state(bucket: &Bucket, ledger: &Ledger) -> Result<()> {
    let snapshots = intact(bucket);
    for (application, head) in ledger.heads().into_iter().chain(ledger.replaced.clone()) {
        ensure!(
            snapshots
                .values()
                .flatten()
                .chain(&ledger.given_up)
                .any(|id| ledger.continues(*id, head)),
            "state is lost: no snapshot of '{application}' includes its last commit, transaction {head}"
        );
    }
    Ok(())
}
