//! The process backend as its task managers see it.

use std::fs::File;
use std::io;
use std::time::Duration;

use tokio::net::UnixListener;
use tokio::time::Instant;
use weir_common::config::Config;

use super::ProcessError;
use super::directory::{InstanceDirectory, supervisor_lock};
use super::launch::{CONFIG_VARIABLE, DIRECTORY_VARIABLE};

const SUPERVISOR_POLL: Duration = Duration::from_millis(500);

/// The complete configuration of this process, if the process backend started it.
pub fn inherited_config() -> Result<Option<Config>, ProcessError> {
    let json = std::env::var(CONFIG_VARIABLE).ok();
    Ok(json.as_deref().map(serde_json::from_str).transpose()?)
}

/// A process that the process backend started. SIGHUP tells it to exit without draining.
pub struct Provisioned(InstanceDirectory);

impl Provisioned {
    /// `None` if this process was started in another way.
    pub fn current() -> Option<Self> {
        let path = std::env::var_os(DIRECTORY_VARIABLE)?;
        Some(Self(InstanceDirectory(path.into())))
    }

    /// The job manager connects to this socket and expects the Prometheus page.
    pub fn listen_for_scrapes(&self) -> io::Result<UnixListener> {
        UnixListener::bind(&self.0.metrics_socket()?.path)
    }

    /// Leaves the reason for an exit where the job manager finds it.
    pub fn report_failure(&self, reason: &str) {
        self.0.write_exit_reason(reason);
    }

    /// Returns when no job manager has supervised this process for `timeout`.
    pub async fn orphaned(&self, timeout: Duration) {
        let mut supervised_at = Instant::now();
        loop {
            tokio::time::sleep(SUPERVISOR_POLL).await;
            if self.is_supervised() {
                supervised_at = Instant::now();
            } else if supervised_at.elapsed() >= timeout {
                return;
            }
        }
    }

    fn is_supervised(&self) -> bool {
        let Some(root) = self.0.0.parent() else {
            return false;
        };
        match File::open(supervisor_lock(root)) {
            Ok(lock) => lock.try_lock().is_err(),
            // Running out of file descriptors says nothing about the job manager.
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        }
    }
}
