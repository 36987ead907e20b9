//! Decodes encoded keys and rows into columns.

use std::sync::Arc;

use arrow::array::{
    ArrayData, ArrayRef, BinaryArray, BooleanArray, NullArray, StringArray, make_array,
};
use arrow::buffer::{BooleanBuffer, MutableBuffer, NullBuffer, OffsetBuffer};
use arrow::datatypes::DataType;

use super::{KeyEncoder, broken};
use crate::error::{Error, Result};
use crate::nested;

/// Keys that are decoded together, so that they stay in the CPU cache from one column to the next.
const BLOCK: usize = 128;

impl KeyEncoder {
    /// The key columns of encoded keys.
    ///
    /// # Errors
    /// If the bytes are not keys of these types.
    pub fn decode(&self, keys: &[&[u8]]) -> Result<Vec<ArrayRef>> {
        self.decode_only(keys, &vec![true; self.types.len()])
    }

    /// As [`Self::decode`], with a [`NullArray`] in place of each column that is not `wanted`.
    pub fn decode_only(&self, keys: &[&[u8]], wanted: &[bool]) -> Result<Vec<ArrayRef>> {
        let bitmap = self.types.len().div_ceil(8);
        let mut any_null = vec![0u8; bitmap];
        for key in keys {
            let nulls = key.get(..bitmap).ok_or_else(broken)?;
            for (any, nulls) in any_null.iter_mut().zip(nulls) {
                *any |= nulls;
            }
        }
        let needed = wanted.iter().rposition(|it| *it).map_or(0, |last| last + 1);
        let mut columns = Vec::with_capacity(needed);
        for (index, data_type) in self.types.iter().enumerate().take(needed) {
            let is_valid = |row: usize| !is_null(keys[row], index);
            columns.push(Column {
                extent: self.extent(index),
                nulls: is_null(&any_null, index)
                    .then(|| BooleanBuffer::collect_bool(keys.len(), is_valid).into()),
                values: Values::new(data_type, wanted[index], keys.len()),
            });
        }
        let mut rests = Vec::with_capacity(BLOCK.min(keys.len()));
        for (first, block) in (0..).step_by(BLOCK).zip(keys.chunks(BLOCK)) {
            rests.clear();
            rests.extend(block.iter().map(|key| &key[bitmap..]));
            for column in &mut columns {
                column.read(first, &mut rests).ok_or_else(broken)?;
            }
            if first == 0 && keys.len() > BLOCK {
                let most = keys.iter().map(|key| key.len()).sum();
                let blocks = keys.len().div_ceil(BLOCK);
                columns.iter_mut().for_each(|it| it.reserve(blocks, most));
            }
        }
        let mut columns = columns.into_iter();
        let arrays = self.types.iter().map(|data_type| match columns.next() {
            Some(column) => column.finish(data_type, keys.len()),
            None => Ok(Arc::new(NullArray::new(keys.len())) as _),
        });
        arrays.collect()
    }

    /// Appends bytes that are equal for two keys exactly if their `wanted` columns are.
    ///
    /// # Errors
    /// If the bytes are not a key of these types.
    pub fn project(&self, key: &[u8], wanted: &[bool], out: &mut Vec<u8>) -> Result<()> {
        let mut rest = key.get(self.types.len().div_ceil(8)..).ok_or_else(broken)?;
        for (index, wanted) in wanted.iter().enumerate().take(self.types.len()) {
            let (before, is_null) = (rest, is_null(key, index));
            if !is_null {
                self.extent(index).take(&mut rest).ok_or_else(broken)?;
            }
            if *wanted {
                out.push(u8::from(is_null));
                out.extend_from_slice(&before[..before.len() - rest.len()]);
            }
        }
        Ok(())
    }

    /// The key whose columns are all NULL.
    pub fn nulls(&self) -> Vec<u8> {
        let mut bitmap = vec![0; self.types.len().div_ceil(8)];
        (0..self.types.len()).for_each(|index| bitmap[index / 8] |= 1 << (index % 8));
        bitmap
    }

    #[inline]
    fn extent(&self, index: usize) -> Extent {
        match &self.types[index] {
            DataType::Null => Extent::Fixed(0),
            DataType::Boolean => Extent::Fixed(1),
            other => match nested::fixed_width(other) {
                Some(width) => Extent::Fixed(width),
                None if index + 1 == self.types.len() => Extent::Rest,
                None => Extent::Prefixed,
            },
        }
    }
}

#[inline]
fn is_null(key: &[u8], index: usize) -> bool {
    key[index / 8] & (1 << (index % 8)) != 0
}

/// Where a value that is not NULL ends.
#[derive(Clone, Copy)]
enum Extent {
    Fixed(usize),
    Prefixed,
    Rest,
}

impl Extent {
    /// Splits the value off the front of `rest`. `None` if the key is corrupt.
    #[inline]
    fn take<'a>(self, rest: &mut &'a [u8]) -> Option<&'a [u8]> {
        let length = match self {
            Self::Fixed(width) => width,
            Self::Prefixed => nested::take_leb128(rest)?,
            Self::Rest => rest.len(),
        };
        rest.split_off(..length)
    }
}

