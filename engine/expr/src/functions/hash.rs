//! Digests and encodings: MD5, SHA, base64, hex, binary; URLs; UUID.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryBuilder, StringBuilder};
use arrow::datatypes::{DataType, Int32Type, Int64Type};
use base64::Engine as _;
use base64::alphabet::STANDARD as STANDARD_ALPHABET;
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig, STANDARD};
use datafusion_common::{Result, exec_err, plan_err};
use sha2::Digest;
use std::fmt::Write as _;
use weir_dataflow::types::LogicalType;

use super::call::{Call, put, texts, try_texts};
use super::function::{Function, Kernel};
use super::params::{Argument, Param, Returns};
use super::parsed::Parsed;
use super::string::is_string;
use super::text_or_bytes::bytes_of;
use crate::coerce::types::{BYTES, STRING, is_integer, is_text};

const TEXT_OR_BYTES: &[Param] = &[Param::TextOrBytes];
const SHA2: &[Param] = &[Param::TextOrBytes, Param::Int];

pub(super) fn functions() -> Vec<Function> {
    let digest = |name, kernel: Kernel| Function::new(name, TEXT_OR_BYTES, STRING, kernel).strict();
    vec![
        digest("MD5", digests::<md5::Md5>),
        digest("SHA1", digests::<sha1::Sha1>),
        digest("SHA224", digests::<sha2::Sha224>),
        digest("SHA256", digests::<sha2::Sha256>),
        digest("SHA384", digests::<sha2::Sha384>),
        digest("SHA512", digests::<sha2::Sha512>),
        Function::new("SHA2", SHA2, STRING, sha2).parsing(&[1]),
        digest("TO_BASE64", to_base64),
        Function::new("FROM_BASE64", TEXT_OR_BYTES, STRING, from_base64).fallible(),
        Function::new(
            "HEX",
            &[Param::TextOrNumeric],
            Returns::Rule(hex_result),
            hex,
        )
        .strict(),
        Function::new("UNHEX", &[Param::Text], BYTES, unhex),
        Function::new("BIN", &[Param::Integer], STRING, bin).strict(),
        Function::new("UUID", &[], LogicalType::Char(36), uuid)
            .volatile()
            .never_null(),
    ]
}

fn put_digest<D: Digest>(out: &mut StringBuilder, bytes: &[u8]) {
    let digest = D::digest(bytes);
    let mut buffer = [0; 128];
    let digits = &mut buffer[..2 * digest.len()];
    if hex::encode_to_slice(digest, digits).is_ok() {
        put(out, str::from_utf8(digits).unwrap_or_default());
    }
}

fn digests<D: Digest>(call: &Call) -> Result<ArrayRef> {
    let source = bytes_of(call, 0)?;
    texts(call.rows, |row, out| {
        put_digest::<D>(out, source(row)?);
        Some(())
    })
}

fn sha2(call: &Call) -> Result<ArrayRef> {
    let (source, bits) = (bytes_of(call, 0)?, call.primitive::<Int32Type>(1)?);
    let digests = Parsed::new(bits.constant, |row| {
        let put: fn(&mut StringBuilder, &[u8]) = match bits.get(row)? {
            224 => put_digest::<sha2::Sha224>,
            256 | 0 => put_digest::<sha2::Sha256>,
            384 => put_digest::<sha2::Sha384>,
            512 => put_digest::<sha2::Sha512>,
            other => {
                return Some(exec_err!(
                    "SHA2 takes 224, 256, 384 or 512 bits, not {other}"
                ));
            }
        };
        Some(Ok(put))
    })?;
    try_texts(call.rows, |row, out| {
        let bytes = source(row)?;
        digests.with(row, |put| {
            put(out, bytes);
            Some(Ok(()))
        })
    })
}

fn to_base64(call: &Call) -> Result<ArrayRef> {
    let source = bytes_of(call, 0)?;
    texts(call.rows, |row, out| {
        put(out, &STANDARD.encode(source(row)?));
        Some(())
    })
}

/// Padding may be missing; bytes that are no base64 give NULL.
fn from_base64(call: &Call) -> Result<ArrayRef> {
    let config =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    let engine = GeneralPurpose::new(&STANDARD_ALPHABET, config);
    let source = bytes_of(call, 0)?;
    try_texts(call.rows, |row, out| {
        let bytes = engine.decode(source(row)?).ok()?;
        let Ok(text) = str::from_utf8(&bytes) else {
            return Some(exec_err!(
                "the decoded bytes are not UTF-8, so a STRING cannot hold them"
            ));
        };
        put(out, text);
        Some(Ok(()))
    })
}

