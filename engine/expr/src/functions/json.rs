//! JSON functions over texts.
//!
//! A path says `strict` (also if it says nothing) or `lax`: where it leads to nothing, or where the text is no JSON, a strict one is an error
//! and a lax one is empty. The clauses ON ERROR and ON EMPTY, which the planner hands over as texts, say what comes out then.

use std::borrow::Cow;

use arrow::array::{Array, ArrayRef, AsArray, ListBuilder, StringBuilder};
use arrow::datatypes::DataType;
use datafusion_common::{Result, exec_datafusion_err, exec_err, plan_err};
use weir_dataflow::types::{LogicalField, LogicalType};

use super::call::{Call, booleans, built_bytes, put, texts, try_booleans};
use super::function::Function;
use super::json_documents::Documents;
use super::params::{Argument, Param, Returns};
use crate::cast::{OnError, cast_array};
use crate::coerce::types::STRING;
use crate::value::json;
use crate::value::json_document::Document;
use crate::value::json_path::Found;
use crate::{size, type_text};

use LogicalType as T;

const TOO_MUCH: &str = "the JSON path takes too much work or has too many results for this text; \
                        use fewer wildcards and deep scans";

const ONE: &[Param] = &[Param::Text];
const TWO: &[Param] = &[Param::Text, Param::Text];
/// Text, path, type of the result, ON EMPTY, ON ERROR, and their defaults.
const VALUE: &[Param] = &[
    Param::Text,
    Param::Text,
    Param::Text,
    Param::Text,
    Param::Text,
    Param::Any,
    Param::Any,
];
/// Text, path, type of the result, wrapper, ON EMPTY, ON ERROR.
const QUERY: &[Param] = &[
    Param::Text,
    Param::Text,
    Param::Text,
    Param::Text,
    Param::Text,
    Param::Text,
];
/// Text, path, ON ERROR.
const EXISTS: &[Param] = &[Param::Text, Param::Text, Param::Text];

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new("JSON_VALUE", VALUE, Returns::Rule(returning), value).optional(5),
        Function::new("JSON_QUERY", QUERY, Returns::Rule(returning), query).optional(4),
        Function::new("JSON_EXISTS", EXISTS, T::Boolean, exists).optional(1),
        Function::new("IS_JSON", TWO, T::Boolean, is_json)
            .optional(1)
            .never_null(),
        Function::new("JSON_QUOTE", ONE, STRING, quote).strict(),
        Function::new("JSON_UNQUOTE", ONE, STRING, unquote).strict(),
    ]
}

/// The type that RETURNING names.
fn returning(arguments: &[Argument]) -> Result<LogicalType> {
    let Some(argument) = arguments.get(2) else {
        return Ok(STRING);
    };
    match argument.text().and_then(type_text::parse) {
        Some(target) => Ok(target),
        None => plan_err!("RETURNING requires a type"),
    }
}

/// What a clause says: NULL, ERROR, DEFAULT, TRUE ...
fn clause<'a>(call: &'a Call, index: usize, default: &'a str) -> Result<&'a str> {
    if index < call.len() {
        call.literal(index)
    } else {
        Ok(default)
    }
}

