//! Columns under construction. Arrow's own builders can't take back what was appended, which is what a record needs that turns out to be broken in
//! its middle: these can be cut to an earlier length.

use std::sync::Arc;

use ahash::AHashMap;
use arrow::array::BooleanBufferBuilder;
use arrow::array::GenericByteArray;
use arrow::array::{
    ArrayRef, BooleanArray, Decimal128Array, FixedSizeBinaryArray, Float32Array, Float64Array,
    Int8Array, Int16Array, Int32Array, Int64Array, ListArray, MapArray, NullArray, StructArray,
};
use arrow::buffer::ScalarBuffer;
use arrow::buffer::{Buffer, NullBuffer, OffsetBuffer};
use arrow::datatypes::ArrowNativeType;
use arrow::datatypes::{BinaryType, ByteArrayType, Utf8Type};
use arrow::datatypes::{DataType, Field, FieldRef, Fields, IntervalUnit, TimeUnit};
use weir_connectors_api::history;
use weir_dataflow::{Error, Result, precision, uuids, variant};

use super::maps::without_duplicate_keys;
use crate::conform::retagged;

/// Variable-length bytes.
#[derive(Debug)]
pub struct Texts {
    offsets: Vec<i32>,
    bytes: Vec<u8>,
}

impl Texts {
    fn new() -> Self {
        Self {
            offsets: vec![0],
            bytes: Vec::new(),
        }
    }

    /// Appends a value.
    #[inline]
    pub fn push(&mut self, value: &[u8]) {
        self.bytes.extend_from_slice(value);
        self.end();
    }

    /// Appends a value that `write` appends to the buffer.
    pub(crate) fn push_with<E>(
        &mut self,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        let start = self.bytes.len();
        let written = write(&mut self.bytes);
        if written.is_ok() {
            self.end();
        } else {
            self.bytes.truncate(start);
        }
        written
    }

    #[inline]
    fn end(&mut self) {
        // Batches are bounded far below 2 GiB; saturation would show as an invalid offset, not as wrong data.
        self.offsets
            .push(i32::try_from(self.bytes.len()).unwrap_or(i32::MAX));
    }

    fn truncate(&mut self, length: usize) {
        self.offsets.truncate(length + 1);
        self.bytes
            .truncate(self.offsets.last().map_or(0, |end| *end as usize));
    }

    fn finish<T: ByteArrayType<Offset = i32>>(
        &mut self,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let offsets = taken_offsets(&mut self.offsets)?;
        let bytes = Buffer::from_vec(taken_vec(&mut self.bytes));
        Ok(Arc::new(GenericByteArray::<T>::try_new(
            offsets, bytes, nulls,
        )?))
    }
}

/// The values of a column by their layout; under a NULL stands any value.
#[derive(Debug)]
pub enum Values {
    Null,
    Boolean(Vec<bool>),
    Int8(Vec<i8>),
    Int16(Vec<i16>),
    Int32(Vec<i32>),
    Int64(Vec<i64>),
    Float32(Vec<f32>),
    Float64(Vec<f64>),
    Decimal(Vec<i128>, u8, i8),
    Text(Texts),
    Binary(Texts),
    Uuid(Vec<uuids::Value>),
    Date(Vec<i32>),
    Time(Vec<i32>),
    Timestamp(Vec<i64>, TimeUnit, bool),
    YearMonth(Vec<i32>),
    DayTime(Vec<i64>),
    List(Vec<i32>, Box<Column>),
    Map(Vec<i32>, Box<Column>, Box<Column>),
    Row(Vec<Column>),
}

/// One column with its NULLs.
#[derive(Debug)]
pub struct Column {
    field: FieldRef,
    length: usize,
    /// The rows that are NULL, so that other values cost nothing here.
    nulls: Vec<u32>,
    pub values: Values,
    /// Of a ROW: the index of each field.
    pub(crate) indexes: AHashMap<String, usize>,
    /// A VARIANT, whose values are rows with the JSON text as their only field.
    is_variant: bool,
    /// The number of fractional digits in the type of a time or timestamp.
    pub(crate) time_digits: u8,
    /// A record must have the field, although its value can be NULL.
    pub(crate) is_required: bool,
}