fn hex_result(arguments: &[Argument]) -> Result<LogicalType> {
    match &arguments[0].logical_type {
        LogicalType::Decimal(..=18, 0) => Ok(STRING),
        given if is_integer(given) || is_text(given) => Ok(STRING),
        other => plan_err!("HEX takes an integer or a STRING, not {other}; CAST it to BIGINT"),
    }
}

/// Of a number its two's complement, of a string its UTF-8; in capitals.
fn hex(call: &Call) -> Result<ArrayRef> {
    if is_string(call.data_type(0)?) {
        let source = bytes_of(call, 0)?;
        return texts(call.rows, |row, out| {
            put(out, &hex::encode_upper(source(row)?));
            Some(())
        });
    }
    let longs = arrow::compute::cast(&call.array(0)?, &DataType::Int64)?;
    let longs = longs.as_primitive::<Int64Type>();
    texts(call.rows, |row, out| {
        if longs.is_null(row) {
            return None;
        }
        let _ = write!(out, "{:X}", longs.value(row));
        Some(())
    })
}

fn bin(call: &Call) -> Result<ArrayRef> {
    let longs = arrow::compute::cast(&call.array(0)?, &DataType::Int64)?;
    let longs = longs.as_primitive::<Int64Type>();
    texts(call.rows, |row, out| {
        if longs.is_null(row) {
            return None;
        }
        let _ = write!(out, "{:b}", longs.value(row));
        Some(())
    })
}

/// An odd number of digits has a zero in front; what is no hex gives NULL.
fn unhex(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let mut builder = BinaryBuilder::new();
    for row in 0..call.rows {
        let bytes = text.get(row).and_then(|text| {
            if text.len() % 2 == 0 {
                return hex::decode(text).ok();
            }
            hex::decode(format!("0{text}")).ok()
        });
        builder.append_option(bytes);
    }
    Ok(Arc::new(builder.finish()))
}

fn uuid(call: &Call) -> Result<ArrayRef> {
    texts(call.rows, |_, out| {
        let mut buffer = uuid::Uuid::encode_buffer();
        put(
            out,
            uuid::Uuid::new_v4().hyphenated().encode_lower(&mut buffer),
        );
        Some(())
    })
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::coerce::types::STRING;
    use crate::testing::*;

    #[test]
    fn digests_and_encodings() {
        check(vec![
            ("MD5", args!["abc"], "900150983cd24fb0d6963f7d28e17f72"),
            ("MD5", args![""], "d41d8cd98f00b204e9800998ecf8427e"),
            ("MD5", args![null(STRING)], "NULL"),
            (
                "SHA1",
                args!["abc"],
                "a9993e364706816aba3e25717850c26c9cd0d89d",
            ),
            (
                "SHA256",
                args!["abc"],
                "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
            ),
            (
                "SHA2",
                args!["abc", 224],
                "23097d223405d8228642a477bda255b32aadbce4bda0b3f7e36c9da7",
            ),
            ("SHA2", args!["abc", 1], "ERROR"),
            (
                "TO_BASE64",
                args!["This is a test String."],
                "VGhpcyBpcyBhIHRlc3QgU3RyaW5nLg==",
            ),
            ("TO_BASE64", args!["你好"], "5L2g5aW9"),
            ("TO_BASE64", args![""], ""),
            ("FROM_BASE64", args!["aGVsbG8gd29ybGQ="], "hello world"),
            ("FROM_BASE64", args!["aGVsbG8gd29ybGQ"], "hello world"),
            ("FROM_BASE64", args![null(STRING)], "NULL"),
            ("HEX", args![100], "64"),
            ("HEX", args![-1i64], "FFFFFFFFFFFFFFFF"),
            ("HEX", args!["ö"], "C3B6"),
            ("HEX", args![0], "0"),
            ("HEX", args![null(T::Int)], "NULL"),
            ("BIN", args![12], "1100"),
            ("BIN", args![0], "0"),
            (
                "BIN",
                args![-1i64],
                "1111111111111111111111111111111111111111111111111111111111111111",
            ),
            ("UNHEX", args!["616263"], "abc"),
            ("UNHEX", args!["zz"], "NULL"),
            ("UNHEX", args!["a41"], "\nA"),
            ("FROM_BASE64", args!["/w=="], "ERROR"),
            ("HEX", args![1.5], "ERROR"),
        ]);
    }
}
