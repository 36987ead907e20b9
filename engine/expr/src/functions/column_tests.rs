//! Functions over whole columns, with NULLs, slices and non-ASCII text, against row-by-row oracles.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array, StringArray};
use arrow::compute::{cast, nullif};
use arrow::datatypes::DataType;
use datafusion_common::ScalarValue;
use datafusion_expr::ColumnarValue;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::error::ExprError;
use crate::size;
use crate::testing::random_text;
use crate::value::json;

type Texts = Vec<Option<String>>;

/// ASCII and other columns: whole, sliced, with NULLs, and with NULLs that hide bytes.
fn columns() -> Vec<ArrayRef> {
    let mut random = SmallRng::seed_from_u64(1);
    let mut columns: Vec<ArrayRef> = Vec::new();
    let pieces = ["a", "a", "B", "/", " ", "\"", "aBaBaBaBaBa", "é", "😀"];
    for (pieces, most) in [(&pieces[..6], 4), (&pieces[..7], 60), (&pieces[..], 30)] {
        let mut text = |_| random_text(&mut random, pieces, most);
        let whole = StringArray::from_iter_values((0..300).map(&mut text));
        let sparse: StringArray = (0..300)
            .map(|row| (row % 5 > 0).then(|| text(row)))
            .collect();
        let hidden: BooleanArray = (0..300).map(|_| Some(random.random_bool(0.2))).collect();
        columns.push(nullif(&whole, &hidden).unwrap());
        columns.extend(
            [Arc::new(whole.slice(9, 200)), Arc::new(sparse.slice(3, 99))].map(|it| it as ArrayRef),
        );
        columns.extend([Arc::new(whole), Arc::new(sparse)].map(|it| it as ArrayRef));
    }
    columns
}

fn constant(value: impl Into<ScalarValue>) -> ColumnarValue {
    ColumnarValue::Scalar(value.into())
}

fn of(column: &ArrayRef) -> ColumnarValue {
    ColumnarValue::Array(Arc::clone(column))
}

fn try_call(name: &str, arguments: Vec<ColumnarValue>, rows: usize) -> crate::Result<Texts> {
    let result =
        super::find(name)
            .unwrap()
            .invoke(arguments, rows, &DataType::Utf8, Default::default())?;
    let texts = cast(&result.into_array(rows)?, &DataType::Utf8)?;
    Ok(texts
        .as_string::<i32>()
        .iter()
        .map(|it| it.map(str::to_owned))
        .collect())
}

/// Calls the function with each column, followed by the constants.
fn check(name: &str, constants: &[ScalarValue], oracle: impl Fn(&str) -> Option<String>) {
    for column in columns() {
        let mut arguments = vec![of(&column)];
        arguments.extend(constants.iter().cloned().map(constant));
        if name == "LOCATE" {
            arguments.swap(0, 1);
        }
        let expected: Texts = column
            .as_string::<i32>()
            .iter()
            .map(|it| oracle(it?))
            .collect();
        assert_eq!(
            try_call(name, arguments, column.len()).unwrap(),
            expected,
            "{name} {constants:?}"
        );
    }
}

#[test]
fn case_length_and_parts() {
    check("UPPER", &[], |text| Some(text.to_uppercase()));
    check("LOWER", &[], |text| Some(text.to_lowercase()));
    check("CHAR_LENGTH", &[], |text| {
        Some(text.chars().count().to_string())
    });
    check("BTRIM", &[], |text| Some(text.trim_matches(' ').to_owned()));
    check("LTRIM", &["a".into()], |text| {
        Some(text.trim_start_matches('a').to_owned())
    });
    check("RTRIM", &["a".into()], |text| {
        Some(text.trim_end_matches('a').to_owned())
    });
    check("CONCAT", &["é".into()], |text| Some(format!("{text}é")));
    check("SUBSTRING", &[3i64.into(), 9i64.into()], |text| {
        Some(text.chars().skip(2).take(9).collect())
    });
}

