//! Conversions between scalar types. As in the text formats, a value loses only what the [`Tolerance`] allows.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, PrimitiveArray, StringArray, make_array,
};
use arrow::compute::{can_cast_types, cast};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Decimal128Type, Field, Float32Type, Float64Type,
    Int8Type, Int16Type, Int32Type, Int64Type, TimeUnit,
};
use arrow::error::ArrowError;
use weir_common::convert::{self, Rounding};
use weir_dataflow::uuids;

use super::{Misfit, Purpose, Rules, name_of, type_name};
use crate::parse;
use crate::scalar::{Tolerance, is_finer};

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

impl From<convert::Misfit> for Failure {
    fn from(_: convert::Misfit) -> Self {
        Self::Value
    }
}

impl Failure {
    pub(super) fn explain(self, from: &DataType, wanted: &Field, purpose: Purpose) -> Misfit {
        let (from, to) = (name_of(from), type_name(wanted));
        match self {
            Self::Type => Misfit::of_types(&from, wanted),
            Self::Unit if purpose == Purpose::ReadAvro => Misfit::of_schema(format!(
                "{from} has no time unit and cannot be converted to {to}; for Avro, set the format's \
                 'timestamp-unit', or declare the column as {from} and convert it with TO_TIMESTAMP_LTZ"
            )),
            Self::Unit => Misfit::of_schema(format!(
                "{from} has no time unit and cannot be converted to {to}; declare the column as \
                 {from} and convert it with TO_TIMESTAMP_LTZ"
            )),
            Self::Value | Self::Fraction if purpose == Purpose::Write => Misfit::new(format!(
                "a value of type {from} cannot be converted to {to} without loss; round or convert it in the query, or \
                 give the field a wider type"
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
    if rules.is_lossless() && has_cut_fractions(array, to)? {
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
            let step = per_second(*from) / per_second(*unit);
            if step <= 1 {
                return Ok(false);
            }
            let counts = cast(&count(array)?, &DataType::Int64)?;
            let mut counts = counts.as_primitive::<Int64Type>().iter().flatten();
            Ok(counts.any(|count| count % step != 0))
        }
        from if from.is_string() => {
            let texts = cast(array, &Utf8)?;
            let mut texts = texts.as_string::<i32>().iter().flatten();
            let kept = per_second(*unit).ilog10() as u8;
            Ok(texts.any(|text| is_finer(text, kept)))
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
        _ if from.is_string() => parsed(&cast(array, &Utf8)?, to, rules),
        // This layout is a UUID only in a table. A file can have any 16 bytes in it.
        (FixedSizeBinary(uuids::WIDTH), Utf8) if rules.purpose == Purpose::Write => {
            let values = uuids::iter(array.as_ref());
            let texts = values.map(|value| Some(uuids::text(value?).to_string()));
            Ok(Arc::new(texts.collect::<StringArray>()))
        }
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
    let cuts = to.is_integer() && rules.tolerance == Tolerance::Fractions;
    let rounds = (to.is_floating() || to.is_decimal()) && rules.rounds_numbers();
    match to {
        // A floating-point number stands for its shortest decimal text: 0.1 is not 0.1000000000000000055.
        DataType::Decimal128(..) if from.is_floating() => {
            parsed(&cast(array, &DataType::Utf8)?, to, rules)
        }
        _ if from.is_decimal() && to.is_floating() => decimal_to_float(array, to, rules),
        DataType::Float32 if rounds && *from == DataType::Float64 => {
            let doubles = array.as_primitive::<Float64Type>();
            Ok(Arc::new(
                doubles.try_unary::<_, Float32Type, _>(convert::single)?,
            ))
        }
        _ if cuts || rounds || (from.is_integer() && to.is_integer()) => checked(array, to),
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

fn decimal_to_float(array: &ArrayRef, to: &DataType, rules: Rules) -> Converted {
    let (DataType::Decimal32(_, scale)
    | DataType::Decimal64(_, scale)
    | DataType::Decimal128(_, scale)
    | DataType::Decimal256(_, scale)) = array.data_type()
    else {
        return Err(Failure::Type);
    };
    let widest = DataType::Decimal128(38, *scale);
    let texts = cast(array, &DataType::Utf8)?;
    let floats = parsed(&texts, to, rules)?;
    if rules.rounds_numbers()
        || *parsed(&cast(&floats, &DataType::Utf8)?, &widest, rules)?
            == *parsed(&texts, &widest, rules)?
    {
        Ok(floats)
    } else {
        Err(Failure::Value)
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

fn parsed(array: &ArrayRef, to: &DataType, rules: Rules) -> Converted {
    let texts = array.as_string::<i32>();
    let whole = rules.tolerance.integer_rounding();
    match to {
        DataType::Boolean => {
            let values = texts
                .iter()
                .map(|text| text.map(convert::boolean).transpose());
            Ok(Arc::new(values.collect::<Result<BooleanArray, _>>()?))
        }
        DataType::Int8 => numbers::<Int8Type>(array, to, |text| convert::integer(text, whole)),
        DataType::Int16 => numbers::<Int16Type>(array, to, |text| convert::integer(text, whole)),
        DataType::Int32 => numbers::<Int32Type>(array, to, |text| convert::integer(text, whole)),
        DataType::Int64 => numbers::<Int64Type>(array, to, |text| convert::integer(text, whole)),
        DataType::Float32 => numbers::<Float32Type>(array, to, convert::float),
        DataType::Float64 => numbers::<Float64Type>(array, to, convert::float),
        DataType::Decimal128(precision, scale) => {
            let rounding = if rules.rounds_numbers() {
                Rounding::HalfUp
            } else {
                Rounding::Exact
            };
            numbers::<Decimal128Type>(array, to, |text| {
                convert::decimal(text, *precision, *scale, rounding)
            })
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
        DataType::FixedSizeBinary(uuids::WIDTH) if rules.purpose != Purpose::Write => {
            let values = uuids::column(texts.iter().map(|text| uuids::parse(text?)));
            let is_whole = values.null_count() == texts.null_count();
            is_whole.then_some(values).ok_or(Failure::Value)
        }
        DataType::FixedSizeBinary(_) => checked(&cast(array, &DataType::Binary)?, to),
        _ => checked(array, to),
    }
}

fn numbers<P: ArrowPrimitiveType>(
    texts: &ArrayRef,
    to: &DataType,
    read: impl Fn(&str) -> Result<P::Native, convert::Misfit>,
) -> Converted {
    let values = texts
        .as_string::<i32>()
        .iter()
        .map(|text| text.map(&read).transpose());
    let values: PrimitiveArray<P> = values.collect::<Result<_, _>>()?;
    Ok(Arc::new(values.with_data_type(to.clone())))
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
