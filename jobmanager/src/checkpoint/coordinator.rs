//! When a snapshot is taken, who has acknowledged it, when it is complete. Pure: one attempt of one job, one snapshot at a time.
//!
//! The way of a snapshot: an id from the log (ids never repeat) → triggered → acknowledged by every subtask → manifest published by
//! conditional create → recorded in the log → committed by the sinks. Only what is in the log is ever announced, so an old leader,
//! whose entries are refused, commits nothing. What fails before the log is forgotten: its id does not come back.
//!
//! A periodic checkpoint with the state of the newest stored one skips the manifest and the log. Its commit has nothing new to commit.

mod audit;
mod messages;
pub mod progress;
mod settings;
mod unchanged;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use weir_common::ids::SubtaskId;
use weir_proto::v1;
use weir_proto::v1::pending_checkpoint::Phase;

use super::storage::totals;
use audit::Audits;
use itertools::Itertools;
pub use messages::{Culprits, Event, Purpose, Request, Ticket};
pub use settings::Settings;
use unchanged::{Fingerprint, Stored};

/// Part of the error with which failed checkpoints restart a job. The log stores only the text of a job's error.
pub const TOO_MANY_FAILURES: &str =
    ", and 'execution.checkpointing.tolerable-failed-checkpoints' is ";

/// Tries of a final checkpoint before the attempt is given up.
const FINAL_TRIES: u32 = 3;
/// The longest checkpoint interval while the job has no checkpoint to recover from.
const URGENT_INTERVAL_MS: i64 = 5000;

#[derive(Debug, Clone)]
struct Pending {
    purpose: Purpose,
    phase: Phase,
    /// 0 while it is being allocated.
    id: u64,
    started_ms: i64,
    acknowledged: BTreeMap<SubtaskId, Vec<v1::OperatorSnapshot>>,
    info: v1::CheckpointInfo,
    /// Only the interval has asked for it, so nobody waits for it to reach the log.
    may_skip: bool,
    /// Of a checkpoint that is being stored, if later ones may be skipped.
    fingerprint: Option<Fingerprint>,
    /// The restore point that it replaces.
    previous: Option<Stored>,
}

impl Pending {
    /// Its state is on the object store, at this path.
    fn finish(&mut self, path: String, now_ms: i64) {
        self.phase = Phase::Recording;
        self.info.checkpoint_id = self.id;
        self.info.path = path;
        self.info.savepoint = self.purpose.kind() == v1::SnapshotKind::Savepoint;
        self.info.duration_ms = u64::try_from(now_ms - self.started_ms).unwrap_or_default();
    }
}

#[derive(Debug, Clone, Default)]
pub struct Coordinator {
    settings: Settings,
    subtasks: BTreeSet<SubtaskId>,
    pending: Option<Pending>,
    wanted: VecDeque<Purpose>,
    stored: Option<Stored>,
    audits: Audits,
    /// When the next periodic one is due.
    due_ms: Option<i64>,
    min_interval_ms: i64,
    /// See [`Self::require_checkpoint`].
    urgent: bool,
    is_hastened: bool,
    failures_in_row: u32,
    final_failures: u32,
    /// Failed ones of this attempt.
    pub failed: u64,
    /// Why the last one failed.
    pub last_failure: String,
    /// What the current step has asked for.
    out: Vec<Request>,
}

impl Coordinator {
    /// For an attempt whose subtasks all run since `now_ms`.
    pub fn new(settings: Settings, subtasks: BTreeSet<SubtaskId>, now_ms: i64) -> Self {
        Self {
            due_ms: (settings.interval_ms > 0).then(|| now_ms + settings.interval_ms),
            settings,
            subtasks,
            ..Self::default()
        }
    }

    /// The next periodic one is due at once, if there are any. It is stored even if nothing has changed.
    pub fn hasten(&mut self) {
        self.is_hastened = true;
        self.due_ms = self.due_ms.map(|_| i64::MIN);
    }

