//! Runs an operator without keyed state, whose output can be much larger than its input.
//!
//! Each part normally waits for room downstream ([`Operator::has_more`]). A checkpoint or a source's
//! watermark cannot wait, so the bytes that are emitted without room are limited.

use std::collections::VecDeque;

use weir_common::limits::BATCH_BYTES;
use weir_dataflow::{Batch, Context, Error, KeyedState, OpenContext, Operator, Output, Result};

use crate::page::Page;

/// Turns each input into one or more batches. The methods without comments are those of [`Operator`].
pub(crate) trait Producer: Send + Sized {
    /// The operator's message in the job graph.
    type Spec: Send;
    /// An input batch and how far it has been processed.
    type Input: Send;

    fn open(spec: &Self::Spec, context: &OpenContext) -> Result<Self>;

    /// Prepares a batch that has arrived at `now_ms`.
    fn input(&mut self, batch: Batch, now_ms: i64) -> Result<Self::Input>;

    /// The next part of the output, which fills at most `page`, and whether it is the input's last.
    fn next_part(&self, input: &mut Self::Input, page: Page) -> Result<(Option<Batch>, bool)>;

    /// What makes the output large, in SQL terms.
    fn describe(&self) -> &str;

    fn watermark(&mut self, watermark_ms: i64) -> Result<i64> {
        Ok(watermark_ms)
    }
}

pub(crate) struct Backlog<P: Producer> {
    producer: P,
    page: Page,
    inputs: VecDeque<P::Input>,
    /// The bytes emitted since there last was room.
    overflow: usize,
}

impl<P: Producer> Backlog<P> {
    pub fn new(producer: P, context: &OpenContext) -> Self {
        Self {
            producer,
            page: Page::new(context.memory_bytes),
            inputs: VecDeque::new(),
            overflow: 0,
        }
    }

    pub fn has_more(&self) -> bool {
        !self.inputs.is_empty()
    }

    /// Emits the first part at once, unless earlier output is still waiting.
    pub fn push(&mut self, batch: Batch, now_ms: i64, out: &mut dyn Output) -> Result<()> {
        let mut input = self.producer.input(batch, now_ms)?;
        if self.has_more() {
            self.inputs.push_back(input);
            return Ok(());
        }
        self.overflow = 0;
        let (part, is_last) = self.producer.next_part(&mut input, self.page)?;
        if !is_last {
            self.inputs.push_back(input);
        }
        part.map_or(Ok(()), |part| out.emit(part))
    }

    pub fn emit_next(&mut self, out: &mut dyn Output) -> Result<()> {
        let Some(input) = self.inputs.front_mut() else {
            return Ok(());
        };
        let (part, is_last) = self.producer.next_part(input, self.page)?;
        if is_last {
            self.inputs.pop_front();
        }
        let Some(part) = part else { return Ok(()) };
        self.overflow = match out.has_room()? {
            true => 0,
            false => self.overflow + column_bytes(part.data().columns()),
        };
        if self.overflow > BATCH_BYTES {
            return Err(Error::Expression(format!(
                "cannot evaluate {}: more than {} MiB of results for one batch of rows are waiting \
                 for a slower operator; make the results smaller",
                self.producer.describe(),
                BATCH_BYTES >> 20
            )));
        }
        out.emit(part)
    }

    pub fn emit_all(&mut self, out: &mut dyn Output) -> Result<()> {
        while self.has_more() {
            self.emit_next(out)?;
        }
        Ok(())
    }
}

pub(crate) fn column_bytes(columns: &[arrow::array::ArrayRef]) -> usize {
    let sizes = columns.iter().map(|column| weir_expr::column_bytes(column));
    sizes.sum()
}

/// A [`Producer`] as an [`Operator`].
pub(crate) struct Stateless<P: Producer> {
    spec: P::Spec,
    backlog: Option<Backlog<P>>,
}

impl<P: Producer> Stateless<P> {
    pub fn new(spec: P::Spec) -> Self {
        Self {
            spec,
            backlog: None,
        }
    }

    fn opened(&mut self) -> Result<&mut Backlog<P>> {
        let closed = || Error::internal("an operator was not opened");
        self.backlog.as_mut().ok_or_else(closed)
    }
}

impl<P: Producer> Operator for Stateless<P> {
    fn open(&mut self, context: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        self.backlog = Some(Backlog::new(P::open(&self.spec, &context)?, &context));
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        self.opened()?.push(batch, context.now_ms, context.out)
    }

    fn watermark(&mut self, watermark_ms: i64, _: &mut Context<'_>) -> Result<i64> {
        // The waiting rows came before it. It is repeated when they are emitted.
        if self.has_more() {
            return Ok(watermark_ms);
        }
        self.opened()?.producer.watermark(watermark_ms)
    }

    fn has_more(&self) -> bool {
        self.backlog.as_ref().is_some_and(Backlog::has_more)
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.opened()?.emit_next(context.out)
    }

    fn idle(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.opened()?.emit_all(context.out)
    }

    fn can_sleep(&self) -> bool {
        true
    }
}
