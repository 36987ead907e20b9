use sha2::{Digest, Sha256};

use super::*;

pub fn auth(json: &str) -> AuthConfig {
    serde_json::from_str(json).unwrap()
}

pub fn sha256(token: &str) -> String {
    hex::encode(Sha256::digest(token))
}

#[test]
fn configuration_errors_name_the_key() {
    let directory = tempfile::tempdir().unwrap();
    let short = directory.path().join("short");
    std::fs::write(&short, "hunter2\n").unwrap();
    let token = |rest: &str| format!(r#"{{"tokens": [{{"name": "a", {rest}}}]}}"#);
    let hashed = |rest: &str| token(&format!(r#""sha256": "{}", {rest}"#, sha256("a")));
    let oidc = |rest: &str| {
        format!(
            r#"{{"oidc": {{"roles": [{{"claim": "a", "value": "b", "role": "admin"}}], {rest}}}}}"#
        )
    };
    for (config, expected) in [
        (
            token(r#""role": "admin""#),
            "auth.tokens[0]: set exactly one",
        ),
        (
            token(r#""role": "admin", "sha256": "hunter2""#),
            "auth.tokens[0].sha256",
        ),
        (
            token(&format!(r#""role": "admin", "file": {short:?}"#)),
            "line 1: expected at least 16",
        ),
        (hashed(r#""role": "member""#), "auth.tokens[0].role"),
        (
            hashed(r#""role": "admin", "applications": []"#),
            "auth.tokens[0].applications",
        ),
        (
            hashed(r#""role": "admin", "applications": ["a-*"]"#),
            "without wildcards",
        ),
        (
            r#"{"certificates": [{"role": "admin"}]}"#.to_owned(),
            "auth.certificates[0]: set",
        ),
        (
            r#"{"certificates": [{"role": "admin", "subject": ""}]}"#.to_owned(),
            "[0].subject",
        ),
        (oidc(r#""audience": "weir""#), "auth.oidc.issuer: required"),
        (oidc(r#""issuer": "https://id.test""#), "auth.oidc.audience"),
        (
            oidc(r#""issuer": "http://id.test", "audience": "weir""#),
            "https://",
        ),
        (
            oidc(r#""issuer": "https://id.test", "audience": "weir", "algorithms": ["HS256"]"#),
            "auth.oidc.algorithms",
        ),
    ] {
        let error = Authenticator::new(&auth(&config))
            .err()
            .unwrap()
            .to_string();
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn only_a_bearer_header_with_the_exact_token_authenticates() {
    let config = format!(
        r#"{{"tokens": [{{"name": "ci", "role": "viewer", "sha256": "{}"}}]}}"#,
        sha256("s3cret")
    );
    let authenticator = Authenticator::new(&auth(&config)).unwrap();
    let hash = format!("Bearer {}", sha256("s3cret"));
    for (header, accepted) in [
        ("Bearer s3cret", true),
        ("bearer  s3cret", true),
        ("Bearer s3cre", false),
        ("Bearer S3CRET", false),
        ("Basic s3cret", false),
        ("s3cret", false),
        ("Bearer ", false),
        (hash.as_str(), false),
    ] {
        let evidence = Evidence {
            authorization: Some(header.parse().unwrap()),
            certificate: None,
        };
        assert_eq!(
            authenticator.authenticate(&evidence).await.is_ok(),
            accepted,
            "{header}"
        );
    }
}
