//! Sends one attempt of a call to the job manager that most likely leads.

use std::error::Error;
use std::sync::Arc;

use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use parking_lot::Mutex;
use tonic::body::Body;
use tonic::{Code, Status};
use tower::{BoxError, ServiceExt};
use weir_common::limits::{CONTROL_CALL_TIMEOUT, EXCHANGE_MESSAGE_BYTES};
use weir_common::problem::{Action, ErrorCode, Problem, with_causes};
use weir_proto::transport::{Channel, Credentials, TransportError, tls_hint};

use crate::leader::{LeaderChange, Leaders, leader_of};
use crate::methods::{FRAME_HEADER_BYTES, Method};
use crate::retry::{available, timed_out};

/// The HTTP port drops a connection just as a server with TLS does.
const PORT_HINT: &str = "; otherwise check that the port is the job manager's, not the dashboard's";

#[derive(Clone)]
pub struct LeaderSearch {
    credentials: Credentials,
    known: Arc<Mutex<Known>>,
}

struct Known {
    leaders: Leaders,
    /// To the current job manager, for unary calls.
    connection: Option<Channel>,
    /// A job manager has accepted a connection, so the service was started and its address is right.
    has_connected: bool,
}

impl LeaderSearch {
    pub fn new(addresses: &[String], credentials: Credentials) -> Result<Self, TransportError> {
        for address in addresses {
            credentials.connect(address)?;
        }
        let leaders = Leaders::new(addresses);
        let known = Known {
            leaders: leaders.ok_or_else(|| TransportError::Address(String::new()))?,
            connection: None,
            has_connected: false,
        };
        let known = Arc::new(Mutex::new(known));
        Ok(Self { credentials, known })
    }

    pub async fn attempt(self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let method = Method::find(request.uri().path());
        let is_unary = method.as_ref().is_some_and(Method::is_unary);
        let timeout = method.map_or(CONTROL_CALL_TIMEOUT, |method| method.timeout());
        let (address, channel) = self.connect(is_unary);
        let answer = match channel {
            Ok(channel) => {
                match tokio::time::timeout(timeout, send(channel, request, is_unary)).await {
                    Ok(Ok(response)) => {
                        self.known.lock().has_connected = true;
                        available(response)
                    }
                    Ok(Err(error)) => Err(self.transport_failure(&address, &*error)),
                    // The job manager is paused or cut off, and another one may lead by now.
                    Err(_) => Err(timed_out(&address, timeout)),
                }
            }
            Err(error) => {
                Err(LeaderChange::NotDelivered.mark(Status::unavailable(error.to_string())))
            }
        };
        self.learn(&address, answer.as_ref().err());
        answer.map(|response| self.explain_refusal(&address, response))
    }

    /// A stream gets its own connection, because one that is not read would use up the flow control window.
    fn connect(&self, is_unary: bool) -> (String, Result<Channel, TransportError>) {
        let mut known = self.known.lock();
        let address = known.leaders.current().to_owned();
        let shared = known.connection.clone().filter(|_| is_unary);
        let channel = shared.map_or_else(|| self.credentials.connect(&address), Ok);
        if is_unary {
            known.connection = channel.as_ref().ok().cloned();
        }
        (address, channel)
    }

    fn learn(&self, address: &str, failure: Option<&Status>) {
        let mut known = self.known.lock();
        // A concurrent call may have moved on already.
        if known.leaders.current() != address {
            return;
        }
        match failure {
            None => known.leaders.confirm(),
            Some(status) => {
                known.leaders.advance(leader_of(status));
                known.connection = None;
            }
        }
    }

    fn transport_failure(&self, address: &str, error: &(dyn Error + 'static)) -> Status {
        let reason = with_causes(error.to_string(), error.source());
        let mut problem = Problem::new(ErrorCode::Unreachable, format!("{address}: {reason}"));
        let change = LeaderChange::of_transport(error);
        let mut known = self.known.lock();
        known.has_connected |= change == LeaderChange::Interrupted;
        let has_tls = self.credentials.tls.is_some();
        if let Some(hint) = tls_hint(&reason, has_tls) {
            let port = if has_tls { "" } else { PORT_HINT };
            problem = problem.wrapped(|text| format!("{text}; {hint}{port}"));
        } else if is_refused(error) && !known.has_connected {
            let text = "start the service with `weir serve`, or pass --jobmanager";
            problem = problem.with_remedy(Action::StartService.worded(text));
        }
        change.mark(problem.into())
    }

    /// Adds what only the client knows to a refusal.
    fn explain_refusal(&self, address: &str, response: Response<Body>) -> Response<Body> {
        // Another HTTP/2 server sends no gRPC status.
        let foreign =
            (response.status() == StatusCode::NOT_FOUND).then(|| Status::unimplemented(""));
        let Some(status) = Status::from_header_map(response.headers()).or(foreign) else {
            return response;
        };
        let problem = match status.code() {
            Code::Unimplemented => Problem::new(
                ErrorCode::Unimplemented,
                format!(
                    "{address} does not implement this call: it is not a job manager (see \
                     jobmanager.bind, port 6123 by default), or it runs another version of Weir"
                ),
            ),
            Code::Unauthenticated if self.credentials.token.is_some() => {
                let text = "check the token in WEIR_TOKEN, WEIR_TOKEN_FILE or auth.token_file";
                Problem::from(status).with_remedy(Action::CheckToken.worded(text))
            }
            Code::Unauthenticated => Problem::from(status)
                .with_remedy(Action::Authenticate.worded(
                "set WEIR_TOKEN to a token or WEIR_TOKEN_FILE to a file that holds one, or use a \
                 client certificate that has a role (tls.certificate and tls.key)",
            )),
            _ => return response,
        };
        Status::from(problem).into_http()
    }
}

/// Receives a unary response whole, so that a connection that breaks in the middle fails the attempt.
async fn send(
    channel: Channel,
    request: Request<Body>,
    is_unary: bool,
) -> Result<Response<Body>, BoxError> {
    let response = channel.oneshot(request).await?;
    if !is_unary {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body = Limited::new(body, FRAME_HEADER_BYTES + EXCHANGE_MESSAGE_BYTES);
    Ok(Response::from_parts(head, Body::new(body.collect().await?)))
}

fn is_refused(error: &(dyn Error + 'static)) -> bool {
    std::iter::successors(Some(error), |&error| error.source())
        .filter_map(|cause| cause.downcast_ref::<std::io::Error>())
        .any(|cause| cause.kind() == std::io::ErrorKind::ConnectionRefused)
}
