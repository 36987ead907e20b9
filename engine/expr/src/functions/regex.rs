//! The REGEXP functions. As in Flink, an invalid pattern is treated like NULL.

use std::rc::Rc;
use std::sync::Arc;

use arrow::array::{ArrayRef, ListBuilder, StringBuilder};
use arrow::datatypes::{DataType, Int32Type};
use datafusion_common::{Result, internal_err};
use weir_dataflow::types::{LogicalField, LogicalType};

use super::call::{Call, Numbers, Text, built_bytes, put, try_booleans, try_numbers, try_texts};
use super::function::Function;
use super::params::{Argument, Param, Returns};
use crate::coerce::types::STRING;
use crate::size;
use crate::value::chars::length;
use crate::value::regex::{Regex, check_supported};

use LogicalType as T;

const TWO: &[Param] = &[Param::Text, Param::Text];
const THREE: &[Param] = &[Param::Text, Param::Text, Param::Text];
const EXTRACT: &[Param] = &[Param::Text, Param::Text, Param::Int];

pub(super) fn functions() -> Vec<Function> {
    let text = || Returns::Rule(|arguments| checked(arguments, STRING));
    let number = || Returns::Rule(|arguments| checked(arguments, T::Int));
    let boolean = Returns::Rule(|arguments| checked(arguments, T::Boolean));
    let list = Returns::Rule(|arguments| {
        let element = LogicalField::nullable(STRING);
        checked(arguments, T::Array(Box::new(element)))
    });
    vec![
        Function::new("REGEXP", TWO, boolean, regexp),
        Function::new("REGEXP_EXTRACT", EXTRACT, text(), extract).optional(1),
        Function::new("REGEXP_EXTRACT_ALL", EXTRACT, list, extract_all).optional(1),
        Function::new("REGEXP_REPLACE", THREE, text(), replace),
        Function::new("REGEXP_COUNT", TWO, number(), count),
        Function::new("REGEXP_INSTR", TWO, number(), instr),
        Function::new("REGEXP_SUBSTR", TWO, text(), extract),
    ]
}

/// The result type, unless the pattern is a literal that is not supported.
fn checked(arguments: &[Argument], result: LogicalType) -> Result<LogicalType> {
    if let Some(pattern) = arguments.get(1).and_then(Argument::text) {
        check_supported(pattern)?;
    }
    Ok(result)
}

/// The text and the pattern of each row.
struct Inputs<'a> {
    texts: Text<'a>,
    patterns: Text<'a>,
    /// The compiled pattern, if it is constant and valid.
    constant: Option<Rc<Regex>>,
}

impl<'a> Inputs<'a> {
    fn new(call: &'a Call) -> Result<Self> {
        let (texts, patterns) = (call.text(0)?, call.text(1)?);
        let constant = patterns.literal();
        Ok(Self {
            texts,
            patterns,
            constant: constant.map(Regex::cached).transpose()?.flatten(),
        })
    }

