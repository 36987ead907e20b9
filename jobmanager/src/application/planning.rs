//! Gives `weir-planning` the cluster's state, its storage and its task managers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use weir_application::reconcile::{PlannedVersion, RecordExt as _, Refusal};
use weir_application::spec::SpecExt as _;
use weir_common::job_memory::Need;
use weir_common::problem::{ErrorCode, Problem};
use weir_job::hosted;
use weir_planning::context::{Candidate, Cluster, Context, Download, Inspector, RecordingPlanner};
use weir_planning::files::StoredFiles;
use weir_planning::{Error, Result};
use weir_proto::v1;

use super::effects::Setback;
use crate::application::Applications;
use crate::cluster::members::{Booking, Tenant};
use crate::cluster::provisioning;
use crate::job::profile::Profile;
use crate::job::programs::{Java, Object, Planner, Requester, Uploads};
use crate::storage::files::{copy_files, store_artifacts};

/// `record` is `None` for a new application.
pub fn context<'a>(
    applications: &'a Applications,
    record: Option<&'a v1::ApplicationRecord>,
) -> Context<'a> {
    Context {
        record,
        config: &applications.env.config,
        connectors: applications.env.connectors,
        storage: &applications.env.s3,
        cluster: applications,
    }
}

#[async_trait]
impl Cluster for Applications {
    fn now_ms(&self) -> i64 {
        self.env.clock.now_ms()
    }

    fn job(&self, id: &str) -> Option<Arc<v1::JobRecord>> {
        self.term.view().job(id)
    }

    fn jobs(&self) -> Vec<Arc<v1::JobRecord>> {
        self.term.view().jobs().cloned().collect()
    }

    fn applications(&self) -> Vec<Arc<v1::ApplicationRecord>> {
        self.term.view().applications().cloned().collect()
    }

    fn check_memory(&self, spec: &v1::ApplicationSpec, graph: &v1::JobGraph) -> Result<()> {
        let record = self.term.view().application(&spec.name);
        let slots = graph.widest_parallelism();
        let booking = Booking {
            owner: spec.name.clone(),
            profile: self.env.config.profiles.effective(&spec.profile).to_owned(),
            is_dedicated: spec.is_dedicated()
                || record.is_some_and(|record| record.state().dedicated),
            // An adaptive job takes what there is.
            slots: slots.filter(|_| graph.adaptive.is_none()).unwrap_or(1) as usize,
            slot_bytes: Need::of(graph).slot_bytes,
            ..Booking::default()
        };
        // The need of the running job says nothing about a plan that states none.
        if booking.slot_bytes.is_none() {
            return Ok(());
        }
        provisioning::check_memory(&self.cluster, &booking).map_err(|shortage| {
            Error::Failed(Problem::new(
                ErrorCode::FailedPrecondition,
                format!("nothing was changed: {shortage}"),
            ))
        })
    }

    fn check_isolation(&self, spec: &v1::ApplicationSpec) -> Result<()> {
        if !spec.is_dedicated() {
            return Ok(());
        }
        let tenant = Tenant {
            owner: &spec.name,
            profile: self.env.config.profiles.effective(&spec.profile),
            is_dedicated: true,
        };
        provisioning::check_dedicated(&self.cluster, tenant).map_err(|error| {
            Error::Failed(Problem::new(
                ErrorCode::FailedPrecondition,
                format!("isolation: {error}"),
            ))
        })
    }

    async fn check_graph(
        &self,
        version: &v1::ApplicationVersion,
        graph: &v1::JobGraph,
    ) -> Result<()> {
        let profile = Profile::of_version(&self.storage, version)?;
        Ok(profile.check_graph(graph).await?)
    }
}

/// A spec that is planned with the storage and the task managers of its profile.
pub struct Workspace<'a> {
    pub applications: &'a Arc<Applications>,
    pub record: Option<&'a v1::ApplicationRecord>,
    pub spec: &'a v1::ApplicationSpec,
    pub profile: Profile<'a>,
    /// A native script without jars does not need them.
    pub uploads: std::result::Result<Uploads, Problem>,
}

