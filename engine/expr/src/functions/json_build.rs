//! JSON_STRING, JSON_OBJECT and JSON_ARRAY: JSON made of SQL values. The keys of objects come out in order, as Flink writes them.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::DataType;
use datafusion_common::{Result, ScalarValue, exec_err, plan_err};
use weir_dataflow::types::LogicalType;

use super::call::{Call, put, put_char, texts, try_texts};
use super::function::Function;
use super::json_write::{self, Writer};
use super::params::{Argument, Param, Returns};
use crate::coerce::types::{STRING, is_text};
use crate::column::sql_type;
use crate::error::shortened;
use crate::size;
use crate::value::json;

/// The first argument says what becomes of NULLs ("NULL" or "ABSENT"), a blank, and for each value 'j' if its text is JSON already, else 'v'.
const PARTS: &[Param] = &[Param::Text, Param::Any];

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::new(
            "JSON_STRING",
            &[Param::Any],
            Returns::Rule(any_json),
            string,
        )
        .strict(),
        Function::new("JSON_OBJECT", PARTS, Returns::Rule(object_json), object)
            .gathering()
            .optional(1)
            .variadic()
            .never_null(),
        Function::new("JSON_ARRAY", PARTS, Returns::Rule(array_json), array)
            .gathering()
            .optional(1)
            .variadic()
            .never_null(),
    ]
}

fn any_json(arguments: &[Argument]) -> Result<LogicalType> {
    for argument in arguments {
        json_write::check(&argument.logical_type)?;
    }
    Ok(STRING)
}

fn array_json(arguments: &[Argument]) -> Result<LogicalType> {
    any_json(arguments.get(1..).unwrap_or_default())
}

fn object_json(arguments: &[Argument]) -> Result<LogicalType> {
    for key in arguments.iter().skip(1).step_by(2) {
        if !is_text(&key.logical_type) {
            return plan_err!(
                "a key of JSON_OBJECT must be a string, not {}",
                key.logical_type
            );
        }
        if key.literal.is_some_and(ScalarValue::is_null) {
            return plan_err!("a key of JSON_OBJECT must not be NULL");
        }
    }
    let values: Vec<Argument> = arguments.iter().skip(2).step_by(2).cloned().collect();
    any_json(&values)
}

/// A value as JSON; NULL for NULL.
fn string(call: &Call) -> Result<ArrayRef> {
    let array = call.array(0)?;
    if *array.data_type() == DataType::Null {
        return texts(call.rows, |_, _| None);
    }
    let write = writer(&array)?;
    try_texts(call.rows, |row, out| {
        if array.is_null(row) {
            return None;
        }
        let mut text = String::new();
        write(row, &mut text);
        Some(size::check(text.len()).map(|()| put(out, &text)))
    })
}

fn writer(array: &ArrayRef) -> Result<Writer> {
    json_write::writer(array.as_ref(), &sql_type(array.data_type())?)
}

/// The values among the arguments, with what the first argument says of them.
struct Values {
    absent_on_null: bool,
    values: Vec<(ArrayRef, Part)>,
}

/// How a value gets into the text.
enum Part {
    Value(Writer),
    /// It is JSON already.
    Json,
}

impl Values {
    fn new(call: &Call, places: impl Iterator<Item = usize>) -> Result<Self> {
        let spec = call.literal(0)?;
        let (on_null, parts) = spec.split_once(' ').unwrap_or((spec, ""));
        let mut values = Vec::new();
        for (place, part) in places.zip(parts.chars()) {
            let array = call.array(place)?;
            let part = match part {
                'j' => Part::Json,
                _ => Part::Value(writer(&array)?),
            };
            values.push((array, part));
        }
        Ok(Self {
            absent_on_null: on_null == "ABSENT",
            values,
        })
    }

    /// Appends the canonical JSON of a value, unless it is to be left out.
    fn write(&self, index: usize, row: usize, out: &mut String) -> Result<bool> {
        let (array, part) = &self.values[index];
        if array.is_null(row) || *array.data_type() == DataType::Null {
            out.push_str(if self.absent_on_null { "" } else { "null" });
            return Ok(!self.absent_on_null);
        }
        match part {
            Part::Value(write) => write(row, out),
            Part::Json => {
                let given = array.as_string::<i32>().value(row);
                match json::valid(given) {
                    Some(value) => {
                        size::check(value.len())?;
                        out.push_str(&json::canonical(value));
                    }
                    None if given.trim().is_empty() => out.push_str("null"),
                    None => {
                        let given = shortened(given);
                        return exec_err!("the argument of JSON() is not valid JSON: '{given}'");
                    }
                }
            }
        }
        size::check(out.len())?;
        Ok(true)
    }
}

