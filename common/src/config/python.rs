//! The Python installation that runs user functions.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Python on a task manager.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PythonConfig {
    /// The interpreter for all jobs. It takes precedence over a job's `python.executable` setting.
    pub executable: Option<PathBuf>,
}
