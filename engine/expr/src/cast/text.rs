//! Everything to strings.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringBuilder};
use arrow::datatypes::{
    DataType, Decimal128Type, DurationMillisecondType, Float32Type, Float64Type, Int8Type,
    Int16Type, Int32Type, Int64Type, IntervalYearMonthType,
};
use datafusion_common::{Result, exec_datafusion_err, exec_err};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{uuids, variant};

use super::temporal::points;
use super::{Casting, Excess, decoded, is_bytes};
use crate::column::element_range;
use crate::size;
use crate::value::calendar::{self, MILLIS_PER_DAY};
use crate::value::{chars, decimal, floating};

use LogicalType as T;

/// Writes the text of a row that is not NULL.
type Writer<'a> = Box<dyn Fn(usize, &mut StringBuilder) + 'a>;

pub(super) fn cast(
    array: &ArrayRef,
    from: &LogicalType,
    to: &LogicalType,
    casting: Casting,
) -> Result<ArrayRef> {
    let texts = match (from, to) {
        (T::Char(a) | T::VarChar(a), T::VarChar(b)) if a <= b && !casting.measures => {
            return Ok(Arc::clone(array));
        }
        (T::Char(_) | T::VarChar(_), _) => Arc::clone(array),
        // Invalid UTF-8 becomes NULL, which the caller notices.
        _ if is_bytes(from) => arrow::compute::cast(array, &DataType::Utf8)?,
        _ => {
            let readable = decoded(from);
            written(&casting.cast(array, from, &readable)?, &readable, casting)?
        }
    };
    let cuts = casting.excess == Excess::Cut;
    Ok(match to {
        T::VarChar(length) if cuts && *length != u32::MAX => sized(&texts, 0, *length as usize),
        T::VarChar(_) => texts,
        T::Char(length) => {
            let (length, values) = (*length as usize, texts.len() - texts.null_count());
            size::check(values.saturating_mul(length))?;
            sized(&texts, length, if cuts { length } else { usize::MAX })
        }
        _ => return exec_err!("{to} is not a string type"),
    })
}

pub(super) fn written(array: &ArrayRef, from: &LogicalType, casting: Casting) -> Result<ArrayRef> {
    let write = writer(array.as_ref(), from, casting)?;
    let mut builder = StringBuilder::with_capacity(array.len(), array.len() * 16);
    for row in 0..array.len() {
        if array.is_null(row) {
            builder.append_null();
        } else {
            write(row, &mut builder);
            builder.append_value("");
            size::check(builder.values_slice().len())?;
        }
    }
    Ok(Arc::new(builder.finish()))
}

/// Pads with blanks to `least` characters, and cuts at `most`.
fn sized(texts: &ArrayRef, least: usize, most: usize) -> ArrayRef {
    let mut builder = StringBuilder::with_capacity(texts.len(), texts.len() * 16);
    for text in texts.as_string::<i32>() {
        let Some(text) = text else {
            builder.append_null();
            continue;
        };
        let _ = builder.write_str(&text[..chars::offset(text, most)]);
        if least > 0 {
            for _ in chars::length(text)..least {
                let _ = builder.write_char(' ');
            }
        }
        builder.append_value("");
    }
    Arc::new(builder.finish())
}

fn writer<'a>(array: &'a dyn Array, from: &LogicalType, casting: Casting) -> Result<Writer<'a>> {
    macro_rules! plain {
        ($type:ty) => {{
            let array = array.as_primitive::<$type>();
            Box::new(move |row, out| {
                let _ = out.write_str(itoa::Buffer::new().format(array.value(row)));
            })
        }};
    }
    Ok(match from {
        T::TinyInt => plain!(Int8Type),
        T::SmallInt => plain!(Int16Type),
        T::Int => plain!(Int32Type),
        T::BigInt => plain!(Int64Type),
        T::Boolean => {
            let array = array.as_boolean();
            let words = match casting.legacy {
                true => ["false", "true"],
                false => ["FALSE", "TRUE"],
            };
            Box::new(move |row, out| {
                let _ = out.write_str(words[usize::from(array.value(row))]);
            })
        }
        T::Float => {
            let array = array.as_primitive::<Float32Type>();
            Box::new(move |row, out| floating::write_f32(out, array.value(row)))
        }
        T::Double => {
            let array = array.as_primitive::<Float64Type>();
            Box::new(move |row, out| floating::write_f64(out, array.value(row)))
        }
        T::Decimal(_, scale) => {
            let (array, scale) = (array.as_primitive::<Decimal128Type>(), *scale);
            Box::new(move |row, out| decimal::write(out, array.value(row), scale))
        }
        T::Char(_) | T::VarChar(_) => {
            let array = array.as_string::<i32>();
            Box::new(move |row, out| {
                let _ = out.write_str(array.value(row));
            })
        }
        T::Binary(_) | T::VarBinary(_) => {
            let array = array.as_binary::<i32>();
            Box::new(move |row, out| {
                let _ = match std::str::from_utf8(array.value(row)) {
                    Ok(text) => out.write_str(text),
                    Err(_) => write!(out, "x'{}'", const_hex::encode(array.value(row))),
                };
            })
        }
        T::Date | T::Time(_) | T::Timestamp(_) | T::TimestampLtz(_) => {
            temporal_writer(array, from, casting)?
        }
        T::IntervalYearMonth | T::IntervalDayTime => interval_writer(array, from),
        T::Array(_) | T::Map(..) | T::Multiset(_) | T::Row(_) => {
            nested_writer(array, from, casting)?
        }
        T::Uuid => {
            let values = uuids::values(array);
            Box::new(move |row, out| {
                let _ = write!(out, "{}", uuids::text(values[row]));
            })
        }
        T::Variant => {
            let texts = variant::texts(array).map_err(|error| exec_datafusion_err!("{error}"))?;
            Box::new(move |row, out| {
                let _ = out.write_str(texts.value(row));
            })
        }
        // Inside of a ROW, ARRAY or MAP: Arrow's arrays of this type have no validity to ask.
        T::Null => Box::new(|_, out| {
            let _ = out.write_str("NULL");
        }),
    })
}

