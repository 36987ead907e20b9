//! Columns of type VARIANT.
//!
//! A value is its canonical JSON text (see [`parse`]), so equal values have equal bytes. The column is a struct with the text as its only field.
//! Operators and state therefore handle it like a ROW, and unlike a string with metadata, it cannot lose its type in an Arrow kernel.

mod parse;

use std::sync::{Arc, LazyLock};

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, StringArray, StringBuilder, StructArray, make_array,
};
use arrow::datatypes::{DataType, Field, FieldRef, Fields};

pub use self::parse::{ParseError, ParseRules, parse};
use crate::error::{Error, Result};
use crate::types::TYPE_KEY;

/// The metadata distinguishes it from every ROW that SQL can declare. This is part of the formats of state and job graphs.
static FIELDS: LazyLock<Fields> = LazyLock::new(|| {
    let metadata = [(TYPE_KEY.to_owned(), "VARIANT".to_owned())];
    vec![Field::new("json", DataType::Utf8, true).with_metadata(metadata)].into()
});

/// The Arrow type of VARIANT.
pub fn data_type() -> DataType {
    DataType::Struct(FIELDS.clone())
}

/// Whether this is the Arrow type of VARIANT.
pub fn is_variant(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Struct(fields) if *fields == *FIELDS)
}

fn children(data_type: &DataType) -> &[FieldRef] {
    match data_type {
        DataType::Struct(fields) => fields,
        DataType::List(child) | DataType::Map(child, _) => std::slice::from_ref(child),
        _ => &[],
    }
}

/// The JSON texts of a VARIANT column.
///
/// # Errors
/// If the column has another type.
pub fn texts(column: &dyn Array) -> Result<StringArray> {
    if !is_variant(column.data_type()) {
        let found = column.data_type();
        return Err(Error::Internal(format!("{found} is not a VARIANT")));
    }
    let (_, columns) = column.as_struct().flatten();
    Ok(columns[0].as_string().clone())
}

/// A VARIANT column of texts that [`parse`] has written, or of values within such texts.
///
/// # Errors
/// If the column does not contain strings.
pub fn from_canonical(texts: ArrayRef) -> Result<ArrayRef> {
    let nulls = texts.nulls().cloned();
    let column = StructArray::try_new(FIELDS.clone(), vec![texts], nulls)?;
    Ok(Arc::new(column))
}

/// The type with a string in place of each VARIANT.
pub fn text_type(data_type: &DataType) -> DataType {
    let field = |field: &FieldRef| {
        Arc::new(Field::clone(field).with_data_type(text_type(field.data_type())))
    };
    match data_type {
        _ if is_variant(data_type) => DataType::Utf8,
        DataType::List(element) => DataType::List(field(element)),
        DataType::Map(entries, sorted) => DataType::Map(field(entries), *sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        other => other.clone(),
    }
}

/// Converts a column to its [`text_type`], for programs that do not know VARIANT.
///
/// # Errors
/// If the column is not valid Arrow data.
pub fn to_text(column: &ArrayRef) -> Result<ArrayRef> {
    convert(column.to_data(), &text_type(column.data_type())).map(make_array)
}

/// The inverse of [`to_text`], for any JSON texts. Of duplicate keys, the last one counts.
///
/// # Errors
/// If a text is not valid JSON, or the column does not have the [`text_type`] of `target`.
pub fn from_text(column: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    convert(column.to_data(), target).map(make_array)
}

fn convert(data: ArrayData, target: &DataType) -> Result<ArrayData> {
    if data.data_type() == target {
        return Ok(data);
    }
    if is_variant(data.data_type()) {
        return Ok(texts(&StructArray::from(data))?.into_data());
    }
    if is_variant(target) && *data.data_type() == DataType::Utf8 {
        return Ok(parse_all(&StringArray::from(data))?.to_data());
    }
    let nested = data.child_data().iter().zip(children(target));
    let nested = nested.map(|(child, field)| convert(child.clone(), field.data_type()));
    let nested = nested.collect::<Result<_>>()?;
    let builder = data.into_builder().data_type(target.clone());
    Ok(builder.child_data(nested).build()?)
}

fn parse_all(texts: &StringArray) -> Result<ArrayRef> {
    let rules = ParseRules {
        allow_duplicate_keys: true,
        ..ParseRules::default()
    };
    let mut parsed = StringBuilder::new();
    for text in texts {
        let value = text.map(|text| parse(text, rules)).transpose();
        parsed.append_option(
            value.map_err(|error| Error::Data(format!("invalid VARIANT value: {error}")))?,
        );
    }
    from_canonical(Arc::new(parsed.finish()))
}

#[cfg(test)]
mod tests {
    use arrow::array::ListArray;
    use arrow::buffer::OffsetBuffer;

    use super::*;
    use crate::types::{LogicalField, LogicalType};

    #[test]
    fn a_row_with_the_same_field_is_not_a_variant() {
        let text = LogicalField::nullable(LogicalType::VarChar(u32::MAX));
        let row = LogicalType::Row(vec![("json".to_owned(), text)]);
        assert!(!is_variant(&row.to_arrow()));
    }

    #[test]
    fn the_encoding_in_state_does_not_change() {
        let texts = StringArray::from(vec![Some("[1]"), None]);
        let column = from_canonical(Arc::new(texts)).unwrap();
        let (offsets, bytes) = crate::nested::encode(&column).unwrap();
        assert_eq!(
            (&offsets[..], &bytes[..]),
            (&[0, 5, 5][..], &b"\x01\x03[1]"[..])
        );
        let stored = Field::new("json", DataType::Utf8, true)
            .with_metadata([("weir.type".to_owned(), "VARIANT".to_owned())]);
        assert!(is_variant(&DataType::Struct(vec![stored].into())));
    }

    #[test]
    fn nested_values_convert_from_and_to_text() {
        let lists = |texts: [Option<&str>; 3]| -> ArrayRef {
            let item = Arc::new(Field::new_list_field(DataType::Utf8, true));
            let texts = Arc::new(StringArray::from(texts.to_vec()));
            let offsets = OffsetBuffer::from_lengths([1, 2]);
            Arc::new(ListArray::new(item, offsets, texts, None))
        };
        let target = DataType::new_list(data_type(), true);
        let written = lists([Some("1"), None, Some(r#"{"b": 1.50, "a": []}"#)]);
        let variants = from_text(&written, &target).unwrap();
        assert_eq!(*variants.data_type(), target);
        let canonical = lists([Some("1"), None, Some(r#"{"a":[],"b":1.5}"#)]);
        assert_eq!(
            &to_text(&variants.slice(1, 1)).unwrap(),
            &canonical.slice(1, 1)
        );
        assert!(from_text(&lists([Some("{"), None, None]), &target).is_err());
    }
}
