//! What an operator implements and what it gets.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use weir_common::clock::Clock;
use weir_common::ids::{AttemptId, CheckpointId, JobId};
use weir_common::key_group::KeyGroupRange;
use weir_proto::v1::EventTimeReset;
use weir_proto::v1::operator_state::Redistribution;

use crate::batch::Batch;
use crate::error::Result;
use crate::memory::{MemoryLease, MemoryPool};
use crate::pipeline::Pipeline;
use crate::row_problems::RowProblems;
use crate::state::KeyedState;
use crate::waker::SlotWaker;

/// Work that runs beside the stream, on a thread that may block.
pub type Deferred<T> = Box<dyn FnOnce() -> Result<T> + Send>;

/// A step of the dataflow, alone on its thread: all methods are called by one slot's thread, in the order of the stream.
///
/// Order of calls: `open`; then any of `process`, `advance`, `watermark`, `tick`, `emit_more`, `snapshot`, `write_frozen`, `checkpoint_completed`; `end_of_data` at most
/// once, after which only `emit_more`, `release_memory`, `snapshot`, `write_frozen` and `checkpoint_completed` come; `close`. An error ends the attempt.
pub trait Operator: Send {
    /// Before the first element. Restored state is in `context`.
    fn open(&mut self, context: OpenContext, state: &mut dyn KeyedState) -> Result<()>;

    /// Whether the operator can take a batch now; sinks with a full buffer say no, and wake the slot later.
    fn ready(&mut self) -> Result<bool> {
        Ok(true)
    }

    /// Whether [`snapshot`](Self::snapshot) may be called while [`ready`](Self::ready) says no. What is true once need not last; it must become
    /// true soon, and without a batch being taken.
    fn can_be_cut(&mut self) -> Result<bool> {
        Ok(true)
    }

    /// Emits what work beside the stream has completed. Called in every turn of the subtask before anything is asked for or taken: whoever completes
    /// such work wakes the slot.
    fn advance(&mut self, context: &mut Context<'_>) -> Result<()> {
        let _ = context;
        Ok(())
    }

