//! Finds the row that LAG or LEAD reads.

use arrow::array::{AsArray, RecordBatch};

/// Counts rows. With IGNORE NULLS, the call has a filter, and only the rows that pass it count.
pub(crate) struct Steps {
    /// In ascending order. `None`: all rows.
    counted: Option<Vec<u32>>,
}

impl Steps {
    pub fn new(rows: &RecordBatch, filter: Option<usize>) -> Self {
        let counted = filter.map(|filter| {
            let passes = (0..).zip(rows.column(filter).as_boolean());
            let passes = passes.filter(|(_, passes)| *passes == Some(true));
            passes.map(|(row, _)| row).collect()
        });
        Self { counted }
    }

    /// The row that is `steps` counted rows after `row`, or before it if `steps` is negative. It may be outside of the partition.
    pub fn from(&self, row: u32, steps: i64) -> Option<u32> {
        let Some(counted) = self.counted.as_ref().filter(|_| steps != 0) else {
            return u32::try_from(i64::from(row).checked_add(steps)?).ok();
        };
        let steps = isize::try_from(steps).ok()?;
        let index = if steps < 0 {
            let before = counted.partition_point(|other| *other < row);
            before.checked_add_signed(steps)
        } else {
            let up_to = counted.partition_point(|other| *other <= row);
            up_to.checked_add_signed(steps - 1)
        };
        counted.get(index?).copied()
    }
}
