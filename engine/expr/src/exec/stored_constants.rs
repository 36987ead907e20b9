//! Migrates constants that the planner refuses, but that plans up to release 0.3 can have, so that
//! those jobs keep running. A call with any other invalid constant fails its rows.

use datafusion_common::ScalarValue;
use datafusion_physical_expr::expressions::lit;

use super::Expr;
use super::build::literal_text;
use crate::value::json_path::{Path, is_lax};
use crate::value::pattern::{Dialect, Pattern};
use crate::value::pattern_mistakes::Usage;
use crate::value::regex::is_invalid;

pub(super) fn migrate(function: &str, arguments: &mut [Expr]) {
    if let Some(argument) = arguments.get_mut(1)
        && let Some(text) = literal_text(argument)
        && let Some(replacement) = replacement(function, text)
    {
        *argument = lit(replacement);
    }
}

/// A regular expression or a path still finds nothing. A date pattern is corrected.
fn replacement(function: &str, text: &str) -> Option<ScalarValue> {
    match function {
        "REGEXP" => is_invalid(text).then(|| r"[^\s\S]".into()),
        _ if function.starts_with("REGEXP_") => is_invalid(text).then_some(ScalarValue::Utf8(None)),
        "JSON_VALUE" | "JSON_QUERY" | "JSON_EXISTS" => {
            let mode = if is_lax(text) { "lax" } else { "strict" };
            Path::parse(text)
                .is_err()
                .then(|| format!("{mode} $[{}]", i32::MAX).into())
        }
        "DATE_FORMAT" => corrected(text, Usage::Write(Dialect::Formatter)),
        "FROM_UNIXTIME" => corrected(text, Usage::Write(Dialect::Simple)),
        "TO_DATE" | "TO_TIMESTAMP" | "TO_TIMESTAMP_LTZ" | "UNIX_TIMESTAMP" => {
            corrected(text, Usage::Read)
        }
        _ => None,
    }
}

/// `None` if no letter has an obvious correction.
fn corrected(pattern: &str, usage: Usage) -> Option<ScalarValue> {
    let (wrong, meant) = Pattern::compile(pattern, usage).err()?.correction()?;
    let mut is_quoted = false;
    let letters = pattern.chars().map(|letter| {
        is_quoted ^= letter == '\'';
        if letter == wrong && !is_quoted {
            meant
        } else {
            letter
        }
    });
    let changed: String = letters.collect();
    (changed != pattern).then(|| corrected(&changed, usage).unwrap_or(changed.into()))
}

#[cfg(test)]
mod tests {
    use crate::functions::lookup;
    use crate::testing::*;

    #[test]
    fn a_stored_call_keeps_running() {
        for (name, arguments, expected) in [
            ("REGEXP", args!["a(", lit("a(")], "FALSE"),
            ("REGEXP_EXTRACT", args!["a(", lit("a(")], "NULL"),
            ("JSON_EXISTS", args!["[1]", lit("$["), lit("TRUE")], "TRUE"),
            (
                "JSON_EXISTS",
                args!["[1]", lit("lax $["), lit("TRUE")],
                "FALSE",
            ),
            (
                "DATE_FORMAT",
                args![ts("2025-12-30 00:00:00"), lit("'Y'YYYY-MM-DD")],
                "Y2025-12-30",
            ),
            (
                "TO_TIMESTAMP",
                args!["2026 03:15", lit("YYYY hh:mm")],
                "2026-01-01 03:15:00.000",
            ),
        ] {
            let operands = (0..arguments.len()).map(|index| operand(&arguments, index, true));
            let expr = lookup(name).unwrap().call(operands.collect());
            assert!(run(expr.clone(), &arguments).is_err(), "{expr}");
            assert_eq!(run_unchecked(expr, &arguments).unwrap().0, expected);
        }
    }
}
