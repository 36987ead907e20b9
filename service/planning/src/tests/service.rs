//! One application, whose operations succeed at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use weir_application::reconcile::{self, Command, RecordExt as _, VersionExt as _};
use weir_common::config::Config;
use weir_common::problem::ErrorCode;
use weir_common::settings::PARALLELISM;
use weir_job::artifacts::sha256;
use weir_job::rescale::Rescale;
use weir_proto::v1;
use weir_snapshot::{ManifestError, SnapshotError};
use weir_sql::Environment;

use super::{CONNECTORS, request};
use crate::context::{
    Candidate, Cluster, Context, Download, Inspector, PlannerTask, RecordingPlanner, SqlPlanner,
    Uploads,
};
use crate::deploy::{Author, Deployment, check_preconditions, check_request, deploy};
use crate::error::{Error, Result};
use crate::files::{Artifacts, StoredFiles, describe, file_name, md5};
use crate::state::State;
use crate::storage::{Storage, load_plan};

pub const NOW_MS: i64 = 1_800_000_000_000;
pub const FLINK_SAVEPOINT: &str = "s3://flink/savepoint-1";
pub const UNREACHABLE: &str = "s3://unreachable/savepoint-1";

#[derive(Default)]
pub struct Service {
    pub config: Config,
    pub record: Option<v1::ApplicationRecord>,
    pub job: Option<Arc<v1::JobRecord>>,
    pub author: Author,
    /// By their hashes, for all directories.
    pub files: Mutex<BTreeMap<String, Bytes>>,
    /// By their URLs.
    pub objects: BTreeMap<String, Bytes>,
    pub manifests: BTreeMap<String, v1::Manifest>,
    pub max_slots: Option<u32>,
    pub catalog: Vec<v1::CatalogEntry>,
    /// Of every connection check.
    pub connection_error: String,
    pub is_connection_error_fatal: bool,
    /// Of the check of a replay that does not accept missing input.
    pub replay_error: Option<String>,
    pub replays: Mutex<Vec<v1::JobGraph>>,
    pub comparisons: Mutex<Vec<v1::PlannedComparison>>,
    pub calls_of_main: Mutex<Vec<v1::Program>>,
}

impl Service {
    pub async fn running(query: &str) -> Self {
        let mut service = Self::default();
        service.deploy(request(query)).await;
        service
    }

    pub fn context(&self) -> Context<'_> {
        Context {
            record: self.record.as_ref(),
            config: &self.config,
            connectors: CONNECTORS,
            storage: self,
            cluster: self,
        }
    }

    pub fn candidate<'a>(&'a self, spec: &'a v1::ApplicationSpec) -> Candidate<'a> {
        Candidate {
            context: self.context(),
            spec,
            uploads: self,
            inspector: self,
        }
    }

    pub fn record(&self) -> &v1::ApplicationRecord {
        self.record.as_ref().unwrap()
    }

    pub fn state_mut(&mut self) -> &mut v1::ApplicationState {
        self.record.as_mut().unwrap().state.as_mut().unwrap()
    }

    /// Changes nothing.
    pub async fn check(&self, mut request: v1::DeployApplicationRequest) -> Result<Deployment> {
        let spec = request.spec.take().unwrap();
        check_request(&spec, &request, NOW_MS)?;
        check_preconditions(
            &spec.name,
            self.record.as_ref(),
            request.precondition.as_ref(),
            &request,
        )?;
        Box::pin(deploy(self.candidate(&spec), request, &self.author)).await
    }

    /// Leaves the operation in the queue.
    pub async fn propose(
        &mut self,
        request: v1::DeployApplicationRequest,
    ) -> v1::DeployApplicationResponse {
        let request_id = request.request_id.clone();
        let deployment = self.check(request).await.unwrap();
        self.store(&deployment.artifacts.unwrap_or_default());
        let record = self
            .record
            .clone()
            .unwrap_or_else(|| v1::ApplicationRecord {
                name: "orders".to_owned(),
                state: Some(v1::ApplicationState {
                    directory: "s3://storage/orders".to_owned(),
                    ..Default::default()
                }),
                ..Default::default()
            });
        let request = reconcile::Request {
            request_id,
            requested_by: "tester".to_owned(),
            reason: String::new(),
            precondition: None,
            command: Command::Deploy(Box::new(deployment.command)),
        };
        if let Some(change) = reconcile::accept(&record, &request, NOW_MS).unwrap().change {
            self.record = reconcile::change::apply(self.record.as_ref(), &change).unwrap();
        }
        deployment.response
    }

    pub async fn deploy(
        &mut self,
        request: v1::DeployApplicationRequest,
    ) -> v1::DeployApplicationResponse {
        let response = self.propose(request).await;
        let target = self.record().target_version().unwrap().clone();
        if target.is_planned() {
            let graph = Some(self.plan().await);
            self.job = Some(Arc::new(v1::JobRecord {
                state: v1::JobState::Running.into(),
                graph,
                ..Default::default()
            }));
        }
        for operation in &mut self.record.as_mut().unwrap().operations {
            operation.set_status(v1::application_operation::Status::Successful);
        }
        let state = self.state_mut();
        state.queue.clear();
        state.pending_restore = None;
        state.set_sink_contents(v1::SinkContents::Complete);
        state.job_active = target.is_planned();
        (state.version, state.parallelism) = (target.number, target.parallelism);
        response
    }

    /// That of the target version.
    pub async fn plan(&self) -> v1::JobGraph {
        load_plan(self, self.record(), self.record().target_version().unwrap())
            .await
            .unwrap()
    }

    /// Returns the path.
    pub async fn snapshot(&mut self, name: &str) -> String {
        let (version, path) = (
            self.record().state().version,
            format!("s3://storage/orders/snapshots/{name}"),
        );
        let state = State::of_job(&self.plan().await, version, CONNECTORS).unwrap();
        self.manifests
            .insert(path.clone(), state.manifest().unwrap().clone());
        self.record
            .as_mut()
            .unwrap()
            .snapshots
            .push(v1::ApplicationSnapshot {
                name: name.to_owned(),
                status: v1::application_snapshot::Status::Ready.into(),
                path: path.clone(),
                version,
                created_ms: NOW_MS,
                ..Default::default()
            });
        path
    }

    pub async fn stop(&mut self) {
        let path = self.snapshot("stop").await;
        self.job = None;
        let state = self.state_mut();
        state.job_active = false;
        state.set_desired_state(v1::DesiredState::Stopped);
        state.resume = Some(v1::RestorePoint {
            path,
            version: state.version,
            ..Default::default()
        });
    }

    pub fn store(&self, artifacts: &Artifacts) {
        self.files.lock().extend(
            artifacts
                .files
                .iter()
                .map(|content| (sha256(content), content.clone())),
        );
    }

    fn object(&self, url: &str) -> Result<Bytes> {
        self.objects
            .get(url)
            .cloned()
            .ok_or_else(|| Error::of_code(format!("{url} does not exist")))
    }
}