impl Column {
    /// # Errors
    /// For layouts that no SQL type has.
    pub fn new(field: &FieldRef) -> Result<Self> {
        let column = |field: &FieldRef| Self::new(field).map(Box::new);
        let values = match field.data_type() {
            DataType::Null => Values::Null,
            DataType::Boolean => Values::Boolean(Vec::new()),
            DataType::Int8 => Values::Int8(Vec::new()),
            DataType::Int16 => Values::Int16(Vec::new()),
            DataType::Int32 => Values::Int32(Vec::new()),
            DataType::Int64 => Values::Int64(Vec::new()),
            DataType::Float32 => Values::Float32(Vec::new()),
            DataType::Float64 => Values::Float64(Vec::new()),
            DataType::Decimal128(precision, scale) => {
                Values::Decimal(Vec::new(), *precision, *scale)
            }
            DataType::Utf8 => Values::Text(Texts::new()),
            DataType::Binary => Values::Binary(Texts::new()),
            DataType::FixedSizeBinary(uuids::WIDTH) => Values::Uuid(Vec::new()),
            DataType::Date32 => Values::Date(Vec::new()),
            DataType::Time32(TimeUnit::Millisecond) => Values::Time(Vec::new()),
            DataType::Timestamp(unit, zone) => Values::Timestamp(Vec::new(), *unit, zone.is_some()),
            DataType::Interval(IntervalUnit::YearMonth) => Values::YearMonth(Vec::new()),
            DataType::Duration(TimeUnit::Millisecond) => Values::DayTime(Vec::new()),
            DataType::List(element) => Values::List(vec![0], column(element)?),
            DataType::Map(entries, _) => {
                let (key, value) = map_fields(entries)?;
                Values::Map(vec![0], column(key)?, column(value)?)
            }
            DataType::Struct(fields) => {
                Values::Row(fields.iter().map(Self::new).collect::<Result<_>>()?)
            }
            other => {
                return Err(Error::Config(format!(
                    "column '{}' has the type {other}, which no format supports",
                    field.name()
                )));
            }
        };
        let mut indexes = AHashMap::new();
        if let Values::Row(fields) = &values {
            let names = fields.iter().map(|field| field.name().to_owned());
            indexes.extend(names.zip(0..fields.len()).rev());
        }
        Ok(Self {
            field: Arc::clone(field),
            length: 0,
            nulls: Vec::new(),
            indexes,
            values,
            is_variant: variant::is_variant(field.data_type()),
            time_digits: precision::digits(field).map_or(0, |(declared, _)| declared),
            is_required: history::is_required(field),
        })
    }

    #[inline]
    pub(crate) fn is_variant(&self) -> bool {
        self.is_variant
    }

    /// Appends the canonical text of a VARIANT.
    pub(crate) fn append_variant(&mut self, json: &str) {
        if let Values::Row(fields) = &mut self.values
            && let [text] = &mut fields[..]
            && let Values::Text(texts) = &mut text.values
        {
            texts.push(json.as_bytes());
            text.set_valid();
            self.set_valid();
        }
    }

    #[inline]
    pub fn name(&self) -> &str {
        self.field.name()
    }

    pub fn is_nullable(&self) -> bool {
        self.field.is_nullable()
    }

    pub(crate) fn data_type(&self) -> &DataType {
        self.field.data_type()
    }

    /// The type's SQL text, for errors.
    pub fn type_name(&self) -> String {
        crate::conform::type_name(&self.field)
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.length
    }

    /// Completes a value that was appended to `values`.
    #[inline]
    pub fn set_valid(&mut self) {
        self.length += 1;
    }

    pub fn append_null(&mut self) {
        self.nulls.push(self.length as u32);
        self.length += 1;
        match &mut self.values {
            Values::Null => {}
            Values::Boolean(values) => values.push(false),
            Values::Int8(values) => values.push(0),
            Values::Int16(values) => values.push(0),
            Values::Int32(values)
            | Values::Date(values)
            | Values::Time(values)
            | Values::YearMonth(values) => values.push(0),
            Values::Int64(values) | Values::Timestamp(values, ..) | Values::DayTime(values) => {
                values.push(0);
            }
            Values::Float32(values) => values.push(0.0),
            Values::Float64(values) => values.push(0.0),
            Values::Decimal(values, ..) => values.push(0),
            Values::Uuid(values) => values.push([0; uuids::BYTES]),
            Values::Text(texts) | Values::Binary(texts) => texts.end(),
            Values::List(offsets, element) => offsets.push(element.len() as i32),
            Values::Map(offsets, key, _) => offsets.push(key.len() as i32),
            Values::Row(columns) => columns.iter_mut().for_each(Self::append_null),
        }
    }

    /// Takes back everything after the first `length` values, also what was appended to `values` without being completed.
    pub fn truncate(&mut self, length: usize) {
        self.length = self.length.min(length);
        while self.nulls.pop_if(|row| *row as usize >= length).is_some() {}
        match &mut self.values {
            Values::Null => {}
            Values::Boolean(values) => values.truncate(length),
            Values::Int8(values) => values.truncate(length),
            Values::Int16(values) => values.truncate(length),
            Values::Int32(values)
            | Values::Date(values)
            | Values::Time(values)
            | Values::YearMonth(values) => values.truncate(length),
            Values::Int64(values) | Values::Timestamp(values, ..) | Values::DayTime(values) => {
                values.truncate(length);
            }
            Values::Float32(values) => values.truncate(length),
            Values::Float64(values) => values.truncate(length),
            Values::Decimal(values, ..) => values.truncate(length),
            Values::Uuid(values) => values.truncate(length),
            Values::Text(texts) | Values::Binary(texts) => texts.truncate(length),
            Values::List(offsets, element) => {
                offsets.truncate(length + 1);
                element.truncate(offsets.last().map_or(0, |end| *end as usize));
            }
            Values::Map(offsets, key, value) => {
                offsets.truncate(length + 1);
                let end = offsets.last().map_or(0, |end| *end as usize);
                key.truncate(end);
                value.truncate(end);
            }
            Values::Row(columns) => columns
                .iter_mut()
                .for_each(|column| column.truncate(length)),
        }
    }

