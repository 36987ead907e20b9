//! The steps of a start, update, rollback or rescale that leave the running job untouched, and the
//! live rescale.

use weir_common::job_memory::Need;
use weir_common::problem::Problem;
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::restore::Kind as RestoreKind;

use super::record::{VersionExt as _, is_latest};
use super::versions::plan_of;
use super::world::{GRACE_MS, Pass, failure, has_recovered, slots_of};
use super::{Effect, Outcome, PlannedVersion, stored_plan_refusal};
use crate::spec::SpecExt as _;

impl Pass<'_> {
    pub(super) fn begin_switch(&mut self, progress: &mut v1::OperationProgress) {
        let (current, is_active) = (self.draft.state.version, self.draft.state.job_active);
        if progress.version == 0 {
            progress.version = current;
        }
        let (version, is_new) = (progress.version, progress.kind() == Kind::Create);
        self.draft.edit(progress.operation_id, |operation| {
            operation.from_version = if is_new { 0 } else { current };
            operation.to_version = version;
        });
        let leaves_job = is_active && version != current && progress.kind() != Kind::Rollback;
        if let Some(job) = self.job().filter(|_| leaves_job) {
            let has_worked = job.restarts == 0 || has_recovered(job);
            self.draft.rate_current_version(has_worked);
        }
        if !is_active && progress.no_start {
            if progress.repair.is_some() {
                return self.repair_stopped(progress);
            }
            return self.draft.store_only(progress, self.world.now_ms);
        }
        let is_planned = self.draft.version(version).is_none_or(|it| it.is_planned());
        if is_planned && !self.reruns_main(progress) {
            self.choose_course(progress);
        } else {
            self.enter(progress, Step::Plan, &format!("planning version {version}"));
        }
    }

    /// A job that a user starts gets a fresh plan of a Flink program, as on MSF. main() may read credentials, and Flink's planner
    /// draws the prefix of a sink's file names in it.
    fn reruns_main(&self, progress: &v1::OperationProgress) -> bool {
        let state = &self.draft.state;
        let restore = progress.restore.clone().unwrap_or_default();
        let version = self.draft.version(progress.version);
        let is_program = version.is_some_and(|version| !version.program_sha256.is_empty());
        let has_earlier_plan = match progress.kind() {
            Kind::Create => false,
            Kind::Start | Kind::Rollback => true,
            _ => progress.same_plan_as != 0 || progress.version == state.version,
        };
        let is_automatic = progress.background || progress.restarts_job;
        let keeps_job = state.job_active && is_latest(&restore) && self.keeps_plan(progress);
        is_program && has_earlier_plan && !is_automatic && !keeps_job && !restore.stored_plan
    }

    pub(super) fn plan(&mut self, progress: &mut v1::OperationProgress) {
        let effect = Effect::Plan {
            operation: progress.operation_id,
            version: progress.version,
            restore: progress.restore.clone().unwrap_or_default(),
        };
        let outcome = if self.is_removing_plan() && !self.is_overdue(progress.step_started_ms) {
            Outcome::Pending(String::new())
        } else {
            self.want_in_time(effect, progress.step_started_ms)
        };
        match outcome {
            Outcome::Planned(planned) => {
                self.record_plan(progress, &planned);
                self.choose_course(progress);
            }
            Outcome::Failed(mut error) => {
                let version = self.draft.version(progress.version);
                if version.is_some_and(|version| version.is_planned()) {
                    error = self.offer_stored_plan(progress, error);
                }
                if !self.draft.state.job_active && !progress.no_start {
                    self.record_failed_start(progress.version, &error);
                }
                self.fail(progress, &error);
            }
            _ => self.give_way_if_stuck(progress),
        }
    }

    fn offer_stored_plan(&self, progress: &v1::OperationProgress, error: Problem) -> Problem {
        let restore = progress.restore.clone().unwrap_or_default();
        if !self.draft.allows_stored_plan(progress.version, &restore) {
            return error;
        }
        let command = match progress.kind() {
            Kind::Rollback => "rollback",
            _ if self.draft.state.job_active || progress.version != self.draft.state.version => {
                "deploy"
            }
            _ => "start",
        };
        error.wrapped(|text| {
            format!("{text}\nto use the plan from the last run of main() instead, run `weir app {command}` with --stored-plan")
        })
    }

    fn record_plan(&mut self, progress: &mut v1::OperationProgress, planned: &PlannedVersion) {
        let mut versions = self.draft.versions.iter_mut();
        if let Some(version) = versions.find(|it| it.number == progress.version) {
            progress.replaced_plan = version.is_planned().then(|| plan_of(version));
            planned.apply_to(version);
            let (origin, new) = (version.origin(), &planned.plan_sha256);
            let replaced = progress.replaced_plan.as_ref();
            if let Some(old) = replaced.filter(|old| old.plan_sha256 != *new) {
                self.discard_either_plan(origin, [&old.plan_sha256, new]);
            }
        }
        if self.draft.state.job_id.is_empty() {
            self.draft.state.parallelism = planned.parallelism;
        }
        progress.same_plan_as = planned.same_plan_as;
        let restore = progress.restore.get_or_insert_default();
        restore.allow_non_restored_state |= planned.allow_non_restored_state;
    }

    /// Starts a job, keeps the running one, or begins to replace or rescale it.
    fn choose_course(&mut self, progress: &mut v1::OperationProgress) {
        let version = progress.version;
        let restore = progress.restore.clone().unwrap_or_default();
        // An operation before this one may have chosen other state since the request.
        if restore.stored_plan
            && (!self.draft.allows_stored_plan(version, &restore)
                || self.draft.has_stale_plan(progress.same_plan_as))
        {
            return self.fail(progress, &stored_plan_refusal().into());
        }
        if !progress.background {
            progress.parallelism = self.draft.parallelism_for(version);
        }
        if progress.backfill.is_some() {
            return self.enter_replay(progress);
        }
        if !self.draft.state.job_active {
            return self.job_has_ended(progress);
        }
        progress.in_place =
            progress.repair.is_none() && is_latest(&restore) && self.keeps_plan(progress);
        if progress.in_place && progress.parallelism == self.draft.state.parallelism {
            return self.keep_job(progress);
        }
        let description = format!("checking version {version}");
        self.enter(progress, Step::Check, &description);
    }

    fn keeps_plan(&self, progress: &v1::OperationProgress) -> bool {
        let current = self.draft.state.version;
        let plan = |number| self.draft.version(number).map(|it| &it.plan_sha256);
        (progress.same_plan_as == current || plan(progress.version) == plan(current))
            && self.profile_of(progress.version) == self.draft.state.profile
    }

    /// There is no job to replace or rescale.
    fn job_has_ended(&mut self, progress: &mut v1::OperationProgress) {
        match progress.background || self.is_automatic_move(progress) {
            true => self.fail(progress, &failure("the job has ended")),
            false => self.enter_launch(progress),
        }
    }

    pub(super) fn check(&mut self, progress: &mut v1::OperationProgress) {
        if !self.draft.state.job_active {
            return self.job_has_ended(progress);
        }
        let mut restore = progress.restore.clone().unwrap_or_default();
        if progress.in_place {
            // The plan is the same, so there is no state to compare.
            restore.set_kind(RestoreKind::None);
        }
        let graph = match self.prepare(progress, restore) {
            Outcome::Prepared { graph, .. } => graph,
            Outcome::Failed(error) => return self.fail(progress, &error),
            _ => return self.give_way_if_stuck(progress),
        };
        progress.slots = slots_of(&graph);
        progress.slot_bytes = Need::of(&graph).slot_bytes;
        progress.in_place &= graph.adaptive.is_none();
        if graph.adaptive.is_some() || self.job_state() != v1::JobState::Running {
            // An adaptive job takes what there is. A job that is down keeps its slots without waiting for more.
            if graph.adaptive.is_some() {
                progress.slots = 0;
            }
            return self.replace_job(progress, "the job cannot be rescaled while it runs");
        }
        let description = match progress.slots {
            1 => "reserving 1 slot".to_owned(),
            slots => format!("reserving {slots} slots"),
        };
        self.enter(progress, Step::Reserve, &description);
    }

    pub(super) fn prepare(
        &mut self,
        progress: &v1::OperationProgress,
        restore: v1::Restore,
    ) -> Outcome {
        let profile = self.target_profile(progress);
        self.expect_code_in(&profile);
        let effect = Effect::Prepare {
            profile,
            key: (progress.operation_id, progress.step.into()),
            version: progress.version,
            parallelism: progress.parallelism,
            restore,
        };
        // An application that was running outlasts a storage outage, as its job would.
        if progress.step() == Step::Launch && progress.restarts_job && progress.fallback.is_none() {
            return self.want(effect);
        }
        self.want_in_time(effect, progress.step_started_ms)
    }

    pub(super) fn reservation(&self, progress: &v1::OperationProgress) -> Effect {
        let spec = self.draft.spec(progress.version);
        Effect::Reserve {
            operation: progress.operation_id,
            slots: progress.slots,
            profile: self.target_profile(progress),
            slot_bytes: progress
                .slot_bytes
                .or_else(|| weir_common::units::parse_bytes(&spec?.memory).ok()),
            dedicated: self.draft.stays_isolated(progress)
                || spec.is_some_and(|it| it.is_dedicated()),
        }
    }

    /// Keeps other jobs off the slots while no job of the application holds them.
    pub(super) fn hold_slots(&mut self, progress: &v1::OperationProgress) {
        if progress.slots > 0 && progress.step() != Step::Snapshot {
            self.want(self.reservation(progress));
            self.hold_former_slots(progress);
        }
    }

    pub(super) fn reserve(&mut self, progress: &mut v1::OperationProgress) {
        if !self.draft.state.job_active {
            return self.job_has_ended(progress);
        }
        let since_ms = progress.step_started_ms;
        match self.want_in_time(self.reservation(progress), since_ms) {
            Outcome::Failed(error) => {
                let error = error.wrapped(|text| format!("{text}; the running job is unchanged"));
                self.fail(progress, &error);
            }
            Outcome::Pending(_) => {
                let has_waited = progress.background || self.age_ms(since_ms) >= GRACE_MS;
                if let Some(successor) = self.successor().filter(|_| has_waited) {
                    self.supersede(progress, successor);
                }
            }
            _ if progress.in_place => {
                let (from, to) = (self.draft.state.parallelism, progress.parallelism);
                let description = format!("rescaling from parallelism {from} to {to}");
                self.enter(progress, Step::Rescale, &description);
            }
            _ => self.enter_suspend(progress),
        }
    }

    pub(super) fn rescale(&mut self, progress: &mut v1::OperationProgress) {
        if !self.draft.state.job_active {
            return self.job_has_ended(progress);
        }
        let effect = Effect::Rescale {
            operation: progress.operation_id,
            job_id: self.job_id(),
            parallelism: progress.parallelism,
        };
        let outcome = self.want_in_time(effect, progress.step_started_ms);
        // Once the log has the new parallelism, the job also restarts with it.
        let is_logged = self.job_parallelism() == Some(progress.parallelism);
        match (outcome, self.gives_way_to(progress)) {
            (Outcome::Pending(_), None) => {}
            (Outcome::Pending(_), Some(successor)) if !is_logged => {
                self.supersede(progress, successor);
            }
            (Outcome::Failed(error), _) if !is_logged => self.replace_job(progress, &error.message),
            (Outcome::Failed(error), _)
                if self.job_state() != v1::JobState::Running
                    && self.is_overdue(progress.step_started_ms) =>
            {
                let error = error.wrapped(|text| {
                    format!(
                        "{text}; the job keeps the new parallelism, but does not run with it yet"
                    )
                });
                self.draft.add_error(progress.operation_id, &error);
                self.keep_job(progress);
            }
            _ => self.keep_job(progress),
        }
    }

    /// Ends an operation whose version the running job already runs.
    fn keep_job(&mut self, progress: &mut v1::OperationProgress) {
        self.capture_kept_job(progress);
        self.draft.adopt(progress);
        self.finish_after_snapshot(progress);
    }

    /// A user's operation restarts the job instead. The autoscaler decides again later.
    fn replace_job(&mut self, progress: &mut v1::OperationProgress, why: &str) {
        if progress.background {
            return self.fail(progress, &failure(why));
        }
        progress.in_place = false;
        self.enter_suspend(progress);
    }
}
