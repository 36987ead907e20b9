//! The trait that every operator implements, and the arguments of its methods.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use weir_common::clock::Clock;
use weir_common::ids::{AttemptId, CheckpointId, JobId};
use weir_common::key_group::KeyGroupRange;
use weir_proto::v1::operator_state::Redistribution;
use weir_proto::v1::{EventTimeReset, OperatorState};

use crate::batch::Batch;
use crate::element::Waves;
use crate::error::Result;
use crate::external::External;
use crate::memory::{MemoryLease, MemoryPool};
use crate::pipeline::Pipeline;
use crate::row_problems::RowProblems;
use crate::state::KeyedState;
use crate::stateful::Stateful;
use crate::waker::SlotWaker;

/// Work that runs on a background thread, and may block.
pub type Deferred<T> = Box<dyn FnOnce() -> Result<T> + Send>;

/// A step of the dataflow. One slot's thread calls all its methods, in the order of the stream.
///
/// [`open`](Self::open) comes first. After [`end_of_data`](Self::end_of_data), which comes at most once, the operator receives no rows,
/// watermarks or ticks, but it still emits pending output and takes snapshots. An error ends the attempt.
///
/// Optional abilities are separate traits: [`Stateful`], [`External`] and [`Pipeline`].
pub trait Operator: Send {
    /// Prepares the operator, and restores its state from `context` and `state`.
    fn open(&mut self, context: OpenContext, state: &mut dyn KeyedState) -> Result<()>;

    /// Processes rows of an input: 0, or 1 for the right side of a join.
    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()>;

    /// Emits the results that are complete now that event time has reached `watermark_ms` on all inputs.
    /// Returns the watermark to forward, which is usually the same one and never decreases.
    fn watermark(&mut self, watermark_ms: i64, _: &mut Context<'_>) -> Result<i64> {
        Ok(watermark_ms)
    }

    /// Whether the last call has left output for [`Self::emit_more`].
    ///
    /// Until that is emitted, the subtask reads no input and takes no snapshot. If the call was [`Self::watermark`], the subtask then
    /// repeats it, and forwards only the result of a call that leaves nothing.
    fn has_more(&self) -> bool {
        false
    }

