//! Conversions between scalar types. Each value is either preserved or an error, except that fractions of a second are cut off at the
//! target's unit, as in the text formats, unless the rules are lossless.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, make_array};
use arrow::compute::{can_cast_types, cast};
use arrow::datatypes::{DataType, Date32Type, Field, Float64Type, Int64Type, TimeUnit};
use arrow::error::ArrowError;

use super::{Misfit, Purpose, Rules, name_of, type_name};
use crate::parse;

pub(super) enum Failure {
    /// No value of the type converts.
    Type,
    /// A number does not say in which unit it counts time.
    Unit,
    /// A value does not convert without loss.
    Value,
    /// A time has more fractional digits than the unit.
    Fraction,
    /// A timestamp is outside the range of the unit.
    Range(TimeUnit),
    Arrow(ArrowError),
}

impl From<ArrowError> for Failure {
    fn from(error: ArrowError) -> Self {
        Self::Arrow(error)
    }
}

impl Failure {
    pub(super) fn explain(self, from: &DataType, wanted: &Field) -> Misfit {
        let (from, to) = (name_of(from), type_name(wanted));
        match self {
            Self::Type => Misfit::of_types(&from, wanted),
            Self::Unit => Misfit::of_schema(format!(
                "{from} has no time unit and cannot be converted to {to}; declare the column as \
                 {from} and convert it with TO_TIMESTAMP_LTZ"
            )),
            Self::Value => Misfit::new(format!(
                "a value of type {from} cannot be converted to {to} without loss; declare the \
                 column as {from} and convert it with CAST"
            )),
            Self::Fraction => Misfit::new(format!(
                "a value of type {from} has more fractional digits than {to} holds; raise the \
                 column's precision, or remove the format's option 'lossless' to cut them off"
            )),
            Self::Range(unit) => Misfit::new(parse::out_of_range(&to, unit)),
            Self::Arrow(error) => Misfit::new(format!("cannot convert {from} to {to}: {error}")),
        }
    }
}

type Converted = Result<ArrayRef, Failure>;

pub(super) fn convert(array: &ArrayRef, to: &DataType, rules: Rules) -> Converted {
    let converted = by_types(array, to, rules)?;
    if rules.is_lossless && has_cut_fractions(array, to)? {
        return Err(Failure::Fraction);
    }
    Ok(converted)
}

/// Whether a time or timestamp in `array` is finer than the unit of `to`.
fn has_cut_fractions(array: &ArrayRef, to: &DataType) -> Result<bool, Failure> {
    use DataType::{Time32, Time64, Timestamp, Utf8};
    let (Timestamp(unit, _) | Time32(unit) | Time64(unit)) = to else {
        return Ok(false);
    };
    match array.data_type() {
        Timestamp(from, _) | Time32(from) | Time64(from) => {
            let step = (per_second(*from) / per_second(*unit)).max(1);
            let counts = cast(&count(array)?, &DataType::Int64)?;
            let mut counts = counts.as_primitive::<Int64Type>().iter().flatten();
            Ok(counts.any(|count| count % step != 0))
        }
        from if from.is_string() => {
            let texts = cast(array, &Utf8)?;
            let texts = texts.as_string::<i32>().iter().flatten();
            let mut fractions = texts.filter_map(|text| Some(text.split_once('.')?.1));
            Ok(fractions.any(|fraction| {
                let digits = fraction.bytes().take_while(u8::is_ascii_digit);
                let mut excess = digits.skip(per_second(*unit).ilog10() as usize);
                excess.any(|digit| digit != b'0')
            }))
        }
        _ => Ok(false),
    }
}

fn by_types(array: &ArrayRef, to: &DataType, rules: Rules) -> Converted {
    use DataType::{Binary, Boolean, FixedSizeBinary, Utf8};
    let from = array.data_type();
    let is_number = |of: &DataType| of.is_numeric() || *of == Boolean;
    match (from, to) {
        _ if from == to => Ok(Arc::clone(array)),
        _ if to.is_nested() => Err(Failure::Type),
        _ if from.is_string() => parsed(&cast(array, &Utf8)?, to),
        (_, Utf8 | Binary | FixedSizeBinary(_)) if from.is_binary() => {
            checked(&cast(array, &Binary)?, to)
        }
        (_, Utf8) => checked(array, to),
        _ if is_number(from) && is_number(to) => number(array, to, rules),
        _ if from.is_temporal() && to.is_numeric() => by_types(&count(array)?, to, rules),
        _ => temporal(array, to),
    }
}

fn number(array: &ArrayRef, to: &DataType, rules: Rules) -> Converted {
    let from = array.data_type();
    let may_round = to.is_floating() && rules.purpose == Purpose::ReadAvro && !rules.is_lossless;
    match to {
        _ if from.is_integer() && (to.is_integer() || may_round) => checked(array, to),
        // A floating-point number stands for its shortest decimal text: 0.1 is not 0.1000000000000000055.
        DataType::Decimal128(..) if from.is_floating() => {
            parsed(&cast(array, &DataType::Utf8)?, to)
        }
        _ if from.is_decimal() && to.is_floating() => decimal_to_float(array, to),
        _ if from.is_floating() && !to.is_floating() => {
            // Turns -0.0 into 0.0, which would not survive the round trip.
            let doubles = cast(array, &DataType::Float64)?;
            let doubles = doubles.as_primitive::<Float64Type>();
            let doubles = doubles.unary::<_, Float64Type>(|value| value + 0.0);
            reversible(&(Arc::new(doubles) as ArrayRef), to)
        }
        _ => reversible(array, to),
    }
}

