//! JWTs of an issuer on loopback.

use std::sync::Arc;
use std::time::Duration;

use axum::routing::get;
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use openssl::bn::{BigNum, BigNumContext};
use openssl::ec::{EcGroup, EcKey};
use openssl::ecdsa::EcdsaSig;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{PKey, Private};
use openssl::rsa::Rsa;
use openssl::sign::Signer;
use parking_lot::Mutex;
use serde_json::json;
use tonic::Code;
use weir_common::config::Role;

use super::*;

struct SigningKey {
    id: &'static str,
    algorithm: &'static str,
    key: PKey<Private>,
}

impl SigningKey {
    fn rsa(id: &'static str) -> Self {
        let key = PKey::from_rsa(Rsa::generate(2048).unwrap()).unwrap();
        Self {
            id,
            algorithm: "RS256",
            key,
        }
    }

    fn elliptic(id: &'static str) -> Self {
        let group = EcGroup::from_curve_name(Nid::X9_62_PRIME256V1).unwrap();
        let key = PKey::from_ec_key(EcKey::generate(&group).unwrap()).unwrap();
        Self {
            id,
            algorithm: "ES256",
            key,
        }
    }

    fn jwk(&self) -> Value {
        if let Ok(rsa) = self.key.rsa() {
            let modulus = BASE64.encode(rsa.n().to_vec());
            return json!({"kty": "RSA", "use": "sig", "kid": self.id, "n": modulus, "e": "AQAB"});
        }
        let (key, mut context) = (self.key.ec_key().unwrap(), BigNumContext::new().unwrap());
        let (mut x, mut y) = (BigNum::new().unwrap(), BigNum::new().unwrap());
        key.public_key()
            .affine_coordinates(key.group(), &mut x, &mut y, &mut context)
            .unwrap();
        let [x, y] = [x, y].map(|number| BASE64.encode(number.to_vec_padded(32).unwrap()));
        json!({"kty": "EC", "crv": "P-256", "kid": self.id, "x": x, "y": y})
    }

    fn sign(&self, claims: &Value) -> String {
        self.sign_as(self.algorithm, self.id, claims)
    }

    fn sign_as(&self, algorithm: &str, id: &str, claims: &Value) -> String {
        let header = json!({"alg": algorithm, "kid": id, "typ": "JWT"});
        let message = [&header, claims]
            .map(|part| BASE64.encode(part.to_string()))
            .join(".");
        let sign = |digest: MessageDigest, key: &PKey<Private>| {
            let mut signer = Signer::new(digest, key).unwrap();
            signer.sign_oneshot_to_vec(message.as_bytes()).unwrap()
        };
        let signature = match algorithm {
            "none" => Vec::new(),
            "HS256" => sign(MessageDigest::sha256(), &PKey::hmac(b"AQAB").unwrap()),
            "RS512" => sign(MessageDigest::sha512(), &self.key),
            "ES256" => {
                let signature =
                    EcdsaSig::from_der(&sign(MessageDigest::sha256(), &self.key)).unwrap();
                [signature.r(), signature.s()]
                    .map(|number| number.to_vec_padded(32).unwrap())
                    .concat()
            }
            _ => sign(MessageDigest::sha256(), &self.key),
        };
        format!("{message}.{}", BASE64.encode(signature))
    }
}

#[derive(Default)]
struct Published {
    /// `None` during an outage.
    keys: Option<Vec<Value>>,
    fetches: u64,
}

/// An issuer, and the validator of its tokens.
struct Issuer {
    url: String,
    published: Arc<Mutex<Published>>,
    oidc: Oidc,
}

impl Issuer {
    async fn start(keys: Vec<Value>) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/realm", listener.local_addr().unwrap());
        let published = Arc::new(Mutex::new(Published {
            keys: Some(keys),
            fetches: 0,
        }));
        let discovery = json!({"issuer": url, "jwks_uri": format!("{url}/keys")});
        let shared = Arc::clone(&published);
        let key_set = move || {
            let mut published = shared.lock();
            published.fetches += 1;
            let keys = published
                .keys
                .as_ref()
                .map(|keys| Json(json!({"keys": keys})));
            std::future::ready(keys.ok_or(http::StatusCode::SERVICE_UNAVAILABLE))
        };
        let router = Router::new()
            .route(
                "/realm/.well-known/openid-configuration",
                get(move || std::future::ready(Json(discovery.clone()))),
            )
            .route("/realm/keys", get(key_set));
        tokio::spawn(axum::serve(listener, router).into_future());
        let config = json!({"issuer": url, "audience": "weir", "name_claim": "email", "roles": [
            {"claim": "groups", "value": "data", "role": "operator"},
            {"claim": "groups", "value": "shop", "role": "operator", "applications": ["shop-"]},
            {"claim": "groups", "value": "staff", "role": "viewer"},
        ]});
        let oidc = Oidc::new(&serde_json::from_value(config).unwrap())
            .unwrap()
            .unwrap();
        Self {
            url,
            published,
            oidc,
        }
    }

    fn claims(&self) -> Value {
        json!({
            "iss": self.url, "aud": ["other", "weir"], "exp": u32::MAX, "sub": "1",
            "email": "user@example.test", "groups": ["staff", "data"],
        })
    }

    /// A null value removes the claim.
    fn claims_with(&self, name: &str, value: Value) -> Value {
        let mut claims = self.claims();
        claims[name] = value;
        claims
            .as_object_mut()
            .unwrap()
            .retain(|_, value| !value.is_null());
        claims
    }

    async fn accepts(&self, key: &SigningKey) -> bool {
        self.oidc.identify(&key.sign(&self.claims())).await.is_ok()
    }
}