    /// Emits one page of the pending output. Called when there is room downstream.
    fn emit_more(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Advances processing time to `context.now_ms`. Called about every 100 ms, unless the subtask [sleeps](Self::can_sleep).
    fn tick(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Whether the operator needs no tick until its next input or wake-up. Called after a tick. If all operators of a subtask
    /// can sleep, the subtask runs only once a second.
    fn can_sleep(&self) -> bool {
        false
    }

    /// All inputs have become idle, so downstream watermarks no longer wait for this subtask. The operator must emit the rows that it
    /// was holding for the next watermark, or they would be late.
    fn idle(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Input 1 of a processing-time temporal join has delivered [`Element::Loaded`](crate::Element::Loaded).
    fn table_loaded(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Announces the waves that the next rows belong to. No row of an earlier one follows.
    fn waves(&mut self, _: Waves, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Whether rows wait for something other than a watermark. Meanwhile the subtask does not become idle, and it repeats the watermark
    /// after each tick. Asked only of the first operator of a chain.
    fn is_waiting(&self) -> bool {
        false
    }

    /// All inputs have ended. Called after the final watermark, `i64::MAX`.
    /// Results must precede that watermark, because sorts and the operators of batch jobs treat it as the end of their input.
    fn end_of_data(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Announces that a barrier is the subtask's next element. The barrier waits for any output that is [pending](Self::has_more)
    /// after this call. Called only for the first operator of a chain, possibly several times for one barrier.
    fn before_barrier(&mut self) {}

    /// Tells every operator of a chain, after [`Self::before_barrier`], whether that barrier is aligned. If it is, the inputs agree:
    /// no update is split across it.
    fn expect_barrier(&mut self, _is_aligned: bool) {}

    /// Emits the rows that the operator buffers only for throughput. An [audit](weir_proto::v1::Audit) calls it instead of [`Self::snapshot`].
    fn flush(&mut self, _: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Takes a snapshot, and returns the state that belongs to no key.
    ///
    /// The barrier waits for this call, so its duration must not depend on the size of the state: changes to keyed state are only
    /// frozen here, and [written later](Stateful::write_frozen). It emits exactly what [`Self::flush`] does.
    /// Before a handover, operators with keyed state also receive this call without a barrier, many times a second.
    fn snapshot(&mut self, _: CheckpointId, _: &mut Context<'_>) -> Result<SnapshotPart> {
        Ok(SnapshotPart::default())
    }

    /// The size of the working set, in bytes.
    fn memory_bytes(&self) -> usize {
        0
    }

    /// `Some` if the operator caches keyed state.
    fn stateful(&mut self) -> Option<&mut dyn Stateful> {
        None
    }

    /// `Some` if the operator works with another system or process.
    fn external(&mut self) -> Option<&mut dyn External> {
        None
    }

    /// `Some` if the operator keeps batches in flight.
    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        None
    }
}

/// The part of an operator's snapshot that belongs to no key.
#[derive(Default)]
pub struct SnapshotPart {
    /// The lists that are known at the barrier.
    pub states: OperatorStates,
    /// Computes further lists in the background.
    pub deferred: Option<Deferred<OperatorStates>>,
}

/// Named lists of opaque items that belong to no key.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct OperatorStates(Vec<OperatorState>);

impl OperatorStates {
    /// Combines the restored lists of several subtasks. Lists with the same name are concatenated in the given order.
    pub fn from_parts(parts: impl IntoIterator<Item = OperatorState>) -> Self {
        let mut joined: Vec<OperatorState> = Vec::new();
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
        self.0.push(OperatorState {
            name: name.to_owned(),
            redistribution: redistribution.into(),
            items,
        });
    }

    /// Adds a list of one item. After a restore, every subtask has the items of all subtasks.
    pub fn put_union(&mut self, name: &str, item: impl Into<Vec<u8>>) {
        self.put(name, Redistribution::Union, vec![item.into().into()]);
    }

    /// The items of a list, or none if there is no such list.
    pub fn get(&self, name: &str) -> &[Bytes] {
        let list = self.0.iter().find(|state| state.name == name);
        list.map_or(&[], |state| &state.items)
    }

    /// The lists as protocol messages.
    pub fn into_inner(self) -> Vec<OperatorState> {
        self.0
    }

    /// Adds all lists of `other`.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }
}

/// Identifies one parallel instance of an operator.
#[derive(Debug, Clone)]
pub struct OperatorInfo {
    pub job: JobId,
    /// The job's name, which appears in messages and in the names of external resources.
    pub job_name: Arc<str>,
    /// The current attempt of the job.
    pub attempt: AttemptId,
    /// The operator's stable ID, under which its state is stored.
    pub uid: Arc<str>,
    /// The operator's display name.
    pub name: Arc<str>,
    /// The subtask's index, from 0.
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

/// The arguments of [`Operator::open`].
pub struct OpenContext {
    /// Identifies the operator and its subtask.
    pub info: OperatorInfo,
    /// The schema of each input. A source has none.
    pub input_schemas: Vec<SchemaRef>,
    /// The schema of the output, which is empty for a sink.
    pub output_schema: SchemaRef,
    /// The restored lists: all items of UNION lists, and this subtask's share of SPLIT lists. Empty at a fresh start.
    pub restored: OperatorStates,
    /// When the restored snapshot was taken, in milliseconds UTC.
    pub restored_at_ms: Option<i64>,
    /// Applies to every event time in the restored state.
    pub event_time_reset: Option<EventTimeReset>,
    /// `Some` after a handover, when `restored` comes from the preceding subtasks and is in no complete snapshot. Holds the items that
    /// this subtask alone is responsible for, which are assigned like [`Leftovers`](crate::Leftovers).
    pub inherited: Option<OperatorStates>,
    /// Wakes this operator's slot.
    pub waker: SlotWaker,
    /// Wall clock.
    pub clock: Clock,
    /// The bytes of cached state that this operator is guaranteed, even if all other operators use their shares.
    pub memory_bytes: usize,
    /// The pool that it shares with other operators. Without one, its budget is `memory_bytes`.
    pub memory_pool: Option<Arc<MemoryPool>>,
    /// The job's options (SET).
    pub job_options: Arc<std::collections::BTreeMap<String, String>>,
    /// This process's settings for object stores.
    pub s3: weir_common::config::S3Config,
}

impl OpenContext {
    /// Applies [`Self::event_time_reset`] to an event time from the restored state.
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

    /// How many bytes of restored state may be read before the first row. The rest is read on demand.
    /// The limits aim at a tenth of a second for a handover, and one second for a recovery.
    pub fn preload_bytes(&self) -> usize {
        let most_mib = if self.inherited.is_some() { 16 } else { 64 };
        (self.memory_bytes / 2).min(most_mib << 20)
    }
}

/// The state, the output and the time for one call of an operator.
pub struct Context<'a> {
    /// The keyed state of this operator.
    pub state: &'a mut dyn KeyedState,
    /// Receives the operator's rows.
    pub out: &'a mut dyn Output,
    /// Wall clock, milliseconds UTC.
    pub now_ms: i64,
}

/// Receives an operator's rows: the next operator of the chain, or the partitioner.
pub trait Output {
    /// Passes on rows that have the operator's output schema. An empty batch is dropped.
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