/// The values of a column so far.
enum Values<'a> {
    Skipped,
    /// Booleans take a byte each.
    Fixed(MutableBuffer),
    Text {
        offsets: Vec<i32>,
        bytes: Vec<u8>,
    },
    Nested(Vec<Option<&'a [u8]>>),
}

impl Values<'_> {
    fn new(data_type: &DataType, is_wanted: bool, rows: usize) -> Self {
        match data_type {
            _ if !is_wanted => Self::Skipped,
            DataType::Null => Self::Skipped,
            DataType::Utf8 | DataType::Binary => {
                let mut offsets = Vec::with_capacity(rows + 1);
                offsets.push(0);
                let bytes = Vec::new();
                Self::Text { offsets, bytes }
            }
            nested if nested::is_nested(nested) => Self::Nested(Vec::with_capacity(rows)),
            fixed => {
                let width = nested::fixed_width(fixed).unwrap_or(1);
                Self::Fixed(MutableBuffer::from_len_zeroed(rows * width))
            }
        }
    }
}

struct Column<'a> {
    extent: Extent,
    nulls: Option<NullBuffer>,
    values: Values<'a>,
}

impl<'a> Column<'a> {
    /// Takes the column's values off the front of `rests`, the keys from row `first` on. `None` if one is corrupt.
    fn read(&mut self, first: usize, rests: &mut [&'a [u8]]) -> Option<()> {
        let (extent, nulls) = (self.extent, self.nulls.as_ref());
        let block = (first, nulls, rests);
        match (&mut self.values, extent) {
            (Values::Skipped, _) => each(block, extent, |_, _| {}),
            (Values::Fixed(bytes), Extent::Fixed(1)) => read_fixed::<1>(block, bytes),
            (Values::Fixed(bytes), Extent::Fixed(2)) => read_fixed::<2>(block, bytes),
            (Values::Fixed(bytes), Extent::Fixed(4)) => read_fixed::<4>(block, bytes),
            (Values::Fixed(bytes), Extent::Fixed(8)) => read_fixed::<8>(block, bytes),
            (Values::Fixed(bytes), _) => read_fixed::<16>(block, bytes),
            (Values::Text { offsets, bytes }, _) => each(block, extent, |_, value| {
                bytes.extend_from_slice(value.unwrap_or_default());
                // `finish` rejects a column whose offsets overflow.
                offsets.push(bytes.len() as i32);
            }),
            (Values::Nested(values), _) => each(block, extent, |_, value| values.push(value)),
        }
    }

    /// Makes room for this many blocks like the first, but for no more than `most` bytes.
    fn reserve(&mut self, blocks: usize, most: usize) {
        if let Values::Text { bytes, .. } = &mut self.values {
            let expected = (bytes.len() + bytes.len() / 8).saturating_mul(blocks);
            bytes.reserve_exact(expected.min(most).saturating_sub(bytes.len()));
        }
    }

    fn finish(self, data_type: &DataType, rows: usize) -> Result<ArrayRef> {
        Ok(match self.values {
            Values::Skipped => Arc::new(NullArray::new(rows)),
            Values::Nested(values) => nested::decode(values.into_iter(), data_type)?,
            Values::Fixed(bytes) if *data_type == DataType::Boolean => {
                let bits = BooleanBuffer::collect_bool(rows, |row| bytes[row] == 1);
                Arc::new(BooleanArray::new(bits, self.nulls))
            }
            Values::Fixed(bytes) => {
                let data = ArrayData::builder(data_type.clone()).len(rows);
                make_array(data.add_buffer(bytes.into()).nulls(self.nulls).build()?)
            }
            Values::Text { offsets, bytes } => {
                if i32::try_from(bytes.len()).is_err() {
                    let message = "the string keys of one batch exceed 2 GiB";
                    return Err(Error::Data(message.into()));
                }
                let (offsets, bytes) = (OffsetBuffer::new(offsets.into()), bytes.into());
                match data_type {
                    DataType::Utf8 => Arc::new(StringArray::try_new(offsets, bytes, self.nulls)?),
                    _ => Arc::new(BinaryArray::try_new(offsets, bytes, self.nulls)?),
                }
            }
        })
    }
}

/// The first row, the column's NULLs, and what is left of each key.
type Block<'a, 'b> = (usize, Option<&'b NullBuffer>, &'b mut [&'a [u8]]);

#[inline]
fn each<'a>(
    (first, nulls, rests): Block<'a, '_>,
    extent: Extent,
    mut visit: impl FnMut(usize, Option<&'a [u8]>),
) -> Option<()> {
    for (row, rest) in (first..).zip(rests) {
        match nulls.is_some_and(|nulls| nulls.is_null(row)) {
            true => visit(row, None),
            false => visit(row, Some(extent.take(rest)?)),
        }
    }
    Some(())
}

fn read_fixed<const WIDTH: usize>(block: Block<'_, '_>, bytes: &mut [u8]) -> Option<()> {
    let values = bytes.as_chunks_mut::<WIDTH>().0;
    each(block, Extent::Fixed(WIDTH), |row, value| {
        if let Some(value) = value.and_then(<[u8]>::first_chunk) {
            values[row] = *value;
        }
    })
}
