//! PARSE_URL, URL_ENCODE and URL_DECODE, as `java.net.URL` and `URLEncoder` do it: nothing is normalised.

use arrow::array::ArrayRef;
use datafusion_common::{Result, exec_err};
use memchr::{memchr, memchr2, memrchr};

use super::call::{Call, texts, try_texts};
use super::function::Function;
use super::params::Param;
use super::parsed::Parsed;
use crate::coerce::types::STRING;
use crate::error::shortened;

const ONE: &[Param] = &[Param::Text];
const PARSE: &[Param] = &[Param::Text, Param::Text, Param::Text];

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new("PARSE_URL", PARSE, STRING, parse_url)
            .optional(1)
            .parsing(&[1]),
        Function::new("URL_ENCODE", ONE, STRING, encode).strict(),
        Function::new("URL_DECODE", ONE, STRING, decode),
    ]
}

/// The parts of a URL as they are written.
struct Url<'a> {
    protocol: &'a str,
    authority: &'a str,
    path: &'a str,
    /// The path and the query.
    file: &'a str,
    query: Option<&'a str>,
    reference: Option<&'a str>,
}

impl<'a> Url<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let text = text.trim();
        let (protocol, rest) = cut(text, b':');
        let rest = rest?;
        let known = ["http", "https", "ftp", "file", "jar", "mailto"];
        if !known.iter().any(|name| name.eq_ignore_ascii_case(protocol)) {
            return None;
        }
        let (with_query, reference) = cut(rest, b'#');
        let (rest, query) = cut(with_query, b'?');
        let (authority, path) = match rest.strip_prefix("//") {
            Some(rest) => rest.split_at(cut(rest, b'/').0.len()),
            None => ("", rest),
        };
        Some(Self {
            protocol,
            authority,
            path,
            file: &with_query[rest.len() - path.len()..],
            query,
            reference,
        })
    }

    fn user_info(&self) -> Option<&'a str> {
        self.authority.rsplit_once('@').map(|(user, _)| user)
    }

    fn host(&self) -> &'a str {
        let user = memrchr(b'@', self.authority.as_bytes());
        let host = &self.authority[user.map_or(0, |end| end + 1)..];
        if host.starts_with('[') {
            return host.find(']').map_or(host, |end| &host[..=end]);
        }
        cut(host, b':').0
    }

    /// The value of a parameter of the query.
    fn parameter(&self, key: &str) -> Option<&'a str> {
        let mut rest = self.query;
        loop {
            let pair;
            (pair, rest) = cut(rest?, b'&');
            if let (name, Some(value)) = cut(pair, b'=')
                && name == key
            {
                return Some(value);
            }
        }
    }
}

/// The text before the first of an ASCII character, and the text behind it if there is one.
fn cut(text: &str, separator: u8) -> (&str, Option<&str>) {
    memchr(separator, text.as_bytes())
        .map_or((text, None), |at| (&text[..at], Some(&text[at + 1..])))
}

type Part = for<'a> fn(&Url<'a>) -> Option<&'a str>;

fn part(name: &str, has_key: bool) -> Result<Part> {
    Ok(match name {
        "QUERY" => |url| url.query,
        _ if has_key => return exec_err!("PARSE_URL takes a key only with the part 'QUERY'"),
        "HOST" => |url| Some(url.host()),
        "PATH" => |url| Some(url.path),
        "REF" => |url| url.reference,
        "PROTOCOL" => |url| Some(url.protocol),
        "AUTHORITY" => |url| Some(url.authority),
        "USERINFO" => |url| url.user_info(),
        "FILE" => |url| Some(url.file),
        _ => {
            return exec_err!(
                "a URL has no part '{}'; use HOST, PATH, QUERY, REF, PROTOCOL, AUTHORITY, FILE or \
                 USERINFO",
                shortened(name)
            );
        }
    })
}

fn parse_url(call: &Call) -> Result<ArrayRef> {
    let (urls, keys) = (call.text(0)?, call.optional_text(2)?);
    let parts = Parsed::text(call.text(1)?, |name| part(name, keys.is_some()))?;
    try_texts(call.rows, |row, out| {
        let url = Url::parse(urls.get(row)?)?;
        parts.with(row, |part| {
            let found = match keys {
                Some(keys) => url.parameter(keys.get(row)?),
                None => part(&url),
            };
            out.extend_from_slice(found?.as_bytes());
            Some(Ok(()))
        })
    })
}