    /// `None` if an input is NULL, the pattern is invalid or `search` finds nothing.
    fn search<R>(
        &self,
        row: usize,
        search: impl FnOnce(&Regex, &'a str) -> Result<Option<R>>,
    ) -> Option<Result<R>> {
        let text = self.texts.get(row)?;
        if self.patterns.constant {
            return search(self.constant.as_ref()?, text).transpose();
        }
        let regex = Regex::cached(self.patterns.get(row)?).transpose()?;
        regex.and_then(|regex| search(&regex, text)).transpose()
    }
}

/// `None` for NULL and for a negative number.
fn group_at(groups: &Option<Numbers<'_, Int32Type>>, row: usize, default: usize) -> Option<usize> {
    match groups {
        Some(groups) => usize::try_from(groups.get(row)?).ok(),
        None => Some(default),
    }
}

/// FALSE for an empty or invalid pattern.
fn regexp(call: &Call) -> Result<ArrayRef> {
    let inputs = Inputs::new(call)?;
    try_booleans(call.rows, |row| {
        if inputs
            .texts
            .get(row)
            .and(inputs.patterns.get(row))?
            .is_empty()
        {
            return Some(Ok(false));
        }
        let found = inputs.search(row, |regex, text| regex.is_match(text).map(Some));
        found.or(Some(Ok(false)))
    })
}

/// The first match, or a group of it; NULL if there is none.
fn extract(call: &Call) -> Result<ArrayRef> {
    let (inputs, groups) = (Inputs::new(call)?, call.optional::<Int32Type>(2)?);
    try_texts(call.rows, |row, out| {
        let group = group_at(&groups, row, 0)?;
        inputs.search(row, |regex, text| {
            let part = regex.find(text, 0, group)?.and_then(|(_, part)| part);
            Ok(part.map(|part| put(out, &text[part])))
        })
    })
}

/// That group (the first, if none is named) of all matches.
fn extract_all(call: &Call) -> Result<ArrayRef> {
    let (inputs, groups) = (Inputs::new(call)?, call.optional::<Int32Type>(2)?);
    let DataType::List(item) = &call.returns else {
        return internal_err!("the result type of REGEXP_EXTRACT_ALL must be an ARRAY");
    };
    let mut builder = ListBuilder::new(StringBuilder::new()).with_field(Arc::clone(item));
    for row in 0..call.rows {
        let found = group_at(&groups, row, 1).and_then(|group| {
            inputs.search(row, |regex, text| {
                if group > regex.groups() {
                    return Ok(None);
                }
                for found in regex.find_all(text, group) {
                    let part = found?.1.map(|part| &text[part]);
                    builder.values().append_option(part);
                    size::check(built_bytes(builder.values()))?;
                }
                Ok(Some(()))
            })
        });
        builder.append(found.transpose()?.is_some());
    }
    Ok(Arc::new(builder.finish()))
}

/// The replacement is taken as it is.
fn replace(call: &Call) -> Result<ArrayRef> {
    let (inputs, new) = (Inputs::new(call)?, call.text(2)?);
    try_texts(call.rows, |row, out| {
        let new = new.get(row)?;
        inputs.search(row, |regex, text| {
            let mut rest = 0;
            for found in regex.find_all(text, 0) {
                let (found, _) = found?;
                put(out, &text[rest..found.start]);
                put(out, new);
                size::check(out.values_slice().len())?;
                rest = found.end;
            }
            put(out, &text[rest..]);
            Ok(Some(()))
        })
    })
}

fn count(call: &Call) -> Result<ArrayRef> {
    let inputs = Inputs::new(call)?;
    try_numbers::<Int32Type>(call.rows, |row| {
        inputs.search(row, |regex, text| {
            let mut matches = regex.find_all(text, 0);
            let count = matches.try_fold(0, |count, found| found.map(|_| count + 1));
            count.map(Some)
        })
    })
}

fn instr(call: &Call) -> Result<ArrayRef> {
    let inputs = Inputs::new(call)?;
    try_numbers::<Int32Type>(call.rows, |row| {
        inputs.search(row, |regex, text| {
            let found = regex.find(text, 0, 0)?;
            let position = found.map_or(0, |(found, _)| length(&text[..found.start]) + 1);
            Ok(Some(position as i32))
        })
    })
}

#[cfg(test)]
mod tests {
    use crate::coerce::types::STRING;
    use crate::testing::*;