/// What comes out of a row.
enum Outcome<'a> {
    Null,
    Value(Cow<'a, str>),
    Default(usize),
    Failure(&'static str),
}

/// The SQL string of a JSON scalar.
fn scalar(part: Cow<'_, str>) -> Cow<'_, str> {
    match part {
        Cow::Borrowed(part) => json::unquote(part).unwrap_or_else(|| json::number(part)),
        Cow::Owned(part) => Cow::Owned(scalar(Cow::Borrowed(&part)).into_owned()),
    }
}

/// A scalar; objects and arrays are an error, or, of a lax path, nothing.
fn value(call: &Call) -> Result<ArrayRef> {
    let mut documents = Documents::new(call)?;
    let on_empty = clause(call, 3, "NULL")?;
    let on_error = clause(call, 4, "NULL")?;
    let target = type_text::parse(clause(call, 2, "STRING")?).unwrap_or(STRING);
    let mut outcome = |row: usize| {
        let empty = match documents.find(row)? {
            (Found::TooMuch, _) => return Some(Outcome::Failure(TOO_MUCH)),
            (Found::Value(part), _) if !part.starts_with(['{', '[']) => {
                return Some(match fits(&target, &part) {
                    true => Outcome::Value(scalar(part)),
                    false => Outcome::Failure(
                        "the result of JSON_VALUE does not match the RETURNING type",
                    ),
                });
            }
            (found, is_lax) => found == Found::Empty || is_lax,
        };
        Some(match if empty { on_empty } else { on_error } {
            "DEFAULT" => Outcome::Default(if empty { 5 } else { 6 }),
            "ERROR" if empty => {
                Outcome::Failure("JSON_VALUE found no value at the path, and ERROR ON EMPTY is set")
            }
            "ERROR" => Outcome::Failure("JSON_VALUE did not find a scalar value at the path"),
            _ => Outcome::Null,
        })
    };
    let defaults = [default_texts(call, 5)?, default_texts(call, 6)?];
    let mut builder = StringBuilder::with_capacity(call.rows, call.rows * 8);
    for row in 0..call.rows {
        match outcome(row) {
            None | Some(Outcome::Null) => builder.append_null(),
            Some(Outcome::Value(text)) => builder.append_value(text),
            Some(Outcome::Default(index)) => {
                let texts = defaults[index - 5].as_ref();
                let texts = texts.map(|texts| texts.as_string::<i32>());
                // A default is a literal mostly: one value for all rows.
                builder.append_option(texts.and_then(|texts| {
                    let place = row % texts.len();
                    texts.is_valid(place).then(|| texts.value(place))
                }));
            }
            Some(Outcome::Failure(why)) => return exec_err!("{why}"),
        }
        size::check(built_bytes(&builder))?;
    }
    let texts: ArrayRef = std::sync::Arc::new(builder.finish());
    cast_array(&texts, &STRING, &target, OnError::Fail)
        .map_err(|error| exec_datafusion_err!("{error}"))
}

/// The values of DEFAULT ... as texts.
fn default_texts(call: &Call, index: usize) -> Result<Option<ArrayRef>> {
    if index >= call.len() || *call.data_type(index)? == DataType::Null {
        return Ok(None);
    }
    let (array, _) = call.raw(index)?;
    Ok(Some(arrow::compute::cast(array, &DataType::Utf8)?))
}

/// Flink converts nothing: an INT is a number without a fraction, a BOOLEAN is true or false.
fn fits(target: &LogicalType, part: &str) -> bool {
    match target {
        T::Boolean => part == "true" || part == "false",
        T::Int => part.parse::<i32>().is_ok(),
        T::Double => part.parse::<f64>().is_ok() && part.contains(['.', 'e', 'E']),
        _ => true,
    }
}

/// An object or array.
fn query(call: &Call) -> Result<ArrayRef> {
    let mut documents = Documents::new(call)?;
    let target = type_text::parse(clause(call, 2, "STRING")?).unwrap_or(STRING);
    let wrapper = clause(call, 3, "WITHOUT")?;
    let on_empty = clause(call, 4, "NULL")?;
    let on_error = clause(call, 5, "NULL")?;
    let array = matches!(target, T::Array(_));
    let mut outcome = |row: usize| {
        let (found, is_lax) = documents.find(row)?;
        if found == Found::TooMuch {
            return Some(Outcome::Failure(TOO_MUCH));
        }
        if let Found::Value(part) = &found {
            let wrap = match wrapper {
                "UNCONDITIONAL" => true,
                "CONDITIONAL" => !part.starts_with('['),
                _ => false,
            };
            if wrap {
                return Some(Outcome::Value(json::canonical(&format!("[{part}]")).into()));
            }
            if part.starts_with('[') || (part.starts_with('{') && !array) {
                return Some(Outcome::Value(json::canonical(part).into()));
            }
        }
        let empty = found == Found::Empty || is_lax;
        Some(match if empty { on_empty } else { on_error } {
            "EMPTY ARRAY" => Outcome::Value("[]".into()),
            "EMPTY OBJECT" => Outcome::Value("{}".into()),
            "ERROR" if empty => {
                Outcome::Failure("JSON_QUERY found no value at the path, and ERROR ON EMPTY is set")
            }
            "ERROR" => Outcome::Failure("JSON_QUERY did not find an object or array at the path"),
            _ => Outcome::Null,
        })
    };
    let outcomes = (0..call.rows).map(|row| match outcome(row) {
        Some(Outcome::Value(json)) => Ok(Some(json.into_owned())),
        Some(Outcome::Failure(why)) => exec_err!("{why}"),
        _ => Ok(None),
    });
    if array {
        return text_lists(outcomes, &target);
    }
    let mut builder = StringBuilder::with_capacity(call.rows, call.rows * 16);
    for json in outcomes {
        builder.append_option(json?);
        size::check(built_bytes(&builder))?;
    }
    let texts: ArrayRef = std::sync::Arc::new(builder.finish());
    cast_array(&texts, &STRING, &target, OnError::Fail)
        .map_err(|error| exec_datafusion_err!("{error}"))
}

/// RETURNING ARRAY<STRING>: the elements as texts, strings without their quotes.
fn text_lists(
    outcomes: impl Iterator<Item = Result<Option<String>>>,
    target: &LogicalType,
) -> Result<ArrayRef> {
    let field = LogicalField::nullable(STRING).to_field("item");
    let mut builder = ListBuilder::new(StringBuilder::new()).with_field(field);
    for json in outcomes {
        let Some(json) = json? else {
            builder.append_null();
            continue;
        };
        let document = Document::new(&json);
        for element in document.elements(&json).filter(|_| json.starts_with('[')) {
            match (element, json::unquote(element)) {
                ("null", _) => builder.values().append_null(),
                (_, Some(text)) => builder.values().append_value(text),
                (part, None) => builder.values().append_value(part),
            }
        }
        builder.append(true);
        size::check(built_bytes(builder.values()))?;
    }
    let lists: ArrayRef = std::sync::Arc::new(builder.finish());
    let texts = T::Array(Box::new(LogicalField::nullable(STRING)));
    cast_array(&lists, &texts, target, OnError::Fail)
        .map_err(|error| exec_datafusion_err!("{error}"))
}

fn exists(call: &Call) -> Result<ArrayRef> {
    let mut documents = Documents::new(call)?;
    let on_error = clause(call, 2, "FALSE")?;
    try_booleans(call.rows, |row| match (documents.find(row)?.0, on_error) {
        (Found::Value(_), _) | (Found::Error, "TRUE") => Some(Ok(true)),
        (Found::Empty, _) | (Found::Error, "FALSE") => Some(Ok(false)),
        (Found::Error, "UNKNOWN") => None,
        (Found::Error, _) => Some(exec_err!(
            "JSON_EXISTS failed to evaluate the path, and ERROR ON ERROR is set"
        )),
        (Found::TooMuch, _) => Some(exec_err!("{TOO_MUCH}")),
    })
}

/// IS JSON [VALUE | SCALAR | OBJECT | ARRAY]: FALSE for NULL.
fn is_json(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let kind = clause(call, 1, "VALUE")?;
    booleans(call.rows, |row| {
        let value = text.get(row).and_then(json::first_value);
        Some(value.is_some_and(|value| match kind {
            "SCALAR" => !value.starts_with(['{', '[']),
            "OBJECT" => value.starts_with('{'),
            "ARRAY" => value.starts_with('['),
            _ => true,
        }))
    })
}

/// Quotes, with an escape before a slash, and writes what is not ASCII with its code.
fn quote(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    texts(call.rows, |row, out| {
        for c in json::quote(text.get(row)?).chars() {
            if c == '/' {
                put(out, "\\/");
            } else if c.is_ascii() {
                put(out, c.encode_utf8(&mut [0; 4]));
            } else {
                for unit in c.encode_utf16(&mut [0; 2]) {
                    put(out, &format!("\\u{unit:04x}"));
                }
            }
        }
        Some(())
    })
}

/// What is not in quotes, or has an escape that is none, stays as it is.
fn unquote(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    texts(call.rows, |row, out| {
        let text = text.get(row)?;
        let quoted = text
            .strip_prefix('"')
            .and_then(|text| text.strip_suffix('"'));
        let inner = quoted.and_then(json::unescape);
        put(out, inner.as_deref().unwrap_or(text));
        Some(())
    })
}

#[cfg(test)]
mod tests {
    use crate::coerce::types::STRING;
    use crate::testing::*;

    const JSON: &str =
        "{\"a\": {\"b\": [1, 2]}, \"c\": true, \"d\": \"x\", \"n\": null, \"e\": 1.50}";

    #[test]
    fn json_texts() {
        check(vec![
            ("JSON_VALUE", args![JSON, "$.c"], "true"),
            ("JSON_VALUE", args![JSON, "$.d"], "x"),
            ("JSON_VALUE", args![JSON, "$.e"], "1.50"),
            ("JSON_VALUE", args![JSON, "$.a.b[1]"], "2"),
            ("JSON_VALUE", args![JSON, "$.a"], "NULL"),
            ("JSON_VALUE", args![JSON, "$.n"], "NULL"),
            ("JSON_VALUE", args![JSON, "$.zz"], "NULL"),
            ("JSON_VALUE", args!["no json", "$.a"], "NULL"),
            ("JSON_VALUE", args![null(STRING), "$.a"], "NULL"),
            ("JSON_VALUE", args![JSON, lit("a.b")], "NULL"),
            ("JSON_QUERY", args![JSON, "$.a"], "{\"b\":[1,2]}"),
            ("JSON_QUERY", args![JSON, "$.a.b"], "[1,2]"),
            ("JSON_QUERY", args![JSON, "$.c"], "NULL"),
            ("JSON_QUERY", args![JSON, "$.a.b[*]"], "[1,2]"),
            ("JSON_EXISTS", args![JSON, "$.a.b"], "TRUE"),
            ("JSON_EXISTS", args![JSON, "$.x"], "FALSE"),
            ("IS_JSON", args![JSON], "TRUE"),
            ("IS_JSON", args!["{"], "FALSE"),
            ("IS_JSON", args!["[1]", lit("ARRAY")], "TRUE"),
            ("JSON_QUOTE", args!["≠ \" x/"], "\"\\u2260 \\\" x\\/\""),
            ("JSON_UNQUOTE", args!["\"[\\u0041]\""], "[A]"),
            ("JSON_UNQUOTE", args!["[}"], "[}"),
            ("JSON_UNQUOTE", args!["\"\"\""], "\""),
            ("JSON_UNQUOTE", args!["\""], "\""),
            ("JSON_UNQUOTE", args!["\"\\uzzzz\""], "\"\\uzzzz\""),
        ]);
    }

    #[test]
    fn clauses() {
        let int = || lit("INT");
        let text = || lit("STRING");
        check(vec![
            ("JSON_VALUE", args!["{\"a\": 7}", "$.a", int()], "7"),
            ("JSON_VALUE", args!["{\"a\": \"7\"}", "$.a", int()], "ERROR"),
            (
                "JSON_VALUE",
                args!["{}", "lax $.a", int(), lit("DEFAULT"), lit("NULL"), 5],
                "5",
            ),
            (
                "JSON_VALUE",
                args!["{}", "$.a", text(), lit("NULL"), lit("DEFAULT"), "e", "x"],
                "x",
            ),
            (
                "JSON_VALUE",
                args!["{}", "$.a", text(), lit("NULL"), lit("ERROR")],
                "ERROR",
            ),
            (
                "JSON_QUERY",
                args!["{\"a\": 7}", "$.a", text(), lit("CONDITIONAL")],
                "[7]",
            ),
            (
                "JSON_QUERY",
                args!["{\"a\": [7]}", "$.a", text(), lit("CONDITIONAL")],
                "[7]",
            ),
            (
                "JSON_QUERY",
                args!["{\"a\": [7]}", "$.a", text(), lit("UNCONDITIONAL")],
                "[[7]]",
            ),
            (
                "JSON_QUERY",
                args!["{\"a\": [\"b\", null]}", "$.a", lit("ARRAY<STRING>")],
                "[b, NULL]",
            ),
            (
                "JSON_QUERY",
                args![
                    "{}",
                    "$.a",
                    text(),
                    lit("WITHOUT"),
                    lit("NULL"),
                    lit("EMPTY ARRAY")
                ],
                "[]",
            ),
            ("JSON_EXISTS", args!["{}", "$.a", lit("UNKNOWN")], "NULL"),
            ("JSON_EXISTS", args!["{}", "$.a", lit("ERROR")], "ERROR"),
            ("JSON_EXISTS", args!["{}", "lax $.a", lit("TRUE")], "FALSE"),
        ]);
    }
}