fn temporal_writer<'a>(
    array: &'a dyn Array,
    from: &LogicalType,
    casting: Casting,
) -> Result<Writer<'a>> {
    let read = points(array)?;
    let from = from.clone();
    Ok(Box::new(move |row, out| match (read(row), &from) {
        (None, _) => {}
        (Some(point), T::Time(digits)) => calendar::write_short_time(out, point.nanos, *digits),
        (Some(point), T::TimestampLtz(digits)) => casting.zone.local(point).write(out, *digits),
        (Some(point), T::Timestamp(digits)) => point.write(out, *digits),
        (Some(point), _) => calendar::write_date(out, point.day),
    }))
}

/// "+1-02" and "+1 02:03:04.567"
fn interval_writer<'a>(array: &'a dyn Array, from: &LogicalType) -> Writer<'a> {
    let sign = |negative: bool| if negative { '-' } else { '+' };
    if *from == T::IntervalYearMonth {
        let array = array.as_primitive::<IntervalYearMonthType>();
        return Box::new(move |row, out| {
            let months = array.value(row);
            let size = months.unsigned_abs();
            let _ = write!(out, "{}{}-{:02}", sign(months < 0), size / 12, size % 12);
        });
    }
    let array = array.as_primitive::<DurationMillisecondType>();
    Box::new(move |row, out| {
        let millis = array.value(row);
        let size = millis.unsigned_abs();
        let day = MILLIS_PER_DAY.unsigned_abs();
        let _ = write!(out, "{}{} ", sign(millis < 0), size / day);
        calendar::write_time(out, (size % day) as i64 * 1_000_000, 3);
    })
}

/// The writer of an element: "NULL" where there is none.
fn element<'a>(array: &'a dyn Array, field: &LogicalField, casting: Casting) -> Result<Writer<'a>> {
    let write = writer(array, &field.logical_type, casting)?;
    Ok(Box::new(move |row, out| {
        if array.is_null(row) {
            let _ = out.write_str(if casting.legacy { "null" } else { "NULL" });
        } else {
            write(row, out);
        }
    }))
}

/// "[1, 2]", "{k=v}" and "(1, a)"
fn nested_writer<'a>(
    array: &'a dyn Array,
    from: &LogicalType,
    casting: Casting,
) -> Result<Writer<'a>> {
    let separator = match from {
        T::Row(_) if casting.legacy => ",",
        _ => ", ",
    };
    let comma = move |first: bool, out: &mut StringBuilder| {
        if !first {
            let _ = out.write_str(separator);
        }
    };
    match from {
        T::Array(field) => {
            let list = array.as_list::<i32>();
            let write = element(list.values().as_ref(), field, casting)?;
            Ok(Box::new(move |row, out| {
                let _ = out.write_char('[');
                for (index, place) in element_range(list.offsets(), row).enumerate() {
                    comma(index == 0, out);
                    write(place, out);
                }
                let _ = out.write_char(']');
            }))
        }
        T::Row(fields) => {
            let columns = array.as_struct().columns().iter().zip(fields);
            let writers = columns
                .map(|(column, (_, field))| element(column.as_ref(), field, casting))
                .collect::<Result<Vec<_>>>()?;
            Ok(Box::new(move |row, out| {
                let _ = out.write_char('(');
                for (index, write) in writers.iter().enumerate() {
                    comma(index == 0, out);
                    write(row, out);
                }
                let _ = out.write_char(')');
            }))
        }
        _ => map_writer(array, from, casting),
    }
}

fn map_writer<'a>(
    array: &'a dyn Array,
    from: &LogicalType,
    casting: Casting,
) -> Result<Writer<'a>> {
    let count = LogicalField::nullable(T::Int);
    let (key, value) = match from {
        T::Map(key, value) => (key.as_ref(), value.as_ref()),
        T::Multiset(key) => (key.as_ref(), &count),
        other => return exec_err!("{other} is not a collection type"),
    };
    let map = array.as_map();
    let keys = element(map.keys().as_ref(), key, casting)?;
    let values = element(map.values().as_ref(), value, casting)?;
    Ok(Box::new(move |row, out| {
        let _ = out.write_char('{');
        for (index, place) in element_range(map.offsets(), row).enumerate() {
            if index > 0 {
                let _ = out.write_str(", ");
            }
            keys(place, out);
            let _ = out.write_char('=');
            values(place, out);
        }
        let _ = out.write_char('}');
    }))
}
