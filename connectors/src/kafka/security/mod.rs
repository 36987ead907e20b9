//! How connections to the brokers are encrypted and who the client is, under the names of the Java client, as people write them for Flink.

mod iam;
mod jaas;
mod sasl;
mod scram;
mod token;

use std::sync::Arc;

use weir_dataflow::{Error, Result};

use crate::key_stores::KeyStores;
use crate::options::OptionReader;
use crate::tls;
use jaas::LoginModule;
pub use sasl::authenticate;
use scram::Hash;
use token::Tokens;

/// What is read here, behind 'properties.'; other options of these kinds are refused.
const OPTIONS: &[&str] = &[
    "security.protocol",
    "sasl.mechanism",
    "sasl.jaas.config",
    "sasl.client.callback.handler.class",
    "sasl.login.callback.handler.class",
    "ssl.endpoint.identification.algorithm",
    "ssl.truststore.type",
    "ssl.truststore.location",
    "ssl.truststore.certificates",
    "ssl.keystore.type",
    "ssl.keystore.location",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
];
const PROTOCOLS: &[&str] = &["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
const JAAS: &str = "properties.sasl.jaas.config";

/// How a cluster is spoken to.
#[derive(Debug, Clone, Default)]
pub struct Security {
    /// `None`: in plain text.
    tls: Option<Tls>,
    sasl: Option<Sasl>,
}

#[derive(Debug, Clone)]
struct Tls {
    stores: KeyStores,
    /// The broker's certificate must be of its host's name.
    checks_host: bool,
}

/// Who the client is.
#[derive(Clone)]
pub enum Sasl {
    Plain {
        user: String,
        password: String,
    },
    Scram {
        hash: Hash,
        user: String,
        password: String,
    },
    Bearer(Tokens),
}

impl Sasl {
    /// Its name in the protocol.
    pub fn mechanism(&self) -> &'static str {
        match self {
            Self::Plain { .. } => "PLAIN",
            Self::Scram {
                hash: Hash::Sha256, ..
            } => "SCRAM-SHA-256",
            Self::Scram {
                hash: Hash::Sha512, ..
            } => "SCRAM-SHA-512",
            Self::Bearer(_) => "OAUTHBEARER",
        }
    }
}

/// Without secrets.
impl std::fmt::Debug for Sasl {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.mechanism())
    }
}

impl Security {
    /// Whether an option behind 'properties.' is one of security, whatever it is worth.
    pub fn concerns(key: &str) -> bool {
        ["ssl.", "sasl.", "security."]
            .iter()
            .any(|kind| key.starts_with(kind))
    }

    /// Reads the options; no file.
    ///
    /// # Errors
    /// For what is missing, contradictory or not supported.
    pub fn read(reader: &OptionReader<'_>) -> Result<Self> {
        // Their values may be secrets, which are not repeated.
        for (key, value) in reader.with_prefix("properties.") {
            let is_known = OPTIONS.contains(&key) || is_of_stores(key) || is_met(key, value);
            if Self::concerns(key) && !is_known {
                let names = "see the Kafka connector documentation for the supported security \
                    properties, which use the Java client's names";
                reader.refuse(&format!("properties.{key}"), names)?;
            }
        }
        let protocol = reader.choice("properties.security.protocol", PROTOCOLS)?;
        let protocol = protocol.unwrap_or("PLAINTEXT");
        let stores = KeyStores::read(reader, "properties.")?;
        let check = "properties.ssl.endpoint.identification.algorithm";
        let checks_host = match reader.text(check) {
            None | Some("https") => true,
            Some("") => false,
            Some(other) => {
                return Err(reader.invalid(
                    check,
                    other,
                    "'https', or '' to disable hostname verification",
                ));
            }
        };
        let tls = protocol.ends_with("SSL").then_some(Tls {
            stores,
            checks_host,
        });
        let sasl = match protocol.starts_with("SASL") {
            true => Some(read_sasl(reader)?),
            false => None,
        };
        Ok(Self { tls, sasl })
    }

    /// `None`: in plain text. Reads files.
    ///
    /// # Errors
    /// For files that can't be read, or hold no certificates.
    pub fn tls_client(&self) -> Result<Option<Arc<rustls::ClientConfig>>> {
        let Some(tls) = &self.tls else {
            return Ok(None);
        };
        let client = tls::client(&tls.stores.load()?, tls.checks_host);
        let client = client.map_err(|error| Error::Config(format!("kafka: TLS: {error}")))?;
        Ok(Some(client))
    }

    /// Who the client is; `None`: nobody.
    pub fn sasl(&self) -> Option<&Sasl> {
        self.sasl.as_ref()
    }
}

/// Refused by [`KeyStores`], with a better reason.
fn is_of_stores(key: &str) -> bool {
    [
        "ssl.truststore.password",
        "ssl.keystore.password",
        "ssl.key.password",
    ]
    .contains(&key)
}

/// Whether an option asks for no more than what is so in any case: TLS 1.2 or 1.3, as the broker likes.
fn is_met(key: &str, value: &str) -> bool {
    match key {
        "ssl.protocol" => ["TLS", "TLSv1.2", "TLSv1.3"].contains(&value),
        "ssl.enabled.protocols" => value.split(',').any(|version| version.trim() == "TLSv1.2"),
        _ => false,
    }
}

fn read_sasl(reader: &OptionReader<'_>) -> Result<Sasl> {
    let mechanism = reader.choice(
        "properties.sasl.mechanism",
        &[
            "PLAIN",
            "SCRAM-SHA-256",
            "SCRAM-SHA-512",
            "OAUTHBEARER",
            "AWS_MSK_IAM",
        ],
    )?;
    let mechanism = mechanism.ok_or_else(|| {
        Error::Config(
            "connector 'kafka' needs 'properties.sasl.mechanism': PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM. \
             The Java client's default, GSSAPI (Kerberos), is not supported yet"
                .to_owned(),
        )
    })?;
    for key in ["client", "login"] {
        let key = format!("properties.sasl.{key}.callback.handler.class");
        if let Some(class) = reader.text(&key)
            && !class.starts_with("software.amazon.msk.auth.iam.")
        {
            return Err(reader.invalid(
                &key,
                class,
                "an MSK IAM callback handler; others are not supported yet",
            ));
        }
    }
    let config = reader.required(JAAS)?;
    // The text holds a password: it is not repeated.
    let malformed = |expected: &str| {
        Error::Config(format!(
            "option '{JAAS}' of connector '{}': expected {expected}",
            reader.connector()
        ))
    };
    let module = LoginModule::parse(config)
        .ok_or_else(|| malformed("'CLASS required name=\"value\" ...;'"))?;
    let option = |name: &str| {
        let value = module.options.get(name).cloned();
        value.ok_or_else(|| malformed(&format!("{name}=\"...\"")))
    };
    let expected = |class: &str| match module.class == class {
        true => Ok(()),
        false => Err(malformed(&format!(
            "the login module {class} for the mechanism {mechanism}"
        ))),
    };
    Ok(match mechanism {
        "PLAIN" => {
            expected("PlainLoginModule")?;
            Sasl::Plain {
                user: option("username")?,
                password: option("password")?,
            }
        }
        "SCRAM-SHA-256" | "SCRAM-SHA-512" => {
            expected("ScramLoginModule")?;
            let hash = if mechanism == "SCRAM-SHA-256" {
                Hash::Sha256
            } else {
                Hash::Sha512
            };
            Sasl::Scram {
                hash,
                user: option("username")?,
                password: option("password")?,
            }
        }
        _ => Sasl::Bearer(Tokens::read(reader, &module)?),
    })
}
