//! Outgoing gRPC connections.

use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tonic::codegen::{BoxFuture, Service, StdError};
use tonic::transport::{Channel, Endpoint, Uri};

use super::{HANDSHAKE_TIMEOUT, TlsMaterial, TransportError, simulated};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// A channel to HOST:PORT that connects with the first call and again after a failure. Needs a tokio runtime around it.
pub fn connect(address: &str, tls: Option<&TlsMaterial>) -> Result<Channel, TransportError> {
    connect_with(address, tls, |endpoint| endpoint)
}

/// Like [`connect`], with additional HTTP/2 settings.
pub fn connect_with(
    address: &str,
    tls: Option<&TlsMaterial>,
    configure: impl FnOnce(Endpoint) -> Endpoint,
) -> Result<Channel, TransportError> {
    let invalid = || TransportError::Address(address.to_owned());
    // With an `https` URI, tonic would add its own TLS layer, whose certificates cannot change.
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .ok()
        .filter(|endpoint| endpoint.uri().port_u16().is_some())
        .ok_or_else(invalid)?
        .http2_keep_alive_interval(Duration::from_secs(5))
        .keep_alive_timeout(Duration::from_secs(5))
        .keep_alive_while_idle(true);
    let endpoint = configure(endpoint);
    if let Some(&dial) = simulated::DIAL.get() {
        let address = address.to_owned();
        return Ok(endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .connect_with_connector_lazy(simulated::Connector { dial, address }));
    }
    let mut tcp = HttpConnector::new();
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    let Some(tls) = tls else {
        return Ok(endpoint.connect_with_connector_lazy(tcp));
    };
    let host = endpoint.uri().host().ok_or_else(invalid)?;
    let name = tls.server_name().unwrap_or(host.trim_matches(['[', ']']));
    let name = ServerName::try_from(name.to_owned())
        .map_err(|_| TransportError::Tls(format!("'{name}' is not a valid server name")))?;
    let origin = format!("https://{address}")
        .parse()
        .map_err(|_| invalid())?;
    let tls = tls.clone();
    Ok(endpoint
        .origin(origin)
        .connect_with_connector_lazy(TlsConnector { tcp, tls, name }))
}

/// Opens a TCP connection to HOST:PORT and closes it. The caller sets the time limit.
pub async fn probe(address: &str) -> std::io::Result<()> {
    match simulated::DIAL.get() {
        Some(dial) => dial(address.to_owned()).await.map(drop),
        None => TcpStream::connect(address).await.map(drop),
    }
}

/// Makes each connection with the certificates that are current at that time.
#[derive(Clone)]
struct TlsConnector {
    tcp: HttpConnector,
    tls: TlsMaterial,
    name: ServerName<'static>,
}

impl Service<Uri> for TlsConnector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = StdError;
    type Future = BoxFuture<Self::Response, StdError>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = self.tcp.call(uri);
        let (tls, name) = (self.tls.clone(), self.name.clone());
        Box::pin(async move {
            let socket = connecting.await?.into_inner();
            let connector = tokio_rustls::TlsConnector::from(tls.current().await?.client);
            let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, connector.connect(name, socket))
                .await
                .map_err(|_| StdError::from("TLS negotiation timed out"))??;
            Ok::<_, StdError>(TokioIo::new(stream))
        })
    }
}