    #[test]
    fn expressions_as_in_java() {
        check(vec![
            (
                "REGEXP_REPLACE",
                args!["foobar", "oo|ar", "abc"],
                "fabcbabc",
            ),
            ("REGEXP_REPLACE", args!["foofar", "^f", ""], "oofar"),
            ("REGEXP_REPLACE", args!["foobar", "^f*.*r$", ""], ""),
            ("REGEXP_REPLACE", args!["foobar", "\\d", ""], "foobar"),
            ("REGEXP_REPLACE", args!["foobar", "\\w", ""], ""),
            ("REGEXP_REPLACE", args!["fooobar", "oo", "$"], "f$obar"),
            ("REGEXP_REPLACE", args!["äaac", "a*", "-"], "-ä--c-"),
            ("REGEXP_REPLACE", args!["abc", ".*", "x"], "xx"),
            ("REGEXP_REPLACE", args![null(STRING), "oo", ""], "NULL"),
            (
                "REGEXP_REPLACE",
                args!["foobar", "oo|ar", null(STRING)],
                "NULL",
            ),
            (
                "REGEXP_EXTRACT",
                args!["foothebar", "foo(.*?)(bar)", 2],
                "bar",
            ),
            (
                "REGEXP_EXTRACT",
                args!["foothebar", "foo(.*?)(bar)", 0],
                "foothebar",
            ),
            (
                "REGEXP_EXTRACT",
                args!["foothebar", "foo(.*?)(bar)"],
                "foothebar",
            ),
            (
                "REGEXP_EXTRACT",
                args!["foothebar", "foo(.*?)(bar)", 1],
                "the",
            ),
            (
                "REGEXP_EXTRACT",
                args!["foothebar", "foo([\\w]+)", 1],
                "thebar",
            ),
            (
                "REGEXP_EXTRACT",
                args!["foothebar", "foo([\\d]+)", 1],
                "NULL",
            ),
            ("REGEXP_EXTRACT", args![null(STRING), "foo", 2], "NULL"),
            (
                "REGEXP_EXTRACT",
                args!["foothebar", null(STRING), 2],
                "NULL",
            ),
            ("REGEXP_EXTRACT", args!["foothebar", "foo", 3], "NULL"),
            (
                "REGEXP_EXTRACT",
                args!["https://x.y/z&channel_id=42", "(&|^)channel_id=([^&]*)", 2],
                "42",
            ),
            ("REGEXP_EXTRACT", args!["x", lit("(?=x)")], ""),
            ("REGEXP_EXTRACT", args!["x", lit("\\Gx")], "ERROR"),
            ("REGEXP_EXTRACT", args!["x", lit("(")], "NULL"),
            ("REGEXP", args!["x", lit("(")], "FALSE"),
            (
                "REGEXP_EXTRACT_ALL",
                args!["100-200, 300-400", "(\\d+)-(\\d+)", 1],
                "[100, 300]",
            ),
            (
                "REGEXP_EXTRACT_ALL",
                args!["100-200", "(\\d+)-(\\d+)"],
                "[100]",
            ),
            ("REGEXP_EXTRACT_ALL", args!["100-200", "(\\d+)", 5], "NULL"),
            ("REGEXP", args!["100-200", "(\\d+)"], "TRUE"),
            ("REGEXP", args!["abc-def", "(\\d+)"], "FALSE"),
            ("REGEXP", args!["abc", ""], "FALSE"),
            ("REGEXP", args![null(STRING), "x"], "NULL"),
            ("REGEXP", args!["٣", "\\d"], "FALSE"),
            ("REGEXP", args!["a.b", "\\Qa.b\\E"], "TRUE"),
            ("REGEXP_COUNT", args!["Hello abc", "[a-z]+"], "2"),
            ("REGEXP_COUNT", args!["abc", "z"], "0"),
            ("REGEXP_COUNT", args!["abc", ".*"], "2"),
            ("REGEXP_EXTRACT_ALL", args!["ab", "(b*)"], "[, b, ]"),
            ("REGEXP_INSTR", args!["abcab", "c"], "3"),
            ("REGEXP_INSTR", args!["abc", "z"], "0"),
            ("REGEXP_SUBSTR", args!["a1b22", "[0-9]+"], "1"),
            ("REGEXP_SUBSTR", args!["abc", "[0-9]+"], "NULL"),
        ]);
    }
}
