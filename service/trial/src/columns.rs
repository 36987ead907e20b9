//! Converts written values to Arrow columns. It accepts what `weir_session::values::json` prints, and unlike CAST it rounds nothing.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BinaryArray, Int64Array, ListArray, MapArray, StringArray, StructArray,
    new_null_array,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::cast;
use arrow::compute::kernels::cast_utils::string_to_datetime;
use arrow::datatypes::{DataType, Decimal128Type, DecimalType, Field, FieldRef, Fields, TimeUnit};
use arrow::error::ArrowError;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use itertools::Itertools;
use weir_common::convert::{self, Misfit, Rounding};
use weir_common::yaml::{Mistake, Node, Value};
use weir_dataflow::types::LogicalType;
use weir_dataflow::{uuids, variant};

use crate::error::check_keys;

/// `None` is NULL.
type Cells<'a> = [Option<&'a Node>];

/// A time without an offset is in UTC.
pub(crate) fn instant(text: &str) -> Option<DateTime<Utc>> {
    string_to_datetime(&Utc, text).ok()
}

/// Fails if a row names a column or a nested field that does not exist. `extra` is another allowed key.
pub(crate) fn check_names(row: &Node, fields: &Fields, extra: Option<&str>) -> Result<(), Mistake> {
    let names = fields.iter().map(|field| field.name().as_str());
    let extra = extra.filter(|key| row.get(key).is_some());
    check_keys(row, "column", &names.chain(extra).collect::<Vec<_>>())?;
    fields.iter().try_for_each(|field| {
        row.get(field.name())
            .map_or(Ok(()), |node| check_nested(node, field))
    })
}

fn check_nested(node: &Node, field: &Field) -> Result<(), Mistake> {
    match field.data_type() {
        data_type if node.present().is_none() || variant::is_variant(data_type) => Ok(()),
        DataType::Struct(fields) => check_names(node, fields, None),
        DataType::List(item) => node
            .items()?
            .iter()
            .try_for_each(|node| check_nested(node, item)),
        DataType::Map(pair, _) => {
            let [_, value] = key_and_value(pair, node.line)?;
            node.entries()?
                .iter()
                .try_for_each(|entry| check_nested(&entry.node, &value))
        }
        _ => Ok(()),
    }
}

fn key_and_value(pair: &Field, line: usize) -> Result<[FieldRef; 2], Mistake> {
    match pair.data_type() {
        DataType::Struct(fields) if fields.len() == 2 => {
            Ok([Arc::clone(&fields[0]), Arc::clone(&fields[1])])
        }
        _ => Err(Mistake::new(line, "the column has an invalid MAP type")),
    }
}

/// One column for each field. Other keys are ignored, because a source reads only the fields that its query needs.
pub(crate) fn columns(rows: &Cells<'_>, fields: &Fields) -> Result<Vec<ArrayRef>, Mistake> {
    let mut columns = Vec::new();
    for field in fields.iter() {
        let name = field.name();
        let mut cells = Vec::new();
        for row in rows {
            let cell = row.and_then(|row| row.get(name)?.present());
            if let (Some(row), None, false) = (row, cell, field.is_nullable()) {
                let message = format!("column '{name}' is NOT NULL and needs a value");
                return Err(Mistake::new(row.line, message));
            }
            cells.push(cell);
        }
        let named = |mistake: Mistake| {
            let message = format!("column '{name}': {}", mistake.message);
            Mistake::new(mistake.line, message)
        };
        columns.push(column(&cells, field).map_err(named)?);
    }
    Ok(columns)
}

