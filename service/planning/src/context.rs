//! What planning needs from the process that it runs in.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use weir_application::reconcile::{RecordExt as _, Refusal};
use weir_common::config::Config;
use weir_common::problem::ErrorCode;
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;
use weir_sql::Environment;

use crate::error::{Error, Result};
use crate::files::StoredFiles;
use crate::storage::{self, Storage};

/// An application in its cluster. This is enough to check a stored plan.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// `None` for a new application.
    pub record: Option<&'a v1::ApplicationRecord>,
    pub config: &'a Config,
    pub connectors: ConnectorRegistry,
    pub storage: &'a dyn Storage,
    pub cluster: &'a dyn Cluster,
}

/// A spec that is to become a version, with the means to plan its code.
#[derive(Clone, Copy)]
pub struct Candidate<'a> {
    pub context: Context<'a>,
    pub spec: &'a v1::ApplicationSpec,
    pub uploads: &'a dyn Uploads,
    pub inspector: &'a dyn Inspector,
}

impl<'a> Context<'a> {
    pub(crate) fn record(self, name: &str) -> Result<&'a v1::ApplicationRecord> {
        let missing = || Refusal::NoApplication(name.to_owned()).into();
        self.record.ok_or_else(missing)
    }

    pub(crate) fn version(
        self,
        name: &str,
        number: u64,
    ) -> Result<(&'a v1::ApplicationRecord, &'a v1::ApplicationVersion)> {
        let version = self.record.and_then(|record| record.version(number));
        let found = self.record.zip(version);
        Ok(found.ok_or_else(|| Refusal::no_version(name, number))?)
    }

    pub(crate) fn is_active(self) -> bool {
        self.record.is_some_and(|record| record.state().job_active)
    }

    /// The application's current or last job.
    pub(crate) fn job(self) -> Option<Arc<v1::JobRecord>> {
        self.cluster.job(&self.record?.state().job_id)
    }

    pub(crate) fn target_version(self) -> Option<&'a v1::ApplicationVersion> {
        self.record?.target_version()
    }

    pub(crate) async fn load_plan(
        self,
        record: &v1::ApplicationRecord,
        version: &v1::ApplicationVersion,
    ) -> Result<v1::JobGraph> {
        Ok(storage::load_plan(self.storage, record, version).await?)
    }
}

impl<'a> Candidate<'a> {
    /// Empty if the cluster has no profiles.
    pub(crate) fn profile(self) -> &'a str {
        self.context.config.profiles.effective(&self.spec.profile)
    }

    /// Runs a function that reads a script, but needs no Java code.
    pub(crate) async fn examine<T: Send + 'static>(
        self,
        read: impl FnOnce() -> weir_sql::Result<T> + Send + 'static,
    ) -> Result<T> {
        let planner = self
            .inspector
            .planner(Default::default(), Default::default());
        run_planner(&*planner, &self.spec.profile, move |_| read()).await
    }
}

/// The current state and the rules of a cluster.
#[async_trait]
pub trait Cluster: Sync {
    fn now_ms(&self) -> i64;

    fn job(&self, id: &str) -> Option<Arc<v1::JobRecord>>;

    /// Also those that have ended.
    fn jobs(&self) -> Vec<Arc<v1::JobRecord>>;

    fn applications(&self) -> Vec<Arc<v1::ApplicationRecord>>;

    /// Fails if the job lacks memory, and no task manager that can be started would change that.
    fn check_memory(&self, spec: &v1::ApplicationSpec, graph: &v1::JobGraph) -> Result<()>;

    /// Fails if the spec cannot get the task managers that it asks for.
    fn check_isolation(&self, spec: &v1::ApplicationSpec) -> Result<()>;

    /// Fails if the version's profile or author may not run the graph.
    async fn check_graph(
        &self,
        version: &v1::ApplicationVersion,
        graph: &v1::JobGraph,
    ) -> Result<()>;
}

