//! Options of a datagen table: how each column is made.

use std::time::Duration;

use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use weir_connectors_api::OptionReader;
use weir_connectors_formats::column::map_fields;
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Error, Result};

use super::faker::FakeValue;

/// How many characters or bytes a random text has if nothing is said.
const DEFAULT_LENGTH: i64 = 100;
const MOST_LENGTH: i64 = 1 << 24;
/// Elements of an ARRAY, a MAP or a MULTISET.
const MOST_ELEMENTS: i64 = 10_000;
/// Of a row. Texts in collections in collections soon have more than any memory.
const MOST_ROW_BYTES: usize = 256 << 20;

/// Of one table.
pub(super) struct DatagenOptions {
    pub rows_per_second: u64,
    /// `None`: without end.
    pub rows: Option<u64>,
    /// One a column of the schema.
    pub columns: Vec<ColumnRule>,
}

/// How a column's values are made.
#[derive(Clone)]
pub(super) enum Rule {
    /// start, start + 1, ...
    Sequence {
        start: i64,
    },
    /// Uniform, both ends included; of a DECIMAL the unscaled values.
    Integer {
        min: i128,
        max: i128,
    },
    Float {
        min: f64,
        max: f64,
    },
    Boolean,
    /// Hexadecimal digits.
    Text(Length),
    Bytes(Length),
    /// The wall clock, less a random time of up to `max_past`.
    Time {
        max_past: Duration,
    },
    Fake(FakeValue),
    List {
        length: usize,
        element: Box<ColumnRule>,
    },
    /// Also of a MULTISET, whose values are numbers of occurrences. Of entries with one key only the first stays.
    Map {
        length: usize,
        key: Box<ColumnRule>,
        value: Box<ColumnRule>,
    },
    /// With the fields' names: a query may read some of them only.
    Row(Vec<(String, ColumnRule)>),
}

/// Of a text or of bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Length {
    pub most: usize,
    /// Any from 1 on.
    pub varies: bool,
}

/// A rule with its share of NULLs.
#[derive(Clone)]
pub(super) struct ColumnRule {
    pub rule: Rule,
    /// 0.0..=1.0
    pub null_rate: f64,
}

impl Rule {
    /// Of the largest value, roughly.
    fn bytes(&self) -> usize {
        match self {
            Self::Text(length) | Self::Bytes(length) => length.most,
            Self::List { length, element } => length.saturating_mul(element.rule.bytes()),
            Self::Map { length, key, value } => {
                let entry = key.rule.bytes().saturating_add(value.rule.bytes());
                length.saturating_mul(entry)
            }
            Self::Row(fields) => row_bytes(fields.iter().map(|(_, field)| field)),
            _ => 16,
        }
    }
}

/// Of the largest row, roughly.
pub(super) fn row_bytes<'a>(columns: impl IntoIterator<Item = &'a ColumnRule>) -> usize {
    let columns = columns.into_iter().map(|column| column.rule.bytes());
    columns.fold(0, usize::saturating_add)
}

impl DatagenOptions {
    /// `schema` has all columns of the table, also those that a query does not read: a sequence among them ends the source.
    pub fn read(reader: OptionReader<'_>, schema: &Schema) -> Result<Self> {
        let rate = reader.integer("rows-per-second", 1..=i64::MAX)?;
        let rows = reader.integer("number-of-rows", 0..=i64::MAX)?;
        let mut rows = rows.map(i64::unsigned_abs);
        reader.parallelism("scan.parallelism")?;
        let mut columns = Vec::new();
        for field in schema.fields() {
            let path = format!("fields.{}", field.name());
            let (rule, sequence_rows) = match is_fake(&reader, &path) {
                true => (fake_rule(&reader, &path, field)?, None),
                false => column_rule(&reader, &path, field)?,
            };
            rows = rows.into_iter().chain(sequence_rows).min();
            let null_rate = null_rate(&reader, &path, field)?;
            columns.push(ColumnRule { rule, null_rate });
        }
        if reader.connector() == "faker" {
            declare_other_expressions(&reader);
        }
        reader.finish()?;
        if row_bytes(&columns) > MOST_ROW_BYTES {
            return Err(Error::Config(format!(
                "datagen: a row would exceed {} MiB; reduce the 'length' option of its string or \
                 collection columns",
                MOST_ROW_BYTES >> 20
            )));
        }
        Ok(Self {
            rows_per_second: rate.map_or(10_000, i64::unsigned_abs),
            rows,
            columns,
        })
    }
}

/// Scripts give expressions to computed columns, too, where the original connector does not look at them. A misspelt name is found all the
/// same: its column has none then.
fn declare_other_expressions(reader: &OptionReader<'_>) {
    let is_one = |key: &&str| key.starts_with("fields.") && key.ends_with(".expression");
    for key in reader.keys().filter(is_one) {
        reader.text(key);
    }
}

