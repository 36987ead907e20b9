//! Calls with OVER in an order that is not that of time: a row may come between others, or be taken back, and changes the results of all behind it.
//!
//! All rows of a partition are kept. A batch counts as a whole: the results of the partitions that it touches are computed as they were and as they are
//! now, row by row in their order, and what differs is emitted.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take_arrays;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Batch, OpenContext, Result, RowKind};
use weir_layout::tables::{self, Declare, Rows, narrow, running_aggregates};
use weir_proto::v1;

use crate::accumulator::{Accumulators, AggregatePlan, Overflows, results};
use crate::failed_rows::FailedRows;
use crate::holding::Change;
use crate::input::{check_kinds, check_spec, schemas};
use crate::over::{Evaluation, FrameCalls, Peers, Shared, Sorted, result_types, take_rows};
use crate::rank::order::SortOrder;
use crate::state::{BatchKeys, Context, KeyedOperator, RowId, RowTable, Table, rows_of};

/// See [`v1::OverAggregate`], with an order.
pub struct SortedOver {
    order: Arc<SortOrder>,
    frames: Frames,
    /// The columns that the calls read, and their schema.
    arguments: Vec<usize>,
    read: SchemaRef,
    /// Tells whether results are the same.
    compared: KeyEncoder,
    compared_schema: SchemaRef,
    update_before: bool,
    input_retracts: bool,
    rows: RowTable,
    output: SchemaRef,
    keys: BatchKeys,
    failed: FailedRows,
}

/// What the rows see of those in front of them.
enum Frames {
    /// All of them. With `shared`, rows that sort the same have the same results.
    FromStart {
        plan: Box<AggregatePlan>,
        shared: Option<Vec<Shared>>,
    },
    /// So many rows.
    Rows {
        calls: Box<FrameCalls>,
        preceding: u32,
    },
}

/// The partitions of a batch, with the rows that they had before it.
type Touched = Vec<(u32, Vec<RowId>)>;

impl KeyedOperator for SortedOver {
    type Spec = v1::OverAggregate;
    type Tables = Rows;
    const DECLARE: Declare<Self::Spec, Self::Tables> = tables::sorted_over;

    fn check(spec: &Self::Spec) -> Result<()> {
        let broken = spec.preceding.is_some_and(|rows| rows < 0 || !spec.rows);
        let is_valid = !spec.calls.is_empty() && spec.order.is_some() && !broken;
        check_spec(is_valid, "OVER aggregation")
    }

    fn new(spec: &Self::Spec, declared: Self::Tables, context: &OpenContext) -> Result<Self> {
        let [input] = schemas(context)?;
        let (arguments, calls) = narrow(spec, input)?;
        let read = arguments.projected()?;
        let types = result_types(spec, context)?;
        let fields = types.iter().map(|it| Field::new("", it.clone(), true));
        let compared_schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let frames = Frames::new(spec, &calls, &read, types)?;
        let order = Arc::new(SortOrder::new(input, spec.order.as_slice())?);
        Ok(Self {
            rows: order
                .table(&declared, context)?
                .with_upsert_key(spec.upsert_key.as_ref())
                .with_ttl(spec.state_ttl_ms),
            order,
            frames,
            arguments: arguments.indexes().to_vec(),
            read,
            compared: KeyEncoder::whole(&compared_schema)?,
            compared_schema,
            update_before: spec.emit_update_before,
            input_retracts: spec.input_retracts,
            output: context.output_schema.clone(),
            keys: BatchKeys::default(),
            failed: FailedRows::new(&context.info),
        })
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        vec![&mut self.rows]
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        check_kinds(&batch, self.input_retracts, "an OVER")?;
        let state = &mut context.state;
        self.rows
            .resolve_rows(batch.data(), &mut self.keys, state)?;
        self.rows.group(&mut self.keys);
        let before = |slot: &u32| (*slot, self.rows.list(*slot).to_vec());
        let touched: Touched = self.keys.distinct.iter().map(before).collect();
        self.order
            .apply((&batch, &self.keys.slots), &mut self.rows, state)?;
        context.out.emit(self.changes(&touched)?)
    }
}

