//! Where work runs that may block.

use tokio::task::JoinError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threads {
    Dedicated,
    /// Everything runs on the runtime's thread, so that a simulation controls the order.
    Simulated,
}

impl Threads {
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        match self {
            Self::Dedicated => tokio::task::spawn_blocking(work).await,
            Self::Simulated => Ok(work()),
        }
    }
}