/// As for a form: a blank is a plus.
fn encode(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    texts(call.rows, |row, out| {
        for byte in text.get(row)?.bytes() {
            match byte {
                b' ' => out.push(b'+'),
                b'-' | b'_' | b'.' | b'*' => out.push(byte),
                _ if byte.is_ascii_alphanumeric() => out.push(byte),
                _ => {
                    let digit = |value: u8| const_hex::HEX_CHARS_UPPER[usize::from(value)];
                    out.extend([b'%', digit(byte >> 4), digit(byte & 15)]);
                }
            }
        }
        Some(())
    })
}

fn decode(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    texts(call.rows, |row, out| {
        let (start, mut rest) = (out.len(), text.get(row)?.as_bytes());
        while let Some(at) = memchr2(b'%', b'+', rest) {
            let digit = |place: usize| char::from(*rest.get(at + place)?).to_digit(16);
            let (byte, length) = match rest[at] {
                b'+' => (b' ', 1),
                _ => ((digit(1)? * 16 + digit(2)?) as u8, 3),
            };
            out.extend_from_slice(&rest[..at]);
            out.push(byte);
            rest = &rest[at + length..];
        }
        out.extend_from_slice(rest);
        str::from_utf8(&out[start..]).ok().map(drop)
    })
}

#[cfg(test)]
mod tests {
    use crate::testing::*;

    #[test]
    fn parts_of_urls() {
        check(vec![
            (
                "PARSE_URL",
                args!["http://userinfo@flink.apache.org/path?query=1#Ref", "HOST"],
                "flink.apache.org",
            ),
            (
                "PARSE_URL",
                args!["http://userinfo@flink.apache.org/path?query=1#Ref", "PATH"],
                "/path",
            ),
            (
                "PARSE_URL",
                args!["http://userinfo@flink.apache.org/path?query=1#Ref", "QUERY"],
                "query=1",
            ),
            (
                "PARSE_URL",
                args!["http://userinfo@flink.apache.org/path?query=1#Ref", "REF"],
                "Ref",
            ),
            (
                "PARSE_URL",
                args![
                    "http://userinfo@flink.apache.org/path?query=1#Ref",
                    "PROTOCOL"
                ],
                "http",
            ),
            (
                "PARSE_URL",
                args!["http://userinfo@flink.apache.org/path?query=1#Ref", "FILE"],
                "/path?query=1",
            ),
            (
                "PARSE_URL",
                args![
                    "http://userinfo@flink.apache.org/path?query=1#Ref",
                    "AUTHORITY"
                ],
                "userinfo@flink.apache.org",
            ),
            (
                "PARSE_URL",
                args![
                    "http://userinfo@flink.apache.org/path?query=1#Ref",
                    "USERINFO"
                ],
                "userinfo",
            ),
            (
                "PARSE_URL",
                args![
                    "http://userinfo@flink.apache.org/path?query=1#Ref",
                    "QUERY",
                    "query"
                ],
                "1",
            ),
            ("PARSE_URL", args!["http://user:pass@host/?#", "QUERY"], ""),
            ("PARSE_URL", args!["http://user:pass@host/?#", "FILE"], "/?"),
            ("PARSE_URL", args!["http://user:pass@host", "QUERY"], "NULL"),
            ("PARSE_URL", args!["http://user:pass@host", "PATH"], ""),
            (
                "PARSE_URL",
                args!["invalid://user@host/file", "HOST"],
                "NULL",
            ),
            ("URL_ENCODE", args!["a b&ä"], "a+b%26%C3%A4"),
            ("URL_DECODE", args!["a+b%26%C3%A4"], "a b&ä"),
            ("URL_DECODE", args!["%zz"], "NULL"),
            ("URL_DECODE", args!["%E4"], "NULL"),
            ("PARSE_URL", args!["http://a/b", "PORT"], "ERROR"),
            ("PARSE_URL", args!["http://a/b?k=1", "HOST", "k"], "ERROR"),
        ]);
    }
}
