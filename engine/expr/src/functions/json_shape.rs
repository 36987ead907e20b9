//! JSON_LENGTH and JSON_TYPE. Both are NULL unless the text is JSON and the path leads to exactly one value.

use std::borrow::Cow;

use arrow::array::ArrayRef;
use arrow::datatypes::Int32Type;
use datafusion_common::{Result, exec_err};
use itertools::Itertools as _;
use weir_dataflow::types::LogicalType;

use super::call::{Call, Text, put, try_numbers, try_texts};
use super::function::Function;
use super::json::TOO_MUCH;
use super::json_documents::parse_path;
use super::params::Param;
use super::parsed::Parsed;
use crate::coerce::types::STRING;
use crate::value::json;
use crate::value::json_document::Document;
use crate::value::json_path::{Found, Path};

const TEXT_AND_PATH: &[Param] = &[Param::Text, Param::Text];

pub(super) fn functions() -> Vec<Function> {
    let functions = [
        Function::new("JSON_LENGTH", TEXT_AND_PATH, LogicalType::Int, lengths),
        Function::new("JSON_TYPE", TEXT_AND_PATH, STRING, types),
    ];
    Vec::from(functions.map(|function| function.optional(1).parsing(&[1])))
}

/// The values that the arguments select.
struct Selection<'a> {
    texts: Text<'a>,
    paths: Parsed<'a, Path>,
}

impl<'a> Selection<'a> {
    fn new(call: &'a Call) -> Result<Self> {
        Ok(Self {
            texts: call.text(0)?,
            paths: Parsed::text_or(call.optional_text(1)?, "$", parse_path)?,
        })
    }

    fn get(&self, row: usize) -> Option<Result<Cow<'a, str>>> {
        let text = self.texts.get(row)?;
        self.paths.with(row, |path| match path.find_one(text) {
            Found::Value(value) => Some(Ok(value)),
            Found::TooMuch => Some(exec_err!("{TOO_MUCH}")),
            _ => None,
        })
    }
}

fn lengths(call: &Call) -> Result<ArrayRef> {
    let selection = Selection::new(call)?;
    try_numbers::<Int32Type>(call.rows, |row| {
        Some(selection.get(row)?.map(|value| length(&value) as i32))
    })
}

/// A key that an object has twice counts once.
fn length(value: &str) -> usize {
    match value.as_bytes().first() {
        Some(b'[') => Document::new(value).elements(value).count(),
        Some(b'{') => {
            let document = Document::new(value);
            let keys = document.members(value).map(|(key, _)| key);
            keys.unique_by(|key| json::unquote(key).ok_or(*key)).count()
        }
        _ => 1,
    }
}

fn types(call: &Call) -> Result<ArrayRef> {
    let selection = Selection::new(call)?;
    try_texts(call.rows, |row, out| {
        Some(selection.get(row)?.map(|value| put(out, type_name(&value))))
    })
}

fn type_name(value: &str) -> &'static str {
    match value.as_bytes().first() {
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "boolean",
        Some(b'n') => "null",
        _ => "number",
    }
}