/// The value is made by an expression.
fn is_fake(reader: &OptionReader<'_>, path: &str) -> bool {
    reader.text(&format!("{path}.expression")).is_some() || reader.connector() == "faker"
}

fn null_rate(reader: &OptionReader<'_>, path: &str, field: &Field) -> Result<f64> {
    let key = format!("{path}.null-rate");
    let rate = reader.double(&key)?.unwrap_or(0.0);
    match (0.0..=1.0).contains(&rate) {
        true if rate == 0.0 || field.is_nullable() => Ok(rate),
        true => Err(reader.invalid(&key, &rate.to_string(), "0, because the column is NOT NULL")),
        false => Err(reader.invalid(&key, &rate.to_string(), "a number from 0 to 1")),
    }
}

fn logical_type(path: &str, field: &Field) -> Result<LogicalType> {
    LogicalType::from_field(field)
        .ok_or_else(|| Error::Config(format!("datagen: '{path}' has an unsupported type")))
}

/// The rule, and the number of rows that a sequence allows.
fn column_rule(
    reader: &OptionReader<'_>,
    path: &str,
    field: &FieldRef,
) -> Result<(Rule, Option<u64>)> {
    let key = |suffix: &str| format!("{path}.{suffix}");
    let kind = reader.choice(&key("kind"), &["random", "sequence"])?;
    for suffix in ["start", "end", "min", "max", "length", "max-past"] {
        reader.text(&key(suffix));
    }
    if kind != Some("sequence") {
        return Ok((random_rule(reader, path, field)?, None));
    }
    reader.required(&key("start"))?;
    reader.required(&key("end"))?;
    let start = reader.integer(&key("start"), i64::MIN..=i64::MAX)?;
    let start = start.unwrap_or_default();
    let end = reader.integer(&key("end"), start..=i64::MAX)?;
    let rows = end.map(|end| end.abs_diff(start).saturating_add(1));
    let logical = logical_type(path, field)?;
    if !field.data_type().is_numeric() && *field.data_type() != DataType::Utf8 {
        return Err(Error::Config(format!(
            "datagen: column '{}' of type {logical} can't be a sequence",
            field.name()
        )));
    }
    Ok((Rule::Sequence { start }, rows))
}

fn random_rule(reader: &OptionReader<'_>, path: &str, field: &FieldRef) -> Result<Rule> {
    let logical = logical_type(path, field)?;
    let integers = |low: i64, high: i64| -> Result<Rule> {
        let min = reader.integer(&format!("{path}.min"), low..=high)?;
        let min = min.unwrap_or(low);
        let max = reader.integer(&format!("{path}.max"), min..=high)?;
        Ok(Rule::Integer {
            min: i128::from(min),
            max: i128::from(max.unwrap_or(high)),
        })
    };
    let floats = |most: f64| -> Result<Rule> {
        let (min, max) = bounds(reader, path, most)?;
        Ok(Rule::Float { min, max })
    };
    match logical {
        LogicalType::Boolean => Ok(Rule::Boolean),
        LogicalType::TinyInt => integers(i64::from(i8::MIN), i64::from(i8::MAX)),
        LogicalType::SmallInt => integers(i64::from(i16::MIN), i64::from(i16::MAX)),
        LogicalType::Int => integers(i64::from(i32::MIN), i64::from(i32::MAX)),
        LogicalType::BigInt | LogicalType::IntervalDayTime => integers(i64::MIN, i64::MAX),
        LogicalType::Float => floats(f64::from(f32::MAX)),
        LogicalType::Double => floats(f64::MAX / 2.0),
        LogicalType::Decimal(precision, scale) => {
            let (min, max) = bounds(reader, path, f64::MAX)?;
            let largest = 10i128.pow(u32::from(precision)) - 1;
            let unit = 10f64.powi(i32::from(scale));
            let scaled = |value: f64| ((value * unit).round() as i128).clamp(-largest, largest);
            let (min, max) = (scaled(min), scaled(max));
            Ok(Rule::Integer { min, max })
        }
        LogicalType::Char(n) => Ok(Rule::Text(length(reader, path, n, true)?)),
        LogicalType::VarChar(n) => Ok(Rule::Text(length(reader, path, n, false)?)),
        LogicalType::Binary(n) => Ok(Rule::Bytes(length(reader, path, n, true)?)),
        LogicalType::VarBinary(n) => Ok(Rule::Bytes(length(reader, path, n, false)?)),
        LogicalType::Date | LogicalType::Time(_) => Ok(Rule::Time {
            max_past: Duration::ZERO,
        }),
        LogicalType::Timestamp(_) | LogicalType::TimestampLtz(_) => Ok(Rule::Time {
            max_past: reader
                .duration(&format!("{path}.max-past"))?
                .unwrap_or_default(),
        }),
        LogicalType::Array(_)
        | LogicalType::Map(..)
        | LogicalType::Multiset(_)
        | LogicalType::Row(_) => nested_rule(reader, path, field),
        LogicalType::IntervalYearMonth
        | LogicalType::Variant
        | LogicalType::Uuid
        | LogicalType::Null => Err(Error::Config(format!(
            "datagen: '{path}' of type {logical} is not supported yet"
        ))),
    }
}

