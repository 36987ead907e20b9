//! The custom resources. Doc comments in the submodules become descriptions in the CRDs.
//!
//! Specs use the spelling of the application file. Statuses use that of Kubernetes, which tools
//! such as `kubectl wait` rely on.

#![allow(
    clippy::duplicated_attributes,
    reason = "several printer columns have the same type"
)]

mod application;
mod snapshot;

pub use application::{
    ApplicationSpec, ApplicationStatus, Attempt, Backfill, ConfigMapKey, DesiredState, Outcome,
    Restore, Retry, Step, WeirApplication,
};
pub use snapshot::{SnapshotPhase, SnapshotSpec, SnapshotStatus, WeirSnapshot};

/// Keeps a resource until the operator has deleted its application or snapshot.
pub const FINALIZER: &str = "weir.dev/cleanup";
/// A new value makes the operator deploy an unchanged WeirApplication again.
pub const REDEPLOY_ANNOTATION: &str = "weir.dev/redeploy";

#[cfg(test)]
mod tests {
    use std::path::Path;

    use kube::CustomResourceExt;

    use super::*;

    /// Kubernetes warns about unsigned formats, and a resource has no path to be relative to.
    fn for_kubernetes(json: &str) -> String {
        let json = json
            .replace(r#""format":"uint"#, r#""format":"int"#)
            .replace(", or a path relative to the application file", "");
        serde_saphyr::to_string(&serde_json::from_str::<serde_json::Value>(&json).unwrap()).unwrap()
    }

    #[test]
    fn the_charts_definitions_match_the_types() {
        let directory =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/helm/weir/files/crds");
        for definition in [WeirApplication::crd(), WeirSnapshot::crd()] {
            let path = directory.join(format!("{}.yaml", definition.spec.names.plural));
            let expected = format!(
                "# Generated from service/kubernetes/src/resources. Do not edit.\n{}",
                for_kubernetes(&serde_json::to_string(&definition).unwrap())
            );
            if std::env::var_os("WEIR_BLESS").is_some() {
                std::fs::create_dir_all(&directory).unwrap();
                std::fs::write(&path, &expected).unwrap();
            }
            // Key order depends on the features of serde_json, so the parsed forms are compared.
            let parse =
                |text: &str| weir_common::yaml::from_str::<serde_json::Value>(text).unwrap();
            let committed = std::fs::read_to_string(&path).unwrap_or_default();
            assert!(
                parse(&committed) == parse(&expected),
                "{} is out of date; run this test with WEIR_BLESS=1. Expected:\n{expected}",
                path.display()
            );
        }
    }
}