    /// `Some` if the operator keeps batches in flight.
    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        None
    }

    /// Rows on an input (0, or 1 for the right side of a join).
    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()>;

    /// Event time has come to `watermark_ms` on all inputs. The operator emits what this completes; the runtime forwards the watermark afterwards.
    /// Returns the watermark to forward: usually the same; never a smaller one than before.
    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        let _ = context;
        Ok(watermark_ms)
    }

    /// [`Self::watermark`] or [`Self::tick`] has completed more than memory holds, and has left it to [`Self::emit_more`]. No rows and no time come
    /// until that is done; then the same watermark comes again, and only that is forwarded.
    fn has_more(&self) -> bool {
        false
    }

    /// Emits a part of it. Called when there is room behind the operator; between the first part and the last no snapshot is taken.
    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        let _ = context;
        Ok(())
    }

    /// Processing time has come to `context.now_ms`. Called about every 100 ms, unless the subtask [sleeps](Self::can_sleep).
    fn tick(&mut self, context: &mut Context<'_>) -> Result<()> {
        let _ = context;
        Ok(())
    }

    /// Whether nothing is due before the next element or wake-up. Asked after a tick. A subtask whose operators all say so takes
    /// a turn only once a second.
    fn can_sleep(&self) -> bool {
        false
    }

    /// The inputs are idle: from now on the watermark goes on elsewhere without this subtask. What was only kept back until the next watermark is
    /// emitted here, or it comes too late.
    fn idle(&mut self, context: &mut Context<'_>) -> Result<()> {
        let _ = context;
        Ok(())
    }

    /// All inputs have ended (after the last watermark, `i64::MAX`): emit what is left, or leave it to [`Self::emit_more`].
    /// Results must precede that watermark, because a sort or a batch job's operator takes it for the end.
    fn end_of_data(&mut self, context: &mut Context<'_>) -> Result<()> {
        let _ = context;
        Ok(())
    }

    /// Whether no input can change the output any more. Asked of the first operator of a chain, whose subtask then ends as it would
    /// at the end of its input, and discards the rest of that.
    fn is_complete(&self) -> bool {
        false
    }

    /// A barrier is the next element of the subtask's channels. It waits for what the operator now [has to emit](Self::has_more).
    /// Called for the first operator of a chain, possibly several times for one barrier.
    fn before_barrier(&mut self) {}

    /// Takes the operator's snapshot. Changed keyed state is written to `context.state`, or frozen as it is and written by [`Self::write_frozen`] while the stream
    /// goes on: the barrier waits for this call, so it must not take longer for more state. What belongs to no key is returned.
    /// An operator that buffers for throughput only (local aggregation) emits its buffer here, before the barrier goes on.
    /// Before a handover those with keyed state are also called without a barrier, many times a second, to have their changes written.
    fn snapshot(
        &mut self,
        checkpoint: CheckpointId,
        context: &mut Context<'_>,
    ) -> Result<SnapshotPart> {
        let _ = (checkpoint, context);
        Ok(SnapshotPart::default())
    }

    /// Writes a small part (about a millisecond's work) of what [`Self::snapshot`] froze; `true` if more is left. Called between elements until it
    /// says `false`, and always before the next snapshot.
    fn write_frozen(&mut self, context: &mut Context<'_>) -> Result<bool> {
        let _ = context;
        Ok(false)
    }

    /// Evicts cached state if other operators need the memory that this one has borrowed. Emits nothing. It can be called at any time
    /// after `open`, also while the operator is backpressured.
    fn release_memory(&mut self, context: &mut Context<'_>) -> Result<()> {
        let _ = context;
        Ok(())
    }

    /// The size of the working set, in bytes.
    fn memory_bytes(&self) -> usize {
        0
    }

    /// The checkpoint is complete everywhere. Returns what is to be done for it beside the stream (commits).
    fn checkpoint_completed(&mut self, checkpoint: CheckpointId) -> Result<Option<Deferred<()>>> {
        let _ = checkpoint;
        Ok(None)
    }

    /// Fingerprint of the layout of the keyed state: key types, accumulators. Restore refuses another one.
    fn state_schema(&self) -> String {
        String::new()
    }

    /// The end of the attempt, in success and failure.
    fn close(&mut self) {}

    /// In place of [`Self::close`] if the job has ended, too. What is prepared and not in `last`, its highest complete snapshot, is given up
    /// for good. On a thread that may block.
    fn close_for_good(&mut self, last: CheckpointId) -> Result<()> {
        let _ = last;
        self.close();
        Ok(())
    }
}

/// What belongs to no key, at a cut.
#[derive(Default)]
pub struct SnapshotPart {
    /// Known at once.
    pub states: OperatorStates,
    /// More of them, after work beside the stream.
    pub deferred: Option<Deferred<OperatorStates>>,
}

/// Named lists of opaque items that belong to no key.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct OperatorStates(Vec<weir_proto::v1::OperatorState>);

impl OperatorStates {
    /// From restored parts of several subtasks; lists of one name are joined in the order given.
    pub fn from_parts(parts: impl IntoIterator<Item = weir_proto::v1::OperatorState>) -> Self {
        let mut joined: Vec<weir_proto::v1::OperatorState> = Vec::new();
        for part in parts {
            match joined.iter_mut().find(|state| state.name == part.name) {
                Some(state) => state.items.extend(part.items),
                None => joined.push(part),
            }
        }
        Self(joined)
    }

    /// Adds a list.
    pub fn put(&mut self, name: &str, redistribution: Redistribution, items: Vec<Bytes>) {
        self.0.push(weir_proto::v1::OperatorState {
            name: name.to_owned(),
            redistribution: redistribution.into(),
            items,
        });
    }

    /// Items of a list; empty if there is none of that name.
    pub fn get(&self, name: &str) -> &[Bytes] {
        self.0
            .iter()
            .find(|state| state.name == name)
            .map_or(&[], |state| &state.items)
    }

    /// For the wire.
    pub fn into_inner(self) -> Vec<weir_proto::v1::OperatorState> {
        self.0
    }

    /// Adds all lists of another.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }
}

