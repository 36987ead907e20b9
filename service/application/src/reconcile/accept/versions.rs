//! Requests that choose another version: deployments and rollbacks.

use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;

use super::{Answer, Intake, check_no_backfill};
use crate::reconcile::draft::shortened;
use crate::reconcile::record::is_latest;
use crate::reconcile::{
    Deploy, RecordExt as _, Refusal, check_tags, rollback_default, undo_choice_of_state,
};

impl Intake<'_> {
    pub(super) fn deploy(&mut self, deploy: &Deploy) -> Result<Answer, Refusal> {
        let (state, is_new) = (self.record.state(), self.record.revision == 0);
        if !is_new && !deploy.owner.is_empty() && deploy.owner != state.owner {
            let name = self.record.name.clone();
            return Err(Refusal::OtherOwner(name, deploy.owner.clone()));
        }
        // A deployment that is still in progress counts, so that the next one cannot undo it.
        let target = self.record.target_version();
        let current = target.map_or(0, |it| it.number);
        if deploy.expected_version != 0 && deploy.expected_version != current {
            return Err(Refusal::VersionMismatch {
                expected: deploy.expected_version,
                current,
            });
        }
        self.draft.state.tags.extend(deploy.tags.clone());
        check_tags(&self.draft.state.tags)?;
        if let Some(identities) = &deploy.identities {
            self.draft.state.identities.clone_from(identities);
        }
        let is_latest = is_latest(&deploy.restore);
        let mut progress = self.switch(Kind::Update, deploy.same_plan_as, &deploy.restore)?;
        progress.no_start = deploy.no_start;
        progress.backfill = deploy.backfill;
        if deploy.version.is_some() || deploy.backfill.is_some() || !is_latest {
            check_no_backfill(self.record)?;
        }
        let Some(version) = &deploy.version else {
            return match (self.will_run(), deploy.no_start) {
                _ if deploy.backfill.is_some() => Ok(Answer::Queue(progress)),
                (false, false) => self.start(&deploy.restore),
                _ if is_latest => Ok(self.in_progress()),
                _ => Ok(Answer::Queue(progress)),
            };
        };
        if self.will_run() || !deploy.no_start {
            self.require_code(Some(version))?;
        }
        self.draft.state.increasing_versions |= deploy.always_new_version;
        if is_new {
            progress.set_kind(Kind::Create);
        } else if let Some(target) = target.filter(|it| it.number == deploy.same_plan_as)
            && deploy.backfill.is_none()
        {
            progress.same_plan_as = target.number;
            // With another parallelism, the same plan has another hash.
            if self.draft.has_stale_plan(target.number) && version.plan_sha256 != target.plan_sha256
            {
                let stale = &mut self.draft.state.stale_plans;
                stale.push(version.plan_sha256.clone());
            }
            if is_latest && self.will_run() && target.parallelism != version.parallelism {
                progress.set_kind(Kind::Rescale);
            }
        }
        progress.version = self.add_version(version.clone(), &deploy.owner);
        Ok(Answer::Queue(progress))
    }

    fn add_version(&mut self, mut version: v1::ApplicationVersion, owner: &str) -> u64 {
        version.created_by.clone_from(&self.request.requested_by);
        let parallelism = version.parallelism;
        let number = self.draft.add_version(version, self.now_ms);
        let state = &mut self.draft.state;
        if self.record.revision == 0 {
            state.created_ms = self.now_ms;
            state.version = number;
            state.parallelism = parallelism;
            state.owner = shortened(owner);
        }
        // The permission to drop state was given for another version.
        if let Some(resume) = &mut state.resume {
            resume.allow_non_restored_state = false;
        }
        if let Some(pending) = &mut state.pending_restore {
            pending.allow_non_restored_state = false;
        }
        number
    }

    pub(super) fn rollback(
        &mut self,
        to_version: u64,
        restore: &v1::Restore,
        always_new_version: bool,
        backfill: Option<v1::Backfill>,
    ) -> Result<Answer, Refusal> {
        check_no_backfill(self.record)?;
        let state = self.record.state();
        let version = match to_version {
            0 => rollback_default(self.record, always_new_version)
                .ok_or(Refusal::NoPreviousVersion)?,
            chosen => chosen,
        };
        if self.record.version(version).is_none() {
            return Err(Refusal::no_version(&self.record.name, version));
        }
        let mut progress = self.switch(Kind::Rollback, version, restore)?;
        // A failed application is meant to run; a stopped one stays stopped.
        progress.no_start =
            state.desired_state() != v1::DesiredState::Running && backfill.is_none();
        progress.backfill = backfill;
        if !progress.no_start {
            self.require_code(self.record.version(version))?;
        }
        if version < state.version {
            self.draft.rate_current_version(false);
        }
        undo_choice_of_state(&mut self.draft.state);
        progress.version = version;
        self.draft.state.increasing_versions |= always_new_version;
        if self.draft.state.increasing_versions {
            let author = &self.request.requested_by;
            let copy = self.draft.copy_version(version, author, self.now_ms);
            progress.version = copy.unwrap_or(version);
        }
        Ok(Answer::Queue(progress))
    }
}
