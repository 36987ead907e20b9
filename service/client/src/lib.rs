//! The client of the job managers' API, for every Rust caller.
//!
//! A call passes through these `tower` layers:
//!
//! 1. `retry` repeats it during a leader change, unless it could take effect twice.
//! 2. `search` sends each attempt to the job manager that most likely leads, and limits its time.
//! 3. `weir_proto::transport` adds the token and TLS.
//!
//! A caller inside a job manager has only the first layer, on top of that job manager's own services.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod backfill;
mod leader;
mod methods;
mod recovery;
mod retry;
mod search;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response};
use tonic::Status;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{Service, ServiceExt};
use weir_common::limits::EXCHANGE_MESSAGE_BYTES;
use weir_common::row_values::HIDE_KEY;
use weir_proto::transport::{Credentials, TransportError};
use weir_proto::v1::application_service_client::ApplicationServiceClient;
use weir_proto::v1::catalog_service_client::CatalogServiceClient;
use weir_proto::v1::inspect_service_client::InspectServiceClient;
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_proto::v1::monitor_service_client::MonitorServiceClient;
use weir_proto::v1::program_service_client::ProgramServiceClient;
use weir_proto::v1::sql_service_client::SqlServiceClient;

pub use backfill::{BackfillStartError, backfill_from, parse_time};
pub use leader::{LeaderChange, Leaders, leader_of, name_leader};
pub use methods::{FRAME_HEADER_BYTES, Method};
pub use recovery::recovery_errors;
pub use retry::Outage;
use retry::Patience;
use search::LeaderSearch;

/// Covers a leader election and the restart of a job manager.
const REMOTE_WAIT: Duration = Duration::from_secs(20);
/// Shorter than the timeouts of the dashboard and of HTTP clients, so that they can show the cause.
const LOCAL_WAIT: Duration = Duration::from_secs(10);

/// Makes one attempt of a call. It fails only with `UNAVAILABLE`; other statuses are responses.
type Attempts = BoxCloneSyncService<Request<Body>, Response<Body>, Status>;

/// A gRPC channel to the leading job manager. Clones share the connection and what is known of the leader.
#[derive(Clone)]
pub struct Client {
    attempts: Attempts,
    patience: Patience,
}

macro_rules! stubs {
    ($($name:ident: $stub:ident,)*) => {$(
        #[doc = concat!("A `", stringify!($stub), "` on this channel.")]
        pub fn $name(&self) -> $stub<Self> {
            $stub::new(self.clone()).max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
        }
    )*};
}

impl Client {
    /// A client of the job managers at `addresses` (`HOST:PORT`). It connects with the first call. Needs a Tokio runtime.
    ///
    /// # Errors
    /// If there is no address, or one is malformed.
    pub fn new(addresses: &[String], credentials: Credentials) -> Result<Self, TransportError> {
        let search = LeaderSearch::new(addresses, credentials)?;
        let attempt = move |request: Request<Body>| search.clone().attempt(request);
        Ok(Self {
            attempts: Attempts::new(tower::service_fn(attempt)),
            patience: Patience::new(REMOTE_WAIT, Some(addresses.join(", ").into())),
        })
    }

    /// A client inside a job manager, which forwards calls to the leader itself. Attempts have no time limit.
    pub fn local<S>(services: S) -> Self
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
        S: Clone + Send + Sync + 'static,
        S::Future: Send + 'static,
    {
        let attempts = services
            .map_err(|never| -> Status { match never {} })
            .map_result(|result| retry::available(result?));
        Self {
            attempts: Attempts::new(attempts),
            patience: Patience::new(LOCAL_WAIT, None),
        }
    }

    /// Changes for how long a call is repeated after its first failure.
    #[must_use]
    pub fn waiting_for(mut self, limit: Duration) -> Self {
        self.patience.limit = limit;
        self
    }

    /// Asks for answers without row values, for a caller that shows them to others.
    #[must_use]
    pub fn hiding_row_values(mut self) -> Self {
        self.attempts = Attempts::new(self.attempts.map_request(|mut request: Request<Body>| {
            let value = HeaderValue::from_static("true");
            request.headers_mut().insert(HIDE_KEY, value);
            request
        }));
        self
    }

    /// Calls `report` now and then while a call waits for a job manager.
    #[must_use]
    pub fn reporting(mut self, report: impl Fn(Outage<'_>) + Send + Sync + 'static) -> Self {
        self.patience.report = Some(Arc::new(report));
        self
    }

    /// Repeats an idempotent call whose request is a stream. The channel cannot, because it does not keep the stream.
    ///
    /// # Errors
    /// The error of the last attempt.
    pub async fn repeating<T, F>(&self, attempt: impl FnMut() -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        self.patience.repeat(true, attempt).await
    }

    stubs! {
        applications: ApplicationServiceClient,
        catalog: CatalogServiceClient,
        inspect: InspectServiceClient,
        jobs: JobServiceClient,
        monitor: MonitorServiceClient,
        programs: ProgramServiceClient,
        sql: SqlServiceClient,
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Service<Request<Body>> for Client {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let (attempts, patience) = (self.attempts.clone(), self.patience.clone());
        Box::pin(async move {
            let answer = retry::call(attempts, &patience, request).await;
            Ok(answer.unwrap_or_else(Status::into_http))
        })
    }
}
