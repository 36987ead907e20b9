//! What the commands about jobs have in common.

use weir_common::config::Config;
use weir_session::Cluster;
pub use weir_session::jobs::{has_ended, state_name};

use crate::args::JobCommand;

impl JobCommand {
    /// The cluster, and the job's ID.
    pub async fn resolve(&self, config: &Config) -> anyhow::Result<(Cluster, String)> {
        let cluster = super::connect(config, &self.cluster.jobmanager)?;
        let id = cluster.resolve(&self.job).await?;
        Ok((cluster, id))
    }
}

/// Resolves a relative path against the caller's directory, which is not the job manager's.
pub fn absolute(directory: Option<&str>) -> anyhow::Result<String> {
    match directory {
        None => Ok(String::new()),
        Some(url) if url.contains("://") => Ok(url.to_owned()),
        // Flink prints local paths in this form.
        Some(url) if url.starts_with("file:/") => Ok(url.replacen("file:/", "file:///", 1)),
        Some(path) => Ok(std::path::absolute(path)?.to_string_lossy().into_owned()),
    }
}
