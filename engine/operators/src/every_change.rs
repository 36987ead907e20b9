//! Makes an operator emit the changes caused by each input row, for consumers whose result depends on them.
//!
//! Updating operators emit one change per key and batch. Giving them runs of rows with distinct keys leaves nothing to merge.

use ahash::AHashSet;
use weir_common::ids::CheckpointId;
use weir_common::limits::BATCH_ROWS;
use weir_dataflow::agg::Decomposition;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{
    Batch, Context, Error, KeyedState, OpenContext, Operator, Output, Result, SnapshotPart,
    Stateful,
};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::create_merging;
use crate::group_aggregate::GroupAggregate;
use crate::state::Keyed;

/// Outputs are collected up to this size, because aggregates such as ARRAY_AGG can have large rows.
const COLLECTED_BYTES: usize = 1 << 20;

/// Builds an operator whose `every_change` is set.
pub fn create(operator: &v1::Operator) -> Result<Box<dyn Operator>> {
    let keys = match &operator.kind {
        Some(Kind::GroupAggregate(spec)) if has_running_results(spec)? => {
            return Ok(Box::new(Keyed::<GroupAggregate<true>>::new(spec)?));
        }
        Some(Kind::GroupAggregate(spec)) => &spec.key_columns,
        Some(Kind::WindowAggregate(spec)) => &spec.key_columns,
        Some(Kind::Deduplicate(spec)) => &spec.key_columns,
        Some(Kind::Rank(spec)) => &spec.partition_columns,
        Some(Kind::OverAggregate(spec)) => &spec.partition_columns,
        _ => return create_merging(operator),
    };
    Ok(Box::new(EveryChange {
        inner: create_merging(operator)?,
        keys: keys.iter().map(|column| *column as usize).collect(),
        encoder: None,
    }))
}

/// Whether the result after each row can be computed for a whole batch at once, which is much faster than runs.
fn has_running_results(spec: &v1::GroupAggregate) -> Result<bool> {
    let primitives = Decomposition::of(&spec.aggregates)?.primitives;
    Ok(spec.phase() == v1::window_aggregate::Phase::Single
        && !spec.input_retracts
        && !primitives.iter().any(|part| part.kind.keeps_values()))
}

struct EveryChange {
    inner: Box<dyn Operator>,
    keys: Vec<usize>,
    encoder: Option<KeyEncoder>,
}

/// Joins the small outputs of the runs into batches.
struct Collected<'a> {
    out: &'a mut dyn Output,
    batches: Vec<Batch>,
    rows: usize,
    bytes: usize,
}

impl Collected<'_> {
    fn flush(&mut self) -> Result<()> {
        let batches = std::mem::take(&mut self.batches);
        (self.rows, self.bytes) = (0, 0);
        if batches.is_empty() {
            return Ok(());
        }
        self.out.emit(Batch::concat(&batches)?)
    }
}

impl Output for Collected<'_> {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.rows += batch.num_rows();
        self.bytes += batch.data_bytes();
        self.batches.push(batch);
        match self.rows >= BATCH_ROWS || self.bytes >= COLLECTED_BYTES {
            true => self.flush(),
            false => Ok(()),
        }
    }
}

/// Gives `operator` the batch in runs of rows with distinct keys.
pub(crate) fn process_runs(
    operator: &mut dyn Operator,
    encoder: &KeyEncoder,
    input: usize,
    batch: &Batch,
    context: &mut Context<'_>,
) -> Result<()> {
    // A collision of hashes only ends a run early.
    let mut hashes = Vec::new();
    encoder.hashes(batch.data(), &mut hashes)?;
    let mut collected = Collected {
        out: &mut *context.out,
        batches: Vec::new(),
        rows: 0,
        bytes: 0,
    };
    let (mut seen, mut start) = (AHashSet::new(), 0);
    while start < hashes.len() {
        seen.clear();
        let run = hashes[start..]
            .iter()
            .take_while(|hash| seen.insert(**hash));
        let length = run.count();
        let mut context = Context {
            state: &mut *context.state,
            out: &mut collected,
            now_ms: context.now_ms,
        };
        operator.process(input, batch.slice(start, length), &mut context)?;
        start += length;
    }
    collected.flush()
}

impl Operator for EveryChange {
    fn open(&mut self, context: OpenContext, state: &mut dyn KeyedState) -> Result<()> {
        let input = context.input_schemas.first();
        self.encoder = input
            .map(|input| KeyEncoder::new(input, &self.keys))
            .transpose()?;
        self.inner.open(context, state)
    }

    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let Some(encoder) = &self.encoder else {
            return Err(Error::Internal("an operator was not opened".to_owned()));
        };
        process_runs(self.inner.as_mut(), encoder, input, &batch, context)
    }

    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        self.inner.watermark(watermark_ms, context)
    }

    fn has_more(&self) -> bool {
        self.inner.has_more()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.inner.emit_more(context)
    }

    fn tick(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.inner.tick(context)
    }

    fn idle(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.inner.idle(context)
    }

    fn end_of_data(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.inner.end_of_data(context)
    }

    fn snapshot(&mut self, id: CheckpointId, context: &mut Context<'_>) -> Result<SnapshotPart> {
        self.inner.snapshot(id, context)
    }

    fn stateful(&mut self) -> Option<&mut dyn Stateful> {
        self.inner.stateful()
    }

    fn memory_bytes(&self) -> usize {
        self.inner.memory_bytes()
    }

    fn can_sleep(&self) -> bool {
        self.inner.can_sleep()
    }
}