    /// The job's restore point is not a committed checkpoint of its own. The next periodic
    /// checkpoint is due at once, and is retried sooner than a long interval would allow.
    pub fn require_checkpoint(&mut self) {
        self.urgent = true;
        self.hasten();
    }

    /// The next periodic checkpoint is due at this time, if there are any.
    pub fn postpone(&mut self, until_ms: i64) {
        self.due_ms = self.due_ms.map(|_| until_ms);
    }

    /// When the next periodic checkpoint is due, if there are any.
    pub fn due_ms(&self) -> Option<i64> {
        self.due_ms
    }

    /// No periodic ones from here on: the job is about to end.
    pub fn stop_periodic(&mut self) {
        self.due_ms = None;
    }

    /// The snapshot that is not in the log yet, nor on its way there.
    pub fn under_way(&self) -> Option<u64> {
        let pending = self.pending.as_ref()?;
        let may_be_dropped = matches!(pending.phase, Phase::Snapshotting | Phase::WritingManifest);
        may_be_dropped.then_some(pending.id)
    }

    /// Whether the snapshot of a drained job is on its way into the log.
    pub fn records_drain(&self) -> bool {
        let pending = self.pending.as_ref();
        pending.is_some_and(|pending| pending.purpose.drains() && pending.phase == Phase::Recording)
    }

    /// The attempt ends. Returns the error for each savepoint request that is still open.
    pub fn abandon(&mut self, why: &str) -> Vec<(Ticket, String)> {
        let current = self.pending.take().map(|pending| match pending.purpose {
            Purpose::Savepoint { ticket, .. } if !pending.info.path.is_empty() => {
                let savepoint = pending.info.path;
                Purpose::AfterSavepoint { ticket, savepoint }
            }
            purpose => purpose,
        });
        current
            .into_iter()
            .chain(self.wanted.drain(..))
            .filter_map(|purpose| match purpose {
                Purpose::Savepoint { ticket, .. } => {
                    Some((ticket, format!("the savepoint was aborted: {why}")))
                }
                Purpose::AfterSavepoint { ticket, savepoint } => {
                    Some((ticket, still_needed(&savepoint, why)))
                }
                _ => None,
            })
            .collect()
    }

    /// Takes one event and gives what is to be done.
    pub fn step(&mut self, now_ms: i64, event: Event) -> Vec<Request> {
        // The ID is 0 while it is being allocated.
        let current = (self.pending.as_ref()).map(|pending| (pending.id, pending.phase));
        let is = |id: u64, phase: Phase| current == Some((id, phase));
        match event {
            Event::Tick => self.check_timeout(now_ms),
            Event::MinInterval(interval_ms) => self.min_interval_ms = interval_ms,
            Event::Wanted(purpose) => self.wanted.push_back(purpose),
            Event::RowsHeld(demand) => self.want_audit(now_ms, demand),
            Event::Allocated(result) if is(0, Phase::Starting) => match result {
                Ok(id) => self.allocated(now_ms, id),
                Err(reason) => self.fail(now_ms, reason, Vec::new()),
            },
            Event::Acknowledged {
                id,
                subtask,
                operators,
            } if is(id, Phase::Snapshotting) => self.acknowledged(now_ms, subtask, operators),
            Event::Declined {
                id,
                subtask,
                reason,
            } if is(id, Phase::Snapshotting) => self.fail(now_ms, reason, Vec::from_iter(subtask)),
            Event::Published { id, result } if is(id, Phase::WritingManifest) => match result {
                Ok(path) => self.published(now_ms, path),
                Err(reason) => self.fail(now_ms, reason, Vec::new()),
            },
            Event::Recorded { id, result } if is(id, Phase::Recording) => match result {
                Ok(()) => self.recorded(now_ms),
                Err(reason) => self.fail(now_ms, reason, Vec::new()),
            },
            Event::Committed { id, result } => {
                // Otherwise it is the last word of an earlier leader, repeated by this one.
                if is(id, Phase::Committing) {
                    self.committed(now_ms, &result);
                }
                if let Err(reason) = result {
                    let reason = not_committed(id, &reason);
                    self.out
                        .push(Request::FailOver(reason, Culprits::default()));
                }
            }
            // About a snapshot that has ended, or has passed that phase.
            _ => {}
        }
        let ends = |request: &Request| matches!(request, Request::FailOver(..));
        if !self.out.iter().any(ends) {
            self.begin_next(now_ms);
        }
        std::mem::take(&mut self.out)
    }