/// The clock runs during fetches, which would otherwise time out at once.
async fn skip(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn the_first_matching_rule_gives_the_role() {
    let key = SigningKey::elliptic("ec");
    let issuer = Issuer::start(vec![json!({"kty": "future"}), key.jwk()]).await;
    let identify = async |groups: Value| {
        issuer
            .oidc
            .identify(&key.sign(&issuer.claims_with("groups", groups)))
            .await
    };
    for (groups, role, is_limited) in [
        (json!(["staff", "data"]), Role::Operator, false),
        (json!(["shop"]), Role::Operator, true),
        (json!(["staff"]), Role::Viewer, false),
    ] {
        let user = identify(groups).await.unwrap();
        assert_eq!(
            (user.name.as_str(), user.role, user.is_limited()),
            ("user@example.test", role, is_limited)
        );
    }
    let denial = identify(json!(["guests"])).await.unwrap_err();
    assert_eq!(
        (denial.name.as_str(), denial.status.code()),
        ("user@example.test", Code::PermissionDenied)
    );
}

#[tokio::test]
async fn an_invalid_token_is_refused_with_the_reason_and_is_not_quoted() {
    let (key, foreign) = (SigningKey::rsa("rsa"), SigningKey::rsa("rsa"));
    let issuer = Issuer::start(vec![key.jwk()]).await;
    assert!(issuer.accepts(&key).await);
    let with = |name: &str, value: Value| key.sign(&issuer.claims_with(name, value));
    let (valid, now) = (issuer.claims(), jsonwebtoken::get_current_timestamp());
    let (genuine, other) = (key.sign(&valid), with("email", json!("root")));
    let altered = format!(
        "{}.{}",
        other.rsplit_once('.').unwrap().0,
        genuine.rsplit_once('.').unwrap().1
    );
    for (token, reason) in [
        (with("exp", json!(now - 600)), "expired"),
        (with("exp", Value::Null), "no claim 'exp'"),
        (with("nbf", json!(now + 1800)), "not valid yet"),
        (with("aud", json!("other")), "audience"),
        (with("aud", Value::Null), "no claim 'aud'"),
        (with("iss", json!("https://other.test")), "issuer differs"),
        (with("email", Value::Null), "no claim 'email'"),
        (key.sign_as("none", "rsa", &valid), "not a signed JWT"),
        (key.sign_as("HS256", "rsa", &valid), "auth.oidc.algorithms"),
        (key.sign_as("RS512", "rsa", &valid), "auth.oidc.algorithms"),
        (foreign.sign(&valid), "not signed by a key"),
        (altered, "not signed by a key"),
    ] {
        let status = issuer.oidc.identify(&token).await.unwrap_err().status;
        assert!(
            status.code() == Code::Unauthenticated && status.message().contains(reason),
            "{reason}: {status:?}"
        );
        assert!(!status.message().contains(token.split('.').nth(1).unwrap()));
    }
}

#[tokio::test]
async fn keys_rotate_with_few_fetches_and_outlast_an_outage_for_a_day() {
    let (first, next) = (SigningKey::elliptic("first"), SigningKey::elliptic("next"));
    let issuer = Issuer::start(vec![first.jwk()]).await;
    let started = tokio::time::Instant::now();
    assert!(issuer.accepts(&first).await);
    for _ in 0..30 {
        assert!(!issuer.accepts(&next).await);
    }
    let fetches = issuer.published.lock().fetches;
    assert!(
        fetches <= 1 + started.elapsed().as_secs() / 5,
        "{fetches} fetches"
    );

    issuer.published.lock().keys = Some(vec![next.jwk()]);
    skip(5).await;
    assert!(issuer.accepts(&next).await && !issuer.accepts(&first).await);

    issuer.published.lock().keys = None;
    skip(3600).await;
    assert!(issuer.accepts(&next).await);
    skip(24 * 3600).await;
    assert!(!issuer.accepts(&next).await);
}

#[test]
fn claims_match_whole_values() {
    let claims = json!({
        "sub": "a b", "groups": ["data", "ops"], "scope": "openid weir.read",
        "realm_access": {"roles": ["admin"]}, "https://example.test/team": "shop",
        "email": "a@example.test", "email_verified": false,
    });
    for (claim, value, expected) in [
        ("groups", "ops", true),
        ("groups", "op", false),
        ("scope", "weir.read", true),
        ("sub", "a", false),
        ("realm_access.roles", "admin", true),
        ("https://example.test/team", "shop", true),
        ("email", "a@example.test", false),
        ("absent", "", false),
    ] {
        let rule = Rule {
            claim: claim.to_owned(),
            value: value.to_owned(),
            grant: Principal::new("", Role::Viewer),
        };
        assert_eq!(rule.matches(&claims), expected, "{claim} = {value}");
    }
}
