//! GROUP BY without a window: keeps a result a key for ever and emits how each batch changes it.

pub(crate) mod changelog;
mod empty_result;
pub(crate) mod preview;

use std::sync::Arc;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::interleave;
use arrow::datatypes::{DataType, Schema, SchemaRef};
use weir_dataflow::agg::{CallPlan, LAST_ROW};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Batch, Error, OpenContext, Result, StateTable};
use weir_layout::tables::{self, Declare, Groups};
use weir_proto::v1;
use weir_proto::v1::group_aggregate::EmptyResult;
use weir_proto::v1::window_aggregate::Phase;

use crate::accumulator::{AggregatePlan, Collection, Overflows, results};
use crate::failed_rows::FailedRows;
use crate::input::{check_kinds, indexes, require, types_of};
use crate::state::{
    AggregateTable, BatchKeys, Context, Keyed, KeyedOperator, Pass, State, Table, rows_of,
};
use crate::unique_keys::UniqueKeys;
use changelog::{Emission, Touched};
use empty_result::{Total, totals};

/// Groups that a LOCAL phase collects at most before it hands them on.
const LOCAL_GROUPS: usize = 1 << 16;

/// See [`v1::GroupAggregate`].
pub type GroupAggregateOperator = Keyed<GroupAggregate>;

/// Emits at most one change per key and batch or, with `EVERY_CHANGE`, one per row. That requires the phase SINGLE and an
/// insert-only input.
pub struct GroupAggregate<const EVERY_CHANGE: bool = false> {
    spec: v1::GroupAggregate,
    store: AggregateTable,
    /// The primitive that keeps whole rows, if only those can be taken back.
    kept_rows: Option<usize>,
    unique_keys: Option<UniqueKeys>,
    encoder: KeyEncoder,
    output: SchemaRef,
    keys: BatchKeys,
    failed: FailedRows,
    totals: Vec<Total>,
}

/// The primitive of a [`LAST_ROW`].
fn kept_rows(calls: &[v1::AggregateCall], plan: &AggregatePlan) -> Option<usize> {
    let place = calls.iter().position(|call| call.function == LAST_ROW)?;
    match plan.declared.parts.calls.get(place) {
        Some(CallPlan::Value(primitive)) => Some(*primitive),
        _ => None,
    }
}

/// Types of the results, which stand behind the keys in the output.
fn output_types(schema: &Schema, spec: &v1::GroupAggregate) -> Result<Vec<DataType>> {
    let (keys, calls) = (spec.key_columns.len(), spec.aggregates.len());
    let fields = schema.fields().get(keys..keys + calls).ok_or_else(|| {
        Error::Config(format!(
            "an aggregation of {keys} keys and {calls} calls has {} columns",
            schema.fields().len()
        ))
    })?;
    Ok(types_of(fields))
}

impl<const EVERY_CHANGE: bool> KeyedOperator for GroupAggregate<EVERY_CHANGE> {
    type Spec = v1::GroupAggregate;
    type Tables = Groups;
    const DECLARE: Declare<Self::Spec, Self::Tables> = tables::group_aggregate;

    fn check(spec: &Self::Spec) -> Result<()> {
        let message = "an aggregation of an updating input has only the phase SINGLE";
        let is_single = spec.phase() == Phase::Single;
        require(is_single || !spec.input_retracts, message)
    }

    fn new(spec: &Self::Spec, groups: Self::Tables, context: &OpenContext) -> Result<Self> {
        let encoder = groups.key.encoder()?;
        let phase = spec.phase();
        let outputs = match phase {
            Phase::Local => Vec::new(),
            _ => output_types(&context.output_schema, spec)?,
        };
        let mut plan = AggregatePlan::new(groups.aggregates, outputs)?;
        plan.row_key = spec.row_key.as_ref().map(|key| indexes(&key.columns));
        let is_local = phase == Phase::Local;
        let ttl_ms = if is_local { 0 } else { spec.state_ttl_ms };
        Ok(Self {
            spec: spec.clone(),
            kept_rows: kept_rows(&spec.aggregates, &plan),
            unique_keys: UniqueKeys::of(&spec.aggregates, &plan, &context.info)?,
            store: AggregateTable::new(Arc::new(plan), context)?.with_ttl(ttl_ms),
            totals: totals(spec, &encoder, context)?,
            encoder,
            output: context.output_schema.clone(),
            keys: BatchKeys::default(),
            failed: FailedRows::new(&context.info),
        })
    }

    fn start(&mut self, state: &mut State<'_>) -> Result<()> {
        if self.spec.holds_output {
            self.add_totals(EmptyResult::FromStart, state)?;
        }
        Ok(())
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        match self.is_local() {
            true => Vec::new(),
            false => vec![&mut self.store],
        }
    }

    fn other_bytes(&self) -> usize {
        if self.is_local() {
            self.store.memory()
        } else {
            0
        }
    }

    fn held_tables(&self) -> Option<Vec<StateTable>> {
        self.spec.holds_output.then(|| self.store.numbers())
    }