/// Rows of the touched partitions, as they were and as they are, one sequence behind the other.
#[derive(Default)]
struct Sequences {
    /// Each row once.
    ids: Vec<RowId>,
    /// Place of each row of the sequences in `ids`.
    rows: Vec<u32>,
    /// Number of the sequence, of each of its rows: twice the partition's, and one more for what is now.
    numbers: Vec<u32>,
    /// For each row of the sequences, its place in the other sequence of its partition.
    twins: Vec<Option<u32>>,
}

impl Sequences {
    /// Each row with a frame that begins `preceding` rows in front of it.
    fn sorted(&self, rows: &RecordBatch, preceding: u32) -> Sorted {
        let all: Vec<u32> = (0..self.rows.len() as u32).collect();
        let partitions =
            all.chunk_by(|a, b| self.numbers[*a as usize] == self.numbers[*b as usize]);
        let partitions: Vec<Vec<u32>> = partitions.map(<[u32]>::to_vec).collect();
        let starts = partitions
            .iter()
            .flat_map(|rows| rows.iter().map(move |row| (rows[0], *row)));
        Sorted {
            rows: rows.clone(),
            frames: starts
                .clone()
                .map(|(start, row)| (row.saturating_sub(preceding).max(start), row + 1))
                .collect(),
            positions: starts.collect(),
            partitions,
        }
    }
}

impl Frames {
    fn new(
        spec: &v1::OverAggregate,
        calls: &[v1::OverCall],
        input: &SchemaRef,
        outputs: Vec<DataType>,
    ) -> Result<Self> {
        if let Some(preceding) = spec.preceding {
            return Ok(Self::Rows {
                calls: Box::new(FrameCalls::new(calls, input, outputs, Evaluation::Slide)?),
                preceding: u32::try_from(preceding).unwrap_or(u32::MAX),
            });
        }
        let plan = AggregatePlan::new(running_aggregates(calls, input)?, outputs)?;
        Ok(Self::FromStart {
            plan: Box::new(plan),
            shared: (!spec.rows).then(|| Shared::of(calls)),
        })
    }
}

impl SortedOver {
    fn sequences(&self, touched: &Touched) -> Sequences {
        let mut all = Sequences::default();
        for (number, (slot, before)) in (0..).zip(touched) {
            let (mut old, first) = (all.rows.len(), all.ids.len() as u32);
            all.ids.extend(before);
            all.rows.extend(first..all.ids.len() as u32);
            all.numbers.resize(all.rows.len(), number * 2);
            all.twins.resize(all.rows.len(), None);
            // Both lists are in the same order.
            let mut before = before.iter().peekable();
            for id in self.rows.list(*slot) {
                let is_gone =
                    |it: &&RowId| *it != id && self.rows.sort_key(**it) < self.rows.sort_key(*id);
                old += std::iter::from_fn(|| before.next_if(is_gone)).count();
                let twin = before.next_if_eq(&id).map(|_| old as u32);
                if twin.is_some() {
                    all.twins[old] = Some(all.rows.len() as u32);
                    all.rows.push(all.rows[old]);
                    old += 1;
                } else {
                    all.rows.push(all.ids.len() as u32);
                    all.ids.push(*id);
                }
                all.twins.push(twin);
            }
            all.numbers.resize(all.rows.len(), number * 2 + 1);
        }
        all
    }

