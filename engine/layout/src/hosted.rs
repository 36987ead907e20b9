//! How a manifest holds the state of Flink's operators.

use std::collections::BTreeSet;

use weir_proto::v1;

/// `OperatorDescription.kind` of a hosted operator. Its `detail` is what the program passed to uid(). In a native job, its
/// `lineage` is the UID of the source or sink that it belongs to.
pub const KIND: &str = "hosted";

/// Whether a Flink program wrote the snapshot.
pub fn is_hosted(manifest: &v1::Manifest) -> bool {
    !manifest.flink_version.is_empty()
}

/// The IDs of the hosted operators that have state in the snapshot.
pub fn stateful(manifest: &v1::Manifest) -> BTreeSet<&str> {
    let parts = manifest.operators.iter();
    let parts = parts.filter(|part| part.hosted_state.is_some());
    parts.map(|part| part.operator_uid.as_str()).collect()
}
