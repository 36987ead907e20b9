//! The certificates and keys that a table names as Java clients do: 'ssl.truststore.*', 'ssl.keystore.*'. Files are read where the connection
//! is made, not where the statement is planned.

use std::path::PathBuf;

use reqwest::{Certificate, ClientBuilder, Identity};
use weir_dataflow::{Error, Result};

use crate::options::OptionReader;

/// Where a text in PEM stands.
#[derive(Clone, PartialEq, Eq)]
enum Pem {
    File { option: String, path: PathBuf },
    Text(String),
}

/// Without keys.
impl std::fmt::Debug for Pem {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::File { path, .. } => write!(formatter, "{}", path.display()),
            Self::Text(_) => formatter.write_str("PEM"),
        }
    }
}

/// Whom to trust, and who one is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyStores {
    trusted: Option<Pem>,
    /// Certificates, then the key; both may be the same file.
    own: Option<(Pem, Pem)>,
}

/// What the stores hold, in PEM.
#[derive(Clone, Default)]
pub struct PemTexts {
    /// `None`: the system's authorities.
    pub trusted: Option<String>,
    /// Certificates, then the key.
    pub own: Option<(String, String)>,
}

const HOW_TRUST: &str =
    "convert it with keytool -list -rfc -keystore FILE > ca.pem, and use ca.pem instead";
const HOW_KEY: &str = "convert it with keytool -importkeystore -srckeystore FILE -destkeystore \
    own.p12 -deststoretype PKCS12, then openssl pkcs12 -in own.p12 -nodes -out own.pem, and use \
    own.pem instead";

impl KeyStores {
    /// Reads the options `{prefix}ssl.truststore.*` and `{prefix}ssl.keystore.*`.
    ///
    /// # Errors
    /// For stores that are not PEM, as far as the options say it.
    pub fn read(reader: &OptionReader<'_>, prefix: &str) -> Result<Self> {
        let key = |name: &str| format!("{prefix}ssl.{name}");
        for (store, how) in [("truststore", HOW_TRUST), ("keystore", HOW_KEY)] {
            let kind = key(&format!("{store}.type"));
            if let Some(value) = reader.text(&kind)
                && !value.eq_ignore_ascii_case("PEM")
            {
                return Err(reader.invalid(&kind, value, &format!("'PEM': {how}")));
            }
            reader.refuse(
                &key(&format!("{store}.password")),
                &format!("only PEM stores are supported, and they have no password; {how}"),
            )?;
        }
        reader.refuse(
            &key("key.password"),
            "decrypt the key: openssl pkcs8 -in own.pem",
        )?;
        let file = |name: &str| {
            let option = key(name);
            let path = reader.text(&option).map(PathBuf::from);
            path.map(|path| Pem::File { option, path })
        };
        let text = |name: &str| {
            reader
                .text(&key(name))
                .map(|text| Pem::Text(text.to_owned()))
        };
        let (certificates, own_key) = (text("keystore.certificate.chain"), text("keystore.key"));
        let own = match (file("keystore.location"), certificates, own_key) {
            (Some(file), None, None) => Some((file.clone(), file)),
            (None, Some(certificates), Some(own_key)) => Some((certificates, own_key)),
            (None, None, None) => None,
            _ => {
                return Err(Error::Config(format!(
                    "connector '{}': set either '{}' (a file with the certificate and the key), \
                     or '{}' and '{}'",
                    reader.connector(),
                    key("keystore.location"),
                    key("keystore.certificate.chain"),
                    key("keystore.key")
                )));
            }
        };
        let (in_file, inline) = (file("truststore.location"), text("truststore.certificates"));
        Ok(Self {
            trusted: in_file.or(inline),
            own,
        })
    }

