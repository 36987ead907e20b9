//! JSON functions over texts.
//!
//! A path says `strict` (also if it says nothing) or `lax`: where it leads to nothing, or where the text is no JSON, a strict one is an error
//! and a lax one is empty. The clauses ON ERROR and ON EMPTY, which the planner hands over as texts, say what comes out then.

use std::borrow::Cow;

use arrow::array::{Array, ArrayRef, AsArray, ListBuilder, StringBuilder};
use arrow::datatypes::DataType;
use datafusion_common::{Result, exec_datafusion_err, exec_err, plan_err};
use weir_common::convert::{self, Rounding};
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

pub(super) const TOO_MUCH: &str = "the JSON path takes too much work or has too many results for this text; \
                        use fewer wildcards and deep scans";

const UNFIT_DEFAULT: &str = "the RETURNING type of JSON_VALUE cannot hold its DEFAULT; change the type, or CAST the DEFAULT";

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
        Function::new("JSON_VALUE", VALUE, Returns::Rule(value_type), value)
            .optional(5)
            .parsing(&[1]),
        Function::new("JSON_QUERY", QUERY, Returns::Rule(returning), query)
            .optional(4)
            .parsing(&[1]),
        Function::new("JSON_EXISTS", EXISTS, T::Boolean, exists)
            .optional(1)
            .parsing(&[1]),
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