/// Holds jars and the files of a Flink program while they are planned, and reads code from S3. An empty `version` of an
/// object is its latest one.
#[async_trait]
pub trait Uploads: Sync {
    /// Fails if the cluster has no storage for uploads.
    fn directory(&self) -> Result<&str>;

    async fn download(&self, url: &str, version: &str, max_bytes: u64) -> Result<Download>;

    /// Adds an object of S3. Also returns its MD5.
    async fn add_object(&self, url: &str, version: &str) -> Result<(v1::Artifact, String)>;

    /// Adds the content of those artifacts that have it, and removes it from them. The others must have been uploaded.
    async fn add(&self, artifacts: Vec<&mut v1::Artifact>) -> Result<()>;

    async fn add_stored(&self, files: &StoredFiles) -> Result<()>;
}

pub enum Download {
    Content(Bytes),
    TooLarge { bytes: u64 },
}

/// Runs user code and connects to tables, which a job manager leaves to the application's task managers.
#[async_trait]
pub trait Inspector: Sync {
    /// A planner that knows these jars and answers. Jars that `files` lacks are among the uploads.
    fn planner(&self, java: v1::JavaBundle, files: StoredFiles) -> Box<dyn RecordingPlanner + '_>;

    async fn inspect_python(&self, sources: v1::PythonSources) -> Result<v1::PythonBundle>;

    /// The first job of a program whose files are among the uploads, and the directory with all files of that job.
    async fn run_main(&self, program: v1::Program) -> Result<(v1::JobGraph, String)>;

    /// Reads the samples of the comparison, and runs both of its graphs. The result has the fields that concern rows.
    async fn compare(&self, tests: v1::PlannedTests) -> Result<v1::ApplicationDiff>;

    /// One that an active job takes now.
    async fn newest_checkpoint(&self, record: &v1::ApplicationRecord) -> Result<v1::Manifest>;

    /// Fails if a source of the replay lacks input. If it accepts that, returns clauses on the records that are left.
    async fn check_replay(&self, graph: v1::JobGraph) -> Result<Vec<String>>;

    /// Asks a task manager's JVM. Jars that `files` lacks are among the uploads.
    async fn ask_java(
        &self,
        question: v1::JavaQuestion,
        files: StoredFiles,
    ) -> Result<v1::JavaAnswer>;

    /// One result for each table. `timeout` includes the start of a task manager.
    async fn check_connections(
        &self,
        tables: Vec<v1::TableUse>,
        timeout: Duration,
    ) -> Result<Vec<v1::TableConnection>>;
}

pub type PlannerTask = Box<dyn FnOnce(Environment) -> weir_sql::Result<()> + Send>;

/// Runs the SQL planner, which blocks, and answers its questions about Java code.
#[async_trait]
pub trait SqlPlanner: Send + Sync {
    /// The task gets the catalog and the local paths that the profile may use.
    async fn run(&self, profile: &str, task: PlannerTask) -> Result<()>;

    /// Puts the jars where a job can read them for a while, and sets their location.
    async fn provide_jars(&self, environment: &mut v1::JavaEnvironment) -> Result<()>;
}

pub trait RecordingPlanner: SqlPlanner {
    /// What it takes to plan the script again without a JVM, and where its jars are.
    fn into_bundle(self: Box<Self>) -> (v1::JavaBundle, StoredFiles);
}

pub(crate) async fn run_planner<T: Send + 'static>(
    planner: &dyn SqlPlanner,
    profile: &str,
    plan: impl FnOnce(Environment) -> weir_sql::Result<T> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = mpsc::channel();
    let task = move |environment| {
        // The caller may have left.
        sender.send(plan(environment)?).ok();
        Ok(())
    };
    planner.run(profile, Box::new(task)).await?;
    receiver
        .try_recv()
        .map_err(|_| Error::failed(ErrorCode::Internal, "the planner has not run"))
}