    /// Reads options that name files: `trusted` with authorities, `own` with the client's certificates and with its key.
    ///
    /// # Errors
    /// For one of `own` without the other.
    pub fn of_files(reader: &OptionReader<'_>, trusted: &str, own: [&str; 2]) -> Result<Self> {
        let file = |option: &str| {
            let path = reader.text(option).map(PathBuf::from);
            let option = option.to_owned();
            path.map(|path| Pem::File { option, path })
        };
        let [certificates, key] = own;
        let own = match (file(certificates), file(key)) {
            (Some(certificates), Some(key)) => Some((certificates, key)),
            (None, None) => None,
            _ => {
                return Err(Error::Config(format!(
                    "connector '{}': set both '{certificates}' and '{key}', or neither",
                    reader.connector()
                )));
            }
        };
        let trusted = file(trusted);
        Ok(Self { trusted, own })
    }

    /// The texts. Reads files.
    ///
    /// # Errors
    /// For files that can't be read or are not PEM.
    pub fn load(&self) -> Result<PemTexts> {
        let own = match &self.own {
            Some((certificates, key)) => Some((certificates.load(HOW_KEY)?, key.load(HOW_KEY)?)),
            None => None,
        };
        let trusted = self.trusted.as_ref().map(|pem| pem.load(HOW_TRUST));
        Ok(PemTexts {
            trusted: trusted.transpose()?,
            own,
        })
    }
}

impl PemTexts {
    /// For a client of HTTP.
    ///
    /// # Errors
    /// For texts that hold no certificate or key.
    pub fn apply(&self, mut builder: ClientBuilder) -> reqwest::Result<ClientBuilder> {
        if let Some(trusted) = &self.trusted {
            for certificate in Certificate::from_pem_bundle(trusted.as_bytes())? {
                builder = builder.add_root_certificate(certificate);
            }
        }
        if let Some((certificates, key)) = &self.own {
            let own = match certificates == key {
                true => key.clone(),
                false => format!("{key}\n{certificates}"),
            };
            builder = builder.identity(Identity::from_pem(own.as_bytes())?);
        }
        Ok(builder)
    }
}

impl Pem {
    fn load(&self, how: &str) -> Result<String> {
        let (option, path) = match self {
            Self::Text(text) => return Ok(text.clone()),
            Self::File { option, path } => (option, path),
        };
        let bytes = std::fs::read(path).map_err(|error| {
            Error::Config(format!(
                "option '{option}': cannot read {}: {error}; the file must be readable on every \
                 task manager",
                path.display()
            ))
        })?;
        let text = String::from_utf8(bytes).ok();
        text.filter(|text| text.contains("-----BEGIN ")).ok_or_else(|| {
            Error::Config(format!(
                "option '{option}': {} is not PEM, and JKS and PKCS12 are not supported yet; {how}",
                path.display()
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<KeyStores> {
        let pairs = pairs.iter();
        let options: BTreeMap<String, String> = pairs
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        KeyStores::read(&OptionReader::new("kafka", &options), "p.")
    }

    #[test]
    fn stores_are_files_or_texts() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("own.pem");
        std::fs::write(&path, "-----BEGIN CERTIFICATE-----").unwrap();
        let location = path.display().to_string();
        let texts = read(&[
            ("p.ssl.keystore.location", &location),
            ("p.ssl.truststore.certificates", "them"),
        ])
        .unwrap()
        .load()
        .unwrap();
        assert_eq!(texts.trusted.as_deref(), Some("them"));
        let own = texts.own.unwrap();
        assert!(own.0 == own.1 && own.0.contains("CERTIFICATE"));
    }

    #[test]
    fn other_stores_are_refused_with_the_way_out() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("trust.jks");
        std::fs::write(&path, [0xfe, 0xed, 0xfe, 0xed]).unwrap();
        let location = path.display().to_string();
        let stores = read(&[("p.ssl.truststore.location", &location)]).unwrap();
        let error = stores.load().err().unwrap().to_string();
        assert!(
            error.contains("trust.jks") && error.contains("keytool"),
            "{error}"
        );
        for options in [
            [("p.ssl.truststore.type", "JKS")],
            [("p.ssl.truststore.password", "changeit")],
            [("p.ssl.keystore.key", "only")],
        ] {
            let error = read(&options).unwrap_err().to_string();
            assert!(error.contains("p.ssl."), "{error}");
        }
    }
}
