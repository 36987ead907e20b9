//! Forwards users' calls from a follower to the leader, so that a client needs to reach only one job manager.
//!
//! Calls are relayed without decoding, which preserves fields that only a newer release knows. A call is forwarded at most once and is never
//! retried here. It ends with the caller's deadline, the connection to the leader, or the election of another leader.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service, StdError};
use tonic::server::NamedService;
use weir_access::relay;
use weir_client::{LeaderChange, name_leader};
use weir_proto::transport::Channel;

use super::Api;
use crate::raft::RaftHandle;
use crate::raft::network::Links;

/// Every job manager serves this method itself.
const LOCAL_METHOD: &str = "/weir.v1.JobService/ReceiveResults";
const MAX_CALLS: usize = 8192;
/// After an orderly handover, the previous leader still answers its open calls.
const HANDOVER_GRACE: Duration = Duration::from_secs(1);

/// A service of the API as a job manager serves it in any role.
#[derive(Clone)]
pub struct Forwarding<S> {
    local: S,
    relay: Arc<Relay>,
}

struct Relay {
    raft: RaftHandle,
    links: Links,
    /// The last leader's address and the channel to it.
    channel: Mutex<Option<(String, Channel)>>,
    calls: Semaphore,
}

/// Why a call could not be forwarded.
struct Failure {
    reason: String,
    /// `None` if another leader would not help.
    change: Option<LeaderChange>,
}

impl<S> Forwarding<S> {
    /// `local` answers the calls that are not forwarded.
    pub fn new(local: S, api: &Api) -> Self {
        let relay = Arc::new(Relay {
            raft: api.raft.clone(),
            links: api.connections.links.clone(),
            channel: Mutex::default(),
            calls: Semaphore::new(MAX_CALLS),
        });
        Self { local, relay }
    }
}

impl<S: NamedService> NamedService for Forwarding<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for Forwarding<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.local.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let Some((leader, address)) = self.relay.target(&request) else {
            return Box::pin(self.local.call(request));
        };
        relay::prepare(
            &mut request,
            self.relay.raft.own().id,
            &self.relay.links.credentials,
        );
        let relay = Arc::clone(&self.relay);
        Box::pin(async move {
            let response = relay.forward(leader, &address, request).await;
            Ok(response.unwrap_or_else(|Failure { reason, change }| {
                let message = format!("cannot forward the call to the leader {address}: {reason}");
                // The client may have a route to the leader that this job manager lacks.
                let status = name_leader(Status::unavailable(message), &address);
                match change {
                    Some(change) => change.mark(status).into_http(),
                    None => status.into_http(),
                }
            }))
        })
    }
}

impl Relay {
    /// The ID and address of the leader, if the call has to go there.
    fn target(&self, request: &Request<Body>) -> Option<(u64, String)> {
        let leader = self.raft.status().borrow().leader;
        // Two job managers may each take the other for the leader.
        if leader == self.raft.own().id
            || relay::is_relayed(request.headers())
            || request.uri().path() == LOCAL_METHOD
        {
            return None;
        }
        Some((leader, self.raft.address_of(leader)?))
    }

    async fn forward(
        &self,
        leader: u64,
        address: &str,
        request: Request<Body>,
    ) -> Result<Response<Body>, Failure> {
        let _permit = self.calls.try_acquire().map_err(|_| Failure {
            reason: format!("{MAX_CALLS} calls are already in progress"),
            change: None,
        })?;
        tokio::select! {
            response = self.send(address, request) => response.map_err(transport_failure),
            () = self.replaced(leader) => Err(Failure {
                reason: "another job manager became the leader".to_owned(),
                change: Some(LeaderChange::Interrupted),
            }),
        }
    }

    async fn send(
        &self,
        address: &str,
        request: Request<Body>,
    ) -> Result<Response<Body>, StdError> {
        let mut channel = self.channel(address)?;
        std::future::poll_fn(|context| channel.poll_ready(context)).await?;
        Ok(channel.call(request).await?)
    }

    fn channel(&self, address: &str) -> Result<Channel, StdError> {
        let mut cached = self.channel.lock();
        match &*cached {
            Some((known, channel)) if known == address => Ok(channel.clone()),
            _ => {
                let channel = self.links.channel(address)?.without_token();
                *cached = Some((address.to_owned(), channel.clone()));
                Ok(channel)
            }
        }
    }

    /// Waits until a job manager other than `leader` leads.
    async fn replaced(&self, leader: u64) {
        let mut status = self.raft.status();
        let changed = status.wait_for(|status| status.leader != 0 && status.leader != leader);
        if changed.await.is_err() {
            // Raft has stopped here, perhaps because this very call removed this job manager.
            return std::future::pending().await;
        }
        tokio::time::sleep(HANDOVER_GRACE).await;
    }
}

fn transport_failure(error: StdError) -> Failure {
    let mut cause: &(dyn std::error::Error + 'static) = &*error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    Failure {
        reason: cause.to_string(),
        change: Some(LeaderChange::of_transport(&*error)),
    }
}
