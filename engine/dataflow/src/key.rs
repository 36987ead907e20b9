//! The encoding of keys: what is hashed to find a key's group, and what stands in keyed state.
//!
//! One row's key is: a bitmap of the NULL columns (bit `i % 8` of byte `i / 8`; ⌈columns / 8⌉ bytes), then the columns that are not NULL, each
//! as little-endian bytes of its Arrow layout; text and bytes have their length in front (LEB128) unless they are the last column of the key.
//! ARRAY, MAP, MULTISET and ROW are bytes, see [`crate::nested`].
//! Floats are normalised: one NaN, no negative zero. The key without columns is empty. The encoding is part of the state's format: it must not change.

use arrow::array::{Array, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, IntervalUnit, Schema, TimeUnit};
use weir_common::key_group::hash_key;

use crate::error::{Error, Result};
use crate::nested::{self, Flat};
use crate::types::LogicalType;
use crate::uuids;

mod decode;

/// Encodes and decodes the key columns of rows of one schema.
#[derive(Debug, Clone, Default)]
pub struct KeyEncoder {
    columns: Vec<usize>,
    types: Vec<DataType>,
}

/// The keys of a batch's rows, one after the other.
#[derive(Debug, Clone, Default)]
pub struct EncodedKeys {
    bytes: Vec<u8>,
    /// One more than keys; the first is 0.
    offsets: Vec<u32>,
}

impl EncodedKeys {
    /// Number of keys.
    pub fn len(&self) -> usize {
        self.offsets.len().saturating_sub(1)
    }

    /// No keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Forgets all keys.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.offsets.clear();
    }

    /// Adds a key that is made of these parts.
    ///
    /// # Errors
    /// If the keys of one batch have more than 4 GiB.
    pub fn push(&mut self, parts: [&[u8]; 2]) -> Result<()> {
        if self.offsets.is_empty() {
            self.offsets.push(0);
        }
        for part in parts {
            self.bytes.extend_from_slice(part);
        }
        let end = u32::try_from(self.bytes.len());
        self.offsets
            .push(end.map_err(|_| Error::Data("the keys of one batch exceed 4 GiB".to_owned()))?);
        Ok(())
    }

    /// Key of a row below [`Self::len`].
    #[inline]
    pub fn get(&self, row: usize) -> &[u8] {
        &self.bytes[self.offsets[row] as usize..self.offsets[row + 1] as usize]
    }

    /// All keys in the order of the rows.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.offsets
            .windows(2)
            .map(|ends| &self.bytes[ends[0] as usize..ends[1] as usize])
    }
}

impl<'a> FromIterator<&'a [u8]> for EncodedKeys {
    fn from_iter<I: IntoIterator<Item = &'a [u8]>>(keys: I) -> Self {
        let mut all = Self {
            bytes: Vec::new(),
            offsets: vec![0],
        };
        for key in keys {
            all.bytes.extend_from_slice(key);
            all.offsets.push(all.bytes.len() as u32);
        }
        all
    }
}

struct Column<'a> {
    view: Flat,
    nulls: Option<&'a NullBuffer>,
}

impl Column<'_> {
    #[inline]
    fn is_null(&self, row: usize) -> bool {
        matches!(self.view, Flat::Null) || self.nulls.is_some_and(|nulls| nulls.is_null(row))
    }
}

impl KeyEncoder {
    /// For all columns of `schema`.
    pub fn whole(schema: &Schema) -> Result<Self> {
        Self::new(schema, &Vec::from_iter(0..schema.fields().len()))
    }

    /// For the columns at `columns` of rows of `schema`, in that order.
    ///
    /// # Errors
    /// If a column is not there, or has a type that no SQL type has.
    pub fn new(schema: &Schema, columns: &[usize]) -> Result<Self> {
        let types = columns.iter().map(|column| {
            let field = schema.fields().get(*column).ok_or_else(|| {
                Error::Config(format!(
                    "key column index {column} is out of range for {} columns",
                    schema.fields().len()
                ))
            })?;
            if is_key_type(field.data_type()) {
                return Ok(field.data_type().clone());
            }
            let sql_type = LogicalType::from_field(field)
                .map_or_else(|| field.data_type().to_string(), |t| t.to_string());
            Err(Error::Config(format!(
                "column '{}' of type {sql_type} as a key is not supported yet",
                field.name()
            )))
        });
        Ok(Self {
            columns: columns.to_vec(),
            types: types.collect::<Result<_>>()?,
        })
    }

