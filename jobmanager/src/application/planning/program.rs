//! Plans a version whose code is a Flink program.
//!
//! Plans of two runs of main() cannot be compared, so its inputs are: while they stay the same, the
//! latest version's plan is reused.

mod settings;

use tonic::Status;
use weir_application::reconcile::RecordExt as _;
use weir_application::spec::SpecExt as _;
use weir_proto::v1;

use super::candidate::{Latest, Planned, invalid};
use super::compatibility::State;
use super::site::Site;
use crate::application::storage::StoredFiles;
use crate::job::programs::{self, Planner};
use crate::job::{hosted, validate};
use settings::{ProgramSettings, remove_restore_options};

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
        let settings = ProgramSettings::new(self.spec, self.code, job_defaults).map_err(invalid)?;
        // Only main() can check a savepoint of Flink against the job.
        let migrates = self.restore.kind() == v1::restore::Kind::Savepoint
            && self.state.is_some_and(|it| it.flink_savepoint.is_some());
        let reused = latest.filter(|it| !migrates && settings.can_reuse(it.version, &it.plan));
        let (graph, directory) = match reused {
            Some(it) => (it.plan.clone(), it.record.directory_of(it.version)),
            None => self.run_main(settings.program()).await?,
        };
        let plan = settings
            .complete(graph, reused.is_some())
            .map_err(invalid)?;
        validate::graph(&plan.graph).map_err(Status::invalid_argument)?;
        let code = self.code.code.iter().chain(&self.code.jars);
        let produced = plan.graph.hosted.iter().flat_map(hosted::artifacts);
        Ok(Planned {
            stored: StoredFiles::new(&directory, code.chain(produced)),
            files: Vec::new(),
            program_sha256: settings.digest(),
            keeps_job: reused.is_some(),
            plan,
        })
    }

    /// The graph, and the directory that has its artifacts.
    async fn run_main(&self, mut program: v1::Program) -> Result<(v1::JobGraph, String), Status> {
        let uploads = self.site.uploads()?;
        uploads.url().clone_into(&mut program.location);
        if let Some(state) = self.state
            && let Some(path) = &state.flink_savepoint
        {
            program.flink_savepoint.clone_from(path);
            program.allow_non_restored_state =
                self.restore.allow_non_restored_state || state.may_drop;
        }
        let is_isolated = self.site.record.is_some_and(|it| it.state().dedicated);
        let planner = Planner {
            leader: self.site.leader,
            application: &self.spec.name,
            is_dedicated: self.spec.is_dedicated() || is_isolated,
        };
        let mut graph = programs::plan(planner, program.clone()).await?;
        remove_restore_options(&mut graph, &program).map_err(invalid)?;
        let Some(job) = &mut graph.hosted else {
            return Err(Status::internal("main() has produced no Flink job"));
        };
        uploads
            .take_all(hosted::artifacts_mut(job).collect())
            .await?;
        Ok((graph, uploads.url().to_owned()))
    }
}
