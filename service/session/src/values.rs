//! The values of a column as text or as JSON. `None` is NULL.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DurationMillisecondType, Field, IntervalYearMonthType};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::Zone;
use weir_expr::cast::texts_in_zone;

/// Why a column cannot be shown.
#[derive(Debug, thiserror::Error)]
pub enum ValueError {
    #[error("column '{0}' does not have a SQL type")]
    Untyped(String),
    #[error("a column does not have its declared type {0}")]
    Mismatch(LogicalType),
    #[error("{0}")]
    Cast(String),
}

type Values = Result<Vec<Option<String>>, ValueError>;

pub fn type_of(field: &Field) -> Result<LogicalType, ValueError> {
    LogicalType::from_field(field).ok_or_else(|| ValueError::Untyped(field.name().clone()))
}

/// As Flink's client shows them: each value cast to STRING in the time zone, bytes in hexadecimal.
pub fn texts(column: &ArrayRef, of: &LogicalType, zone: Zone) -> Values {
    if let Some(values) = column.as_binary_opt::<i32>() {
        let literal = |bytes: &[u8]| format!("x'{}'", hex::encode(bytes));
        return Ok(values.iter().map(|bytes| bytes.map(literal)).collect());
    }
    let texts =
        texts_in_zone(column, of, zone).map_err(|error| ValueError::Cast(error.to_string()))?;
    let texts = texts.as_string_opt::<i32>();
    let texts = texts.ok_or_else(|| ValueError::Mismatch(of.clone()))?;
    Ok(texts.iter().map(|text| text.map(str::to_owned)).collect())
}

/// See `SqlValueFormat`. `zone` applies to TIMESTAMP_LTZ outside of a ROW or MULTISET.
pub fn json(column: &ArrayRef, of: &LogicalType, zone: Zone) -> Values {
    use LogicalType as T;
    let mismatch = || ValueError::Mismatch(of.clone());
    let cast = |to_json: fn(String) -> String| -> Values {
        let texts = texts(column, of, zone)?.into_iter();
        Ok(texts.map(|text| text.map(to_json)).collect())
    };
    match of {
        T::Null => Ok(vec![None; column.len()]),
        T::Boolean => cast(|text| text.to_lowercase()),
        T::TinyInt | T::SmallInt | T::Int | T::BigInt | T::Decimal(..) => cast(|text| text),
        T::Float | T::Double => cast(
            |text| match text.ends_with(|it: char| it.is_ascii_digit()) {
                true => text,
                false => string(&text),
            },
        ),
        T::Variant => texts(column, of, zone),
        T::Char(_) | T::VarChar(_) | T::Date | T::Uuid => cast(|text| string(&text)),
        T::Time(_) | T::Timestamp(_) => cast(|text| string(&iso_time(&text))),
        T::TimestampLtz(_) => cast(|text| string(&(iso_time(&text) + "Z"))),
        T::Binary(_) | T::VarBinary(_) => {
            let values = column.as_binary_opt::<i32>().ok_or_else(mismatch)?.iter();
            Ok(values
                .map(|it| it.map(|bytes| string(&STANDARD.encode(bytes))))
                .collect())
        }
        T::IntervalYearMonth => {
            let values = column.as_primitive_opt::<IntervalYearMonthType>();
            let values = values.ok_or_else(mismatch)?.iter();
            Ok(values.map(|months| Some(months?.to_string())).collect())
        }
        T::IntervalDayTime => {
            let values = column.as_primitive_opt::<DurationMillisecondType>();
            let values = values.ok_or_else(mismatch)?.iter();
            Ok(values.map(|it| it.map(|ms| ms.to_string())).collect())
        }
        T::Array(element) => {
            let list = column.as_list_opt::<i32>().ok_or_else(mismatch)?;
            let offsets = list.value_offsets();
            let elements = members(list.values(), offsets, &element.logical_type, zone)?;
            Ok(collections(column, offsets, &elements, ['[', ']']))
        }
        T::Map(key, value) => maps(column, of, [&key.logical_type, &value.logical_type], zone),
        T::Multiset(element) => maps(column, of, [&element.logical_type, &T::Int], Zone::Utc),
        T::Row(fields) => rows(column, of, fields),
    }
}

fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// "2024-01-01T10:00:00.12" from "2024-01-01 10:00:00.120".
fn iso_time(text: &str) -> String {
    let trimmed = match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.'),
        false => text,
    };
    trimmed.replace(' ', "T")
}

fn or_null(values: Vec<Option<String>>) -> Vec<String> {
    let values = values.into_iter();
    values
        .map(|it| it.unwrap_or_else(|| "null".to_owned()))
        .collect()
}

/// The part of the child array that a possibly sliced list or map refers to.
fn span(offsets: &[i32]) -> Range<usize> {
    let index = |offset: Option<&i32>| offset.map_or(0, |it| it.unsigned_abs() as usize);
    index(offsets.first())..index(offsets.last())
}

fn members(
    child: &ArrayRef,
    offsets: &[i32],
    of: &LogicalType,
    zone: Zone,
) -> Result<Vec<String>, ValueError> {
    let used = span(offsets);
    json(&child.slice(used.start, used.len()), of, zone).map(or_null)
}

fn collections(
    column: &ArrayRef,
    offsets: &[i32],
    members: &[String],
    [open, close]: [char; 2],
) -> Vec<Option<String>> {
    let first = span(offsets).start;
    let collection = |(row, ends): (usize, &[i32])| {
        let Range { start, end } = span(ends);
        let members = &members[start - first..end - first];
        column
            .is_valid(row)
            .then(|| format!("{open}{}{close}", members.join(",")))
    };
    offsets.windows(2).enumerate().map(collection).collect()
}

fn maps(
    column: &ArrayRef,
    of: &LogicalType,
    [key, value]: [&LogicalType; 2],
    zone: Zone,
) -> Values {
    let map = column.as_map_opt();
    let map = map.ok_or_else(|| ValueError::Mismatch(of.clone()))?;
    let offsets = map.value_offsets();
    let keys = members(map.keys(), offsets, key, zone)?;
    let values = members(map.values(), offsets, value, zone)?;
    let entry = |(key, value): (&String, &String)| match key.starts_with('"') {
        true => format!("{key}:{value}"),
        false => format!("{}:{value}", string(key)),
    };
    let entries: Vec<_> = keys.iter().zip(&values).map(entry).collect();
    Ok(collections(column, offsets, &entries, ['{', '}']))
}

fn rows(column: &ArrayRef, of: &LogicalType, fields: &[(String, LogicalField)]) -> Values {
    let children = column.as_struct_opt();
    let children = children.ok_or_else(|| ValueError::Mismatch(of.clone()))?;
    let mut rows = vec![Vec::new(); column.len()];
    for ((name, field), child) in fields.iter().zip(children.columns()) {
        let name = string(name);
        let values = or_null(json(child, &field.logical_type, Zone::Utc)?);
        for (row, value) in rows.iter_mut().zip(values) {
            row.push(format!("{name}:{value}"));
        }
    }
    let object = |(row, members): (usize, &Vec<String>)| {
        column
            .is_valid(row)
            .then(|| format!("{{{}}}", members.join(",")))
    };
    Ok(rows.iter().enumerate().map(object).collect())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::ListArray;
    use arrow::datatypes::Int32Type;

    use super::*;

    #[test]
    fn a_slice_of_a_list_column_keeps_its_own_elements() {
        let lists = ListArray::from_iter_primitive::<Int32Type, _, _>([
            Some(vec![Some(1), Some(2)]),
            Some(vec![Some(3), None]),
            None,
            Some(vec![]),
            Some(vec![Some(4)]),
        ]);
        let column: ArrayRef = Arc::new(lists.slice(1, 3));
        let of = LogicalType::Array(Box::new(LogicalField::nullable(LogicalType::Int)));
        let values = json(&column, &of, Zone::Utc).unwrap();
        assert_eq!(
            values,
            [Some("[3,null]".to_owned()), None, Some("[]".to_owned())]
        );
    }
}
