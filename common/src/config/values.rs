//! Configuration values that accept more than their plain type: units and host names.

use std::net::{SocketAddr, ToSocketAddrs};

use serde::de::Error;
use serde::{Deserialize, Deserializer};

use crate::units::{parse_bytes, parse_duration_ms};

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "expected a non-negative integer, optionally with a unit"
)]
enum Quantity {
    Number(u64),
    Text(String),
}

fn quantity<'de, D: Deserializer<'de>>(
    deserializer: D,
    parse: fn(&str) -> Result<u64, String>,
) -> Result<u64, D::Error> {
    match Quantity::deserialize(deserializer)? {
        Quantity::Number(number) => Ok(number),
        Quantity::Text(text) => parse(&text).map_err(|expected| {
            D::Error::custom(format!("invalid value '{text}': expected {expected}"))
        }),
    }
}

/// `1048576` or `1 mb`.
pub(super) fn bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    quantity(deserializer, parse_bytes)
}

/// `3000` or `3 s`.
pub(super) fn millis<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    quantity(deserializer, parse_duration_ms)
}

/// `IP:PORT` or `HOST:PORT`.
pub(super) fn address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SocketAddr, D::Error> {
    resolve(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}

pub(super) fn optional_address<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<SocketAddr>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    let resolved = text.as_deref().map(resolve).transpose();
    resolved.map_err(D::Error::custom)
}

fn resolve(text: &str) -> Result<SocketAddr, String> {
    let port = text.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
    if !matches!(port, Some(Ok(_))) {
        return Err(format!("invalid address '{text}': expected HOST:PORT"));
    }
    let addresses = text
        .to_socket_addrs()
        .map_err(|error| format!("cannot resolve '{text}': {error}"))?;
    // IPv4 first, so that `localhost` is reachable at the default 127.0.0.1.
    addresses
        .min_by_key(SocketAddr::is_ipv6)
        .ok_or_else(|| format!("cannot resolve '{text}': the host has no address"))
}
