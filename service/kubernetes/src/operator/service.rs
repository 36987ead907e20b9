//! The client of the job managers' `ApplicationService`.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tonic::{Code, Response, Status};
use weir_common::limits::CONTROL_MESSAGE_BYTES;
use weir_proto::transport::{Channel, Credentials};
use weir_proto::v1;
use weir_proto::v1::application_service_client::ApplicationServiceClient;

use super::conditions::Finding;
use crate::Error;
use crate::error::with_causes;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Includes starting a task manager, downloading a runtime library and running a program's main().
const DEPLOY_TIMEOUT: Duration = Duration::from_secs(1800);
/// Together they cover a leader election, which then does not show in any status.
const TRIES: usize = 6;
const RETRY_DELAY: Duration = Duration::from_millis(500);

pub(super) type Client = ApplicationServiceClient<Channel>;

/// Why a call failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CallError {
    /// The same request would fail again.
    Refused(String),
    /// The request may succeed later.
    Temporary(Finding),
}

impl CallError {
    pub fn into_finding(self) -> Finding {
        match self {
            Self::Refused(message) => Finding::bad("Refused", message),
            Self::Temporary(finding) => finding,
        }
    }
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        let cause = std::error::Error::source(&status);
        let message = with_causes(status.message().to_owned(), cause);
        Self::Temporary(match status.code() {
            Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::NotFound
            | Code::AlreadyExists
            | Code::OutOfRange => return Self::Refused(message),
            Code::Aborted | Code::ResourceExhausted => Finding::waiting("Waiting", message),
            Code::Unauthenticated | Code::PermissionDenied => {
                Finding::unknown("AccessDenied", message)
            }
            Code::Unimplemented => Finding::unknown(
                "JobManagerUnavailable",
                "the job manager does not support applications; upgrade it",
            ),
            _ => Finding::unknown("JobManagerUnavailable", message),
        })
    }
}

/// Any job manager will do, because followers forward calls to the leader.
pub(super) struct Service {
    clients: Vec<Client>,
    current: AtomicUsize,
}

impl Service {
    pub fn new(addresses: &[String], credentials: &Credentials) -> Result<Self, Error> {
        if addresses.is_empty() {
            return Err(Error::Connection("no address is given".to_owned()));
        }
        let connect = |address: &String| {
            let channel = credentials.connect(address);
            let channel = channel.map_err(|error| Error::Connection(error.to_string()))?;
            Ok(Client::new(channel)
                .max_decoding_message_size(CONTROL_MESSAGE_BYTES)
                .max_encoding_message_size(CONTROL_MESSAGE_BYTES))
        };
        Ok(Self {
            clients: addresses
                .iter()
                .map(connect)
                .collect::<Result<_, Error>>()?,
            current: AtomicUsize::new(0),
        })
    }

    /// `call` may run several times, so a request that changes something needs a request ID.
    pub async fn call<R: Clone, T, F>(
        &self,
        request: R,
        call: impl Fn(Client, R) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_within(CALL_TIMEOUT, request, call).await
    }

    pub async fn deploy(
        &self,
        request: v1::DeployApplicationRequest,
    ) -> Result<v1::DeployApplicationResponse, Status> {
        let deploy = |mut client: Client, request: v1::DeployApplicationRequest| async move {
            client.deploy_application(request).await
        };
        self.call_within(DEPLOY_TIMEOUT, request, deploy).await
    }

    async fn call_within<R: Clone, T, F>(
        &self,
        timeout: Duration,
        request: R,
        call: impl Fn(Client, R) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut tries = 1;
        loop {
            let index = self.current.load(Ordering::Relaxed);
            let pending = call(self.clients[index].clone(), request.clone());
            let status = match tokio::time::timeout(timeout, pending).await {
                Ok(Ok(response)) => return Ok(response.into_inner()),
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded("the call to the job manager timed out"),
            };
            let is_down = matches!(
                status.code(),
                Code::Unavailable | Code::Cancelled | Code::Unknown
            );
            if is_down || status.code() == Code::DeadlineExceeded {
                self.current
                    .store((index + 1) % self.clients.len(), Ordering::Relaxed);
            }
            if !is_down || tries == TRIES {
                return Err(status);
            }
            tries += 1;
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    pub async fn application(
        &self,
        name: &str,
    ) -> Result<Option<v1::GetApplicationResponse>, Status> {
        let name = name.to_owned();
        let call = |mut client: Client, request: v1::GetApplicationRequest| async move {
            client.get_application(request).await
        };
        found(self.call(v1::GetApplicationRequest { name }, call).await)
    }

    /// The operation that the request with this ID began, if there is one.
    pub async fn operation(
        &self,
        name: &str,
        request_id: &str,
    ) -> Result<Option<v1::ApplicationOperation>, Status> {
        let name = name.to_owned();
        let call = |mut client: Client, request: v1::GetHistoryRequest| async move {
            client.get_history(request).await
        };
        let history = found(self.call(v1::GetHistoryRequest { name }, call).await)?;
        let mut operations = history.into_iter().flat_map(|it| it.operations);
        Ok(operations.find(|operation| operation.request_id == request_id))
    }

    pub async fn snapshot(
        &self,
        name: &str,
        snapshot: &str,
    ) -> Result<Option<v1::ApplicationSnapshot>, Status> {
        let name = name.to_owned();
        let call = |mut client: Client, request: v1::ListSnapshotsRequest| async move {
            client.list_snapshots(request).await
        };
        let list = found(self.call(v1::ListSnapshotsRequest { name }, call).await)?;
        let mut snapshots = list.into_iter().flat_map(|it| it.snapshots);
        Ok(snapshots.find(|it| it.name == snapshot))
    }
}

/// No application can have an invalid name.
fn found<T>(result: Result<T, Status>) -> Result<Option<T>, Status> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(status) if matches!(status.code(), Code::NotFound | Code::InvalidArgument) => Ok(None),
        Err(status) => Err(status),
    }
}