fn missing(url: &str) -> SnapshotError {
    SnapshotError::Damaged {
        url: url.to_owned(),
        reason: "it does not exist".to_owned(),
    }
}

#[async_trait]
impl Storage for Service {
    async fn read(
        &self,
        _directory: &str,
        name: &str,
    ) -> std::result::Result<Bytes, SnapshotError> {
        self.files
            .lock()
            .get(name)
            .cloned()
            .ok_or_else(|| missing(name))
    }

    async fn size(
        &self,
        _directory: &str,
        name: &str,
    ) -> std::result::Result<Option<u64>, SnapshotError> {
        Ok(self
            .files
            .lock()
            .get(name)
            .map(|content| content.len() as u64))
    }

    async fn manifest(&self, path: &str) -> std::result::Result<v1::Manifest, SnapshotError> {
        let url = path.to_owned();
        match path {
            FLINK_SAVEPOINT => Err(SnapshotError::Manifest {
                url,
                source: ManifestError::Flink,
            }),
            UNREACHABLE => Err(SnapshotError::Timeout {
                action: "read",
                url,
                seconds: 1,
            }),
            _ => self
                .manifests
                .get(path)
                .cloned()
                .ok_or_else(|| missing(path)),
        }
    }
}

#[async_trait]
impl Cluster for Service {
    fn now_ms(&self) -> i64 {
        NOW_MS
    }

    fn job(&self, _id: &str) -> Option<Arc<v1::JobRecord>> {
        self.job.clone()
    }

    fn jobs(&self) -> Vec<Arc<v1::JobRecord>> {
        Vec::from_iter(self.job.clone())
    }

    fn applications(&self) -> Vec<Arc<v1::ApplicationRecord>> {
        Vec::new()
    }

    fn check_memory(&self, spec: &v1::ApplicationSpec, _graph: &v1::JobGraph) -> Result<()> {
        if spec.memory == "1tb" {
            return Err(Error::failed(
                ErrorCode::FailedPrecondition,
                "the job can never fit",
            ));
        }
        Ok(())
    }

    fn check_isolation(&self, spec: &v1::ApplicationSpec) -> Result<()> {
        if weir_application::spec::SpecExt::is_dedicated(spec) {
            return Err(Error::failed(
                ErrorCode::FailedPrecondition,
                "isolation: there is no provisioner",
            ));
        }
        Ok(())
    }

    async fn check_graph(
        &self,
        _version: &v1::ApplicationVersion,
        graph: &v1::JobGraph,
    ) -> Result<()> {
        if self.max_slots.is_some_and(|quota| {
            graph
                .vertices
                .iter()
                .any(|vertex| vertex.parallelism > quota)
        }) {
            return Err(Error::failed(
                ErrorCode::FailedPrecondition,
                "the job exceeds the quota",
            ));
        }
        Ok(())
    }
}

#[async_trait]
impl Uploads for Service {
    fn directory(&self) -> Result<&str> {
        Ok("s3://storage/uploads")
    }