    fn begin_next(&mut self, now_ms: i64) {
        if self.pending.is_some() {
            return;
        }
        let (purpose, may_skip) = match self.wanted.pop_front() {
            Some(purpose) => (purpose, false),
            None if self.due_ms.is_some_and(|due| due <= now_ms) => {
                let is_hastened = std::mem::take(&mut self.is_hastened);
                (Purpose::Periodic, !is_hastened && !self.urgent)
            }
            None => return,
        };
        self.pending = Some(Pending {
            purpose,
            phase: Phase::Starting,
            id: 0,
            started_ms: now_ms,
            acknowledged: BTreeMap::new(),
            info: v1::CheckpointInfo::default(),
            may_skip,
            fingerprint: None,
            previous: None,
        });
        self.out.push(Request::Allocate);
    }

    fn allocated(&mut self, now_ms: i64, id: u64) {
        let Some(pending) = &mut self.pending else {
            return;
        };
        pending.id = id;
        pending.started_ms = now_ms;
        pending.phase = Phase::Snapshotting;
        let may_overtake = match pending.purpose {
            Purpose::Audit => return self.out.push(self.audits.request(id)),
            Purpose::Periodic | Purpose::Relocate | Purpose::AfterSavepoint { .. } => true,
            Purpose::Rescale => self.settings.rescales_unaligned,
            Purpose::Final | Purpose::Savepoint { .. } | Purpose::Stop { .. } => false,
        };
        let is_stop = |purpose: &Purpose| matches!(purpose, Purpose::Stop { .. });
        let defers_errors = matches!(pending.purpose, Purpose::AfterSavepoint { .. })
            || self.wanted.iter().any(is_stop);
        self.out.push(Request::Trigger {
            id,
            kind: pending.purpose.kind(),
            savepoint_base: pending.purpose.savepoint_base().to_owned(),
            stop_sources: pending.purpose.stops_sources(),
            drain: pending.purpose.drains(),
            unaligned_after_ms: self.settings.unaligned_after_ms.filter(|_| may_overtake),
            begins_journals: matches!(pending.purpose, Purpose::Rescale | Purpose::Relocate),
            defers_errors,
        });
    }

    fn acknowledged(
        &mut self,
        now_ms: i64,
        subtask: SubtaskId,
        operators: Vec<v1::OperatorSnapshot>,
    ) {
        let is_known = self.subtasks.contains(&subtask);
        let Some(pending) = self.pending.as_mut().filter(|_| is_known) else {
            return;
        };
        pending.acknowledged.insert(subtask, operators);
        if pending.acknowledged.len() < self.subtasks.len() {
            return;
        }
        pending.phase = Phase::WritingManifest;
        let operators: Vec<v1::OperatorSnapshot> = std::mem::take(&mut pending.acknowledged)
            .into_values()
            .flatten()
            .collect();
        if pending.purpose == Purpose::Audit {
            self.audits.complete(operators);
            self.audits.pause(pending.started_ms, now_ms);
            self.pending = None;
            return;
        }
        pending.info = totals(&operators);
        let is_checkpoint = pending.purpose.kind() == v1::SnapshotKind::Checkpoint;
        if let Some(copies) = self.settings.copies_of_unchanged.filter(|_| is_checkpoint) {
            let fingerprint = Fingerprint::of(&operators);
            let stored = self.stored.as_ref().filter(|_| pending.may_skip);
            if let Some(path) =
                stored.and_then(|stored| stored.covering(fingerprint, copies, now_ms))
            {
                pending.finish(path.to_owned(), now_ms);
                return self.out.push(Request::Unchanged(pending.info.clone()));
            }
            pending.fingerprint = Some(fingerprint);
        }
        self.out.push(Request::Publish {
            id: pending.id,
            kind: pending.purpose.kind(),
            savepoint_base: pending.purpose.savepoint_base().to_owned(),
            drained: pending.purpose.drains(),
            operators,
        });
    }

