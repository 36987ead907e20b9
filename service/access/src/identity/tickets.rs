//! Short-lived bearer tokens that are derived from an access key.
//!
//! A SigV4 signature covers one HTTP request, so it cannot accompany the gRPC calls that the request leads to. A
//! ticket can. It is authenticated with the key's secret, so every job manager verifies it against its own
//! configuration without shared state, and revoking the key revokes its tickets.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use ring::hmac;
use serde::{Deserialize, Serialize};

const PREFIX: &str = "weir-ticket-1.";

/// What a ticket is good for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Grant {
    /// Calls with all rights of the key.
    Calls,
    /// Nothing but its exchange for a [`Grant::Session`].
    Link { application: String, seconds: u64 },
    /// Reading one application.
    Session { application: String },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    pub key_id: String,
    pub grant: Grant,
    /// Seconds since the epoch.
    expires: u64,
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |it| it.as_secs())
}

fn key(secret: &str) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())
}

impl Ticket {
    pub fn new(key_id: &str, grant: Grant, now: SystemTime, lifetime: Duration) -> Self {
        Self {
            key_id: key_id.to_owned(),
            grant,
            expires: seconds(now).saturating_add(lifetime.as_secs()),
        }
    }

    pub fn resembles(token: &str) -> bool {
        token.starts_with(PREFIX)
    }

    pub fn has_expired(&self, now: SystemTime) -> bool {
        seconds(now) > self.expires
    }

    /// The token, which is safe in a URL and in a cookie.
    pub fn seal(&self, secret: &str) -> String {
        let claims = serde_json::to_vec(self).unwrap_or_default();
        let signed = format!("{PREFIX}{}", BASE64.encode(claims));
        let tag = hmac::sign(&key(secret), signed.as_bytes());
        format!("{signed}.{}", BASE64.encode(tag))
    }

    /// The claims of a token, which count only after [`Self::is_sealed_with`].
    pub fn parse(token: &str) -> Option<Self> {
        let (claims, _) = token.strip_prefix(PREFIX)?.rsplit_once('.')?;
        serde_json::from_slice(&BASE64.decode(claims).ok()?).ok()
    }

    /// Compares in constant time.
    pub fn is_sealed_with(token: &str, secret: &str) -> bool {
        token.rsplit_once('.').is_some_and(|(signed, tag)| {
            let tag = BASE64.decode(tag).unwrap_or_default();
            hmac::verify(&key(secret), signed.as_bytes(), &tag).is_ok()
        })
    }
}
