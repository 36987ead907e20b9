//! The HTTP gateway of `weir cluster jobmanager` and `weir serve`.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, ensure};
use tokio::net::TcpListener;
use weir_common::config::{Config, GatewayConfig, JobManagerConfig};
use weir_gateway::Listener;
use weir_proto::transport;

/// Binds the port of a job manager's gateway, unless that is turned off.
pub async fn listen(config: &Config) -> anyhow::Result<Option<Listener>> {
    if !config.serves_gateway() {
        tracing::info!("the dashboard and the HTTP APIs are turned off; see gateway.enabled");
        return Ok(None);
    }
    let socket = match config.gateway.bind {
        Some(address) => configured_socket(config, address).await?,
        None => default_socket(config).await?,
    };
    Ok(Some(Listener::new(config, socket)?))
}

async fn configured_socket(config: &Config, address: SocketAddr) -> anyhow::Result<TcpListener> {
    ensure!(
        address.port() == 0 || address != config.jobmanager.bind,
        "gateway.bind and jobmanager.bind are both {address}; give each its own port"
    );
    (transport::listen(address).await)
        .with_context(|| format!("gateway.bind (--http): cannot listen on {address}"))
}

/// A configuration that does not mention the gateway must not fail because of it. Of several job managers on a host,
/// only the one on the default gRPC port tries the default HTTP port, so the result does not depend on their order.
async fn default_socket(config: &Config) -> anyhow::Result<TcpListener> {
    if wants_default_port(config)
        && let Ok(socket) = TcpListener::bind(GatewayConfig::DEFAULT_BIND).await
    {
        return Ok(socket);
    }
    (TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await)
        .context("cannot listen on 127.0.0.1; set gateway.bind, or gateway.enabled to false")
}

fn wants_default_port(config: &Config) -> bool {
    let others = [config.metrics_address, Some(config.taskmanager.bind)];
    let mut ports = others.iter().flatten().map(SocketAddr::port);
    config.jobmanager.bind.port() == JobManagerConfig::default().bind.port()
        && !ports.any(|port| port == GatewayConfig::DEFAULT_BIND.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_port_is_left_to_whoever_is_configured_for_it() {
        let mut config = Config::default();
        assert!(wants_default_port(&config));
        config.metrics_address = "0.0.0.0:8081".parse().ok();
        assert!(!wants_default_port(&config));
        config.metrics_address = None;
        config.jobmanager.bind.set_port(6124);
        assert!(!wants_default_port(&config));
    }
}
