//! Timeouts and concurrency limits for the calls of users.

use std::convert::Infallible;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tonic::Status;
use tower::limit::GlobalConcurrencyLimitLayer;
use tower::load_shed::error::Overloaded;
use tower::{Service, ServiceBuilder, ServiceExt};

/// The budget of one class of calls, shared by all connections. Classes do not compete with each other.
#[derive(Clone)]
pub struct Limit {
    calls: usize,
    concurrency: GlobalConcurrencyLimitLayer,
    timeout: Duration,
}

impl Limit {
    pub fn new(calls: usize, timeout: Duration) -> Self {
        Self {
            calls,
            concurrency: GlobalConcurrencyLimitLayer::new(calls),
            timeout,
        }
    }

    /// Calls `service`. Fails with `UNAVAILABLE` if too many calls are in progress, and with `DEADLINE_EXCEEDED`.
    pub fn call<S, R>(
        &self,
        service: S,
        request: R,
    ) -> BoxFuture<'static, Result<S::Response, Status>>
    where
        S: Service<R, Error = Infallible> + Send + 'static,
        S::Future: Send,
        R: Send + 'static,
    {
        let (calls, timeout) = (self.calls, self.timeout);
        let explain = move |error: tower::BoxError| match error.is::<Overloaded>() {
            true => Status::unavailable(format!(
                "the server is overloaded: {calls} similar calls are in progress; try again later"
            )),
            false => Status::deadline_exceeded(format!("the call timed out after {timeout:?}")),
        };
        let limited = ServiceBuilder::new()
            .load_shed()
            .layer(self.concurrency.clone())
            .timeout(timeout)
            .service(service);
        let response = limited.oneshot(request);
        Box::pin(response.map(move |result| result.map_err(explain)))
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    #[tokio::test]
    async fn sheds_excess_calls_and_frees_the_slot_after_a_timeout() {
        let limit = Limit::new(1, Duration::from_millis(20));
        let hangs = tower::service_fn(|()| std::future::pending::<Result<(), Infallible>>());
        let answers = tower::service_fn(|()| std::future::ready(Ok::<(), Infallible>(())));
        let mut first = limit.call(hangs, ());
        assert!((&mut first).now_or_never().is_none());
        let shed = limit.call(answers, ()).await.unwrap_err();
        assert_eq!(shed.code(), Code::Unavailable);
        assert_eq!(first.await.unwrap_err().code(), Code::DeadlineExceeded);
        limit.call(answers, ()).await.unwrap();
    }
}
