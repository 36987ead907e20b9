//! Decides whether a Flink program can start without a new run of main().
//!
//! The prefix of a sink's file names is in the plan, and their counter is in the state. A plan
//! therefore overwrites its own files unless the state descends from its last run.

use weir_proto::v1;

use super::Refusal;
use super::draft::Draft;
use super::record::{VersionExt as _, continues};

pub fn stored_plan_refusal() -> Refusal {
    Refusal::Invalid(
        "the stored plan can only start from state that continues its last run, because it would \
         otherwise overwrite files that it has written; leave out --stored-plan"
            .to_owned(),
    )
}

impl Draft {
    pub(super) fn allows_stored_plan(&self, version: u64, restore: &v1::Restore) -> bool {
        continues(&self.state, restore) && !self.has_stale_plan(version)
    }

    pub(super) fn has_stale_plan(&self, version: u64) -> bool {
        self.version(version)
            .is_some_and(|version| self.state.stale_plans.contains(&version.plan_sha256))
    }

    /// Notes that the operation submits a job which starts from `point`.
    pub(super) fn track_plans(
        &mut self,
        progress: &v1::OperationProgress,
        point: Option<&v1::RestorePoint>,
    ) {
        let is_latest = point
            .zip(self.state.resume.as_ref())
            .is_some_and(|(point, latest)| point.path == latest.path);
        let diverges = !is_latest && !self.state.job_id.is_empty();
        let was_stale = |version: &&v1::ApplicationVersion| {
            self.state.stale_plans.contains(&version.plan_sha256)
        };
        let running = self
            .version(progress.version)
            .map(|version| &version.plan_sha256);
        let mut stale: Vec<String> = self
            .versions
            .iter()
            .filter(|version| version.is_planned() && !version.program_sha256.is_empty())
            .filter(|version| diverges || was_stale(version))
            // It returns, with the latest state, if this job does not run.
            .chain(progress.replaced_plan.iter().filter(was_stale))
            .map(|version| version.plan_sha256.clone())
            .filter(|plan| Some(plan) != running)
            .collect();
        stale.sort();
        stale.dedup();
        self.state.stale_plans = stale;
    }
}
