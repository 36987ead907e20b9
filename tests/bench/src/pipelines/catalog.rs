//! A temporary Iceberg REST catalog on loopback (`tests/services/iceberg-rest.sh`), with a local warehouse.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::free_port;
use crate::process::run;
use anyhow::Context;
use iceberg::spec::{FormatVersion, Manifest, ManifestList};
use serde_json::Value;
use tokio::runtime::Runtime;

/// The first start downloads the server.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(900);
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Dropping it stops the server.
pub struct Catalog {
    pub endpoint: String,
    stop: Command,
    client: reqwest::Client,
    runtime: Runtime,
    seen_snapshot: Value,
}

impl Catalog {
    pub fn start(root: &Path, directory: &Path, warehouse_url: &str) -> anyhow::Result<Self> {
        let port = free_port()?;
        let script = |action: &str| {
            let mut command = Command::new(root.join("tests/services/iceberg-rest.sh"));
            command
                .arg(action)
                .env("WEIR_RUN", directory)
                .env("ICEBERG_PORT", port.to_string())
                .env("ICEBERG_WAREHOUSE", warehouse_url);
            command
        };
        let client = reqwest::Client::builder().no_proxy().timeout(CALL_TIMEOUT);
        let catalog = Self {
            endpoint: format!("http://127.0.0.1:{port}"),
            stop: script("stop"),
            client: client.build()?,
            runtime: Runtime::new()?,
            seen_snapshot: Value::Null,
        };
        run(&mut script("start"), None, SCRIPT_TIMEOUT).context("cannot start the catalog")?;
        Ok(catalog)
    }

    /// All data files of the current snapshot, or none if it has not changed since the last call.
    pub fn poll_files(&mut self) -> anyhow::Result<Vec<PathBuf>> {
        let table = self.runtime.block_on(self.load_table())?;
        let (metadata, mut files) = (&table["metadata"], Vec::new());
        let id = &metadata["current-snapshot-id"];
        let mut snapshots = metadata["snapshots"].as_array().into_iter().flatten();
        let current = snapshots.find(|snapshot| snapshot["snapshot-id"] == *id);
        if let Some(list) = current.and_then(|snapshot| snapshot["manifest-list"].as_str())
            && self.seen_snapshot != *id
        {
            self.seen_snapshot = id.clone();
            let list = std::fs::read(local(list))?;
            for file in ManifestList::parse_with_version(&list, FormatVersion::V2)?.entries() {
                let manifest = Manifest::parse_avro(&std::fs::read(local(&file.manifest_path))?)?;
                let entries = manifest.entries().iter();
                files.extend(entries.map(|entry| local(entry.file_path())));
            }
        }
        Ok(files)
    }

    /// Null until the job has created the table.
    async fn load_table(&self) -> reqwest::Result<Value> {
        let url = format!("{}/v1/namespaces/bench/tables/results", self.endpoint);
        let response = self.client.get(url).send().await?;
        if response.status() == reqwest::StatusCode::NOT_FOUND {
            return Ok(Value::Null);
        }
        response.error_for_status()?.json().await
    }
}

fn local(url: &str) -> PathBuf {
    url.trim_start_matches("file:").into()
}

impl Drop for Catalog {
    fn drop(&mut self) {
        if let Err(error) = run(&mut self.stop, None, SCRIPT_TIMEOUT) {
            eprintln!("cannot stop the catalog: {error:#}");
        }
    }
}