    fn published(&mut self, now_ms: i64, path: String) {
        let Some(pending) = &mut self.pending else {
            return;
        };
        pending.finish(path, now_ms);
        // Until the log has answered, either checkpoint may be the restore point.
        pending.previous = self.stored.take();
        self.out.push(Request::Record(pending.info.clone()));
    }

    fn recorded(&mut self, now_ms: i64) {
        let Some(pending) = &mut self.pending else {
            return;
        };
        pending.phase = Phase::Committing;
        self.failures_in_row = 0;
        if let Some(fingerprint) = pending.fingerprint {
            let (previous, path) = (pending.previous.as_ref(), pending.info.path.clone());
            self.stored = Some(Stored::after(previous, fingerprint, path, now_ms));
        }
        self.out.push(Request::Notify {
            id: pending.id,
            completed: true,
        });
        self.urgent &= pending.info.savepoint;
        if let Purpose::AfterSavepoint { ticket, savepoint } = &pending.purpose {
            self.out
                .push(Request::Answer(*ticket, Ok(savepoint.clone())));
            pending.purpose = Purpose::Periodic;
        }
    }

    fn committed(&mut self, now_ms: i64, result: &Result<(), String>) {
        let Some(pending) = self.pending.take() else {
            return;
        };
        self.schedule(now_ms, pending.started_ms);
        // The snapshot stands, also if a commit failed: the restart restores it and commits again.
        match pending.purpose {
            // The user may move the savepoint once told, so a checkpoint has to replace it first.
            Purpose::Savepoint { ticket, .. } => {
                let savepoint = pending.info.path;
                match result {
                    Err(reason) => {
                        let error = still_needed(&savepoint, &not_committed(pending.id, reason));
                        self.out.push(Request::Answer(ticket, Err(error)));
                    }
                    Ok(()) if self.settings.checkpoint_after_savepoint => {
                        let next = Purpose::AfterSavepoint { ticket, savepoint };
                        self.wanted.push_front(next);
                    }
                    Ok(()) => self.out.push(Request::Answer(ticket, Ok(savepoint))),
                }
            }
            Purpose::Final | Purpose::Stop { .. } | Purpose::Rescale | Purpose::Relocate
                if result.is_ok() =>
            {
                // What follows starts from this one; a periodic one may be due already.
                self.stop_periodic();
                self.out.push(Request::Settled(pending.info.path));
            }
            _ => {}
        }
    }

    fn check_timeout(&mut self, now_ms: i64) {
        let Some(pending) = &self.pending else {
            return;
        };
        let waits = matches!(pending.phase, Phase::Snapshotting | Phase::WritingManifest);
        if !waits || now_ms - pending.started_ms < self.settings.timeout_ms {
            return;
        }
        let timeout_ms = self.settings.timeout_ms;
        if pending.phase == Phase::WritingManifest {
            let reason = format!("timed out after {timeout_ms} ms while writing the manifest");
            return self.fail(now_ms, reason, Vec::new());
        }
        let missing = self.subtasks.iter().copied();
        let missing: Vec<SubtaskId> = missing
            .filter(|subtask| !pending.acknowledged.contains_key(subtask))
            .collect();
        let reason = format!(
            "timed out after {timeout_ms} ms waiting for subtasks {} ({} of {} acknowledged)",
            missing.iter().take(5).join(", "),
            pending.acknowledged.len(),
            self.subtasks.len()
        );
        self.fail(now_ms, reason, missing);
    }

