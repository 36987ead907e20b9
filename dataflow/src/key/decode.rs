//! The way back: columns out of encoded keys.

use arrow::array::{ArrayRef, BooleanBuilder, make_array, new_null_array};
use arrow::buffer::{Buffer, MutableBuffer, NullBuffer};
use arrow::datatypes::DataType;

use super::{KeyEncoder, broken};
use crate::error::{Error, Result};
use crate::nested;

impl KeyEncoder {
    /// The key columns of encoded keys.
    ///
    /// # Errors
    /// If the bytes are not keys of these types.
    pub fn decode(&self, keys: &[&[u8]]) -> Result<Vec<ArrayRef>> {
        let bitmap = self.types.len().div_ceil(8);
        if keys.iter().any(|key| key.len() < bitmap) {
            return Err(broken());
        }
        let mut cursors = vec![bitmap; keys.len()];
        let last = self.types.len().saturating_sub(1);
        self.types
            .iter()
            .enumerate()
            .map(|(index, data_type)| {
                let nulls: NullBuffer = keys
                    .iter()
                    .map(|key| key[index / 8] & (1 << (index % 8)) == 0)
                    .collect();
                let nulls = Some(nulls).filter(|nulls| nulls.null_count() > 0);
                decode_column(keys, data_type, nulls, index == last, &mut cursors)
            })
            .collect()
    }
}

fn read_leb128(key: &[u8], cursor: &mut usize) -> Result<usize> {
    let mut value = 0u64;
    for shift in (0..35).step_by(7) {
        let byte = *key.get(*cursor).ok_or_else(broken)?;
        *cursor += 1;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(value as usize);
        }
    }
    Err(broken())
}

fn take<'a>(key: &'a [u8], cursor: &mut usize, length: usize) -> Result<&'a [u8]> {
    let end = cursor.checked_add(length).ok_or_else(broken)?;
    let value = key.get(*cursor..end).ok_or_else(broken)?;
    *cursor = end;
    Ok(value)
}

/// A text, bytes or a nested value; `last`: it goes to the end of the key.
fn text_at<'a>(key: &'a [u8], cursor: &mut usize, last: bool) -> Result<&'a [u8]> {
    let length = if last {
        key.len() - (*cursor).min(key.len())
    } else {
        read_leb128(key, cursor)?
    };
    take(key, cursor, length)
}

fn decode_column(
    keys: &[&[u8]],
    data_type: &DataType,
    nulls: Option<NullBuffer>,
    last: bool,
    cursors: &mut [usize],
) -> Result<ArrayRef> {
    let is_null = |row: usize| nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
    let rows = keys.iter().zip(cursors.iter_mut()).enumerate();
    let builder = arrow::array::ArrayData::builder(data_type.clone()).len(keys.len());
    let builder = match data_type {
        DataType::Null => return Ok(new_null_array(data_type, keys.len())),
        DataType::Boolean => {
            let mut bits = BooleanBuilder::with_capacity(keys.len());
            for (row, (key, cursor)) in rows {
                if is_null(row) {
                    bits.append_null();
                } else {
                    bits.append_value(take(key, cursor, 1)? == [1]);
                }
            }
            return Ok(std::sync::Arc::new(bits.finish()));
        }
        DataType::Utf8 | DataType::Binary => {
            let mut offsets = vec![0i32];
            let mut bytes = Vec::new();
            for (row, (key, cursor)) in rows {
                if !is_null(row) {
                    bytes.extend_from_slice(text_at(key, cursor, last)?);
                }
                offsets.push(i32::try_from(bytes.len()).map_err(|_| {
                    Error::Data("the string keys of one batch exceed 2 GiB".into())
                })?);
            }
            builder
                .add_buffer(Buffer::from_vec(offsets))
                .add_buffer(Buffer::from_vec(bytes))
        }
        nested if nested::is_nested(nested) => {
            let values = rows.map(|(row, (key, cursor))| {
                if is_null(row) {
                    return Ok(None);
                }
                text_at(key, cursor, last).map(Some)
            });
            let values = values.collect::<Result<Vec<_>>>()?;
            return nested::decode(values.into_iter(), nested);
        }
        _ => {
            let width = data_type.primitive_width().ok_or_else(broken)?;
            let mut bytes = MutableBuffer::from_len_zeroed(keys.len() * width);
            for ((row, (key, cursor)), to) in rows.zip(bytes.as_slice_mut().chunks_mut(width)) {
                if !is_null(row) {
                    to.copy_from_slice(take(key, cursor, width)?);
                }
            }
            builder.add_buffer(bytes.into())
        }
    };
    Ok(make_array(builder.nulls(nulls.clone()).build()?))
}
