//! Plans a version, and compares its plan with another version's.

use bytes::Bytes;
use prost::Message as _;
use tonic::Status;
use weir_application::reconcile::{PlannedVersion, VersionExt as _};
use weir_application::spec::SpecError;
use weir_common::config::ProfileGrant;
use weir_job::rescale::Rescale;
use weir_job::{artifacts, validate};
use weir_proto::v1;
use weir_sql::{Environment, Properties, SessionDefaults};

use super::compatibility::with_settings;
use super::settings::{Plan, Settings};
use crate::application::Artifacts;
use crate::application::storage::{self, StoredFiles};
use crate::cluster::leadership::Leadership;
use crate::job::programs::Java;

/// A plan that the cluster can run, with the files of its version.
pub struct Planned {
    pub plan: Plan,
    pub files: Vec<Bytes>,
    pub stored: StoredFiles,
    /// Empty for a native script.
    pub program_sha256: String,
    /// The latest version's job needs at most a rescale to run this plan.
    pub keeps_job: bool,
}

impl Planned {
    /// What the version records about the plan, and the files to store.
    pub fn into_parts(mut self, latest: Option<&Latest<'_>>) -> (PlannedVersion, Artifacts) {
        let graph = &self.plan.graph;
        let encoded = Bytes::from(graph.encode_to_vec());
        let same = latest.filter(|_| self.keeps_job);
        let summary = PlannedVersion {
            plan_sha256: weir_job::artifacts::sha256(&encoded),
            program_sha256: self.program_sha256,
            python_sha256: None,
            java_sha256: None,
            flink_version: graph
                .hosted
                .iter()
                .map(|it| it.flink_version.as_str())
                .collect(),
            parallelism: self.plan.parallelism,
            same_plan_as: same.map_or(0, |it| it.version.number),
            allow_non_restored_state: with_settings(v1::Restore::default(), graph)
                .allow_non_restored_state,
        };
        self.files.push(encoded);
        let (files, stored) = (self.files, self.stored);
        (summary, Artifacts { files, stored })
    }
}

/// The version that a deployment replaces.
pub struct Latest<'a> {
    pub record: &'a v1::ApplicationRecord,
    pub version: &'a v1::ApplicationVersion,
    pub plan: v1::JobGraph,
}

impl<'a> Latest<'a> {
    /// Also `None` if its plan is absent, lost or corrupt, so that a new version replaces it.
    pub async fn load(
        leader: &Leadership,
        record: Option<&'a v1::ApplicationRecord>,
        version: Option<&'a v1::ApplicationVersion>,
    ) -> Result<Option<Self>, Status> {
        let Some((record, version)) = record.zip(version.filter(|it| it.is_planned())) else {
            return Ok(None);
        };
        match storage::load_plan(&leader.s3, record, version).await {
            Ok(plan) => Ok(Some(Self {
                record,
                version,
                plan,
            })),
            Err(error) if error.is_transient() => Err(error.into()),
            Err(_) => Ok(None),
        }
    }
}

/// A script and a spec that are to become a version.
pub struct Candidate<'a> {
    pub leader: &'a Leadership,
    pub spec: &'a v1::ApplicationSpec,
    pub script: &'a str,
    pub python: &'a v1::PythonBundle,
    pub java: &'a Java<'a>,
    /// Of the state to restore, if there is any.
    pub key_groups: Option<u32>,
}

impl Candidate<'_> {
    pub async fn plan(&self, latest: Option<&Latest<'_>>) -> Result<Planned, Status> {
        let unused = match (
            self.spec.main_class.is_empty(),
            self.spec.arguments.is_empty(),
        ) {
            (false, _) => Some("main_class"),
            (_, false) => Some("arguments"),
            _ => None,
        };
        if let Some(field) = unused {
            let message = "applies only to a Flink program, but the code is a SQL script";
            return Err(invalid(SpecError::new(&[field], message)));
        }
        let (plan, mut files) = self.plan_at(self.spec.parallelism).await?;
        validate::graph(&plan.graph).map_err(Status::invalid_argument)?;
        files.push(Bytes::from(self.script.to_owned()));
        let keeps_job = match latest {
            Some(it) => {
                (self.differs_only_in_parallelism(&plan, &it.plan, it.version.parallelism)).await
            }
            None => false,
        };
        Ok(Planned {
            plan,
            files,
            stored: StoredFiles::default(),
            program_sha256: String::new(),
            keeps_job,
        })
    }

    /// Whether a job that runs `stored` at `stored_parallelism` needs at most a live rescale to
    /// become `plan`.
    async fn differs_only_in_parallelism(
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

    pub fn settings(&self, parallelism: u32) -> Settings<'_> {
        Settings {
            connectors: self.leader.connectors,
            spec: self.spec,
            job_defaults: &self.leader.config.job_defaults,
            key_groups: self.key_groups,
            parallelism,
        }
    }

    pub async fn plan_at(&self, parallelism: u32) -> Result<(Plan, Vec<Bytes>), Status> {
        let settings = self.settings(parallelism);
        let mut graph = self
            .plan_with(&settings, weir_sql::plan_application)
            .await?;
        let files = artifacts::detach(&mut graph)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok((settings.complete(graph).map_err(invalid)?, files))
    }

    /// The script may end with a query, and the graph keeps the content of its Python artifacts.
    pub async fn plan_for_tests(&self) -> Result<v1::JobGraph, Status> {
        let settings = self.settings(1);
        let planned = self.plan_with(&settings, weir_sql::plan_application_or_query);
        let mut graph = planned.await?.graph;
        artifacts::verify(&mut graph)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        if let Some(environment) = &mut graph.java {
            self.java.provide(environment).await?;
        }
        Ok(graph)
    }

    async fn plan_with<T: Send + 'static>(
        &self,
        settings: &Settings<'_>,
        planner: fn(&str, SessionDefaults, &Properties, Environment) -> weir_sql::Result<T>,
    ) -> Result<T, Status> {
        let defaults = SessionDefaults {
            connectors: self.leader.connectors,
            default_parallelism: 0,
            options: settings.defaults().map_err(invalid)?,
        };
        let properties = properties(self.spec);
        let script = self.script.to_owned();
        let python = self.python.clone();
        let plan = move |environment: Environment| {
            let environment = Environment {
                python,
                ..environment
            };
            planner(&script, defaults, &properties, environment)
        };
        let grant = ProfileGrant::single(&self.spec.profile);
        self.java.plan(&grant, plan).await
    }
}

pub fn properties(spec: &v1::ApplicationSpec) -> Properties {
    let groups = spec.properties.iter();
    groups
        .map(|(name, group)| (name.clone(), group.values.clone()))
        .collect()
}

pub fn invalid(error: SpecError) -> Status {
    crate::application::refusal_status(error.into())
}
