//! An issuer with HTTPS on loopback, and a JWT that the `openssl` command has signed.

use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::{Value, json};
use tonic::Code;
use weir_tests::eventually::eventually;
use weir_tests::ports::free_port;
use weir_tests::process::Process;
use weir_tests::tls::write_certificates;

use super::site::*;

fn openssl(arguments: &[&str]) -> Vec<u8> {
    let output = Command::new("openssl").args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

/// A token with these claims, and the JSON Web Key that verifies it.
fn sign(site: &Site, claims: &Value) -> (String, Value) {
    let key = site.write("issuer.key", openssl(&["genrsa", "2048"]));
    let message = [&json!({"alg": "RS256"}), claims]
        .map(|part| BASE64.encode(part.to_string()))
        .join(".");
    let input = site.write("message", &message);
    let (key, input) = (key.to_str().unwrap(), input.to_str().unwrap());
    let signature = BASE64.encode(openssl(&["dgst", "-sha256", "-sign", key, input]));
    let modulus = String::from_utf8(openssl(&["rsa", "-in", key, "-noout", "-modulus"])).unwrap();
    let modulus = hex::decode(modulus.trim().trim_start_matches("Modulus=")).unwrap();
    let public = json!({"kty": "RSA", "n": BASE64.encode(modulus), "e": "AQAB"});
    (format!("{message}.{signature}"), public)
}

#[test]
fn an_https_issuer_must_have_a_trusted_certificate() {
    let site = Site::new();
    let host = format!("127.0.0.1:{}", free_port());
    let url = format!("https://{host}");
    let claims = json!({"iss": url, "aud": "weir", "exp": u32::MAX, "sub": "ada"});
    let (token, key) = sign(&site, &claims);
    write_certificates(&site.path("www")).unwrap();
    std::fs::create_dir(site.path("www/.well-known")).unwrap();
    let discovery = json!({"issuer": url, "jwks_uri": format!("{url}/keys")});
    site.write(
        "www/.well-known/openid-configuration",
        discovery.to_string(),
    );
    site.write("www/keys", json!({"keys": [key]}).to_string());
    let mut server = Command::new("openssl");
    server.args([
        "s_server", "-WWW", "-cert", "cert.pem", "-key", "key.pem", "-accept", &host,
    ]);
    let _server = Process::start(
        server.current_dir(site.path("www")),
        &site.path("issuer.log"),
    )
    .unwrap();
    eventually("the issuer listens", WAIT, || {
        std::net::TcpStream::connect(&host).ok()
    })
    .unwrap();
    let user = bearer(&token);

    for (ca, expected) in [
        (Some(site.path("www/ca.pem")), Code::Ok),
        (None, Code::Unauthenticated),
    ] {
        let mut auth = site.tokens();
        let roles = json!([{"claim": "sub", "value": "ada", "role": "viewer"}]);
        auth["oidc"] = json!({"issuer": url, "audience": "weir", "ca": ca, "roles": roles});
        let cluster = site.cluster(json!({"auth": auth}), 1, 0);
        describe(&cluster.addresses[0], &bearer(VIEWER));
        let status = call(&cluster.addresses[0], &user, LIST_JOBS);
        assert_eq!(status.code(), expected, "{status:?}");
        assert_eq!(cluster.logs_contain("UnknownIssuer"), ca.is_none());
        call(&cluster.addresses[0], &user, CANCEL_JOB);
        let name = if ca.is_some() { "ada" } else { "anonymous" };
        assert_eq!(
            summary(&audit(&cluster), "CancelJob"),
            [format!("{name} job/ denied")]
        );
        assert!(!cluster.logs_contain(token.split('.').nth(1).unwrap()));
    }
}
