//! Keeps the meaning of two forms that libyaml reads differently, because existing files rely on it.

use std::ops::Range;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

/// The same lines, with these forms spelled out:
/// - A block scalar that ends the file without a line break has none in its value.
/// - A plain scalar such as `12e45678`, which overflows as a number, is text.
pub(super) fn adapted(text: &str) -> String {
    let mut edits: Vec<(Range<usize>, String)> = Vec::new();
    let mut previous_end = 0;
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        let (Event::Scalar(value, style, ..), Some(range)) = (event, span.byte_range()) else {
            continue;
        };
        match style {
            ScalarStyle::Plain if overflows(&value) => {
                edits.push((range.clone(), format!("'{value}'")))
            }
            ScalarStyle::Literal | ScalarStyle::Folded
                if range.end >= text.len() && ends_inside(text, &value) =>
            {
                edits.extend(stripping_header(text, previous_end));
            }
            _ => {}
        }
        previous_end = range.end;
    }
    let mut adapted = text.to_owned();
    for (range, replacement) in edits.into_iter().rev() {
        if adapted.get(range.clone()).is_some() {
            adapted.replace_range(range, &replacement);
        }
    }
    adapted
}

fn overflows(value: &str) -> bool {
    value.ends_with(|last: char| last.is_ascii_digit()) && value.parse().is_ok_and(f64::is_infinite)
}

/// Whether the last line of `text` has no line break, and belongs to the block scalar `value`.
fn ends_inside(text: &str, value: &str) -> bool {
    let last_line = text.rsplit(['\n', '\r']).next().unwrap_or_default().trim();
    !last_line.is_empty() && value.trim_end().ends_with(last_line)
}

/// The edit that gives the first block scalar after `from` the chomping indicator `-`.
fn stripping_header(text: &str, from: usize) -> Option<(Range<usize>, String)> {
    let mut offset = from;
    for line in text.get(from..)?.split_inclusive('\n') {
        let before_comment = line.split('#').next()?;
        if let Some(style) = before_comment.find(['|', '>']) {
            let indicators = before_comment.get(style + 1..)?.trim_end();
            let start = offset + style + 1;
            let stripping = indicators.replace(['+', '-'], "") + "-";
            return Some((start..start + indicators.len(), stripping));
        }
        offset += line.len();
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::yaml::from_str;

    #[test]
    fn values_are_those_of_libyaml() {
        for (text, expected) in [
            ("a: |\n  x", json!("x")),
            ("a: |\n  x\n", json!("x\n")),
            ("a: |\n  x\n# x", json!("x\n")),
            ("a: |+ # b | c\n  x: |\n  y ", json!("x: |\ny ")),
            ("b: 'é|'\r\na: >2\r\n  x\r\n  y", json!("x y")),
            ("a: # |\n  - |\n    x\n  - |-\n    y", json!(["x\n", "y"])),
            (
                "a: [12e45678, 1e3, 'é', 3e999]",
                json!(["12e45678", 1000.0, "é", "3e999"]),
            ),
        ] {
            assert_eq!(from_str::<Value>(text).unwrap()["a"], expected, "{text:?}");
        }
    }
}
