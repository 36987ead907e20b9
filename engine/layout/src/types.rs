//! Which changes of a column's type keep its stored values.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Field, TimeUnit};
use weir_dataflow::types::LogicalType;

pub fn sql_type(field: &Field) -> String {
    let logical = LogicalType::from_field(field);
    logical.map_or_else(
        || field.data_type().to_string(),
        |logical| logical.to_string(),
    )
}

/// The same record gives the same value under both types.
pub fn widens(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Decimal128(p, s), DataType::Decimal128(q, t)) => q >= p && s == t,
        _ => {
            from.is_signed_integer()
                && to.is_signed_integer()
                && from.primitive_width() <= to.primitive_width()
        }
    }
}

/// The bytes of an accumulator mean the same under both types.
pub(crate) fn shares_bytes(from: &DataType, to: &DataType) -> bool {
    from == to || widens(from, to) || matches!((from, to), (DataType::Float32, DataType::Float64))
}

/// Every value of the one type is one of the other.
pub fn casts(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Decimal128(p, s), DataType::Decimal128(q, t)) => {
            t >= s && i16::from(*q) - i16::from(*t) >= i16::from(*p) - i16::from(*s)
        }
        // Nanoseconds do not reach as far.
        (DataType::Timestamp(from, a), DataType::Timestamp(to, b)) => {
            a == b && from < to && *to != TimeUnit::Nanosecond
        }
        _ => shares_bytes(from, to),
    }
}

/// Whether a record can give another value after its column's SQL type has changed like this, as 0.7 does as FLOAT and DOUBLE.
pub fn changes_values(from: &str, to: &str) -> bool {
    if !from.contains("ROW<") {
        return value_class(from) != value_class(to);
    }
    // A source reads only the fields of a ROW that the query uses.
    let (from, to) = (leaves(from), leaves(to));
    from.iter().any(|(path, was)| {
        to.get(path)
            .is_some_and(|is| value_class(was) != value_class(is))
    })
}

/// The same for SQL types in which a record has the same value.
pub fn value_class(name: &str) -> &str {
    match name.split_once('(').map_or(name, |(base, _)| base) {
        "TINYINT" | "SMALLINT" | "INT" | "BIGINT" => "INTEGER",
        "CHAR" | "VARCHAR" => "STRING",
        "BINARY" | "VARBINARY" => "BYTES",
        // Only the scale.
        "DECIMAL" => name.rsplit(',').next().unwrap_or(name),
        _ => name,
    }
}

/// The innermost types of a nested type's text, by the names of the fields that lead to them.
fn leaves(text: &str) -> BTreeMap<Vec<&str>, &str> {
    let (mut found, mut path, mut start, mut in_parentheses) =
        (BTreeMap::new(), Vec::new(), 0, false);
    for (at, letter) in text.char_indices() {
        in_parentheses = letter == '(' || (in_parentheses && letter != ')');
        if in_parentheses || !matches!(letter, '<' | '>' | ',') {
            continue;
        }
        let part = text[start..at]
            .trim()
            .trim_end_matches("NOT NULL")
            .trim_end();
        let (name, kind) = part
            .strip_prefix('`')
            .and_then(|rest| rest.split_once("` "))
            .unwrap_or(("", part));
        start = at + 1;
        if letter == '<' {
            path.push(name);
        } else if !kind.is_empty() {
            found.insert([&path[..], &[name]].concat(), kind);
        }
        if letter == '>' {
            path.pop();
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_precision_or_kind_changes_values() {
        for (from, to) in [
            ("INT", "BIGINT"),
            ("DECIMAL(5, 2)", "DECIMAL(9, 2)"),
            ("VARCHAR(3)", "STRING"),
            (
                "ROW<`a` INT, `b` ROW<`a` FLOAT>>",
                "ROW<`a` BIGINT, `c` DOUBLE>",
            ),
        ] {
            assert!(!changes_values(from, to), "{from} to {to}");
        }
        for (from, to) in [
            ("FLOAT", "DOUBLE"),
            ("DECIMAL(5, 2)", "DECIMAL(9, 3)"),
            ("TIMESTAMP(3)", "TIMESTAMP(6)"),
            ("INT", "STRING"),
            (
                "ROW<`a` DECIMAL(5, 2), `b` ARRAY<FLOAT>>",
                "ROW<`b` ARRAY<DOUBLE>>",
            ),
        ] {
            assert!(changes_values(from, to), "{from} to {to}");
        }
    }
}
