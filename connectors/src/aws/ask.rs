//! Questions that stand in front of all work: whether a table or a stream is there, and what it is like.

use std::time::Duration;

use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use aws_smithy_runtime_api::client::result::SdkError;
use aws_smithy_types::error::metadata::ProvideErrorMetadata;

use super::{Backoff, Class, Failure};

const ATTEMPTS: u32 = 8;
const FIRST_WAIT: Duration = Duration::from_millis(100);
const LONGEST_WAIT: Duration = Duration::from_secs(2);

/// Asks again as long as the service is only unwell: a job that starts then need not fail.
///
/// # Errors
/// The last failure.
pub(crate) async fn ask<T, E, F>(mut call: impl FnMut() -> F) -> Result<T, Failure>
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
    F: Future<Output = Result<T, SdkError<E, HttpResponse>>>,
{
    let mut backoff = Backoff::new(FIRST_WAIT, LONGEST_WAIT);
    loop {
        let answer = call().await.map_err(|error| Failure::of_call(&error));
        match answer {
            Err(failure) if failure.is_retryable() && backoff.failures() + 1 < ATTEMPTS => {
                tokio::time::sleep(backoff.next_wait()).await;
            }
            answer => return answer,
        }
    }
}

/// [`ask`] for a writer, which can do without the answer. `None` if the service withholds it: who may write need not have the right to ask, and an
/// account may ask only a few times a second, which is less than the subtasks of a large job do.
///
/// # Errors
/// Any other last failure.
pub(crate) async fn ask_if_allowed<T, E, F>(call: impl FnMut() -> F) -> Result<Option<T>, Failure>
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
    F: Future<Output = Result<T, SdkError<E, HttpResponse>>>,
{
    match ask(call).await {
        Err(failure) if failure.is_forbidden() || failure.class == Class::Throttled => Ok(None),
        answer => answer.map(Some),
    }
}
