//! Plans a version whose code is a Flink program.
//!
//! Plans of two runs of main() cannot be compared, so its inputs are: while they stay the same, a
//! deployment reuses the latest version's plan.

mod native;
mod settings;

use tonic::Status;
use weir_application::reconcile::{RecordExt as _, VersionExt as _};
use weir_application::spec::PARALLELISM_SETTING;
use weir_job::{artifacts, hosted, validate};
use weir_proto::v1;

use super::candidate::{Latest, Planned, invalid};
use super::compatibility::State;
use super::site::Site;
use crate::application::storage::StoredFiles;
use crate::job::programs;
use native::NativeSettings;
use settings::{ProgramSettings, remove_restore_options};

/// The option of a plan with the parallelism that main() was given. Flink's chains, and so its generated operator IDs, depend on it.
const PLANNED_PARALLELISM: &str = "parallelism.planned";

/// A program and a spec that are to become a version.
pub struct ProgramCandidate<'a> {
    pub site: &'a Site<'a>,
    pub spec: &'a v1::ApplicationSpec,
    pub code: &'a v1::Program,
    pub restore: &'a v1::Restore,
    pub state: Option<&'a State>,
}

impl ProgramCandidate<'_> {
    pub async fn plan(&self, latest: Option<&Latest<'_>>) -> Result<Planned, Status> {
        let job_defaults = &self.site.leader.config.job_defaults;
        let newest = match latest {
            Some(_) => None,
            None => self.newest_plan().await?,
        };
        let earlier = latest.or(newest.as_ref()).map(|earlier| &earlier.plan);
        let settings =
            ProgramSettings::new(self.spec, self.code, job_defaults, earlier).map_err(invalid)?;
        let native = NativeSettings {
            connectors: self.site.leader.connectors,
            spec: settings.fields(),
            job_defaults,
            state: self.state,
        };
        // Only main() can check a savepoint of Flink against the job.
        let migrates = self.restore.kind() == v1::restore::Kind::Savepoint
            && self.state.is_some_and(|it| it.flink_savepoint.is_some());
        let same = latest.filter(|it| !migrates && settings.can_reuse(it.version, &it.plan));
        let same = same.filter(|latest| native.can_reuse(&latest.plan, latest.version.parallelism));
        let reused = same.filter(|_| !self.site.reruns_main);
        let (graph, directory) = match reused {
            Some(it) => (it.plan.clone(), it.record.directory_of(it.version)),
            None => {
                let mut program = settings.program();
                program.native = Some(native.request());
                if let Some(same) = same.filter(|latest| latest.plan.hosted.is_some()) {
                    let planned = self.planned_parallelism(same).await?;
                    (program.settings).insert(PARALLELISM_SETTING.to_owned(), planned);
                }
                self.run_main(program).await?
            }
        };
        let completed = match reused {
            _ if graph.hosted.is_some() => settings.complete(graph, same.is_some()),
            Some(latest) => native.rescale(&graph, latest.version.parallelism),
            None => native.complete(graph),
        };
        let mut plan = completed.map_err(invalid)?;
        validate::graph(&plan.graph).map_err(Status::invalid_argument)?;
        let code = self.code.code.iter().chain(&self.code.jars);
        let produced = artifacts::needed(&mut plan.graph);
        Ok(Planned {
            stored: StoredFiles::new(&directory, code.chain(&produced)),
            files: Vec::new(),
            program_sha256: settings.digest(),
            keeps_job: reused.is_some(),
            plan,
        })
    }

    async fn planned_parallelism(&self, latest: &Latest<'_>) -> Result<String, Status> {
        if let Some(recorded) = latest.plan.options.get(PLANNED_PARALLELISM) {
            return Ok(recorded.clone());
        }
        // Release 0.1.0 did not record it. It is that of the first version with the same result of main().
        let result = |plan: &v1::JobGraph| plan.hosted.as_ref().and_then(|job| job.plan.clone());
        let mut earlier = Vec::from_iter(&latest.record.versions);
        earlier.retain(|version| {
            version.number < latest.version.number
                && version.program_sha256 == latest.version.program_sha256
        });
        earlier.sort_by_key(|version| version.number);
        for version in earlier {
            let loaded = Latest::load(self.site.leader, Some(latest.record), Some(version)).await?;
            if loaded.is_some_and(|loaded| result(&loaded.plan) == result(&latest.plan)) {
                return Ok(version.parallelism.to_string());
            }
        }
        Ok(latest.version.parallelism.to_string())
    }

    /// The latest version can be one that is not planned yet.
    async fn newest_plan(&self) -> Result<Option<Latest<'_>>, Status> {
        let versions = self
            .site
            .record
            .into_iter()
            .flat_map(|record| &record.versions);
        let planned = versions.filter(|version| version.is_planned());
        let newest = planned.max_by_key(|version| version.number);
        Latest::load(self.site.leader, self.site.record, newest).await
    }

    /// The graph, and the directory that has its artifacts.
    async fn run_main(&self, mut program: v1::Program) -> Result<(v1::JobGraph, String), Status> {
        let planner = self.site.planner(self.spec)?;
        let own = self.site.uploads()?;
        let uploads = own.for_task_managers(&self.site.profile)?;
        let code = StoredFiles::new(own.url(), program.code.iter().chain(&program.jars));
        code.copy_to(&self.site.leader.s3, uploads.url()).await?;
        uploads.url().clone_into(&mut program.location);
        if let Some(state) = self.state
            && let Some(path) = &state.flink_savepoint
        {
            program.flink_savepoint.clone_from(path);
            program.allow_non_restored_state =
                self.restore.allow_non_restored_state || state.may_drop;
        }
        let mut graph = programs::plan(planner, program.clone()).await?;
        remove_restore_options(&mut graph, &program).map_err(invalid)?;
        if graph.python.is_some() || graph.replay.is_some() {
            return Err(Status::internal(
                "main() has produced a job that no program can build",
            ));
        }
        if let Some(job) = &mut graph.hosted {
            let given = program.settings.remove(PARALLELISM_SETTING);
            (graph.options).extend(given.map(|value| (PLANNED_PARALLELISM.to_owned(), value)));
            uploads
                .take_all(hosted::artifacts_mut(job).collect())
                .await?;
        }
        if let Some(java) = &mut graph.java {
            uploads.take_all(java.jars.iter_mut().collect()).await?;
        }
        Ok((graph, uploads.url().to_owned()))
    }
}
