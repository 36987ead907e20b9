//! A slot is one thread that steps its subtasks in turn, and sleeps when none has work.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, TrySendError};
use crossbeam_utils::sync::Parker;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use weir_common::ids::{CheckpointId, SubtaskId};
use weir_dataflow::guard::guarded;
use weir_dataflow::{Barrier, Deferred, Error, Result, SlotWaker};

use crate::memory::governor::release_thread_memory;
use crate::runtime::events::{Ending, OperatorSnapshot, RegionKey};
use crate::runtime::subtask::{Progress, Subtask};

/// The longest sleep of a slot without subtasks. Commands wake it earlier.
const PARK_EMPTY: Duration = Duration::from_secs(1);
/// A slot releases the free memory of its thread after this much work or backpressure, and otherwise at the longer interval.
/// Allocations are slow after a release.
const RELEASE: Duration = Duration::from_millis(20);
const RELEASE_IDLE: Duration = Duration::from_millis(500);
/// The capacity of the command queue.
const COMMANDS: usize = 256;
/// How long a command waits for room in that queue.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// A command for a slot's thread.
pub enum SlotCommand {
    /// Runs this subtask from now on.
    Add(Box<Subtask>),
    /// Starts a checkpoint at a source. The reply says whether that subtask is running.
    Trigger {
        region: RegionKey,
        subtask: SubtaskId,
        barrier: Barrier,
        reply: oneshot::Sender<bool>,
    },
    /// A checkpoint has completed. The reply has the commits of the region's subtasks.
    Completed {
        region: RegionKey,
        checkpoint: CheckpointId,
        reply: oneshot::Sender<Vec<(SubtaskId, Deferred<()>)>>,
    },
    /// Takes the snapshots that end a job without checkpoints.
    FinalSnapshot {
        region: RegionKey,
        checkpoint: CheckpointId,
        reply: oneshot::Sender<Vec<(SubtaskId, Vec<OperatorSnapshot>)>>,
    },
    /// A checkpoint was aborted.
    Aborted {
        region: RegionKey,
        checkpoint: CheckpointId,
    },
    /// Fails subtasks whose exchange stream has broken.
    Fail {
        region: RegionKey,
        subtasks: Vec<SubtaskId>,
        message: String,
    },
    /// Calls a subtask if it is running.
    Visit {
        region: RegionKey,
        subtask: SubtaskId,
        /// Must not block.
        visit: Box<dyn FnOnce(&mut Subtask) + Send>,
    },
    /// Removes the region's subtasks, which the caller must close.
    Remove {
        region: RegionKey,
        reply: oneshot::Sender<Vec<Subtask>>,
    },
    /// Ends the thread.
    Stop,
}

/// The handle of a slot. Dropping it ends the thread.
pub struct Slot {
    commands: Sender<SlotCommand>,
    waker: SlotWaker,
    thread: Mutex<Option<JoinHandle<()>>>,
}

/// The slot takes no commands: its thread is gone or stuck.
#[derive(Debug, thiserror::Error)]
#[error("the slot thread is not responding")]
pub struct SlotGone;

impl Slot {
    /// Starts the thread.
    pub fn start(index: usize) -> std::io::Result<Self> {
        let (commands, inbox) = crossbeam_channel::bounded(COMMANDS);
        let parker = Parker::new();
        let waker = SlotWaker::new(parker.unparker().clone());
        let thread = std::thread::Builder::new()
            .name(format!("slot-{index}"))
            .spawn(move || SlotThread::new(inbox, parker).run())?;
        Ok(Self {
            commands,
            waker,
            thread: Mutex::new(Some(thread)),
        })
    }

    /// Wakes the thread.
    pub fn waker(&self) -> SlotWaker {
        self.waker.clone()
    }

