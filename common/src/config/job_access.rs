//! The secrets and local paths that jobs may use.

use std::path::PathBuf;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

/// Where `${secret:NAME}` is looked up. Directories take precedence over the environment.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SecretsConfig {
    /// Directories with one file per secret, searched in order.
    pub directories: Vec<PathBuf>,
    /// Environment variables with this prefix are secrets.
    #[serde(deserialize_with = "prefix")]
    pub env_prefix: Option<String>,
}

/// The local files and directories that jobs may name.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LocalPathsConfig {
    /// Jobs may use only paths in these directories. Absent: any path that is not denied.
    pub allowed: Option<Vec<PathBuf>>,
    /// Denied in addition to Weir's own data and credentials.
    pub denied: Vec<PathBuf>,
    /// The file that this configuration was loaded from. It can hold credentials.
    #[serde(skip)]
    pub config_file: Option<PathBuf>,
}

fn prefix<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let prefix = Option::<String>::deserialize(deserializer)?;
    match prefix.as_deref() {
        Some(text) if "WEIR_".starts_with(text) => Err(D::Error::custom(
            "this prefix would let jobs read Weir's own settings; use one such as WEIR_SECRET_",
        )),
        _ => Ok(prefix),
    }
}
