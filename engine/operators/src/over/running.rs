//! Frames from a partition's first row on: accumulators a partition, and the result behind each row.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::datatypes::{DataType, Int64Type};
use weir_dataflow::{OpenContext, Result};
use weir_layout::tables::Groups;
use weir_layout::tables::number::TIES;
use weir_proto::v1;

use super::{Peers, Rows, Shared};
use crate::accumulator::{AggregatePlan, Overflows, results};
use crate::codec::{Reader, put_signed};
use crate::state::{AggregateTable, BatchKeys, State, Table, Value, ValueTable};

/// Unbounded frames.
pub struct Running {
    store: AggregateTable,
    /// `Some` if rows of one time have the same results.
    shared: Option<Vec<Shared>>,
    /// If there is a dense rank: the number of that call, and the ties of each partition.
    ties: Option<(usize, ValueTable<Ties>)>,
}

/// The number of rows that had the time of the row before them.
#[derive(Default)]
struct Ties(i64);

impl Value for Ties {
    fn is_empty(&self) -> bool {
        self.0 == 0
    }

    fn memory(&self) -> usize {
        0
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_signed(self.0, out);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        reader.signed().map(Self)
    }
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
        let shared = (!spec.rows && !spec.processing_time).then(|| Shared::of(&spec.calls));
        let mut calls = shared.iter().flatten();
        let dense = calls.position(|call| *call == Shared::DenseRank);
        Ok(Self {
            store: AggregateTable::new(Arc::new(plan), context)?.with_ttl(spec.state_ttl_ms),
            shared,
            ties: dense.map(|call| (call, ValueTable::new(TIES, context))),
        })
    }

    pub fn tables(&mut self) -> Vec<&mut dyn Table> {
        let mut tables: Vec<&mut dyn Table> = vec![&mut self.store];
        tables.extend(self.ties.as_mut().map(|(_, ties)| ties as _));
        tables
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
        let partials = self.store.scan(rows.arguments, &keys.slots, state)?;
        let own = results(self.store.plan(), &partials, overflows)?;
        let Some(shared) = &self.shared else {
            return Ok(own);
        };
        self.store.group(keys);
        let peers = Peers::new(&keys.groups, |a, b| rows.times[a] == rows.times[b]);
        let mut ties = Vec::new();
        if let Some((call, table)) = &mut self.ties {
            table.resolve(keys, state)?;
            let counts = own[*call].as_primitive::<Int64Type>();
            ties = count_ties(table, &keys.slots, &peers, counts);
        }
        peers.results(shared, &own, ties, overflows)
    }
}

/// The ties of each row's partition up to that row. `counts` has the rows up to there.
fn count_ties(
    table: &mut ValueTable<Ties>,
    slots: &[u32],
    peers: &Peers,
    counts: &Int64Array,
) -> Vec<i64> {
    let count = |(row, slot): (usize, &u32)| {
        let before = table.get(*slot).0;
        let ties = match counts.value(row) {
            // The partition is new, or has expired.
            1 => 0,
            _ => before + i64::from(peers.is_tie(row)),
        };
        if ties != before {
            table.update(*slot, |stored| stored.0 = ties);
        }
        ties
    };
    slots.iter().enumerate().map(count).collect()
}
