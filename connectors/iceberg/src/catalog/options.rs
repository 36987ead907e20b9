//! The options that select a catalog and log in to it.

use std::collections::HashMap;
use std::time::Duration;

use reqwest::header::{HeaderName, HeaderValue};
use weir_common::config::Secret;
use weir_connectors_api::OptionReader;
use weir_connectors_support::aws::AwsOptions;
use weir_dataflow::{Error, Result};

use crate::options::{aws, http_url, location, not_supported};

const REST_CLASS: &str = "org.apache.iceberg.rest.RESTCatalog";
const GLUE_CLASS: &str = "org.apache.iceberg.aws.glue.GlueCatalog";
const INSTEAD: &str = "set 'catalog-type' to 'rest' or 'glue'";
/// With a signature for S3 or Secrets Manager, a table could get around its job's limits.
const SIGNING_NAMES: &[&str] = &["execute-api", "glue", "s3tables"];

#[derive(Debug, Clone)]
pub(crate) enum CatalogOptions {
    Rest(Box<RestOptions>),
    Glue(Box<GlueOptions>),
}

#[derive(Debug, Clone)]
pub(crate) struct RestOptions {
    /// 'uri', 'warehouse' and 'prefix'.
    pub properties: HashMap<String, String>,
    pub headers: Vec<(String, Secret)>,
    pub login: Login,
    /// Of one request.
    pub timeout: Duration,
}

#[derive(Debug, Clone)]
pub(crate) enum Login {
    None,
    Token(Secret),
    OAuth2(OAuth2),
    SigV4 {
        aws: Box<AwsOptions>,
        service: &'static str,
    },
}

/// The request for an access token.
#[derive(Debug, Clone)]
pub(crate) struct OAuth2 {
    pub server: String,
    pub form: Vec<(&'static str, Secret)>,
}

#[derive(Debug, Clone)]
pub(crate) struct GlueOptions {
    pub aws: AwsOptions,
    /// `None`: the catalog of the caller's account.
    pub id: Option<String>,
    pub warehouse: Option<String>,
    pub skips_archive: bool,
    checks_names: bool,
}

impl CatalogOptions {
    pub(crate) fn read(reader: &OptionReader<'_>, common: &AwsOptions) -> Result<Self> {
        let kind = reader.text("catalog-type").map(str::to_ascii_lowercase);
        match (kind.as_deref(), reader.text("catalog-impl")) {
            (Some("rest"), None) | (None, Some(REST_CLASS)) => {
                Ok(Self::Rest(Box::new(rest(reader, common)?)))
            }
            (Some("glue"), None) | (None, Some(GLUE_CLASS)) => {
                Ok(Self::Glue(Box::new(glue(reader, common)?)))
            }
            (Some(kind), None) => Err(not_supported("catalog-type", kind, INSTEAD)),
            (None, Some(class)) => Err(not_supported("catalog-impl", class, INSTEAD)),
            (None, None) => {
                let instead = format!("that is the default, so {INSTEAD}");
                Err(not_supported("catalog-type", "hive", &instead))
            }
            (Some(_), Some(_)) => Err(Error::config(
                "set either 'catalog-type' or 'catalog-impl', not both",
            )),
        }
    }

    /// Whether its tables are in S3 Tables, as far as the options tell.
    pub(crate) fn is_s3_tables(&self) -> bool {
        let Self::Rest(rest) = self else {
            return false;
        };
        let warehouse = rest.properties.get("warehouse");
        warehouse.is_some_and(|name| name.contains(":s3tables"))
    }

