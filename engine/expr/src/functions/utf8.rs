//! IS_VALID_UTF8 and MAKE_VALID_UTF8.

use arrow::array::ArrayRef;
use datafusion_common::Result;
use weir_dataflow::types::LogicalType;

use super::call::{Call, booleans, put, put_char, texts};
use super::function::Function;
use super::params::Param;
use crate::coerce::types::STRING;

const BYTES: &[Param] = &[Param::Bytes];

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new("IS_VALID_UTF8", BYTES, LogicalType::Boolean, is_valid).strict(),
        Function::new("MAKE_VALID_UTF8", BYTES, STRING, make_valid).strict(),
    ]
}

fn is_valid(call: &Call) -> Result<ArrayRef> {
    let bytes = call.bytes(0)?;
    booleans(call.rows, |row| {
        Some(str::from_utf8(bytes.get(row)?).is_ok())
    })
}

fn make_valid(call: &Call) -> Result<ArrayRef> {
    let bytes = call.bytes(0)?;
    texts(call.rows, |row, out| {
        let mut rest = bytes.get(row)?;
        while let Some(chunk) = rest.utf8_chunks().next() {
            put(out, chunk.valid());
            rest = &rest[chunk.valid().len()..];
            // Java replaces an encoded surrogate as a whole, and Rust each of its bytes.
            let invalid_length = match rest {
                [] => break,
                [0xED, 0xA0..=0xBF, 0x80..=0xBF, ..] => 3,
                [0xED, 0xA0..=0xBF, ..] => 2,
                _ => chunk.invalid().len(),
            };
            put_char(out, char::REPLACEMENT_CHARACTER);
            rest = &rest[invalid_length..];
        }
        Some(())
    })
}
