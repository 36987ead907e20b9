//! Joins a batch with the stored rows of the other inputs, in steps of bounded memory and output.
//!
//! A batch is processed in chunks whose partners fit into the cache together; normally it is one chunk. A single row whose partners
//! do not fit meets them page by page. Rows are always joined in their order, and are stored when their chunk is complete.

use std::ops::{Range, RangeInclusive};

use arrow::datatypes::SchemaRef;
use weir_dataflow::key::EncodedKeys;
use weir_dataflow::{Batch, Error, OpenContext, Result, RowKind};
use weir_layout::tables::JoinSide;
use weir_proto::v1;

use super::chunk::Chunk;
use super::comparison::Comparison;
use super::keys::JoinKeys;
use super::output::Changes;
use super::primary_key::PrimaryKey;
use super::probe::{Condition, Pairs};
use super::search::{Search, Wanted};
use crate::page::Page;
use crate::state::{Context, JoinTable, Pages, State, Ttl};

/// Steps of a call that need no room downstream. An ordinary batch takes no more, so it never delays an unaligned checkpoint.
const FREE_STEPS: usize = 5;
/// Steps after which a call returns, so that the slot's other subtasks get their turn.
const MOST_STEPS: usize = 256;

/// Whether a call that has taken so many steps may take another.
pub fn may_go_on(steps: usize, context: &mut Context<'_>) -> Result<bool> {
    Ok(steps < FREE_STEPS || (steps < MOST_STEPS && context.out.has_room()?))
}

/// What distinguishes a kind of join.
pub trait Rule {
    /// Called before a chunk is joined.
    fn start(&mut self, _: &mut Chunk, _: &mut JoinTable) -> Result<()> {
        Ok(())
    }

    /// The times of the entries that these rows of the chunk can pair with. `None` if the join ignores time.
    fn span(&self, _rows: Range<usize>) -> Option<RangeInclusive<i64>> {
        None
    }

    /// The partners that a row of the chunk has to meet.
    fn wanted(&self, chunk: &Chunk, row: usize) -> Wanted;

    /// Adds the effect of some pairs to `changes`, and to the match counts. The rows `finished` have no pairs after these.
    fn apply(
        &self,
        chunk: &mut Chunk,
        pairs: (&Pairs, Range<usize>),
        store: &mut JoinTable,
        changes: &mut Changes,
    );

    /// Stores the rows of a joined chunk.
    fn keep(&mut self, chunk: &Chunk, keys: &JoinKeys, store: &mut JoinTable);
}

/// An input of a join.
pub struct Input<'a> {
    pub ttl: Option<Ttl>,
    pub primary_key: &'a [u32],
    pub retracts: bool,
    /// Whether the retraction of an unknown primary key is joined.
    pub forwards_unknown: bool,
    /// See [`v1::Join::left_captured`].
    pub is_captured: bool,
}

/// See the module.
pub struct Joiner<R> {
    pub rule: R,
    pub store: JoinTable,
    pub output: SchemaRef,
    pub search: Search,
    keys: JoinKeys,
    primary_keys: Vec<Option<PrimaryKey>>,
    condition: Option<Condition>,
    /// The input, the rows after the current chunk, and their time of arrival.
    waiting: Option<(usize, Batch, i64)>,
    /// The most rows in a chunk. It shrinks when partners do not fit, and grows back gradually.
    chunk_rows: usize,
    chunk: Option<Chunk>,
    /// `Some` while the chunk is joined in pages.
    pages: Option<Pages>,
    pairs: Pairs,
    changes: Changes,
    /// The buffer of the last chunk.
    spare: EncodedKeys,
}

