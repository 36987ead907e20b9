//! Divides the rows of an operation into numbered pages. The latest page is kept until the next
//! one is requested, so that a client can repeat a call whose response was lost. Pure.

use std::collections::VecDeque;

use weir_dataflow::Batch;

/// Of a page, and of the rows that wait for the next one.
const BYTES: usize = 1 << 20;
/// The same, for a client that only collects the rows, and gains from fewer calls.
const BULK_BYTES: usize = 8 << 20;
/// What an array costs apart from its values.
const ARRAY_BYTES: usize = 256;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid result token {given}: expected {expected}")]
pub struct WrongToken {
    given: u64,
    expected: String,
}

struct Chunk {
    sink: u32,
    batch: Batch,
    /// The average.
    row_bytes: usize,
}

impl Chunk {
    fn bytes(&self) -> usize {
        self.batch.num_rows() * self.row_bytes
    }

    fn slice(&self, offset: usize, length: usize) -> Self {
        let batch = self.batch.slice(offset, length);
        Self { batch, ..*self }
    }
}

#[derive(Default)]
pub struct Pages {
    pub is_bulk: bool,
    token: u64,
    /// The page of `token`, once it has been requested.
    page: Option<Vec<Chunk>>,
    page_bytes: usize,
    waiting: VecDeque<Chunk>,
    waiting_bytes: usize,
}

impl Pages {
    pub fn push(&mut self, sink: u32, batch: Batch) {
        if batch.num_rows() > 0 {
            let bytes = batch.data_bytes() + ARRAY_BYTES * batch.data().num_columns();
            let row_bytes = bytes.div_ceil(batch.num_rows()).max(1);
            let chunk = Chunk {
                sink,
                batch,
                row_bytes,
            };
            self.waiting_bytes += chunk.bytes();
            self.waiting.push_back(chunk);
        }
    }

    pub fn discard_waiting(&mut self) {
        self.waiting.clear();
        self.waiting_bytes = 0;
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn has_room(&self) -> bool {
        self.waiting_bytes < self.bytes_max()
    }

    fn bytes_max(&self) -> usize {
        if self.is_bulk { BULK_BYTES } else { BYTES }
    }

    pub fn bytes(&self) -> usize {
        self.page_bytes + self.waiting_bytes
    }

    /// Moves to the page of `token`, and returns whether that has been requested before.
    pub fn seek(&mut self, token: u64) -> Result<bool, WrongToken> {
        if self.page.is_some() && token == self.token + 1 {
            (self.token, self.page, self.page_bytes) = (token, None, 0);
        }
        if token == self.token {
            return Ok(self.page.is_some());
        }
        let expected = match self.page {
            Some(_) => format!("{} or {}", self.token, self.token + 1),
            None => self.token.to_string(),
        };
        Err(WrongToken {
            given: token,
            expected,
        })
    }

    /// The current page, with the sink of each batch. The first call fixes its rows.
    pub fn current(&mut self, rows_max: usize) -> Vec<(u32, Batch)> {
        if self.page.is_none() {
            self.page = Some(self.take(rows_max));
        }
        let chunks = self.page.iter().flatten();
        chunks
            .map(|chunk| (chunk.sink, chunk.batch.clone()))
            .collect()
    }

    fn take(&mut self, mut rows_left: usize) -> Vec<Chunk> {
        let mut page = Vec::new();
        while rows_left > 0
            && self.page_bytes < self.bytes_max()
            && let Some(mut chunk) = self.waiting.pop_front()
        {
            let fitting = (self.bytes_max() - self.page_bytes).div_ceil(chunk.row_bytes);
            let (taken, rows) = (fitting.min(rows_left), chunk.batch.num_rows());
            if taken < rows {
                self.waiting.push_front(chunk.slice(taken, rows - taken));
                chunk = chunk.slice(0, taken);
            }
            rows_left -= chunk.batch.num_rows();
            self.waiting_bytes -= chunk.bytes();
            self.page_bytes += chunk.bytes();
            page.push(chunk);
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::sync::Arc;

    use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
    use arrow::datatypes::Int64Type;

    use super::*;

    fn batch(numbers: Range<i64>) -> Batch {
        let column: ArrayRef = Arc::new(Int64Array::from_iter_values(numbers));
        Batch::inserts(RecordBatch::try_from_iter([("n", column)]).unwrap())
    }

    fn fetch(pages: &mut Pages, token: u64, rows: usize) -> Result<Vec<i64>, WrongToken> {
        pages.seek(token)?;
        let numbers = |(_, it): (u32, Batch)| {
            it.data()
                .column(0)
                .as_primitive::<Int64Type>()
                .values()
                .to_vec()
        };
        Ok(pages.current(rows).into_iter().flat_map(numbers).collect())
    }

    #[test]
    fn only_the_latest_page_can_be_repeated() {
        let mut pages = Pages::default();
        assert!(fetch(&mut pages, 1, 3).is_err());
        assert_eq!(fetch(&mut pages, 0, 3), Ok(vec![]));
        pages.push(0, batch(0..2));
        pages.push(0, batch(2..5));
        assert_eq!(fetch(&mut pages, 0, 3), Ok(vec![]));
        assert_eq!(fetch(&mut pages, 1, 3), Ok(vec![0, 1, 2]));
        assert_eq!(fetch(&mut pages, 1, 1), Ok(vec![0, 1, 2]));
        for token in [0, 3, u64::MAX] {
            assert!(fetch(&mut pages, token, 3).is_err());
        }
        assert_eq!(fetch(&mut pages, 2, 3), Ok(vec![3, 4]));
        assert_eq!(fetch(&mut pages, 3, 3), Ok(vec![]));
        assert_eq!(pages.bytes(), 0);
    }

    #[test]
    fn a_large_batch_exerts_back_pressure_and_spans_pages() {
        let mut pages = Pages::default();
        pages.push(0, batch(0..300_000));
        assert!(!pages.has_room());
        let mut all = fetch(&mut pages, 0, usize::MAX).unwrap();
        assert!(all.len() <= BYTES / 8);
        all.extend((1..4).flat_map(|token| fetch(&mut pages, token, usize::MAX).unwrap()));
        assert!(all.into_iter().eq(0..300_000) && pages.has_room());
    }
}
