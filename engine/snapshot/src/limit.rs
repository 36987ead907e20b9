//! Time limits of the calls to a store.

use std::time::Duration;

use crate::{Result, SnapshotError};

/// One call with all its retries.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(90);
/// One request to S3, or the wait for the next piece of a download.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn limited<T>(
    action: &'static str,
    url: &str,
    call: impl Future<Output = T>,
) -> Result<T> {
    within(CALL_TIMEOUT, action, url, call).await
}

pub(crate) async fn within<T>(
    limit: Duration,
    action: &'static str,
    url: &str,
    call: impl Future<Output = T>,
) -> Result<T> {
    tokio::time::timeout(limit, call)
        .await
        .map_err(|_| SnapshotError::Timeout {
            action,
            url: url.to_owned(),
            seconds: limit.as_secs(),
        })
}