fn object(call: &Call) -> Result<ArrayRef> {
    let pairs = call.len().saturating_sub(1) / 2;
    let values = Values::new(call, (0..pairs).map(|pair| 2 + 2 * pair))?;
    let keys = (0..pairs)
        .map(|pair| call.text(1 + 2 * pair))
        .collect::<Result<Vec<_>>>()?;
    let are_constant = keys.iter().all(|key| key.constant);
    let mut order: Vec<usize> = (0..pairs).collect();
    let mut text = String::new();
    // The range of each member in `text`, which is empty if the member is left out.
    let mut members: Vec<Range<usize>> = Vec::with_capacity(pairs);
    let mut write = |row: usize, out: &mut Vec<u8>| {
        text.clear();
        members.clear();
        for (index, key) in keys.iter().enumerate() {
            let Some(key) = key.get(row) else {
                return exec_err!("a key of JSON_OBJECT must not be NULL");
            };
            let start = text.len();
            json::write_quoted(key, &mut text);
            text.push(':');
            if !values.write(index, row, &mut text)? {
                text.truncate(start);
            }
            members.push(start..text.len());
        }
        if row == 0 || !are_constant {
            order.sort_by_key(|index| (keys[*index].get(row), *index));
        }
        // Of the members with the same key, the last one counts.
        let same_key = order.chunk_by(|a, b| keys[*a].get(row) == keys[*b].get(row));
        let kept = same_key.filter_map(|same| same.iter().rfind(|it| !members[**it].is_empty()));
        put_char(out, '{');
        for (place, index) in kept.enumerate() {
            if place > 0 {
                put_char(out, ',');
            }
            put(out, &text[members[*index].clone()]);
        }
        put_char(out, '}');
        Ok(())
    };
    try_texts(call.rows, |row, out| Some(write(row, out)))
}

fn array(call: &Call) -> Result<ArrayRef> {
    let values = Values::new(call, 1..call.len())?;
    let mut text = String::new();
    let mut write = |row: usize, out: &mut Vec<u8>| {
        text.clear();
        for index in 0..values.values.len() {
            if values.write(index, row, &mut text)? {
                text.push(',');
            }
        }
        put_char(out, '[');
        put(out, text.strip_suffix(',').unwrap_or_default());
        put_char(out, ']');
        Ok(())
    };
    try_texts(call.rows, |row, out| Some(write(row, out)))
}

#[cfg(test)]
mod tests {
    use weir_dataflow::types::LogicalType as T;

    use crate::coerce::types::STRING;
    use crate::testing::*;

    #[test]
    fn values_as_json() {
        check(vec![
            ("JSON_STRING", args!["a\"b"], "\"a\\\"b\""),
            ("JSON_STRING", args![texts(&["a", "NULL"])], "[\"a\",null]"),
            ("JSON_STRING", args![1.5], "1.5"),
            ("JSON_STRING", args![1e10], "1.0E+10"),
            ("JSON_STRING", args![true], "true"),
            ("JSON_STRING", args![null(T::Int)], "NULL"),
            (
                "JSON_STRING",
                args![ts("2020-01-01 10:00:00.120")],
                "\"2020-01-01T10:00:00.12\"",
            ),
            (
                "JSON_STRING",
                args![of("2020-01-01 10:00:00", T::TimestampLtz(3))],
                "\"2020-01-01T10:00:00Z\"",
            ),
            ("JSON_STRING", args![date("2020-01-01")], "ERROR"),
        ]);
    }

    #[test]
    fn objects_and_arrays() {
        check(vec![
            ("JSON_OBJECT", args![lit("NULL ")], "{}"),
            (
                "JSON_OBJECT",
                args![lit("NULL vv"), lit("b"), 1, lit("a"), null(STRING)],
                "{\"a\":null,\"b\":1}",
            ),
            (
                "JSON_OBJECT",
                args![
                    lit("ABSENT vj"),
                    lit("b"),
                    null(T::Int),
                    lit("a"),
                    "{\"x\": 1} "
                ],
                "{\"a\":{\"x\":1}}",
            ),
            ("JSON_OBJECT", args![lit("NULL v"), 1, 1], "ERROR"),
            ("JSON_ARRAY", args![lit("NULL j"), "1 2"], "ERROR"),
            ("JSON_OBJECT", args![lit("NULL j"), lit("a"), "x"], "ERROR"),
            (
                "JSON_ARRAY",
                args![lit("ABSENT vvj"), "a", null(T::Int), "[2]"],
                "[\"a\",[2]]",
            ),
            ("JSON_ARRAY", args![lit("NULL v"), null(T::Int)], "[null]"),
        ]);
    }
}