fn decimal_to_float(array: &ArrayRef, to: &DataType) -> Converted {
    let (DataType::Decimal32(_, scale)
    | DataType::Decimal64(_, scale)
    | DataType::Decimal128(_, scale)
    | DataType::Decimal256(_, scale)) = array.data_type()
    else {
        return Err(Failure::Type);
    };
    let widest = DataType::Decimal128(38, *scale);
    let texts = cast(array, &DataType::Utf8)?;
    let floats = checked(&texts, to)?;
    let back = parsed(&cast(&floats, &DataType::Utf8)?, &widest)?;
    match *back == *parsed(&texts, &widest)? {
        true => Ok(floats),
        false => Err(Failure::Value),
    }
}

fn temporal(array: &ArrayRef, to: &DataType) -> Converted {
    use DataType::{Date32, Date64, Int32, Time32, Time64, Timestamp};
    match (array.data_type(), to) {
        (Timestamp(from, _), Timestamp(unit, _)) => {
            let (have, want) = (per_second(*from), per_second(*unit));
            let counts = count(array)?;
            let counts = counts.as_primitive::<Int64Type>();
            let counts = match have >= want {
                true => counts.unary::<_, Int64Type>(|value| value.div_euclid(have / want)),
                false => counts.try_unary::<_, Int64Type, _>(|value| {
                    value.checked_mul(want / have).ok_or(Failure::Range(*unit))
                })?,
            };
            Ok(retagged(&counts, to)?)
        }
        (Timestamp(unit, _), Date32) => {
            let day = per_second(*unit) * 86_400;
            let counts = count(array)?;
            let counts = counts.as_primitive::<Int64Type>();
            Ok(Arc::new(counts.try_unary::<_, Date32Type, _>(|value| {
                let days = i32::try_from(value / day).ok();
                days.filter(|_| value % day == 0).ok_or(Failure::Value)
            })?))
        }
        (Date32 | Date64, Timestamp(..) | Date32) => {
            temporal(&cast(array, &Timestamp(TimeUnit::Millisecond, None))?, to)
        }
        (Time32(_) | Time64(_), Time32(_) | Time64(_)) => checked(array, to),
        // Parquet and Avro have only one unit for each of these in 32 bits.
        (Int32, Date32 | Time32(TimeUnit::Millisecond)) => Ok(retagged(array, to)?),
        (from, Timestamp(..)) if from.is_integer() => Err(Failure::Unit),
        _ => Err(Failure::Type),
    }
}

fn parsed(array: &ArrayRef, to: &DataType) -> Converted {
    let texts = array.as_string::<i32>();
    match to {
        DataType::Decimal128(precision, scale) => {
            let decimal = |text: &str| {
                parse::exact_decimal(text.trim(), *precision, *scale).ok_or(Failure::Value)
            };
            let values = texts.iter().map(|text| text.map(decimal).transpose());
            let values: Decimal128Array = values.collect::<Result<_, _>>()?;
            Ok(Arc::new(values.with_data_type(to.clone())))
        }
        DataType::Timestamp(unit, _) => {
            let in_utc = checked(array, &DataType::Timestamp(*unit, None))?;
            Ok(retagged(&in_utc, to)?)
        }
        // Arrow would drop the time of day.
        DataType::Date32 if texts.iter().flatten().any(|text| text.contains(':')) => {
            let timestamps = DataType::Timestamp(TimeUnit::Microsecond, None);
            temporal(&checked(array, &timestamps)?, to)
        }
        DataType::FixedSizeBinary(_) => checked(&cast(array, &DataType::Binary)?, to),
        _ => checked(array, to),
    }
}

/// Arrow's cast, which must not turn a value into NULL.
fn checked(array: &ArrayRef, to: &DataType) -> Converted {
    if !can_cast_types(array.data_type(), to) {
        return Err(Failure::Type);
    }
    let converted = cast(array, to)?;
    match converted.logical_null_count() == array.logical_null_count() {
        true => Ok(converted),
        false => Err(Failure::Value),
    }
}

/// Arrow's cast, if the opposite cast restores every value.
fn reversible(array: &ArrayRef, to: &DataType) -> Converted {
    let converted = checked(array, to)?;
    match *checked(&converted, array.data_type())? == **array {
        true => Ok(converted),
        false => Err(Failure::Value),
    }
}

/// The integers in which a date, time or timestamp is stored.
fn count(array: &ArrayRef) -> Converted {
    match array.data_type() {
        DataType::Interval(_) => Err(Failure::Type),
        DataType::Date32 | DataType::Time32(_) => Ok(retagged(array, &DataType::Int32)?),
        _ => Ok(retagged(array, &DataType::Int64)?),
    }
}

/// The same bits with another type of the same width.
pub(crate) fn retagged(array: &dyn Array, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let data = array.to_data().into_builder().data_type(to.clone());
    Ok(make_array(data.build()?))
}

pub(crate) fn per_second(unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => 1,
        TimeUnit::Millisecond => 1_000,
        TimeUnit::Microsecond => 1_000_000,
        TimeUnit::Nanosecond => 1_000_000_000,
    }
}