#[test]
fn searches() {
    for part in ["a", "/", "aa", "aBa", "é"] {
        for new in ["", "xyz"] {
            check("REPLACE", &[part.into(), new.into()], |text| {
                Some(text.replace(part, new))
            });
        }
        check("LOCATE", &[part.into()], |text| {
            let found = text.find(part).map(|at| text[..at].chars().count() + 1);
            Some(found.unwrap_or(0).to_string())
        });
        for index in [0, 1, 3, 8, 30] {
            check(
                "SPLIT_INDEX",
                &[part.into(), ScalarValue::Int32(Some(index))],
                |text| {
                    let found = text.split(part).nth(index as usize);
                    found.filter(|_| !text.is_empty()).map(str::to_owned)
                },
            );
        }
    }
}

#[test]
fn patterns() {
    for pattern in ["a%a", "%a%B%", "a%%/%é%", "%aBa%aBa", "%%"] {
        let regex = regex::Regex::new(&format!("^{}$", pattern.replace('%', ".*"))).unwrap();
        check("__like", &[pattern.into()], |text| {
            Some(regex.is_match(text).to_string())
        });
    }
    for pattern in ["(/|^)a([^/]*)", "([aB]+) (.*?)/"] {
        let regex = regex::Regex::new(pattern).unwrap();
        check("REGEXP_EXTRACT", &[pattern.into(), 2.into()], |text| {
            Some(regex.captures(text)?[2].to_owned())
        });
        check("REGEXP_REPLACE", &[pattern.into(), "#".into()], |text| {
            Some(regex.replace_all(text, "#").into_owned())
        });
    }
}

#[test]
fn replacing_in_a_column_respects_the_allowance() {
    let column: ArrayRef = Arc::new(StringArray::from(vec!["aaaa"; 10]));
    let replace = |allowance| {
        let arguments = vec![of(&column), constant("a"), constant("0123456789")];
        size::with_allowance(allowance, || try_call("REPLACE", arguments, 10))
    };
    assert!(replace(440).is_ok());
    for allowance in [439, 399, 15] {
        assert!(matches!(replace(allowance), Err(ExprError::TooLarge(_))));
    }
}

#[test]
fn json_objects_are_sorted_and_keep_the_last_of_equal_keys() {
    for column in columns() {
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..column.len() as i64));
        let keys = (0..column.len()).map(|row| ["a", "k", "z\""][row % 3]);
        let keys: ArrayRef = Arc::new(StringArray::from_iter_values(keys));
        let arguments = vec![
            constant("ABSENT vv"),
            constant("k"),
            of(&numbers),
            of(&keys),
            of(&column),
        ];
        let rows = keys
            .as_string::<i32>()
            .iter()
            .zip(column.as_string::<i32>())
            .enumerate();
        let expected = rows.map(|(row, (key, text))| {
            let member =
                text.map(|text| format!(",{}:{}", json::quote(key.unwrap()), json::quote(text)));
            Some(json::canonical(&format!(
                "{{\"k\":{row}{}}}",
                member.unwrap_or_default()
            )))
        });
        let found = try_call("JSON_OBJECT", arguments, column.len()).unwrap();
        assert_eq!(found, expected.collect::<Texts>());
    }
}

#[test]
fn json_calls_share_an_index_only_for_the_same_column() {
    // The last column has more values than are kept.
    for (first, filler) in [(0, 1), (1000, 2), (2000, 5000)] {
        let filler = vec!["0"; filler].join(",");
        let document = |id: usize| match id % 10 {
            0 => None,
            1 => Some(format!(r#"{{"id":{id},"name":"n{id}""#)),
            _ => Some(format!(
                r#"{{"filler":[{filler}],"id":{id},"name":"n{id}"}}"#
            )),
        };
        let whole: ArrayRef = Arc::new((first..first + 120).map(document).collect::<StringArray>());
        for (column, first) in [(&whole, first), (&whole.slice(5, 20), first + 5)] {
            for (path, prefix) in [("$.id", ""), ("$.name", "n")] {
                let found = try_call("JSON_VALUE", vec![of(column), constant(path)], column.len());
                let ids = first..first + column.len();
                let expected = ids.map(|id| (id % 10 > 1).then(|| format!("{prefix}{id}")));
                assert_eq!(found.unwrap(), expected.collect::<Texts>());
            }
        }
    }
}
