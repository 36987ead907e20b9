//! Turns a request into a queued operation, or refuses it.

mod backfill;
mod precondition;
mod repair;
mod snapshots;
mod versions;

use weir_proto::v1;
use weir_proto::v1::application_operation::{Kind, Status};
use weir_proto::v1::application_state::Ending;
use weir_proto::v1::restore::Kind as RestoreKind;

use super::draft::{Draft, shortened};
use super::layout;
use super::record::{changes_job, is_latest, target_number};
use super::repair::describe;
use super::uncertain::{choice_of_state, uncertain_checkpoint};
use super::{
    Command, RecordExt as _, Refusal, Request, VersionExt as _, check_owned, stored_plan_refusal,
};
use crate::spec::nonzero;
pub use backfill::check_no_backfill;
pub use precondition::check_precondition;

const QUEUE_MAX: usize = 8;
const REQUEST_ID_BYTES_MAX: usize = 256;

#[derive(Debug, Clone, PartialEq)]
pub struct Accepted {
    /// To append to the log. `None` if the request changes nothing.
    pub change: Option<v1::ApplicationChange>,
    /// The operation that fulfills the request, which may be an earlier one. `None` if there is
    /// nothing to do.
    pub operation: Option<v1::ApplicationOperation>,
    /// The snapshot that the request creates, exports or deletes.
    pub snapshot: Option<v1::ApplicationSnapshot>,
}

enum Answer {
    Queue(Box<v1::OperationProgress>),
    Existing(u64),
    Nothing,
}

/// For an application that does not exist, `record` has revision 0, its name and its directory.
pub fn accept(
    record: &v1::ApplicationRecord,
    request: &Request,
    now_ms: i64,
) -> Result<Accepted, Refusal> {
    if let Some(operation) = repeated(record, request)? {
        return Ok(Accepted {
            change: None,
            operation: Some(operation.clone()),
            snapshot: subject(&record.snapshots, request, Some(operation)),
        });
    }
    let mut intake = Intake {
        record,
        draft: Draft::of(record),
        request,
        now_ms,
    };
    let operation = match intake.answer()? {
        Answer::Queue(progress) => intake.begin(*progress)?,
        Answer::Existing(id) => intake.operation(id),
        Answer::Nothing => None,
    };
    intake.draft.keep_versions_increasing(now_ms);
    Ok(Accepted {
        snapshot: subject(&intake.draft.snapshots, request, operation.as_ref()),
        change: intake.draft.into_change(record, now_ms),
        operation,
    })
}

fn subject(
    snapshots: &[v1::ApplicationSnapshot],
    request: &Request,
    operation: Option<&v1::ApplicationOperation>,
) -> Option<v1::ApplicationSnapshot> {
    let name = match &request.command {
        Command::Snapshot(_) => &operation?.snapshot,
        Command::DeleteSnapshot { name, .. } | Command::ExportSnapshot { name, .. } => name,
        Command::ImportSnapshot { snapshot, .. } => &snapshot.name,
        _ => return None,
    };
    snapshots.iter().find(|it| it.name == *name).cloned()
}

fn repeated<'a>(
    record: &'a v1::ApplicationRecord,
    request: &Request,
) -> Result<Option<&'a v1::ApplicationOperation>, Refusal> {
    if request.request_id.len() > REQUEST_ID_BYTES_MAX {
        return Err(Refusal::Invalid(format!(
            "the request ID is longer than {REQUEST_ID_BYTES_MAX} bytes"
        )));
    }
    let Some(known) = record.operation_of_request(&request.request_id) else {
        return Ok(None);
    };
    let is_same = match (&request.command, known.kind()) {
        (Command::Snapshot(new), Kind::Snapshot) => {
            new.name.is_empty() || new.name == known.snapshot
        }
        (Command::DeleteSnapshot { name, .. }, Kind::DeleteSnapshot) => *name == known.snapshot,
        (Command::Repair(repair), Kind::Update) => known.reason == describe(repair),
        (Command::Isolate, Kind::Update)
        | (Command::Deploy(_), Kind::Create | Kind::Update | Kind::Rescale | Kind::Start)
        | (Command::Start(_), Kind::Start)
        | (Command::Stop { .. } | Command::Drain, Kind::Stop)
        | (Command::Rollback { .. }, Kind::Rollback)
        | (Command::Delete { .. }, Kind::Delete)
        | (Command::Rescale(_) | Command::SetParallelism(_), Kind::Rescale) => true,
        _ => false,
    };
    match is_same {
        true => Ok(Some(known)),
        false => Err(Refusal::RequestIdReused(request.request_id.clone())),
    }
}

