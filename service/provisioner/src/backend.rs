//! The interface to whatever runs task managers.

use async_trait::async_trait;

/// A task manager to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceSpec {
    /// A unique DNS label of at most 20 characters. Becomes `taskmanager.instance`.
    pub name: String,
    /// Its [parts](crate::PoolName) become `taskmanager.pool` and `taskmanager.profile`. `None` is the shared pool.
    pub pool: Option<String>,
}

/// A task manager as its backend sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Instance {
    /// As in its [`InstanceSpec`].
    pub name: String,
    /// As in its [`InstanceSpec`].
    pub pool: Option<String>,
    pub state: InstanceState,
    /// A new instance would differ from it, for example in its image. It is replaced.
    pub outdated: bool,
}

/// The life cycle of an instance. Instances are never restarted; the provisioner replaces them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InstanceState {
    /// Its process has not started. Holds the obstacle, such as a failed image pull, if known.
    Pending(Option<String>),
    Running,
    /// It was asked to stop and has not exited yet.
    Stopping,
    /// Its process has ended for this reason. It is listed until [`Backend::stop`] removes it.
    Exited(String),
}

/// How to stop an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopMode {
    /// SIGTERM: the task manager moves its jobs to others and then exits.
    Drain,
    /// At once, for an instance that does not respond or has already exited.
    Kill,
}

/// A failed backend operation. The message says what failed and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BackendError(pub String);

/// Starts, lists and stops the task managers of one cluster.
///
/// Only the leader calls it. The caller bounds each call with a timeout and retries with backoff.
#[async_trait]
pub trait Backend: Send + Sync {
    /// Slots of each task manager that it starts.
    fn slots(&self) -> u32;

    /// All instances of this cluster, including those that earlier leaders started. The result
    /// must reflect every call to [`Self::start`] that has returned.
    async fn list(&self) -> Result<Vec<Instance>, BackendError>;

    /// Creates an instance, without waiting for it to run.
    async fn start(&self, spec: &InstanceSpec) -> Result<(), BackendError>;

    /// Stops an instance and removes what is left of it, without waiting for it to exit.
    /// Idempotent, and succeeds for an unknown name.
    async fn stop(&self, name: &str, mode: StopMode) -> Result<(), BackendError>;
}
