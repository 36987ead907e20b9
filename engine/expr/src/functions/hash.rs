//! Digests and encodings: MD5, SHA, base64, hex, binary.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BinaryBuilder};
use arrow::datatypes::{Int32Type, Int64Type};
use base64::Engine as _;
use base64::engine::general_purpose::PAD;
use base64::engine::{DecodePaddingMode, Simd};
use datafusion_common::{Result, exec_err, plan_err};
use sha2::Digest;
use std::io::Write as _;
use weir_dataflow::types::LogicalType;

use super::call::{Call, extended, texts, try_texts};
use super::function::{Function, Kernel};
use super::params::{Argument, Param, Returns};
use super::parsed::Parsed;
use super::string::is_string;
use super::text_or_bytes::bytes_of;
use crate::coerce::types::{BYTES, STRING, is_integer, is_text};
use crate::column::converted;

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
    ]
}

fn put_digest<D: Digest>(out: &mut Vec<u8>, bytes: &[u8]) -> Option<()> {
    let digest = D::digest(bytes);
    let digits = extended(out, 2 * digest.len());
    const_hex::encode_to_slice(digest, digits).ok()
}

fn digests<D: Digest>(call: &Call) -> Result<ArrayRef> {
    let source = bytes_of(call, 0)?;
    texts(call.rows, |row, out| put_digest::<D>(out, source(row)?))
}

fn sha2(call: &Call) -> Result<ArrayRef> {
    let (source, bits) = (bytes_of(call, 0)?, call.primitive::<Int32Type>(1)?);
    let digests = Parsed::new(bits.constant, |row| {
        let put: fn(&mut Vec<u8>, &[u8]) -> Option<()> = match bits.get(row)? {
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
        digests.with(row, |put| put(out, bytes).map(Ok))
    })
}

fn to_base64(call: &Call) -> Result<ArrayRef> {
    let (source, engine) = (bytes_of(call, 0)?, Simd::standard(PAD));
    texts(call.rows, |row, out| {
        let bytes = source(row)?;
        let digits = extended(out, bytes.len().div_ceil(3) * 4);
        engine.encode_slice(bytes, digits).ok().map(drop)
    })
}

/// Padding may be missing; bytes that are no base64 give NULL.
fn from_base64(call: &Call) -> Result<ArrayRef> {
    let engine = Simd::standard(PAD.with_decode_padding_mode(DecodePaddingMode::Indifferent));
    let source = bytes_of(call, 0)?;
    try_texts(call.rows, |row, out| {
        let start = out.len();
        engine.decode_vec(source(row)?, out).ok()?;
        Some(match str::from_utf8(&out[start..]) {
            Ok(_) => Ok(()),
            Err(_) => exec_err!("the decoded bytes are not UTF-8, so a STRING cannot hold them"),
        })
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
            let bytes = source(row)?;
            let digits = extended(out, 2 * bytes.len());
            const_hex::encode_to_slice_upper(bytes, digits).ok()
        });
    }
    let longs = converted::<Int64Type>(&call.array(0)?)?;
    texts(call.rows, |row, out| {
        let value = longs.is_valid(row).then(|| longs.value(row))?;
        write!(out, "{:X}", value).ok()
    })
}

fn bin(call: &Call) -> Result<ArrayRef> {
    let longs = converted::<Int64Type>(&call.array(0)?)?;
    texts(call.rows, |row, out| {
        let value = longs.is_valid(row).then(|| longs.value(row))?;
        write!(out, "{:b}", value).ok()
    })
}

/// An odd number of digits has a zero in front; what is no hex gives NULL.
fn unhex(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let (mut builder, mut bytes) = (BinaryBuilder::new(), Vec::new());
    for row in 0..call.rows {
        // The library would accept a leading `0x`.
        let digits = text.get(row).filter(|text| const_hex::check_raw(text));
        builder.append_option(digits.and_then(|digits| {
            let (odd, pairs) = digits.split_at(digits.len() % 2);
            bytes.clear();
            bytes.extend(u8::from_str_radix(odd, 16).ok());
            const_hex::decode_to_slice(pairs, extended(&mut bytes, pairs.len() / 2)).ok()?;
            Some(bytes.as_slice())
        }));
    }
    Ok(Arc::new(builder.finish()))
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
            ("UNHEX", args!["0x41"], "NULL"),
            ("UNHEX", args!["+41"], "NULL"),
            ("UNHEX", args!["é1"], "NULL"),
            ("UNHEX", args!["a41"], "\nA"),
            ("FROM_BASE64", args!["/w=="], "ERROR"),
            ("HEX", args![1.5], "ERROR"),
        ]);
    }
}
