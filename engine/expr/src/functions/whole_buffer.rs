//! String kernels that process the bytes of all rows in one pass.
//!
//! Each returns `None` if it does not apply, and the caller then works row by row.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, Int32Array, StringArray};
use arrow::buffer::{BooleanBuffer, Buffer, OffsetBuffer};
use datafusion_common::Result;
use memchr::memmem::Finder;

use super::call::Text;
use crate::size;

/// CHAR_LENGTH of an ASCII column.
pub(super) fn ascii_lengths(text: Text<'_>) -> Option<ArrayRef> {
    let (column, _) = text.contiguous().filter(|(_, bytes)| bytes.is_ascii())?;
    let lengths = column.value_offsets().windows(2).map(|it| it[1] - it[0]);
    Some(Arc::new(Int32Array::new(
        lengths.collect(),
        column.nulls().cloned(),
    )))
}

/// Maps an ASCII column byte by byte.
pub(super) fn map_ascii(
    text: Text<'_>,
    map: impl Fn(&[u8]) -> Vec<u8>,
) -> Option<Result<ArrayRef>> {
    let (column, bytes) = text.contiguous().filter(|(_, bytes)| bytes.is_ascii())?;
    let offsets = match column.value_offsets()[0] {
        0 => column.offsets().clone(),
        first => OffsetBuffer::new(column.value_offsets().iter().map(|it| it - first).collect()),
    };
    Some(assemble(column, offsets, map(bytes)))
}

/// `LIKE '%part%'`. One search covers all the rows up to the next match.
pub(super) fn contains(text: Text<'_>, part: &Finder<'_>) -> Option<ArrayRef> {
    let (column, bytes) = text.contiguous().filter(|_| !part.needle().is_empty())?;
    let offsets = column.value_offsets();
    let find = |from: usize| {
        part.find(&bytes[from..])
            .map_or(bytes.len(), |at| from + at)
    };
    let mut next = find(0);
    let found = BooleanBuffer::collect_bool(column.len(), |row| {
        let end = (offsets[row + 1] - offsets[0]) as usize;
        let is_inside = next + part.needle().len() <= end;
        if next < end {
            next = find(end);
        }
        is_inside
    });
    Some(Arc::new(BooleanArray::new(found, column.nulls().cloned())))
}

/// REPLACE with constant arguments. One search covers all the rows up to the next match.
pub(super) fn replace(text: Text<'_>, old: Text<'_>, new: Text<'_>) -> Option<Result<ArrayRef>> {
    let (old, new) = (old.literal().filter(|old| !old.is_empty())?, new.literal()?);
    let (column, bytes) = text.contiguous()?;
    let finder = Finder::new(old);
    let find = |from: usize| {
        finder
            .find(&bytes[from..])
            .map_or(bytes.len(), |at| from + at)
    };
    let room = size::room().min(i32::MAX as usize);
    let mut out = Vec::with_capacity(bytes.len());
    let mut offsets = Vec::with_capacity(column.len() + 1);
    let (mut copied, mut next) = (0, find(0));
    for offset in column.value_offsets() {
        let end = (offset - column.value_offsets()[0]) as usize;
        while next + old.len() <= end && out.len() <= room {
            out.extend_from_slice(&bytes[copied..next]);
            out.extend_from_slice(new.as_bytes());
            copied = next + old.len();
            next = find(copied);
        }
        let length = out.len() + end - copied;
        if length > room {
            return size::check(length).err().map(Err);
        }
        // That match spans two rows.
        if next < end {
            next = find(end);
        }
        offsets.push(length as i32);
    }
    out.extend_from_slice(&bytes[copied..]);
    Some(assemble(column, OffsetBuffer::new(offsets.into()), out))
}

fn assemble(like: &StringArray, offsets: OffsetBuffer<i32>, bytes: Vec<u8>) -> Result<ArrayRef> {
    let column = StringArray::try_new(offsets, Buffer::from_vec(bytes), like.nulls().cloned())?;
    Ok(Arc::new(column))
}
