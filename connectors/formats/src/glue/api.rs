//! Signed calls of the AWS Glue API.
//!
//! The format needs four JSON operations. `aws-sdk-glue` generates code for hundreds, and would be by far the largest dependency to build, so
//! the requests are signed with `aws-sigv4` and sent with `reqwest`. Region and credentials are resolved as for the AWS connectors.

use std::time::{Duration, SystemTime};

use aws_config::SdkConfig;
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4;
use aws_smithy_types::error::display::DisplayErrorContext;
use reqwest::{Client, RequestBuilder, StatusCode};
use serde_json::Value;
use tokio::sync::OnceCell;
use weir_connectors_api::retry::Retry;
use weir_connectors_support::aws::{AwsOptions, Class, Failure};
use weir_dataflow::{Error, Result};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY: Retry = Retry::CALLS.timeout(Duration::from_secs(30));
/// Missing credentials are more often a mistake than an outage.
const CREDENTIALS_RETRY: Retry = Retry::CALLS.timeout(Duration::from_secs(5));
/// Errors of Glue that are worth a retry and that other services do not have.
const TRANSIENT: &[&str] = &[
    "ConcurrentModificationException",
    "OperationTimeoutException",
];

#[derive(Debug)]
pub(super) struct GlueApi {
    options: AwsOptions,
    connection: OnceCell<Connection>,
}

#[derive(Debug)]
pub(super) struct Connection {
    config: SdkConfig,
    client: Client,
    endpoint: String,
    pub(super) region: String,
}

impl GlueApi {
    pub(super) fn new(options: AwsOptions) -> Self {
        Self {
            options,
            connection: OnceCell::new(),
        }
    }

    pub(super) async fn connection(&self) -> Result<&Connection> {
        let connect = || async {
            let config = self.options.load().await;
            let config = config.map_err(|error| super::with_prefix(&error, "avro-glue."))?;
            let region = config.region().map(ToString::to_string).unwrap_or_default();
            let client = Client::builder().timeout(REQUEST_TIMEOUT).build();
            let variable = |name: &str| std::env::var(name).ok();
            let endpoint = own_endpoint(self.options.endpoint.as_deref(), variable)
                .or_else(|| config.endpoint_url().map(str::to_owned));
            Ok(Connection {
                client: client.map_err(|error| {
                    Error::Config(format!("failed to create the HTTPS client: {error}"))
                })?,
                endpoint: endpoint.unwrap_or_else(|| regional_endpoint(&region, &config)),
                config,
                region,
            })
        };
        self.connection.get_or_try_init(connect).await
    }
}

/// The endpoint that is set for Glue alone. It takes precedence over `AWS_ENDPOINT_URL`.
fn own_endpoint(
    of_table: Option<&str>,
    variable: impl Fn(&str) -> Option<String>,
) -> Option<String> {
    let is_ignored = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let of_environment =
        variable("AWS_ENDPOINT_URL_GLUE").filter(|url| !url.is_empty() && !is_ignored);
    of_table.map(str::to_owned).or(of_environment)
}

fn regional_endpoint(region: &str, config: &SdkConfig) -> String {
    let service = if config.use_fips() == Some(true) {
        "glue-fips"
    } else {
        "glue"
    };
    let suffix = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://{service}.{region}.amazonaws.com{suffix}/")
}

impl Connection {
    /// Calls an operation, with retries.
    pub(super) async fn call(
        &self,
        operation: &str,
        request: &Value,
    ) -> std::result::Result<Value, Failure> {
        let credentials = CREDENTIALS_RETRY
            .run(|| self.credentials(), Failure::is_retryable)
            .await?;
        let body = request.to_string();
        RETRY
            .run(
                || self.send(operation, &body, &credentials),
                Failure::is_retryable,
            )
            .await
    }

    async fn credentials(&self) -> std::result::Result<Credentials, Failure> {
        let missing = |cause: String| {
            let hint = "check 'avro-glue.aws.credentials.provider'";
            failure(
                Class::Transient,
                &format!("cannot load AWS credentials: {cause}; {hint}"),
            )
        };
        let provider = self.config.credentials_provider();
        let provider = provider.ok_or_else(|| missing("there is no provider".to_owned()))?;
        let credentials = provider.provide_credentials().await;
        credentials.map_err(|error| missing(DisplayErrorContext(error).to_string()))
    }

    async fn send(
        &self,
        operation: &str,
        body: &str,
        credentials: &Credentials,
    ) -> std::result::Result<Value, Failure> {
        let request = self.signed(operation, body, credentials);
        let request = request
            .map_err(|error| failure(Class::Fatal, &format!("cannot sign the request: {error}")))?;
        let no_response = |error: reqwest::Error| {
            failure(
                Class::Transient,
                &DisplayErrorContext(error.without_url()).to_string(),
            )
        };
        let response = request.send().await.map_err(no_response)?;
        let status = response.status();
        let header = response.headers().get("x-amzn-errortype");
        let error_type = header
            .and_then(|value| value.to_str().ok())
            .map(str::to_owned);
        let body = response.bytes().await.map_err(no_response)?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        match status {
            StatusCode::OK => Ok(body),
            _ => Err(service_failure(status, error_type.as_deref(), &body)),
        }
    }

    fn signed(
        &self,
        operation: &str,
        body: &str,
        credentials: &Credentials,
    ) -> anyhow::Result<RequestBuilder> {
        let target = format!("AWSGlue.{operation}");
        let headers = [
            ("content-type", "application/x-amz-json-1.1"),
            ("x-amz-target", &target),
        ];
        let identity = credentials.clone().into();
        let parameters = v4::SigningParams::builder()
            .identity(&identity)
            .region(&self.region)
            .name("glue")
            .time(SystemTime::now())
            .settings(SigningSettings::default())
            .build()?;
        let signable = SignableBody::Bytes(body.as_bytes());
        let signable = SignableRequest::new("POST", &self.endpoint, headers.into_iter(), signable)?;
        let (signature, _) = sign(signable, &parameters.into())?.into_parts();
        let request = self.client.post(&self.endpoint).body(body.to_owned());
        let headers = headers.into_iter().chain(signature.headers());
        Ok(headers.fold(request, |request, (name, value)| {
            request.header(name, value)
        }))
    }
}

fn failure(class: Class, message: &str) -> Failure {
    let mut failure = Failure::of_record("", message);
    failure.class = class;
    failure
}

fn service_failure(status: StatusCode, error_type: Option<&str>, body: &Value) -> Failure {
    // The type can have a namespace before it and a URL after it.
    let code = error_type.or(body["__type"].as_str()).unwrap_or_default();
    let code = code
        .split(':')
        .next()
        .and_then(|code| code.rsplit('#').next())
        .unwrap_or(code);
    let message = body["Message"].as_str().or(body["message"].as_str());
    let message = message.map_or_else(|| format!("HTTP status {status}"), str::to_owned);
    let mut failure = Failure::of_record(code, &message);
    if matches!(status.as_u16(), 408 | 429 | 500..) || TRANSIENT.contains(&code) {
        failure.class = Class::Transient;
    } else if code == "InvalidInputException" {
        failure.class = Class::Fatal;
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_glue_variable_applies_unless_the_table_has_an_endpoint() {
        let variable =
            |name: &str| (name == "AWS_ENDPOINT_URL_GLUE").then(|| "variable".to_owned());
        assert_eq!(own_endpoint(None, variable).unwrap(), "variable");
        assert_eq!(own_endpoint(Some("table"), variable).unwrap(), "table");
        assert_eq!(own_endpoint(None, |_| None), None);
    }
}
