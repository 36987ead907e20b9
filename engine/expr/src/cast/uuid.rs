//! UUIDs from strings and bytes, and to bytes.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray};
use weir_dataflow::types::LogicalType;
use weir_dataflow::uuids;

/// Whether the type is one of bytes that can hold a UUID.
pub(super) fn fits_bytes(of: &LogicalType) -> bool {
    matches!(of, LogicalType::Binary(16) | LogicalType::VarBinary(16..))
}

/// `array` holds strings or bytes. An invalid value becomes NULL, which the caller notices.
pub(super) fn read(array: &ArrayRef) -> ArrayRef {
    match array.as_string_opt::<i32>() {
        Some(texts) => uuids::column(texts.iter().map(|text| uuids::parse(text?))),
        None => {
            let values = array.as_binary::<i32>().iter();
            uuids::column(values.map(|bytes| bytes?.try_into().ok()))
        }
    }
}

pub(super) fn to_bytes(array: &ArrayRef) -> ArrayRef {
    Arc::new(uuids::iter(array.as_ref()).collect::<BinaryArray>())
}
