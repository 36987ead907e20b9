//! What a job is told, and what it asks for.

use std::sync::Arc;

use weir_common::ids::SubtaskId;
use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;
use weir_snapshot::recovery::Verify;

use crate::checkpoint::coordinator::{self, Ticket};
use crate::checkpoint::storage::Restore;
use crate::cluster::members::{Resources, Wanted};
use crate::cluster::scheduler::place::Shortage;

/// A request to end the job behind a snapshot.
#[derive(Debug, Clone, Default)]
pub struct Stop {
    /// The savepoint's own directory. If empty, the job stops at a checkpoint.
    pub base: String,
    /// Identifies a repeated request.
    pub request_id: String,
    /// The data ends before the snapshot.
    pub drain: bool,
}

/// What has happened.
#[derive(Debug, Clone)]
#[allow(
    clippy::large_enum_variant,
    reason = "an input is handled once and then dropped"
)]
pub enum Input {
    /// Time has passed.
    Tick,
    /// Answer to [`Action::AllocateSlots`] and [`Action::AllocateSuccessors`].
    Slots(Result<Vec<v1::SlotPlace>, Shortage>),
    /// Answer to [`Action::ChooseRestore`]. The error says whether another try may help.
    RestoreChosen(Result<Choice, (String, bool)>),
    /// Answer to [`Action::StartAttempt`].
    AttemptStarted(Result<(), String>),
    /// Answer to [`Action::Record`].
    Recorded(v1::JobState, Result<(), String>),
    /// Answer to [`Action::Deploy`]. The error says whether another try may help.
    Deployed(u64, Result<(), (String, bool)>),
    /// Answer to [`Action::HandOver`] to an attempt.
    HandedOver(u64, v1::HandoverStep, Result<(), String>),
    /// Answer to [`Action::TearDown`].
    TornDown(u64),
    /// Answer to [`Action::Prepare`] of an attempt, however it went.
    Prepared(u64),
    /// Answer to [`Action::Finish`], with the subtasks' last figures.
    Finished(u64, Result<Vec<v1::SubtaskStatus>, String>),
    /// About the snapshots of an attempt.
    Checkpoint(u64, coordinator::Event),
    /// A subtask of the current attempt has changed.
    Subtask {
        subtask: SubtaskId,
        /// What it is now.
        state: v1::SubtaskState,
        /// For FAILED.
        error: String,
        /// Restarting can't help.
        fatal: bool,
    },
    /// A task manager has said what it runs of the current attempt.
    Heard {
        task_manager_id: String,
        /// Where it is.
        address: String,
        subtasks: Vec<v1::SubtaskStatus>,
        /// The source subtasks that are not in contact with their systems.
        cut_off: Vec<SubtaskId>,
    },
    /// A heartbeat says that a subtask of the current attempt holds failing rows.
    RowsHeld(v1::AuditDemand),
    /// These are gone.
    Lost(Vec<String>),
    /// What there is for the job has changed.
    Resources(Resources),
    /// A user wants the job to end.
    Cancel,
    /// A user wants a savepoint in this folder.
    Savepoint(Ticket, String),
    /// The job is to stop at a checkpoint, and to continue from it when there are slots. Ignored unless it is free to.
    Suspend,
    /// The next checkpoint is to start now.
    CheckpointNow,
    /// The graph of a replay's next round. Ignored unless the round before it is complete.
    NextRound(Arc<v1::JobGraph>),
    /// A user wants another parallelism.
    Rescale(Rescale),
    /// A user wants the job to end behind a savepoint.
    Stop(Stop),
}

/// What an attempt starts from, and the newest restore point at the time of choosing.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Choice {
    /// What it starts from.
    pub restore: Restore,
    /// 0 if there was none.
    pub newest_checkpoint_id: u64,
    /// What subtasks have to hear of checkpoints that run on while others start from it.
    pub announcements: Vec<coordinator::Request>,
}

/// What is to be done.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Find slots, beside those of what runs on; answered at once.
    AllocateSlots(Wanted),
    /// Find the slots of the attempt that takes over, at this parallelism if a user wants one; answered at once. Those that the job has stay its own.
    AllocateSuccessors(Option<Rescale>),
    /// Give back those that the current attempt does not have.
    ReleaseFormerSlots,
    /// Give the job's slots back, but for those of what runs on.
    ReleaseSlots,
    /// Count this many failures against these task managers, so that placement can avoid them.
    Suspect(Vec<String>, u32),
    /// Read the log and the object store.
    ChooseRestore(Verify),
    /// Enter the attempt into the log.
    StartAttempt {
        /// The next one.
        attempt: u64,
        slots: Vec<v1::SlotPlace>,
        /// From what.
        choice: Choice,
        /// What is different in its graph.
        rescale: Option<Rescale>,
    },
    /// Enter a change of state into the log.
    Record(v1::JobState, Box<Command>),
    /// Deploy the current attempt, beside what runs on.
    Deploy(Restore),
    /// Take a step of the handover to the current attempt.
    HandOver(v1::HandoverStep),
    /// Cancel the current attempt on its task managers, and the one that hands over to it, but for what runs on.
    TearDown,
    /// Bring the state to where subtasks will be at another parallelism, as far as it is known yet.
    Prepare(Rescale),
    /// Let the subtasks of the current attempt end.
    Finish,
    /// What the coordinator wants.
    Checkpoint(coordinator::Request),
    /// Tell who waits.
    Answer(Output),
    /// What the job leaves on the object store without a use is to be deleted.
    Clean,
    /// The log has the job otherwise than this leader thought: read it again.
    Reload,
    /// Nothing more will come.
    Done,
}

/// What a waiting user is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// A savepoint's folder.
    Savepoint(Ticket, Result<String, String>),
    /// The folder of the savepoint that the job stopped at.
    Stopped(Result<String, String>),
    /// The job runs at the parallelism that was asked for. With why it had to be restarted for that; empty if not.
    Rescaled(Result<String, String>),
    /// To the last one who wanted it stopped, and to nobody else: why that is not possible.
    StopRefused(String),
    /// To the last one who wanted another parallelism, and to nobody else: it has it already, or why it cannot.
    RescaleAnswered(Result<(), String>),
}