    fn held_rows(&mut self, pass: &mut Pass, state: &mut State<'_>) -> Result<Option<Batch>> {
        let Some(slots) = self.store.next_slots(pass, state)? else {
            return Ok(None);
        };
        let mut columns = self.store.decode_keys(&self.encoder, &slots)?;
        let (keys, mut overflows) = (columns.len(), Overflows::new());
        columns.extend(self.store.results(&slots, &mut overflows)?);
        let results = keys..columns.len();
        let rows = rows_of(&self.output, columns, slots.len())?;
        let rows = self.failed.fitting(rows, results, &overflows)?;
        Ok(Some(Batch::inserts(rows)))
    }

    fn process(&mut self, _: usize, mut batch: Batch, context: &mut Context<'_>) -> Result<()> {
        check_kinds(&batch, self.spec.input_retracts, "an aggregation")?;
        if self.unique_keys.is_some() {
            batch = self.admit(batch, &mut context.state)?;
            if batch.num_rows() == 0 {
                return Ok(());
            }
        }
        self.keys.encode(&self.encoder, batch.data())?;
        self.store.resolve(&mut self.keys, &mut context.state)?;
        if let Some(primitive) = self.kept_rows.filter(|_| self.spec.row_key.is_some())
            && let (stored, argument) = self.collection(primitive)?
            && let Some(rewritten) = stored.retract_by_key(&batch, argument, &self.keys.slots)?
        {
            batch = rewritten;
            if batch.num_rows() == 0 {
                return Ok(());
            }
            self.keys.encode(&self.encoder, batch.data())?;
            self.store.resolve(&mut self.keys, &mut context.state)?;
        }
        self.store.group(&mut self.keys);
        if self.spec.holds_output {
            let (slots, state) = (&self.keys.slots, &mut context.state);
            self.store.count(batch.data(), None, slots, state)?;
            for slot in &self.keys.distinct {
                self.store.set_alive(*slot, true);
            }
            return Ok(());
        }
        let only_grows = self.only_grows(batch.data());
        let mut changes = match EVERY_CHANGE {
            true => self.count_each(batch.data(), &mut context.state)?,
            false => self.count(&batch, only_grows, &mut context.state)?,
        };
        if self.is_local() {
            let is_full = self.store.memory() > context.state.page_bytes() || self.store.is_full();
            return match is_full || self.store.accumulators().len() >= LOCAL_GROUPS {
                true => self.emit_partials(context),
                false => Ok(()),
            };
        }
        self.note_emptied_totals();
        let keys = batch.data().project(self.encoder.columns())?;
        changes.set_overflows_aside(&keys, &[], &self.failed)?;
        let emission = Emission {
            update_before: self.spec.emit_update_before,
            // Also what stays the same tells the operators behind that their state is needed.
            unchanged: self.spec.state_ttl_ms > 0 || only_grows,
        };
        let changelog = changes.changelog(keys.columns(), &self.output, emission)?;
        context.out.emit(changelog)
    }

    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        if watermark_ms == i64::MAX {
            self.emit_totals(EmptyResult::FromStart, context)?;
        }
        self.emit_partials(context).map(|()| watermark_ms)
    }

    fn tick(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.emit_totals(self.spec.empty_result(), context)?;
        self.emit_partials(context)
    }

    fn end_of_data(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.emit_partials(context)
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.emit_totals(self.spec.empty_result(), context)?;
        self.emit_partials(context)
    }
}

impl<const EVERY_CHANGE: bool> GroupAggregate<EVERY_CHANGE> {
    fn is_local(&self) -> bool {
        self.spec.phase() == Phase::Local
    }

    /// Leaves out the rows on which JSON_OBJECTAGG would fail.
    pub(crate) fn admit(&mut self, batch: Batch, state: &mut State<'_>) -> Result<Batch> {
        let Some(unique_keys) = &self.unique_keys else {
            return Ok(batch);
        };
        self.keys.encode(&self.encoder, batch.data())?;
        // This ends the groups that have expired.
        self.store.resolve(&mut self.keys, state)?;
        unique_keys.admit(&batch, &self.keys, &[&self.store], state)
    }

    /// Counts insertions, and returns the change caused by each one.
    fn count_each(&mut self, rows: &RecordBatch, state: &mut State<'_>) -> Result<Touched> {
        // A row's previous result is in `initial` (array 0) or, after the group's first row, in `after` (array 1).
        let mut latest = Vec::from_iter((0..self.keys.distinct.len()).map(|group| (0, group)));
        let (mut previous, mut existence) = (Vec::new(), Vec::new());
        for (row, (slot, group)) in self.keys.slots.iter().zip(&self.keys.groups).enumerate() {
            let place = std::mem::replace(&mut latest[*group as usize], (1, row));
            existence.push((place.0 == 1 || self.store.is_alive(*slot), true));
            previous.push(place);
        }
        let mut overflows = <[Overflows; 2]>::default();
        let initial = self.store.results(&self.keys.distinct, &mut overflows[0])?;
        let partials = self.store.scan(rows, &self.keys.slots, state)?;
        let after = results(self.store.plan(), &partials, &mut overflows[1])?;
        if overflows.iter().any(|rows| !rows.is_empty()) {
            let error = |(array, place): &(usize, usize)| overflows[*array].get(place).cloned();
            let errors = previous.iter().map(error).enumerate();
            overflows[0] =
                Overflows::from_iter(errors.filter_map(|(row, text)| Some((row, text?))));
        }
        let both = initial.iter().zip(&after);
        let before = both.map(|(initial, after)| interleave(&[initial, after], &previous));
        let before = before.collect::<Result<_, _>>()?;
        Ok(Touched {
            rows: UInt32Array::from_iter_values(0..rows.num_rows() as u32),
            existence,
            before,
            after,
            overflows,
        })
    }

