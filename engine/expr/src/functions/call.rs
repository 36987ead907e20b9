//! What a kernel sees: typed views of its arguments and builders of its result, one row at a time without allocation.
//!
//! A literal argument is a column of one row that every row reads.

use std::fmt;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayAccessor, ArrayRef, ArrowPrimitiveType, AsArray, BinaryArray, BooleanArray,
    PrimitiveArray, StringArray, StringBuilder, UInt32Array,
};
use arrow::buffer::{BooleanBuffer, Buffer, OffsetBuffer};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType, FieldRef};
use arrow::error::ArrowError;
use datafusion_common::{Result, internal_datafusion_err, internal_err};
use datafusion_expr::ColumnarValue;

use crate::column::{Validity, primitives, try_primitives};
use crate::size;

/// The size of a string column is estimated from its first rows, up to a limit.
const SAMPLED_ROWS: usize = 64;
const ESTIMATED_BYTES: usize = 2 << 20;

/// The arguments of one call, over one batch.
pub(crate) struct Call {
    name: &'static str,
    columns: Vec<(ArrayRef, bool)>,
    /// How many values the result must have.
    pub rows: usize,
    /// The result's type.
    pub returns: DataType,
    pub sequence: super::Sequence,
    /// The planner is checking the constants.
    pub is_dry_run: bool,
    /// Strings are read by the rules of 0.5.0, which include ISO 8601. Calls in earlier plans lack this mark.
    pub reads_iso: bool,
}

impl Call {
    pub(super) fn new(
        name: &'static str,
        arguments: Vec<ColumnarValue>,
        rows: usize,
        returns: &DataType,
        sequence: super::Sequence,
    ) -> Result<Self> {
        let mut columns = Vec::with_capacity(arguments.len());
        for argument in arguments {
            let (array, constant) = match argument {
                ColumnarValue::Array(array) => (array, false),
                ColumnarValue::Scalar(scalar) => (scalar.to_array()?, true),
            };
            let array = match array.data_type() {
                DataType::Utf8View | DataType::LargeUtf8 => cast(&array, &DataType::Utf8)?,
                DataType::BinaryView | DataType::LargeBinary => cast(&array, &DataType::Binary)?,
                _ if has_foreign_elements(&array) => {
                    let rows = UInt32Array::from_iter_values(0..array.len() as u32);
                    take(&array, &rows, None)?
                }
                _ => array,
            };
            columns.push((array, constant));
        }
        Ok(Self {
            name,
            columns,
            rows,
            returns: returns.clone(),
            sequence,
            is_dry_run: false,
            reads_iso: false,
        })
    }

    /// The number of arguments.
    pub fn len(&self) -> usize {
        self.columns.len()
    }

    /// The size of all arguments, with each constant counted once per row.
    pub(super) fn argument_bytes(&self) -> usize {
        let sizes = self.columns.iter().map(|(array, constant)| {
            size::bytes(array).saturating_mul(if *constant { self.rows } else { 1 })
        });
        sizes.fold(0, usize::saturating_add)
    }

    fn wrong_type(&self, index: usize) -> datafusion_common::DataFusionError {
        internal_datafusion_err!(
            "{} got an argument {} of type {:?}: was the expression coerced?",
            self.name,
            index + 1,
            self.columns.get(index).map(|(array, _)| array.data_type())
        )
    }

    /// An argument as it is, and whether it is a constant, which has one row.
    pub fn raw(&self, index: usize) -> Result<(&ArrayRef, bool)> {
        match self.columns.get(index) {
            Some((array, constant)) => Ok((array, *constant)),
            None => Err(self.wrong_type(index)),
        }
    }

    /// The argument's type.
    pub fn data_type(&self, index: usize) -> Result<&DataType> {
        Ok(self.raw(index)?.0.data_type())
    }

    /// The argument with as many rows as the result.
    pub fn array(&self, index: usize) -> Result<ArrayRef> {
        let (array, constant) = self.raw(index)?;
        if !constant || array.len() == self.rows {
            return Ok(Arc::clone(array));
        }
        if size::varies(array.data_type()) {
            size::spend(size::bytes(array).saturating_mul(self.rows))?;
        }
        let zeros = UInt32Array::from_value(0, self.rows);
        Ok(take(array, &zeros, None)?)
    }

    fn typed<'a, A>(
        &'a self,
        index: usize,
        view: impl FnOnce(&'a ArrayRef) -> Option<A>,
    ) -> Result<Operand<A>> {
        let (array, constant) = self.raw(index)?;
        let array = view(array).ok_or_else(|| self.wrong_type(index))?;
        Ok(Operand { array, constant })
    }

