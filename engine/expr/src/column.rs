//! Builds fixed-width columns from a function of the row, with less work per row than Arrow's builders.

use arrow::array::{ArrowPrimitiveType, BooleanBufferBuilder, PrimitiveArray};
use arrow::buffer::NullBuffer;
use datafusion_common::Result;

/// The validity of a column under construction. Valid rows cost nothing.
pub(crate) struct Validity {
    rows: usize,
    bits: Option<BooleanBufferBuilder>,
}

impl Validity {
    pub fn new(rows: usize) -> Self {
        Self { rows, bits: None }
    }

    /// The value, or a placeholder for a row that is marked as NULL.
    #[inline]
    pub fn unwrap_or_mark<V: Default>(&mut self, row: usize, value: Option<V>) -> V {
        value.unwrap_or_else(|| {
            self.mark_null(row);
            V::default()
        })
    }

    fn mark_null(&mut self, row: usize) {
        let bits = self.bits.get_or_insert_with(|| {
            let mut bits = BooleanBufferBuilder::new(self.rows);
            bits.append_n(self.rows, true);
            bits
        });
        bits.set_bit(row, false);
    }

    pub fn finish(self) -> Option<NullBuffer> {
        self.bits.map(|mut bits| NullBuffer::new(bits.finish()))
    }
}

pub(crate) fn primitives<T: ArrowPrimitiveType>(
    rows: usize,
    mut value: impl FnMut(usize) -> Option<T::Native>,
) -> PrimitiveArray<T> {
    let mut validity = Validity::new(rows);
    let values = (0..rows).map(|row| validity.unwrap_or_mark(row, value(row)));
    let values: Vec<T::Native> = values.collect();
    PrimitiveArray::new(values.into(), validity.finish())
}

/// Stops at the first error.
pub(crate) fn try_primitives<T: ArrowPrimitiveType>(
    rows: usize,
    mut value: impl FnMut(usize) -> Result<Option<T::Native>>,
) -> Result<PrimitiveArray<T>> {
    let mut validity = Validity::new(rows);
    let mut values = vec![T::Native::default(); rows];
    for (row, slot) in values.iter_mut().enumerate() {
        *slot = validity.unwrap_or_mark(row, value(row)?);
    }
    Ok(PrimitiveArray::new(values.into(), validity.finish()))
}
