//! Waits while a table throttles lookups, so that throttling does not count toward 'lookup.max-retries'.

use std::time::Duration;

use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use aws_smithy_runtime_api::client::result::SdkError;
use aws_smithy_types::error::metadata::ProvideErrorMetadata;
use weir_connectors_api::retry::{Delays, Retry};
use weir_connectors_support::aws::{Class, Failure};

/// As for the sink. The timeout of the lookup usually ends the wait earlier.
const THROTTLED_LIMIT: Duration = Duration::from_secs(900);

/// The waits of one lookup.
pub(super) struct Throttling {
    backoff: Delays,
}

impl Throttling {
    pub(super) fn new() -> Self {
        Self {
            backoff: Retry::CALLS.timeout(THROTTLED_LIMIT).backoff(),
        }
    }

    /// Returns the failure if it is not throttling, or if the throttling has lasted too long.
    pub(super) async fn wait(&mut self, failure: Failure) -> Result<(), Failure> {
        if failure.class != Class::Throttled {
            return Err(failure);
        }
        let Some(wait) = self.backoff.next() else {
            return Err(failure);
        };
        if self.backoff.failures().is_multiple_of(16) {
            tracing::warn!(%failure, "dynamodb: lookups are throttled; retrying");
        }
        tokio::time::sleep(wait).await;
        Ok(())
    }

    /// Repeats a call while it is throttled.
    pub(super) async fn call<T, E, F>(&mut self, call: impl Fn() -> F) -> Result<T, Failure>
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
        F: Future<Output = Result<T, SdkError<E, HttpResponse>>>,
    {
        loop {
            match call().await.map_err(|error| Failure::of_call(&error)) {
                Ok(answer) => return Ok(answer),
                Err(failure) => self.wait(failure).await?,
            }
        }
    }
}