impl<'a> Workspace<'a> {
    fn of_version(
        applications: &'a Arc<Applications>,
        record: &'a v1::ApplicationRecord,
        version: &v1::ApplicationVersion,
        spec: &'a v1::ApplicationSpec,
    ) -> std::result::Result<Self, Problem> {
        Ok(Self {
            applications,
            record: Some(record),
            spec,
            profile: Profile::of_version(&applications.storage, version)?,
            uploads: Ok(Uploads::in_version(
                &applications.storage,
                &record.directory_of(version),
            )?),
        })
    }

    pub fn candidate(&self) -> Candidate<'_> {
        Candidate {
            context: context(self.applications, self.record),
            spec: self.spec,
            uploads: self,
            inspector: self,
        }
    }

    /// Those that would run the application's job.
    pub fn task_managers(&self) -> Planner<'_> {
        let is_isolated = self.record.is_some_and(|record| record.state().dedicated);
        Planner {
            jobs: &self.applications.jobs,
            tenant: Tenant {
                owner: &self.spec.name,
                profile: &self.profile.name,
                is_dedicated: self.spec.is_dedicated() || is_isolated,
            },
        }
    }

    fn java(&self, bundle: v1::JavaBundle, files: StoredFiles) -> Java<'_> {
        let requester = Requester::Application {
            tenant: self.task_managers().tenant,
            uploads: &self.uploads,
        };
        Java::new(&self.applications.jobs, requester, bundle, files)
    }

    fn uploads(&self) -> Result<&Uploads> {
        Ok(self.uploads.as_ref().map_err(Problem::clone)?)
    }

    async fn open<'u>(&self, url: &'u str, version: &str) -> Result<Object<'u>> {
        Object::open(&self.applications.jobs, &self.profile, url, version).await
    }
}

#[async_trait]
impl weir_planning::context::Uploads for Workspace<'_> {
    fn directory(&self) -> Result<&str> {
        Ok(self.uploads()?.url())
    }

    async fn download(&self, url: &str, version: &str, max_bytes: u64) -> Result<Download> {
        let object = self.open(url, version).await?;
        if object.size_bytes > max_bytes {
            return Ok(Download::TooLarge {
                bytes: object.size_bytes,
            });
        }
        object.content().await.map(Download::Content)
    }

    async fn add_object(&self, url: &str, version: &str) -> Result<(v1::Artifact, String)> {
        let uploads = self.uploads()?;
        self.open(url, version).await?.upload(uploads).await
    }

    async fn add(&self, artifacts: Vec<&mut v1::Artifact>) -> Result<()> {
        Ok(self.uploads()?.take_all(artifacts).await?)
    }

    async fn add_stored(&self, files: &StoredFiles) -> Result<()> {
        Ok(copy_files(&self.applications.env.s3, files, self.uploads()?.url()).await?)
    }
}