    /// `subtasks` declined the snapshot or did not acknowledge it in time.
    fn fail(&mut self, now_ms: i64, reason: String, subtasks: Vec<SubtaskId>) {
        let Some(pending) = self.pending.take() else {
            return;
        };
        if pending.purpose == Purpose::Audit {
            return self.give_up_audit(now_ms, &pending);
        }
        self.urgent |= matches!(pending.purpose, Purpose::AfterSavepoint { .. });
        self.failed += 1;
        self.last_failure.clone_from(&reason);
        // A failed savepoint neither postpones the next checkpoint nor counts as a failed one.
        if pending.purpose.kind() == v1::SnapshotKind::Checkpoint {
            self.schedule(now_ms, pending.started_ms);
            self.failures_in_row += 1;
        }
        if pending.id != 0 {
            self.out.push(Request::Notify {
                id: pending.id,
                completed: false,
            });
        }
        let fail_over = match pending.purpose {
            Purpose::Savepoint { ticket, .. } => {
                self.out.push(Request::Answer(ticket, Err(reason)));
                None
            }
            Purpose::Stop { base, .. } if base.is_empty() => {
                Some(format!("the final checkpoint failed: {reason}"))
            }
            Purpose::Stop { .. } => Some(format!("stop with savepoint failed: {reason}")),
            Purpose::Final => {
                self.final_failures += 1;
                if self.final_failures < FINAL_TRIES {
                    self.wanted.push_back(Purpose::Final);
                    return;
                }
                Some(format!("the final checkpoint failed: {reason}"))
            }
            Purpose::AfterSavepoint { ticket, savepoint } => {
                let why = format!("the checkpoint after it failed: {reason}");
                self.out
                    .push(Request::Answer(ticket, Err(still_needed(&savepoint, &why))));
                self.too_many_failures()
            }
            Purpose::Rescale | Purpose::Relocate => {
                self.out.push(Request::NotMoved(reason));
                self.too_many_failures()
            }
            Purpose::Periodic => self.too_many_failures(),
            Purpose::Audit => None,
        };
        let failures = self.failures_in_row.max(1);
        let culprits = Culprits { subtasks, failures };
        self.out
            .extend(fail_over.map(|reason| Request::FailOver(reason, culprits)));
    }

    fn too_many_failures(&self) -> Option<String> {
        let (limit, reason) = (self.settings.tolerable_failures, &self.last_failure);
        let failures = match self.failures_in_row {
            count if limit == 0 || count < limit => return None,
            1 => "a checkpoint failed".to_owned(),
            count => format!("{count} consecutive checkpoints failed"),
        };
        Some(format!(
            "{failures}{TOO_MANY_FAILURES}{}; last failure: {reason}",
            limit - 1
        ))
    }

    fn schedule(&mut self, now_ms: i64, started_ms: i64) {
        let interval_ms = match self.urgent {
            true => self.settings.interval_ms.min(URGENT_INTERVAL_MS),
            false => self.settings.interval_ms,
        };
        if let Some(due) = &mut self.due_ms {
            let interval_ms = interval_ms.max(self.min_interval_ms);
            *due = (started_ms + interval_ms).max(now_ms + self.settings.min_pause_ms);
        }
    }
}

fn not_committed(id: u64, reason: &str) -> String {
    format!("checkpoint {id} completed, but its commit failed: {reason}")
}

/// The error for a savepoint that has become the job's restore point and was not replaced.
fn still_needed(savepoint: &str, why: &str) -> String {
    format!(
        "the savepoint was written to {savepoint}, but {why}. The job may need it for recovery: \
         do not move or delete it until the job has completed a checkpoint or has ended"
    )
}

#[cfg(test)]
mod tests;
