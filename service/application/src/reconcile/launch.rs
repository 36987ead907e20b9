//! Starts a job, watches it until the operation has succeeded, and rolls a failed update back.

use weir_common::problem::{Action, Problem};
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::application_snapshot::Trigger;
use weir_proto::v1::application_state::Ending;
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::restore::Kind as RestoreKind;

use super::draft::shortened;
use super::uncertain::settle_uncertainty;
use super::world::{GRACE_MS, Pass, failure, has_recovered};
use super::{Effect, Outcome, record};
use crate::spec::SpecExt as _;

/// A start is reported as failed after so many failures in a row. The job keeps trying.
const START_FAILURES_MAX: u32 = 3;
/// The first checkpoint of a job without a probation can precede its first rows, which get this long to fail.
const FIRST_ROWS_MS: i64 = 500;

impl Pass<'_> {
    pub(super) fn enter_launch(&mut self, progress: &mut v1::OperationProgress) {
        self.apply_repair(progress);
        let restore = progress.restore.clone().unwrap_or_default();
        let chosen = self.draft.restore_point(&restore).ok().flatten();
        let chosen = chosen.map(|point| point.path);
        let latest = self.draft.state.resume.as_ref();
        let replaces_state = latest.is_some_and(|latest| Some(&latest.path) != chosen.as_ref());
        if replaces_state || !matches!(progress.kind(), Kind::Start | Kind::Create) {
            self.capture_checkpoint(progress, Trigger::Update);
        }
        let mut description = format!("starting version {}", progress.version);
        if replaces_state && restore.kind() == RestoreKind::Unspecified {
            let origin = chosen.as_deref().unwrap_or("empty state");
            description += &format!(" from {origin}, as an earlier deployment has chosen");
        }
        self.enter(progress, Step::Launch, &description);
    }

    /// The state is checked again here, because the old job has changed it since the first check.
    pub(super) fn launch(&mut self, progress: &mut v1::OperationProgress) {
        debug_assert!(!self.draft.state.job_active);
        let restore = progress.restore.clone().unwrap_or_default();
        let point = self.draft.restore_point(&restore);
        let outcome = match (point, self.prepare(progress, restore)) {
            (Ok(point), Outcome::Prepared { graph, ledgers }) => {
                let path = point.as_ref().map_or("", |point| &point.path);
                match self.readable_copy(progress, &graph.profile, path) {
                    Ok(path) => {
                        let (pending, own) = *ledgers.unwrap_or_default();
                        super::ledger::stage(&mut self.draft.state, pending, own);
                        return self.submit(progress, v1::JobGraph::clone(&graph), point, path);
                    }
                    // A copy takes long without being stuck, and a successor would find the application stopped.
                    Err(outcome)
                        if matches!(*outcome, Outcome::Pending(_))
                            && self.draft.state.desired_state() == v1::DesiredState::Running =>
                    {
                        return;
                    }
                    Err(outcome) => *outcome,
                }
            }
            (Err(refusal), _) => Outcome::Failed(refusal.into()),
            (_, outcome) => outcome,
        };
        if let Outcome::Failed(error) = outcome {
            self.fail_launch(progress, &error);
        } else {
            self.give_way_if_stuck(progress);
        }
    }

    fn fail_launch(&mut self, progress: &mut v1::OperationProgress, error: &Problem) {
        if progress.fallback.is_none() {
            self.record_failed_start(progress.version, error);
        }
        self.give_up(progress, error);
    }

    /// The application is meant to run and has no job, so its health must not say that it is stopped.
    pub(super) fn record_failed_start(&mut self, version: u64, error: &Problem) {
        let state = &mut self.draft.state;
        debug_assert!(!state.job_active);
        state.set_ending(Ending::Failed);
        state.error = shortened(&format!("version {version} failed to start: {error}"));
    }

    /// `path` has the state of `point`, where the job can read it.
    fn submit(
        &mut self,
        progress: &mut v1::OperationProgress,
        mut graph: v1::JobGraph,
        mut point: Option<v1::RestorePoint>,
        path: String,
    ) {
        let spec = self.draft.spec(progress.version);
        // Without periodic checkpoints, the probation would never end.
        let checkpoints = graph
            .checkpoint
            .as_ref()
            .is_some_and(|config| config.interval_ms > 0);
        let rolls_back = self.is_automatic_move(progress)
            || spec.is_some_and(|spec| spec.rolls_back_automatically());
        if !checkpoints || !rolls_back {
            progress.fallback = None;
        }
        progress.on_probation = progress.fallback.is_some();
        let delay_ms = match progress.on_probation {
            true => self.world.limits.rollback_window_ms,
            false => 0,
        };
        let from = point.clone().unwrap_or_default();
        let snapshot = self.draft.snapshots.iter().find(|it| it.path == from.path);
        if let Some(name) = snapshot.map(|it| it.name.clone()) {
            self.draft.edit(progress.operation_id, |operation| {
                if operation.snapshot.is_empty() {
                    operation.snapshot = name;
                }
            });
        }
        self.enter_profile(&graph.profile);
        if let Some(job) = &mut graph.hosted
            && let Some(savepoint) = &mut job.flink_savepoint
        {
            savepoint.path.clone_from(&path);
        }
        if from.event_time_reset.is_some() {
            graph.event_time_reset = from.event_time_reset;
        }
        let job = v1::NewJob {
            job_id: self.world.new_job_id.to_owned(),
            graph: Some(graph),
            from_savepoint: path,
            allow_non_restored_state: from.allow_non_restored_state,
            claim_mode: v1::ClaimMode::NoClaim.into(),
        };
        self.draft.track_plans(progress, point.as_ref());
        settle_uncertainty(&mut self.draft.state, &mut point);
        self.draft.adopt(progress);
        let state = &mut self.draft.state;
        state.job_id.clone_from(&job.job_id);
        state.job_active = true;
        state.set_ending(Ending::Unspecified);
        state.error.clear();
        state.pending_restore = None;
        if state.resume.is_none() && !progress.on_probation {
            state.resume.clone_from(&point);
        }
        state.started_from = point;
        self.submission = Some((job, delay_ms));
        let version = progress.version;
        let description = if progress.on_probation {
            format!("waiting for the first checkpoint of version {version}")
        } else {
            "waiting for the job to run".to_owned()
        };
        self.enter(progress, Step::Await, &description);
    }

    pub(super) fn await_job(&mut self, progress: &mut v1::OperationProgress) {
        let version = progress.version;
        if self.job_has_checkpoint() {
            progress.replaced_plan = None;
        }
        if !self.draft.state.job_active {
            let state = &self.draft.state;
            let error = match state.ending() {
                Ending::Finished => return self.has_started(progress),
                Ending::Failed => format!("version {version} failed: {}", state.error),
                _ => format!("the job of version {version} was cancelled"),
            };
            if self.job_has_checkpoint() {
                progress.fallback = None;
            }
            return self.give_up(progress, &failure(error));
        }
        let runs = self.job_state() == v1::JobState::Running && !progress.on_probation;
        if runs || self.job_has_checkpoint() {
            self.keep_start_point(progress);
            if !self.may_fail_at_once(progress) {
                return self.has_started(progress);
            } else if self.job_state() == v1::JobState::Running {
                return;
            }
        }
        match progress.on_probation {
            true => self.watch_probation(progress),
            false => self.watch_start(progress),
        }
    }

    /// Whether the operation watches its job a little longer, so that it fails with a job that fails on its first rows.
    fn may_fail_at_once(&self, progress: &v1::OperationProgress) -> bool {
        let is_awaited = !progress.on_probation
            && !progress.background
            && !self.draft.has_error(progress.operation_id)
            && self.successor().is_none();
        let is_unproved = if self.job().is_some_and(has_recovered) {
            self.job_restarts() == 0 && self.world.running_ms < FIRST_ROWS_MS
        } else {
            self.world.running_ms < GRACE_MS
        };
        // A job that has run and then lost its slots has started.
        is_awaited && is_unproved && !(self.world.job_waits && self.job_has_checkpoint())
    }

    /// Any failure ends the probation. After a restart, a new source that starts at "latest" would
    /// look up its position again and skip rows.
    fn watch_probation(&mut self, progress: &mut v1::OperationProgress) {
        let version = progress.version;
        let error = if let Some(job) = self.job().filter(|job| job.restarts > 0) {
            format!("version {version} failed: {}", job.error)
        } else if let Some(successor) = self.gives_way_to(progress) {
            format!("version {version} had no checkpoint yet when operation {successor} was due")
        } else if self.is_overdue(progress.step_started_ms) {
            self.timed_out(&format!("version {version} completed no checkpoint"))
        } else {
            return;
        };
        self.draft.add_error(progress.operation_id, &failure(error));
        let description = format!("cancelling version {version}");
        self.enter(progress, Step::Abort, &description);
    }

    fn watch_start(&mut self, progress: &mut v1::OperationProgress) {
        if let Some(successor) = self.gives_way_to(progress) {
            self.keep_start_point(progress);
            return self.supersede(progress, successor);
        }
        let cause = match self.job() {
            Some(job) if job.restarts >= START_FAILURES_MAX => job.error.clone(),
            _ if !self.is_overdue(progress.step_started_ms) => return,
            _ if self.world.job_waits => self.timed_out("the job is waiting for slots"),
            _ => self.timed_out(""),
        };
        let (version, name) = (progress.version, &self.draft.name);
        let remedy = format!("deploy a correction or run `weir app stop {name}`");
        let error = failure(format!(
            "version {version} has not started: {cause}; it keeps trying until you {remedy}"
        ));
        let error = error.marking(Action::CorrectOrStop.worded(remedy));
        self.keep_start_point(progress);
        self.draft.add_error(progress.operation_id, &error);
        self.finish_after_snapshot(progress);
    }

    /// The job stays, so the state that it replaces is no longer the latest.
    fn keep_start_point(&mut self, progress: &mut v1::OperationProgress) {
        progress.replaced_plan = None;
        let state = &mut self.draft.state;
        let before = std::mem::replace(&mut state.resume, state.started_from.clone());
        let chosen = state.started_from.as_ref().map(|point| &point.path);
        // The state that a start names belongs to no version, so a rollback keeps it.
        let is_final = progress.kind() == Kind::Start
            && !progress.restore.as_ref().is_none_or(record::is_latest);
        let own = state
            .replaced
            .take()
            .or(before.filter(|point| point.version != 0));
        state.replaced = own.filter(|point| !is_final && Some(&point.path) != chosen);
    }

    fn has_started(&mut self, progress: &mut v1::OperationProgress) {
        self.draft.edit(progress.operation_id, |operation| {
            operation.rolled_back = !operation.error.is_empty();
        });
        self.finish_after_snapshot(progress);
    }

    /// Cancels the job first, because it may complete a checkpoint until then.
    pub(super) fn abort(&mut self, progress: &mut v1::OperationProgress) {
        if self.draft.state.job_active {
            let job_id = self.job_id();
            self.want(Effect::Cancel { job_id });
            return;
        }
        if !self.job_has_checkpoint() {
            return self.roll_back(progress);
        }
        self.draft.clear_error(progress.operation_id);
        progress.fallback = None;
        progress.replaced_plan = None;
        progress.restore = Some(latest_state());
        let description = format!(
            "restarting version {}, because it has recovered and committed output",
            progress.version
        );
        self.enter(progress, Step::Launch, &description);
    }

    /// The operation's version cannot run, and no job is active.
    fn give_up(&mut self, progress: &mut v1::OperationProgress, error: &Problem) {
        self.draft.add_error(progress.operation_id, error);
        self.roll_back(progress);
    }

    pub(super) fn roll_back(&mut self, progress: &mut v1::OperationProgress) {
        self.draft.restore_plan(progress.replaced_plan.take());
        let state = &mut self.draft.state;
        let Some(fallback) = progress.fallback.take() else {
            // The application ran before this operation, so it is not merely stopped.
            if progress.restarts_job && state.ending() != Ending::Failed {
                state.set_ending(Ending::Failed);
                state.error = format!("operation {} failed to start a job", progress.operation_id);
            }
            return self.finish_after_snapshot(progress);
        };
        state.version = fallback.version;
        state.previous_version = fallback.previous_version;
        state.parallelism = fallback.parallelism;
        state.next_snapshot_ms = 0;
        progress.without_profile = fallback.without_profile;
        progress.slot_bytes = None;
        progress.version = fallback.version;
        progress.parallelism = fallback.parallelism;
        progress.restore = Some(latest_state());
        let description = format!("rolling back to version {}", fallback.version);
        self.enter(progress, Step::Launch, &description);
    }
}

/// For a version that has already run from the latest state, with whatever permission it needed.
fn latest_state() -> v1::Restore {
    v1::Restore {
        kind: RestoreKind::Latest.into(),
        allow_non_restored_state: true,
        ..Default::default()
    }
}
