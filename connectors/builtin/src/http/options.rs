//! The options of a table, with the names of Flink's connector. It has two: 'http', and 'rest-lookup' from before it was part of Flink, which puts
//! `gid.connector.` in front of its own options.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use reqwest::header::{ACCEPT, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use url::Url;
use weir_connectors_api::{CacheKind, LookupOptions, OptionReader};
use weir_connectors_formats::json::JsonOptions;
use weir_connectors_support::key_stores::KeyStores;
use weir_dataflow::{Error, Result};

use super::codes::Codes;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

const IN_PLACES: &str = "use column placeholders in 'url', as in '/customers/{id}'; other join \
    keys go in the query string for GET, and in the body for POST and PUT";
const WAITS: &str =
    "retries use exponential backoff from 0.1 s to 10 s; 'lookup.max-retries' sets their number";

/// Options of Flink's connector that are not built, and what to do instead.
const NOT_BUILT: [(&str, &str); 10] = [
    ("request.body-fields", IN_PLACES),
    ("request.query-param-fields", IN_PLACES),
    ("request.url-map", IN_PLACES),
    ("source.lookup.query-creator", IN_PLACES),
    ("source.lookup.retry-strategy.type", WAITS),
    ("source.lookup.retry-strategy.fixed-delay.delay", WAITS),
    (
        "source.lookup.continue-on-error",
        "list the status codes that mean that no row matches in the option \
         '...source.lookup.ignored-response-codes'",
    ),
    (
        "source.lookup.proxy.host",
        "set the environment variable HTTP_PROXY or HTTPS_PROXY on the task managers",
    ),
    (
        "security.oidc.token.request",
        "set a token in the option '...source.lookup.header.Authorization'",
    ),
    (
        "security.cert.server.allowSelfSigned",
        "set the option '...security.cert.server' to the server's certificate",
    ),
];

/// Of a table.
pub(super) struct HttpOptions {
    /// In front of the names of the connector's own options.
    pub prefix: &'static str,
    /// `{column}` in it stands for a value of the key.
    pub url: String,
    pub method: Method,
    /// May hold secrets.
    pub headers: HeaderMap,
    /// Of one request, its answer included.
    pub timeout: Duration,
    pub connect_timeout: Option<Duration>,
    pub codes: Codes,
    pub stores: KeyStores,
    pub json: JsonOptions,
    pub lookup: LookupOptions,
}

impl HttpOptions {
    pub(super) fn read(reader: OptionReader<'_>) -> Result<Self> {
        let prefix = match reader.connector() {
            "rest-lookup" => "gid.connector.http.",
            _ => "http.",
        };
        let key = |name: &str| format!("{prefix}{name}");
        for (name, why) in NOT_BUILT {
            reader.refuse(&key(name), why)?;
        }
        reader.required("format")?;
        reader.choice("format", &["json"])?;
        // Requests are always made side by side, and an answer shows itself whether it has one row or several.
        reader.boolean("asyncPolling")?;
        reader.choice(
            &key("source.lookup.result-type"),
            &["single-value", "array"],
        )?;
        let method = match reader.choice("lookup-method", &["GET", "POST", "PUT"])? {
            Some("POST") => Method::POST,
            Some("PUT") => Method::PUT,
            _ => Method::GET,
        };
        let read = Self {
            prefix,
            url: url(&reader)?,
            headers: headers(&reader, prefix, &method)?,
            method,
            timeout: timeout(&reader, &key("source.lookup.request.timeout"))?,
            connect_timeout: reader.duration(&key("source.lookup.connection.timeout"))?,
            codes: Codes::read(&reader, &key("source.lookup."))?,
            stores: KeyStores::of_files(
                &reader,
                &key("security.cert.server"),
                [&key("security.cert.client"), &key("security.key.client")],
            )?,
            json: JsonOptions::read(&reader, "json.")?,
            lookup: LookupOptions::read(&reader)?,
        };
        if matches!(read.lookup.cache, CacheKind::Full { .. }) {
            let expected =
                "'NONE' or 'PARTIAL', because the connector supports only lookups by key";
            return Err(reader.invalid("lookup.cache", "FULL", expected));
        }
        reader.finish()?;
        Ok(read)
    }
}

fn url(reader: &OptionReader<'_>) -> Result<String> {
    let text = reader.required("url")?;
    let is_known = Url::parse(text).is_ok_and(|url| {
        let host = url.host_str().unwrap_or("{");
        matches!(url.scheme(), "http" | "https") && !host.contains('{')
    });
    match is_known {
        true => Ok(text.to_owned()),
        false => {
            let expected = "a URL such as 'https://HOST/customers/{id}'";
            Err(reader.invalid("url", &shown(text), expected))
        }
    }
}

