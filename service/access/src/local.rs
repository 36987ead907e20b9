//! Calls to the gRPC API from inside a job manager, on behalf of a user.
//!
//! Such a call passes through the same layer as one from the network, so roles, limits and the audit log apply, and a
//! follower forwards it with the user's credentials. The job manager's own identity is never involved.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use http::header::AUTHORIZATION;
use http::{Request, Response};
use parking_lot::RwLock;
use tonic::Status;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{Service, ServiceExt};
use weir_proto::transport::Peer;

use crate::Principal;
use crate::identity::Evidence;

type Services = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// A user on whose behalf calls can be made. Only this crate creates one, from the credentials of a request.
#[derive(Clone)]
pub struct Identity {
    pub(crate) principal: Principal,
    /// False if the principal stems from `auth.permissive` or `auth.local_token_file`.
    pub(crate) is_verified: bool,
    pub(crate) evidence: Evidence,
    pub(crate) address: Option<SocketAddr>,
}

impl Identity {
    /// The caller of a gRPC handler. Fails if the request did not pass through [`GrpcLayer`](crate::GrpcLayer).
    pub fn of<T>(request: &tonic::Request<T>) -> Result<Self, Status> {
        let identity = request.extensions().get::<Self>().cloned();
        identity.ok_or_else(|| Status::unauthenticated("the call has no identity"))
    }

    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Whether the user presented valid credentials, or authentication is off.
    pub fn is_verified(&self) -> bool {
        self.is_verified
    }
}

/// The API of this job manager. Calls fail with `UNAVAILABLE` before [`Self::open`] and after [`Self::close`].
#[derive(Clone, Default)]
pub struct LocalApi(Arc<RwLock<Option<Services>>>);

impl LocalApi {
    /// Starts to serve. `services` must be wrapped in the [`GrpcLayer`](crate::GrpcLayer).
    pub fn open<S>(&self, services: S)
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
        S: Clone + Send + Sync + 'static,
        S::Future: Send + 'static,
    {
        *self.0.write() = Some(BoxCloneSyncService::new(services));
    }

    /// Releases the services, which may themselves hold this handle.
    pub fn close(&self) {
        let services = self.0.write().take();
        drop(services);
    }

    /// A channel for tonic clients whose calls act as `identity`. It ignores `grpc-timeout`; drop a call to cancel it.
    pub fn channel(&self, identity: Identity) -> Services {
        let api = self.clone();
        Services::new(tower::service_fn(move |request| {
            api.call(identity.clone(), request)
        }))
    }

    fn call(
        &self,
        identity: Identity,
        mut request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        let Some(services) = self.0.read().clone() else {
            let status = Status::unavailable("the job manager is starting or shutting down");
            return Box::pin(std::future::ready(Ok(status.into_http())));
        };
        request.headers_mut().remove(AUTHORIZATION);
        if let Some(authorization) = identity.evidence.authorization.clone() {
            request.headers_mut().insert(AUTHORIZATION, authorization);
        }
        request.extensions_mut().insert(Peer {
            address: identity.address,
            certificate: identity.evidence.certificate.clone(),
            ..Peer::default()
        });
        request.extensions_mut().insert(identity);
        Box::pin(services.oneshot(request))
    }
}
