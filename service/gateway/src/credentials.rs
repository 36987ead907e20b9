//! Finds the token of a request: in the `Authorization` header, or in the cookie of a browser session.

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::HeaderValue;
use http::header::{AUTHORIZATION, COOKIE};
use http::request::Parts;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use crate::origin;

/// Browsers drop a cookie whose name and value are longer.
const COOKIE_BYTES_MAX: usize = 4096;
const NOT_IN_COOKIE: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'%')
    .add(b',')
    .add(b';')
    .add(b'\\');

/// A bearer token, or the password of HTTP Basic authentication, for clients that offer nothing else.
pub fn header_token(request: &Parts) -> Option<String> {
    let header = request.headers.get(AUTHORIZATION)?.to_str().ok()?;
    let (scheme, value) = header.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(value.trim().to_owned());
    }
    let encoded = scheme.eq_ignore_ascii_case("basic").then_some(value)?;
    let pair = String::from_utf8(BASE64_STANDARD.decode(encoded.trim()).ok()?).ok()?;
    Some(pair.split_once(':')?.1.to_owned())
}

pub fn cookie_token(request: &Parts) -> Option<String> {
    let name = cookie_name(request);
    let headers = request.headers.get_all(COOKIE).iter();
    let cookies = headers.flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
    let (_, value) = cookies
        .filter_map(|cookie| str::from_utf8(cookie).ok()?.trim().split_once('='))
        .find(|(key, value)| *key == name && !value.is_empty())?;
    Some(percent_decode_str(value).decode_utf8().ok()?.into_owned())
}

/// The value of `Set-Cookie`, or `None` if the token is too long. Without a lifetime it lasts until the browser exits.
pub fn session_cookie(
    request: &Parts,
    token: &str,
    lifetime: Option<Duration>,
    is_secure: bool,
) -> Option<HeaderValue> {
    let value = utf8_percent_encode(token, NOT_IN_COOKIE);
    let mut cookie = format!("{}={value}", cookie_name(request));
    if cookie.len() > COOKIE_BYTES_MAX {
        return None;
    }
    cookie += "; Path=/; HttpOnly; SameSite=Strict";
    if let Some(lifetime) = lifetime {
        cookie += &format!("; Max-Age={}", lifetime.as_secs());
    }
    if is_secure {
        cookie += "; Secure";
    }
    HeaderValue::try_from(cookie).ok()
}

/// Browsers share cookies among the ports of a host, where several clusters may be forwarded.
fn cookie_name(request: &Parts) -> String {
    let port = origin::host(request).and_then(|host| host.rsplit_once(':')?.1.parse::<u16>().ok());
    match port {
        Some(port) => format!("weir-session-{port}"),
        None => "weir-session".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(host: &str, cookie: &str) -> Parts {
        let request = http::Request::get("/").header("host", host);
        let request = request.header(COOKIE, cookie).body(());
        request.unwrap().into_parts().0
    }

    #[test]
    fn any_token_survives_its_cookie_and_stays_with_its_port() {
        let token = "a;Domain=x,\"%41\\=";
        let cookie = session_cookie(&request("a:1", ""), token, None, true).unwrap();
        let (pair, attributes) = cookie.to_str().unwrap().split_once(';').unwrap();
        assert_eq!(attributes, " Path=/; HttpOnly; SameSite=Strict; Secure");
        let sent = format!("other=1; {pair}");
        assert_eq!(cookie_token(&request("a:1", &sent)).unwrap(), token);
        assert_eq!(cookie_token(&request("a:2", &sent)), None);
        assert!(session_cookie(&request("a", ""), &"x".repeat(5000), None, false).is_none());
    }
}
