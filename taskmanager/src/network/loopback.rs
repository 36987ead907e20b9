//! The gRPC connections between a task manager and a worker, authenticated by the worker's token.

use std::net::Ipv4Addr;
use std::time::Duration;

use sha2::{Digest, Sha256};
use tokio::net::TcpListener;
use tonic::service::Interceptor;
use tonic::transport::Server;
use tonic::{Request, Status};
use weir_proto::transport::{Channel, Credentials, Token, TransportError};

const WINDOW_BYTES: u32 = 8 << 20;
/// The supervisor decides when a worker is unresponsive. A connection that failed earlier would
/// hide the cause.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// A random token for one worker.
pub fn new_token() -> String {
    let halves = [uuid::Uuid::new_v4(), uuid::Uuid::new_v4()];
    halves.map(|half| half.simple().to_string()).concat()
}

pub fn credentials(token: &str) -> Result<Credentials, TransportError> {
    Ok(Credentials {
        tls: None,
        token: Some(Token::fixed(token, "the worker's token")?),
    })
}

pub fn connect(credentials: &Credentials, address: &str) -> Result<Channel, TransportError> {
    credentials.connect_with(address, |endpoint| {
        endpoint
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
    })
}

/// Listens on a free port, and returns its `HOST:PORT`.
pub async fn listen() -> std::io::Result<(TcpListener, String)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?.to_string();
    Ok((listener, address))
}

pub fn server() -> Server {
    Server::builder()
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(4 * WINDOW_BYTES)
}

/// Refuses calls without the token.
#[derive(Clone)]
pub struct Gate([u8; 32]);

impl Gate {
    pub fn new(token: &str) -> Self {
        Self(Sha256::digest(format!("Bearer {token}")).into())
    }
}

impl Interceptor for Gate {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        // Comparing hashes keeps the time independent of the token.
        let presented = request.metadata().get("authorization");
        match presented.map(|value| <[u8; 32]>::from(Sha256::digest(value.as_bytes()))) {
            Some(hash) if hash == self.0 => Ok(request),
            _ => Err(Status::unauthenticated("the worker's token is required")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_workers_own_token_is_accepted() {
        let token = new_token();
        let accepts = |header: Option<String>| {
            let mut request = Request::new(());
            if let Some(header) = header {
                let value = header.parse().unwrap();
                request.metadata_mut().insert("authorization", value);
            }
            Gate::new(&token).call(request).is_ok()
        };
        assert!(accepts(Some(format!("Bearer {token}"))));
        assert!(!accepts(Some(format!("Bearer {}", new_token()))));
        assert!(!accepts(None));
    }
}
