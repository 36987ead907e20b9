//! ENCODE and DECODE. A character or byte that the character set does not have fails its row.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryBuilder};
use datafusion_common::{Result, exec_datafusion_err, exec_err};

use super::call::{Call, put, try_texts};
use super::function::Function;
use super::params::Param;
use super::parsed::Parsed;
use crate::coerce::types::{BYTES, STRING};
use crate::error::shortened;

pub(super) fn functions() -> Vec<Function> {
    let encode = Function::new("ENCODE", &[Param::Text, Param::Text], BYTES, encode);
    let decode = Function::new("DECODE", &[Param::Bytes, Param::Text], STRING, decode);
    Vec::from([encode, decode].map(|function| function.parsing(&[1]).fallible()))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Charset {
    Ascii,
    Latin1,
    Utf8,
    /// With a byte order mark.
    Utf16,
    Utf16Big,
    Utf16Little,
}

impl Charset {
    fn parse(name: &str) -> Result<Self> {
        Ok(match name.to_ascii_uppercase().as_str() {
            "US-ASCII" | "ASCII" => Self::Ascii,
            "ISO-8859-1" => Self::Latin1,
            "UTF-8" | "UTF8" => Self::Utf8,
            "UTF-16" => Self::Utf16,
            "UTF-16BE" => Self::Utf16Big,
            "UTF-16LE" => Self::Utf16Little,
            _ => {
                return exec_err!(
                    "unknown character set '{}'; use US-ASCII, ISO-8859-1, UTF-8, UTF-16, UTF-16BE \
                     or UTF-16LE",
                    shortened(name)
                );
            }
        })
    }

    fn encode(self, text: &str) -> Option<Vec<u8>> {
        let mark = (self == Self::Utf16).then_some(0xFEFF);
        let units = mark.into_iter().chain(text.encode_utf16());
        match self {
            Self::Ascii => text.is_ascii().then(|| text.into()),
            Self::Latin1 => text.chars().map(|c| u8::try_from(c).ok()).collect(),
            Self::Utf8 => Some(text.into()),
            Self::Utf16 | Self::Utf16Big => Some(units.flat_map(u16::to_be_bytes).collect()),
            Self::Utf16Little => Some(units.flat_map(u16::to_le_bytes).collect()),
        }
    }

    fn decode(self, bytes: &[u8]) -> Option<String> {
        let utf16 = |unit: fn([u8; 2]) -> u16| {
            let (pairs, []) = bytes.as_chunks() else {
                return None;
            };
            char::decode_utf16(pairs.iter().copied().map(unit))
                .map(|c| c.ok())
                .collect()
        };
        match (self, bytes) {
            (Self::Ascii, _) if !bytes.is_ascii() => None,
            (Self::Ascii | Self::Utf8, _) => str::from_utf8(bytes).ok().map(str::to_owned),
            (Self::Latin1, _) => Some(bytes.iter().copied().map(char::from).collect()),
            (Self::Utf16, [0xFE, 0xFF, rest @ ..]) => Self::Utf16Big.decode(rest),
            (Self::Utf16, [0xFF, 0xFE, rest @ ..]) => Self::Utf16Little.decode(rest),
            (Self::Utf16 | Self::Utf16Big, _) => utf16(u16::from_be_bytes),
            (Self::Utf16Little, _) => utf16(u16::from_le_bytes),
        }
    }
}

fn encode(call: &Call) -> Result<ArrayRef> {
    let (text, charsets) = (call.text(0)?, Parsed::text(call.text(1)?, Charset::parse)?);
    let unmappable = || {
        exec_datafusion_err!("the string has a character that the character set lacks; use UTF-8")
    };
    let mut builder = BinaryBuilder::new();
    for row in 0..call.rows {
        let bytes = charsets.with(row, |charset| {
            Some(charset.encode(text.get(row)?).ok_or_else(unmappable))
        });
        builder.append_option(bytes.transpose()?);
    }
    Ok(Arc::new(builder.finish()))
}

fn decode(call: &Call) -> Result<ArrayRef> {
    let (bytes, charsets) = (call.bytes(0)?, Parsed::text(call.text(1)?, Charset::parse)?);
    let invalid = || {
        exec_datafusion_err!(
            "the bytes are not valid in the character set; ISO-8859-1 accepts any bytes"
        )
    };
    try_texts(call.rows, |row, out| {
        charsets.with(row, |charset| {
            let text = charset.decode(bytes.get(row)?).ok_or_else(invalid);
            Some(text.map(|text| put(out, &text)))
        })
    })
}

#[cfg(test)]
mod tests {
    use crate::testing::*;

    #[test]
    fn nothing_is_replaced() {
        check(vec![
            ("ENCODE", args!["abc", "US-ASCII"], "abc"),
            ("ENCODE", args!["abc", "NONE"], "ERROR"),
            ("ENCODE", args!["ä", "US-ASCII"], "ERROR"),
            ("ENCODE", args!["€", "ISO-8859-1"], "ERROR"),
            ("DECODE", args![&b"abc"[..], "UTF-8"], "abc"),
            ("DECODE", args![&b"\xe4"[..], "ISO-8859-1"], "ä"),
            ("DECODE", args![&b"\xe4"[..], "UTF-8"], "ERROR"),
            ("DECODE", args![&b"\xe4"[..], "US-ASCII"], "ERROR"),
            ("DECODE", args![&b"\xff\xfea\0"[..], "UTF-16"], "a"),
            ("DECODE", args![&b"\0a\0"[..], "UTF-16BE"], "ERROR"),
            ("DECODE", args![&b"\xd8\0"[..], "UTF-16BE"], "ERROR"),
        ]);
    }
}
