//! The plans of a new version and of the one that it replaces.

use bytes::Bytes;
use prost::Message as _;
use weir_application::reconcile::{PlannedVersion, VersionExt as _};
use weir_common::settings::IGNORE_UNCLAIMED_STATE;
use weir_job::Job;
use weir_job::artifacts::sha256;
use weir_proto::v1;
use weir_upgrade::is_same_plan;

use crate::context::Context;
use crate::error::Result;
use crate::files::Artifacts;
use crate::settings::Plan;
use crate::storage;

/// A job that the cluster can run, with the files of its version.
pub struct Planned {
    pub job: Job,
    pub parallelism: u32,
    pub warnings: Vec<String>,
    pub shared: Option<v1::SharedDefinitions>,
    /// Without the plan itself.
    pub artifacts: Artifacts,
    /// Empty for a native script.
    pub program_sha256: String,
    /// The previous version, if its job needs at most a rescale to run this plan.
    pub same_plan_as: Option<u64>,
    /// Of the previous version's plan, if this is the same one.
    pub(crate) stored: Option<Bytes>,
}

impl Planned {
    pub(crate) fn new(plan: Plan, artifacts: Artifacts) -> Result<Self> {
        Ok(Self {
            job: Job::try_from(plan.graph)?,
            parallelism: plan.parallelism,
            warnings: plan.warnings,
            shared: plan.shared,
            artifacts,
            program_sha256: String::new(),
            same_plan_as: None,
            stored: None,
        })
    }

    /// Takes over the previous plan if it is the same. The reconciler compares hashes, and an earlier release has stored other bytes.
    pub(crate) fn reusing(mut self, previous: Option<&Previous<'_>>) -> Result<Self> {
        let is_same = |previous: &&Previous<'_>| is_same_plan(self.graph(), &previous.plan);
        if let Some(previous) = previous.filter(is_same) {
            self.job = Job::try_from(previous.plan.clone())?;
            self.stored = Some(previous.stored.clone());
        }
        Ok(self)
    }

    pub fn graph(&self) -> &v1::JobGraph {
        self.job.graph()
    }

    /// What the version records about the plan, and the files to store.
    pub(crate) fn into_parts(mut self) -> (PlannedVersion, Artifacts) {
        let graph = self.job.graph();
        let encoded = (self.stored.take()).unwrap_or_else(|| graph.encode_to_vec().into());
        let summary = PlannedVersion {
            plan_sha256: sha256(&encoded),
            program_sha256: self.program_sha256,
            python_sha256: None,
            java_sha256: None,
            shared: self.shared,
            flink_version: graph
                .hosted
                .iter()
                .map(|job| job.flink_version.as_str())
                .collect(),
            parallelism: self.parallelism,
            same_plan_as: self.same_plan_as.unwrap_or(0),
            allow_non_restored_state: IGNORE_UNCLAIMED_STATE.get(&graph.options),
        };
        self.artifacts.files.push(encoded);
        (summary, self.artifacts)
    }
}

/// The version that a new one replaces.
pub struct Previous<'a> {
    pub record: &'a v1::ApplicationRecord,
    pub version: &'a v1::ApplicationVersion,
    pub plan: v1::JobGraph,
    pub(crate) stored: Bytes,
}

impl<'a> Previous<'a> {
    /// Also `None` if its plan is absent, lost or corrupt, so that a new version can replace it.
    pub async fn load(
        context: Context<'a>,
        version: Option<&'a v1::ApplicationVersion>,
    ) -> Result<Option<Self>> {
        let Some((record, version)) = context
            .record
            .zip(version.filter(|version| version.is_planned()))
        else {
            return Ok(None);
        };
        let found = storage::find_plan(context.storage, record, version).await?;
        Ok(found.map(|stored| Self {
            record,
            version,
            plan: stored.graph,
            stored: stored.bytes,
        }))
    }
}
