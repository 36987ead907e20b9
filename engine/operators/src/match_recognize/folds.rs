//! The aggregates that conditions have read of a partition's runs. A run grows by one row, so only that row has to be added.

use std::collections::BTreeMap;
use std::ops::Range;

use arrow::array::{ArrayRef, RecordBatch};
use weir_dataflow::Result;

use crate::accumulator::{Accumulators, AggregatePlan};

/// Fewer rows are aggregated again.
const FEW_ROWS: u64 = if cfg!(test) { 1 } else { 16 };

/// By the index of the value, and the start and end of its rows. They are not stored.
#[derive(Default)]
pub struct Folds(BTreeMap<(usize, u64, u64), Fold>);

struct Fold {
    /// `None` once a longer range has taken them over.
    accumulators: Option<Accumulators>,
    partials: Vec<ArrayRef>,
    bytes: usize,
    is_used: bool,
}

impl Folds {
    /// The partial results of a value's aggregate over `rows`. `read` decodes those that are not known yet.
    pub fn partials(
        &mut self,
        (value, plan): (usize, &AggregatePlan),
        Range { start, end }: Range<u64>,
        read: impl FnOnce(Range<u64>) -> Result<RecordBatch>,
    ) -> Result<Vec<ArrayRef>> {
        if let Some(fold) = self.0.get_mut(&(value, start, end)) {
            fold.is_used = true;
            return Ok(fold.partials.clone());
        }
        let shorter = self.0.get_mut(&(value, start, end.saturating_sub(1)));
        let (mut accumulators, rows) = match shorter.and_then(|fold| fold.accumulators.take()) {
            Some(accumulators) => (accumulators, read(end - 1..end)?),
            None => (Accumulators::new(plan)?, read(start..end)?),
        };
        accumulators.grow(1);
        let slots = vec![0; rows.num_rows()];
        let prepared = accumulators.prepare(plan, &rows, None, &slots)?;
        accumulators.apply(plan, &rows, &prepared, &slots)?;
        let partials = accumulators.partials(&[0])?;
        if end - start >= FEW_ROWS {
            let fold = Fold {
                bytes: 512 + 2 * accumulators.memory(),
                accumulators: Some(accumulators),
                partials: partials.clone(),
                is_used: true,
            };
            self.0.insert((value, start, end), fold);
        }
        Ok(partials)
    }

    /// Keeps what has been read since the last call.
    pub fn drop_unused(&mut self) {
        self.0.retain(|_, fold| std::mem::take(&mut fold.is_used));
    }

    pub fn memory(&self) -> usize {
        self.0.values().map(|fold| fold.bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;
    use arrow::datatypes::{DataType, Int64Type};
    use weir_layout::tables::Aggregates;

    use super::*;
    use crate::testing::{calls, integers, lines, parse};

    #[test]
    fn each_row_of_a_growing_run_is_read_once() {
        let aggregates = Aggregates::new(&calls(&["MAX 0"]), &integers(1), false).unwrap();
        let plan = AggregatePlan::new(aggregates, vec![DataType::Int64]).unwrap();
        let (mut folds, mut rows_read) = (Folds::default(), 0);
        for last in 1..100 {
            // A reluctant variable is tested with the new row, and the next variable without it.
            for end in [last + 1, last] {
                let read = |rows: Range<u64>| {
                    rows_read += rows.end - rows.start;
                    Ok(parse(&integers(1), &lines(rows, |row| row.to_string()))
                        .data()
                        .clone())
                };
                let partials = folds.partials((0, &plan), 0..end, read).unwrap();
                assert_eq!(
                    partials[0].as_primitive::<Int64Type>().value(0),
                    end as i64 - 1
                );
            }
            folds.drop_unused();
        }
        assert_eq!((rows_read, folds.0.len()), (101, 2));
    }
}
