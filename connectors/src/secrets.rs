//! Masks the secrets in table options for output such as SHOW CREATE TABLE.
//!
//! Each connector and format declares its secret options as `SECRETS`, and `registry` lists the declarations.

use std::collections::BTreeMap;

use weir_common::secrets::is_reference;

use crate::registry::secrets_of;

const MASK: &str = "******";

/// Flink's rule for keys that no connector declares, such as settings and the options of catalogs.
const SENSITIVE_WORDS: &[&str] = &[
    "access-key",
    "access.key",
    "api-key",
    "apikey",
    "auth-params",
    "header.authorization",
    "http-headers",
    "jaas.config",
    "password",
    "secret",
    "service-key",
    "token",
];

/// An option that holds a secret. A name also matches with any dotted prefix, such as `value.`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SecretOption {
    /// The whole value is secret.
    Value(&'static str),
    /// All options that continue this name are secret, except for the listed continuations.
    Group {
        name: &'static str,
        except: &'static [&'static str],
    },
    /// A URL. The function tells by name and value whether a parameter is secret.
    Url(&'static str, fn(&str, &str) -> bool),
}

impl SecretOption {
    /// `key` is in lower case. `None` if the declaration is for another option.
    fn redact(self, key: &str, value: &str) -> Option<String> {
        let starts_a_name = |before: &str| before.is_empty() || before.ends_with('.');
        let is = |name| key.strip_suffix(name).is_some_and(starts_a_name);
        match self {
            Self::Value(name) => is(name).then(|| MASK.to_owned()),
            Self::Group { name, except } => {
                let (before, rest) = key.split_once(name)?;
                (starts_a_name(before) && !except.contains(&rest)).then(|| MASK.to_owned())
            }
            Self::Url(name, is_secret) => is(name).then(|| redact_url(value, is_secret)),
        }
    }
}

/// The options of a table or catalog, or session settings, with all secrets masked.
pub fn redact_options(options: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let connector = options.get("connector").map_or("", |name| name.trim());
    let redacted = options
        .iter()
        .map(|(key, value)| (key.clone(), redact_option(connector, key, value)));
    redacted.collect()
}

/// The value of one option with its secrets masked. If `connector` is empty or unknown, the declarations of all connectors apply.
pub fn redact_option(connector: &str, key: &str, value: &str) -> String {
    match is_sensitive(key) && !is_reference(value) {
        true => MASK.to_owned(),
        false => redact_declared(connector, key, value),
    }
}

/// As [`redact_option`], without guessing from the words in the key.
pub(crate) fn redact_declared(connector: &str, key: &str, value: &str) -> String {
    if is_reference(value) {
        return value.to_owned();
    }
    let key = key.to_lowercase();
    // Any option can hold a URL with a login, for example an endpoint.
    let value = mask_logins(value);
    secrets_of(connector).fold(value, |value, secret| {
        secret.redact(&key, &value).unwrap_or(value)
    })
}

/// Whether a name contains one of the words by which Flink recognizes a secret.
pub(crate) fn is_sensitive(name: &str) -> bool {
    let name = name.to_lowercase();
    SENSITIVE_WORDS.iter().any(|word| name.contains(word))
}

/// Works on the text, because URLs that do not parse are shown too.
pub(crate) fn redact_url(url: &str, is_secret: fn(&str, &str) -> bool) -> String {
    let url = mask_logins(url);
    // Some JDBC drivers separate parameters by semicolons.
    let (start, separator) = match url.contains('?') {
        true => ('?', "&"),
        false => (';', ";"),
    };
    let (address, parameters) = match url.split_once(start) {
        Some((address, parameters)) => (address, Some(parameters)),
        None => (url.as_str(), None),
    };
    let address = match address.rsplit_once('@') {
        Some((_, host)) if !address.contains("://") => format!("{MASK}@{host}"),
        _ => address.to_owned(),
    };
    let Some(parameters) = parameters else {
        return address;
    };
    let redact = |parameter: &str| match parameter.split_once('=') {
        Some((name, value)) if is_secret(name, value) && !is_reference(value) => {
            format!("{name}={MASK}")
        }
        None if !parameter.is_empty() && is_secret("", parameter) => MASK.to_owned(),
        _ => parameter.to_owned(),
    };
    let parameters: Vec<String> = parameters.split(separator).map(redact).collect();
    format!("{address}{start}{}", parameters.join(separator))
}

