//! Starts and stops the gateway.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use axum::Router;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use weir_access::{AccessError, HttpAccess, LocalApi};
use weir_common::config::{Config, GatewayConfig};
use weir_proto::transport::{self, ClientCertificates, TlsMaterial};

use crate::connections::Connections;
use crate::dispatch::Dispatcher;
use crate::origin::Site;
use crate::{Files, Gateway};

const CONNECTIONS: RangeInclusive<u32> = 64..=65_536;
const READ_TIMEOUT_MS: RangeInclusive<u64> = 100..=3_600_000;
const IDLE_TIMEOUT_MS: RangeInclusive<u64> = 100..=86_400_000;

/// Why the gateway cannot start.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    #[error("invalid configuration: gateway.{key}: {problem}")]
    Config { key: &'static str, problem: String },
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error("cannot determine the HTTP port's address: {0}")]
    Socket(std::io::Error),
}

fn invalid(key: &'static str, problem: impl std::fmt::Display) -> GatewayError {
    let problem = problem.to_string();
    GatewayError::Config { key, problem }
}

/// A bound port with a valid configuration, so that mistakes are reported before the job manager starts.
pub struct Listener {
    socket: TcpListener,
    address: SocketAddr,
    tls: Option<TlsMaterial>,
    config: Config,
    access: HttpAccess,
    site: Site,
}

impl Listener {
    /// Fails if the socket is beyond loopback without authentication or `auth.allow_anonymous`.
    pub fn new(config: &Config, socket: TcpListener) -> Result<Self, GatewayError> {
        let settings = &config.gateway;
        let address = socket.local_addr().map_err(GatewayError::Socket)?;
        if !CONNECTIONS.contains(&settings.max_connections) {
            return Err(invalid("max_connections", "expected 64 to 65536"));
        }
        if !READ_TIMEOUT_MS.contains(&settings.read_timeout_ms) {
            return Err(invalid("read_timeout_ms", "expected 100 ms to 1 h"));
        }
        if !IDLE_TIMEOUT_MS.contains(&settings.idle_timeout_ms) {
            return Err(invalid("idle_timeout_ms", "expected 100 ms to 24 h"));
        }
        let site = Site::new(settings, address).ok_or_else(|| {
            let problem = "expected a URL without a path, such as https://weir.example.com";
            invalid("public_url", problem)
        })?;
        let listener = Self {
            socket,
            address,
            tls: tls_material(settings)?,
            config: config.clone(),
            access: HttpAccess::new(config, address)?,
            site,
        };
        listener.warn_if_exposed();
        Ok(listener)
    }

    /// `http://HOST:PORT` or `https://HOST:PORT`
    pub fn url(&self) -> String {
        match self.tls {
            Some(_) => format!("https://{}", self.address),
            None => format!("http://{}", self.address),
        }
    }

    /// Starts to serve. `probes` has the routes `/healthz`, `/readyz` and `/metrics`.
    pub fn serve(self, api: LocalApi, probes: Router, files: Files) -> Server {
        let config = Arc::new(self.config);
        let gateway = Gateway {
            config: Arc::clone(&config),
            access: Arc::new(self.access),
            site: Arc::new(self.site),
            api,
        };
        let stop = CancellationToken::new();
        let dispatcher = Dispatcher::new(gateway, probes, files, stop.clone());
        let connections = Connections::new(dispatcher, &config.gateway, stop.clone());
        let incoming = transport::incoming(self.socket, self.tls, ClientCertificates::NotRequested);
        let task = tokio::spawn(connections.run(incoming));
        Server { task, stop }
    }

    fn warn_if_exposed(&self) {
        let public_url = self.config.gateway.public_url.as_deref();
        let has_tls = self.tls.is_some() || public_url.is_some_and(|it| it.starts_with("https:"));
        let is_exposed = !self.address.ip().to_canonical().is_loopback();
        if is_exposed && !has_tls && self.config.auth.is_enabled() {
            tracing::warn!(
                "HTTP listens on {} without TLS, so tokens are sent in plain text; set \
                 gateway.certificate and gateway.key, or use a proxy and set gateway.public_url",
                self.address
            );
        }
        if public_url.is_some() && !self.config.auth.is_enforced() {
            tracing::warn!(
                "gateway.public_url is set without authentication, so anyone whom the proxy admits \
                 is an admin; configure auth"
            );
        }
    }
}

fn tls_material(config: &GatewayConfig) -> Result<Option<TlsMaterial>, GatewayError> {
    match (&config.certificate, &config.key) {
        (Some(certificate), Some(key)) => TlsMaterial::read_identity(certificate, key)
            .map(Some)
            .map_err(|error| invalid("certificate", error)),
        (Some(_), None) => Err(invalid("key", "required with gateway.certificate")),
        (None, Some(_)) => Err(invalid("certificate", "required with gateway.key")),
        (None, None) => Ok(None),
    }
}

/// A running gateway.
pub struct Server {
    task: JoinHandle<()>,
    stop: CancellationToken,
}

impl Server {
    /// Stops accepting connections, ends long polls, and waits briefly for other requests.
    pub async fn shutdown(self) {
        self.stop.cancel();
        if let Err(error) = self.task.await {
            tracing::error!(%error, "the HTTP gateway failed");
        }
    }
}