struct Intake<'a> {
    record: &'a v1::ApplicationRecord,
    draft: Draft,
    request: &'a Request,
    now_ms: i64,
}

impl Intake<'_> {
    fn answer(&mut self) -> Result<Answer, Refusal> {
        let (name, command) = (self.record.name.clone(), &self.request.command);
        let creates = matches!(command, Command::Deploy(it) if it.version.is_some());
        let imports = matches!(command, Command::ImportSnapshot { .. });
        if self.record.revision == 0 && !creates && !imports {
            return Err(Refusal::NoApplication(name));
        }
        if self.record.revision != 0 && matches!(command, Command::Deploy(it) if it.create_only) {
            return Err(Refusal::ApplicationExists(name));
        }
        if !matches!(command, Command::Delete { .. }) {
            check_owned(self.record)?;
        }
        check_precondition(self.record, self.request.precondition.as_ref())?;
        if let Some(last) = self.last_change().filter(|it| it.kind() == Kind::Delete) {
            match command {
                Command::Delete { .. } => return Ok(Answer::Existing(last.operation_id)),
                _ if self.concerns_standalone_snapshot() => {}
                _ => return Err(Refusal::Deleting(name)),
            }
        }
        match command {
            Command::Deploy(deploy) => self.deploy(deploy),
            Command::Start(restore) => self.start(restore),
            Command::Stop { force } => Ok(self.stop(*force)),
            Command::Drain => self.drain(),
            Command::Rollback {
                to_version,
                restore,
                always_new_version,
                backfill,
            } => self.rollback(*to_version, restore, *always_new_version, *backfill),
            Command::Delete { keep_snapshots } => Ok(self.delete(*keep_snapshots)),
            Command::Snapshot(new) => self.snapshot(new),
            Command::DeleteSnapshot {
                name,
                created_ms,
                standalone,
            } => self.delete_snapshot(name, *created_ms, *standalone),
            Command::ExportSnapshot {
                name,
                destination,
                is_canonical,
            } => self.export(name, destination, *is_canonical),
            Command::ImportSnapshot {
                snapshot, source, ..
            } => self.import(snapshot, source),
            Command::UpdateMetadata(change) => {
                self.draft.change_metadata(change).map(|()| Answer::Nothing)
            }
            Command::CancelBackfill { operation } => self.cancel_backfill(*operation),
            Command::Rescale(parallelism) => self.rescale(*parallelism),
            Command::SetParallelism(parallelism) => self.set_parallelism(*parallelism),
            Command::Repair(repair) => self.repair(repair),
            Command::Isolate => self.isolate(),
        }
    }

    /// The last queued operation of a user that starts, stops or replaces the job.
    fn last_change(&self) -> Option<&v1::OperationProgress> {
        let mut queue = self.record.state().queue.iter();
        queue.rfind(|it| changes_job(it.kind()) && !it.background)
    }

    /// Whether a job is active once the queued operations have succeeded.
    fn will_run(&self) -> bool {
        let state = self.record.state();
        let changes = state.queue.iter().filter(|it| changes_job(it.kind()));
        changes.fold(state.job_active, |runs, it| match it.kind() {
            Kind::Stop | Kind::Delete => false,
            _ => runs || !it.no_start,
        })
    }

    fn require_code(&self, version: Option<&v1::ApplicationVersion>) -> Result<(), Refusal> {
        match version.is_none_or(|it| it.has_code()) {
            true => Ok(()),
            false => Err(Refusal::NoCode(self.record.name.clone())),
        }
    }

    /// `plan_of` is the version with the stored plan, or 0 if the request brings a new plan.
    fn switch(
        &self,
        kind: Kind,
        plan_of: u64,
        restore: &v1::Restore,
    ) -> Result<Box<v1::OperationProgress>, Refusal> {
        self.record.restore_point(restore, None)?;
        if restore.stored_plan && !self.draft.allows_stored_plan(plan_of, restore) {
            return Err(stored_plan_refusal());
        }
        let mut progress = progress(kind);
        progress.restore = Some(restore.clone());
        Ok(progress)
    }

    fn in_progress(&self) -> Answer {
        let last = self.last_change();
        last.map_or(Answer::Nothing, |it| Answer::Existing(it.operation_id))
    }

    fn start(&mut self, restore: &v1::Restore) -> Result<Answer, Refusal> {
        self.require_code(self.record.target_version())?;
        match (self.will_run(), is_latest(restore)) {
            (true, true) => Ok(self.in_progress()),
            (true, false) => Err(Refusal::AlreadyRunning(self.record.name.clone())),
            (false, _) => {
                let version = target_number(self.record.state());
                Ok(Answer::Queue(self.switch(Kind::Start, version, restore)?))
            }
        }
    }

    fn stop(&mut self, force: bool) -> Answer {
        let state = self.record.state();
        match self.last_change() {
            Some(last) if last.kind() == Kind::Stop && (last.force || !force) => {
                return Answer::Existing(last.operation_id);
            }
            None if !state.job_active && state.ending() != Ending::Failed => {
                return Answer::Nothing;
            }
            _ => {}
        }
        if force {
            self.cancel_all("cancelled by a forced stop");
        }
        let mut progress = progress(Kind::Stop);
        progress.force = force;
        Answer::Queue(progress)
    }

    fn drain(&mut self) -> Result<Answer, Refusal> {
        let last = self.last_change();
        if last.is_some_and(|last| last.kind() == Kind::Stop && !last.drain) {
            return Err(Refusal::Invalid(
                "the application is already stopping without a drain; start it again to drain it"
                    .to_owned(),
            ));
        }
        let mut answer = self.stop(false);
        if let Answer::Queue(progress) = &mut answer {
            progress.drain = true;
        }
        Ok(answer)
    }

    fn delete(&mut self, keep_snapshots: bool) -> Answer {
        self.cancel_all("cancelled by the deletion of the application");
        let mut progress = progress(Kind::Delete);
        progress.force = !keep_snapshots;
        let (draft, state) = (&self.draft, self.record.state());
        if keep_snapshots
            && state.taken_by.is_empty()
            && (state.job_active || state.resume.is_some())
        {
            progress.snapshot = match draft.snapshot_of_latest().filter(|_| !state.job_active) {
                Some(snapshot) => snapshot.name.clone(),
                None => draft.new_system_snapshot_name("stop", self.now_ms),
            };
        }
        progress.keep_snapshots = keep_snapshots;
        Answer::Queue(progress)
    }

    fn cancel_all(&mut self, reason: &str) {
        for progress in &self.record.state().queue {
            self.draft
                .cancel(progress.operation_id, reason, self.now_ms);
        }
    }

    fn set_parallelism(&mut self, parallelism: u32) -> Result<Answer, Refusal> {
        let state = &mut self.draft.state;
        if state.job_active || !state.queue.is_empty() {
            return self.rescale(parallelism);
        }
        state.parallelism = parallelism;
        Ok(Answer::Nothing)
    }

    fn rescale(&mut self, parallelism: u32) -> Result<Answer, Refusal> {
        let state = self.record.state();
        if !state.queue.is_empty() {
            return Err(Refusal::Busy(self.record.name.clone()));
        }
        if !state.job_active {
            return Err(Refusal::NotRunning(self.record.name.clone()));
        }
        if parallelism == 0 {
            let message = "the parallelism must be at least 1";
            return Err(Refusal::Invalid(message.to_owned()));
        }
        if parallelism == state.parallelism {
            return Ok(Answer::Nothing);
        }
        let mut progress = progress(Kind::Rescale);
        progress.background = true;
        progress.parallelism = parallelism;
        Ok(Answer::Queue(progress))
    }

    /// The job moves by itself, so the operation only records the reason.
    fn isolate(&mut self) -> Result<Answer, Refusal> {
        if !std::mem::replace(&mut self.draft.state.dedicated, true) {
            let mut progress = progress(Kind::Update);
            progress.no_start = true;
            let id = self.enqueue(*progress)?.id;
            self.draft
                .note(id, "moving to dedicated task managers", self.now_ms);
            self.draft.end(id, Status::Successful, self.now_ms);
        }
        Ok(Answer::Nothing)
    }

    /// A new version of an idle, stopped application is current at once, so that the caller's next
    /// request does not find it busy.
    fn begin(
        &mut self,
        progress: v1::OperationProgress,
    ) -> Result<Option<v1::ApplicationOperation>, Refusal> {
        // Only a job that starts settles the choice, because its start also records what the sinks contain.
        let state = self.record.state();
        if let Some(uncertain) = uncertain_checkpoint(state).filter(|_| progress.no_start) {
            let choice = choice_of_state(uncertain, state.resume.as_ref());
            return Err(Refusal::UncertainCheckpoint { choice });
        }
        self.remember_restore(&progress);
        let id = self.enqueue(progress)?.id;
        if let [only] = self.draft.state.queue.as_slice()
            && only.no_start
            && only.version != 0
            && !self.draft.state.job_active
        {
            let mut only = only.clone();
            self.draft.store_only(&mut only, self.now_ms);
        }
        Ok(self.operation(id))
    }

    fn operation(&self, id: u64) -> Option<v1::ApplicationOperation> {
        self.draft.operations.iter().find(|it| it.id == id).cloned()
    }

    /// See `ApplicationSummary.restore`.
    fn remember_restore(&mut self, progress: &v1::OperationProgress) {
        let is_chosen_by_weir = progress.kind() == Kind::Rollback;
        let Some(restore) = progress.restore.as_ref().filter(|_| !is_chosen_by_weir) else {
            return;
        };
        // Without state of its own, the application would start empty if this operation ended early.
        let state = &mut self.draft.state;
        if !state.job_active
            && state.resume.is_none()
            && state.queue.is_empty()
            && !restore.source.is_empty()
            && uncertain_checkpoint(state).is_none()
        {
            state.pending_restore = Some(restore.clone());
        }
        let replaces = progress.kind() == Kind::Start || restore.kind() != RestoreKind::Unspecified;
        match &mut self.draft.state.requested_restore {
            Some(known) if !replaces => {
                known.allow_non_restored_state = restore.allow_non_restored_state;
            }
            None if progress.no_start && *restore == v1::Restore::default() => {}
            known => *known = Some(restore.clone()),
        }
    }

    /// Names the state that the operation keeps or starts from, unless that is the latest.
    fn reason(&self, progress: &v1::OperationProgress) -> String {
        let restore = progress.restore.clone().unwrap_or_default();
        let homes = layout::homes(self.record.state());
        let kept = Vec::from_iter(homes.iter().map(|home| layout::snapshots(home)));
        match restore.kind() {
            _ if progress.keep_snapshots => format!("keep the snapshots in {}", kept.join(" and ")),
            RestoreKind::Unspecified | RestoreKind::Latest => self.request.reason.clone(),
            RestoreKind::None => "start from empty state".to_owned(),
            RestoreKind::Savepoint => format!("restore savepoint '{}'", restore.source),
            _ => format!("restore snapshot '{}'", restore.source),
        }
    }

    fn enqueue(
        &mut self,
        progress: v1::OperationProgress,
    ) -> Result<v1::ApplicationOperation, Refusal> {
        let state = &mut self.draft.state;
        if state.queue.len() >= QUEUE_MAX {
            return Err(Refusal::Busy(self.record.name.clone()));
        }
        match progress.kind() {
            Kind::Stop | Kind::Delete => state.set_desired_state(v1::DesiredState::Stopped),
            Kind::Create if progress.no_start => state.set_desired_state(v1::DesiredState::Stopped),
            kind if changes_job(kind) && !progress.no_start => {
                state.set_desired_state(v1::DesiredState::Running);
            }
            _ => {}
        }
        let current = self.record.target_version().map_or(0, |it| it.number);
        let operation = v1::ApplicationOperation {
            started_ms: self.now_ms,
            requested_by: self.request.requested_by.clone(),
            request_id: self.request.request_id.clone(),
            reason: match &self.request.command {
                Command::Repair(repair) => describe(repair),
                _ => shortened(&self.reason(&progress)),
            },
            from_version: current,
            to_version: nonzero(progress.version).unwrap_or(current),
            snapshot: progress.snapshot.clone(),
            ..Default::default()
        };
        Ok(self.draft.enqueue(operation, progress))
    }
}

fn progress(kind: Kind) -> Box<v1::OperationProgress> {
    Box::new(v1::OperationProgress {
        kind: kind.into(),
        ..Default::default()
    })
}