    /// Types of the key columns.
    pub fn types(&self) -> &[DataType] {
        &self.types
    }

    /// Where the key columns are in the rows.
    pub fn columns(&self) -> &[usize] {
        &self.columns
    }

    /// The keys of all rows. Rows have the schema that the encoder was made for.
    pub fn encode_batch(&self, batch: &RecordBatch) -> Result<EncodedKeys> {
        let mut keys = EncodedKeys::default();
        self.encode_into(batch, &mut keys)?;
        Ok(keys)
    }

    /// As [`Self::encode_batch`], into buffers that are used again; what `keys` held is gone.
    pub fn encode_into(&self, batch: &RecordBatch, keys: &mut EncodedKeys) -> Result<()> {
        let columns = self.views(batch)?;
        let rows = batch.num_rows();
        let bitmap = self.types.len().div_ceil(8);
        if let [column] = columns.as_slice()
            && let Flat::Fixed { width: 8, bytes } = &column.view
            && column.nulls.is_none()
            && let Ok(length) = u32::try_from(rows * 9)
        {
            put_single(bytes, length, keys);
            return Ok(());
        }
        let mut cursors = layout(&columns, rows, bitmap, keys)?;
        for (index, column) in columns.iter().enumerate() {
            mark_nulls(column, index, keys);
            match &column.view {
                Flat::Fixed { width, bytes } => match width {
                    1 => put_fixed::<1>(column, bytes, &mut cursors, &mut keys.bytes),
                    2 => put_fixed::<2>(column, bytes, &mut cursors, &mut keys.bytes),
                    4 => put_fixed::<4>(column, bytes, &mut cursors, &mut keys.bytes),
                    8 => put_fixed::<8>(column, bytes, &mut cursors, &mut keys.bytes),
                    _ => put_fixed::<16>(column, bytes, &mut cursors, &mut keys.bytes),
                },
                Flat::Bits(bits) => {
                    for (row, cursor) in cursors.iter_mut().enumerate() {
                        if !column.is_null(row) {
                            keys.bytes[*cursor as usize] = u8::from(bits.value(row));
                            *cursor += 1;
                        }
                    }
                }
                Flat::Text { offsets, bytes } => {
                    let last = index + 1 == columns.len();
                    put_text(column, offsets, bytes, last, &mut cursors, &mut keys.bytes);
                }
                Flat::Null => {}
            }
        }
        Ok(())
    }

    /// The hash of each row's encoded key ([`hash_key`]), without the keys where there is a shorter way. What `hashes` held is gone.
    pub fn hashes(&self, batch: &RecordBatch, hashes: &mut Vec<u64>) -> Result<()> {
        hashes.clear();
        if let [column] = self.views(batch)?.as_slice()
            && let Flat::Fixed { width: 8, bytes } = &column.view
            && column.nulls.is_none()
        {
            let mut key = [0u8; 9];
            hashes.extend(bytes.as_chunks::<8>().0.iter().map(|value| {
                key[1..].copy_from_slice(value);
                hash_key(&key)
            }));
            return Ok(());
        }
        let keys = self.encode_batch(batch)?;
        hashes.extend(keys.iter().map(hash_key));
        Ok(())
    }

    fn views<'a>(&self, batch: &'a RecordBatch) -> Result<Vec<Column<'a>>> {
        let view = |(column, expected): (&usize, &DataType)| {
            let wrong = || Error::Internal(format!("key column {column} is not {expected}"));
            let array = batch.columns().get(*column).ok_or_else(wrong)?;
            (array.data_type() == expected).ok_or_else(wrong)?;
            Ok(Column {
                view: Flat::new(array)?,
                nulls: array.nulls().filter(|nulls| nulls.null_count() > 0),
            })
        };
        self.columns.iter().zip(&self.types).map(view).collect()
    }
}

fn broken() -> Error {
    Error::State("corrupt encoded key".into())
}

fn is_key_type(data_type: &DataType) -> bool {
    matches!(
        data_type,
        DataType::Boolean
            | DataType::Int8
            | DataType::Int16
            | DataType::Int32
            | DataType::Int64
            | DataType::Float32
            | DataType::Float64
            | DataType::Decimal128(_, _)
            | DataType::Utf8
            | DataType::Binary
            | DataType::FixedSizeBinary(uuids::WIDTH)
            | DataType::Date32
            | DataType::Time32(TimeUnit::Millisecond)
            | DataType::Timestamp(_, _)
            | DataType::Interval(IntervalUnit::YearMonth)
            | DataType::Duration(TimeUnit::Millisecond)
            | DataType::Null
    ) || nested::is_nested(data_type)
}

