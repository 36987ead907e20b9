//! Refuses a request with a flag that a job manager of an earlier release would ignore.

use anyhow::Context;
use weir_jobmanager::meta::version::{CLUSTER_VERSION_3, VersionTooLow, reported};
use weir_proto::v1;

use super::api::Api;

pub async fn check(api: &Api, request: &v1::DeployApplicationRequest) -> anyhow::Result<()> {
    match flag_of_version_3(request) {
        Some(flag) => require(api, &format!("deploy with {flag}"), CLUSTER_VERSION_3).await,
        None => Ok(()),
    }
}

/// The cluster version never falls, so the result also holds after a change of leader.
pub async fn require(api: &Api, action: &str, required: u32) -> anyhow::Result<()> {
    compare(
        action,
        required,
        api.cluster.describe().await?.cluster_version,
    )
}

fn flag_of_version_3(request: &v1::DeployApplicationRequest) -> Option<&'static str> {
    [
        ("--require-connections", request.require_connections),
        ("--backfill", request.backfill.is_some()),
    ]
    .into_iter()
    .find_map(|(flag, is_set)| is_set.then_some(flag))
}

fn compare(action: &str, required: u32, cluster_version: u32) -> anyhow::Result<()> {
    let current = reported(cluster_version);
    if current >= required {
        return Ok(());
    }
    Err(VersionTooLow { required, current }).with_context(|| format!("cannot {action}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_cluster_cannot_require_connections() {
        let mut request = v1::DeployApplicationRequest::default();
        assert_eq!(flag_of_version_3(&request), None);
        request.require_connections = true;
        let flag = flag_of_version_3(&request).unwrap();
        for version in [0, 2] {
            let error = format!("{:#}", compare(flag, 3, version).unwrap_err());
            let expected = "--require-connections: this operation requires cluster version 3";
            assert!(error.contains(expected), "{error}");
        }
        compare(flag, 3, 3).unwrap();
    }
}