    /// Whether each of these rows makes a collected result longer, and no previous result is emitted. It need not be built then.
    fn only_grows(&self, rows: &RecordBatch) -> bool {
        let declared = &self.store.plan().declared;
        let takes_all = |call: &CallPlan| {
            let (CallPlan::List(at)
            | CallPlan::Multiset {
                bag: at,
                distinct: false,
            }) = *call
            else {
                return false;
            };
            let values = &declared.parts.primitives[at];
            let has_no_nulls = |column: usize| rows.column(column).logical_null_count() == 0;
            values.filter.is_none() && !values.distinct && values.argument.is_some_and(has_no_nulls)
        };
        let retracts = self.spec.input_retracts
            || self.spec.emit_update_before
            || self.failed.diverts_errors()
            || self.failed.held().is_some_and(|held| !held.is_empty());
        !retracts && declared.partials.is_none() && declared.parts.calls.iter().any(takes_all)
    }

    /// Counts the rows of a batch, and gives what that changed.
    fn count(&mut self, batch: &Batch, only_grows: bool, state: &mut State<'_>) -> Result<Touched> {
        let rows = UInt32Array::from(self.keys.first_rows.clone());
        let touched = &self.keys.distinct;
        let alive_before = Vec::from_iter(touched.iter().map(|slot| self.store.is_alive(*slot)));
        let mut overflows = <[Overflows; 2]>::default();
        let compared = if only_grows { &[][..] } else { touched };
        let mut before = self.store.results(compared, &mut overflows[0])?;
        let signs = self.signs(batch)?;
        self.store
            .count(batch.data(), signs.as_deref(), &self.keys.slots, state)?;
        let after = self.store.results(touched, &mut overflows[1])?;
        // A group that overflows is deleted, for which its key is enough.
        if only_grows && !overflows[1].is_empty() {
            before.clone_from(&after);
        }
        self.store.end_emptied(touched, state)?;
        let mut existence = Vec::with_capacity(touched.len());
        for (slot, before) in touched.iter().zip(alive_before) {
            let now = self.store.has_rows(*slot);
            self.store.set_alive(*slot, now);
            existence.push((before, now));
        }
        Ok(Touched {
            rows,
            existence,
            before,
            after,
            overflows,
        })
    }

    fn collection(&self, primitive: usize) -> Result<(&Collection, usize)> {
        let plan = self.store.plan();
        self.store.accumulators().collection(plan, primitive)
    }

    /// +1 or -1 a row; 0 for a retraction from a group that has no row (Flink passes over it, too). `None`: all +1.
    fn signs(&self, batch: &Batch) -> Result<Option<Vec<i8>>> {
        let plan = self.store.plan();
        let (Some(kinds), Some(row_count)) = (batch.kinds(), plan.declared.row_count) else {
            return Ok(None);
        };
        if let Some(primitive) = self.kept_rows {
            let (stored, argument) = self.collection(primitive)?;
            let values = batch.data().column(argument);
            return stored.signs(&self.keys.slots, kinds, values).map(Some);
        }
        let count = |slot: &u32| self.store.accumulators().count(row_count, *slot);
        let mut counts: Vec<i64> = self.keys.distinct.iter().map(count).collect();
        let sign = |(kind, group): (&weir_dataflow::RowKind, &u32)| {
            let count = &mut counts[*group as usize];
            let sign = if kind.is_retraction() {
                -i8::from(*count > 0)
            } else {
                1
            };
            *count += i64::from(sign);
            sign
        };
        let signs = kinds.iter().zip(&self.keys.groups).map(sign);
        Ok(Some(signs.collect()))
    }

    /// LOCAL: emits what was collected, and forgets it.
    fn emit_partials(&mut self, context: &mut Context<'_>) -> Result<()> {
        if !self.is_local() || self.store.accumulators().len() == 0 {
            return Ok(());
        }
        let slots: Vec<u32> = (0..self.store.accumulators().len() as u32).collect();
        let accumulators = self.store.accumulators();
        let (slots, partials) = accumulators.for_global_phase(self.store.plan(), &slots)?;
        let mut columns = self.store.decode_keys(&self.encoder, &slots)?;
        columns.extend(partials);
        let data = rows_of(&self.output, columns, slots.len())?;
        self.store = self.store.emptied()?;
        context.out.emit(Batch::inserts(data))
    }
}

#[cfg(test)]
mod tests;
