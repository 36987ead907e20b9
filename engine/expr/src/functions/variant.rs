//! PARSE_JSON, PARSE_XML, their TRY_ forms, and `[]` on a VARIANT.

use arrow::array::{Array, ArrayRef};
use arrow::datatypes::Int64Type;
use datafusion_common::{DataFusionError, Result, exec_datafusion_err};
use weir_dataflow::types::LogicalType;
use weir_dataflow::variant::{self, ParseRules};

use super::call::{Call, put, try_texts};
use super::function::Function;
use super::params::Param;
use crate::error::shortened;
use crate::value::json_document::Document;
use crate::value::{json, xml};

use LogicalType as T;

/// The text, and whether JSON may have duplicate keys, or single children in XML become arrays.
const PARSE: &[Param] = &[Param::Text, Param::Boolean];
const FIELD: &[Param] = &[Param::Any, Param::Text];
const ELEMENT: &[Param] = &[Param::Any, Param::BigInt];

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new("PARSE_JSON", PARSE, T::Variant, |call| parse(call, false))
            .optional(1)
            .strict(),
        Function::new("TRY_PARSE_JSON", PARSE, T::Variant, |call| {
            parse(call, true)
        })
        .optional(1),
        Function::new("PARSE_XML", PARSE, T::Variant, |call| {
            parse_xml(call, false)
        })
        .optional(1)
        .fallible(),
        Function::new("TRY_PARSE_XML", PARSE, T::Variant, |call| {
            parse_xml(call, true)
        })
        .optional(1),
        Function::new("__variant_field", FIELD, T::Variant, field),
        Function::new("__variant_element", ELEMENT, T::Variant, element),
    ]
}

fn column_error(error: weir_dataflow::Error) -> DataFusionError {
    exec_datafusion_err!("{error}")
}

fn parse(call: &Call, null_on_error: bool) -> Result<ArrayRef> {
    let texts = call.text(0)?;
    let duplicates = (call.len() > 1).then(|| call.boolean(1)).transpose()?;
    let parsed = try_texts(call.rows, |row, out| {
        let text = texts.get(row)?;
        let rules = ParseRules {
            allow_duplicate_keys: duplicates.map_or(Some(false), |allowed| allowed.get(row))?,
            lossless: false,
        };
        match variant::parse(text, rules) {
            Ok(value) => put(out, &value),
            Err(_) if null_on_error => return None,
            Err(error) => {
                return Some(Err(exec_datafusion_err!(
                    "cannot parse '{}' as JSON: {error}; use TRY_PARSE_JSON to get NULL for \
                     invalid values",
                    shortened(text)
                )));
            }
        }
        Some(Ok(()))
    })?;
    variant::from_canonical(parsed).map_err(column_error)
}

fn parse_xml(call: &Call, null_on_error: bool) -> Result<ArrayRef> {
    let texts = call.text(0)?;
    let forced = (call.len() > 1).then(|| call.boolean(1)).transpose()?;
    let parsed = try_texts(call.rows, |row, out| {
        let text = texts.get(row)?;
        let forces_arrays = forced.and_then(|forced| forced.get(row)) == Some(true);
        match xml::to_variant(text, forces_arrays) {
            Ok(value) => put(out, &value),
            Err(_) if null_on_error => return None,
            Err(error) => {
                return Some(Err(exec_datafusion_err!(
                    "cannot parse '{}' as XML: {error}; use TRY_PARSE_XML to get NULL for \
                     invalid values",
                    shortened(text)
                )));
            }
        }
        Some(Ok(()))
    })?;
    variant::from_canonical(parsed).map_err(column_error)
}

fn field(call: &Call) -> Result<ArrayRef> {
    let names = call.text(1)?;
    parts(call, |row, value| {
        let name = names.get(row)?;
        if !value.starts_with('{') {
            let access = format!("['{}']", shortened(name));
            return Some(Err(wrong_kind(&access, "an object", value)));
        }
        let document = Document::new(value);
        let mut members = document.members(value);
        let found = members.find(|(key, _)| json::unquote(key).is_some_and(|key| key == name));
        found.map(|(_, member)| Ok(member))
    })
}

fn element(call: &Call) -> Result<ArrayRef> {
    let indexes = call.primitive::<Int64Type>(1)?;
    parts(call, |row, value| {
        let index = indexes.get(row)?;
        if !value.starts_with('[') {
            return Some(Err(wrong_kind(&format!("[{index}]"), "an array", value)));
        }
        let skipped = usize::try_from(index).ok()?.checked_sub(1)?;
        Document::new(value).elements(value).nth(skipped).map(Ok)
    })
}

/// The part that `find` returns for each value of the first argument.
fn parts(call: &Call, find: impl Fn(usize, &str) -> Option<Result<&str>>) -> Result<ArrayRef> {
    let values = variant::texts(&call.array(0)?).map_err(column_error)?;
    let found = try_texts(call.rows, |row, out| {
        let value = values.is_valid(row).then(|| values.value(row))?;
        Some(find(row, value)?.map(|part| put(out, part)))
    })?;
    variant::from_canonical(found).map_err(column_error)
}

fn wrong_kind(access: &str, expected: &str, value: &str) -> DataFusionError {
    let found = match value.as_bytes().first() {
        Some(b'{') => "an object",
        Some(b'[') => "an array",
        Some(b'"') => "a string",
        Some(b't' | b'f') => "a boolean",
        Some(b'n') => "null",
        _ => "a number",
    };
    exec_datafusion_err!(
        "{access} requires a VARIANT that holds {expected}, but it holds {found}; use JSON_VALUE \
         or JSON_QUERY to get NULL instead"
    )
}
