//! The stores were written by keytool and OpenSSL; see `generate.sh` beside them.

use weir_connectors_api::testing::options;

use super::*;

fn sample(name: &str) -> String {
    format!(
        "{}/../../tests/samples/key-stores/{name}",
        env!("CARGO_MANIFEST_DIR")
    )
}

fn text(name: &str) -> String {
    std::fs::read_to_string(sample(name)).unwrap()
}

fn load(pairs: &[(&str, &str)]) -> Result<PemTexts> {
    KeyStores::read(&OptionReader::new("kafka", &options(pairs)), "")?.load()
}

/// The certificates and the key of client.pem.
fn client() -> Option<(String, String)> {
    let text = text("client.pem");
    let (key, certificates) = text.split_at(text.find("-----BEGIN CERTIFICATE").unwrap());
    Some((certificates.to_owned(), key.to_owned()))
}

#[test]
fn trust_stores_are_detected_by_content() {
    for (name, password) in [
        ("root.pem", "unused"),
        ("root.der", ""),
        ("truststore.jks", "trust-secret"),
        ("truststore.jks", ""),
        ("truststore.p12", "trust-secret"),
        ("truststore-legacy.p12", "trust-secret"),
    ] {
        let texts = load(&[
            ("ssl.truststore.type", "jks"),
            ("ssl.truststore.location", &sample(name)),
            ("ssl.truststore.password", password),
        ]);
        assert_eq!(texts.unwrap().trusted, Some(text("root.pem")), "{name}");
    }
}

#[test]
fn key_stores_yield_the_chain_and_the_key() {
    for (name, key_password) in [
        ("client.pem", ""),
        ("client-encrypted.pem", "key-secret"),
        ("keystore.jks", "key-secret-€"),
        ("keystore.p12", ""),
        ("keystore-legacy.p12", "store-secret"),
    ] {
        let texts = load(&[
            ("ssl.keystore.location", &sample(name)),
            ("ssl.keystore.password", "store-secret"),
            ("ssl.key.password", key_password),
        ]);
        let texts = texts.unwrap();
        assert_eq!(texts.own, client(), "{name}");
        let http = texts.apply(reqwest::Client::builder().tls_built_in_root_certs(false));
        http.and_then(ClientBuilder::build).unwrap();
    }
}

#[test]
fn inline_pem_may_have_any_white_space() {
    let (certificates, key) = client().unwrap();
    for line_break in [" ", "", "\r\n", "\n    ", "\\n"] {
        let texts = load(&[
            (
                "ssl.keystore.certificate.chain",
                &certificates.replace('\n', line_break),
            ),
            ("ssl.keystore.key", &key.replace('\n', line_break)),
        ]);
        assert_eq!(texts.unwrap().own, client(), "{line_break:?}");
    }
}

#[test]
fn errors_name_the_option_to_fix() {
    for (name, password, expected) in [
        (
            "keystore.jks",
            "hunter2",
            "'ssl.keystore.password' is wrong",
        ),
        ("keystore.jks", "store-secret", "set 'ssl.key.password'"),
        (
            "keystore.p12",
            "hunter2\0",
            "'ssl.keystore.password' is wrong",
        ),
        ("keystore.p12", "", "set 'ssl.keystore.password'"),
        ("client-encrypted.pem", "", "set 'ssl.key.password'"),
        ("truststore.jks", "trust-secret", "no private key"),
        ("generate.sh", "", "not in PEM, DER, JKS or PKCS12"),
        ("missing.jks", "", "every task manager"),
    ] {
        let texts = load(&[
            ("ssl.keystore.location", &sample(name)),
            ("ssl.keystore.password", password),
        ]);
        let error = texts.err().unwrap().to_string();
        assert!(error.contains(expected) && error.contains(name), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
    let mismatch = load(&[
        ("ssl.keystore.certificate.chain", &text("broker.pem")),
        ("ssl.keystore.key", &text("client.pem")),
    ]);
    assert!(
        mismatch
            .err()
            .unwrap()
            .to_string()
            .contains("no certificate for the private key")
    );
    assert!(load(&[("ssl.keystore.key", "only")]).is_err());
}

#[test]
fn truncated_stores_are_errors() {
    for name in ["truststore.jks", "keystore.jks", "truststore.p12"] {
        let bytes = std::fs::read(sample(name)).unwrap();
        for length in 0..bytes.len() {
            assert!(
                Store::decode(&bytes[..length], None).is_err(),
                "{name}: {length}"
            );
        }
    }
}
