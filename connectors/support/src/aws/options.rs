//! Flink's `aws.*` options, and the configuration of the SDK's clients that they make.

use std::time::Duration;

use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_smithy_types::retry::RetryConfig;
use aws_smithy_types::timeout::TimeoutConfig;
use weir_connectors_api::OptionReader;
use weir_dataflow::{Error, Result};

use super::Credentials;
use super::endpoint::with_endpoint;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Until the first byte of an answer. What a service needs longer for sets its own.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// How to reach AWS.
#[derive(Debug, Clone)]
pub struct AwsOptions {
    /// `None`: from the environment or the profile.
    pub region: Option<String>,
    /// Instead of the service's own in the region.
    pub endpoint: Option<String>,
    pub credentials: Credentials,
    pub read_timeout: Option<Duration>,
}

/// The limit on the concurrent requests of a subtask, if the table sets one.
pub fn max_concurrency(reader: &OptionReader<'_>) -> Result<Option<usize>> {
    let limit = reader.integer("aws.http-client.max-concurrency", 1..=i64::from(i32::MAX))?;
    Ok(limit.map(|limit| limit as usize))
}

/// How long to wait for a response, if the table says so.
pub fn read_timeout(reader: &OptionReader<'_>) -> Result<Option<Duration>> {
    let timeout = reader.duration("aws.http-client.read-timeout")?;
    Ok(timeout.filter(|timeout| !timeout.is_zero()))
}

impl AwsOptions {
    /// Everything that is wrong without a call is found here.
    pub fn read(reader: &OptionReader<'_>) -> Result<Self> {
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
        if reader.flag("aws.trust.all.certificates")? && !is_plain {
            return Err(Error::config(
                "'aws.trust.all.certificates' = 'true' is not supported: set the environment \
                 variable SSL_CERT_FILE on the task managers to the CA certificate to trust",
            ));
        }
        max_concurrency(reader)?;
        // The client and the service negotiate the version.
        reader.choice("aws.http.protocol.version", &["HTTP1_1", "HTTP2"])?;
        Ok(Self {
            read_timeout: read_timeout(reader)?,
            region: reader.owned("aws.region"),
            endpoint: endpoint.map(str::to_owned),
            credentials: Credentials::read(reader, "aws.credentials.provider", "aws.credentials")?,
        })
    }

    /// For the clients of all services: `aws_sdk_x::Client::new(&config)`. A proxy is taken from HTTPS_PROXY, HTTP_PROXY and NO_PROXY.
    /// Must be called on the runtime on which the clients are used.
    ///
    /// # Errors
    /// If no region is known.
    pub async fn load(&self) -> Result<SdkConfig> {
        let client = weir_snapshot::aws::http_client().map_err(Error::Config)?;
        let timeouts = TimeoutConfig::builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(self.read_timeout.unwrap_or(READ_TIMEOUT))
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
            return Err(Error::config(
                "no AWS region is configured; set the option 'aws.region'",
            ));
        }
        let credentials = self.credentials.provider(&config).await;
        let mut config = config.into_builder();
        if let Some(credentials) = credentials {
            config.set_credentials_provider(Some(credentials));
        }
        Ok(with_endpoint(config.build(), self.endpoint.as_deref()))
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
