//! The `gateway` section: the HTTP port of a job manager.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{Config, values};

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct GatewayConfig {
    /// Whether the dashboard and the HTTP APIs are served. Absent: see [`Config::serves_gateway`].
    pub enabled: Option<bool>,
    /// The address to listen on. Absent: loopback.
    #[serde(deserialize_with = "values::optional_address")]
    pub bind: Option<SocketAddr>,
    /// The URL at which browsers reach the gateway through a proxy.
    pub public_url: Option<String>,
    /// The certificate chain for HTTPS, in PEM format.
    pub certificate: Option<PathBuf>,
    /// Its private key.
    pub key: Option<PathBuf>,
    /// The time for the headers of a connection's first request, and the longest pause within a body.
    #[serde(deserialize_with = "values::millis")]
    pub read_timeout_ms: u64,
    /// The time from a response to the next request's headers, if it exceeds the read timeout.
    #[serde(deserialize_with = "values::millis")]
    pub idle_timeout_ms: u64,
    /// Open connections. The limits on concurrent requests are fractions of it.
    pub max_connections: u32,
}

impl GatewayConfig {
    /// Flink's REST port, which its clients use by default.
    pub const DEFAULT_BIND: SocketAddr =
        SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 8081));
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self {
            enabled: None,
            bind: None,
            public_url: None,
            certificate: None,
            key: None,
            read_timeout_ms: 30_000,
            // Longer than the 60 s for which AWS load balancers reuse a connection.
            idle_timeout_ms: 120_000,
            max_connections: 2048,
        }
    }
}

impl Config {
    /// Where client certificates are the only protection, the gateway would let local users bypass them, so it has
    /// to be asked for.
    pub fn serves_gateway(&self) -> bool {
        let would_bypass_tls = self.tls.is_some() && !self.auth.is_enforced();
        (self.gateway.enabled).unwrap_or(self.gateway.bind.is_some() || !would_bypass_tls)
    }
}