    pub fn text(&self, index: usize) -> Result<Text<'_>> {
        self.typed(index, |array| array.as_string_opt())
    }

    /// A string argument that may be missing.
    pub fn optional_text(&self, index: usize) -> Result<Option<Text<'_>>> {
        (index < self.len()).then(|| self.text(index)).transpose()
    }

    /// The arguments from `first` on.
    pub fn each<'a, T>(
        &'a self,
        first: usize,
        read: impl Fn(&'a Self, usize) -> Result<T>,
    ) -> Result<Vec<T>> {
        (first..self.len()).map(|index| read(self, index)).collect()
    }

    /// The type of the elements of a result that is an ARRAY.
    pub fn result_item(&self) -> Result<&FieldRef> {
        match &self.returns {
            DataType::List(item) => Ok(item),
            _ => internal_err!("the result type of {} must be an ARRAY", self.name),
        }
    }

    pub fn bytes(&self, index: usize) -> Result<Bytes<'_>> {
        self.typed(index, |array| array.as_binary_opt())
    }

    pub fn boolean(&self, index: usize) -> Result<Booleans<'_>> {
        self.typed(index, |array| array.as_boolean_opt())
    }

    pub fn primitive<T: ArrowPrimitiveType>(&self, index: usize) -> Result<Numbers<'_, T>> {
        self.typed(index, |array| array.as_primitive_opt())
    }

    /// A primitive argument that may be missing.
    pub fn optional<T: ArrowPrimitiveType>(&self, index: usize) -> Result<Option<Numbers<'_, T>>> {
        (index < self.len())
            .then(|| self.primitive(index))
            .transpose()
    }

    /// The literal text of an argument that parameterises the function.
    pub fn literal(&self, index: usize) -> Result<&str> {
        self.text(index)?
            .literal()
            .ok_or_else(|| self.wrong_type(index))
    }
}

/// Whether a slice of a collection column still holds the elements of other rows. Kernels process
/// all elements at once, so those would cost time and could fail.
fn has_foreign_elements(array: &dyn Array) -> bool {
    let is_partial = |offsets: &[i32], elements: &dyn Array| {
        offsets.first() != Some(&0)
            || offsets.last() != Some(&(elements.len() as i32))
            || has_foreign_elements(elements)
    };
    if let Some(list) = array.as_list_opt::<i32>() {
        is_partial(list.value_offsets(), list.values())
    } else if let Some(map) = array.as_map_opt() {
        is_partial(map.value_offsets(), map.entries())
    } else if let Some(row) = array.as_struct_opt() {
        row.columns()
            .iter()
            .any(|field| has_foreign_elements(field))
    } else {
        false
    }
}

/// An argument as a typed column.
#[derive(Clone, Copy)]
pub(crate) struct Operand<A> {
    pub array: A,
    pub constant: bool,
}

pub(crate) type Text<'a> = Operand<&'a StringArray>;
pub(crate) type Bytes<'a> = Operand<&'a BinaryArray>;
pub(crate) type Booleans<'a> = Operand<&'a BooleanArray>;
pub(crate) type Numbers<'a, T> = Operand<&'a PrimitiveArray<T>>;

impl<A: ArrayAccessor> Operand<A> {
    #[inline]
    pub fn get(&self, row: usize) -> Option<A::Item> {
        let index = if self.constant { 0 } else { row };
        self.array.is_valid(index).then(|| self.array.value(index))
    }
}

/// The value of an optional argument, or `default` if the call does not have it.
#[inline]
pub(crate) fn get_or<A: ArrayAccessor>(
    argument: &Option<Operand<A>>,
    row: usize,
    default: A::Item,
) -> Option<A::Item> {
    argument.as_ref().map_or(Some(default), |own| own.get(row))
}

impl<'a> Text<'a> {
    pub fn has_nulls(&self) -> bool {
        self.array.null_count() > 0
    }

    /// The value of all rows, if the argument is a constant that is not NULL.
    pub fn literal(&self) -> Option<&'a str> {
        self.constant.then(|| self.get(0)).flatten()
    }

    /// The column and the bytes of its rows, for kernels that process them as one buffer. `None`
    /// for a constant, and if a NULL hides some of the bytes.
    pub fn contiguous(&self) -> Option<(&'a StringArray, &'a [u8])> {
        let offsets = self.array.value_offsets();
        let hides_bytes = self.array.nulls().is_some_and(|valid| {
            let nulls = !valid.inner();
            nulls
                .set_indices()
                .any(|row| offsets[row] != offsets[row + 1])
        });
        let used = offsets[0] as usize..offsets[self.array.len()] as usize;
        (!self.constant && !hides_bytes).then(|| (self.array, &self.array.value_data()[used]))
    }
}

/// Strings of `rows` rows: `write` appends a row's UTF-8, which is validated for all rows at once,
/// and says whether it is not NULL. What a NULL row has appended is dropped.
pub(crate) fn texts(
    rows: usize,
    mut write: impl FnMut(usize, &mut Vec<u8>) -> Option<()>,
) -> Result<ArrayRef> {
    try_texts(rows, |row, out| write(row, out).map(Ok))
}

