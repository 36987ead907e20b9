//! Channels that authenticate their calls.

use std::task::{Context, Poll};

use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{Request, Response};
use tonic::transport::Endpoint;
use tonic::transport::channel::ResponseFuture;

use super::{TlsMaterial, Token, TransportError, connect_with};

/// What a process presents when it calls another. The default is plain text without a token.
#[derive(Clone, Default)]
pub struct Credentials {
    /// The CA, and the client certificate if there is one.
    pub tls: Option<TlsMaterial>,
    /// Sent with each call.
    pub token: Option<Token>,
}

impl Credentials {
    /// Credentials that are valid only for `ResultService`. A job chooses the address that its results go to, so the
    /// cluster token itself must not be sent there.
    pub fn for_results(&self) -> Self {
        Self {
            tls: self.tls.clone(),
            token: self.token.clone().map(Token::for_results),
        }
    }

    /// A channel to HOST:PORT that connects with the first call and again after a failure. Needs a tokio runtime.
    pub fn connect(&self, address: &str) -> Result<Channel, TransportError> {
        self.connect_with(address, |endpoint| endpoint)
    }

    /// Like [`Self::connect`], with additional HTTP/2 settings.
    pub fn connect_with(
        &self,
        address: &str,
        configure: impl FnOnce(Endpoint) -> Endpoint,
    ) -> Result<Channel, TransportError> {
        Ok(Channel {
            inner: connect_with(address, self.tls.as_ref(), configure)?,
            token: self.token.clone(),
        })
    }
}

/// A gRPC channel that adds the bearer token of its [`Credentials`] to each call.
#[derive(Clone)]
pub struct Channel {
    inner: tonic::transport::Channel,
    token: Option<Token>,
}

impl Channel {
    /// The same connection without the token, for calls that are made on behalf of another caller.
    pub fn without_token(self) -> Self {
        self.inner.into()
    }
}

impl From<tonic::transport::Channel> for Channel {
    fn from(inner: tonic::transport::Channel) -> Self {
        Self { inner, token: None }
    }
}

impl std::fmt::Debug for Channel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Channel").finish_non_exhaustive()
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = tonic::transport::Error;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(header) = self.token.as_ref().and_then(Token::header) {
            request.headers_mut().insert(AUTHORIZATION, header);
        }
        self.inner.call(request)
    }
}
