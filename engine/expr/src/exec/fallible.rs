//! Which calls fail on some rows, and must therefore respect the conditions that guard them.

use arrow::datatypes::DataType;
use datafusion_common::ScalarValue;

use super::Expr;
use super::build::{literal, literal_text};
use super::float::is_float;
use crate::functions::Function;
use crate::value::regex::may_backtrack;

pub(super) fn call(function: &Function, arguments: &[Expr], result: &DataType) -> bool {
    let text = |index: usize| arguments.get(index).and_then(literal_text);
    let says_error = || (2..arguments.len()).any(|index| text(index) == Some("ERROR"));
    let varies = |index: usize| {
        arguments
            .get(index)
            .is_some_and(|argument| literal(argument).is_none())
    };
    if function.rejects_rows(varies) {
        return true;
    }
    match function.sql_name() {
        "__divide" | "MOD" => !is_float(result) && !arguments.get(1).is_some_and(is_not_zero),
        "__cast" => {
            let is_parsed = |from: &str| from.contains("CHAR") || from.contains("STRING");
            result.is_nested() || (*result != DataType::Utf8 && text(1).is_none_or(is_parsed))
        }
        "JSON_VALUE" => says_error() || (*result != DataType::Utf8 && (varies(5) || varies(6))),
        "JSON_QUERY" | "JSON_EXISTS" => says_error(),
        "__like" => arguments.len() > 2 && (varies(1) || varies(2)),
        "ELEMENT" | "JSON_ARRAY" | "JSON_OBJECT" | "LPAD" | "MAP" | "MAP_FROM_ARRAYS"
        | "RAND_INTEGER" | "REPEAT" | "RPAD" | "STR_TO_MAP" | "__json_objectagg"
        | "__percentile" | "PARSE_JSON" | "__variant_field" | "__variant_element" => true,
        name => name.starts_with("REGEXP") && text(1).is_none_or(may_backtrack),
    }
}

fn is_not_zero(divisor: &Expr) -> bool {
    literal(divisor).is_some_and(|value| {
        ScalarValue::new_zero(&value.data_type()).is_ok_and(|zero| zero != *value)
    })
}