impl<R: Rule> Joiner<R> {
    /// # Errors
    /// If the keys or the condition do not fit the operator's inputs.
    pub fn new(
        rule: R,
        sides: &[JoinSide],
        inputs: &[Input<'_>],
        (null_safe, condition): (&[bool], Option<&v1::Expr>),
        context: &OpenContext,
    ) -> Result<Self> {
        let schemas = &context.input_schemas;
        let declared = || sides.iter().zip(inputs);
        let timed = declared().map(|(side, input)| (side, input.ttl.clone()));
        let mut store = JoinTable::new(timed, context)?;
        let primary_keys = (declared().zip(&mut store.sides))
            .map(|((declared, input), side)| PrimaryKey::new(&declared.key, input, side))
            .collect::<Result<_>>()?;
        Ok(Self {
            rule,
            store,
            output: context.output_schema.clone(),
            keys: JoinKeys::new(sides, null_safe)?,
            primary_keys,
            condition: Condition::new(condition, schemas, &context.info)?,
            search: Search::new(Comparison::find(condition, schemas)?, condition.is_some()),
            waiting: None,
            chunk_rows: usize::MAX,
            chunk: None,
            pages: None,
            pairs: Pairs::new(sides.len()),
            changes: Changes::default(),
            spare: EncodedKeys::default(),
        })
    }

    /// Stores the rows of this input even if their key is NULL.
    pub fn storing_nulls(mut self, input: Option<usize>) -> Self {
        self.keys.storing_nulls = input;
        self
    }

    /// Whether a pair can fail although the compared values of both its rows can be computed.
    pub fn can_fail_unseen(&self) -> bool {
        match &self.search.comparison {
            Some(comparison) => comparison.rest_can_fail,
            None => self.condition.iter().any(Condition::can_fail),
        }
    }

    /// Starts to join a batch. If that leaves [more](Self::has_more), [`Self::resume`] must finish it before anything else happens.
    pub fn push(&mut self, rows: (usize, Batch, i64), context: &mut Context<'_>) -> Result<()> {
        if self.has_more() {
            let message = "a join received rows before it had emitted the previous results";
            return Err(Error::internal(message));
        }
        self.waiting = Some(rows);
        self.resume(context)
    }

    pub fn has_more(&self) -> bool {
        self.chunk.is_some() || self.waiting.is_some()
    }

    pub fn resume(&mut self, context: &mut Context<'_>) -> Result<()> {
        let mut step = 0;
        while self.has_more() && may_go_on(step, context)? {
            step += 1;
            self.chunk = match self.chunk.take() {
                None => self.open(&mut context.state)?,
                Some(chunk) if self.changes.is_empty() && self.pairs.rows.is_empty() => {
                    self.turn_page(chunk, &mut context.state)?
                }
                Some(mut chunk) => {
                    self.join_part(&mut chunk, context.state.page())?
                        .map_or(Ok(()), |part| context.out.emit(part))?;
                    Some(chunk)
                }
            };
        }
        Ok(())
    }

    /// Takes the next waiting rows and loads their partners. `None` if they have to be tried again in a smaller chunk.
    fn open(&mut self, state: &mut State<'_>) -> Result<Option<Chunk>> {
        let Some((input, batch, now_ms)) = self.waiting.take() else {
            return Ok(None);
        };
        let (all, most) = (batch.num_rows(), batch.num_rows().min(self.chunk_rows));
        let splits_update = (2..all).contains(&most) && batch.kind(most) == RowKind::UpdateAfter;
        let rows = most - usize::from(splits_update);
        let mut chunk = Chunk {
            input,
            batch: batch.slice(0, rows),
            encoded: std::mem::take(&mut self.spare),
            slots: Vec::new(),
            unpaired: Vec::new(),
            matches: Vec::new(),
            finished: 0,
            now_ms,
        };
        let encoder = &self.store.sides[input].encoder;
        encoder.encode_into(chunk.batch.data(), &mut chunk.encoded)?;
        self.locate(&mut chunk, state)?;
        if let Some(key) = &mut self.primary_keys[input] {
            let side = &self.store.sides[input];
            key.resolve(&mut chunk, side, &self.keys.stored_nulls)?;
        }
        chunk.matches = vec![0; chunk.slots.len()];
        self.search.start_chunk();
        self.rule.start(&mut chunk, &mut self.store)?;
        let (store, span) = (&mut self.store, self.rule.span(0..chunk.slots.len()));
        let stopped = store.load_span(|it| it != input, &chunk.slots, span, state)?;
        if let Some(slot) = stopped.filter(|_| rows > 1) {
            let before = chunk.slots.iter().take_while(|it| **it != slot).count();
            self.chunk_rows = before.clamp(1, rows / 2);
            self.waiting = Some((input, batch, now_ms));
            return self.store.release(state).map(|()| None);
        }
        self.waiting = (rows < all).then(|| (input, batch.slice(rows, all - rows), now_ms));
        if stopped.is_some() {
            self.pages = Some(Pages::new(self.store.sides.len()));
            return self.turn_page(chunk, state);
        }
        self.chunk_rows = self.chunk_rows.saturating_add(self.chunk_rows / 4 + 1);
        self.pairs.rows = 0..chunk.slots.len();
        self.store.pin();
        Ok(Some(chunk))
    }

    /// Sets the chunk's slots, and loads the stored rows of its own input that it counts or replaces.
    fn locate(&mut self, chunk: &mut Chunk, state: &mut State<'_>) -> Result<()> {
        let (input, store) = (chunk.input, &mut self.store);
        self.keys.locate(chunk, store)?;
        let (key, side) = (&mut self.primary_keys[input], &store.sides[input]);
        if key.is_none() && !side.spec.counted {
            return Ok(());
        }
        if let Some(key) = key.as_mut().filter(|_| side.spec.by_primary_key) {
            store.load_by_primary_key(input, (&chunk.slots, &chunk.encoded), state)?;
            return key.identify(chunk, &mut store.sides[input]);
        }
        // A cached key needs no reads for later rows, but a large one is cheaper to read row by row.
        let is_scanned = key.is_some() || !side.has_large_keys;
        let slots = store.slots_to_read(input, (&chunk.slots, &chunk.encoded))?;
        let is_stopped = is_scanned && store.load(|it| it == input, &slots, state)?.is_some();
        if is_stopped {
            store.sides[input].has_large_keys = true;
            store.release(state)?;
            self.keys.locate(chunk, store)?;
        }
        match key {
            Some(key) if is_stopped => key.load_replaced(chunk, store, state),
            Some(key) => key.identify(chunk, &mut store.sides[input]),
            None => store.load_rows(input, (&chunk.slots, &chunk.encoded), state),
        }
    }

    /// The next part of the chunk's result.
    fn join_part(&mut self, chunk: &mut Chunk, page: Page) -> Result<Option<Batch>> {
        let (rule, store, pairs) = (&self.rule, &mut self.store, &mut self.pairs);
        let mut room = page;
        let mut goes_on = self.changes.is_empty();
        while goes_on {
            let span = |row: usize| rule.span(row..row + 1);
            let wanted = |row: usize| rule.wanted(chunk, row);
            pairs.find(
                chunk,
                &mut store.sides,
                &mut room,
                &mut self.search,
                span,
                wanted,
            )?;
            if let Some(condition) = &self.condition {
                pairs.test(condition, chunk, &store.sides)?;
            }
            let first = chunk.finished;
            if self.pages.as_ref().is_none_or(Pages::is_last) {
                chunk.finished = pairs.rows.start;
            }
            let finished = first..chunk.finished;
            rule.apply(chunk, (pairs, finished), store, &mut self.changes);
            // Only a semi or anti join leaves a search unfinished, and the changes of its left rows do not refer to the pairs.
            goes_on = self.search.is_unfinished() && chunk.input == 0 && !room.is_full();
        }
        self.changes
            .take(chunk, pairs, &store.sides, &self.output, page)
    }

    /// Loads the next pages for the chunk. If there are none, it stores the chunk's rows and returns `None`.
    fn turn_page(&mut self, mut chunk: Chunk, state: &mut State<'_>) -> Result<Option<Chunk>> {
        let (input, row) = (chunk.input, chunk.finished);
        if let Some(pages) = &mut self.pages {
            self.store.release(state)?;
            if row < chunk.slots.len() {
                self.keys.locate(&mut chunk, &mut self.store)?;
                pages.advance();
                let slot = chunk.slots[row];
                self.store
                    .load_pages((|other| other != input, slot), pages, state)?;
                self.pairs.rows = row..row + 1;
                self.store.pin();
                return Ok(Some(chunk));
            }
            self.pages = None;
            self.locate(&mut chunk, state)?;
        }
        for (row, slot) in chunk.unpaired.drain(..) {
            chunk.slots[row] = slot;
        }
        self.rule.keep(&chunk, &self.keys, &mut self.store);
        if let Some(key) = &self.primary_keys[input] {
            key.drop_replaced(&chunk, &mut self.store);
        }
        self.spare = chunk.encoded;
        self.store.release(state)?;
        if self.waiting.is_some() {
            state.fit(&mut [&mut self.store], 0)?;
        }
        Ok(None)
    }
}
