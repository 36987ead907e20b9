//! Rows of a partition that sort the same. In a RANGE frame, they have the same results.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, UInt32Array};
use arrow::compute::kernels::numeric::sub;
use arrow::compute::take;
use weir_dataflow::Result;
use weir_proto::v1;

use crate::accumulator::Overflows;

/// How a call's result follows from its running aggregate. That of a rank is the number of rows so far.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shared {
    /// As it is after the last peer.
    Aggregate,
    /// As it is after the first peer.
    Rank,
    /// Without the ties.
    DenseRank,
}

impl Shared {
    pub fn of(calls: &[v1::OverCall]) -> Vec<Self> {
        let of = |over: &v1::OverCall| match over.call.as_ref().map(|call| &*call.function) {
            Some("RANK") => Self::Rank,
            Some("DENSE_RANK") => Self::DenseRank,
            _ => Self::Aggregate,
        };
        calls.iter().map(of).collect()
    }
}

/// For each row, the first of its peers.
pub(crate) struct Peers(UInt32Array);

impl Peers {
    /// `partitions` has a small number for each row. `are_peers` compares a row with the next one of its partition.
    pub fn new(partitions: &[u32], are_peers: impl Fn(usize, usize) -> bool) -> Self {
        let count = partitions.iter().max().map_or(0, |last| *last as usize + 1);
        let mut latest: Vec<Option<u32>> = vec![None; count];
        let first = (0..).zip(partitions).map(|(row, partition)| {
            let latest = &mut latest[*partition as usize];
            latest.take_if(|first| !are_peers(*first as usize, row as usize));
            *latest.get_or_insert(row)
        });
        Self(UInt32Array::from_iter_values(first))
    }

    /// Whether a row is a tie: it has a peer before it.
    pub fn is_tie(&self, row: usize) -> bool {
        self.0.value(row) as usize != row
    }

    /// The calls' results, given the `running` aggregates after each row. Only a dense rank needs `ties`, which has their number in
    /// the partition up to each row. Peers also share the `overflows`.
    pub fn results(
        &self,
        calls: &[Shared],
        running: &[ArrayRef],
        ties: Vec<i64>,
        overflows: &mut Overflows,
    ) -> Result<Vec<ArrayRef>> {
        let mut last = vec![0; self.0.len()];
        for (row, first) in (0..).zip(self.0.values()) {
            last[*first as usize] = row;
        }
        let last = self.0.values().iter().map(|first| last[*first as usize]);
        let last = UInt32Array::from_iter_values(last);
        if !overflows.is_empty() {
            let error =
                |(row, last): (usize, &u32)| Some((row, overflows.get(&(*last as usize))?.clone()));
            *overflows = last.values().iter().enumerate().filter_map(error).collect();
        }
        let ties: ArrayRef = Arc::new(Int64Array::from(ties));
        let result = |(call, running): (&Shared, &ArrayRef)| {
            Ok(match call {
                Shared::Aggregate => take(running, &last, None)?,
                Shared::Rank => take(running, &self.0, None)?,
                Shared::DenseRank => sub(running, &ties)?,
            })
        };
        calls.iter().zip(running).map(result).collect()
    }
}