    /// The results behind each row of the sequences.
    fn results(
        &self,
        all: &Sequences,
        columns: &[ArrayRef],
        overflows: &mut Overflows,
    ) -> Result<Vec<ArrayRef>> {
        let read = self.arguments.iter().map(|column| columns[*column].clone());
        let read = rows_of(&self.read, read.collect(), all.ids.len())?;
        let read = take_rows(&read, all.rows.clone())?;
        let (plan, shared) = match &self.frames {
            Frames::Rows { calls, preceding } => {
                return calls.results(&all.sorted(&read, *preceding), &read, overflows);
            }
            Frames::FromStart { plan, shared } => (plan, shared),
        };
        let mut accumulators = Accumulators::new(plan)?;
        accumulators.grow(all.numbers.last().map_or(0, |last| *last as usize + 1));
        let prepared = accumulators.prepare(plan, &read, None, &all.numbers)?;
        let partials = accumulators.scan(plan, &read, &prepared, &all.numbers)?;
        let own = results(plan, &partials, overflows)?;
        let Some(shared) = shared else {
            return Ok(own);
        };
        let note = |at: usize| self.rows.note(all.ids[all.rows[at] as usize]);
        let peers = Peers::new(&all.numbers, |a, b| note(a) == note(b));
        let mut ties = vec![0; all.rows.len()];
        for at in (1..ties.len()).filter(|at| all.numbers[*at] == all.numbers[at - 1]) {
            ties[at] = ties[at - 1] + i64::from(peers.is_tie(at));
        }
        peers.results(shared, &own, ties, overflows)
    }

    /// A row is absent while its results overflow, so it has no twin. It is held from the beginning of that to the end.
    fn set_overflows_aside(
        &self,
        all: &mut Sequences,
        columns: &[ArrayRef],
        overflows: &Overflows,
    ) -> Result<()> {
        if overflows.is_empty() {
            return Ok(());
        }
        let holds = self.failed.held().is_some();
        if !holds {
            self.failed.permit(overflows)?;
        }
        let (mut places, mut failures) = (Vec::new(), Vec::new());
        for (place, error) in overflows {
            let twin = all.twins[*place].map(|twin| twin as usize);
            if twin.is_some_and(|twin| overflows.contains_key(&twin)) {
                continue;
            }
            if holds || all.numbers[*place] % 2 == 1 {
                failures.push((places.len(), error));
                places.push(*place);
            }
            if let Some(twin) = twin {
                all.twins[twin] = None;
            }
        }
        let input = Arc::new(Schema::new(&self.output.fields()[..columns.len()]));
        let rows = rows_of(&input, columns.to_vec(), all.ids.len())?;
        let rows = take_rows(&rows, places.iter().map(|place| all.rows[*place]).collect())?;
        self.failed.set_aside(&rows, &failures, |row| {
            Change::of(match all.numbers[places[row]] % 2 {
                0 => RowKind::Delete,
                _ => RowKind::Insert,
            })
        })
    }

    /// What leads from the results that there were to those that there are.
    fn changes(&self, touched: &Touched) -> Result<Batch> {
        let mut all = self.sequences(touched);
        let columns = self.rows.columns(&all.ids)?;
        let mut overflows = Overflows::new();
        let results = self.results(&all, &columns, &mut overflows)?;
        self.set_overflows_aside(&mut all, &columns, &overflows)?;
        let compared = RecordBatch::try_new(self.compared_schema.clone(), results.clone())?;
        let compared = self.compared.encode_batch(&compared)?;
        let (mut kinds, mut rows, mut at) = (Vec::new(), Vec::new(), Vec::new());
        let mut put = |kind, sequence: usize| {
            kinds.push(kind);
            rows.push(all.rows[sequence]);
            at.push(sequence as u32);
        };
        for (place, (number, twin)) in all.numbers.iter().zip(&all.twins).enumerate() {
            match (number % 2 == 1, twin.map(|twin| twin as usize)) {
                _ if overflows.contains_key(&place) => {}
                (false, None) => put(RowKind::Delete, place),
                (true, None) => put(RowKind::Insert, place),
                (true, Some(old)) if compared.get(old) != compared.get(place) => {
                    if self.update_before {
                        put(RowKind::UpdateBefore, old);
                    }
                    put(RowKind::UpdateAfter, place);
                }
                _ => {}
            }
        }
        let (rows, at, length) = (UInt32Array::from(rows), UInt32Array::from(at), kinds.len());
        let mut out = take_arrays(&columns, &rows, None)?;
        out.extend(take_arrays(&results, &at, None)?);
        Batch::with_kinds(rows_of(&self.output, out, length)?, kinds)
    }
}

#[cfg(test)]
mod tests;