#[async_trait]
impl Inspector for Workspace<'_> {
    fn planner(&self, java: v1::JavaBundle, files: StoredFiles) -> Box<dyn RecordingPlanner + '_> {
        Box::new(self.java(java, files))
    }

    async fn inspect_python(&self, sources: v1::PythonSources) -> Result<v1::PythonBundle> {
        self.profile.check_user_code()?;
        let (planner, task) = (self.task_managers(), "inspect the Python functions");
        let inspected = planner.send(task, |request| request.python = Some(sources));
        Ok(inspected.await?.python.unwrap_or_default())
    }

    async fn run_main(&self, mut program: v1::Program) -> Result<(v1::JobGraph, String)> {
        self.profile.check_user_code()?;
        let own = self.uploads()?;
        let shared = own.for_task_managers(&self.profile)?;
        let code = StoredFiles::new(own.url(), program.code.iter().chain(&program.jars));
        copy_files(&self.applications.env.s3, &code, shared.url()).await?;
        shared.url().clone_into(&mut program.location);
        let (planner, task) = (self.task_managers(), "run the program's main()");
        let planned = planner.send(task, |request| request.program = Some(program));
        let mut graph = planned.await?.graph.unwrap_or_default();
        let python = weir_job::artifacts::of_python(&mut graph);
        shared.take_all(python).await?;
        let mut produced = Vec::new();
        if let Some(job) = &mut graph.hosted {
            produced.extend(hosted::artifacts_mut(job));
        }
        if let Some(java) = &mut graph.java {
            produced.extend(&mut java.jars);
        }
        shared.take_all(produced).await?;
        Ok((graph, shared.url().to_owned()))
    }

    async fn compare(&self, tests: v1::PlannedTests) -> Result<v1::ApplicationDiff> {
        let planner = self.task_managers();
        let compared = planner.send("compare versions", |request| request.tests = Some(tests));
        let too_old = "the task managers are too old to compare versions; upgrade them";
        (compared.await?.compared)
            .ok_or_else(|| Problem::new(ErrorCode::FailedPrecondition, too_old).into())
    }

    async fn newest_checkpoint(&self, record: &v1::ApplicationRecord) -> Result<v1::Manifest> {
        let manifest = super::backfill::newest_checkpoint(self.applications, record).await;
        manifest.map_err(|setback| match setback {
            Setback::Final(problem) => Error::Failed(problem),
            Setback::Transient(cause) => Error::Failed(Problem::new(ErrorCode::Unavailable, cause)),
        })
    }

    async fn check_replay(&self, graph: v1::JobGraph) -> Result<Vec<String>> {
        let planner = self.task_managers();
        let checked = planner.send("check a replay", |request| request.replay = Some(graph));
        Ok(checked.await?.retained)
    }

    async fn ask_java(
        &self,
        question: v1::JavaQuestion,
        files: StoredFiles,
    ) -> Result<v1::JavaAnswer> {
        self.java(v1::JavaBundle::default(), files)
            .ask(question)
            .await
    }

    async fn check_connections(
        &self,
        tables: Vec<v1::TableUse>,
        timeout: Duration,
    ) -> Result<Vec<v1::TableConnection>> {
        let checking = self.task_managers().check_connections(tables);
        let checked = tokio::time::timeout(timeout, checking).await;
        let timed_out =
            |_| Problem::new(ErrorCode::Timeout, "no task manager has answered in time");
        Ok(checked.map_err(timed_out)??)
    }
}

/// Plans a stored version, and stores the result. Safe to repeat: files are named by their hashes.
pub(super) async fn plan_stored(
    applications: &Arc<Applications>,
    name: &str,
    number: u64,
    restore: &v1::Restore,
) -> Result<PlannedVersion> {
    let record = applications.term.view().application(name);
    let found = record
        .as_deref()
        .and_then(|record| Some((record, record.version(number)?)));
    let (record, version) = found.ok_or_else(|| Refusal::no_version(name, number))?;
    let directory = record.directory_of(version);
    let spec = version.spec.clone().unwrap_or_default();
    let workspace = Workspace::of_version(applications, record, version, &spec)?;
    let planned =
        weir_planning::resume::plan_stored(workspace.candidate(), number, restore).await?;
    for warning in &planned.warnings {
        tracing::warn!(application = name, "version {number}: {warning}");
    }
    store_artifacts(&applications.env.s3, &planned.artifacts, &directory).await?;
    Ok(planned.summary)
}

/// Of the current version of a stopped application.
pub async fn drop_replication_slots(
    applications: &Arc<Applications>,
    record: &v1::ApplicationRecord,
) -> Result<()> {
    let Some(version) = record.current_version() else {
        return Ok(());
    };
    let spec = version.spec.clone().unwrap_or_default();
    let workspace = Workspace::of_version(applications, record, version, &spec)?;
    weir_planning::cdc::drop_slots(workspace.candidate()).await
}