    /// Queues a command. Waits for room in the queue, but not for the command's execution.
    pub async fn send(&self, command: SlotCommand) -> std::result::Result<(), SlotGone> {
        let mut command = command;
        let deadline = tokio::time::Instant::now() + COMMAND_TIMEOUT;
        loop {
            command = match self.commands.try_send(command) {
                Ok(()) => {
                    self.waker.wake();
                    return Ok(());
                }
                Err(TrySendError::Full(command)) => command,
                Err(TrySendError::Disconnected(_)) => return Err(SlotGone),
            };
            if tokio::time::Instant::now() >= deadline {
                return Err(SlotGone);
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Ends the thread and waits for it. Blocks; a second call does nothing.
    pub fn stop(&self) {
        let Some(thread) = self.thread.lock().take() else {
            return;
        };
        // This fails only if the thread has ended or is stuck.
        let _ = self
            .commands
            .send_timeout(SlotCommand::Stop, COMMAND_TIMEOUT);
        self.waker.wake();
        if thread.join().is_err() {
            tracing::error!("a slot's thread had panicked");
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.stop();
    }
}

struct SlotThread {
    inbox: Receiver<SlotCommand>,
    parker: Parker,
    running: Vec<Subtask>,
    /// Failed subtasks keep their channels until the attempt ends. Otherwise, their neighbors would report broken channels, and hide
    /// the real cause.
    failed: Vec<Subtask>,
    /// Whether a subtask has been blocked since `released_at`.
    was_blocked: bool,
    /// For how long the thread has been parked since then.
    parked: Duration,
    released_at: Instant,
}

impl SlotThread {
    fn new(inbox: Receiver<SlotCommand>, parker: Parker) -> Self {
        Self {
            inbox,
            parker,
            running: Vec::new(),
            failed: Vec::new(),
            was_blocked: false,
            parked: Duration::ZERO,
            released_at: Instant::now(),
        }
    }

    fn run(mut self) {
        loop {
            while let Ok(command) = self.inbox.try_recv() {
                if matches!(command, SlotCommand::Stop) {
                    return self.close_all();
                }
                // Calls into subtasks have guards of their own. This one covers destructors.
                let executed = guarded(|| {
                    self.execute(command);
                    Ok(())
                });
                if let Err(error) = executed {
                    tracing::error!(error = error.concealed(), "a slot command failed");
                }
            }
            let busy = self.step_all();
            self.release_memory_if_due();
            if !busy {
                let pauses = self.running.iter().map(Subtask::longest_pause);
                let parked_at = Instant::now();
                self.parker.park_timeout(pauses.min().unwrap_or(PARK_EMPTY));
                self.parked += parked_at.elapsed();
            }
        }
    }

    /// Other threads free the batches of an idle slot, too.
    fn release_memory_if_due(&mut self) {
        let interval = if self.was_blocked {
            RELEASE
        } else {
            RELEASE_IDLE.min(RELEASE + self.parked)
        };
        if self.released_at.elapsed() >= interval {
            release_thread_memory();
            (self.released_at, self.was_blocked, self.parked) =
                (Instant::now(), false, Duration::ZERO);
        }
    }

    /// Returns whether any subtask was busy.
    fn step_all(&mut self) -> bool {
        let mut busy = false;
        let mut index = 0;
        while index < self.running.len() {
            match guarded(|| self.running[index].step()) {
                Ok(progress) => {
                    busy |= progress == Progress::Busy;
                    self.was_blocked |= progress == Progress::Blocked;
                    index += 1;
                }
                Err(error) => self.fail(index, error),
            }
        }
        busy
    }

    fn fail(&mut self, index: usize, error: Error) {
        let mut subtask = self.running.remove(index);
        subtask.fail(error);
        self.failed.push(subtask);
    }

    /// Calls `call` for each running subtask of a region; an error fails the subtask.
    fn for_each(&mut self, region: &RegionKey, mut call: impl FnMut(&mut Subtask) -> Result<()>) {
        let mut index = 0;
        while index < self.running.len() {
            let subtask = &mut self.running[index];
            if subtask.region() != region {
                index += 1;
                continue;
            }
            match guarded(|| call(subtask)) {
                Ok(()) => index += 1,
                Err(error) => self.fail(index, error),
            }
        }
    }

    fn execute(&mut self, command: SlotCommand) {
        match command {
            SlotCommand::Add(subtask) => self.running.push(*subtask),
            SlotCommand::Trigger {
                region,
                subtask: id,
                barrier,
                reply,
            } => {
                let mut found = false;
                self.for_each(&region, |subtask| {
                    if subtask.id() != id {
                        return Ok(());
                    }
                    found = true;
                    subtask.trigger(barrier.clone())
                });
                // The caller may have timed out.
                let _ = reply.send(found);
            }
            SlotCommand::Completed {
                region,
                checkpoint,
                reply,
            } => {
                let mut commits = Vec::new();
                self.for_each(&region, |subtask| {
                    let own = subtask.checkpoint_completed(checkpoint)?;
                    commits.extend(own.into_iter().map(|commit| (subtask.id(), commit)));
                    Ok(())
                });
                let _ = reply.send(commits);
            }
            SlotCommand::FinalSnapshot {
                region,
                checkpoint,
                reply,
            } => {
                let mut snapshots = Vec::new();
                self.for_each(&region, |subtask| {
                    snapshots.push((subtask.id(), subtask.final_snapshot(checkpoint)?));
                    Ok(())
                });
                let _ = reply.send(snapshots);
            }
            SlotCommand::Aborted { region, checkpoint } => self.for_each(&region, |subtask| {
                subtask.checkpoint_aborted(checkpoint);
                Ok(())
            }),
            SlotCommand::Fail {
                region,
                subtasks,
                message,
            } => self.for_each(&region, |subtask| {
                if !subtasks.contains(&subtask.id()) {
                    return Ok(());
                }
                Err(Error::External {
                    system: "exchange",
                    message: message.clone(),
                })
            }),
            SlotCommand::Visit {
                region,
                subtask: id,
                visit,
            } => {
                let mut visit = Some(visit);
                self.for_each(&region, |subtask| {
                    if let Some(visit) = visit.take_if(|_| subtask.id() == id) {
                        visit(subtask);
                    }
                    Ok(())
                });
            }
            SlotCommand::Remove { region, reply } => {
                let of_region = |subtask: &mut Subtask| *subtask.region() == region;
                let mut removed: Vec<_> = self.running.extract_if(.., of_region).collect();
                removed.extend(self.failed.extract_if(.., of_region));
                let _ = reply.send(removed);
            }
            SlotCommand::Stop => {}
        }
    }

    fn close_all(&mut self) {
        for subtask in self.running.iter_mut().chain(&mut self.failed) {
            close(subtask, Ending::Attempt);
        }
    }
}

/// Closes a subtask, and logs an error or a panic.
pub fn close(subtask: &mut Subtask, ending: Ending) {
    if let Err(error) = guarded(|| subtask.close(ending)) {
        tracing::warn!(subtask = %subtask.id(), error = error.concealed(), "closing a subtask failed");
    }
}
