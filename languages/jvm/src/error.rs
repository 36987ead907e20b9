//! Errors of the JVM and of the bridge.

/// The JVM cannot be started, or an entry point has failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum JvmError {
    #[error("cannot start the JVM at {library}: {reason}")]
    Start { library: String, reason: String },
    #[error("a JVM with other options already runs in this process")]
    AlreadyStarted,
    /// Has the Java stack trace.
    #[error("{class} failed: {reason}")]
    EntryPoint { class: String, reason: String },
}
