//! The jars of a lock file in one directory.

use std::path::PathBuf;

use weir_common::config::JavaConfig;

use super::lock_file::Artifact;
use super::{Progress, Status, download, lock};
use crate::error::LibraryError;
use crate::line::Line;

pub struct Jars {
    /// Such as "the connector iceberg".
    pub title: String,
    pub line: Line,
    pub dir: PathBuf,
    pub artifacts: &'static [Artifact],
}

impl Jars {
    pub fn paths(&self) -> Vec<PathBuf> {
        let artifacts = self.artifacts.iter();
        artifacts.map(|artifact| artifact.path(&self.dir)).collect()
    }

    pub fn status(&self) -> Status {
        Status {
            dir: self.dir.clone(),
            bytes: self.artifacts.iter().map(|artifact| artifact.size).sum(),
            missing_bytes: self.missing().iter().map(|artifact| artifact.size).sum(),
        }
    }

    /// Downloads the jars that are missing.
    pub async fn complete(
        &self,
        config: &JavaConfig,
        progress: &dyn Progress,
    ) -> Result<(), LibraryError> {
        if !self.missing().is_empty() {
            let _lock = lock(self.line, &self.dir, progress).await?;
            download::all(config, &self.title, &self.dir, &self.missing(), progress).await?;
        }
        Ok(())
    }

    /// Replaces installed jars whose checksum is wrong.
    pub async fn repair(
        &self,
        config: &JavaConfig,
        progress: &dyn Progress,
    ) -> Result<(), LibraryError> {
        let mut damaged = Vec::new();
        for artifact in self.artifacts {
            if artifact.is_in(&self.dir) && !download::is_intact(artifact, &self.dir).await {
                damaged.push(artifact);
            }
        }
        if !damaged.is_empty() {
            let _lock = lock(self.line, &self.dir, progress).await?;
            download::all(config, &self.title, &self.dir, &damaged, progress).await?;
        }
        Ok(())
    }

    fn missing(&self) -> Vec<&'static Artifact> {
        self.artifacts
            .iter()
            .filter(|artifact| !artifact.is_in(&self.dir))
            .collect()
    }
}
