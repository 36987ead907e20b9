//! Runs an operator with keyed state: everything between the runtime's calls and the operator's own logic.

use std::collections::VecDeque;

use weir_common::ids::CheckpointId;
use weir_common::key_group::{KeyGroup, KeyGroupRange};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::state::{EVENT_TIME_LIST, LAYOUT_LIST, TIMERS_LIST, event_time};
use weir_dataflow::{
    Batch, Context as Runtime, Error, KeyedState, MemoryLease, OpenContext, Operator,
    OperatorStates, Output, Result, SnapshotPart, StateTable, StateWrites, Stateful,
};
use weir_layout::tables::Declare;

use super::backend::{Cursor, Protocol, State, prefix_range};
use super::steps::Steps;
use super::weights::Weights;
use super::{FROZEN_ENTRIES, Paging, Pass, Table, WRITE_CHUNK};
use crate::codec::{Reader, VERSION};
use crate::input::indexes;
use crate::page::Page;

/// What a [`KeyedOperator`] works with during a call.
pub struct Context<'a> {
    /// For the operator's tables.
    pub state: State<'a>,
    /// Takes the operator's rows.
    pub out: &'a mut dyn Output,
    /// The wall clock, in milliseconds UTC.
    pub now_ms: i64,
    /// Set this to receive the same watermark again, once there is room downstream. It is not forwarded before.
    pub repeat_watermark: bool,
}

/// The table from which an operator's timers can be derived if a snapshot has none.
pub struct TimerSource {
    pub table: StateTable,
    /// The settings that the timers depend on. They are derived again if this changes.
    pub settings: String,
}