    async fn download(&self, url: &str, _version: &str, max_bytes: u64) -> Result<Download> {
        let content = self.object(url)?;
        let bytes = content.len() as u64;
        Ok(if bytes > max_bytes {
            Download::TooLarge { bytes }
        } else {
            Download::Content(content)
        })
    }

    async fn add_object(&self, url: &str, _version: &str) -> Result<(v1::Artifact, String)> {
        let content = self.object(url)?;
        self.files.lock().insert(sha256(&content), content.clone());
        Ok((describe(file_name(url), &content), md5(&content)))
    }

    async fn add(&self, artifacts: Vec<&mut v1::Artifact>) -> Result<()> {
        let contents = artifacts
            .into_iter()
            .map(|artifact| Bytes::from(std::mem::take(&mut artifact.content)));
        self.store(&Artifacts {
            files: contents.collect(),
            ..Artifacts::default()
        });
        Ok(())
    }

    async fn add_stored(&self, files: &StoredFiles) -> Result<()> {
        assert!(
            files
                .iter()
                .all(|(hash, _)| self.files.lock().contains_key(hash))
        );
        Ok(())
    }
}

#[async_trait]
impl Inspector for Service {
    fn planner(
        &self,
        _java: v1::JavaBundle,
        _files: StoredFiles,
    ) -> Box<dyn RecordingPlanner + '_> {
        Box::new(WithoutJava(self.catalog.clone()))
    }

    async fn newest_checkpoint(&self, record: &v1::ApplicationRecord) -> Result<v1::Manifest> {
        let graph = load_plan(self, record, record.current_version().unwrap()).await?;
        let state = State::of_job(&graph, record.state().version, CONNECTORS)?;
        Ok(state.manifest().unwrap().clone())
    }

    async fn check_replay(&self, graph: v1::JobGraph) -> Result<Vec<String>> {
        let mut sources = graph.replay.as_ref().unwrap().sources.values();
        let accepts = sources.all(|source| source.accepts_missing_input);
        self.replays.lock().push(graph);
        match &self.replay_error {
            Some(_) if accepts => Ok(vec!["table 't' has records since noon".to_owned()]),
            Some(error) => Err(Error::failed(ErrorCode::FailedPrecondition, error)),
            None => Ok(Vec::new()),
        }
    }

    async fn inspect_python(&self, _sources: v1::PythonSources) -> Result<v1::PythonBundle> {
        Err(Error::failed(
            ErrorCode::Invalid,
            "cannot import the module",
        ))
    }

    async fn run_main(&self, program: v1::Program) -> Result<(v1::JobGraph, String)> {
        self.calls_of_main.lock().push(program.clone());
        if program.main_class == "Missing" {
            return Err(Error::failed(
                ErrorCode::Invalid,
                "the jar has no class Missing",
            ));
        }
        let mut graph = weir_job::testing::program(&[v1::Partitioning::AllToAll]);
        let keyed = v1::HostedOperator {
            keyed: true,
            ..Default::default()
        };
        graph.vertices[1].chain[0].kind = Some(v1::operator::Kind::Hosted(keyed));
        // An argument stands for an edit that changes the operator's ID.
        if !program.arguments.is_empty() {
            graph.vertices[1].chain[0].uid = "f".repeat(32);
        }
        Rescale::whole(PARALLELISM.get(&program.settings)).apply(&mut graph);
        graph.options = program.settings;
        Ok((graph, "s3://storage/uploads".to_owned()))
    }

    async fn compare(&self, tests: v1::PlannedTests) -> Result<v1::ApplicationDiff> {
        self.comparisons.lock().extend(tests.comparison);
        Ok(v1::ApplicationDiff::default())
    }

    async fn ask_java(&self, _: v1::JavaQuestion, _: StoredFiles) -> Result<v1::JavaAnswer> {
        unreachable!("no test has a CDC source")
    }

    async fn check_connections(
        &self,
        tables: Vec<v1::TableUse>,
        _timeout: std::time::Duration,
    ) -> Result<Vec<v1::TableConnection>> {
        let results = tables.into_iter().map(|table| v1::TableConnection {
            table: table.table,
            error: self.connection_error.clone(),
            is_fatal: self.is_connection_error_fatal,
            ..Default::default()
        });
        Ok(results.collect())
    }
}

/// Scripts with jars are hosted.
pub struct WithoutJava(pub Vec<v1::CatalogEntry>);

#[async_trait]
impl SqlPlanner for WithoutJava {
    async fn run(&self, _profile: &str, task: PlannerTask) -> Result<()> {
        let catalog = weir_sql::SharedCatalog::new(v1::GetCatalogResponse {
            entries: self.0.clone(),
            ..Default::default()
        });
        let environment = Environment {
            catalog,
            ..Environment::default()
        };
        task(environment).map_err(|error| Error::Failed(error.into()))
    }

    async fn provide_jars(&self, _environment: &mut v1::JavaEnvironment) -> Result<()> {
        unreachable!("no native plan has jars")
    }
}

impl RecordingPlanner for WithoutJava {
    fn into_bundle(self: Box<Self>) -> (v1::JavaBundle, StoredFiles) {
        Default::default()
    }
}
