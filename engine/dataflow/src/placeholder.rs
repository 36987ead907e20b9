//! Debezium's placeholder for a large (TOAST) value of PostgreSQL that an update has not changed.

use arrow::array::{Array, AsArray};
use arrow::datatypes::{DataType, Int32Type, Int64Type};

use crate::{uuids, variant};

/// What to do about a placeholder whose value is unknown.
pub const ADVICE: &str =
    "set REPLICA IDENTITY FULL on the table in PostgreSQL, and have Debezium take a new snapshot";

const TEXT: &str = "__debezium_unavailable_value";
/// The only element of an array of UUIDs.
const UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";

/// What a column of type STRING reads for text, JSON, bytes in Base64 and hex, a UUID, and the arrays and maps of these.
const TEXTS: [&str; 10] = [
    TEXT,
    r#""__debezium_unavailable_value""#,
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565",
    UUID,
    r#"["__debezium_unavailable_value"]"#,
    r#"["X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="]"#,
    r#"["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]"#,
    r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#,
    "[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,97,108,117,101]",
];

/// Whether a column of this type can hold it.
pub fn can_occur(of: &DataType) -> bool {
    matches!(
        of,
        DataType::Utf8 | DataType::Binary | DataType::List(_) | DataType::Map(..)
    ) || variant::is_variant(of)
}

/// The rows that hold it, in ascending order.
pub fn rows(column: &dyn Array) -> Vec<usize> {
    match column.data_type() {
        DataType::Utf8 => {
            let texts = column.as_string::<i32>();
            find(column, |row| TEXTS.contains(&texts.value(row)))
        }
        DataType::Binary => {
            let bytes = column.as_binary::<i32>();
            find(column, |row| bytes.value(row) == TEXT.as_bytes())
        }
        DataType::FixedSizeBinary(uuids::WIDTH) => {
            let values = uuids::values(column);
            let placeholder = uuids::parse(UUID);
            find(column, |row| Some(values[row]) == placeholder)
        }
        DataType::List(_) => {
            let lists = column.as_list::<i32>();
            in_collections(column, lists.value_offsets(), lists.values())
        }
        DataType::Map(..) => {
            let maps = column.as_map();
            in_collections(column, maps.value_offsets(), maps.keys())
        }
        of if variant::is_variant(of) => rows(column.as_struct().column(0)),
        _ => Vec::new(),
    }
}

fn find(column: &dyn Array, is_placeholder: impl Fn(usize) -> bool) -> Vec<usize> {
    let all = 0..column.len();
    all.filter(|row| is_placeholder(*row) && column.is_valid(*row))
        .collect()
}

/// It is the only element, or else the elements are the codes of its characters.
fn in_collections(column: &dyn Array, offsets: &[i32], elements: &dyn Array) -> Vec<usize> {
    let range = |row: usize| offsets[row] as usize..offsets[row + 1] as usize;
    let codes = || TEXT.bytes().map(i64::from);
    if let Some(numbers) = elements.as_primitive_opt::<Int32Type>() {
        let of_row = |row| numbers.values()[range(row)].iter().copied().map(i64::from);
        return find(column, |row| of_row(row).eq(codes()));
    }
    if let Some(numbers) = elements.as_primitive_opt::<Int64Type>() {
        let of_row = |row| numbers.values()[range(row)].iter().copied();
        return find(column, |row| of_row(row).eq(codes()));
    }
    let found = rows(elements);
    find(column, |row| {
        range(row).len() == 1 && found.binary_search(&range(row).start).is_ok()
    })
}
