//! Flink's `aws.*` options, and the configuration of the SDK's clients that they make.

use std::time::Duration;

use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_smithy_http_client::pool::{Client, ConnectionPool, DriverSpawner, Partition, PartitionId};
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls;
use aws_smithy_types::retry::RetryConfig;
use aws_smithy_types::timeout::TimeoutConfig;
use tokio::runtime::Handle;
use weir_dataflow::{Error, Result};

use super::credentials::Credentials;
use crate::options::OptionReader;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Until the first byte of an answer. What a service needs longer for sets its own.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// How to reach AWS.
#[derive(Debug, Clone)]
pub(crate) struct AwsOptions {
    /// `None`: from the environment or the profile.
    pub(crate) region: Option<String>,
    /// Instead of the service's own in the region.
    pub(crate) endpoint: Option<String>,
    pub(crate) credentials: Credentials,
}

impl AwsOptions {
    /// Everything that is wrong without a call is found here.
    pub(crate) fn read(reader: &OptionReader<'_>) -> Result<Self> {
        let endpoint = reader.text("aws.endpoint");
        if let Some(endpoint) = endpoint
            && !url::Url::parse(endpoint).is_ok_and(|url| url.has_host())
        {
            return Err(reader.invalid(
                "aws.endpoint",
                endpoint,
                "a URL such as 'https://kinesis.eu-west-1.amazonaws.com'",
            ));
        }
        // An emulator that is reached without TLS shows no certificate.
        let is_plain = endpoint.is_some_and(|endpoint| endpoint.starts_with("http://"));
        if reader.boolean("aws.trust.all.certificates")? == Some(true) && !is_plain {
            return Err(Error::Config(
                "'aws.trust.all.certificates' = 'true' is not supported: set the environment \
                 variable SSL_CERT_FILE on the task managers to the CA certificate to trust"
                    .to_owned(),
            ));
        }
        Ok(Self {
            region: reader.text("aws.region").map(str::to_owned),
            endpoint: endpoint.map(str::to_owned),
            credentials: Credentials::read(reader, "aws.credentials.provider", "aws.credentials")?,
        })
    }

    /// For the clients of all services: `aws_sdk_x::Client::new(&config)`. A proxy is taken from HTTPS_PROXY, HTTP_PROXY and NO_PROXY.
    /// Must be called on the runtime on which the clients are used.
    ///
    /// # Errors
    /// If no region is known.
    pub(crate) async fn load(&self) -> Result<SdkConfig> {
        let provider = tls::Provider::Rustls(tls::rustls_provider::CryptoMode::Ring);
        let runtime = Handle::current();
        let spawner = DriverSpawner::from_fn(move |task| drop(runtime.spawn(task)));
        let partition = PartitionId::from_index(0);
        let pool = ConnectionPool::builder()
            .partitions([Partition::new(partition, spawner)])
            .proxy_config(ProxyConfig::from_env())
            .tls_provider(provider)
            .build_https()
            .map_err(|error| {
                Error::Config(format!("failed to create the HTTPS client: {error}"))
            })?;
        let client = Client::from_partition(&pool, partition).map_err(|error| {
            Error::Internal(format!("failed to create the HTTPS client: {error}"))
        })?;
        let timeouts = TimeoutConfig::builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT)
            .build();
        let mut loader = aws_config::defaults(BehaviorVersion::latest())
            .http_client(client)
            .timeout_config(timeouts)
            .retry_config(RetryConfig::disabled());
        if let Some(region) = &self.region {
            loader = loader.region(Region::new(region.clone()));
        }
        let config = loader.load().await;
        if config.region().is_none() {
            return Err(Error::Config(
                "no AWS region is configured; set the option 'aws.region'".to_owned(),
            ));
        }
        let credentials = self.credentials.provider(&config).await;
        let mut config = config.into_builder();
        if let Some(credentials) = credentials {
            config.set_credentials_provider(Some(credentials));
        }
        if let Some(endpoint) = &self.endpoint {
            config.set_endpoint_url(Some(endpoint.clone()));
        }
        Ok(config.build())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<AwsOptions> {
        let options: BTreeMap<String, String> = pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        let reader = OptionReader::new("kinesis", &options);
        let read = AwsOptions::read(&reader)?;
        reader.finish()?;
        Ok(read)
    }

    #[test]
    fn keys_alone_are_used_and_never_shown() {
        let options = read(&[
            ("aws.region", "eu-west-1"),
            ("aws.credentials.basic.accesskeyid", "id"),
            ("aws.credentials.basic.secretkey", "hunter2"),
        ])
        .unwrap();
        assert!(matches!(options.credentials, Credentials::Basic { .. }));
        assert!(!format!("{options:?}").contains("hunter2"));
    }

    #[test]
    fn a_role_is_assumed_with_other_credentials() {
        let options = read(&[
            ("aws.credentials.provider", "ASSUME_ROLE"),
            ("aws.credentials.role.arn", "arn:aws:iam::1:role/r"),
            ("aws.credentials.role.provider", "PROFILE"),
            ("aws.credentials.role.provider.profile.name", "base"),
        ])
        .unwrap();
        let Credentials::Role { base, .. } = options.credentials else {
            panic!("{options:?}")
        };
        assert!(matches!(*base, Credentials::Profile { name: Some(name), .. } if name == "base"));
    }

    #[test]
    fn without_tls_there_are_no_certificates_to_trust() {
        let trust = ("aws.trust.all.certificates", "true");
        assert!(read(&[trust, ("aws.endpoint", "http://localhost:4566")]).is_ok());
        assert!(read(&[trust, ("aws.endpoint", "https://localhost:4566")]).is_err());
    }

    #[test]
    fn what_is_not_there_is_refused_by_name() {
        for (key, value, expected) in [
            ("aws.credentials.provider", "SYS_PROP", "SYS_PROP"),
            ("aws.credentials.provider", "BASIC", "basic.accesskeyid"),
            ("aws.credentials.provider", "ROLE", "'ASSUME_ROLE'"),
            ("aws.trust.all.certificates", "true", "SSL_CERT_FILE"),
            ("aws.endpoint", "localhost", "aws.endpoint"),
            ("aws.regoin", "x", "did you mean 'aws.region'?"),
        ] {
            let error = read(&[(key, value)]).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
