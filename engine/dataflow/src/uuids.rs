//! Columns of type UUID.
//!
//! A value is its 16 bytes, the most significant first, so the order of the bytes is that of the values. No other SQL type has this Arrow layout.

use std::fmt::Display;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, FixedSizeBinaryArray, NullBufferBuilder};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, Field};
use uuid::Uuid;

/// The bytes of a value.
pub const BYTES: usize = 16;
/// Arrow's types state the size as an `i32`.
pub const WIDTH: i32 = BYTES as i32;

/// One value.
pub type Value = [u8; BYTES];

/// Whether this is the Arrow type of UUID.
pub fn is_uuid(data_type: &DataType) -> bool {
    matches!(data_type, DataType::FixedSizeBinary(WIDTH))
}

/// Reads 32 hexadecimal digits. As in PostgreSQL, a hyphen may stand between groups of four, and braces around all.
pub fn parse(text: &str) -> Option<Value> {
    let mut rest = match text.strip_prefix('{') {
        Some(inner) => inner.strip_suffix('}')?,
        None => text,
    };
    let mut value = 0u128;
    for group in 0..BYTES / 2 {
        if group > 0 {
            rest = rest.trim_prefix('-');
        }
        let (digits, behind) = rest.split_at_checked(4)?;
        for digit in digits.chars() {
            value = (value << 4) | u128::from(digit.to_digit(16)?);
        }
        rest = behind;
    }
    rest.is_empty().then(|| value.to_be_bytes())
}

/// The canonical text: lower case, in groups of 8, 4, 4, 4 and 12 digits.
pub fn text(value: Value) -> impl Display {
    Uuid::from_bytes(value).hyphenated()
}

/// The values of a UUID column. Those of its NULLs are arbitrary.
pub fn values(column: &dyn Array) -> &[Value] {
    column.as_fixed_size_binary().value_data().as_chunks().0
}

/// The values of a UUID column, with `None` for NULL.
pub fn iter(column: &dyn Array) -> impl Iterator<Item = Option<Value>> {
    let values = values(column).iter().take(column.len()).enumerate();
    values.map(move |(row, value)| column.is_valid(row).then_some(*value))
}

/// A UUID column.
pub fn column(values: impl Iterator<Item = Option<Value>>) -> ArrayRef {
    let mut nulls = NullBufferBuilder::new(0);
    let mut bytes = Vec::with_capacity(values.size_hint().0 * BYTES);
    for value in values {
        nulls.append(value.is_some());
        bytes.extend_from_slice(&value.unwrap_or_default());
    }
    let bytes = Buffer::from_vec(bytes);
    Arc::new(FixedSizeBinaryArray::new(WIDTH, bytes, nulls.finish()))
}

/// Gives a UUID field the name of Arrow's extension type, by which other programs tell it from bytes. Other fields stay as they are.
pub fn labelled(field: Field) -> Field {
    if !is_uuid(field.data_type()) {
        return field;
    }
    field.with_metadata([("ARROW:extension:name".to_owned(), "arrow.uuid".to_owned())])
}

#[cfg(test)]
mod tests {
    use arrow::array::{RecordBatch, StructArray};

    use super::*;
    use crate::key::KeyEncoder;

    const TEXT: &str = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11";
    const VALUE: Value = 0xa0ee_bc99_9c0b_4ef8_bb6d_6bb9_bd38_0a11_u128.to_be_bytes();

    /// The valid spellings are those of PostgreSQL's manual, «UUID Type».
    #[test]
    fn only_the_spellings_of_postgresql_are_read() {
        for valid in [
            TEXT,
            "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11",
            "{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}",
            "a0eebc999c0b4ef8bb6d6bb9bd380a11",
            "a0ee-bc99-9c0b-4ef8-bb6d-6bb9-bd38-0a11",
            "{a0eebc99-9c0b4ef8-bb6d6bb9-bd380a11}",
        ] {
            assert_eq!(parse(valid), Some(VALUE), "{valid}");
        }
        for (before, after) in [
            ("-", ""),
            ("", "-"),
            ("{", ""),
            ("", "}"),
            (" ", ""),
            ("", "0"),
        ] {
            assert_eq!(parse(&format!("{before}{TEXT}{after}")), None);
        }
        for (valid, invalid) in [
            ("-", "--"),
            ("a0", "a0-"),
            ("a0", "+0"),
            ("a0", "é"),
            ("11", "1"),
        ] {
            assert_eq!(parse(&TEXT.replacen(valid, invalid, 1)), None, "{invalid}");
        }
        assert_eq!(text(VALUE).to_string(), TEXT);
    }

    #[test]
    fn the_encoding_in_state_does_not_change() {
        let ids = column([Some([7; BYTES]), Some(VALUE), None].into_iter()).slice(1, 2);
        let rows = StructArray::try_from(vec![("id", Arc::clone(&ids))]).unwrap();
        let columns = [("id", ids), ("nested", Arc::new(rows) as ArrayRef)];
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        let encoder = KeyEncoder::whole(batch.schema_ref()).unwrap();
        let keys = encoder.encode_batch(&batch).unwrap();
        assert_eq!(keys.get(0), [&[0][..], &VALUE, &[1], &VALUE].concat());
        assert_eq!(keys.get(1), [1, 0]);
        let decoded = encoder.decode(&Vec::from_iter(keys.iter())).unwrap();
        assert_eq!(decoded, batch.columns());
    }
}