/// As [`returning`], if the type can hold the defaults that are literals.
fn value_type(arguments: &[Argument]) -> Result<LogicalType> {
    let target = returning(arguments)?;
    let defaults = arguments.iter().skip(5);
    for default in defaults.filter_map(|argument| argument.literal) {
        let texts = arrow::compute::cast(&default.to_array()?, &DataType::Utf8)?;
        let mut texts = texts.as_string::<i32>().iter().flatten();
        if texts.any(|text| fitting(text.into(), &target).is_none()) {
            return plan_err!("{UNFIT_DEFAULT}");
        }
    }
    Ok(target)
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

/// A scalar; objects and arrays are an error, or, of a lax path, nothing.
fn value<'a>(call: &'a Call) -> Result<ArrayRef> {
    let mut documents = Documents::new(call)?;
    let on_empty = clause(call, 3, "NULL")?;
    let on_error = clause(call, 4, "NULL")?;
    let target = type_text::parse(clause(call, 2, "STRING")?).unwrap_or(STRING);
    let outcome = |(found, is_lax): (Found<'a>, bool)| {
        let failure = match found {
            Found::TooMuch => return Outcome::Failure(TOO_MUCH),
            Found::Value(part) if !part.starts_with(['{', '[']) => {
                match json::scalar(part).and_then(|text| fitting(text, &target)) {
                    Some(text) => return Outcome::Value(text),
                    None => Some(
                        "the RETURNING type of JSON_VALUE cannot hold the value, and ERROR ON ERROR is set",
                    ),
                }
            }
            _ if is_lax => None,
            _ => Some("JSON_VALUE did not find a scalar value at the path"),
        };
        match (failure.map_or(on_empty, |_| on_error), failure) {
            ("DEFAULT", None) => Outcome::Default(5),
            ("DEFAULT", Some(_)) => Outcome::Default(6),
            ("ERROR", _) => Outcome::Failure(
                failure
                    .unwrap_or("JSON_VALUE found no value at the path, and ERROR ON EMPTY is set"),
            ),
            _ => Outcome::Null,
        }
    };
    let defaults = [default_texts(call, 5)?, default_texts(call, 6)?];
    let mut builder = StringBuilder::with_capacity(call.rows, call.rows * 8);
    for row in 0..call.rows {
        match documents.find(row).transpose()?.map(outcome) {
            None | Some(Outcome::Null) => builder.append_null(),
            Some(Outcome::Value(text)) => builder.append_value(text),
            Some(Outcome::Default(index)) => {
                let texts = defaults[index - 5].as_ref();
                let texts = texts.map(|texts| texts.as_string::<i32>());
                // A default is a literal mostly: one value for all rows.
                let text = texts.and_then(|texts| {
                    let place = row % texts.len();
                    texts.is_valid(place).then(|| texts.value(place))
                });
                match text.map(|text| fitting(text.into(), &target)) {
                    Some(None) => return exec_err!("{UNFIT_DEFAULT}"),
                    text => builder.append_option(text.flatten()),
                }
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

/// The text, if it can be cast to the type without a loss. Numbers may be rounded to a DECIMAL, FLOAT or DOUBLE.
fn fitting<'a>(text: Cow<'a, str>, target: &LogicalType) -> Option<Cow<'a, str>> {
    let fits = match target {
        T::Boolean => convert::boolean(&text).is_ok(),
        T::TinyInt => convert::integer::<i8>(&text, Rounding::Exact).is_ok(),
        T::SmallInt => convert::integer::<i16>(&text, Rounding::Exact).is_ok(),
        T::Int => convert::integer::<i32>(&text, Rounding::Exact).is_ok(),
        T::BigInt => convert::integer::<i64>(&text, Rounding::Exact).is_ok(),
        T::Decimal(precision, scale) => {
            convert::decimal(&text, *precision, *scale, Rounding::HalfUp).is_ok()
        }
        T::Float => convert::float::<f32>(&text).is_ok(),
        T::Double => convert::float::<f64>(&text).is_ok(),
        T::Char(most) | T::VarChar(most) => {
            let most = *most as usize;
            text.len() <= most || text.chars().count() <= most
        }
        T::Array(element) if element.logical_type != STRING => {
            all_fit(&text, &element.logical_type)
        }
        _ => true,
    };
    fits.then_some(text)
}

fn all_fit(array: &str, target: &LogicalType) -> bool {
    Document::new(array).elements(array).all(|element| {
        let text = json::unquote(element).unwrap_or(element.into());
        element == "null" || fitting(text, target).is_some()
    })
}

/// An object or array.
fn query(call: &Call) -> Result<ArrayRef> {
    let mut documents = Documents::new(call)?;
    let target = type_text::parse(clause(call, 2, "STRING")?).unwrap_or(STRING);
    let wrapper = clause(call, 3, "WITHOUT")?;
    let on_empty = clause(call, 4, "NULL")?;
    let on_error = clause(call, 5, "NULL")?;
    let array = matches!(target, T::Array(_));
    let outcome = |(found, is_lax): (Found<'_>, bool)| {
        let found = match found {
            Found::TooMuch => return Outcome::Failure(TOO_MUCH),
            Found::NoResults => Found::Value("[]".into()),
            other => other,
        };
        let mut is_empty = is_lax;
        if let Found::Value(part) = &found {
            let wrap = match wrapper {
                "UNCONDITIONAL" => true,
                "CONDITIONAL" => !part.starts_with('['),
                _ => false,
            };
            let result = if wrap {
                Some(json::canonical(&format!("[{part}]")))
            } else {
                (part.starts_with('[') || (part.starts_with('{') && !array))
                    .then(|| json::canonical(part))
            };
            is_empty &= result.is_none();
            if let Some(result) = result.and_then(|result| fitting(result.into(), &target)) {
                return Outcome::Value(result);
            }
        }
        match if is_empty { on_empty } else { on_error } {
            "EMPTY ARRAY" => Outcome::Value("[]".into()),
            "EMPTY OBJECT" => Outcome::Value("{}".into()),
            "ERROR" if is_empty => {
                Outcome::Failure("JSON_QUERY found no value at the path, and ERROR ON EMPTY is set")
            }
            "ERROR" => Outcome::Failure(
                "JSON_QUERY did not find an object or array at the path that its RETURNING type can hold",
            ),
            _ => Outcome::Null,
        }
    };
    let outcomes = (0..call.rows).map(|row| match documents.find(row).transpose()?.map(outcome) {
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

/// RETURNING ARRAY: the elements are cast from their texts, strings without their quotes.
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
                (part, None) if part.starts_with('"') => {
                    return exec_err!(
                        "a string in the result of JSON_QUERY has half of a surrogate pair; use RETURNING STRING"
                    );
                }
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
    try_booleans(call.rows, |row| match (documents.find(row)?, on_error) {
        (Err(error), _) => Some(Err(error)),
        (Ok((Found::Value(_) | Found::Null, _)), _) | (Ok((Found::Error, _)), "TRUE") => {
            Some(Ok(true))
        }
        (Ok((Found::Empty | Found::NoResults, _)), _) | (Ok((Found::Error, _)), "FALSE") => {
            Some(Ok(false))
        }
        (Ok((Found::Error, _)), "UNKNOWN") => None,
        (Ok((Found::Error, _)), _) => Some(exec_err!(
            "JSON_EXISTS failed to evaluate the path, and ERROR ON ERROR is set"
        )),
        (Ok((Found::TooMuch, _)), _) => Some(exec_err!("{TOO_MUCH}")),
    })
}

/// IS JSON [VALUE | SCALAR | OBJECT | ARRAY]: FALSE for NULL.
fn is_json(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let kind = clause(call, 1, "VALUE")?;
    booleans(call.rows, |row| {
        let value = text.get(row).and_then(json::valid);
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
        let quoted = text.strip_circumfix('"', '"');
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
            ("JSON_VALUE", args!["{\"a\": \"7\"}", "$.a", int()], "7"),
            ("JSON_VALUE", args!["1.0e1", "$", int()], "10"),
            ("JSON_VALUE", args!["19.99", "$", int()], "NULL"),
            (
                "JSON_VALUE",
                args!["3000000000", "lax $", int(), lit("NULL"), lit("ERROR")],
                "ERROR",
            ),
            ("JSON_VALUE", args!["10", "$", lit("DOUBLE")], "10.0"),
            ("JSON_VALUE", args!["1e400", "$", lit("DOUBLE")], "NULL"),
            ("JSON_VALUE", args!["1", "$["], "ERROR"),
            (
                "JSON_VALUE",
                args!["{}", "lax $.a", int(), lit("DEFAULT"), lit("NULL"), 1.9],
                "ERROR",
            ),
            (
                "JSON_VALUE",
                args![
                    "{}",
                    "lax $.a",
                    lit("VARCHAR(2)"),
                    lit("DEFAULT"),
                    lit("NULL"),
                    "abc"
                ],
                "ERROR",
            ),
            ("IS_JSON", args!["{} x"], "FALSE"),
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
            ("JSON_QUERY", args!["[1,2]", "$", lit("VARCHAR(4)")], "NULL"),
            ("JSON_EXISTS", args!["{}", "$.a", lit("UNKNOWN")], "NULL"),
            ("JSON_EXISTS", args!["{}", "$.a", lit("ERROR")], "ERROR"),
            ("JSON_EXISTS", args!["{}", "lax $.a", lit("TRUE")], "FALSE"),
        ]);
    }
}
