//! The steps of a start, update, rollback or rescale that leave the running job untouched, and the
//! live rescale.

use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::restore::Kind as RestoreKind;

use super::record::is_latest;
use super::world::{GRACE_MS, Pass};
use super::{Effect, Outcome};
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
        if !progress.background {
            progress.parallelism = self.parallelism_for(version);
        }
        let restore = progress.restore.clone().unwrap_or_default();
        if !is_active {
            return match progress.no_start {
                true => self.store_only(progress, restore),
                false => self.job_has_ended(progress),
            };
        }
        progress.in_place = is_latest(&restore) && self.keeps_plan(progress);
        if progress.in_place && progress.parallelism == self.draft.state.parallelism {
            self.adopt(progress);
            return self.finish(progress);
        }
        self.enter(
            progress,
            Step::Check,
            &format!("checking version {version}"),
        );
    }

    /// The autoscaler's choice outlives a deployment, unless that sets another parallelism.
    fn parallelism_for(&self, number: u64) -> u32 {
        let (draft, state) = (&self.draft, &self.draft.state);
        let planned = draft.version(number).map_or(1, |it| it.parallelism);
        let Some(policy) = draft.spec(number).and_then(|it| it.autoscaling_policy()) else {
            return planned;
        };
        let declared = |number| draft.spec(number).map(|spec| spec.parallelism);
        let wanted = match declared(number) == declared(state.version) {
            true => state.parallelism,
            false => planned,
        };
        wanted.min(policy.max).max(policy.min)
    }

    fn keeps_plan(&self, progress: &v1::OperationProgress) -> bool {
        let current = self.draft.state.version;
        let plan = |number| self.draft.version(number).map(|it| &it.plan_sha256);
        progress.same_plan_as == current || plan(progress.version) == plan(current)
    }

    fn store_only(&mut self, progress: &v1::OperationProgress, restore: v1::Restore) {
        let pending = &mut self.draft.state.pending_restore;
        if restore.kind() != RestoreKind::Unspecified {
            *pending = Some(restore);
        } else if restore.allow_non_restored_state {
            pending.get_or_insert_default().allow_non_restored_state = true;
        }
        self.adopt(progress);
        self.finish(progress);
    }

    /// Makes the operation's version and parallelism the current ones.
    pub(super) fn adopt(&mut self, progress: &v1::OperationProgress) {
        self.draft.state.dedicated = self.stays_isolated(progress);
        let state = &mut self.draft.state;
        state.parallelism = progress.parallelism;
        if state.version != progress.version {
            state.previous_version = std::mem::replace(&mut state.version, progress.version);
            state.next_snapshot_ms = 0;
        }
    }

    fn stays_isolated(&self, progress: &v1::OperationProgress) -> bool {
        let (state, spec) = (&self.draft.state, self.draft.spec(progress.version));
        let is_shared = spec.is_some_and(|spec| spec.isolation() == v1::Isolation::Shared);
        state.dedicated && !(is_shared && progress.version != state.version)
    }

    /// There is no job to replace or rescale.
    fn job_has_ended(&mut self, progress: &mut v1::OperationProgress) {
        match progress.background {
            true => self.fail(progress, "the job has ended"),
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
            Outcome::Prepared(graph) => graph,
            Outcome::Failed(error) => return self.fail(progress, &error),
            Outcome::Pending(_) | Outcome::Done => {
                if let Some(successor) = self.gives_way_to(progress) {
                    self.supersede(progress, successor);
                }
                return;
            }
        };
        let widths = graph.vertices.iter().map(|it| it.parallelism);
        progress.slots = widths.max().unwrap_or(1);
        progress.in_place &= graph.adaptive.is_none();
        if graph.adaptive.is_some() || self.job_state() != v1::JobState::Running {
            // An adaptive job takes what there is, and a job that is down has nothing to lose.
            progress.slots = 0;
            return self.replace_job(progress, "the job cannot be rescaled while it runs");
        }
        let description = format!("reserving {} slot(s)", progress.slots);
        self.enter(progress, Step::Reserve, &description);
    }

    pub(super) fn prepare(
        &mut self,
        progress: &v1::OperationProgress,
        restore: v1::Restore,
    ) -> Outcome {
        let effect = Effect::Prepare {
            key: (progress.operation_id, progress.step.into()),
            version: progress.version,
            parallelism: progress.parallelism,
            restore,
        };
        self.want_in_time(effect, progress.step_started_ms)
    }

    fn reservation(&self, progress: &v1::OperationProgress) -> Effect {
        let spec = self.draft.spec(progress.version);
        Effect::Reserve {
            operation: progress.operation_id,
            slots: progress.slots,
            dedicated: self.stays_isolated(progress) || spec.is_some_and(|it| it.is_dedicated()),
        }
    }

    /// Keeps other jobs off the slots while no job of the application holds them.
    pub(super) fn hold_slots(&mut self, progress: &v1::OperationProgress) {
        if progress.slots > 0 && progress.step() != Step::Snapshot {
            self.want(self.reservation(progress));
        }
    }

    pub(super) fn reserve(&mut self, progress: &mut v1::OperationProgress) {
        if !self.draft.state.job_active {
            return self.job_has_ended(progress);
        }
        let since_ms = progress.step_started_ms;
        match self.want_in_time(self.reservation(progress), since_ms) {
            Outcome::Failed(error) => {
                let error = format!("{error}; the running job is unchanged");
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
            (Outcome::Failed(error), _) if !is_logged => self.replace_job(progress, &error),
            _ => {
                self.adopt(progress);
                self.finish(progress);
            }
        }
    }

    /// A user's operation restarts the job instead. The autoscaler decides again later.
    fn replace_job(&mut self, progress: &mut v1::OperationProgress, why: &str) {
        if progress.background {
            return self.fail(progress, why);
        }
        progress.in_place = false;
        self.enter_suspend(progress);
    }
}