/// Who an operator instance is.
#[derive(Debug, Clone)]
pub struct OperatorInfo {
    pub job: JobId,
    /// Name of the job, for people and for external names.
    pub job_name: Arc<str>,
    /// This run of it.
    pub attempt: AttemptId,
    /// Stable identity of the operator.
    pub uid: Arc<str>,
    /// For people.
    pub name: Arc<str>,
    /// 0-based.
    pub subtask: u32,
    /// Number of subtasks.
    pub parallelism: u32,
    /// Number of key groups of the job.
    pub max_parallelism: u32,
    /// Shared by the operators of the subtask.
    pub row_problems: RowProblems,
}

impl OperatorInfo {
    /// The key groups of this subtask.
    pub fn key_groups(&self) -> KeyGroupRange {
        KeyGroupRange::of_subtask(self.subtask, self.max_parallelism, self.parallelism)
    }
}

/// What an operator is opened with.
pub struct OpenContext {
    /// Identifies the operator and its subtask.
    pub info: OperatorInfo,
    /// Schema of each input; none for a source.
    pub input_schemas: Vec<SchemaRef>,
    /// What it is to emit; empty for a sink.
    pub output_schema: SchemaRef,
    /// Restored lists: UNION ones whole, of SPLIT ones this subtask's share. Empty at a fresh start.
    pub restored: OperatorStates,
    /// When the restored snapshot was taken, in milliseconds UTC.
    pub restored_at_ms: Option<i64>,
    /// Applies to every event time in the restored state.
    pub event_time_reset: Option<EventTimeReset>,
    /// If `restored` is of predecessors that ran until a moment ago, and no complete snapshot has it: what of it falls to this subtask alone, as
    /// their [`Leftovers`](crate::Leftovers) would.
    pub inherited: Option<OperatorStates>,
    /// Wakes this operator's slot.
    pub waker: SlotWaker,
    /// Wall clock.
    pub clock: Clock,
    /// This operator's share of the memory for cached state if all operators use theirs, in bytes.
    pub memory_bytes: usize,
    /// The pool that it shares with other operators. Without one, its budget is `memory_bytes`.
    pub memory_pool: Option<Arc<MemoryPool>>,
    /// The job's options (SET).
    pub job_options: Arc<std::collections::BTreeMap<String, String>>,
    /// The access to object stores of this process.
    pub s3: weir_common::config::S3Config,
}

impl OpenContext {
    /// What an event time from the restored state becomes.
    pub fn restored_event_time(&self, stored_ms: i64) -> i64 {
        EventTimeReset::apply(self.event_time_reset, stored_ms)
    }

    /// Registers the operator as a user of memory.
    pub fn lease_memory(&self) -> MemoryLease {
        match &self.memory_pool {
            Some(pool) => pool.join(),
            None => MemoryPool::new(self.memory_bytes).join(),
        }
    }

    /// How much of a restored state may be read into memory before the first row, which waits for that. Of a larger one, what is needed is read then.
    /// A handover is to take a tenth of a second, a recovery one.
    pub fn preload_bytes(&self) -> usize {
        let most_mib = if self.inherited.is_some() { 16 } else { 64 };
        (self.memory_bytes / 2).min(most_mib << 20)
    }
}

/// What an operator works with while an element is processed.
pub struct Context<'a> {
    /// The keyed state of this operator.
    pub state: &'a mut dyn KeyedState,
    /// Where its rows go.
    pub out: &'a mut dyn Output,
    /// Wall clock, milliseconds UTC.
    pub now_ms: i64,
}

/// Takes what an operator emits: the next operator of the chain, or the partitioner.
pub trait Output {
    /// Rows of the operator's output schema; an empty batch is dropped.
    fn emit(&mut self, batch: Batch) -> Result<()>;

    /// Whether a batch would move on now, instead of waiting in a buffer that is already full.
    fn has_room(&mut self) -> Result<bool> {
        Ok(true)
    }
}

impl Output for Vec<Batch> {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        if batch.num_rows() > 0 {
            self.push(batch);
        }
        Ok(())
    }
}