/// An operator with keyed state. The methods without comments are those of [`Operator`] and [`Stateful`].
pub trait KeyedOperator: Send + Sized + 'static {
    /// The operator's message in the job graph.
    type Spec: Clone + Send;

    /// What [`Self::DECLARE`] returns.
    type Tables;

    /// The operator's function in [`weir_layout::tables`].
    const DECLARE: Declare<Self::Spec, Self::Tables>;

    /// Whether snapshots carry the fingerprint as a list, too. Such an operator counts as having state even if its tables are empty.
    const LISTS_FINGERPRINT: bool = true;

    /// Rejects an invalid message.
    fn check(_: &Self::Spec) -> Result<()> {
        Ok(())
    }

    /// Creates the operator with empty tables.
    fn new(spec: &Self::Spec, declared: Self::Tables, context: &OpenContext) -> Result<Self>;

    /// Called once, after the tables are restored.
    fn start(&mut self, _: &mut State<'_>) -> Result<()> {
        Ok(())
    }

    /// All tables, the same ones in every call.
    fn tables(&mut self) -> Vec<&mut dyn Table>;

    /// `Some` if the operator has timers.
    fn timer_source(&self, _: &OpenContext) -> Option<TimerSource> {
        None
    }

    /// Registers the timers for the entries of the [`TimerSource`] that are stored under `keys`.
    fn derive_timers(&mut self, _keys: &[Vec<u8>], _: &mut State<'_>) -> Result<()> {
        Ok(())
    }

    /// Bytes that the operator holds outside its tables.
    fn other_bytes(&self) -> usize {
        0
    }

    fn flush(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Called at a barrier after [`Self::flush`], before the tables are frozen. Adds the state that belongs to no key, and emits nothing.
    fn snapshot(&mut self, _: &mut OperatorStates, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// The numbers of its tables if the operator holds its output until its input ends, and otherwise none.
    fn held_tables(&self) -> Option<Vec<StateTable>> {
        None
    }

    /// The next part of the held output, or `None` at its end.
    fn held_rows(&mut self, _: &mut Pass, _: &mut State<'_>) -> Result<Option<Batch>> {
        Ok(None)
    }

    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()>;

    fn watermark(&mut self, watermark_ms: i64, _: &mut Context<'_>) -> Result<i64> {
        Ok(watermark_ms)
    }

    fn is_complete(&self) -> bool {
        false
    }

    fn before_barrier(&mut self) {}

    fn has_more(&self) -> bool {
        false
    }

    fn emit_more(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    fn tick(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// False if a later tick can have a result without further input.
    fn can_sleep(&self) -> bool {
        true
    }

    fn idle(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    fn table_loaded(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    fn is_waiting(&self) -> bool {
        false
    }

    fn end_of_data(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }
}

/// Nothing wakes an operator whose memory is recalled, so one with a larger cache stays awake.
const MAX_SLEEPING_BYTES: usize = 4 << 20;

/// A [`KeyedOperator`] as an [`Operator`].
pub struct Keyed<O: KeyedOperator> {
    spec: O::Spec,
    open: Option<(O, Protocol, MemoryLease)>,
    inputs: usize,
    fingerprint: String,
    /// The layer's own lists in every snapshot.
    lists: OperatorStates,
    paging: Paging,
    /// The encoders of [`Paging::keys`]. Empty if the operator has no tables.
    keys: Vec<KeyEncoder>,
    /// The rows that the operator has not received yet, with the numbers of their inputs.
    waiting: VecDeque<(usize, Steps)>,
    /// The watermark that the operator wants to receive again.
    repeated_ms: Option<i64>,
    /// Each tick deletes only a part of what has expired.
    has_ttl: bool,
    /// For [`EVENT_TIME_LIST`]. `None` while it is unknown, after a restore from a snapshot without that list.
    event_time_ms: Option<i64>,
    /// If the operator holds its output: an empty one, which replaces it when that has been emitted.
    emptied: Option<O>,
    /// `Some` while the held output is being emitted.
    pass: Option<Pass>,
}

impl<O: KeyedOperator> Keyed<O> {
    /// # Errors
    /// If the message is invalid.
    pub fn new(spec: &O::Spec) -> Result<Self> {
        O::check(spec)?;
        Ok(Self {
            spec: spec.clone(),
            open: None,
            inputs: 0,
            fingerprint: String::new(),
            lists: OperatorStates::default(),
            paging: Paging::default(),
            keys: Vec::new(),
            waiting: VecDeque::new(),
            repeated_ms: None,
            has_ttl: false,
            event_time_ms: None,
            emptied: None,
            pass: None,
        })
    }

    /// Divides the input into steps.
    pub(crate) fn with_paging(self, paging: Paging) -> Self {
        Self { paging, ..self }
    }

    fn call<T>(
        &mut self,
        runtime: &mut Runtime<'_>,
        call: impl FnOnce(&mut O, &mut Context<'_>) -> Result<T>,
    ) -> Result<T> {
        let Some((operator, protocol, lease)) = &mut self.open else {
            return Err(Error::internal("an operator was not opened"));
        };
        let mut context = Context {
            state: State {
                backend: &mut *runtime.state,
                protocol,
                now_ms: runtime.now_ms,
            },
            out: &mut *runtime.out,
            now_ms: runtime.now_ms,
            repeat_watermark: false,
        };
        let result = call(operator, &mut context)?;
        lease.record(operator.other_bytes() + protocol.table_bytes);
        Ok(result)
    }

    /// As [`Self::call`], and then keeps the operator within its budget.
    pub(crate) fn run<T>(
        &mut self,
        runtime: &mut Runtime<'_>,
        call: impl FnOnce(&mut O, &mut Context<'_>) -> Result<T>,
    ) -> Result<T> {
        if let Some((operator, protocol, lease)) = &mut self.open {
            protocol.set_budget(lease.budget(), operator.has_more());
        }
        let is_pinned = self.is_pinned();
        self.call(runtime, |operator, context| {
            let result = call(operator, context)?;
            if !is_pinned {
                fit(operator, &mut context.state)?;
            }
            Ok(result)
        })
    }

    /// Whether the operator has to finish something before it takes more rows.
    fn is_emitting(&self) -> bool {
        self.repeated_ms.is_some()
            || self.pass.is_some()
            || self.open.as_ref().is_some_and(|open| open.0.has_more())
    }

    /// Processes one step of the waiting rows, and more of them while there is room.
    fn process_waiting(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        loop {
            if self.paging.every_change {
                self.process_page_of_steps(runtime)?;
            } else {
                self.process_step(runtime)?;
            }
            if self.waiting.is_empty() || self.is_emitting() || !runtime.out.has_room()? {
                return Ok(());
            }
        }
    }

    fn process_step(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        let Some((input, mut steps)) = self.waiting.pop_front() else {
            return Ok(());
        };
        self.run(runtime, |operator, context| {
            operator.process(input, steps.next(&context.state)?, context)
        })?;
        if !steps.is_empty() {
            self.waiting.push_front((input, steps));
        }
        Ok(())
    }

    /// Steps of distinct keys can be tiny, so their results are joined into one batch.
    fn process_page_of_steps(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        let mut results = Vec::<Batch>::new();
        let open = self.open.as_ref();
        let mut page = open.map_or(Page::new(0), |open| open.1.page());
        while !page.is_full() && !self.waiting.is_empty() && !self.is_emitting() {
            let known = results.len();
            self.process_step(&mut Runtime {
                state: &mut *runtime.state,
                out: &mut results,
                now_ms: runtime.now_ms,
            })?;
            for rows in &results[known..] {
                page.add(rows.num_rows(), rows.data_bytes());
            }
        }
        if results.is_empty() {
            return Ok(());
        }
        let joined = Batch::concat(&results)?;
        drop(results);
        runtime.out.emit(joined)
    }

    /// Processes all waiting rows, without regard to room.
    pub(crate) fn finish_input(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        while !self.waiting.is_empty() {
            self.emit_more(runtime)?;
        }
        Ok(())
    }

    fn pass_watermark(&mut self, watermark_ms: i64, runtime: &mut Runtime<'_>) -> Result<i64> {
        let (forwarded_ms, repeats) = self.run(runtime, |operator, context| {
            let forwarded_ms = operator.watermark(watermark_ms, context)?;
            Ok((forwarded_ms, context.repeat_watermark))
        })?;
        self.repeated_ms = repeats.then_some(watermark_ms);
        Ok(forwarded_ms)
    }

    /// Whether the slots of the cache must stay as they are.
    fn is_pinned(&self) -> bool {
        self.pass.as_ref().is_some_and(Pass::is_cached)
    }

    /// Emits a part of the held output. After the last one it deletes the state, so that no later snapshot has these rows.
    fn emit_held(&mut self, mut pass: Pass, runtime: &mut Runtime<'_>) -> Result<()> {
        let mut emptied = self.emptied.take();
        self.pass = self.call(runtime, |operator, context| {
            let state = &mut context.state;
            if let Some(rows) = operator.held_rows(&mut pass, state)? {
                pass.adapt(&rows, state);
                context.out.emit(rows)?;
                return Ok(Some(pass));
            }
            state.write(StateWrites::default())?;
            for table in operator.held_tables().unwrap_or_default() {
                clear(table, state)?;
            }
            if let Some(emptied) = emptied.take() {
                *operator = emptied;
            }
            Ok(None)
        })?;
        self.emptied = emptied;
        self.run(runtime, |_, _| Ok(()))
    }
}

fn fit(operator: &mut impl KeyedOperator, state: &mut State<'_>) -> Result<()> {
    let other_bytes = operator.other_bytes();
    state.fit(&mut operator.tables(), other_bytes)
}

impl<O: KeyedOperator> Operator for Keyed<O> {
    fn open(&mut self, context: OpenContext, backend: &mut dyn KeyedState) -> Result<()> {
        let declaration = O::DECLARE(&self.spec, &context.input_schemas)?;
        let mut operator = O::new(&self.spec, declaration.tables, &context)?;
        if operator.held_tables().is_some() {
            let declaration = O::DECLARE(&self.spec, &context.input_schemas)?;
            self.emptied = Some(O::new(&self.spec, declaration.tables, &context)?);
        }
        self.inputs = context.input_schemas.len();
        self.event_time_ms = match event_time(context.restored.get(EVENT_TIME_LIST)) {
            // What a job reads after the end of an earlier job's input is not late.
            Some(i64::MAX) => Some(i64::MIN),
            None if context.restored_at_ms.is_none() => Some(i64::MIN),
            restored => restored.map(|time_ms| context.restored_event_time(time_ms)),
        };
        self.fingerprint = declaration.fingerprint;
        self.has_ttl = operator.tables().iter().any(|table| table.has_ttl());
        let tables = operator.tables().len();
        if O::LISTS_FINGERPRINT && tables > 0 {
            check_fingerprint(&context, &self.fingerprint)?;
            self.lists.put_union(LAYOUT_LIST, self.fingerprint.clone());
        }
        let mut source = operator.timer_source(&context);
        if let Some(TimerSource { settings, .. }) = &source {
            let item = timers_item(context.info.key_groups(), settings);
            self.lists.put_union(TIMERS_LIST, item);
            if backend.is_empty() || has_timers(&context, settings)? {
                source = None;
            }
        }
        let mut protocol = Protocol::new(tables, context.memory_bytes);
        if tables > 0 {
            (protocol.weights, protocol.cost) =
                (Weights::restore(&context.restored), self.paging.cost);
            let keys = context.input_schemas.iter().zip(&self.paging.keys);
            let keys = keys.map(|(input, key)| KeyEncoder::new(input, &indexes(key)));
            self.keys = keys.collect::<Result<_>>()?;
        }
        let mut state = State {
            backend,
            protocol: &mut protocol,
            now_ms: context.clock.now_ms(),
        };
        restore(&mut operator, &context, source, &mut state)?;
        operator.start(&mut state)?;
        state.measure(&operator.tables());
        let mut lease = context.lease_memory();
        lease.record(operator.other_bytes() + protocol.table_bytes);
        self.open = Some((operator, protocol, lease));
        Ok(())
    }

    fn process(&mut self, input: usize, batch: Batch, runtime: &mut Runtime<'_>) -> Result<()> {
        if input >= self.inputs {
            return Err(Error::Internal(format!("an operator has no input {input}")));
        }
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let Some((operator, protocol, _)) = &mut self.open else {
            return Err(Error::internal("an operator was not opened"));
        };
        if self.emptied.is_none() && operator.held_tables().is_some() {
            let message = "an operator received rows after it had emitted its final ones";
            return Err(Error::internal(message));
        }
        let (key, every_change) = (self.keys.get(input), self.paging.every_change);
        key.map_or(Ok(()), |key| protocol.weights.learn(&batch, key))?;
        if !every_change
            && !protocol.weighs_rows()
            && self.waiting.is_empty()
            && !operator.has_more()
        {
            return self.run(runtime, |operator, context| {
                operator.process(input, batch, context)
            });
        }
        let steps = Steps::new(batch, key, every_change, protocol)?;
        self.waiting.push_back((input, steps));
        if self.is_emitting() {
            return Ok(());
        }
        self.process_waiting(runtime)
    }

    fn watermark(&mut self, watermark_ms: i64, runtime: &mut Runtime<'_>) -> Result<i64> {
        // The waiting rows came before it. It is repeated when they are processed.
        if !self.waiting.is_empty() {
            return Ok(watermark_ms);
        }
        self.event_time_ms = self.event_time_ms.max(Some(watermark_ms));
        // Held rows precede the final watermark, or a window would drop them.
        if watermark_ms == i64::MAX && self.emptied.is_some() {
            self.pass = Some(self.call(runtime, |operator, context| {
                Pass::start(&mut operator.tables(), &mut context.state)
            })?);
            return Ok(watermark_ms);
        }
        self.pass_watermark(watermark_ms, runtime)
    }

    fn before_barrier(&mut self) {
        if let Some((operator, ..)) = &mut self.open {
            operator.before_barrier();
        }
    }

    fn has_more(&self) -> bool {
        self.is_emitting() || !self.waiting.is_empty()
    }

    fn emit_more(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        if let Some(pass) = self.pass.take() {
            self.emit_held(pass, runtime)
        } else if self.open.as_ref().is_some_and(|open| open.0.has_more()) {
            self.run(runtime, O::emit_more)
        } else if let Some(watermark_ms) = self.repeated_ms {
            self.pass_watermark(watermark_ms, runtime).map(drop)
        } else {
            self.process_waiting(runtime)
        }
    }

    fn tick(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        self.run(runtime, |operator, context| {
            operator.tick(context)?;
            let state = &mut context.state;
            if state.is_in_snapshot() {
                return Ok(());
            }
            let mut tables = operator.tables();
            tables
                .iter_mut()
                .try_for_each(|table| table.expire(state))?;
            state.compact(&mut tables)
        })
    }

    fn can_sleep(&self) -> bool {
        let is_passive = self.open.as_ref().is_some_and(|open| open.0.can_sleep());
        is_passive && !self.has_ttl && self.memory_bytes() <= MAX_SLEEPING_BYTES
    }

    fn idle(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        self.finish_input(runtime)?;
        self.run(runtime, O::idle)
    }

    fn table_loaded(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        self.run(runtime, O::table_loaded)
    }

    fn is_waiting(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.0.is_waiting())
    }

    fn end_of_data(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        self.run(runtime, O::end_of_data)
    }

    fn flush(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        self.run(runtime, O::flush)
    }

    fn snapshot(&mut self, _: CheckpointId, runtime: &mut Runtime<'_>) -> Result<SnapshotPart> {
        let mut states = self.lists.clone();
        if let Some(time_ms) = self.event_time_ms {
            states.put_union(EVENT_TIME_LIST, time_ms.to_be_bytes());
        }
        self.call(runtime, |operator, context| {
            operator.flush(context)?;
            operator.snapshot(&mut states, context)?;
            context.state.protocol.weights.put(&mut states);
            let mut tables = operator.tables();
            tables.iter().for_each(|table| table.put_lists(&mut states));
            context.state.begin_snapshot(&mut tables)
        })?;
        Ok(SnapshotPart {
            states,
            deferred: None,
        })
    }

    fn memory_bytes(&self) -> usize {
        let open = self.open.as_ref();
        open.map_or(0, |(operator, protocol, _)| {
            operator.other_bytes() + protocol.table_bytes
        })
    }

    fn stateful(&mut self) -> Option<&mut dyn Stateful> {
        Some(self)
    }
}

impl<O: KeyedOperator> Stateful for Keyed<O> {
    fn state_schema(&self) -> String {
        self.fingerprint.clone()
    }

    fn write_frozen(&mut self, runtime: &mut Runtime<'_>) -> Result<bool> {
        // A pass finishes the snapshot when it starts.
        if self.is_pinned() {
            return Ok(false);
        }
        self.call(runtime, |operator, context| {
            let mut tables = operator.tables();
            if context.state.write_snapshot(&mut tables, FROZEN_ENTRIES)? {
                return Ok(true);
            }
            context.state.compact(&mut tables)?;
            context.state.measure(&tables);
            Ok(false)
        })
    }

    fn release_memory(&mut self, runtime: &mut Runtime<'_>) -> Result<()> {
        match self.open.as_mut().is_some_and(|open| open.2.is_recalled()) {
            true => self.run(runtime, |_, _| Ok(())),
            false => Ok(()),
        }
    }

    fn is_complete(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.0.is_complete())
    }
}

/// Restores the tables, and derives the timers from `source` if it is given.
fn restore(
    operator: &mut impl KeyedOperator,
    context: &OpenContext,
    source: Option<TimerSource>,
    state: &mut State<'_>,
) -> Result<()> {
    let mut room = context.preload_bytes();
    for table in operator.tables() {
        // A version that does not know the table has left it out of date.
        if let Some(number) = table.derived().filter(|_| source.is_some()) {
            clear(number, state)?;
        }
        table.restore(context, room, state)?;
        room = room.saturating_sub(table.memory());
    }
    let Some(source) = source else {
        return Ok(());
    };
    let (mut cursor, mut has_more) = (Cursor::default(), true);
    while has_more {
        let (mut keys, mut page, limits) = (Vec::new(), state.page(), (WRITE_CHUNK, usize::MAX));
        has_more = cursor.page(source.table, limits, state, &mut |_, key, value| {
            keys.push(key.to_vec());
            Ok(page.admit(value.len()))
        })?;
        operator.derive_timers(&keys, state)?;
        fit(operator, state)?;
    }
    Ok(())
}

pub(super) fn clear(table: StateTable, state: &mut State<'_>) -> Result<()> {
    if !state.has_entries(table)? {
        return Ok(());
    }
    let KeyGroupRange { first, last } = state.backend.key_groups();
    let ranges = (first..=last).map(|group| prefix_range(table, group, Vec::new()));
    state.write(StateWrites::of_ranges(ranges.collect()))
}

/// An item of [`TIMERS_LIST`]: the version, the first and last key group (big-endian), and the settings.
fn timers_item(groups: KeyGroupRange, settings: &str) -> Vec<u8> {
    let [first, last] = [groups.first, groups.last].map(KeyGroup::to_be_bytes);
    [&[VERSION][..], &first, &last, settings.as_bytes()].concat()
}

/// Whether the snapshot has timers for all key groups. During an upgrade, subtasks of two versions can write one snapshot.
fn has_timers(context: &OpenContext, settings: &str) -> Result<bool> {
    let mut covered = Vec::new();
    for item in context.restored.get(TIMERS_LIST) {
        let mut reader = Reader::new(item)?;
        let [first, last] = [reader.array()?, reader.array()?].map(KeyGroup::from_be_bytes);
        if reader.0 == settings.as_bytes() {
            covered.push(first..=last);
        }
    }
    let KeyGroupRange { first, last } = context.info.key_groups();
    Ok((first..=last).all(|group| covered.iter().any(|range| range.contains(&group))))
}

fn check_fingerprint(context: &OpenContext, expected: &str) -> Result<()> {
    let mut stored = context.restored.get(LAYOUT_LIST).iter();
    match stored.find(|found| **found != expected.as_bytes()) {
        None => Ok(()),
        Some(found) => Err(Error::Restore(format!(
            "the state of operator '{}' is incompatible with the snapshot. In the snapshot: \
             {}. In the job: {expected}",
            context.info.name,
            String::from_utf8_lossy(found),
        ))),
    }
}