/// Masks `user:password` in each `scheme://user:password@host` of a text.
fn mask_logins(text: &str) -> String {
    let mut parts = text.split("://");
    let mut masked = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        masked.push_str("://");
        match login_end(part) {
            Some(at) => masked.extend([MASK, &part[at..]]),
            None => masked.push_str(part),
        }
    }
    masked
}

/// The position of the `@` that ends the login in the text after `://`.
fn login_end(rest: &str) -> Option<usize> {
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    authority.rfind('@').or_else(|| {
        // A colon that starts no port starts a password, and that contains an unescaped delimiter.
        let host = authority.split([',', ';']).next().unwrap_or_default();
        let (_, port) = host.rsplit_once(':').filter(|_| !host.starts_with('['))?;
        port.parse::<u16>().err().and_then(|_| rest.rfind('@'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_values_are_masked_with_any_prefix() {
        for (connector, key) in [
            ("kafka", "properties.ssl.keystore.key"),
            ("upsert-kafka", "properties.sasl.jaas.config"),
            ("kafka", "avro-confluent.basic-auth.user-info"),
            ("kafka", "key.avro-confluent.ssl.keystore.key"),
            ("kinesis", "debezium-avro-confluent.bearer-auth.token"),
            ("lambda", "aws.credentials.role.provider.basic.secretkey"),
            ("jdbc", "password"),
            ("http", "http.source.lookup.header.X-Shop-Key"),
            (
                "rest-lookup",
                "gid.connector.http.source.lookup.header.Cookie",
            ),
            ("", "properties.ssl.keystore.key"),
            ("", "s3.secret-key"),
        ] {
            assert_eq!(redact_option(connector, key, "hush"), MASK, "{key}");
        }
    }

    #[test]
    fn urls_keep_what_is_not_secret() {
        for (connector, key, url, expected) in [
            (
                "jdbc",
                "url",
                "jdbc:postgresql://db:5432/x?user=a@b&password=hu;sh&sslmode=require",
                "jdbc:postgresql://db:5432/x?user=a@b&password=******&sslmode=require",
            ),
            (
                "jdbc",
                "url",
                "jdbc:mysql://ann:hu/sh@db/x",
                "jdbc:mysql://******@db/x",
            ),
            (
                "jdbc",
                "url",
                "jdbc:sqlserver://db:1433;user=ann;PWD=hush",
                "jdbc:sqlserver://db:1433;user=ann;PWD=******",
            ),
            ("jdbc", "url", "jdbc:oracle:thin:ann/hush@db", "******@db"),
            (
                "http",
                "url",
                "https://ann:hu@sh@h/@me/{id}?sig=hush&id={id}&hush",
                "https://******@h/@me/{id}?sig=******&id={id}&******",
            ),
            (
                "kafka",
                "value.avro-confluent.schema-registry.url",
                "http://a:hush@one:8081,http://b:hush@two",
                "http://******@one:8081,http://******@two",
            ),
            (
                "filesystem",
                "path",
                "s3://id:hu/sh@bucket/x",
                "s3://******@bucket/x",
            ),
        ] {
            assert_eq!(redact_option(connector, key, url), expected);
        }
    }

    #[test]
    fn other_options_are_unchanged() {
        for (connector, key, value) in [
            ("kafka", "properties.ssl.keystore.location", "/etc/own.pem"),
            ("kafka", "key.fields", "id"),
            ("jdbc", "password", "${secret:db}"),
            ("jdbc", "url", "jdbc:mysql://db/x?password=${secret:db}"),
            ("http", "http.source.lookup.header.Accept", "text/json"),
            ("http", "url", "http://[::1]/users/@{id}"),
            ("filesystem", "path", "file:///data/a@b?"),
        ] {
            assert_eq!(redact_option(connector, key, value), value);
        }
    }
}