/// Strings that are parts of the rows of `text`. Faster than [`texts`] for short parts.
pub(crate) fn substrings<'a>(
    rows: usize,
    text: Text<'a>,
    mut part: impl FnMut(usize, &'a str) -> Option<&'a str>,
) -> Result<ArrayRef> {
    const BLOCK: usize = 32;
    let source = text.array.value_data();
    texts(rows, |row, out| {
        let found = part(row, text.get(row)?)?;
        let end = out.len() + found.len();
        // Copying a whole block and dropping the excess avoids a branch on the length.
        let start = found.as_ptr().addr().wrapping_sub(source.as_ptr().addr());
        match source.get(start..).and_then(<[u8]>::first_chunk::<BLOCK>) {
            Some(block) if found.len() <= BLOCK => out.extend_from_slice(block),
            _ => out.extend_from_slice(found.as_bytes()),
        }
        out.truncate(end);
        Some(())
    })
}

/// As [`texts`], for what can fail.
#[inline]
pub(crate) fn try_texts(
    rows: usize,
    mut write: impl FnMut(usize, &mut Vec<u8>) -> Option<Result<()>>,
) -> Result<ArrayRef> {
    let room = size::room();
    let mut validity = Validity::new(rows);
    let mut bytes = Vec::with_capacity(rows * 8 + 32);
    let mut offsets = vec![0; rows + 1];
    for (row, offset) in offsets[1..].iter_mut().enumerate() {
        let start = bytes.len();
        if row == SAMPLED_ROWS {
            let estimate = (start + start / 8).saturating_mul(rows) / SAMPLED_ROWS;
            bytes.reserve(estimate.min(ESTIMATED_BYTES).saturating_sub(start));
        }
        let written = write(row, &mut bytes).transpose()?;
        let end = written.map_or(start, |()| bytes.len());
        validity.unwrap_or_mark(row, written);
        bytes.truncate(end);
        if end > room {
            size::check(end)?;
        }
        *offset = i32::try_from(end).map_err(|_| ArrowError::OffsetOverflowError(end))?;
    }
    let (offsets, bytes) = (OffsetBuffer::new(offsets.into()), Buffer::from_vec(bytes));
    let texts = StringArray::try_new(offsets, bytes, validity.finish())?;
    Ok(Arc::new(texts))
}

/// Appends `length` bytes, for the caller to fill.
pub(crate) fn extended(out: &mut Vec<u8>, length: usize) -> &mut [u8] {
    let start = out.len();
    out.resize(start + length, 0);
    &mut out[start..]
}

/// Appends to a row's text. Once the size limit is passed it drops the text, and [`try_texts`] fails.
#[inline]
pub(crate) fn put(out: &mut Vec<u8>, text: &str) {
    if out.len() <= size::room() {
        out.extend_from_slice(text.as_bytes());
    }
}

/// Lets `write!` append to a row's text.
pub(crate) struct Formatted<'a>(pub &'a mut Vec<u8>);

impl fmt::Write for Formatted<'_> {
    #[inline]
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.extend_from_slice(text.as_bytes());
        Ok(())
    }
}

/// The size of a string column under construction, as [`size::bytes`] counts it.
pub(crate) fn built_bytes(out: &StringBuilder) -> usize {
    out.values_slice().len() + size_of_val(out.offsets_slice())
}

/// Appends a character to a row's text.
#[inline]
pub(crate) fn put_char(out: &mut Vec<u8>, c: char) {
    match c.encode_utf8(&mut [0; 4]).as_bytes() {
        [byte] => out.push(*byte),
        bytes => out.extend_from_slice(bytes),
    }
}

/// Primitives of `rows` rows.
pub(crate) fn numbers<T: ArrowPrimitiveType>(
    rows: usize,
    value: impl FnMut(usize) -> Option<T::Native>,
) -> Result<ArrayRef> {
    Ok(Arc::new(primitives::<T>(rows, value)))
}

/// As [`numbers`], for what can fail.
pub(crate) fn try_numbers<T: ArrowPrimitiveType>(
    rows: usize,
    mut value: impl FnMut(usize) -> Option<Result<T::Native>>,
) -> Result<ArrayRef> {
    let column = try_primitives::<T>(rows, |row| value(row).transpose())?;
    Ok(Arc::new(column))
}

/// Booleans of `rows` rows.
pub(crate) fn booleans(
    rows: usize,
    mut value: impl FnMut(usize) -> Option<bool>,
) -> Result<ArrayRef> {
    let mut validity = Validity::new(rows);
    let values = BooleanBuffer::collect_bool(rows, |row| validity.unwrap_or_mark(row, value(row)));
    Ok(Arc::new(BooleanArray::new(values, validity.finish())))
}

/// As [`booleans`], for what can fail.
pub(crate) fn try_booleans(
    rows: usize,
    mut value: impl FnMut(usize) -> Option<Result<bool>>,
) -> Result<ArrayRef> {
    let mut failure = Ok(());
    let column = booleans(rows, |row| {
        failure.as_ref().ok()?;
        value(row)?.map_err(|error| failure = Err(error)).ok()
    });
    failure.and(column)
}
