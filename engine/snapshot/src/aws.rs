//! The HTTP client of all AWS clients: S3 here, and the other services in the connectors.

use aws_smithy_http_client::pool::{Client, ConnectionPool, DriverSpawner, Partition, PartitionId};
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls;
use aws_smithy_runtime_api::client::http::SharedHttpClient;
use tokio::runtime::Handle;

/// A connection pool with rustls on ring. A proxy is taken from `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.
///
/// # Errors
/// Outside of a Tokio runtime, or if TLS cannot be set up.
pub fn http_client() -> Result<SharedHttpClient, String> {
    let failed =
        |error: &dyn std::fmt::Display| format!("failed to create the HTTPS client: {error}");
    let first = Handle::try_current().map_err(|error| failed(&error))?;
    // A cached client can outlive the runtime that created it.
    let spawner = DriverSpawner::from_fn(move |task| {
        let runtime = Handle::try_current().unwrap_or_else(|_| first.clone());
        drop(runtime.spawn(task));
    });
    let partition = PartitionId::from_index(0);
    let pool = ConnectionPool::builder()
        .partitions([Partition::new(partition, spawner)])
        .proxy_config(ProxyConfig::from_env())
        .tls_provider(tls::Provider::Rustls(
            tls::rustls_provider::CryptoMode::Ring,
        ))
        .build_https()
        .map_err(|error| failed(&error))?;
    let client = Client::from_partition(&pool, partition).map_err(|error| failed(&error))?;
    Ok(SharedHttpClient::new(client))
}
