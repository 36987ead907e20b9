//! The WeirSnapshot resource.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The application to take a snapshot of. The snapshot gets the name of this resource.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema, CustomResource)]
#[kube(
    group = "weir.dev",
    version = "v1alpha1",
    kind = "WeirSnapshot",
    doc = "A named snapshot of a WeirApplication, taken once.",
    namespaced,
    status = "SnapshotStatus",
    shortname = "weirsnap",
    category = "weir",
    printcolumn(
        name = "Application",
        type_ = "string",
        json_path = ".spec.application"
    ),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Version", type_ = "integer", json_path = ".status.version"),
    printcolumn(name = "Bytes", type_ = "integer", json_path = ".status.stateBytes"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "self.application == oldSelf.application",
    "message": "application cannot be changed; create another WeirSnapshot"
}]))]
pub struct SnapshotSpec {
    /// Name of a WeirApplication in the same namespace.
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub application: String,
    /// Keep the snapshot when this resource is deleted. Default: false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<bool>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotStatus {
    /// The generation that the conditions describe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A snapshot that has failed is not tried again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<SnapshotPhase>,
    /// ID of the operation that takes the snapshot, as shown by `weir app history`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operation: Option<u64>,
    /// The savepoint's directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The application version that the snapshot was taken of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// Size of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_bytes: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SnapshotPhase {
    Pending,
    Creating,
    Ready,
    Failed,
    Deleted,
}