/// The URL without what may be secret: a login in front of the host, and what is behind the path.
pub(super) fn shown(url: &str) -> String {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    let (scheme, rest) = match url.find("://") {
        Some(at) => url.split_at(at + 3),
        None => ("", url),
    };
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let host = host.rsplit('@').next().unwrap_or_default();
    format!("{scheme}{host}{path}")
}

/// A whole number is of seconds, as in Flink's connector.
fn timeout(reader: &OptionReader<'_>, key: &str) -> Result<Duration> {
    let seconds = reader.text(key).and_then(|text| text.parse().ok());
    let timeout = match seconds.map(Duration::from_secs) {
        Some(seconds) => seconds,
        None => reader.duration(key)?.unwrap_or(REQUEST_TIMEOUT),
    };
    match timeout.is_zero() {
        true => Err(reader.invalid(key, "0", "more than 0")),
        false => Ok(timeout),
    }
}

fn headers(reader: &OptionReader<'_>, prefix: &str, method: &Method) -> Result<HeaderMap> {
    let json = HeaderValue::from_static("application/json");
    let mut headers = HeaderMap::new();
    headers.insert(ACCEPT, json.clone());
    if *method != Method::GET {
        headers.insert(CONTENT_TYPE, json);
    }
    let is_raw = format!("{prefix}source.lookup.use-raw-authorization-header");
    let is_raw = reader.boolean(&is_raw)?.unwrap_or(false);
    let key = format!("{prefix}source.lookup.header.");
    for (name, value) in reader.with_prefix(&key) {
        // Without the value, which may be a secret.
        let broken = || Error::Config(format!("option '{key}{name}' is not a valid HTTP header"));
        let header = HeaderName::from_bytes(name.as_bytes()).map_err(|_| broken())?;
        let value = match header.as_str() {
            "authorization" if !is_raw => login(value.trim()),
            _ => value.trim().to_owned(),
        };
        let mut value = HeaderValue::from_str(&value).map_err(|_| broken())?;
        value.set_sensitive(true);
        headers.insert(header, value);
    }
    Ok(headers)
}

/// `name:password` as the header wants it. A value that says itself what it is stays as it is.
fn login(value: &str) -> String {
    match value.starts_with("Basic ") || value.starts_with("Bearer ") {
        true => value.to_owned(),
        false => format!("Basic {}", STANDARD.encode(value)),
    }
}

#[cfg(test)]
mod tests {
    use weir_connectors_api::testing::options;

    use super::*;

    fn read(connector: &str, more: &[(&str, &str)]) -> Result<HttpOptions> {
        let mut pairs = vec![("url", "http://u:hush@h/c?key=hush"), ("format", "json")];
        pairs.extend(more);
        HttpOptions::read(OptionReader::new(connector, &options(&pairs)))
    }

    #[test]
    fn both_names_take_the_options_of_their_own() {
        let read_as = |connector, prefix: &str| {
            let key = |name: &str| format!("{prefix}source.lookup.{name}");
            let pairs = [
                (key("header.Authorization"), "alice:secret"),
                (key("header.X-Shop"), "7"),
                (key("request.timeout"), "5"),
            ];
            let pairs = pairs.each_ref().map(|(key, value)| (key.as_str(), *value));
            read(connector, &pairs).unwrap()
        };
        for options in [
            read_as("http", "http."),
            read_as("rest-lookup", "gid.connector.http."),
        ] {
            assert_eq!(options.headers["authorization"], "Basic YWxpY2U6c2VjcmV0");
            assert_eq!(options.headers["x-shop"], "7");
            assert_eq!(options.timeout, Duration::from_secs(5));
        }
        let token = [("http.source.lookup.header.Authorization", "Bearer abc")];
        let headers = read("http", &token).unwrap().headers;
        assert_eq!(headers["authorization"], "Bearer abc");
    }

    #[test]
    fn what_is_wrong_is_refused_without_secrets() {
        for (key, value, part) in [
            ("url", "ftp://u:hush@h/c?key=hush", "'ftp://h/c'"),
            ("url", "u:hush@h", "'h'"),
            ("url", "http://{shop}.example.com/", "https://HOST"),
            ("format", "csv", "'json'"),
            ("lookup-method", "DELETE", "'POST'"),
            ("lookup.cache", "FULL", "'PARTIAL'"),
            ("http.source.lookup.header.X-Key", "hush\nhush", "X-Key"),
            ("http.request.url-map", "id:id", "/customers/{id}"),
            ("http.source.lookup.request.timeout", "0", "more than 0"),
            (
                "http.security.cert.client",
                "own.pem",
                "http.security.key.client",
            ),
            (
                "http.source.lookup.retry-code",
                "500",
                "did you mean 'http.source.lookup.retry-codes'?",
            ),
        ] {
            let error = read("http", &[(key, value)]).err().unwrap().to_string();
            assert!(error.contains(part) && !error.contains("hush"), "{error}");
        }
    }
}