/// Of numbers with a fraction. Without options there are none below 0, as in Flink.
fn bounds(reader: &OptionReader<'_>, path: &str, most: f64) -> Result<(f64, f64)> {
    let min = reader.double(&format!("{path}.min"))?.unwrap_or(0.0);
    let key = format!("{path}.max");
    let max = reader.double(&key)?.unwrap_or(most);
    match min <= max {
        true => Ok((min, max)),
        false => Err(reader.invalid(&key, &max.to_string(), &format!("{min} or more"))),
    }
}

/// Of a text or of bytes, whose type has up to `n`.
fn length(reader: &OptionReader<'_>, path: &str, n: u32, is_fixed: bool) -> Result<Length> {
    let most = i64::from(n).min(MOST_LENGTH);
    let default = match n {
        u32::MAX => DEFAULT_LENGTH,
        _ => most,
    };
    let least = if is_fixed { most } else { 0 };
    let length = reader.integer(&format!("{path}.length"), least..=most)?;
    let key = format!("{path}.var-len");
    let varies = reader.flag(&key)?;
    if varies && is_fixed {
        return Err(reader.invalid(&key, "true", "false: the type has a fixed length"));
    }
    Ok(Length {
        most: length.unwrap_or(default) as usize,
        varies,
    })
}

/// Of a type that consists of others. What is in it has its options behind the path, with Flink's names.
fn nested_rule(reader: &OptionReader<'_>, path: &str, field: &FieldRef) -> Result<Rule> {
    match field.data_type() {
        DataType::List(element) => Ok(Rule::List {
            length: elements(reader, path, 3)?,
            element: part(reader, &format!("{path}.element"), element)?,
        }),
        DataType::Struct(fields) => {
            let parts = fields.iter().map(|field| {
                let path = format!("{path}.{}", field.name());
                let rule = part(reader, &path, field)?;
                Ok((field.name().clone(), *rule))
            });
            Ok(Rule::Row(parts.collect::<Result<_>>()?))
        }
        _ => map_rule(reader, path, field, 3),
    }
}

fn part(reader: &OptionReader<'_>, path: &str, field: &FieldRef) -> Result<Box<ColumnRule>> {
    let rule = match is_fake(reader, path) {
        true => fake_rule(reader, path, field)?,
        false => random_rule(reader, path, field)?,
    };
    let null_rate = null_rate(reader, path, field)?;
    Ok(Box::new(ColumnRule { rule, null_rate }))
}

fn fake_rule(reader: &OptionReader<'_>, path: &str, field: &FieldRef) -> Result<Rule> {
    match field.data_type() {
        DataType::Map(..) => map_rule(reader, path, field, 1),
        _ => Ok(Rule::Fake(FakeValue::read(reader, path, field)?)),
    }
}

fn map_rule(
    reader: &OptionReader<'_>,
    path: &str,
    field: &FieldRef,
    default_length: i64,
) -> Result<Rule> {
    let DataType::Map(entries, _) = field.data_type() else {
        return Err(Error::Internal(format!("'{path}' is no map")));
    };
    let (key, value) = map_fields(entries)?;
    let (key, value) = match logical_type(path, field)? {
        LogicalType::Multiset(_) => {
            let never_null = |rule: Rule| {
                let null_rate = 0.0;
                Box::new(ColumnRule { rule, null_rate })
            };
            // An expression is of the elements, as for an ARRAY.
            let element = match is_fake(reader, path) {
                true => never_null(fake_rule(reader, path, key)?),
                false => part(reader, &format!("{path}.element"), key)?,
            };
            (element, never_null(Rule::Integer { min: 1, max: 10 }))
        }
        _ => (
            part(reader, &format!("{path}.key"), key)?,
            part(reader, &format!("{path}.value"), value)?,
        ),
    };
    Ok(Rule::Map {
        length: elements(reader, path, default_length)?,
        key,
        value,
    })
}

fn elements(reader: &OptionReader<'_>, path: &str, default: i64) -> Result<usize> {
    let length = reader.integer(&format!("{path}.length"), 0..=MOST_ELEMENTS)?;
    Ok(length.unwrap_or(default) as usize)
}
