//! Lets a simulation replace the outgoing connections of its process.

use std::io;
use std::sync::OnceLock;
use std::task::{Context, Poll};

use futures::{FutureExt as _, TryFutureExt as _};
use hyper_util::rt::TokioIo;
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::Uri;

use super::Connection;

/// Connects to HOST:PORT.
pub type Dial = fn(String) -> BoxFuture<Box<dyn Connection>, io::Error>;

pub(super) static DIAL: OnceLock<Dial> = OnceLock::new();

/// Makes all later connections of this process with `dial`, without TLS. Only the first call has an effect.
pub fn simulate(dial: Dial) {
    DIAL.get_or_init(|| dial);
}

pub(super) struct Connector {
    pub dial: Dial,
    pub address: String,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Connection>>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        (self.dial)(self.address.clone())
            .map_ok(TokioIo::new)
            .boxed()
    }
}