    /// The array; the column is empty afterwards.
    pub fn finish(&mut self) -> Result<ArrayRef> {
        let length = std::mem::take(&mut self.length);
        let nulls = (!self.nulls.is_empty()).then(|| {
            let mut valid = BooleanBufferBuilder::new(length);
            valid.append_n(length, true);
            for row in self.nulls.drain(..) {
                valid.set_bit(row as usize, false);
            }
            NullBuffer::new(valid.finish())
        });
        let data_type = self.field.data_type();
        Ok(match &mut self.values {
            Values::Null => Arc::new(NullArray::new(length)),
            Values::Boolean(values) => {
                Arc::new(BooleanArray::new(values.drain(..).collect(), nulls))
            }
            Values::Int8(values) => Arc::new(Int8Array::new(taken(values), nulls)),
            Values::Int16(values) => Arc::new(Int16Array::new(taken(values), nulls)),
            Values::Int32(values)
            | Values::Date(values)
            | Values::Time(values)
            | Values::YearMonth(values) => {
                retagged(&Int32Array::new(taken(values), nulls), data_type)?
            }
            Values::Int64(values) | Values::Timestamp(values, ..) | Values::DayTime(values) => {
                retagged(&Int64Array::new(taken(values), nulls), data_type)?
            }
            Values::Float32(values) => Arc::new(Float32Array::new(taken(values), nulls)),
            Values::Float64(values) => Arc::new(Float64Array::new(taken(values), nulls)),
            Values::Decimal(values, ..) => {
                let array = Decimal128Array::new(taken(values), nulls);
                Arc::new(array.with_data_type(data_type.clone()))
            }
            Values::Uuid(values) => {
                let bytes = Buffer::from_vec(taken_vec(values).into_flattened());
                Arc::new(FixedSizeBinaryArray::try_new(uuids::WIDTH, bytes, nulls)?)
            }
            Values::Text(texts) => texts.finish::<Utf8Type>(nulls)?,
            Values::Binary(texts) => texts.finish::<BinaryType>(nulls)?,
            Values::List(offsets, element) => {
                let offsets = taken_offsets(offsets)?;
                let values = element.finish()?;
                let field = Arc::clone(&element.field);
                Arc::new(ListArray::try_new(field, offsets, values, nulls)?)
            }
            Values::Map(offsets, key, value) => {
                let DataType::Map(entries, ordered) = data_type.clone() else {
                    return Err(Error::Internal(format!("{data_type} is not a map")));
                };
                let offsets = taken_offsets(offsets)?;
                let fields = Fields::from(vec![Arc::clone(&key.field), Arc::clone(&value.field)]);
                let pairs =
                    StructArray::try_new(fields, vec![key.finish()?, value.finish()?], None)?;
                let maps = MapArray::try_new(entries, offsets, pairs, nulls, ordered)?;
                Arc::new(without_duplicate_keys(maps)?)
            }
            Values::Row(columns) => {
                let DataType::Struct(fields) = data_type.clone() else {
                    return Err(Error::Internal(format!("a row has the type {data_type}")));
                };
                let arrays: Result<_> = columns.iter_mut().map(Self::finish).collect();
                let array = StructArray::try_new_with_length(fields, arrays?, nulls, length)?;
                Arc::new(array)
            }
        })
    }
}

fn taken<T: ArrowNativeType>(values: &mut Vec<T>) -> ScalarBuffer<T> {
    taken_vec(values).into()
}

/// Leaves room for a similar batch. Without a margin, every other batch would double its buffer.
fn taken_vec<T>(values: &mut Vec<T>) -> Vec<T> {
    let room = values.len() + values.len() / 16 + values.len().min(256);
    std::mem::replace(values, Vec::with_capacity(room))
}

/// Offsets that grew beyond an i32 do not ascend any more.
fn taken_offsets(kept: &mut Vec<i32>) -> Result<OffsetBuffer<i32>> {
    let offsets = taken_vec(kept);
    kept.push(0);
    if offsets.is_sorted() && offsets.last().is_some_and(|end| *end < i32::MAX) {
        Ok(OffsetBuffer::new(offsets.into()))
    } else {
        Err(Error::Data(
            "one column of a record batch exceeds 2 GiB".to_owned(),
        ))
    }
}

/// Key and value of a map's entries.
pub fn map_fields(entries: &Field) -> Result<(&FieldRef, &FieldRef)> {
    match entries.data_type() {
        DataType::Struct(fields) if fields.len() == 2 => Ok((&fields[0], &fields[1])),
        other => Err(Error::Internal(format!(
            "a map has entries of type {other}"
        ))),
    }
}