    /// Checks the name of a namespace or table, which becomes a part of URLs without being escaped.
    pub(crate) fn check_name(
        &self,
        reader: &OptionReader<'_>,
        key: &str,
        name: &str,
    ) -> Result<()> {
        if matches!(name, "" | "." | "..")
            || name.contains(['/', '\\', '?', '#', '%', '+'])
            || name.contains(char::is_control)
        {
            return Err(reader.invalid(key, name, "a name without any of / \\ ? # % +"));
        }
        let is_plain = !name.contains(|letter| !matches!(letter, 'a'..='z' | '0'..='9' | '_'));
        if matches!(self, Self::Glue(glue) if glue.checks_names) && !is_plain {
            let expected = "lower-case letters, digits and underscores, unless 'glue.skip-name-validation' is true";
            return Err(reader.invalid(key, name, expected));
        }
        Ok(())
    }
}

fn glue(reader: &OptionReader<'_>, common: &AwsOptions) -> Result<GlueOptions> {
    Ok(GlueOptions {
        aws: aws::of_service(reader, "glue", common)?,
        id: reader.owned("glue.id"),
        warehouse: location(reader, "warehouse")?,
        skips_archive: reader.boolean("glue.skip-archive")?.unwrap_or(true),
        checks_names: reader.boolean("glue.skip-name-validation")? != Some(true),
    })
}

fn rest(reader: &OptionReader<'_>, common: &AwsOptions) -> Result<RestOptions> {
    let uri = reader.required("uri")?.trim_end_matches('/');
    http_url(reader, "uri")?;
    if uri.contains(['?', '#']) {
        return Err(reader.invalid("uri", uri, "a URL without a query or fragment"));
    }
    let mut properties = HashMap::from([("uri".to_owned(), uri.to_owned())]);
    for key in ["warehouse", "prefix"] {
        let value = reader.owned(key);
        properties.extend(value.map(|value| (key.to_owned(), value)));
    }
    // No reports are sent.
    reader.boolean("rest-metrics-reporting-enabled")?;
    let timeout = reader.integer("rest.client.socket-timeout-ms", 1..=600_000)?;
    Ok(RestOptions {
        properties,
        headers: headers(reader)?,
        login: login(reader, uri, common)?,
        timeout: Duration::from_millis(timeout.map_or(30_000, i64::unsigned_abs)),
    })
}

fn headers(reader: &OptionReader<'_>) -> Result<Vec<(String, Secret)>> {
    let mut headers = Vec::new();
    for (name, value) in reader.with_prefix("header.") {
        let (key, value) = (format!("header.{name}"), value.trim());
        if name.eq_ignore_ascii_case("x-iceberg-access-delegation") {
            reader.refuse(&key, "the sink uses neither vended credentials nor remote signing; give the job its own access to S3")?;
        }
        // It would select another operation of an AWS service.
        let is_reserved = name.eq_ignore_ascii_case("x-amz-target");
        if is_reserved
            || HeaderName::try_from(name).is_err()
            || HeaderValue::from_str(value).is_err()
        {
            return Err(Error::Config(format!(
                "option '{key}' is not a valid HTTP header for a catalog"
            )));
        }
        headers.push((name.to_owned(), Secret(value.to_owned())));
    }
    Ok(headers)
}

fn login(reader: &OptionReader<'_>, uri: &str, common: &AwsOptions) -> Result<Login> {
    let kind = reader.choice("rest.auth.type", &["none", "oauth2", "sigv4"])?;
    let is_signed = reader.flag("rest.sigv4-enabled")? || kind == Some("sigv4");
    let signed = sigv4(reader, common)?;
    let token = reader.owned("token").map(Secret).map(Login::Token);
    let invalid = |message: &str| Err(Error::Config(message.to_owned()));
    match oauth2(reader, uri)?.or(token) {
        Some(_) if is_signed => {
            invalid("SigV4 together with 'token' or 'credential' is not supported")
        }
        Some(_) if kind == Some("none") => {
            invalid("'token' and 'credential' need 'rest.auth.type' = 'oauth2'")
        }
        Some(login) => Ok(login),
        None if is_signed => Ok(signed),
        None if kind == Some("oauth2") => {
            invalid("'rest.auth.type' = 'oauth2' needs 'token' or 'credential'")
        }
        None => Ok(Login::None),
    }
}

fn sigv4(reader: &OptionReader<'_>, common: &AwsOptions) -> Result<Login> {
    let mut own = common.clone();
    own.region = reader.owned("rest.signing-region").or(own.region);
    own.credentials = aws::keys(reader, "rest")?.unwrap_or(own.credentials);
    let service = reader.choice("rest.signing-name", SIGNING_NAMES)?;
    let (aws, service) = (Box::new(own), service.unwrap_or("execute-api"));
    Ok(Login::SigV4 { aws, service })
}

fn oauth2(reader: &OptionReader<'_>, uri: &str) -> Result<Option<Login>> {
    let server = http_url(reader, "oauth2-server-uri")?;
    // Tokens are always renewed, and always with the credential.
    reader.boolean("token-refresh-enabled")?;
    reader.boolean("token-exchange-enabled")?;
    let scope = reader.text("scope").unwrap_or("catalog");
    let mut form = vec![("grant_type", "client_credentials"), ("scope", scope)];
    for key in ["audience", "resource"] {
        form.extend(reader.text(key).map(|value| (key, value)));
    }
    let Some(credential) = reader.text("credential") else {
        return Ok(None);
    };
    match credential.split_once(':') {
        Some((id, secret)) => form.extend([("client_id", id), ("client_secret", secret)]),
        None => form.push(("client_secret", credential)),
    }
    let server = server.unwrap_or_else(|| format!("{uri}/v1/oauth/tokens"));
    let fields = form.into_iter();
    let form = Vec::from_iter(fields.map(|(key, value)| (key, Secret(value.to_owned()))));
    Ok(Some(Login::OAuth2(OAuth2 { server, form })))
}
