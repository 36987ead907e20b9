//! Frames from a partition's first row on: accumulators a partition, and the result behind each row.

use std::sync::Arc;

use arrow::array::{ArrayRef, UInt32Array};
use arrow::compute::take_arrays;
use arrow::datatypes::DataType;
use weir_dataflow::{OpenContext, Result};
use weir_layout::tables::Groups;
use weir_proto::v1;

use crate::accumulator::{AggregatePlan, Overflows, results};
use crate::state::{AggregateTable, BatchKeys, State};

use super::Rows;

/// Unbounded frames.
pub struct Running {
    pub store: AggregateTable,
    /// Rows of one time have the result of the last of them.
    shares_results: bool,
}

impl Running {
    /// `outputs` are the types of the calls' results.
    pub fn new(
        spec: &v1::OverAggregate,
        groups: Groups,
        outputs: Vec<DataType>,
        context: &OpenContext,
    ) -> Result<Self> {
        let plan = AggregatePlan::new(groups.aggregates, outputs)?;
        Ok(Self {
            store: AggregateTable::new(Arc::new(plan), context)?.with_ttl(spec.state_ttl_ms),
            shares_results: !spec.rows && !spec.processing_time,
        })
    }

    /// The calls' results for rows in the order of time.
    pub fn process(
        &mut self,
        rows: &Rows<'_>,
        keys: &mut BatchKeys,
        state: &mut State<'_>,
        overflows: &mut Overflows,
    ) -> Result<Vec<ArrayRef>> {
        self.store.resolve(keys, state)?;
        let mut partials = self.store.scan(rows.arguments, &keys.slots, state)?;
        if self.shares_results {
            self.store.group(keys);
            partials = take_arrays(&partials, &last_peers(&keys.groups, rows.times), None)?;
        }
        results(self.store.plan(), &partials, overflows)
    }
}

/// For each row the last row of its partition and time.
fn last_peers(slots: &[u32], times: &[i64]) -> UInt32Array {
    let partitions = slots.iter().max().map_or(0, |slot| *slot as usize + 1);
    let mut seen: Vec<(i64, u32)> = vec![(0, u32::MAX); partitions];
    let mut last = vec![0; slots.len()];
    for row in (0..slots.len()).rev() {
        let seen = &mut seen[slots[row] as usize];
        if seen.1 == u32::MAX || seen.0 != times[row] {
            *seen = (times[row], row as u32);
        }
        last[row] = seen.1;
    }
    last.into()
}