/// The most common key: one column of 8 bytes without NULLs. `length` is that of all keys.
fn put_single(values: &[u8], length: u32, keys: &mut EncodedKeys) {
    keys.offsets.clear();
    keys.offsets.extend((0..length / 9 + 1).map(|row| row * 9));
    keys.bytes.resize(length as usize, 0);
    let places = keys.bytes.as_chunks_mut::<9>().0;
    for (key, value) in places.iter_mut().zip(values.as_chunks::<8>().0) {
        key[0] = 0;
        key[1..].copy_from_slice(value);
    }
}

/// Sets the offsets, makes room, and gives each row's first position after the bitmap.
fn layout(
    columns: &[Column<'_>],
    rows: usize,
    bitmap: usize,
    keys: &mut EncodedKeys,
) -> Result<Vec<u32>> {
    let widths = columns
        .iter()
        .map(|column| match (&column.view, column.nulls) {
            (Flat::Fixed { width, .. }, None) => *width,
            (Flat::Bits(_), None) => 1,
            _ => 0,
        });
    let mut lengths = vec![(bitmap + widths.sum::<usize>()) as u64; rows];
    for (index, column) in columns.iter().enumerate() {
        let last = index + 1 == columns.len();
        let all = lengths.iter_mut().enumerate();
        let present = all.filter(|(row, _)| !column.is_null(*row));
        match (&column.view, column.nulls) {
            (Flat::Fixed { width, .. }, Some(_)) => {
                present.for_each(|(_, length)| *length += *width as u64);
            }
            (Flat::Bits(_), Some(_)) => present.for_each(|(_, length)| *length += 1),
            (Flat::Text { offsets, .. }, _) => present.for_each(|(row, length)| {
                let bytes = (offsets[row + 1] - offsets[row]) as u32;
                let prefix = if last { 0 } else { leb128_length(bytes) };
                *length += u64::from(bytes + prefix);
            }),
            _ => {}
        }
    }
    keys.offsets.clear();
    keys.offsets.reserve(rows + 1);
    keys.offsets.push(0);
    let mut end = 0u64;
    for length in lengths {
        end += length;
        keys.offsets.push(u32::try_from(end).map_err(|_| {
            Error::Data("the keys of one batch are larger than 4 GiB: make batches smaller".into())
        })?);
    }
    keys.bytes.clear();
    keys.bytes.resize(end as usize, 0);
    let starts = keys.offsets[..rows].iter();
    Ok(starts.map(|start| start + bitmap as u32).collect())
}

fn mark_nulls(column: &Column<'_>, index: usize, keys: &mut EncodedKeys) {
    if column.nulls.is_none() && !matches!(column.view, Flat::Null) {
        return;
    }
    for row in 0..keys.len() {
        if column.is_null(row) {
            keys.bytes[keys.offsets[row] as usize + index / 8] |= 1 << (index % 8);
        }
    }
}

fn put_fixed<const WIDTH: usize>(
    column: &Column<'_>,
    values: &[u8],
    cursors: &mut [u32],
    out: &mut [u8],
) {
    let values = values.as_chunks::<WIDTH>().0;
    for (row, (cursor, value)) in cursors.iter_mut().zip(values).enumerate() {
        if column.nulls.is_none() || !column.is_null(row) {
            out[*cursor as usize..*cursor as usize + WIDTH].copy_from_slice(value);
            *cursor += WIDTH as u32;
        }
    }
}

fn put_text(
    column: &Column<'_>,
    offsets: &[i32],
    bytes: &[u8],
    last: bool,
    cursors: &mut [u32],
    out: &mut [u8],
) {
    for (row, cursor) in cursors.iter_mut().enumerate() {
        if column.is_null(row) {
            continue;
        }
        let value = &bytes[offsets[row] as usize..offsets[row + 1] as usize];
        let mut at = *cursor as usize;
        if !last {
            let mut length = value.len() as u32;
            while length >= 0x80 {
                out[at] = length as u8 | 0x80;
                length >>= 7;
                at += 1;
            }
            out[at] = length as u8;
            at += 1;
        }
        out[at..at + value.len()].copy_from_slice(value);
        *cursor = (at + value.len()) as u32;
    }
}

fn leb128_length(value: u32) -> u32 {
    (32 - (value | 1).leading_zeros()).div_ceil(7)
}

#[cfg(test)]
mod tests;
