//! Questions that stand in front of all work: whether a table or a stream is there, and what it is like.

use std::time::Duration;

use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use aws_smithy_runtime_api::client::result::SdkError;
use aws_smithy_types::error::metadata::ProvideErrorMetadata;
use futures::TryFutureExt;
use weir_connectors_api::retry::Retry;

use super::{Class, Failure};

const RETRY: Retry = Retry::new(Duration::from_millis(100), Duration::from_secs(2)).max_retries(7);

/// Asks again as long as the service is only unwell: a job that starts then need not fail.
///
/// # Errors
/// The last failure.
pub async fn ask<T, E, F>(mut call: impl FnMut() -> F) -> Result<T, Failure>
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
    F: Future<Output = Result<T, SdkError<E, HttpResponse>>>,
{
    let attempt = || call().map_err(|error| Failure::of_call(&error));
    RETRY.run(attempt, Failure::is_retryable).await
}

/// [`ask`] for a writer, which can do without the answer. `None` if the service withholds it: who may write need not have the right to ask, and an
/// account may ask only a few times a second, which is less than the subtasks of a large job do.
///
/// # Errors
/// Any other last failure.
pub async fn ask_if_allowed<T, E, F>(call: impl FnMut() -> F) -> Result<Option<T>, Failure>
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
    F: Future<Output = Result<T, SdkError<E, HttpResponse>>>,
{
    match ask(call).await {
        Err(failure) if failure.is_forbidden() || failure.class == Class::Throttled => Ok(None),
        answer => answer.map(Some),
    }
}