fn column(cells: &Cells<'_>, field: &Field) -> Result<ArrayRef, Mistake> {
    let Some(first) = cells.iter().flatten().next() else {
        return Ok(new_null_array(field.data_type(), cells.len()));
    };
    let refused = |error: ArrowError| Mistake::new(first.line, error.to_string());
    let nulls = Some(cells.iter().map(Option::is_some).collect::<NullBuffer>());
    match field.data_type() {
        data_type if variant::is_variant(data_type) => {
            let texts = cells.iter().map(|cell| cell.map(to_json));
            let texts: ArrayRef = Arc::new(texts.collect::<StringArray>());
            variant::from_text(&texts, data_type)
                .map_err(|error| Mistake::new(first.line, error.to_string()))
        }
        DataType::Struct(fields) => {
            let children = columns(cells, fields)?;
            let rows =
                StructArray::try_new_with_length(fields.clone(), children, nulls, cells.len());
            Ok(Arc::new(rows.map_err(refused)?))
        }
        DataType::List(item) => {
            let (offsets, items) = flatten(cells, Node::items)?;
            let items: Vec<_> = items.into_iter().map(Node::present).collect();
            let lists = ListArray::try_new(Arc::clone(item), offsets, column(&items, item)?, nulls);
            Ok(Arc::new(lists.map_err(refused)?))
        }
        DataType::Map(pair, is_sorted) => {
            let [key, value] = key_and_value(pair, first.line)?;
            let (offsets, entries) = flatten(cells, Node::entries)?;
            let keys = Vec::from_iter(
                entries
                    .iter()
                    .map(|entry| Node::scalar(entry.line, Some(entry.key.as_str()))),
            );
            let keys: Vec<_> = keys.iter().map(Some).collect();
            let values: Vec<_> = entries.iter().map(|entry| entry.node.present()).collect();
            let children = vec![column(&keys, &key)?, column(&values, &value)?];
            let pairs =
                StructArray::try_new(vec![key, value].into(), children, None).map_err(refused)?;
            let maps = MapArray::try_new(Arc::clone(pair), offsets, pairs, nulls, *is_sorted);
            Ok(Arc::new(maps.map_err(refused)?))
        }
        data_type => {
            let sql_type = LogicalType::from_field(field).unwrap_or(LogicalType::Null);
            let mut texts = Vec::new();
            for cell in cells {
                texts.push(cell.map(|node| exact_text(node, &sql_type)).transpose()?);
            }
            let texts = texts.iter().map(|text| text.as_deref()).collect();
            let values = scalars(texts, data_type).map_err(refused)?;
            let mut numbered = cells.iter().enumerate();
            match numbered.find_map(|(row, cell)| cell.filter(|_| values.is_null(row))) {
                Some(node) if *data_type == DataType::Binary => Err(node.expected("Base64")),
                Some(node) => Err(node.expected(&sql_type.to_string())),
                None => Ok(values),
            }
        }
    }
}

/// The members of all collections, and where each collection begins.
fn flatten<'a, T>(
    cells: &Cells<'a>,
    members: impl Fn(&'a Node) -> Result<&'a [T], Mistake>,
) -> Result<(OffsetBuffer<i32>, Vec<&'a T>), Mistake> {
    let (mut lengths, mut all) = (Vec::new(), Vec::new());
    for cell in cells {
        let own = cell.map(&members).transpose()?.unwrap_or_default();
        lengths.push(own.len());
        all.extend(own);
    }
    Ok((OffsetBuffer::from_lengths(lengths), all))
}

/// The value as Arrow parses it. Fails if the type would not hold all of it.
fn exact_text<'a>(node: &'a Node, sql_type: &LogicalType) -> Result<Cow<'a, str>, Mistake> {
    let written = node.text()?;
    let too_fine =
        |room| node.expected(&format!("{sql_type} with at most {room} fractional digits"));
    let float = match written.to_ascii_lowercase().as_str() {
        ".nan" => "NaN",
        ".inf" | "+.inf" => "Infinity",
        "-.inf" => "-Infinity",
        _ => written,
    };
    let text = match sql_type {
        LogicalType::Boolean => convert::boolean(written).map(|value| value.to_string()),
        LogicalType::TinyInt | LogicalType::SmallInt | LogicalType::Int | LogicalType::BigInt => {
            convert::integer::<i64>(written, Rounding::Exact).map(|value| value.to_string())
        }
        LogicalType::Float => convert::float::<f32>(float).map(|value| value.to_string()),
        LogicalType::Double => convert::float::<f64>(float).map(|value| value.to_string()),
        LogicalType::Decimal(precision, scale) => {
            match convert::decimal(written, *precision, *scale, Rounding::Exact) {
                Err(Misfit::Inexact) => return Err(too_fine(scale.unsigned_abs())),
                read => read.map(|value| Decimal128Type::format_decimal(value, *precision, *scale)),
            }
        }
        // Arrow would drop the time of day, and take a bare number for milliseconds.
        LogicalType::Date if written.contains(':') => Err(Misfit::Inexact),
        LogicalType::Time(_) if !written.contains(':') => Err(Misfit::Invalid),
        LogicalType::Time(room)
        | LogicalType::Timestamp(room)
        | LogicalType::TimestampLtz(room) => {
            let fraction = written.split_once('.').map_or("", |(_, fraction)| fraction);
            let digits = fraction.bytes().take_while(u8::is_ascii_digit);
            if digits.skip(usize::from(*room)).any(|digit| digit != b'0') {
                return Err(too_fine(*room));
            }
            return Ok(written.into());
        }
        _ => return Ok(written.into()),
    };
    text.map(Cow::Owned)
        .map_err(|_| node.expected(&sql_type.to_string()))
}

