//! Plans a version, and compares its plan with another version's.

use bytes::Bytes;
use tonic::Status;
use weir_application::spec::SpecError;
use weir_proto::v1;
use weir_sql::{Environment, Properties, SessionDefaults};

use super::settings::{Plan, Settings};
use crate::api::submit::plan_in_background;
use crate::leadership::Leadership;
use crate::parallelism::Rescale;
use crate::{artifacts, job_paths, validate};

/// A script and a spec that are to become a version.
pub struct Candidate<'a> {
    pub leader: &'a Leadership,
    pub spec: &'a v1::ApplicationSpec,
    pub script: &'a str,
    pub python: &'a v1::PythonBundle,
    /// Of the state to restore, if there is any.
    pub key_groups: Option<u32>,
}

impl Candidate<'_> {
    /// A plan that the cluster can run, and the content of its Python artifacts.
    pub async fn plan(&self) -> Result<(Plan, Vec<Bytes>), Status> {
        let (plan, files) = self.plan_at(self.spec.parallelism).await?;
        validate::graph(&plan.graph).map_err(Status::invalid_argument)?;
        job_paths::check_graph(self.leader, &plan.graph).await?;
        Ok((plan, files))
    }

    /// Whether a job that runs `stored` at `stored_parallelism` needs at most a live rescale to
    /// become `plan`.
    pub async fn differs_only_in_parallelism(
        &self,
        plan: &Plan,
        stored: &v1::JobGraph,
        stored_parallelism: u32,
    ) -> bool {
        if plan.parallelism == stored_parallelism {
            return plan.graph == *stored;
        }
        // The planner chains operators by their parallelism, so only equal ones can be compared.
        let comparable = self.plan_at(stored_parallelism).await;
        comparable.is_ok_and(|(it, _)| it.graph == *stored)
            && Rescale::whole(plan.parallelism).applied(stored).is_ok()
    }

    async fn plan_at(&self, parallelism: u32) -> Result<(Plan, Vec<Bytes>), Status> {
        let settings = Settings {
            spec: self.spec,
            job_defaults: &self.leader.config.job_defaults,
            key_groups: self.key_groups,
            parallelism,
        };
        let defaults = SessionDefaults {
            default_parallelism: 0,
            options: settings.defaults().map_err(invalid)?,
        };
        let groups = self.spec.properties.iter();
        let properties: Properties = groups
            .map(|(name, group)| (name.clone(), group.values.clone()))
            .collect();
        let script = self.script.to_owned();
        let python = self.python.clone();
        let plan = move |environment: Environment| {
            let environment = Environment {
                python,
                ..environment
            };
            weir_sql::plan_application(&script, defaults, &properties, environment)
        };
        let mut graph = plan_in_background(self.leader, plan).await?;
        let files = artifacts::detach(&mut graph)?;
        Ok((settings.complete(graph).map_err(invalid)?, files))
    }
}

pub fn invalid(error: SpecError) -> Status {
    Status::invalid_argument(error.to_string())
}
