//! Typed views of columns, resolved once a batch, so that writing a row asks no array for its type.

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, GenericStringArray, ListArray, MapArray,
    PrimitiveArray, StructArray,
};
use arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, DurationMillisecondType, FieldRef, Float32Type,
    Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, IntervalUnit, IntervalYearMonthType,
    Time32MillisecondType, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
    TimestampNanosecondType, TimestampSecondType,
};
use weir_dataflow::{Error, Result, uuids, variant};

use super::print;

/// The values of one column.
pub enum Cells<'a> {
    Null,
    Exact(Exact<'a>),
    Float32(&'a PrimitiveArray<Float32Type>),
    Float64(&'a PrimitiveArray<Float64Type>),
    Decimal(&'a PrimitiveArray<Decimal128Type>, i8),
    Text(&'a GenericStringArray<i32>),
    Binary(&'a BinaryArray),
    Uuid(&'a [uuids::Value]),
    Date(&'a PrimitiveArray<Date32Type>),
    Time(&'a PrimitiveArray<Time32MillisecondType>),
    /// Values, unit, whether it is a TIMESTAMP_LTZ.
    Timestamp(&'a [i64], TimeUnit, bool),
    List(&'a ListArray, Box<Column<'a>>),
    Map(&'a MapArray, Box<Column<'a>>, Box<Column<'a>>),
    Row(Vec<Column<'a>>),
}

/// Booleans and whole numbers, which all text formats write alike.
pub enum Exact<'a> {
    Boolean(&'a BooleanArray),
    Int8(&'a PrimitiveArray<Int8Type>),
    Int16(&'a PrimitiveArray<Int16Type>),
    Int32(&'a PrimitiveArray<Int32Type>),
    Int64(&'a PrimitiveArray<Int64Type>),
    YearMonth(&'a PrimitiveArray<IntervalYearMonthType>),
    DayTime(&'a PrimitiveArray<DurationMillisecondType>),
}

impl Exact<'_> {
    #[inline]
    pub fn write(&self, out: &mut Vec<u8>, row: usize) {
        match self {
            Self::Boolean(values) => {
                out.extend_from_slice(if values.value(row) { b"true" } else { b"false" });
            }
            Self::Int8(values) => print::integer(out, values.value(row)),
            Self::Int16(values) => print::integer(out, values.value(row)),
            Self::Int32(values) => print::integer(out, values.value(row)),
            Self::Int64(values) => print::integer(out, values.value(row)),
            Self::YearMonth(values) => print::integer(out, values.value(row)),
            Self::DayTime(values) => print::integer(out, values.value(row)),
        }
    }
}

/// A column: its values and NULLs.
pub struct Column<'a> {
    array: &'a dyn Array,
    has_nulls: bool,
    /// A VARIANT, whose cells are JSON texts.
    pub is_variant: bool,
    pub cells: Cells<'a>,
}

impl<'a> Column<'a> {
    /// As [`Self::new`], for each array.
    pub fn all(arrays: &'a [ArrayRef]) -> Result<Vec<Self>> {
        arrays.iter().map(|array| Self::new(array)).collect()
    }

    /// # Errors
    /// For layouts that no SQL type has.
    pub fn new(array: &'a dyn Array) -> Result<Self> {
        Ok(Self {
            array,
            has_nulls: array.logical_null_count() > 0,
            is_variant: variant::is_variant(array.data_type()),
            cells: Cells::new(array)?,
        })
    }

    /// The fields of a ROW, else none.
    pub fn fields(&self) -> &[FieldRef] {
        match self.array.data_type() {
            DataType::Struct(fields) if !self.is_variant => fields,
            _ => &[],
        }
    }

    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.has_nulls && (matches!(self.cells, Cells::Null) || self.array.is_null(row))
    }
}

fn boxed(array: &dyn Array) -> Result<Box<Column<'_>>> {
    Column::new(array).map(Box::new)
}

impl Cells<'_> {
    /// Appends a value as the text formats have it, without quotes: bytes in Base64, a TIMESTAMP_LTZ in UTC with its `Z`. False, and nothing
    /// appended: it is a collection, or NULL.
    pub fn write_plain(&self, out: &mut Vec<u8>, row: usize) -> bool {
        match self {
            Self::Exact(values) => values.write(out, row),
            Self::Float32(values) => print::float(out, values.value(row)),
            Self::Float64(values) => print::double(out, values.value(row)),
            Self::Decimal(values, scale) => print::decimal_plain(out, values.value(row), *scale),
            Self::Text(values) => out.extend_from_slice(values.value(row).as_bytes()),
            Self::Binary(values) => print::base64(out, values.value(row)),
            Self::Uuid(values) => print::uuid(out, values[row]),
            Self::Date(values) => print::date(out, i64::from(values.value(row))),
            Self::Time(values) => {
                let ms = values.value(row).unsigned_abs();
                print::time(out, ms / 1000, ms % 1000 * 1_000_000);
            }
            Self::Timestamp(values, unit, zoned) => {
                print::timestamp(out, values[row], *unit, b' ', *zoned);
            }
            Self::Null | Self::List(..) | Self::Map(..) | Self::Row(_) => return false,
        }
        true
    }
}

impl<'a> Cells<'a> {
    fn new(array: &'a dyn Array) -> Result<Self> {
        Ok(match array.data_type() {
            DataType::Null => Self::Null,
            DataType::Boolean => Self::Exact(Exact::Boolean(array.as_boolean())),
            DataType::Int8 => Self::Exact(Exact::Int8(array.as_primitive())),
            DataType::Int16 => Self::Exact(Exact::Int16(array.as_primitive())),
            DataType::Int32 => Self::Exact(Exact::Int32(array.as_primitive())),
            DataType::Int64 => Self::Exact(Exact::Int64(array.as_primitive())),
            DataType::Float32 => Self::Float32(array.as_primitive()),
            DataType::Float64 => Self::Float64(array.as_primitive()),
            DataType::Decimal128(_, scale) => Self::Decimal(array.as_primitive(), *scale),
            DataType::Utf8 => Self::Text(array.as_string()),
            DataType::Binary => Self::Binary(array.as_binary()),
            DataType::FixedSizeBinary(uuids::WIDTH) => Self::Uuid(uuids::values(array)),
            DataType::Date32 => Self::Date(array.as_primitive()),
            DataType::Time32(TimeUnit::Millisecond) => Self::Time(array.as_primitive()),
            DataType::Timestamp(unit, zone) => {
                Self::Timestamp(timestamps(array, *unit), *unit, zone.is_some())
            }
            DataType::Interval(IntervalUnit::YearMonth) => {
                Self::Exact(Exact::YearMonth(array.as_primitive()))
            }
            DataType::Duration(TimeUnit::Millisecond) => {
                Self::Exact(Exact::DayTime(array.as_primitive()))
            }
            DataType::List(_) => {
                let list: &ListArray = array.as_list();
                Self::List(list, boxed(list.values().as_ref())?)
            }
            DataType::Map(..) => {
                let map = array.as_map();
                let keys = boxed(map.keys().as_ref())?;
                Self::Map(map, keys, boxed(map.values().as_ref())?)
            }
            variant if variant::is_variant(variant) => {
                Self::Text(array.as_struct().column(0).as_string())
            }
            DataType::Struct(_) => {
                let row: &StructArray = array.as_struct();
                Self::Row(Column::all(row.columns())?)
            }
            other => {
                return Err(Error::Internal(format!(
                    "a column of type {other} came to a sink"
                )));
            }
        })
    }
}

fn timestamps(array: &dyn Array, unit: TimeUnit) -> &[i64] {
    match unit {
        TimeUnit::Second => array.as_primitive::<TimestampSecondType>().values(),
        TimeUnit::Millisecond => array.as_primitive::<TimestampMillisecondType>().values(),
        TimeUnit::Microsecond => array.as_primitive::<TimestampMicrosecondType>().values(),
        TimeUnit::Nanosecond => array.as_primitive::<TimestampNanosecondType>().values(),
    }
}

/// The entries of a list or map cell, as indices into its values.
pub fn entries(offsets: &[i32], row: usize) -> std::ops::Range<usize> {
    offsets[row] as usize..offsets[row + 1] as usize
}
