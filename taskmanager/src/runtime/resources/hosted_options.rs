//! How a task manager hosts Flink's operators.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use weir_common::config::{Config, JavaConfig};
use weir_common::ids::JobId;

#[derive(Clone)]
pub struct HostedOptions {
    pub java: JavaConfig,
    /// The interpreter for PyFlink operators.
    pub python_executable: Option<PathBuf>,
    /// How long Java may take to close a cancelled attempt.
    pub cancel_timeout: Duration,
    /// Called when only the end of the process can stop a job's code.
    pub on_stuck: Option<Arc<dyn Fn(Stuck) + Send + Sync>>,
    /// Heap for all caches of keyed state. Default: the same budget as for native operators.
    pub working_set_bytes: Option<u64>,
}

/// A job's code ignores cancellation, or the Java runtime has died.
#[derive(Debug, Clone)]
pub struct Stuck {
    pub job: JobId,
    pub message: String,
}

impl HostedOptions {
    pub fn new(config: &Config) -> Self {
        Self {
            java: config.java.clone(),
            python_executable: config.python.executable.clone(),
            cancel_timeout: Duration::from_millis(config.worker.cancel_timeout_ms),
            on_stuck: None,
            working_set_bytes: None,
        }
    }

    pub(crate) fn report_stuck(&self, job: &JobId, message: String) {
        tracing::error!(%job, "{message}");
        if let Some(on_stuck) = &self.on_stuck {
            let job = job.clone();
            on_stuck(Stuck { job, message });
        }
    }
}