/// An invalid text becomes NULL.
fn scalars(texts: Vec<Option<&str>>, data_type: &DataType) -> Result<ArrayRef, ArrowError> {
    match data_type {
        DataType::Binary => {
            let bytes = texts.into_iter().map(|text| STANDARD.decode(text?).ok());
            Ok(Arc::new(bytes.collect::<BinaryArray>()))
        }
        DataType::FixedSizeBinary(_) => {
            let values = texts.into_iter().map(|text| uuids::parse(text?));
            Ok(uuids::column(values))
        }
        DataType::Timestamp(unit, _) => {
            let times = texts.into_iter().map(|text| {
                let time = instant(text?)?;
                match unit {
                    TimeUnit::Second => Some(time.timestamp()),
                    TimeUnit::Millisecond => Some(time.timestamp_millis()),
                    TimeUnit::Microsecond => Some(time.timestamp_micros()),
                    TimeUnit::Nanosecond => time.timestamp_nanos_opt(),
                }
            });
            cast(&times.collect::<Int64Array>(), data_type)
        }
        _ => cast(&StringArray::from(texts), data_type),
    }
}

/// A scalar is a string if it is quoted or is not JSON.
fn to_json(node: &Node) -> String {
    let string = |text: &str| serde_json::Value::from(text).to_string();
    match &node.value {
        Value::Null => "null".to_owned(),
        Value::Text(text)
            if node.is_quoted || serde_json::from_str::<serde_json::Value>(text).is_err() =>
        {
            string(text)
        }
        Value::Text(json) => json.to_string(),
        Value::List(items) => format!("[{}]", items.iter().map(to_json).join(",")),
        Value::Mapping(entries) => {
            let members = entries
                .iter()
                .map(|entry| format!("{}:{}", string(&entry.key), to_json(&entry.node)));
            format!("{{{}}}", members.format(","))
        }
    }
}

#[cfg(test)]
mod tests {
    use LogicalType as T;
    use weir_dataflow::types::LogicalField;

    use super::*;

    fn printed(text: &str, sql_type: &T) -> Result<String, Mistake> {
        let node = weir_common::yaml::parse(text, 0)?;
        let field = LogicalField::nullable(sql_type.clone()).to_field("a");
        check_nested(&node, &field)?;
        let values = column(&[Some(&node), None], &field)?;
        let json = weir_session::values::json(&values, sql_type, weir_expr::Zone::Utc);
        Ok(json.unwrap().remove(0).unwrap())
    }

    fn nested() -> T {
        let boxed = |inner| Box::new(LogicalField::nullable(inner));
        let row = T::Row(vec![("n".to_owned(), LogicalField::nullable(T::Int))]);
        T::Map(boxed(T::Int), boxed(T::Array(boxed(row))))
    }

    #[test]
    fn a_printed_value_reads_back() {
        for (text, sql_type) in [
            ("12345678901234567890123.45", T::Decimal(30, 2)),
            ("true", T::Boolean),
            ("1.0E20", T::Double),
            (r#""-Infinity""#, T::Double),
            (r#""AP8=""#, T::VarBinary(u32::MAX)),
            (r#""2026-02-28""#, T::Date),
            (r#""12:00:01.5""#, T::Time(3)),
            (r#""2026-01-01T12:00:00.123456Z""#, T::TimestampLtz(6)),
            (r#"{"1":[{"n":2},null],"3":[]}"#, nested()),
            (r#"{"a":[1.5,"1",null,true,"x"],"b":{}}"#, T::Variant),
        ] {
            assert_eq!(printed(text, &sql_type).unwrap(), text);
        }
    }

    #[test]
    fn a_value_that_does_not_fit_is_refused() {
        for (text, sql_type) in [
            ("1.5", T::Int),
            ("128", T::TinyInt),
            ("1e39", T::Float),
            ("1e999", T::Double),
            ("tr", T::Boolean),
            ("1.005", T::Decimal(5, 2)),
            ("1e-3", T::Decimal(5, 2)),
            ("1e3", T::Decimal(5, 2)),
            ("2026-02-30", T::Date),
            ("2026-01-01 12:00:00", T::Date),
            ("12", T::Time(3)),
            ("2026-01-01 12:00:00.0001", T::Timestamp(3)),
            ("{1: [{m: 2}]}", nested()),
        ] {
            assert!(printed(text, &sql_type).is_err(), "{text}");
        }
    }

    #[test]
    fn other_notations_give_the_same_number() {
        for (text, plain, sql_type) in [
            ("1.2345e2", "123.45", T::Decimal(5, 2)),
            ("-10E-3", "-0.01", T::Decimal(5, 2)),
            ("1e+2", "100", T::Decimal(3, 0)),
            (".nan", "NaN", T::Float),
            ("19.0", "19", T::Int),
            ("1e3", "1000", T::BigInt),
            ("Y", "true", T::Boolean),
            ("-.inf", "-Infinity", T::Double),
        ] {
            assert_eq!(
                printed(text, &sql_type).unwrap(),
                printed(plain, &sql_type).unwrap()
            );
        }
    }

    #[test]
    fn excess_digits_are_named() {
        let mistake = printed("2026-01-01 12:00:00.0001", &T::Timestamp(3)).unwrap_err();
        assert!(mistake.message.contains("at most 3 fractional digits"));
    }
}
