//! An element on its way through a channel.
//!
//! A hash exchange with many channels divides a batch into small parts, whose cost is mostly that of their arrays. So a part travels as
//! the whole batch with a list of rows, and its consumer copies those rows, together with the other parts that it has received.

use std::sync::Arc;

use arrow::array::UInt32Array;
use arrow::buffer::ScalarBuffer;
use arrow::compute::interleave_record_batch;
use weir_dataflow::{Batch, Element, Result};

use crate::memory::exchange::ChannelMemory;

#[derive(Debug)]
pub struct Parcel {
    /// With a selection, this is the whole batch.
    pub element: Element,
    /// The size of the rows. It is computed once, because that visits every column.
    pub bytes: usize,
    selection: Option<Selection>,
}

#[derive(Debug)]
struct Selection {
    rows: ScalarBuffer<u32>,
    /// Accounts for the whole batch until its last part is copied.
    whole: Arc<ChannelMemory>,
}

impl From<Element> for Parcel {
    fn from(element: Element) -> Self {
        let bytes = match &element {
            Element::Batch(batch) => batch.data_bytes(),
            _ => 0,
        };
        Self {
            element,
            bytes,
            selection: None,
        }
    }
}

impl Parcel {
    /// Some `rows` of a batch, whose size `whole` accounts for.
    pub fn part(batch: &Batch, rows: ScalarBuffer<u32>, whole: Arc<ChannelMemory>) -> Self {
        let selection = Selection { rows, whole };
        Self {
            element: Element::Batch(batch.clone()),
            bytes: selection.whole.bytes() * selection.rows.len() / batch.num_rows(),
            selection: Some(selection),
        }
    }

    /// The size of a batch by `size_of`, or the number of selected rows. `None` for other elements.
    pub fn size(&self, size_of: fn(&Batch) -> usize) -> Option<usize> {
        match (&self.element, &self.selection) {
            (Element::Batch(_), Some(selection)) => Some(selection.rows.len()),
            (Element::Batch(batch), None) => Some(size_of(batch)),
            _ => None,
        }
    }

    /// Copies the selected rows, if there is a selection.
    #[expect(
        clippy::expect_used,
        reason = "a part cannot overflow where its whole has not"
    )]
    pub fn into_element(self) -> Element {
        match (self.element, self.selection) {
            (Element::Batch(batch), Some(Selection { rows, .. })) => {
                let part = select(&batch, Some(rows));
                Element::Batch(part.expect("the selected rows are in the batch"))
            }
            (element, _) => element,
        }
    }

    /// Concatenates the rows of parcels whose batches have the same schema.
    pub fn merge(parcels: Vec<Self>) -> Result<Batch> {
        let (batches, selections): (Vec<_>, Vec<_>) = parcels
            .into_iter()
            .filter_map(|parcel| match parcel.element {
                Element::Batch(batch) => Some((batch, parcel.selection)),
                _ => None,
            })
            .unzip();
        if selections.iter().all(Option::is_none) {
            return Batch::concat(&batches);
        }
        let mut rows = Vec::new();
        for (index, (batch, selection)) in batches.iter().zip(&selections).enumerate() {
            match selection {
                Some(part) => rows.extend(part.rows.iter().map(|row| (index, *row as usize))),
                None => rows.extend((0..batch.num_rows()).map(|row| (index, row))),
            }
        }
        let data =
            interleave_record_batch(&Vec::from_iter(batches.iter().map(Batch::data)), &rows)?;
        if batches.iter().all(|batch| batch.kinds().is_none()) {
            return Ok(Batch::inserts(data));
        }
        let kinds = rows.iter().map(|(index, row)| batches[*index].kind(*row));
        Batch::with_kinds(data, kinds.collect())
    }
}

/// These rows of the batch, or all of them.
pub fn select(batch: &Batch, rows: Option<ScalarBuffer<u32>>) -> Result<Batch> {
    match rows {
        Some(rows) => batch.take(&UInt32Array::new(rows, None)),
        None => Ok(batch.clone()),
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use weir_dataflow::testing::{batch, format_rows, schema};

    use super::*;
    use crate::memory::exchange::ExchangeMemory;

    #[test]
    fn parts_are_merged_in_order_and_their_batch_counts_until_the_last_is_copied() {
        let columns = schema(&[("k", DataType::Int64), ("v", DataType::Utf8)]);
        let rows = |text| batch(&columns, text).unwrap();
        let (changes, pool) = (
            rows("1 a\n-D 2 null\n+U 3 c\nnull d"),
            ExchangeMemory::new(1),
        );
        let channel = ChannelMemory::new(Arc::clone(&pool));
        let whole = Arc::new(channel.reserve(changes.data_bytes()));
        let first = Parcel::part(&changes, vec![1, 3].into(), Arc::clone(&whole));
        let second = Parcel::part(&changes, vec![0, 2].into(), whole);

        let merged = Parcel::merge(vec![Element::Batch(rows("9 z")).into(), first]).unwrap();
        let expected = rows("9 z\n-D 2 null\nnull d");
        assert_eq!(
            format_rows(&merged).unwrap(),
            format_rows(&expected).unwrap()
        );
        assert_eq!(pool.used_bytes(), changes.data_bytes() as u64);

        let Element::Batch(rest) = second.into_element() else {
            panic!("a part is a batch");
        };
        assert_eq!(format_rows(&rest).unwrap(), ["+I 1 a", "+U 3 c"]);
        assert_eq!(pool.used_bytes(), 0);
    }
}
