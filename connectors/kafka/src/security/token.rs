//! The tokens of the mechanism OAUTHBEARER.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use rdkafka::client::OAuthToken;
use serde_json::json;
use weir_connectors_api::OptionReader;
use weir_dataflow::Result;

use super::iam::Iam;
use super::jaas::{self, LoginModule};
use super::oidc::Oidc;
use crate::external;

/// Of tokens that the client signs, and of those whose issuer names none.
pub const LIFETIME: Duration = Duration::from_secs(900);
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// A bearer token. It is a secret, so there is no `Debug`.
#[derive(Clone)]
pub struct Token {
    pub value: String,
    pub expires: SystemTime,
}

impl From<Token> for OAuthToken {
    fn from(token: Token) -> Self {
        let expires = token.expires.duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            token: token.value,
            // Not sent to the broker.
            principal_name: "weir".to_owned(),
            lifetime_ms: i64::try_from(expires.as_millis()).unwrap_or(i64::MAX),
        }
    }
}

/// Supplies tokens. Clones share the current one.
#[derive(Clone)]
pub struct Tokens {
    issuer: Arc<Issuer>,
    /// With the time at which it was fetched.
    current: Arc<Mutex<Option<(SystemTime, Token)>>>,
    /// Held while the issuer is asked.
    fetching: Arc<Mutex<()>>,
}

enum Issuer {
    Iam(Iam),
    Oidc(Box<Oidc>),
    /// Unsigned tokens for this subject, which test brokers accept.
    Unsecured(String),
}

impl Tokens {
    /// # Errors
    /// For a login module or options that are not supported.
    pub fn read(reader: &OptionReader<'_>, module: &LoginModule, is_iam: bool) -> Result<Self> {
        if module.class != "IAMLoginModule" {
            module.expect_class("OAuthBearerLoginModule", "OAUTHBEARER")?;
        }
        let is_extension = |name: &&String| name.starts_with("extension_");
        if let Some(name) = module.options.keys().find(is_extension) {
            return Err(jaas::error(&format!(
                "SASL extensions such as '{name}' are not supported"
            )));
        }
        let issuer = if is_iam {
            Issuer::Iam(Iam::read(reader, module)?)
        } else if let Some(subject) = module.options.get("unsecuredLoginStringClaim_sub") {
            Issuer::Unsecured(subject.clone())
        } else {
            Issuer::Oidc(Box::new(Oidc::read(reader, module)?))
        };
        Ok(Self {
            issuer: Arc::new(issuer),
            current: Arc::default(),
            fetching: Arc::default(),
        })
    }

    /// A token with at least half of its lifetime left. May wait for the issuer.
    ///
    /// # Errors
    /// A fatal error if the issuer rejects the credentials.
    pub fn next(&self) -> Result<Token> {
        let _fetching = self.fetching.lock();
        let now = SystemTime::now();
        if let Some((fetched, token)) = &*self.current.lock()
            && is_fresh(*fetched, token.expires, now)
        {
            return Ok(token.clone());
        }
        let token = match &*self.issuer {
            Issuer::Iam(iam) => wait_for(iam.token(now))?,
            Issuer::Oidc(oidc) => wait_for(oidc.token(now))?,
            Issuer::Unsecured(subject) => unsecured(subject, now),
        };
        *self.current.lock() = Some((now, token.clone()));
        Ok(token)
    }

    /// The last token that was fetched, however old it is.
    pub fn latest(&self) -> Option<Token> {
        self.current.lock().as_ref().map(|(_, token)| token.clone())
    }

    /// Whether [`Self::next`] would replace a token.
    pub fn is_stale(&self) -> bool {
        let current = self.current.lock();
        current
            .as_ref()
            .is_some_and(|(fetched, token)| !is_fresh(*fetched, token.expires, SystemTime::now()))
    }
}

/// False after the clock has been set back.
fn is_fresh(fetched: SystemTime, expires: SystemTime, now: SystemTime) -> bool {
    let (age, remaining) = (now.duration_since(fetched), expires.duration_since(now));
    matches!((age, remaining), (Ok(age), Ok(remaining)) if age < remaining)
}

/// Uses a thread of its own, because the caller may be on a runtime.
fn wait_for(fetch: impl Future<Output = Result<Token>> + Send) -> Result<Token> {
    let run = || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build()?;
        let token = runtime.block_on(async { tokio::time::timeout(FETCH_TIMEOUT, fetch).await });
        // Dropping it would wait for a hanging DNS lookup.
        runtime.shutdown_background();
        std::io::Result::Ok(token?)
    };
    let fetched = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("kafka-token".to_owned());
        let joined = thread.spawn_scoped(scope, run)?.join();
        joined.unwrap_or_else(|_| Err(std::io::Error::other("its thread has failed")))
    });
    fetched.map_err(|error| external(format!("failed to get an OAUTHBEARER token: {error}")))?
}

fn unsecured(subject: &str, now: SystemTime) -> Token {
    let issued = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let part = |value: serde_json::Value| BASE64_URL_SAFE_NO_PAD.encode(value.to_string());
    let claims = json!({"sub": subject, "iat": issued, "exp": issued + LIFETIME.as_secs()});
    Token {
        value: format!("{}.{}.", part(json!({"alg": "none"})), part(claims)),
        expires: now + LIFETIME,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_replaced_at_half_of_its_lifetime() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        for (now, expected) in [
            (99, false),
            (100, true),
            (149, true),
            (150, false),
            (300, false),
        ] {
            assert_eq!(is_fresh(at(100), at(200), at(now)), expected, "{now}");
        }
    }
}
